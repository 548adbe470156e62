"""Metrics of Raft groups and peer connections, under the names that existing alerts use."""

from collections import Counter
from collections.abc import Iterator

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from regatta.cluster.peer import Transport
from regatta.tables.engine import Engine

# In the same order as the result of events().
EVENTS = {
    "campaign_launched": "Elections in which this node was a candidate.",
    "campaign_skipped": "Elections postponed by a pending membership change.",
    "proposal_dropped": "Write proposals dropped by the Raft group.",
    "read_index_dropped": "ReadIndex requests for linearizable reads that got no response.",
    "replication_rejected": "Appends from a leader that did not match the local log.",
}


class GroupCounters:
    """A metric family for each of EVENTS."""

    def __init__(self, engine: Engine, labels: tuple[str, ...]) -> None:
        self._engine = engine
        self.families = [
            CounterMetricFamily(f"dragonboat_raftnode_{name}", text, labels=labels)
            for name, text in EVENTS.items()
        ]

    def add(self, group: int, labels: tuple[str, ...]) -> None:
        """Add the counts of a group, with the labels of its replica on this node."""
        for family, count in zip(self.families, events(self._engine, group), strict=True):
            family.add_metric(labels, count)


def events(engine: Engine, group: int) -> tuple[int, int, int, int, int]:
    """Return how often each of EVENTS has occurred in a group since startup."""
    replica = engine.status.replica(group)
    if replica is None:
        return 0, 0, 0, 0, 0
    reads = replica.reads
    return (
        *replica.core.campaigns,
        replica.dropped_proposal_count,
        reads.repeated_count if reads is not None else 0,
        replica.rejected_append_count,
    )


def transport_metrics(peers: Transport | None, engine: Engine) -> Iterator[Metric]:
    """Return the metrics of peer connections; all are 0 on a single node."""
    links = [*peers.links.values(), *peers.closed_links] if peers is not None else []
    given, not_given, taken = engine.status.chunks
    counters = {
        "message_send_success": ("Messages sent.", sum(link.sent_count for link in links)),
        "message_send_failure": (
            "Messages not sent because there was no connection or the buffer was full.",
            sum(link.lost_count for link in links),
        ),
        "received_message": ("Messages received.", peers.received_count if peers else 0),
        "received_message_dropped": (
            "Invalid messages received and dropped.",
            peers.dropped_count if peers else 0,
        ),
        "failed_message_connection_attempt": (
            "Failed attempts to connect to other nodes.",
            sum(link.failed_count for link in links),
        ),
        "failed_snapshot_connection_attempt": (
            "Failed attempts to request a snapshot chunk from another node.",
            sum(link.failed_ask_count for link in links),
        ),
        "snapshot_send_success": ("Snapshot chunks sent to other nodes.", given),
        "snapshot_send_failure": ("Snapshot chunks that could not be sent.", not_given),
        "received_snapshot": ("Snapshot chunks received from other nodes.", taken),
    }
    for name, (text, count) in counters.items():
        yield CounterMetricFamily(f"dragonboat_transport_{name}", text, value=count)
    gauges = {
        "message_connections": (
            "Open connections to other nodes.",
            sum(link.is_open for link in links),
        ),
        "snapshot_connections": (
            "Connections on which other nodes request snapshot chunks.",
            peers.request_connection_count if peers else 0,
        ),
    }
    for name, (text, value) in gauges.items():
        yield GaugeMetricFamily(f"dragonboat_transport_{name}", text, value=value)


def member_metrics(engine: Engine) -> Iterator[Metric]:
    """Return the membership metrics; a single node reports itself as the only member."""
    reconciler = engine.peers.reconciler
    roles, unfinished = Counter(["voter"]), {engine.node: 0}
    if reconciler is not None:
        members = list(reconciler.members)
        roles = Counter(member.Role.Name(member.role).lower() for member in members)
        unfinished = {member.id: len(reconciler.unfinished(member.id)) for member in members}
    by_role = GaugeMetricFamily("regatta_members", "Cluster members, by role.", labels=("role",))
    for role in ("voter", "learner", "leaving"):
        by_role.add_metric((role,), roles[role])
    yield by_role
    late = GaugeMetricFamily(
        "regatta_member_unfinished_tables",
        "Tables that have not finished adding or removing the member.",
        labels=("member",),
    )
    for node, count in unfinished.items():
        late.add_metric((str(node),), count)
    yield late
    able = GaugeMetricFamily(
        "regatta_member_can_lead",
        "1 if the member is eligible to lead tables, as seen by this node.",
        labels=("member",),
    )
    for node in unfinished:
        able.add_metric((str(node),), float(reconciler is None or not reconciler.obstacle(node)))
    yield able
    yield GaugeMetricFamily(
        "regatta_data_age_seconds",
        "Time since this node last confirmed that a table was up to date, for the stalest table.",
        value=reconciler.age_s if reconciler is not None else 0.0,
    )
