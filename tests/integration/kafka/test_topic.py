from contextlib import closing

import pytest
from confluent_kafka import Consumer, Message

from regatta.config.topic_settings import TopicSettings
from regatta.kafka._topic_batch import Cursor
from regatta.kafka.catch_up import CatchUp
from regatta.kafka.gaps import split
from regatta.kafka.topic import Topic
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.engine import Position

OLD, NEW = b"o" * 16, b"n" * 16


@pytest.fixture
def topic() -> Topic:
    return Topic(TopicSettings("orders", "orders"), CatchUp(0.0))


def stored(next_offset: int, topic_id: bytes = b"") -> Position:
    return Position("orders", 0, next_offset, 0, 0, topic_id)


def test_partition_without_position_is_read_from_beginning(topic):
    cursor = topic.set_cursor(0, None)
    assert (cursor.previous, cursor.position, topic.done(0)) == (0, 0, 0)


def test_reading_resumes_from_stored_position(topic):
    cursor = topic.set_cursor(0, stored(500))
    assert (cursor.previous, cursor.position, topic.done(0)) == (500, 500, 500)


def test_recreated_topic_is_read_from_beginning(topic):
    topic.id = NEW
    position = stored(500, OLD)
    assert topic.is_of_another(position)
    cursor = topic.set_cursor(0, position)
    assert (cursor.previous, cursor.position, cursor.topic_id) == (500, 0, NEW)


@pytest.mark.parametrize(("now", "then"), [(NEW, b""), (b"", OLD), (OLD, OLD)])
def test_topic_counts_as_recreated_only_if_known_ids_differ(topic, now, then):
    topic.id = now
    assert not topic.is_of_another(stored(500, then))
    assert topic.set_cursor(0, stored(500, then)).position == 500


def test_only_first_conflict_is_retried_immediately(topic):
    assert topic.fail(10.0, retry_at_once=True) == 0.0
    assert topic.resume_at_s == 10.0
    assert 0.25 <= topic.fail(10.0, retry_at_once=True) <= 0.75
    assert topic.held


def test_other_failures_back_off(topic):
    assert topic.fail(10.0, retry_at_once=False) >= 0.25


def test_partition_end_is_committed_only_after_all_records_are_applied(topic):
    cursor = topic.set_cursor(0, stored(500))
    topic.reach_end(0, 503)
    assert topic.uncommitted() == {0: 503}
    cursor.position = 504  # another record arrived
    assert topic.uncommitted() == {0: 500}


def test_offsets_are_committed_once(topic):
    topic.set_cursor(0, stored(500))
    topic.committed |= topic.uncommitted()
    assert topic.uncommitted() == {}


def test_empty_topic_commits_nothing(topic):
    topic.set_cursor(0, None)
    assert topic.uncommitted() == {}


# Completeness.

DAY_MS = 86_400_000
NOW_MS = 20_000 * DAY_MS


def compacted(topic: Topic, complete_ms: int) -> Cursor:
    """Set a tombstone retention of one day, and mark the table complete at *complete_ms*."""
    topic.markers_s = 86_400.0
    return topic.set_cursor(0, stored(500)._replace(complete_ms=complete_ms))


def test_table_is_complete_once_it_reaches_recorded_end_offset(topic):
    cursor = compacted(topic, 0)
    topic.add_marks(NOW_MS, {0: 510, 1: 3}, [])
    topic.update_completeness(NOW_MS + 1)
    assert cursor.complete_ms == 0
    topic.add_marks(NOW_MS + 30_000, {0: 600}, [])  # the first end has yet to be reached
    cursor.position = topic.applied[0] = 510
    topic.update_completeness(NOW_MS + 40_000)
    assert cursor.complete_ms == NOW_MS


@pytest.mark.parametrize(("gap_ms", "is_complete"), [(DAY_MS - 1, True), (DAY_MS + 1, False)])
def test_table_that_missed_tombstones_stays_incomplete(topic, gap_ms, is_complete):
    cursor = compacted(topic, NOW_MS - gap_ms)
    topic.add_marks(NOW_MS - 1000, {0: 500}, [])
    topic.update_completeness(NOW_MS)
    assert cursor.complete_ms == (NOW_MS - 1000 if is_complete else NOW_MS - gap_ms)
    assert topic.has_missed(NOW_MS - gap_ms, NOW_MS) != is_complete


def test_refilled_table_is_complete(topic):
    cursor = compacted(topic, NOW_MS - 2 * DAY_MS)
    topic.add_marks(NOW_MS, {0: 500}, [stored(500)._replace(complete_ms=NOW_MS - 5)])
    topic.update_completeness(NOW_MS + 1)
    assert cursor.complete_ms == NOW_MS


def test_tombstones_with_unlimited_retention_are_never_missed(topic):
    topic.set_cursor(0, stored(500))
    assert not topic.has_missed(1, NOW_MS)


def test_completeness_time_is_proposed_periodically(topic):
    cursor = compacted(topic, NOW_MS)
    assert topic.unproposed() == []
    cursor.complete_ms = NOW_MS + 599_000
    assert topic.unproposed() == []
    cursor.complete_ms = NOW_MS + 600_000
    assert topic.unproposed() == [cursor]
    batch = topic.position_batch([cursor], with_epochs=True)
    (part,) = Command.FromString(batch.command).sequence
    assert (part.source.previous, part.source.next) == (500, 500)
    assert part.source.complete_ms == NOW_MS + 600_000
    assert batch.partitions == ((0, 500),)
    assert topic.unproposed() == []


def test_rewound_position_is_proposed_immediately(topic):
    cursor = topic.set_cursor(0, stored(500)._replace(leader_epoch=3))
    assert cursor.leader_epoch == 3
    topic.move(cursor, 400)
    assert topic.unproposed() == [cursor]
    (part,) = Command.FromString(topic.position_batch([cursor], with_epochs=True).command).sequence
    assert (part.source.previous, part.source.next) == (500, 400)
    assert not part.source.HasField("leader_epoch")
    assert topic.unproposed() == []


def test_poll_is_split_where_a_compacted_range_begins(topic):
    topic.is_compacted = True
    cursor = topic.set_cursor(0, None)

    def parts(*offsets):
        messages = [Message("orders", 0, offset, b"k", b"v") for offset in offsets]
        for part in split(client, topic, messages, {0: 2}):
            yield [one.offset() for one in part], cursor.gap_end
            cursor.gap_end = 0

    with closing(Consumer({"group.id": "none", "log_level": 0})) as client:
        assert list(parts(0, 1, 5, 7)) == [([0, 1], 0), ([5, 7], 6)]
        assert list(parts(8, 9, 12)) == [([8, 9, 12], 13)]
