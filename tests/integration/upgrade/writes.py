"""Sends every kind of write, and tracks what the table may contain afterwards.

Each write has a key of its own, so that no later write hides a wrong result. The key first gets
the value 1, with a TTL of one hour if the cluster supports that.
"""

import itertools
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any, NamedTuple

import grpc

from regatta.pb.mvcc_pb2 import Compare
from regatta.pb.regatta_pb2 import TxnResponse
from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.integration.daemon.tables import EQUAL, compares, op_delete, op_put, op_range
from tests.integration.upgrade.nodes import (
    RawTable,
    Record,
    Records,
    equal_records,
    records,
    table_at,
)
from tests.integration.upgrade.releases import V0_6, Feature, has, runs, version_of

TABLE = b"table"
HOUR_MS = 3_600_000
LARGE = b"large"  # the key of a 512 KiB value
KEEP = -1  # as Write.hours: the expiry time is unchanged
# After these errors nothing was written. After all others the outcome is unknown.
REFUSALS = {"INVALID_ARGUMENT", "FAILED_PRECONDITION", "RESOURCE_EXHAUSTED", "UNIMPLEMENTED"}

State = tuple[bytes, int] | None  # a value and its TTL in hours, or None for a missing key


class Write(NamedTuple):
    """Describes a request, and the state that it gives its key."""

    send: Callable[[RawTable, bytes], Any]
    value: bytes | None
    hours: int = 0
    is_in_0_6: bool = True
    may_be_refused: bool = False  # any version may reject it


def since_0_7(send: Callable[[RawTable, bytes], Any], value: bytes, hours: int = 0) -> Write:
    """Describe a write with a method or field that 0.6 does not know."""
    return Write(send, value, hours, is_in_0_6=False)


def branch(table: RawTable, key: bytes, compare: Compare, **options: Any) -> TxnResponse:
    """Put 2 if the comparison holds, else 3."""
    return table.txn([compare], [op_put(key, b"2", **options)], [op_put(key, b"3", **options)])


def if_value(value: bytes, **options: Any) -> Callable[[RawTable, bytes], TxnResponse]:
    return lambda table, key: branch(table, key, compares(key, EQUAL, value), **options)


def if_revision(field: str, result: str) -> Callable[[RawTable, bytes], TxnResponse]:
    """Compare a revision of the key with 0."""
    fields = {"target": field.upper(), "result": result, field: 0}
    return lambda table, key: branch(table, key, Compare(key=key, **fields))


def reading(count: int) -> Callable[[RawTable, bytes], TxnResponse]:
    """Put 2 in a transaction that also reads the large value *count* times."""
    return lambda table, key: table.txn(success=[op_put(key, b"2"), *[op_range(LARGE)] * count])


PUT = Write(lambda t, key: t.put(key, b"1"), b"1")
PUT_WITH_TTL = since_0_7(lambda t, key: t.put(key, b"1", ttl_ms=HOUR_MS), b"1", 1)
WRITES = {
    "put": Write(lambda t, key: t.put(key, b"2", prev_kv=True), b"2"),
    "put with TTL": since_0_7(lambda t, key: t.put(key, b"2", ttl_ms=2 * HOUR_MS), b"2", 2),
    "put with keep_ttl": since_0_7(lambda t, key: t.put(key, b"2", keep_ttl=True), b"2", KEEP),
    "delete": Write(lambda t, key: t.delete(key, prev_kv=True), None),
    "delete range": Write(lambda t, key: t.delete(key, key + b"~", count=True), None),
    "txn delete": Write(lambda t, key: t.txn(success=[op_delete(key, key + b"~")]), None),
    "txn if value": Write(if_value(b"1"), b"2"),
    "txn else value": Write(if_value(b"0"), b"3"),
    "txn with TTL": since_0_7(if_value(b"1", ttl_ms=2 * HOUR_MS), b"2", 2),
    "txn else with TTL": since_0_7(if_value(b"0", ttl_ms=2 * HOUR_MS), b"3", 2),
    "txn with keep_ttl": since_0_7(if_value(b"1", keep_ttl=True), b"2", KEEP),
    "txn if mod_revision": since_0_7(if_revision("mod_revision", "GREATER"), b"2"),
    "txn else mod_revision": since_0_7(if_revision("mod_revision", "EQUAL"), b"3"),
    "txn if create_revision": since_0_7(if_revision("create_revision", "GREATER"), b"2"),
    "txn else create_revision": since_0_7(if_revision("create_revision", "EQUAL"), b"3"),
    "txn reading 3 MiB": Write(reading(6), b"2"),
    "txn reading 5 MiB": Write(reading(10), b"2", may_be_refused=True),
    "txn reading 17 MiB": Write(reading(34), b"2", may_be_refused=True),
    "touch": since_0_7(lambda t, key: t.touch(key, ttl_ms=2 * HOUR_MS), b"1", 2),
    "touch range": since_0_7(lambda t, key: t.touch(key, key + b"~", ttl_ms=2 * HOUR_MS), b"1", 2),
    "increment": since_0_7(lambda t, key: t.increment(key), b"2", KEEP),
}


def state_of(record: Record | None) -> State:
    if record is None:
        return None
    left_ms = record.deadline_ms and record.deadline_ms - time.time() * 1000
    return record.value, round(left_ms / HOUR_MS)


class Workload:
    """Writes to the table of a cluster, and checks its replicas."""

    def __init__(self, nodes: Sequence[Daemon]) -> None:
        self.nodes = nodes
        self._allowed: dict[bytes, set[State]] = {LARGE: {(bytes(512 << 10), 0)}}
        self._revisions: dict[bytes, int] = {}  # of the last write, if it was acknowledged
        self._numbers = itertools.count()
        with table_at(nodes[0], TABLE) as table:
            wait_until(lambda: self._accepts(table, LARGE, bytes(512 << 10)), "the first write")

    @property
    def has_ttl(self) -> bool:
        """Return whether all members support what 0.6 lacks."""
        return all(has(version_of(node), Feature.TTLS) for node in self.nodes)

    def wait_until_ready(self, node: Daemon) -> None:
        """Wait until a node knows the leader, the versions of the members, and the time."""
        ttl_ms = HOUR_MS if self.has_ttl else 0
        with table_at(node, TABLE) as table:
            wait_until(lambda: self._accepts(table, b"ready", ttl_ms=ttl_ms), "a write")

    def write_everything(self, *nodes: Daemon) -> None:
        """Send every kind of write to each node, and require success for all supported kinds."""
        for node in nodes:
            self.wait_until_ready(node)
            with table_at(node, TABLE) as table:
                for kind, write in WRITES.items():
                    error = self._write(node, table, kind)
                    if error and not write.may_be_refused and (write.is_in_0_6 or self.has_ttl):
                        raise AssertionError(f"{node.directory.name} failed {kind}: {error}")

    @contextmanager
    def in_background(self) -> Iterator[Callable[[], None]]:
        """Send every kind of write to all nodes in this block, whether they run or not.

        Yields a function that waits until each running node has acknowledged more writes.
        """
        stop, counts = threading.Event(), dict.fromkeys(self.nodes, 0)

        def write(node: Daemon) -> None:
            for kind in itertools.cycle(WRITES):
                if stop.wait(0.05):  # leaves CPU time for the nodes that start
                    return
                with table_at(node, TABLE) as table:
                    counts[node] += not self._write(node, table, kind)

        def wait_for_progress() -> None:
            goals = {node: counts[node] + 10 for node in self.nodes if node.is_running()}
            wait_until(
                lambda: all(counts[node] >= goal for node, goal in goals.items()),
                "acknowledged writes at all nodes",
            )

        with ThreadPoolExecutor(len(self.nodes)) as pool:
            writers = [pool.submit(write, node) for node in self.nodes]
            try:
                yield wait_for_progress
            finally:
                stop.set()
                for writer in writers:
                    writer.result()

    def expire_keys(self) -> None:
        """Put a key with a short TTL at each node, and wait until the keys have expired."""
        keys = [b"expires %d" % next(self._numbers) for _ in self.nodes]
        for node, key in zip(self.nodes, keys, strict=True):
            with table_at(node, TABLE) as table:
                table.put(key, ttl_ms=1)
            self._allowed[key] = {None}
        wait_until(lambda: records(self.nodes[0], TABLE).keys().isdisjoint(keys), "the expiry")

    def check(self) -> Records:
        """Assert that the running replicas are equal and have all acknowledged writes."""
        found = equal_records([node for node in self.nodes if node.is_running()], TABLE)
        assert found is not None, "the table is missing"
        for key in sorted((found.keys() | self._allowed.keys()) - {b"ready", b"filler"}):
            record, allowed = found.get(key), self._allowed.get(key, {None})
            assert state_of(record) in allowed, f"{key!r} is {record!r:.200}, not {allowed!r:.200}"
            if record and key in self._revisions:
                assert record.mod_revision == self._revisions[key], key
        return found

    @staticmethod
    def _accepts(table: RawTable, key: bytes, value: bytes = b"", **options: Any) -> bool:
        try:
            table.put(key, value, **options)
        except grpc.RpcError:
            return False
        return True

    def _write(self, node: Daemon, table: RawTable, kind: str) -> str:
        """Create a key and send one kind of write for it. Return the error, if there is one."""
        key = f"{next(self._numbers):05} {kind} at {node.directory.name}".encode()
        self._allowed[key] = {None}
        first = PUT_WITH_TTL if self.has_ttl else PUT
        return self._send(node, table, key, first) or self._send(node, table, key, WRITES[kind])

    def _send(self, node: Daemon, table: RawTable, key: bytes, write: Write) -> str:
        before = self._allowed[key]
        hours = max(state[1] if state else 0 for state in before)
        is_touch = before != {None} and write.value == b"1"
        if write.hours != KEEP and not (is_touch and hours == 0):  # a touch adds no TTL
            hours = write.hours
        after: set[State] = {None if write.value is None else (write.value, hours)}
        # 0.6 ignores the fields that it does not know.
        may_ignore = not write.is_in_0_6 and runs(node, V0_6)
        if may_ignore:
            after.add((write.value, 0))
        try:
            response = write.send(table, key)
        except grpc.RpcError as error:
            if error.code().name not in REFUSALS:
                self._allowed[key] = before | after
                self._revisions.pop(key, None)
            return f"{error.code().name}: {error.details()}"
        self._allowed[key] = after
        if not is_touch:
            self._revisions[key] = response.header.revision
        return ""
