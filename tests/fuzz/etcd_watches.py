"""Fuzzes the conversion of a table's changes to the events of etcd's watches."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any

from regatta.etcd._watchers import EtcdWatcher, EtcdWatchers, WatchOutlet
from regatta.etcd.duplex import messages_in
from regatta.etcd.pb import rpc_pb2 as rpc
from regatta.etcd.pb.kv_pb2 import Event, KeyValue
from regatta.pb import mvcc_pb2 as mvcc
from regatta.pb.regatta_pb2 import Change, WatchResponse
from tests.fuzz import etcd_messages, messages
from tests.fuzz.mutation import below, pick
from tests.integration.etcd.differential.model import covers
from tests.unit.storage.key_spaces import as_key_value

START = 10  # the revision before the first change


class Outlet:
    """A stream whose client reads everything at once."""

    unsent_bytes, buffer_full = 0, False

    def __init__(self) -> None:
        self.responses: list[rpc.WatchResponse] = []

    def send_data(self, data: bytes, *, encoded: bool) -> None:
        """Decode the responses."""
        self.responses += map(rpc.WatchResponse.FromString, messages_in(data))


def stored_pair(chance: Random, key: bytes, revision: int) -> mvcc.KeyValue:
    """Return a pair that was written at *revision*, with or without a version."""
    pair = mvcc.StoredKeyValue(key=key, value=pick(chance, messages.VALUES), mod_revision=revision)
    pair.create_revision, pair.version = revision - below(chance, 3), below(chance, 4)
    pair.lease, pair.deadline_ms = pick(chance, (0, *messages.LEASES)), below(chance, 2)
    return as_key_value(pair)


def changes(chance: Random) -> list[Change]:
    """Return the changes of a few revisions after START."""
    found, revision = [], START + 1
    for _ in range(below(chance, 7)):
        key, revision = pick(chance, messages.KEYS), revision + below(chance, 2)
        if chance.random() < 0.7:
            found.append(Change(put=stored_pair(chance, key, revision)))
        else:
            found.append(Change(deleted=key, revision=revision, expired=chance.random() < 0.2))
        if chance.random() < 0.5:
            found[-1].prev_kv.CopyFrom(stored_pair(chance, key, revision - 1))
    return found


def converted(pair: mvcc.KeyValue) -> KeyValue:
    """Return a stored pair in etcd's form."""
    stored = mvcc.StoredKeyValue.FromString(pair.SerializeToString())
    found = KeyValue(
        **{field.name: getattr(stored, field.name) for field in KeyValue.DESCRIPTOR.fields}
    )
    found.version = stored.version or 1 + (stored.mod_revision != stored.create_revision)
    return found


def events_of(
    request: rpc.WatchCreateRequest, after: int, compacted: int, response: WatchResponse
) -> Iterator[Event]:
    """Yield the events that a watch must get if it has all those up to the revision *after*."""
    for change in response.changes:
        if change.HasField("put"):
            event, skipped = Event(kv=converted(change.put)), request.NOPUT
        else:
            pair = KeyValue(key=change.deleted, mod_revision=change.revision)
            event, skipped = Event(type=Event.DELETE, kv=pair), request.NODELETE
        revision = event.kv.mod_revision
        has_previous = change.HasField("prev_kv") and event.kv.create_revision != revision
        if request.prev_kv and has_previous and revision > compacted:
            event.prev_kv.CopyFrom(converted(change.prev_kv))
        if revision > after and skipped not in request.filters and covers(request, event.kv.key):
            yield event


def watch_request(chance: Random) -> rpc.WatchCreateRequest:
    """Return the request for a watch."""
    request = rpc.WatchCreateRequest(key=pick(chance, messages.KEYS))
    request.range_end = pick(chance, messages.ENDS)
    request.prev_kv, request.fragment = chance.random() < 0.5, chance.random() < 0.3
    request.filters.extend(
        one for one in (request.NOPUT, request.NODELETE) if chance.random() < 0.2
    )
    return request


def check(chance: Random) -> None:
    """Send changes to a few watches. Mutated changes must still yield well-formed responses."""
    response, outlet, behind = WatchResponse(changes=changes(chance)), Outlet(), list[Any]()
    body = proper = response.SerializeToString()
    if chance.random() < 0.5:
        body = etcd_messages.changed(chance, proper)
    compacted, shared = pick(chance, (0, START + 1, START + 2)), WatchOutlet(outlet)
    watchers, joined = EtcdWatchers(START, compacted=compacted), []
    for id in range(1 + below(chance, 6)):
        request = watch_request(chance)
        watcher = EtcdWatcher(id, request, shared, behind.append)
        watcher.revision = START + pick(chance, (0, 0, 1, 2))
        joined.append((watcher, list(events_of(request, watcher.revision, compacted, response))))
        assert watchers.add(watcher)
    try:
        watchers.take(body)
        watchers.seal(START + 1)
        for _ in joined:
            watchers.send(1, 2, 3, 1 + below(chance, 3))
    except MemoryError:  # also stands for a malformed previous value
        assert etcd_messages.parsed(WatchResponse, body) is None or body != proper
        return
    finally:
        for watcher, _ in joined:
            watchers.remove(watcher)
    assert (watchers.count, watchers.sent_revision, behind) == (0, watchers.revision, [])
    for watcher, expected in joined if body == proper else ():
        own = [result for result in outlet.responses if result.watch_id == watcher.id]
        assert [event for one in own for event in one.events] == expected


@contextmanager
def watches(directory: Path) -> Iterator[Callable[[Random], None]]:
    """Compare the events of watches with those that the protobuf package builds."""
    yield check
