"""Decides when keys expire, from one node's view of the cluster. Reads no clock, does no I/O.

Clients cannot renew keys during an outage. The table's leader compensates for ("makes up for") an
outage by extending expiry times before it deletes anything.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from regatta.tables.expiry.clock_check import ClockCheck
from regatta.tables.expiry.outages import Outage, Uptime, detection_ms

beat_ms = 250  # interval between beats
standstill_ms = 1000  # a longer gap between beats means that the process paused or the time jumped
# The clocks of two nodes differ by the latency of a message, so keys expire only this long after
# their expiry time.
tolerance_ms = 200
# How long after a start tables may still receive entries from before it. Also how long after an
# outage another leader is assumed to have compensated for it.
settle_ms = 5000


class ClusterView(NamedTuple):
    """A node's view of itself and the other nodes."""

    node: int
    reachable: Collection[int]  # node ids, including this node
    node_count: int
    ahead_ms: int  # how far the cluster time is ahead of the system clock
    is_sure: bool  # the node can rely on its cluster time
    made_up_ms: Mapping[int, int]  # `led_made_up_ms` of the other nodes

    @property
    def has_majority(self) -> bool:
        """Whether this node can reach a majority of the nodes."""
        return 2 * len(self.reachable) > self.node_count


class Expiries(NamedTuple):
    """A node's view of a table that has keys with expiry times."""

    first_ms: int  # the earliest expiry time
    leader: int  # 0 if none is known


class ExpiryJob(NamedTuple):
    """Expiry work for the leader of a table."""

    group: int
    outage: Outage | None  # must be compensated for first
    until_ms: int  # keys with expiry times up to this are due; 0 if nothing may expire


class Table:
    """The expiry state that a node tracks for one table."""

    def __init__(self, alive_ms: int, now_ms: int) -> None:
        self.uptime = Uptime(alive_ms)
        self.first_ms, self.clean_ms = 0, now_ms  # clean_ms: the last time when no key was due
        self.leads = False  # this node is the leader
        self.is_busy = False  # a job is running
        self._leader = 0  # the last leader that was reachable

    def note(self, found: Expiries, cluster: ClusterView, now_ms: int, *, runs: bool) -> None:
        """Record an observation; *runs* means that the process has not paused since the last."""
        self.first_ms, leader = found
        self.leads = leader == cluster.node
        is_alive = cluster.has_majority and leader in cluster.reachable
        # If the leader changed between two checks, it is unknown how long the change took.
        is_same = self._leader in (0, leader)
        self.uptime.note(now_ms, is_alive=is_alive, goes_on=runs and is_same)
        if is_alive:
            self._leader = leader
        if not self.leads:
            self._leave_outage(now_ms, cluster.made_up_ms.get(leader, 0))
        if self.first_ms > now_ms - tolerance_ms:
            self.clean_ms = now_ms

    def _leave_outage(self, now_ms: int, reported_ms: int) -> None:
        """Drop the part of an outage that the leader has compensated for or did not experience.

        The outage may have affected only this node. *reported_ms* is reduced by the detection time,
        because the leader may have lost its majority by then without noticing.
        """
        outage, reported_ms = self.uptime.outage, reported_ms - detection_ms
        if outage is None:
            return
        if now_ms > outage.end_ms + settle_ms:
            self.uptime.make_up(outage)
        elif outage.begin_ms < reported_ms <= now_ms:
            self.uptime.make_up(Outage(outage.begin_ms, min(reported_ms, outage.end_ms)))


def made_up_ms(tables: Iterable[Table]) -> int:
    """Return the time up to which no table has an uncompensated outage; 0 without tables."""
    return min((table.uptime.made_up_ms for table in tables), default=0)


class Decisions:
    """The expiry decisions of one node. All times except `ahead_ms` are in cluster time."""

    def __init__(self, alive_ms: int | None) -> None:
        """*alive_ms* is when this node was last alive: 0 if unknown, None for a new node."""
        self.tables: dict[int, Table] = {}  # by group
        self.check = ClockCheck()
        self._before_ms = alive_ms
        # When this node was last known to be alive, for the next start; 0 if that is unknown.
        # It does not advance past an uncompensated outage, so that a restart does not lose one.
        self.alive_ms = alive_ms or 0
        self.has_caught_up = False  # the tables have all entries from before the start
        self._beat_ms = 0
        self._runs_since_ms = 0
        self._looked_ms = 0
        self._settled_ms: int | None = None  # when tables will have all entries from before a start

    def beat(self, now_ms: int) -> None:
        """Record that this process is running. Call it every `beat_ms`."""
        if not 0 <= now_ms - self._beat_ms <= standstill_ms:
            self._runs_since_ms = now_ms
        self._beat_ms = now_ms

    def look(
        self, now_ms: int, cluster: ClusterView, found: Mapping[int, Expiries]
    ) -> list[ExpiryJob]:
        """Return the jobs that are due in the tables that this node leads."""
        if self._settled_ms is None and cluster.has_majority:
            self._settled_ms = now_ms + (settle_ms if cluster.node_count > 1 else 0)
        runs = self._runs_since_ms <= self._looked_ms <= now_ms
        alive_ms = self._alive_ms_of_new(now_ms)
        self.tables = {group: self.tables.get(group) or Table(alive_ms, now_ms) for group in found}
        for group, table in self.tables.items():
            table.note(found[group], cluster, now_ms, runs=runs)
        self._looked_ms = now_ms
        if self.has_caught_up:
            self._before_ms = None  # any further expiry times were set after the start
        if self.tables:
            self.alive_ms = made_up_ms(self.tables.values())
        elif cluster.has_majority and self._before_ms is None:
            self.alive_ms = now_ms
        if not cluster.is_sure:
            return []
        led = [group for group, table in self.tables.items() if table.leads]
        may_expire = self.check.agrees(cluster.ahead_ms if led else 0)
        until_ms = now_ms - tolerance_ms if may_expire else 0
        return [job for group in led if (job := self._job(group, until_ms))]

    def _alive_ms_of_new(self, now_ms: int) -> int:
        """Return when a table that was not seen at the last check was last writable."""
        is_settled = self._settled_ms is not None and now_ms > self._settled_ms
        return now_ms if self._before_ms is None or is_settled else self._before_ms

    def _job(self, group: int, until_ms: int) -> ExpiryJob | None:
        table = self.tables[group]
        outage = table.uptime.outage
        is_due = outage is not None or table.first_ms <= until_ms
        if table.is_busy or not (is_due and table.uptime.is_alive):
            return None
        table.is_busy = True
        return ExpiryJob(group, outage, until_ms)

    def holds(self, job: ExpiryJob) -> bool:
        """Return whether a job is still valid: no new outage was seen since it was issued."""
        table = self.tables.get(job.group)
        return table is not None and table.uptime.is_alive and table.uptime.outage == job.outage

    def end(self, job: ExpiryJob, *, is_done: bool) -> None:
        """Record the end of a job. It is retried unless *is_done* is set."""
        table = self.tables.get(job.group)
        if table is None:
            return
        table.is_busy = False
        if is_done:
            table.clean_ms = max(table.clean_ms, job.until_ms)
            if job.outage is not None:
                table.uptime.make_up(job.outage)

    @property
    def led_made_up_ms(self) -> int:
        """The time up to which the tables led by this node have no uncompensated outage, or 0."""
        return made_up_ms(table for table in self.tables.values() if table.leads)

    def late_ms(self, now_ms: int) -> int:
        """Return how long expiry is overdue in the tables that this node leads."""
        led = [table for table in self.tables.values() if table.leads]
        return max([0, *(now_ms - max(expiries.first_ms, expiries.clean_ms) for expiries in led)])
