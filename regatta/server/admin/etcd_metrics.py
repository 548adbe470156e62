"""The metrics of the etcd port: those that etcd's standard alerts use, under etcd's names."""

from collections import Counter
from collections.abc import Iterable, Iterator

from prometheus_client import CollectorRegistry, ProcessCollector
from prometheus_client.core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    Metric,
)
from prometheus_client.exposition import choose_encoder
from prometheus_client.registry import Collector

from regatta.server.admin.metrics import buckets, call_metrics
from regatta.server.admin.node_parts import EtcdPortState, NodeParts

SYNCS = {
    "log": ("etcd_disk_wal_fsync_duration_seconds", "Duration of the syncs of the Raft log."),
    "data": ("etcd_disk_backend_commit_duration_seconds", "Duration of the syncs of the data."),
}


def render(node: NodeParts, port: EtcdPortState, accept: str) -> tuple[bytes, str]:
    """Return the metrics in the format of an Accept header, and the content type. Thread-safe."""
    registry = CollectorRegistry()
    ProcessCollector(registry=registry)
    registry.register(EtcdCollector(node, port))
    encode, content_type = choose_encoder(accept)
    return encode(registry), content_type


class EtcdCollector(Collector):
    """Produces the metrics for prometheus-client. What the node does not measure is left out."""

    def __init__(self, node: NodeParts, port: EtcdPortState) -> None:
        self._node, self._port = node, port

    def describe(self) -> Iterable[Metric]:
        """Return nothing: the registry has no other collector whose names could clash."""
        return []

    def collect(self) -> Iterator[Metric]:
        """Return every metric with its current value."""
        node = self._node
        yield from call_metrics(self._port.router.methods.values(), node.native_calls)
        yield from self._table_metrics()
        for environment, (name, text) in SYNCS.items():
            time = node.engine.status.writers[environment].environment.sync_time
            counts = buckets(time.bounds_s, time.cumulated())
            yield HistogramMetricFamily(name, text, buckets=counts, sum_value=time.total_s)
        lost = Counter[int]()
        for link in [*node.peers.links.values(), *node.peers.closed_links] if node.peers else []:
            lost[link.node] += link.lost_count
        failures = CounterMetricFamily(
            "etcd_network_peer_sent_failures", "Messages not sent to a node.", labels=("To",)
        )
        for member, count in lost.items():
            failures.add_metric((f"{member:x}",), count)
        yield failures

    def _table_metrics(self) -> Iterator[Metric]:
        figures = self._port.figures
        gauges = {
            "server_has_leader": ("1 if the table has a leader.", figures.has_leader),
            "server_is_leader": ("1 if this node leads the table.", figures.is_leader),
            "server_quota_backend_bytes": ("The table's byte quota.", figures.quota_bytes),
            "mvcc_db_total_size_in_bytes": ("Size of the table.", figures.size_bytes),
            "mvcc_db_total_size_in_use_in_bytes": ("The same size.", figures.size_bytes),
        }
        for name, (text, value) in gauges.items():
            if value is not None:
                yield GaugeMetricFamily(f"etcd_{name}", text, value=value)
        counters = {
            "leader_changes_seen": ("Elections of the table's leader.", figures.leader_changes),
            "proposals_failed": ("Proposals that Raft has dropped.", figures.dropped_proposals),
        }
        for name, (text, count) in counters.items():
            if count is not None:
                yield CounterMetricFamily(f"etcd_server_{name}", text, value=count)
