"""Metrics of replication between clusters."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily, Metric

from regatta.base import clock
from regatta.server.api.replication import Replication


def replication_metrics(replication: Replication) -> Iterator[Metric]:
    """Return the number of nodes following this one and, on a follower cluster, its lag."""
    gauges: dict[str, tuple[str, float]] = {
        "followers": (
            "Nodes of follower clusters connected to this node.",
            replication.leader.stream_count,
        ),
    }
    if (follower := replication.following) is not None:
        gauges |= {
            "connected": ("1 while connected to the leader cluster.", not follower.problem),
            "lag_seconds": (
                "Replication lag: all writes acknowledged this long ago have been applied.",
                clock.monotonic() - follower.as_of_s,
            ),
            "stopped_tables": (
                "Tables whose replication is stopped until an operator intervenes.",
                follower.stopped_count,
            ),
        }
    for name, (text, value) in gauges.items():
        yield GaugeMetricFamily(f"regatta_replication_{name}", text, value=float(value))
