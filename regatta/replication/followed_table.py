"""One table of a follower: whoever leads its group copies it, and applies the leader's entries."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from functools import partial

from regatta.base import clock, limits
from regatta.base.errors import Aborted, DataLoss, FailedPrecondition, Internal, RegattaError
from regatta.base.printable import printable, table_name
from regatta.cluster.replica.table_commands import upstream_command
from regatta.pb.following_pb2 import FollowResponse, TablePosition
from regatta.pb.mvcc_pb2 import Command
from regatta.replication.initial_copy import OtherHistory
from regatta.replication.lag import Lag
from regatta.replication.proposals import Proposals, check_entries
from regatta.storage.table_meta import Upstream
from regatta.tables.engine import Engine, Replica

log = logging.getLogger("regatta.following")

Copy = Callable[[Replica, bytes], Awaitable[None]]
GONE = "the leader no longer has it, or grants no right to read it"
DIVERGED = (
    "has changes that the leader has lost: save what is needed of it, and delete it here to "
    "have it copied anew"
)
WAS_OWN = (
    "was written here until another cluster was promoted{}: save what is needed of it, and delete "
    "it here to have it copied anew"
)
DIFFERS = "differs from the leader's ({}): delete it here to have it copied anew"
HELD = "is held: `regatta replication release` lets it go on"
IS_LOCAL = "a table of this cluster has its name: delete that, or name it in local-tables"


def stop_reason(origin: Upstream) -> str:
    """Return why a table's stored state keeps it from being followed, empty if it doesn't."""
    if origin.was_own:
        shared = f", which has it up to revision {origin.revision}" if origin.revision > 1 else ""
        return WAS_OWN.format(shared)
    return DIVERGED if origin.has_diverged else HELD if origin.is_held else ""


class FollowedTable:
    """A table that the leader has, or had. Its methods belong to the event loop's thread."""

    def __init__(self, engine: Engine, name: bytes, wake: Callable[[], None]) -> None:
        """*wake* has `arrange` called soon."""
        self._engine, self.name, self._wake = engine, name, wake
        self.lag = Lag()
        self.gone_s: float | None = None  # since when the leader doesn't list it
        # How far its entries are proposed, while this node asks for them.
        self.position: TablePosition | None = None
        # As of the last `measure`: it needs a person; others can follow it; it is yet to be copied.
        self.is_stopped, self.is_offered, self.is_awaited = False, False, True
        self.difference = ""  # that the last comparison with the leader's table has found
        self._replica: Replica | None = None
        self._job: asyncio.Task[None] | None = None  # that creates, copies or deletes it
        self._needs_copy = False
        self._is_halted = False  # the present node of the leader has no entries that fit
        self._problem = self._logged = ""  # of the last try; the last one in the log
        self._retry_s = 0.0

    def origin(self) -> tuple[Upstream | None, bytes]:
        """Return how much of it is stored, None unless it is followed; and its incarnation."""
        try:
            with self._engine.snapshot() as snapshot:
                table = snapshot.find(self.name)
                return (table.meta.upstream, table.incarnation) if table else (None, b"")
        except DataLoss:
            return None, b""

    def measure(self, as_of_s: float) -> bool:
        """Update the lag; return whether there is any."""
        origin, _ = self.origin()
        self.is_stopped = self.needs_person(origin)
        is_idle = self.is_stopped or not self.lag.leader_revision
        revision = origin.revision if origin else 0
        self.is_offered = revision > 0 and not is_idle
        self.is_awaited = not (revision or self.is_stopped or self.gone_s is not None)
        self.lag.have(revision, as_of_s, is_stopped=is_idle)
        return self.lag.as_of_s is not None

    def needs_person(self, origin: Upstream | None) -> bool:
        """Return whether it is not followed until somebody acts; *origin* is what is stored."""
        is_marked = origin is not None and bool(stop_reason(origin))
        return is_marked or self._is_halted or self._is_local

    @property
    def _is_marked(self) -> bool:
        origin, _ = self.origin()
        return origin is not None and bool(stop_reason(origin))

    @property
    def _is_local(self) -> bool:
        return self.name in self._engine.tables and not self._engine.tables.is_followed(self.name)

    def waits_for(self, origin: Upstream | None, *, is_connected: bool) -> str:
        """Return why it is not followed now, empty if it is; *origin* is what is stored."""
        if self._is_local:
            return IS_LOCAL
        if origin is not None and (reason := stop_reason(origin)):
            return f"it {reason}"
        if self.difference:
            return f"it {DIFFERS.format(self.difference)}"
        if not is_connected:
            return "no connection to the leader"
        if self.gone_s is not None:
            return f"{GONE}: it is kept for a day"
        if not self.lag.leader_revision:
            return "the leader's node has no complete copy of it"
        is_copied = origin is None or not origin.revision or self._needs_copy
        return self._problem or ("it is being copied" if is_copied else "")

    # What is to be done.

    def arrange(self, copy: Copy, *, may_delete: bool, log_base: int) -> None:
        """Begin or end what this node does for the table; a new log begins after *log_base*."""
        tables = self._engine.tables
        replica = tables.intact.get(self.name)
        leads = replica is not None and replica.leads and self.name in tables.followed
        if replica is not self._replica or (replica is not None and not leads):
            self._replica, self.difference = replica, ""
            self.stop()
        if self.position is not None and not self.lag.leader_revision:
            self.position = None
        if self.position is not None or self._job is not None or clock.monotonic() < self._retry_s:
            return
        if self.gone_s is not None:
            is_due = clock.monotonic() - self.gone_s > limits.gone_table_kept_s
            if leads and may_delete and is_due and not self._is_marked:
                self._begin(tables.delete, self.name, "its leader, which has not had it for a day")
        elif self.name not in tables and tables.catalogue.leads:
            self._begin(tables.create_followed, self.name, log_base)
        elif replica is not None and leads and self.lag.leader_revision and not self._is_halted:
            self._follow(replica, copy)

    def _follow(self, replica: Replica, copy: Copy) -> None:
        origin, incarnation = self.origin()
        if origin is None or origin.is_held:
            return
        if origin.has_diverged and not origin.checksum:
            return  # nothing could show that the leader has its changes after all
        if origin.revision and not self._needs_copy:
            self.position = TablePosition(
                table=self.name,
                incarnation=incarnation,
                revision=origin.revision,
                checksum=origin.checksum,
            )
            self._problem = ""
        else:
            self._begin(self._copy, copy, replica, origin)

    async def _copy(self, copy: Copy, replica: Replica, origin: Upstream) -> None:
        try:
            await copy(replica, self.name)
            self.difference = ""
        except OtherHistory as error:
            self._log_divergence(str(error))
            marked = Upstream(origin.cluster, origin.revision, has_diverged=True)
            command = upstream_command(Command.SET_UPSTREAM, marked, origin.revision)
            await self._engine.change(replica, command)

    def _log_divergence(self, reason: str) -> None:
        name = table_name(self.name)
        log.error("table %s is no longer followed, as %s. It %s", name, reason, DIVERGED)

    def _begin(self, work: Callable[..., Awaitable[object]], *arguments: object) -> None:
        async def run() -> None:
            try:
                await work(*arguments)
                self._needs_copy, self._problem = False, ""
            except RegattaError as error:
                self._fail(error)
            except Exception:
                log.exception("table %s can't be followed", table_name(self.name))
                self._fail(Internal("a fault of this node: see its log"))
            self._job = None
            self._wake()

        self._job = asyncio.create_task(run())

    def _fail(self, error: RegattaError) -> None:
        if self._is_marked:
            return
        if str(error) != self._logged:
            self._logged = str(error)
            log.warning("table %s waits: %s", table_name(self.name), error)
        self._problem, self._retry_s = str(error), clock.monotonic() + limits.follower_retry_s

    def stop(self) -> None:
        """Do nothing more for the table, until `arrange` finds that there is something to do."""
        if self._job is not None:
            self._job.cancel()
        self._job = self.position = None
        self._needs_copy = self._is_halted = False

    def try_anew(self) -> None:
        """Note that another node of the leader's cluster is called."""
        self._is_halted = False

    # What the leader sends.

    def apply(self, batch: FollowResponse.Batch, cluster: bytes, proposals: Proposals) -> None:
        """Propose entries of the *cluster*, if they are those that follow."""
        position = self.position
        if position is None or position.revision != batch.previous:
            return
        try:
            check_entries(batch.entries)
        except FailedPrecondition as error:
            self._is_halted = True
            self._drop(position, error)
            return
        position.revision, position.checksum = batch.revision, batch.checksum
        upstream = Upstream(cluster, batch.revision, batch.checksum)
        self._propose(upstream, batch.previous, batch.entries, proposals)

    def end(self, end: FollowResponse.End, proposals: Proposals) -> None:
        """Note that no more entries follow: copy the table anew, unless that would lose changes."""
        origin, _ = self.origin()
        if self.position is None or origin is None:
            return
        name, reason = table_name(self.name), printable(end.reason[:200])
        if end.has_diverged and not origin.has_diverged:
            self._log_divergence(reason)
            position = self.position
            marked = Upstream(
                origin.cluster, position.revision, position.checksum, has_diverged=True
            )
            self._propose(marked, position.revision, b"", proposals)
        self._is_halted = end.has_diverged or origin.has_diverged
        self._needs_copy, self.position = not self._is_halted, None
        if self._needs_copy and self.gone_s is None and not origin.is_held:
            log.warning("table %s is copied anew, as %s", name, reason)
        self._wake()

    def _propose(
        self, upstream: Upstream, previous: int, entries: bytes, proposals: Proposals
    ) -> None:
        assert self._replica is not None
        head = upstream_command(Command.REPLICATED, upstream, previous)
        proposals.add(self._replica, head, entries, partial(self._drop, self.position))

    def _drop(self, position: TablePosition | None, error: RegattaError) -> None:
        """Ask for the entries again, from what is stored: some were not applied."""
        if self.position is position:
            self.position = None
            if not isinstance(error, Aborted):  # else the node that led before was faster
                self._fail(error)
            self._wake()
