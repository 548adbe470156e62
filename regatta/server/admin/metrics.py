"""Exports the counters of a node as Prometheus metrics; docs/metrics.md describes each.

Nothing here runs between scrapes.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from prometheus_client import CollectorRegistry, GCCollector, PlatformCollector, ProcessCollector
from prometheus_client.core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    InfoMetricFamily,
    Metric,
)
from prometheus_client.exposition import choose_encoder
from prometheus_client.registry import Collector

from regatta import __version__
from regatta.base import limits
from regatta.base.errors import Code
from regatta.base.http2 import memory_state
from regatta.base.measure import Histogram, Lateness, NativeCalls, late_bounds_s
from regatta.base.printable import table_name
from regatta.server.admin.disk_metrics import DiskGauges
from regatta.server.admin.disk_waits import uncached_reads
from regatta.server.admin.node_parts import NodeParts
from regatta.server.admin.quota_metrics import QuotaGauges
from regatta.server.admin.raft_metrics import GroupCounters, member_metrics, transport_metrics
from regatta.server.admin.replication_metrics import replication_metrics
from regatta.server.admin.totals import totals
from regatta.server.api.rest import Rest
from regatta.server.api.service import Method
from regatta.server.net import Listener
from regatta.server.net.certificate_expiry import Expiry
from regatta.tables.engine import META_GROUP, Engine

if TYPE_CHECKING:
    from regatta.server.workers.supervisor import WorkerSupervisor

# Spelled as in grpc-go, since existing alerts use these names.
CODE_NAMES = {
    code: "OK"
    if code is Code.OK
    else "Canceled"
    if code is Code.CANCELLED
    else code.name.title().replace("_", "")
    for code in Code
}


def render(node: NodeParts | None, accept: str, *, is_ready: bool) -> tuple[bytes, str]:
    """Return all metrics in the format requested by an Accept header, and the content type.

    *node* is None during startup, when only the process metrics and regatta_ready are available.
    Safe to call from any thread.
    """
    registry = CollectorRegistry()
    ProcessCollector(registry=registry)
    PlatformCollector(registry=registry)
    GCCollector(registry=registry)
    registry.register(NodeCollector(node, is_ready=is_ready))
    encode, content_type = choose_encoder(accept)
    return encode(registry), content_type


class NodeCollector(Collector):
    """Produces the metrics of a node for prometheus-client."""

    def __init__(self, node: NodeParts | None, *, is_ready: bool) -> None:
        self._node, self._is_ready = node, is_ready

    def describe(self) -> Iterable[Metric]:
        """Return nothing: the registry has no other collector whose names could clash."""
        return []

    def collect(self) -> Iterator[Metric]:
        """Return every metric with its current value."""
        yield InfoMetricFamily(
            "regatta_build", "Version of Regatta.", value={"version": __version__}
        )
        yield GaugeMetricFamily(
            "regatta_ready", "1 while /readyz returns 200.", value=float(self._is_ready)
        )
        if self._node is None:
            return
        methods = [method for router in self._node.routers for method in router.methods.values()]
        yield from call_metrics(methods, self._node.native_calls)
        yield from rest_metrics(self._node.router.rest)
        yield from connection_metrics(self._node.listener)
        yield from certificate_metrics(self._node.expiry, self._node.peer_expiry)
        yield late_metric(self._node.lateness)
        yield from worker_metrics(self._node.workers)
        yield from memory_metrics()
        yield from store_metrics(self._node.engine)
        yield from uncached_metrics(self._node)
        yield from snapshot_metrics(self._node)
        yield from expiry_metrics(self._node.engine)
        yield from replication_metrics(self._node.replication)
        yield from history_metrics(self._node.engine)
        yield backup_metric(self._node.engine)
        yield from scrub_metrics(self._node.engine)
        yield from comparison_metrics(self._node.engine)
        families = table_metrics(self._node.engine)
        while families:  # freeing all of them at once would hold the GIL for milliseconds
            yield families.pop(0)
        yield from transport_metrics(self._node.peers, self._node.engine)
        yield from member_metrics(self._node.engine)
        if self._node.consumer is not None:
            from regatta.server.admin.kafka_metrics import kafka_metrics

            yield from kafka_metrics(self._node.consumer, self._node.engine)


def call_metrics(
    methods: Iterable[Method], natives: Sequence[Mapping[str, NativeCalls]]
) -> Iterator[Metric]:
    """Return the gRPC metrics, including those of methods that were never called."""
    labels = ("grpc_type", "grpc_service", "grpc_method")
    started = CounterMetricFamily("grpc_server_started", "RPCs started.", labels=labels)
    received = CounterMetricFamily("grpc_server_msg_received", "Messages received.", labels=labels)
    sent = CounterMetricFamily("grpc_server_msg_sent", "Messages sent.", labels=labels)
    handled = CounterMetricFamily(
        "grpc_server_handled", "RPCs completed, by status code.", labels=(*labels, "grpc_code")
    )
    time = HistogramMetricFamily(
        "grpc_server_handling_seconds", "RPC duration, from headers to completion.", labels=labels
    )
    for method in methods:
        _, service, name = method.path.split("/")
        where = (grpc_type(method), service, name)
        total = totals(method, natives)
        started.add_metric(where, total.started)
        received.add_metric(where, total.received)
        sent.add_metric(where, total.sent)
        for code, code_name in CODE_NAMES.items():
            handled.add_metric((*where, code_name), total.handled[code])
        bounds_s = method.counts.time.bounds_s
        time.add_metric(where, buckets(bounds_s, total.cumulated), total.total_s)
    yield from (started, received, sent, handled, time)


def grpc_type(method: Method) -> str:
    """Return the grpc_type label of a method."""
    if method.streams_requests:
        return "bidi_stream" if method.streams_responses else "client_stream"
    return "server_stream" if method.streams_responses else "unary"


def buckets(bounds_s: tuple[float, ...], cumulated: list[int]) -> list[tuple[str, float]]:
    """Return a histogram's buckets as prometheus-client expects them."""
    names = [*map(str, bounds_s), "+Inf"]
    return list(zip(names, map(float, cumulated), strict=True))


def rest_metrics(rest: Rest) -> Iterator[Metric]:
    """Return the REST metrics."""
    requests = CounterMetricFamily(
        "regatta_rest_requests", "REST requests completed.", labels=("path", "code")
    )
    for (path, status), count in sorted(rest.counts.items()):
        requests.add_metric((path, str(status)), count)
    yield requests


def connection_metrics(listener: Listener) -> Iterator[Metric]:
    """Return the metrics of the API port."""
    yield GaugeMetricFamily(
        "regatta_api_connections", "Open connections.", value=listener.connection_count
    )
    gone = CounterMetricFamily(
        "regatta_api_connections_shut_out",
        "Connections closed because the connection limit was reached.",
        labels=("how",),
    )
    gone.add_metric(("refused",), listener.slots.refused_count)
    gone.add_metric(("displaced",), listener.slots.displaced_count)
    yield gone
    yield GaugeMetricFamily(
        "regatta_api_handshakes",
        "Connections in the TLS handshake, or waiting for their first byte.",
        value=listener.slots.handshake_count,
    )
    yield GaugeMetricFamily(
        "regatta_api_streams", "Open HTTP/2 streams.", value=listener.stream_count
    )


def certificate_metrics(expiry: Expiry | None, peer_expiry: Expiry | None) -> Iterator[Metric]:
    """Return the metrics of the node's certificates, if it has any."""
    if expiry is not None and expiry.end_s is not None:
        yield GaugeMetricFamily(
            "regatta_certificate_expiry_timestamp_seconds",
            "Expiry time of the API port's certificate, as a Unix timestamp.",
            value=expiry.end_s,
        )
    if peer_expiry is not None and peer_expiry.end_s is not None:
        yield GaugeMetricFamily(
            "regatta_peer_certificate_expiry_timestamp_seconds",
            "Expiry time of the peer certificate, as a Unix timestamp.",
            value=peer_expiry.end_s,
        )


def late_metric(lateness: Lateness) -> Metric:
    """Return the histogram of event loop timer delays."""
    time = lateness.time
    return HistogramMetricFamily(
        "regatta_event_loop_held_seconds",
        "How late a timer fires because the event loop is busy.",
        buckets=buckets(late_bounds_s, time.cumulated()),
        sum_value=time.total_s,
    )


def worker_metrics(workers: "WorkerSupervisor | None") -> Iterator[Metric]:
    """Return the metrics of reader processes, if there are any."""
    if workers is None:
        return
    processes = GaugeMetricFamily(
        "regatta_reader_processes", "Reader processes, by state.", labels=("state",)
    )
    for state, count in workers.counts.items():
        processes.add_metric((state,), count)
    yield processes


def memory_metrics() -> Iterator[Metric]:
    """Return the metrics of request and response memory in the main process."""
    state = memory_state()
    held = GaugeMetricFamily(
        "regatta_api_memory_bytes", "Memory used by requests and responses.", labels=("kind",)
    )
    for kind in ("received", "making", "unsent"):
        held.add_metric((kind,), state[kind])
    yield held
    yield GaugeMetricFamily(
        "regatta_api_memory_max_bytes",
        "Memory limit for requests and responses.",
        value=state["max"],
    )
    yield CounterMetricFamily(
        "regatta_api_memory_evictions",
        "Connections closed because the memory limit was reached.",
        value=state["evictions"],
    )
    yield CounterMetricFamily(
        "regatta_api_memory_refusals",
        "Requests rejected because the memory limit was reached.",
        value=state["refusals"],
    )


def store_metrics(engine: Engine) -> Iterator[Metric]:
    """Return the metrics of the two LMDB environments, their disks and their writer threads."""
    pending_count, pending_bytes = engine.status.pending
    yield GaugeMetricFamily(
        "regatta_pending_writes", "Writes awaiting a response.", value=pending_count
    )
    yield GaugeMetricFamily(
        "regatta_pending_write_bytes", "Size of writes awaiting a response.", value=pending_bytes
    )
    store, disks = StoreFamilies(), DiskGauges()
    for name, writer in engine.status.writers.items():
        state = writer.environment.state()
        queued, done = writer.queued, writer.committed
        store.count("turns", "Batches written.", name, writer.batches)
        store.count("items", "Log entries and other work items committed.", name, done)
        store.time(
            "turn_seconds", "Batch duration; for the log, including sync.", name, writer.batch_time
        )
        store.time(
            "sync_seconds",
            "Sync duration.",
            name,
            writer.environment.sync_time,
        )
        gauges: Mapping[str, tuple[str, float]] = {
            "queue_items": ("Work items queued or being written.", queued - done),
            "queue_bytes": (
                "Memory used by work items queued or being written.",
                max(0, writer.queued_bytes - writer.done_bytes),
            ),
            "stalled": ("1 while a batch is being retried.", float(bool(writer.stalled))),
            "page_bytes": ("Page size.", state.page_bytes),
            "pages": ("Pages in the file.", state.page_count),
            "free_pages": (
                "Pages in the file that are free for reuse.",
                state.free_page_count,
            ),
            "map_bytes": ("Maximum size of the file.", state.map_bytes),
            "entries": ("Stored records or log entries.", state.entry_count),
            "depth": ("Depth of the B-tree in pages.", state.depth),
            "readers": ("Open read transactions.", state.reader_count),
            "reader_slots": ("Peak number of read transactions since startup.", state.reader_slots),
        }
        for suffix, (text, value) in gauges.items():
            store.gauge(suffix, text, name, value)
        with suppress(OSError):  # the other metrics are needed most when a disk has failed
            hole_bytes = writer.environment.hole_bytes()
            reusable_bytes = max(state.free_page_count * state.page_bytes - hole_bytes, 0)
            disks.add(name, *writer.environment.disk_bytes(), reusable_bytes, state.map_bytes)
    yield from store.families.values()
    yield from disks.families.values()


def uncached_metrics(node: NodeParts) -> Iterator[Metric]:
    """Return the metrics of data that was not in memory."""
    found = uncached_reads(node)
    reads = CounterMetricFamily(
        "regatta_uncached_reads", "Reads that waited for the disk.", labels=("kind",)
    )
    reads.add_metric(("short",), found.short_count)
    reads.add_metric(("long",), found.long_count)
    yield reads
    yield CounterMetricFamily(
        "regatta_uncached_read_wait_seconds",
        "Time that short reads waited for the disk.",
        value=found.short_wait_s,
    )
    yield CounterMetricFamily(
        "regatta_event_loop_page_faults",
        "Times that the event loop itself waited for the disk.",
        value=node.lateness.fault_count,
    )


def snapshot_metrics(node: NodeParts) -> Iterator[Metric]:
    """Return the metrics of long reads and of watchers."""
    now = node.engine.snapshots.figures
    gauges = {
        "snapshots": ("Client read snapshots, open or being opened.", now.open_count),
        "snapshots_waiting": ("Requests waiting for a read snapshot.", now.waiting_count),
        "snapshot_oldest_age_seconds": ("Age of the oldest read snapshot.", now.oldest_age_s),
        "snapshot_kept_bytes": (
            "Size of the pages that cannot be reused because of the oldest read snapshot.",
            now.kept_bytes,
        ),
        "watchers": ("Watchers waiting for changes.", node.watcher_count),
    }
    for name, (text, value) in gauges.items():
        yield GaugeMetricFamily(f"regatta_{name}", text, value=value)
    yield CounterMetricFamily(
        "regatta_snapshots_expired",
        "Read snapshots closed because they were too old or retained too many pages.",
        value=now.expired_count,
    )


def expiry_metrics(engine: Engine) -> Iterator[Metric]:
    """Return the metrics of key expiry."""
    expirer = engine.expirer
    yield CounterMetricFamily(
        "regatta_expired_keys", "Keys deleted because they expired.", value=expirer.expired_count
    )
    yield GaugeMetricFamily(
        "regatta_expiry_late_seconds",
        "How long the oldest expired key has been waiting for deletion.",
        value=expirer.late_ms / 1000,
    )
    yield GaugeMetricFamily(
        "regatta_expiry_stopped",
        "1 while key expiry is suspended because the system clock is wrong.",
        value=int(expirer.decisions.check.is_wrong),
    )


def history_metrics(engine: Engine) -> Iterator[Metric]:
    """Return the metrics of the tables' history."""
    history = engine.history
    yield GaugeMetricFamily(
        "regatta_history_bytes", "Size of the history of all tables.", value=history.byte_count
    )
    yield GaugeMetricFamily(
        "regatta_history_max_bytes", "Current limit of that size.", value=history.budget
    )
    yield CounterMetricFamily(
        "regatta_history_evicted_bytes",
        "History dropped before the end of its retention, to stay within the limit.",
        value=history.evicted_bytes,
    )


def backup_metric(engine: Engine) -> Metric:
    """Return the time of the cluster's last backup."""
    return GaugeMetricFamily(
        "regatta_backup_last_success_timestamp_seconds",
        "Time of the cluster's last complete backup, as a Unix timestamp; 0 if there was none.",
        value=engine.status.last_backup_ms / 1000,
    )


def scrub_metrics(engine: Engine) -> Iterator[Metric]:
    """Return the metrics of the scrub."""
    now = engine.scrubber.figures
    counters = {
        "scrubbed_pages": ("Data pages checked for damage.", now.pages),
        "scrub_rounds": ("Scrub passes over all data pages.", now.rounds),
        "scrub_findings": ("Distinct kinds of damage found in the data.", now.findings),
    }
    for name, (text, value) in counters.items():
        yield CounterMetricFamily(f"regatta_{name}", text, value=value)
    yield GaugeMetricFamily(
        "regatta_damaged_tables",
        "Tables that this node does not serve because they are damaged.",
        value=len(engine.tables.damaged),
    )


def comparison_metrics(engine: Engine) -> Iterator[Metric]:
    """Return the metrics of the replica comparison."""
    comparer = engine.peers.comparer
    counters = {
        "compared_parts": ("Key ranges compared with other replicas.", comparer.compared_count),
        "uncompared_parts": ("Key ranges not read for a comparison.", comparer.missed_count),
    }
    for name, (text, value) in counters.items():
        yield CounterMetricFamily(f"regatta_{name}", text, value=value)
    yield GaugeMetricFamily(
        "regatta_differing_tables",
        "Tables whose local replica differs from the replicas on other nodes.",
        value=len(comparer.differences),
    )


class StoreFamilies:
    """Metric families with the label `environment`, created when first used."""

    def __init__(self) -> None:
        self.families: dict[str, Any] = {}

    def count(self, suffix: str, text: str, environment: str, value: float) -> None:
        """Add a counter."""
        self._family(CounterMetricFamily, suffix, text).add_metric((environment,), value)

    def gauge(self, suffix: str, text: str, environment: str, value: float) -> None:
        """Add a gauge."""
        self._family(GaugeMetricFamily, suffix, text).add_metric((environment,), value)

    def time(self, suffix: str, text: str, environment: str, time: Histogram) -> None:
        """Add a histogram."""
        family = self._family(HistogramMetricFamily, suffix, text)
        family.add_metric((environment,), buckets(time.bounds_s, time.cumulated()), time.total_s)

    def _family(self, kind: type[Any], suffix: str, text: str) -> Any:
        name = f"regatta_store_{suffix}"
        if name not in self.families:
            self.families[name] = kind(name, text, labels=("environment",))
        return self.families[name]


def table_metrics(engine: Engine) -> list[Metric]:
    """Return per-group and per-table metrics for the first limits.metrics_tables_max tables."""
    count = GaugeMetricFamily("regatta_tables", "Number of tables.", value=len(engine.tables))
    of_group, of_table = ("shardid", "replicaid"), ("table", "shard_id")
    has_leader = GaugeMetricFamily(
        "dragonboat_raftnode_has_leader", "1 if the group has a leader.", labels=of_group
    )
    term = GaugeMetricFamily("dragonboat_raftnode_term", "Current Raft term.", labels=of_group)
    applied = GaugeMetricFamily("regatta_applied_index", "Last applied log index.", labels=of_table)
    keys = GaugeMetricFamily("regatta_table_keys", "Keys in the table.", labels=of_table)
    size = GaugeMetricFamily("regatta_table_bytes", "Size of all keys and values.", labels=of_table)
    stored = GaugeMetricFamily(
        "regatta_table_stored_bytes", "Size of all keys and compressed values.", labels=of_table
    )
    quotas = QuotaGauges(of_table)
    counters = GroupCounters(engine, of_group)
    with engine.snapshot() as snapshot:
        groups = snapshot.groups(limits.metrics_tables_max + 1)
    for group in groups:
        replica = (str(group.group), str(engine.node))
        group_term, leader = engine.leaders.get(group.group)
        has_leader.add_metric(replica, float(leader != 0 and not engine.status.failure))
        term.add_metric(replica, group_term)
        counters.add(group.group, replica)
        if group.group == META_GROUP:
            continue
        table = (table_name(group.name), str(group.group))
        applied.add_metric(table, group.applied_index)
        keys.add_metric(table, group.key_count)
        size.add_metric(table, group.byte_count)
        stored.add_metric(table, group.stored_bytes)
        quotas.add(group, table)
    sizes = keys, size, stored, *quotas.families
    return [count, has_leader, term, applied, *sizes, *counters.families]
