"""Metrics of replication between clusters."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily, Metric

from regatta.base import clock
from regatta.server.api.replication import Replication


def replication_metrics(replication: Replication) -> Iterator[Metric]:
    """Return the number of nodes following this one and, on a follower cluster, its lag."""
    problems = replication.problems
    gauges: dict[str, tuple[str, float]] = {
        "followers": (
            "Nodes of follower clusters connected to this node.",
            replication.leader.stream_count,
        ),
        "replaced": (
            "1 if another cluster was promoted in place of this one, until this one is rewound.",
            bool(replication.replacement),
        ),
        "no_writer": ("1 if no cluster is known to accept writes.", bool(problems.no_writer)),
        "two_writers": ("1 if two clusters accept writes.", bool(problems.two_writers)),
        "unfollowed_tables": (
            "Tables of a leader cluster that follow nobody until an operator intervenes.",
            problems.unfollowed_count,
        ),
    }
    if (health := replication.health) is not None:
        is_connected = not replication.follower.problem
        gauges |= {
            "connected": ("1 while connected to the leader cluster.", is_connected),
            "lag_seconds": (
                "Replication lag: all writes acknowledged this long ago have been applied.",
                clock.monotonic() - health.as_of_s,
            ),
            "overdue_seconds": (
                "Replication lag beyond the configured delay, without stopped tables.",
                health.overdue_s,
            ),
            "stalled_tables": (
                "Tables that make no progress, although the leader cluster is connected.",
                health.stalled_count,
            ),
            "stopped_tables": (
                "Tables whose replication is stopped until an operator intervenes.",
                health.stopped_count,
            ),
        }
    for name, (text, value) in gauges.items():
        yield GaugeMetricFamily(f"regatta_replication_{name}", text, value=float(value))
