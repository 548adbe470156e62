"""Requests that a node rejects, by the reason of their errors."""

from collections.abc import Callable

import pytest

from regatta_client import Client, Put, RegattaError, pb

Request = Callable[[Client], object]
MIB = 2**20


def raw(method: str, request: object) -> Request:
    """Return a request that bypasses the client's validation."""
    return lambda db: db._nodes.exchange(f"/regatta.v1.KV/{method}", request.SerializeToString())


def fill(db: Client) -> None:
    """Write the keys that the requests need."""
    for key, value in (
        ("text", "a"),
        ("most", str(2**63 - 1)),
        *((f"big{n}", bytes(2 * MIB)) for n in "123"),
    ):
        db.table("t").put(key, value)


# Each version knows the groups up to its own.
FIRST: dict[str, Request] = {
    "TABLE_NOT_FOUND": lambda db: db.table("missing").get("key"),
    "INVALID_ARGUMENT": raw("Put", pb.PutRequest(table=b"t")),
    "KEY_TOO_LONG": raw("Put", pb.PutRequest(table=b"t", key=bytes(5000))),
    "VALUE_TOO_LONG": raw("Put", pb.PutRequest(table=b"t", key=b"k", value=bytes(3 * MIB))),
    "REQUEST_TOO_LARGE": raw("Put", pb.PutRequest(table=b"t", key=b"k", value=bytes(5 * MIB))),
    "RESPONSE_TOO_LARGE": raw(
        "DeleteRange", pb.DeleteRangeRequest(table=b"t", key=b"big", range_end=b"c", prev_kv=True)
    ),
    "UNKNOWN_METHOD": raw("Nothing", pb.PutRequest()),
    "UNKNOWN_COMPARISON": raw(
        "Txn", pb.TxnRequest(table=b"t", compare=[{"key": b"k", "target": 77}])
    ),
}
SINCE_0_6: dict[str, Request] = {
    "TXN_TOO_LARGE": lambda db: db.table("t").txn(then=[Put("k", "")] * 20_000),
}
SINCE_0_7: dict[str, Request] = {
    "NOT_AN_INTEGER": lambda db: db.table("t").increment("text"),
    "INTEGER_OVERFLOW": lambda db: db.table("t").increment("most"),
    "TTL_REQUIRED": raw("Touch", pb.TouchRequest(table=b"t", key=b"text")),
}
SINCE_0_8: dict[str, Request] = {
    "FUTURE_REVISION": lambda db: db.table("t").rollback(10**9, key="text"),
    "CONFLICT": lambda db: db.table("t").rollback(2, key="big3", unchanged_since=2),
    "TOO_MANY_DELETES": lambda db: db.table("t").replace({"k": "v"}),
}
ALL = FIRST | SINCE_0_6 | SINCE_0_7 | SINCE_0_8


def failure_of(
    call: Callable[..., object], *arguments: object, **options: object
) -> tuple[str, str]:
    """Return the reason and the outcome of a call that must fail."""
    with pytest.raises(RegattaError) as raised:
        call(*arguments, **options)
    return raised.value.reason, raised.value.outcome


def check_rejections(db: Client, requests: dict[str, Request]) -> None:
    """Check that each request fails for its reason, and has no effect."""
    before = list(db.table("t").scan())
    for reason, request in requests.items():
        found = failure_of(request, db)
        assert found == (reason, "NOT_APPLIED"), (reason, found)
    assert list(db.table("t").scan()) == before
