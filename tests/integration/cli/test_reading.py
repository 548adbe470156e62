"""Every supported format yields the same keys and values, and errors name their cause."""

import base64
import bz2
import gzip
import json
import lzma
from contextlib import suppress

import pytest
from hypothesis import given, strategies as some

from regatta.base import limits
from regatta.cli.importers.stores import DECODED
from regatta.cli.importers.validation import Refused
from tests.integration.cli.reading import read, reported

PAIRS = {
    "ada": "Countess of Lovelace",
    "alan": "Turing, Alan",
    "zoë": 'naïve\n"café" 漢字',
    "e": "",
}
EXPECTED = [(key.encode(), value.encode()) for key, value in PAIRS.items()]
RECORDS = [{"key": key, "value": value} for key, value in PAIRS.items()]


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


CONSUL = [{"key": key, "flags": 0, "value": encoded(value)} for key, value in PAIRS.items()]
CONSUL_API = [
    {"LockIndex": 0, "Key": key, "Flags": 0, "Value": encoded(value) or None, "CreateIndex": 12}
    for key, value in PAIRS.items()
]
ETCD_KVS = [
    {"key": encoded(key), "create_revision": 2, "mod_revision": 2, "version": 1}
    | ({"value": encoded(value)} if value else {})
    for key, value in PAIRS.items()
]
ETCD = {"header": {"cluster_id": 8266, "raft_term": 2}, "kvs": ETCD_KVS, "count": 4}
REST = {
    "header": {"cluster_id": "10001"},
    "kvs": [{"key_text": key, "mod_revision": "7", "value_text": PAIRS[key]} for key in PAIRS],
}


def lines(found: list[dict[str, object]], **settings: object) -> str:
    return "".join(json.dumps(one, **settings) + "\n" for one in found)  # type: ignore[arg-type]


FORMS = {
    "lines": lines(RECORDS),
    "lines of jq": lines(RECORDS, ensure_ascii=False, separators=(",", ":")),
    "objects of several lines": lines(RECORDS, indent=2),
    "separators of jq --seq": lines(RECORDS).replace("{", "\x1e{"),
    "empty lines": "\n \n" + lines(RECORDS).replace("\n", "\n\n"),
    "the value first": lines(
        [{"value": record["value"], "key": record["key"]} for record in RECORDS]
    ),
    "a list": json.dumps(RECORDS),
    "a list of several lines": json.dumps(RECORDS, indent=4, ensure_ascii=False),
    "two lists": json.dumps(RECORDS[:2]) + "\n" + json.dumps(RECORDS[2:]),
    "an object": json.dumps(PAIRS),
    "an object a line": lines([{key: value} for key, value in PAIRS.items()]),
    "consul kv export": json.dumps(CONSUL, indent="\t"),
    "consul kv export | jq -c .[]": lines(CONSUL),
    "the API of Consul": json.dumps(CONSUL_API),
    "etcdctl get": json.dumps(ETCD),
    "etcdctl get | jq -c .kvs[]": lines(ETCD_KVS),
    "the REST API": json.dumps(REST),
}
DECODING_NOTES = {
    FORMS["consul kv export"]: DECODED["consul"],
    FORMS["consul kv export | jq -c .[]"]: DECODED["consul"],
    FORMS["the API of Consul"]: DECODED["consul"],
    FORMS["etcdctl get | jq -c .kvs[]"]: DECODED["etcd"],
}


@pytest.mark.parametrize("text", FORMS.values(), ids=FORMS)
def test_all_formats_yield_same_records(text: str) -> None:
    pairs, said = reported(text.encode())
    assert pairs == EXPECTED
    assert said == DECODING_NOTES.get(text, "")
    assert read(text.encode(), step=7) == EXPECTED
    for encoding in ("utf-8-sig", "utf-16"):
        assert read(text.replace("\n", "\r\n").encode(encoding)) == EXPECTED
    for compress in (gzip.compress, bz2.compress, lzma.compress):
        assert read(compress(text.encode())) == EXPECTED


def test_concatenated_files_are_read_as_one() -> None:
    marked = lines(RECORDS).encode("utf-8-sig")
    assert read(marked + marked) == EXPECTED * 2
    assert read(gzip.compress(marked) + gzip.compress(marked)) == EXPECTED * 2


@pytest.mark.parametrize("text", ["", "\n", "[]", "{}", '{"header":{"revision":6}}'])
def test_file_without_records_is_valid(text: str) -> None:
    assert reported(text.encode()) == ([], "")


@pytest.mark.parametrize(
    ("text", "value", "said"),
    [
        ('{"key": "a", "value": 12345678901234567890.10}', "12345678901234567890.10", "as written"),
        (
            '{"key": "a", "value": {"b":  [1e400]}}',
            '{"b":  [1e400]}',
            "written: 1 (first on line 1)",
        ),
        ('{"a": true}', "true", "as written"),
        ('{"a": {"b": 1.0}}', '{"b": 1.0}', "as written"),
        ('{"key": "a", "value": "1", "ttl": 60}', "1", 'The field "ttl" is ignored.'),
        ('{"a": "0", "a": "1"}', "1", "Duplicate keys (the last value wins): 1"),
        ('{"key": "a", "value": "YQ=="}', "YQ==", "--format=consul"),
        ('{"a": "\\\\xff"}', "\\xff", "--quoted-json"),
        ('{"header":{"revision":6},"kvs":[{"key":"YQ=="}],"more":true}', "", "more than 1 key"),
        ('{"header":{"revision":6},"kvs":[{"key":"YQ=="}]}', "", "--keys-only"),
    ],
)
def test_suspicious_input_produces_note(text: str, value: str, said: str) -> None:
    pairs, notes = reported(text.encode())
    assert dict(pairs) == {b"a": value.encode()}
    assert said in notes


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ('{"key": "a", "value": "1"}\noops', "line 2: invalid JSON: expecting value at oops"),
        ('{"key": "a"', "line 1: invalid JSON: .* at the end of the input"),
        ("{'key': 'a'}", "line 1: invalid JSON: expected a field name in double quotes at 'key'"),
        ('[{"key": "a", "value": "1"}\n{"key"', "line 2: invalid JSON: expected ,"),
        ('{"key": "a"}', 'missing field "value" or "value_base64"'),
        ('{"value": "a"}', 'missing field "key" or "key_base64"'),
        ('{"key": "a", "key_base64": "YQ==", "value": ""}', '"key" and "key_base64" conflict'),
        ('{"key": "a", "key": "b", "value": ""}', 'duplicate field "key"'),
        ('{"key": "a", "value": null}', 'line 1: "value" is null: use ""'),
        ('{"a": "",\n"b": null}', 'line 2: "b" is null: use ""'),
        ('{"key": "a", "value": "\\ud800"}', "unpaired surrogate"),
        ('{"key": "a", "value_base64": "?"}', '"value_base64" is not valid base64'),
        (
            json.dumps([CONSUL[0] | {"value": "a b"}], indent="\t"),
            'line 2: "value" is not valid base64',
        ),
        ('{"key": "a", "value": "\\udc80"}', "unpaired surrogate"),
        ('{"key": "a", "Key": "b", "value": ""}', '"key" and "Key" conflict'),
        ('{"key": {}, "value": ""}', "a key must be a string"),
        ('{"": "a"}', "line 1: the key is empty"),
        (json.dumps({"k" * 1025: "a"}), "the key is 1,025 bytes long, but the limit is 1,024: kkk"),
        ('["a", null]', "redis-cli --json mget"),
        ('[["a", "b"]]', "each record must be an object"),
        ('{"items": [{"key": "a", "value": "b"}]}', 'nested in the array "items"'),
        ('[{"id": 1, "name": "ada"}]', 'missing field "key" or "key_base64"; found "id", "name"'),
        ('{"id": 1, "b": ""}\n{"id": 2, "b": ""}', 'line 2: the first object also has "id"'),
        ("[" * 100_000, "nested too deeply"),
        ('"Lovelace"', "expected a JSON object or a CSV header"),
    ],
)
def test_invalid_json_error_names_cause(text: str, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        read(text.encode())


def test_columns_flag_selects_json_fields() -> None:
    text = '[{"id": 1, "Name": "ada"}, {"id": 2, "Name": "bob"}]'
    assert read(text.encode(), columns=("id", "name")) == [(b"1", b"ada"), (b"2", b"bob")]


def test_invalid_utf_8_is_rejected_with_line_number() -> None:
    with pytest.raises(Refused, match=r"it is not UTF-8 \(line 2\)") as caught:
        read("key;value\nzoë;1\n".encode("cp1252"))
    assert "CSV UTF-8" in caught.value.remedy


def test_explicit_format_overrides_detection() -> None:
    assert read(b'{"key": "a", "value": "b"}', "map") == [(b"key", b"a"), (b"value", b"b")]
    assert read(b'{"key": "a", "value": "YQ=="}', "consul") == [(b"a", b"a")]
    assert read(b'{"key": "Yg==", "value": "YQ=="}', "etcd") == [(b"b", b"a")]
    assert read(b'{"a": "\xff\\u0000"}', "redis") == [(b"a", b"\xff\0")]


@pytest.mark.long
@given(
    some.lists(some.tuples(some.text(min_size=1), some.text())),
    some.integers(1, 50),
    some.booleans(),
    some.sampled_from([None, 0, 2]),
)
def test_arbitrary_strings_round_trip(
    pairs: list[tuple[str, str]], step: int, is_list: bool, indent: int | None
) -> None:
    pairs = [pair for pair in pairs if len(pair[0].encode()) <= limits.key_bytes_max]
    expected = [(key.encode(), value.encode()) for key, value in pairs]
    records = [{"key": key, "value": value} for key, value in pairs]
    text = json.dumps(records, indent=indent) if is_list else lines(records, indent=indent)
    assert read(text.encode(), step=step) == expected


CHUNKS = [
    *'{}[]",:;\t\n\\ \r',
    '"key"',
    '"value"',
    "key,value\n",
    "1e5",
    "null",
    "\ufeff",
    "a",
    "é",
]


@given(some.lists(some.sampled_from(CHUNKS)), some.integers(0, 9))
def test_arbitrary_text_is_read_or_rejected(chunks: list[str], step: int) -> None:
    with suppress(ValueError):
        read("".join(chunks).encode(), step=step)


@given(some.binary())
def test_arbitrary_bytes_are_read_or_rejected(data: bytes) -> None:
    with suppress(ValueError):
        read(data)
