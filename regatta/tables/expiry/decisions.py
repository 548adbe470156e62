"""Decides which pairs expire when, by what a node knows. It has no clock and does no I/O."""

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from regatta.tables.expiry.clock_check import ClockCheck
from regatta.tables.expiry.outages import Outage, Uptime, detection_ms

beat_ms = 250  # between two beats
standstill_ms = 1000  # without a beat: this process stood still, or the time has jumped
# The clocks of two nodes differ by the time that a message takes: nothing expires before this has
# passed, too.
tolerance_ms = 200
# After a start, tables may yet get entries from before it. After an outage, another leader has made
# up for it by then.
settle_ms = 5000


class ClusterView(NamedTuple):
    """What a node knows of itself and the others."""

    node: int
    reachable: Collection[int]  # nodes, with this one
    node_count: int
    ahead_ms: int  # the cluster's time, of this machine's clock
    is_sure: bool  # of the cluster's time
    made_up_ms: Mapping[int, int]  # `led_made_up_ms` of the other nodes

    @property
    def has_majority(self) -> bool:
        """Whether this node reaches most nodes."""
        return 2 * len(self.reachable) > self.node_count


class Deadlines(NamedTuple):
    """What a node knows of a table whose pairs have deadlines."""

    first_ms: int  # the earliest one
    leader: int  # 0 if none is known


class ExpiryJob(NamedTuple):
    """What the leader of a table is to do now."""

    group: int
    outage: Outage | None  # to be made up for first
    until_ms: int  # the last deadline that is due; 0 if nothing may expire


class Table:
    """What a node has seen of a table."""

    def __init__(self, alive_ms: int, now_ms: int) -> None:
        self.uptime = Uptime(alive_ms)
        self.first_ms, self.clean_ms = 0, now_ms  # when nothing was due the last time
        self.leads = False  # this node
        self.is_busy = False  # with a job
        self._leader = 0  # the last one that could be reached

    def note(self, found: Deadlines, cluster: ClusterView, now_ms: int, *, runs: bool) -> None:
        """Note what was found; *runs* says that this process has run since the last time."""
        self.first_ms, leader = found
        self.leads = leader == cluster.node
        is_alive = cluster.has_majority and leader in cluster.reachable
        # Nobody can tell how long a change of leader took, if it was over between two looks.
        is_same = self._leader in (0, leader)
        self.uptime.note(now_ms, is_alive=is_alive, goes_on=runs and is_same)
        if is_alive:
            self._leader = leader
        if not self.leads:
            self._leave_outage(now_ms, cluster.made_up_ms.get(leader, 0))
        if self.first_ms > now_ms - tolerance_ms:
            self.clean_ms = now_ms

    def _leave_outage(self, now_ms: int, told_ms: int) -> None:
        """Forget what the leader has made up for, or never had: this node alone may have been away.

        A leader may tell a time at which it had lost its majority, and not noticed yet.
        """
        outage, told_ms = self.uptime.outage, told_ms - detection_ms
        if outage is None:
            return
        if now_ms > outage.end_ms + settle_ms:
            self.uptime.make_up(outage)
        elif outage.begin_ms < told_ms <= now_ms:
            self.uptime.make_up(Outage(outage.begin_ms, min(told_ms, outage.end_ms)))


def made_up_ms(tables: Iterable[Table]) -> int:
    """Return up to when nothing is yet to be made up for in any of the tables; 0 without one."""
    return min((table.uptime.made_up_ms for table in tables), default=0)


class Decisions:
    """The decisions of one node. All times are the cluster's, but for `ahead_ms`."""

    def __init__(self, alive_ms: int | None) -> None:
        """*alive_ms* is when this node was alive before: 0 if unknown, None for a new node."""
        self.tables: dict[int, Table] = {}  # by group
        self.check = ClockCheck()
        self._before_ms = alive_ms
        # When this node was last known to be alive, for the next start; 0 if that is unknown.
        # What is yet to be made up for must not be forgotten.
        self.alive_ms = alive_ms or 0
        self.has_caught_up = False  # the tables have all entries from before the start
        self._beat_ms = 0
        self._runs_since_ms = 0
        self._looked_ms = 0
        self._settled_ms: int | None = None  # when tables will have all entries from before a start

    def beat(self, now_ms: int) -> None:
        """Note that this process runs; to be called every `beat_ms`."""
        if not 0 <= now_ms - self._beat_ms <= standstill_ms:
            self._runs_since_ms = now_ms
        self._beat_ms = now_ms

    def look(
        self, now_ms: int, cluster: ClusterView, found: Mapping[int, Deadlines]
    ) -> list[ExpiryJob]:
        """Return what is to be done now in the tables that this node leads."""
        if self._settled_ms is None and cluster.has_majority:
            self._settled_ms = now_ms + (settle_ms if cluster.node_count > 1 else 0)
        runs = self._runs_since_ms <= self._looked_ms <= now_ms
        alive_ms = self._alive_ms_of_new(now_ms)
        self.tables = {group: self.tables.get(group) or Table(alive_ms, now_ms) for group in found}
        for group, table in self.tables.items():
            table.note(found[group], cluster, now_ms, runs=runs)
        self._looked_ms = now_ms
        if self.has_caught_up:
            self._before_ms = None  # further deadlines are new ones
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
        """Return when a table that wasn't there at the last look could be written to."""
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
        """Return whether pairs could be renewed since a job was given, as far as is known."""
        table = self.tables.get(job.group)
        return table is not None and table.uptime.is_alive and table.uptime.outage == job.outage

    def end(self, job: ExpiryJob, *, is_done: bool) -> None:
        """Note the end of a job, which is tried again unless it *is done*."""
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
        """Up to when nothing is yet to be made up for in the tables that this node leads, or 0."""
        return made_up_ms(table for table in self.tables.values() if table.leads)

    def late_ms(self, now_ms: int) -> int:
        """Return for how long pairs have been due in the tables that this node leads."""
        led = [table for table in self.tables.values() if table.leads]
        return max([0, *(now_ms - max(one.first_ms, one.clean_ms) for one in led)])
