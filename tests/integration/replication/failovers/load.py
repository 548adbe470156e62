"""The clients that write, read, and sample the reported lag."""

import itertools
import math
import random
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

import grpc

from regatta.base import limits
from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    ReplicationStatusResponse,
)
from tests.integration.replication.failovers.record import Claim, Read, Record, Write, time_of_day
from tests.integration.replication.failovers.tree import TABLES, Cluster, Node, Tree

STATUS, LISTED, BOUNDED = "status", "list of followers", "end-to-end read"
LEADER, SUCCESSOR = "leader", "successor"  # the writers at the two clusters that change roles
ROAMING_WRITERS = 4  # they share a third of the writes
TOO_OLD = "may be missing writes"
WRITE_TIMEOUT_S, READ_TIMEOUT_S = 5.0, 30.0
TTLS_S = math.inf, 2.0, 3600.0
AGES_S = 0.0, 0.2, 0.5, 1.0, 2.0, 5.0


class Load:
    """The methods that take *stop* run in threads until it is set."""

    def __init__(self, tree: Tree, record: Record, seed: int, rate: float) -> None:
        """*rate* limits the writes per second. There are about twice as many reads."""
        self._tree, self._record, self._seed, self._gap_s = tree, record, seed, 3 / rate
        self._acknowledged_s: dict[str, list[float]] = defaultdict(list)  # by writer
        self.last_error: dict[str, str] = {}  # by writer

    def workers(self) -> list[Callable[[threading.Event], None]]:
        tree, gap_s = self._tree, self._gap_s
        writable = [one for one in tree.clusters.values() if not one.is_delayed]
        return [
            partial(self._write, LEADER, lambda: [tree.leader], gap_s),
            partial(self._write, SUCCESSOR, lambda: [tree.successor], gap_s),
            *(
                partial(self._write, f"any-{n}", lambda: writable, ROAMING_WRITERS * gap_s)
                for n in range(ROAMING_WRITERS)
            ),
            partial(self._repeat, self._read_anywhere, gap_s / 2),
            partial(self._repeat, self._sample_status, gap_s),
            partial(self._repeat, self._sample_listed, 5 * gap_s),
            partial(self._repeat, self._sample_bounded, gap_s),
        ]

    def pause_s(self, writer: str, begun_s: float, ended_s: float) -> float:
        """Return the longest time between two acknowledgements that overlaps a period."""
        pairs = itertools.pairwise(self._acknowledged_s[writer])
        return max(last - first for first, last in pairs if first < ended_s and last > begun_s)

    def has_written(self, writer: str, since_s: float) -> bool:
        return any(one > since_s for one in self._acknowledged_s[writer][-1:])

    # Writes.

    def _write(
        self, name: str, clusters: Callable[[], list[Cluster]], gap_s: float, stop: threading.Event
    ) -> None:
        draw = random.Random(f"{self._seed} {name}")
        reused: dict[tuple[str, int], str] = {}  # the keys that are overwritten and deleted
        due_s = 0.0
        for number in itertools.count():
            if stop.wait(max(0.0, due_s - time.monotonic())):
                return
            due_s = time.monotonic() + gap_s
            cluster = draw.choice(clusters())
            node, table = draw.choice(cluster.nodes), draw.choice(TABLES)
            write, slot = Write(table, f"{name}/{number}", f"{name} {number}", node.name), None
            if draw.random() < 0.6:
                slot = table, draw.randrange(4)
                write.key, write.has_previous = reused.setdefault(slot, write.key), True
                write.value = write.value if draw.random() < 0.7 else None
            if table == TABLES[-1] and write.value:
                write.ttl_s = draw.choice(TTLS_S)
            try:
                self._send(node, write)
                self._acknowledged_s[name].append(write.acknowledged_s)
            except grpc.RpcError as error:
                reused.pop(slot, None)  # the write may take effect at any later time
                write.error = f"{error.code().name}: {error.details()}"
                self.last_error[name] = f"{node.name}: {write.error}"

    def _send(self, node: Node, write: Write) -> None:
        common = {"table": write.table.encode(), "key": write.key.encode()}
        write.sent_s = time.monotonic()
        self._record.writes.append(write)
        if write.value is None:
            request = DeleteRangeRequest(**common, prev_kv=True)
            response = node.kv.delete_range(request, timeout=WRITE_TIMEOUT_S)
            previous = response.prev_kvs[0].value if response.prev_kvs else b""
        else:
            request = PutRequest(**common, value=write.value.encode(), prev_kv=write.has_previous)
            request.ttl_ms = round(write.ttl_s * 1000) if write.ttl_s < math.inf else 0
            response = node.kv.put(request, timeout=WRITE_TIMEOUT_S)
            previous = response.prev_kv.value
        write.previous = previous.decode() or None
        self._record.acknowledge(write, response.header.revision)

    # Reads.

    def _repeat(
        self, action: Callable[[random.Random], None], pause_s: float, stop: threading.Event
    ) -> None:
        draw = random.Random(f"{self._seed} {action.__name__} {pause_s}")
        while not stop.wait(pause_s):
            with suppress(ReadFailed):
                action(draw)

    @contextmanager
    def _asking(self, node: Node, what: str) -> Iterator[None]:
        """Turn a failed request into ReadFailed, and record it unless the node was killed."""
        asked_s = time.monotonic()
        try:
            yield
        except grpc.RpcError as error:
            if what == BOUNDED and TOO_OLD in error.details():
                self._record.count("end-to-end reads refused for their age")
            elif asked_s > node.up_since_s:
                when, problem = time_of_day(asked_s), f"{error.code().name}: {error.details()}"
                self._record.faults.append(f"{what} failed at {node.name} at {when}: {problem}")
            raise ReadFailed from None

    def _pick(self, draw: random.Random) -> tuple[Node, str]:
        """Return a node and one of its tables. Clusters that change roles are chosen more often."""
        tree = self._tree
        cluster = draw.choice([*tree.clusters.values(), *[tree.leader, tree.successor] * 2])
        return draw.choice(cluster.nodes), draw.choice(cluster.tables)

    def _read(self, node: Node, table: str, before_s: float, age_s: float | None = None) -> Read:
        """Read the key that was written last before a time. Raises ReadFailed."""
        key = self._record.last_key(table, before_s)
        request = RangeRequest(table=table.encode(), key=key.encode())
        metadata = [] if age_s is None else [("regatta-max-age", f"{age_s:g}; end-to-end")]
        with self._asking(node, BOUNDED if metadata else f"a read of {table}"):
            response = node.kv.range(request, timeout=READ_TIMEOUT_S, metadata=metadata)
        value = response.kvs[0].value.decode() if response.kvs else None
        read = Read(node.name, table, key, value, response.revision, time.monotonic())
        self._record.reads.append(read)
        return read

    def _read_anywhere(self, draw: random.Random) -> None:
        self._read(*self._pick(draw), time.monotonic() - draw.expovariate(1))

    # Lag.

    def _sample_status(self, draw: random.Random) -> None:
        node, asked_s = self._pick(draw)[0], time.monotonic()
        with self._asking(node, STATUS):
            status = node.status()
        for table in status.tables:
            if self._is_known(table.lag_ms):
                lag_s = table.lag_ms / 1000
                read = self._read(node, table.name, asked_s - lag_s)
                revision = min(read.revision, table.revision or read.revision)
                self._record.claims.append(
                    Claim(STATUS, node.cluster, asked_s, lag_s, revision, read, origin_of(status))
                )

    def _sample_listed(self, draw: random.Random) -> None:
        hub, asked_s = draw.choice(self._tree.leader.nodes), time.monotonic()
        with self._asking(hub, LISTED):
            status = hub.status()
        for line in status.followers:
            if self._is_known(line.lag_ms):
                cluster, lag_s = self._tree.clusters[line.name], line.lag_ms / 1000
                node, table = cluster.nodes[line.node - 1], draw.choice(cluster.tables)
                with suppress(ReadFailed):
                    read = self._read(node, table, asked_s - lag_s)
                    self._record.claims.append(
                        Claim(
                            *(LISTED, cluster.name, asked_s, lag_s),
                            *(read.revision, read, origin_of(status)),
                        )
                    )

    def _sample_bounded(self, draw: random.Random) -> None:
        (node, table), age_s, asked_s = self._pick(draw), draw.choice(AGES_S), time.monotonic()
        read = self._read(node, table, asked_s - age_s, age_s)
        self._record.claims.append(
            Claim(BOUNDED, node.cluster, asked_s, age_s, read.revision, read)
        )

    def _is_known(self, lag_ms: int) -> bool:
        self._record.count("lags reported as unknown", lag_ms >= limits.unknown_lag_ms)
        return lag_ms < limits.unknown_lag_ms


def origin_of(status: ReplicationStatusResponse) -> str:
    """Return the name of the cluster that accepts the writes, if a status has it."""
    return "".join(status.ancestors[:1]) if status.leader else status.name


class ReadFailed(Exception):
    """A node has responded with an error, or not at all."""
