from confluent_kafka import Message

from regatta.kafka import moved_keys
from regatta.kafka.moved_keys import MovedKeys


def places(keys, *records):
    """Return the parts and the doubtful places of records, given as partition, offset and key."""
    messages = [Message("topic", *record, b"value") for record in records]
    return [len(part) for part in keys.parts(messages)], keys.places


def test_moved_key_is_doubtful_only_after_a_gap():
    keys = MovedKeys()
    assert places(keys, (0, 0, b"a"), (0, 1, b"b"), (1, 0, b"a")) == ([3], set())
    assert places(keys, (1, 2, b"b"), (1, 3, b"b"), (1, 4, b"a")) == ([3], {(1, 2)})
    assert places(keys, (0, 2, b"c"), (1, 5, b"c"), (1, 6, b"c")) == ([1, 2], {(1, 5)})


def test_forgotten_keys_are_doubtful_once_any_key_has_moved(monkeypatch):
    monkeypatch.setattr(moved_keys, "keys_max", 1)
    keys = MovedKeys()
    assert places(keys, (0, 0, b"a"), (0, 1, b"b"), (1, 5, b"c")) == ([3], set())
    assert places(keys, (1, 6, b"a"), (1, 7, b"b")) == ([2], {(1, 6), (1, 7)})
