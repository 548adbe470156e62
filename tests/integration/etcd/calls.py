"""Common calls of etcd's API, and their results in a form that is easy to compare."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

import grpc
import pytest

from regatta.etcd.pb.kv_pb2 import Event, KeyValue
from regatta.etcd.pb.rpc_pb2 import PutRequest, RequestOp
from testing.etcd import Client, WatchStream
from testing.waiting import wait_until

LONG_TTL_S = 3600  # never runs out in a test
# Runs out in a test, but leaves time to attach keys on a busy machine.
SHORT_TTL_S = 4

EVERYTHING: dict[str, Any] = {"key": b"\0", "range_end": b"\0"}
REQUIRE_LEADER = (("hasleader", "true"),)

COMPACTED = "OUT_OF_RANGE", "etcdserver: mvcc: required revision has been compacted"
LEASE_NOT_FOUND = "NOT_FOUND", "etcdserver: requested lease not found"
NO_LEADER = "UNAVAILABLE", "etcdserver: no leader"


class Lease(NamedTuple):
    """A lease, without the time that it has left."""

    granted_s: int
    keys: list[bytes]


class State(NamedTuple):
    """All keys and leases of a key space."""

    pairs: list[KeyValue]
    leases: dict[int, Lease]


def under(prefix: bytes) -> dict[str, Any]:
    """Return the fields of a request that select the keys with a prefix."""
    return {"key": prefix, "range_end": prefix[:-1] + bytes([prefix[-1] + 1])}


def op_put(key: bytes, value: bytes = b"", lease: int = 0) -> RequestOp:
    """Return a put for a transaction."""
    return RequestOp(request_put=PutRequest(key=key, value=value, lease=lease))


def get(client: Client, key: bytes, **fields: Any) -> KeyValue | None:
    """Return the pair of a key, or None if there is none."""
    return next(iter(client.range(key=key, **fields).kvs), None)


def grant(client: Client, *keys: bytes, ttl_s: int = LONG_TTL_S) -> int:
    """Grant a lease, put *keys* with it in one revision, and return its id."""
    lease: int = client.lease_grant(TTL=ttl_s).ID
    if keys:
        client.txn(success=[op_put(key, b"leased", lease) for key in keys])
    return lease


def fill(client: Client) -> int:
    """Write keys with different versions and leases. Return the lease of `a` and `b`."""
    lease = grant(client, b"a", b"b", b"detached", b"moved")
    other = client.lease_grant(ID=-7, TTL=2 * LONG_TTL_S).ID
    grant(client)
    client.put(key=b"b", value=b"2", lease=lease)
    client.put(key=b"detached", value=b"2")
    client.put(key=b"moved", value=b"2", lease=other)
    client.lease_revoke(ID=grant(client, b"revoked"))
    for number in range(3):
        client.put(key=b"plain", value=b"%d" % number)
    return lease


def state_of(client: Client) -> State:
    """Read all keys and leases."""
    leases = {}
    for listed in client.lease_leases().leases:
        found = client.lease_time_to_live(ID=listed.ID, keys=True)
        leases[listed.ID] = Lease(found.grantedTTL, sorted(found.keys))
    return State(list(client.range(**EVERYTHING).kvs), leases)


def refusal(call: Callable[..., object], *arguments: Any, **fields: Any) -> tuple[str, str]:
    """Return the code and the text of the error with which a call must fail."""
    with pytest.raises(grpc.RpcError) as raised:
        call(*arguments, **fields)
    return raised.value.code().name, raised.value.details()


def once_available(call: Callable[..., Any], *arguments: Any, **fields: Any) -> Any:
    """Repeat a call while it fails with UNAVAILABLE, and return its result."""
    errors: list[str] = []

    def attempt() -> list[Any]:
        try:
            return [call(*arguments, **fields)]
        except grpc.RpcError as error:
            if error.code() is not grpc.StatusCode.UNAVAILABLE:
                raise
            errors[:] = [error.details()]
            return []

    return wait_until(attempt, lambda: errors)[0]


@contextmanager
def watching(client: Client, **fields: Any) -> Iterator[WatchStream]:
    """Open a stream with one watch, which the server has confirmed."""
    with client.watch() as stream:
        stream.create(**fields)
        response = stream.receive()
        assert (response.created, response.canceled) == (True, False), response
        yield stream


def next_events(stream: WatchStream, count: int = 1) -> list[Event]:
    """Receive whole responses until they have at least *count* events."""
    events: list[Event] = []
    while len(events) < count:
        response = stream.receive()
        assert not response.canceled, response
        events += response.events
    return events


def changes(events: list[Event]) -> list[tuple[bytes, bytes | None]]:
    """Return the key and the new value of each event; None stands for a delete."""
    return [
        (event.kv.key, None if event.type == Event.DELETE else event.kv.value) for event in events
    ]
