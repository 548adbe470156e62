"""Measures the delivery of events with prev_kv to many watchers of one prefix."""

import time
from functools import partial
from typing import Any

from bench.etcd.options import Options
from bench.etcd.servers import PUT, RANGE, Store, calls_module, expect, started
from bench.etcd.turns import at_most, cpu_us, measure, report
from bench.load.pairs import Family
from regatta.etcd.pb import rpc_pb2 as pb
from regatta.etcd.pb.kv_pb2 import Event, KeyValue

WRITTEN_KEYS_MAX = 100


class Watchers:
    """Watchers of all keys of a family, and a writer that overwrites some of these keys."""

    def __init__(self, store: Store, family: Family, connections: int) -> None:
        self._family = family
        self._client = store.connect(1 + connections)
        self._writer, *self._connections = self._client.connections
        self._events = calls_module().Events()
        self._streams: list[Any] = []
        self._watcher_count = 0
        self._expected: list[Event] = []
        self._pairs: list[KeyValue] = []
        for number in range(0, family.pair_count, -(-family.pair_count // WRITTEN_KEYS_MAX)):
            request = pb.RangeRequest(key=family.key(number))
            self._pairs += store.call(RANGE, request, pb.RangeResponse).kvs

    def add(self, streams: int, watchers_per_stream: int) -> None:
        """Open watchers. If there were writes, wait until the watchers have caught up with them."""
        prefix = self._family.name
        create = pb.WatchCreateRequest(
            key=prefix,
            range_end=prefix[:-1] + bytes([prefix[-1] + 1]),
            start_revision=self._expected[0].kv.mod_revision if self._expected else 0,
            prev_kv=True,
        )
        request = pb.WatchRequest(create_request=create).SerializeToString()
        for number in range(streams):
            stream = calls_module().Watch(self._events, watchers_per_stream)
            for _ in range(watchers_per_stream):
                stream.send(request)
            self._connections[number % len(self._connections)].start(stream)
            self._streams.append(stream)
        self._watcher_count += streams * watchers_per_stream
        self._client.run_until(lambda: self._events.created >= self._watcher_count, "new watchers")
        self._wait_for_events()

    def take_turn(self, seconds: float) -> int:
        """Write for *seconds*; return the number of events that were delivered."""
        before, end_s = self._events.delivered, time.monotonic() + seconds
        self._write()
        while time.monotonic() < end_s:
            self._write()
        return int(self._events.delivered - before)

    def check(self) -> None:
        """Check that each watcher has received exactly the events of the writes."""
        counts = {count for stream in self._streams for count in stream.positions}
        expect("events per watcher", counts, {len(self._expected)})
        for encoded, expected in zip(self._events.encoded, self._expected, strict=True):
            expect("event", Event.FromString(encoded), expected)

    def _write(self) -> None:
        # Waiting for the events keeps a slow server from saving work by sending them in batches.
        serial = len(self._expected)
        pair = self._pairs[serial % len(self._pairs)]
        request = pb.PutRequest(key=pair.key, value=self._family.value(serial))
        responses: list[bytes] = []
        self._writer.call(PUT, request.SerializeToString(), responses.append)
        self._client.run_until(lambda: responses, "Put")
        event = Event(prev_kv=pair)
        pair.value, pair.version = request.value, pair.version + 1
        pair.mod_revision = pb.PutResponse.FromString(responses[0]).header.revision
        event.kv.CopyFrom(pair)
        self._expected.append(event)
        self._wait_for_events()

    def _wait_for_events(self) -> None:
        wanted = len(self._expected) * self._watcher_count
        self._client.run_until(lambda: self._events.delivered >= wanted, "events")


def watch(given: Options) -> None:
    """Compare the CPU time per event, with a stream for each watcher and with one for all."""
    family = Family(b"key-", WRITTEN_KEYS_MAX, given.value_bytes)
    for title, connections, streams in (
        ("a stream each", given.watch_connections, given.watchers),
        ("one stream", 1, 1),
    ):
        with started(given) as stores:
            groups = []
            for store in stores:
                store.fill(family)
                groups.append(Watchers(store, family, connections))
                groups[-1].add(streams, given.watchers // streams)
            loads = [partial(group.take_turn, given.turn_seconds) for group in groups]
            measured = measure(stores, loads, given.rounds)
            for group in groups:
                group.check()
        row = f"{given.watchers:,} watchers, {title}"
        report(row, "CPU µs per event", measured, cpu_us, at_most(1 / 5))
