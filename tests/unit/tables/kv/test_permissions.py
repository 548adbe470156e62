"""Native permission checks, compared with a simple model that checks each key."""

from collections.abc import Iterable
from hashlib import sha256
from itertools import product

import pytest
from hypothesis import given, settings, strategies as st

from regatta.pb.mvcc_pb2 import Compare, RequestOp
from regatta.pb.regatta_pb2 import TxnRequest
from regatta.tables.kv._permissions import PERMISSIONS, Access, Permissions, end_of
from testing.selection import examples

READ, WRITE, ADMIN = (PERMISSIONS[name] for name in ("read", "write", "admin"))
ALPHABET = b"\x00a\xff"
# The ranges and prefixes below are at most two bytes long, so any gap between them begins with one
# of these keys.
KEYS = [
    bytes(letters)
    for size in (1, 2, 3)
    for letters in product((*ALPHABET, 1, ord("b")), repeat=size)
]
Grant = tuple[int, bytes, bool, bytes]

tables = st.sampled_from([b"a", b"ab", b"b"])
grants = st.tuples(
    st.integers(1, 7),
    st.sampled_from([b"", b"a", b"ab"]),
    st.booleans(),
    st.lists(st.sampled_from(ALPHABET), max_size=2).map(bytes),
)
keys = st.lists(st.sampled_from(ALPHABET), min_size=1, max_size=2).map(bytes)
ends = st.one_of(st.just(b""), keys)


def selected(key: bytes, end: bytes) -> set[bytes]:
    """Return the keys that a request selects, plus *key* itself."""
    return {key} | {one for one in KEYS if end and key <= one and (end == b"\0" or one < end)}


def is_allowed(
    given_: Iterable[Grant], permission: int, table: bytes, key: bytes, end: bytes = b""
) -> bool:
    """Return whether each selected key is covered by a grant."""
    starts = [
        prefix
        for permissions, name, is_prefix, prefix in given_
        if permissions & permission and (table.startswith(name) if is_prefix else table == name)
    ]
    return all(any(one.startswith(start) for start in starts) for one in selected(key, end))


@pytest.mark.long
@settings(max_examples=examples(1000))
@given(st.lists(grants, max_size=5), st.sampled_from([READ, WRITE, ADMIN]), tables, keys, ends)
def test_range_is_allowed_if_all_its_keys_are(
    given_: list[Grant], permission: int, table: bytes, key: bytes, end: bytes
) -> None:
    permissions = Permissions("somebody", given_)
    assert permissions.allows(permission, table, key, end) == is_allowed(
        given_, permission, table, key, end
    )
    assert permissions.concerns(table) == any(
        table.startswith(name) if is_prefix else table == name for _, name, is_prefix, _ in given_
    )


ranges = st.builds(RequestOp.Range, key=keys, range_end=ends)
puts = st.builds(RequestOp.Put, key=keys, prev_kv=st.booleans())
deletes = st.builds(
    RequestOp.DeleteRange, key=keys, range_end=ends, prev_kv=st.booleans(), count=st.booleans()
)
operations = st.one_of(
    st.builds(RequestOp, request_range=ranges),
    st.builds(RequestOp, request_put=puts),
    st.builds(RequestOp, request_delete_range=deletes),
    st.just(RequestOp()),
)
txns = st.builds(
    TxnRequest,
    table=tables,
    compare=st.lists(st.builds(Compare, key=keys, range_end=ends), max_size=2),
    success=st.lists(operations, max_size=2),
    failure=st.lists(operations, max_size=2),
)


def needed(txn: TxnRequest) -> Iterable[tuple[int, bytes, bytes]]:
    """Yield the permission, key and range_end that each part of a transaction needs."""
    for comparison in txn.compare:
        yield READ, comparison.key, comparison.range_end
    for operation in (*txn.success, *txn.failure):
        match operation.WhichOneof("request"):
            case "request_range":
                yield READ, operation.request_range.key, operation.request_range.range_end
            case "request_put":
                yield WRITE, operation.request_put.key, b""
                if operation.request_put.prev_kv:
                    yield READ, operation.request_put.key, b""
            case "request_delete_range":
                deletion = operation.request_delete_range
                yield WRITE, deletion.key, deletion.range_end
                if deletion.prev_kv:
                    yield READ, deletion.key, deletion.range_end


@settings(max_examples=examples(1000))
@given(st.lists(grants, max_size=4), txns)
def test_transaction_is_allowed_if_all_its_parts_are(given_: list[Grant], txn: TxnRequest) -> None:
    permissions = Permissions("somebody", given_)
    expected = permissions.concerns(txn.table) and all(
        is_allowed(given_, permission, txn.table, key, end) for permission, key, end in needed(txn)
    )
    if RequestOp() in (*txn.success, *txn.failure):  # it makes the transaction a write
        expected &= Permissions("writer", [one for one in given_ if one[0] & WRITE]).concerns(
            txn.table
        )
    assert permissions.allows_txn(txn.table, txn.SerializeToString()) == expected


@pytest.mark.long
@settings(max_examples=examples(500))
@given(st.lists(grants, max_size=4), txns)
def test_only_counts_of_unreadable_ranges_are_cleared(given_: list[Grant], txn: TxnRequest) -> None:
    found = Permissions("somebody", given_).without_unreadable_counts(
        txn.table, txn.SerializeToString()
    )
    for operation in (*txn.success, *txn.failure):
        one = operation.request_delete_range
        if one.range_end and not is_allowed(given_, READ, txn.table, one.key, one.range_end):
            one.count = False
    assert TxnRequest.FromString(found) == txn


def test_count_is_cleared_in_any_encoding() -> None:
    def nested(tag: bytes, content: bytes) -> bytes:
        return tag + bytes([len(content)]) + content

    bounds = RequestOp.DeleteRange(key=b"a", range_end=b"b").SerializeToString()
    padded = b"\xa8\x80\x00" + b"\x80\x81\x00"  # a tag and a value as overlong varints
    # Protobuf merges the occurrences of a message field.
    operation = nested(b"\x1a", b"\x28\x01" + padded) + nested(b"\x1a", bounds)
    message = nested(b"\x1a", operation)
    assert TxnRequest.FromString(message).success[0].request_delete_range.count
    found = Permissions("somebody", []).without_unreadable_counts(b"a", message)
    assert (
        TxnRequest.FromString(found).success[0].request_delete_range.SerializeToString() == bounds
    )


def test_end_of_returns_first_key_after_prefix() -> None:
    assert [end_of(prefix) for prefix in (b"a", b"a\xff", b"a\xfe", b"\xff\xff", b"")] == [
        *(b"b", b"b", b"a\xff", b"", b""),
    ]


def test_allows_all_requires_unrestricted_grant() -> None:
    for grant, expected in (
        ((READ, b"", True, b""), True),
        ((WRITE, b"", True, b""), False),
        ((READ, b"", True, b"a"), False),
        ((READ, b"", False, b""), False),
        ((READ, b"a", True, b""), False),
    ):
        assert Permissions("somebody", [grant]).allows_all(READ) == expected, grant


@pytest.mark.parametrize(
    ("header", "expected"),
    [
        (b"Bearer token", "by token"),
        (b"bEARER token", "by token"),
        (b"Bearer token ", "by name"),
        (b"Bearer  token", "by name"),
        (b"Bearer", "by name"),
        (b"Bearer ", "by name"),
        (b"Basic token", "by name"),
        (b"token", "by name"),
        (b"", "by name"),
        (b"Bearer " + b"a" * 2000, "by name"),
    ],
)
def test_known_token_takes_precedence_over_certificate(header: bytes, expected: str) -> None:
    access = Access()
    by_token, by_name = Permissions("by token", []), Permissions("by name", [])
    hashes = {sha256(b"token").digest(): by_token, sha256(b"a" * 2000).digest(): by_token}
    access.replace({b"name": by_name, b"": by_token}, hashes)
    found = access.find(b"name", header)
    assert found is not None
    assert found.subject == expected
    other = access.find(b"", header)
    assert (other is None) == (expected == "by name")
    access.replace({}, {})
    assert access.find(b"name", header) is None
