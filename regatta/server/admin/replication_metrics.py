"""The metrics of clusters that follow others."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily, Metric

from regatta.base import clock
from regatta.server.api.replication import Replication


def replication_metrics(replication: Replication) -> Iterator[Metric]:
    """Return how many nodes follow this one, and of a follower how far behind it is."""
    gauges: dict[str, tuple[str, float]] = {
        "followers": (
            "Nodes of other clusters that follow this one.",
            replication.leader.stream_count,
        ),
    }
    if (follower := replication.following) is not None:
        gauges |= {
            "connected": ("Whether the leader's cluster is followed.", not follower.problem),
            "lag_seconds": (
                "The tables have all that the leader had acknowledged so long ago.",
                clock.monotonic() - follower.as_of_s,
            ),
            "stopped_tables": ("Tables that wait for a person.", follower.stopped_count),
        }
    for name, (text, value) in gauges.items():
        yield GaugeMetricFamily(f"regatta_replication_{name}", text, value=float(value))
