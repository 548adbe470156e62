"""One table of a follower cluster: copies it, and then proposes the leader cluster's entries.

`table_states` describes its states.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial

from regatta.base import clock, limits
from regatta.base.errors import Aborted, DataLoss, FailedPrecondition, Internal, RegattaError
from regatta.base.printable import printable, table_name
from regatta.cluster.replica.table_commands import (
    quota_command,
    retention_command,
    upstream_command,
    while_following,
)
from regatta.pb.following_pb2 import FollowResponse, LastWrite, TablePosition
from regatta.pb.members_pb2 import HISTORY, QUOTAS
from regatta.pb.mvcc_pb2 import Command
from regatta.replication.initial_copy import (
    HistoryMismatch,
    is_rewind_outdated,
    is_rewinding,
    predates,
)
from regatta.replication.lag import Lag, Shortfall
from regatta.replication.proposals import Proposals, check_entries
from regatta.replication.table_states import Availability, FollowState, can_change
from regatta.storage.table_meta import TableOptions, Upstream
from regatta.tables.engine import Applied, Engine, Replica, newest_revision
from regatta.tables.history.entry_batches import last_change_message
from regatta.tables.history.lineage import last_write

log = logging.getLogger("regatta.following")

Copy = Callable[[Replica, bytes], Awaitable[None]]
GONE = "the leader no longer has it, or grants no permission to read it"
REWIND = "run `regatta replication rewind` to save those writes and follow it again"
DIVERGED = f"has changes that the leader has lost: {REWIND}"
WAS_OWN = f"was written here until another cluster was promoted{{}}: {REWIND}"
REWINDING = "is being rewound"
UNCOMPARED = "has not been compared with the leader's since its promotion or recovery"
UNSELECTED = "--replication.tables does not select it"
DIFFERS = "differs from the leader's ({}): delete it here to copy it again"
HELD = "is held: run `regatta replication release` to resume"
IS_LOCAL = "a local table has the same name: delete it, or list it in --replication.local-tables"
COPY_STATES = FollowState.NEEDS_COPY, FollowState.COPYING
INTERNAL_ERROR = "internal error: see this node's log"


def stop_reason(upstream: Upstream | None) -> str:
    """Return why a table's stored state prevents following it, or an empty string."""
    if upstream is None:
        return ""
    if is_rewinding(upstream):
        return REWINDING
    if upstream.was_own:
        shared = f", which has it up to revision {upstream.revision}"
        return WAS_OWN.format(shared if upstream.revision > 1 else "")
    return DIVERGED if upstream.has_diverged else HELD if upstream.is_held else ""


def divergence_command(upstream: Upstream, checksum: int) -> Command:
    """Return the command that marks a table as diverged.

    With a *checksum*, the table resumes if the leader turns out to have its last entry.
    """
    marked = upstream._replace(checksum=checksum, has_diverged=True, needs_copy=False)
    return upstream_command(Command.SET_UPSTREAM, marked, upstream.revision)


class FollowedTable:
    """A table that the leader cluster has, or had. Use it only on the event loop's thread."""

    def __init__(
        self,
        engine: Engine,
        name: bytes,
        wake: Callable[[], None],
        delay_s: float = 0.0,
        lost_revisions: Callable[[], range] = lambda: range(0),
    ) -> None:
        """*wake* schedules a call of `advance`. The leader withholds changes for *delay_s*.

        *lost_revisions* returns the revisions that a recovery of the origin may have lost.
        """
        self._engine, self.name, self._wake, self.delay_s = engine, name, wake, delay_s
        self._lost_revisions = lost_revisions
        self.state = FollowState.IDLE
        self.position: TablePosition | None = None  # last proposed entry; set only in STREAMING
        self._job: asyncio.Task[None] | None = None  # set only in CREATING, COPYING and DELETING
        self._replica: Replica | None = None  # that the state refers to
        self._last_batch: asyncio.Future[Applied] | None = None  # the result of its proposal
        self.copied_write = LastWrite()  # as of the last chunk of a copy, for resuming it

        self.lag = Lag()
        self.above = Shortfall()  # of the table on the leader's node
        self.oldest_leader_revision = 0  # in the origin's history; 0 if it is not known
        # As of the last `measure`:
        self._measured_in: Replica | None = None
        self.availability = Availability.AWAITED
        self.upstream: Upstream | None = None
        self.revision = self.applied_index = 0
        self.changed_ms = 0  # when the origin made the last change that the table has, if known
        self._progress = 0, 0  # the revision, and the position of a copy
        self._progress_s = clock.monotonic()  # when that last changed, or the table began to lag

        self.gone_s: float | None = None  # when the leader cluster stopped listing the table
        self.is_orphan = False  # it is gone since a promotion or recovery, which may have lost it
        self.difference = ""  # found by the last comparison with the leader cluster

        # The leader cluster's option, and the replica that was last found to have it.
        self.leader_options: TableOptions | None = None
        self._options_origin = b""
        self._retention_heard_s = 0.0  # when this node learned of the leader's present retention
        self._options_set_in: Replica | None = None

        self._problem = self._logged_problem = ""
        self._retry_s = 0.0  # no work starts before this time

    # Status.

    def origin(self) -> tuple[Upstream | None, bytes]:
        """Return the stored upstream position (None unless followed) and the incarnation."""
        try:
            with self._engine.snapshot() as snapshot:
                table = snapshot.find(self.name)
                return (table.meta.upstream, table.incarnation) if table else (None, b"")
        except DataLoss:
            return None, b""

    def identify(self, position: TablePosition) -> TablePosition:
        """Add the last write and change to the position of a new stream, and return it."""
        if self._replica is None or position.last_write.revision == position.revision:
            return position
        position.ClearField("last_change")  # it has no revision up to which it holds
        with suppress(RegattaError), self._engine.snapshot() as snapshot:
            table = snapshot.find(self.name)
            if table is None or table.group != self._replica.id:
                return position
            revision = min(position.revision, newest_revision(table))
            found = last_write(snapshot, self._replica, table, revision)
            if found.written_ms:
                position.last_write.revision, position.last_write.written_ms = found
            if revision == position.revision:
                position.last_change.CopyFrom(last_change_message(snapshot, table, revision))
        return position

    def hear(self, revision: int, before_s: float) -> None:
        """Record a revision of the leader; its previous one was current at *before_s*."""
        if self.lag.as_of_s is None:
            self._progress_s = clock.monotonic()
        self.lag.hear(revision, min(before_s, self.above.as_of_s))

    def measure(self, as_of_s: float) -> bool:
        """Update the lag and the availability; return whether they need further updates."""
        if self.has_changed:
            self._read_state()
        upstream = self.upstream
        revision = upstream.revision if upstream else 0
        if self.needs_operator(upstream):
            self.availability = Availability.STOPPED
        elif not revision and self.gone_s is None:
            self.availability = Availability.AWAITED
        elif revision and self.lag.leader_revision:
            self.availability = Availability.OFFERED
        else:
            self.availability = Availability.UNLISTED
        # The revision of a held table still shows which writes it lacks.
        is_stopped = (self.is_stopped and not self.is_held) or not self.lag.leader_revision
        self.lag.have(revision, min(as_of_s, self.above.as_of_s), is_stopped=is_stopped)
        if self.is_stopped:
            self._progress_s = clock.monotonic()
        if upstream and upstream.needs_copy and self.state not in COPY_STATES:
            self._wake()
        is_behind_above = self.above._replace(delay_s=0.0) != Shortfall()
        return self.lag.as_of_s is not None or self.is_stopped or is_behind_above

    def _read_state(self) -> None:
        self._measured_in = self._engine.tables.intact.get(self.name)
        table = staged = None
        with suppress(DataLoss), self._engine.snapshot() as snapshot:
            table = snapshot.find(self.name)
            staged = snapshot.restoring(table.group) if table else None
        self.upstream = upstream = table.meta.upstream if table else None
        if table and table.meta.options != self.leader_options:
            self._options_set_in = None  # an earlier proposal may have come late
        self.revision = newest_revision(table) if table and upstream else 0
        self.applied_index = table.applied_index if table else 0
        is_sound = upstream is not None and not upstream.has_diverged
        self.changed_ms = table.era.changed_ms if table and is_sound else 0
        if (progress := (self.revision, staged.position if staged else 0)) != self._progress:
            self._progress, self._progress_s = progress, clock.monotonic()

    @property
    def has_changed(self) -> bool:
        """Whether the stored table may have changed since the last `measure`."""
        replica = self._engine.tables.intact.get(self.name)
        if replica is None:  # missing or damaged
            return self._measured_in is not None or self.name in self._engine.tables
        return replica is not self._measured_in or replica.applied != self.applied_index

    @property
    def is_held(self) -> bool:
        """Whether only a hold stopped the table at the last `measure`."""
        return bool(self.upstream and self.upstream.is_held and not self.upstream.has_diverged)

    @property
    def is_stalled(self) -> bool:
        """Whether the table lacks changes that are due, and has not received any for a while."""
        if self.lag.as_of_s is None or self.gone_s is not None or self.is_stopped:
            return False
        return clock.monotonic() - self._progress_s > self.delay_s + limits.follower_stall_s

    @property
    def is_stopped(self) -> bool:
        """Whether the table needed an operator at the last `measure`."""
        return self.availability is Availability.STOPPED

    @property
    def hindrance(self) -> str:
        """Why the table made no progress at the last `measure`, in brief; or an empty string."""
        if self.upstream is not None and self.upstream.has_diverged:
            return "must be rewound"
        if self.is_stopped:
            return "is held" if self.is_held else "is stopped"
        return "is stalled" if self.is_stalled else ""

    def is_unverified(self, upstream: Upstream | None, origin: bytes) -> bool:
        """Return whether *origin* may lack writes that nobody has saved."""
        is_outdated = is_rewind_outdated(self._engine, upstream, origin)
        return is_outdated or self.is_uncompared(upstream, origin)

    def is_uncompared(self, upstream: Upstream | None, origin: bytes) -> bool:
        """Return whether the table has had no change since *origin* was promoted or recovered."""
        if upstream and not upstream.has_diverged and upstream.revision in self._lost_revisions():
            return True
        return predates(upstream, origin)

    def unsaved_writes(self, origin: bytes, *, is_selected: bool) -> str:
        """Return why the table may have unsaved writes that *origin* lacks, or an empty string.

        This reads the stored state, because the last `measure` may precede the divergence.
        """
        upstream = self.origin()[0]
        if upstream is not None and upstream.has_diverged and not is_rewinding(upstream):
            return stop_reason(upstream)
        return UNCOMPARED if is_selected and self.is_unverified(upstream, origin) else ""

    def needs_operator(self, upstream: Upstream | None) -> bool:
        """Return whether following is stopped until an operator acts."""
        return bool(stop_reason(upstream)) or self.state is FollowState.HALTED or self._is_local

    @property
    def _is_marked(self) -> bool:
        upstream = self.origin()[0]
        return bool(stop_reason(upstream)) and not is_rewinding(upstream)

    @property
    def _is_awaited(self) -> bool:
        upstream = self.origin()[0]
        return upstream is not None and not upstream.revision

    @property
    def _is_local(self) -> bool:
        tables = self._engine.tables
        if self.name in tables.followed and self.upstream is not None and not self.has_changed:
            return False
        if self.name not in tables.followed:
            tables.note_origin(self.name)  # it may have handed over or stepped down since
        return self.name in tables and not tables.is_followed(self.name)

    def waits_for(
        self, upstream: Upstream | None, *, is_connected: bool, is_selected: bool = True
    ) -> str:
        """Return why the table is not being followed, or an empty string."""
        if self._is_local:
            return IS_LOCAL
        if is_rewinding(upstream):
            is_gone = self.gone_s is not None
            obstacle = f"{GONE}: delete it here" if is_gone else self.above.problem or self._problem
            return f"it {REWINDING}" + f": {obstacle}" * bool(obstacle)
        if reason := stop_reason(upstream):
            return f"it {reason}"
        if self.difference:
            return f"it {DIFFERS.format(self.difference)}"
        if not is_connected:
            return "no connection to the leader"
        if self.gone_s is not None:
            return f"{GONE if is_selected else UNSELECTED}: it is kept for a day"
        if not self.lag.leader_revision:
            return self.above.problem or "the leader's node has no complete copy of it"
        if self._problem:
            return self._problem
        if self.is_stalled:
            return f"it has made no progress for {clock.monotonic() - self._progress_s:.0f} s"
        if (
            self.state in COPY_STATES
            or not upstream
            or not upstream.revision
            or upstream.needs_copy
        ):
            return "it is being copied" + ", and the copy is delayed" * bool(self.delay_s)
        return self.above.problem

    # Transitions.

    def _enter(self, state: FollowState, position: TablePosition | None = None) -> None:
        assert can_change(self.state, state), (self.state, state)
        self.state, self.position, self._job = state, position, None

    def advance(self, copy: Copy, *, may_delete: bool, log_base: int) -> None:
        """Start or stop this node's work on the table. A new log starts after *log_base*."""
        tables = self._engine.tables
        replica = tables.intact.get(self.name)
        leads = replica is not None and replica.leads and self.name in tables.followed
        if replica is not self._replica or (replica is not None and not leads):
            self._replica, self.difference, self._problem = replica, "", ""
            self.stop()
        if replica is not None and leads and self._options_set_in is not replica:
            self._copy_options(replica)
        needs_copy = self.upstream is not None and self.upstream.needs_copy
        if self.state is FollowState.STREAMING and (needs_copy or not self.lag.leader_revision):
            self._enter(FollowState.IDLE)
        if self.state is FollowState.HALTED and needs_copy:
            self._enter(FollowState.IDLE)
        can_start = self.state in (FollowState.IDLE, FollowState.NEEDS_COPY)
        if not can_start or clock.monotonic() < self._retry_s:
            return
        if self.gone_s is not None:
            is_due = clock.monotonic() - self.gone_s > limits.gone_table_kept_s
            if replica is not None and leads and self.is_orphan:
                self._mark_orphan(replica)
            elif leads and self._is_awaited:  # it has nothing to keep, and would fail backups
                cause = "its leader, which has stopped offering it before the first copy"
                self._start(FollowState.DELETING, partial(tables.delete_followed, self.name, cause))
            elif leads and may_delete and is_due and not self._is_marked:
                cause = "its leader, which has not had it for a day"
                delete = partial(tables.delete_followed, self.name, cause, unless_held=True)
                self._start(FollowState.DELETING, delete)
        elif self.name not in tables and tables.catalogue.leads:
            self._start(FollowState.CREATING, partial(tables.create_followed, self.name, log_base))
        elif replica is not None and leads and self.lag.leader_revision:
            self._follow(replica, copy)

    def _mark_orphan(self, replica: Replica) -> None:
        """Propose to keep the table until it is rewound. `advance` retries this."""
        upstream = self.origin()[0]
        if upstream is None or (upstream.has_diverged and not upstream.needs_copy):
            self.is_orphan = False
            self._log_divergence("the promoted or recovered cluster does not have it")
            return
        with suppress(RegattaError):
            command = divergence_command(upstream, upstream.checksum)
            self._engine.change(replica, command).add_done_callback(asyncio.Future.exception)

    def set_options(self, options: TableOptions, origin: bytes = b"") -> None:
        """Note the table's options in the leader cluster, whose ID is *origin*."""
        self._options_origin = origin
        known = self.leader_options
        if known is None or known.history_retention_ms != options.history_retention_ms:
            self._retention_heard_s = clock.monotonic()
        if options != known:
            self.leader_options, self._options_set_in = options, None
            self._wake()

    def _copy_options(self, replica: Replica) -> None:
        """Propose the leader's options, unless the table has them. `advance` retries this."""
        with self._engine.snapshot() as snapshot:
            meta = snapshot.table_meta(replica.id)
        if meta.upstream is None or (meta.upstream.has_diverged and not meta.upstream.needs_copy):
            return  # a rewind saves the options first
        if self.is_unverified(meta.upstream, self._options_origin):
            return  # it may yet turn out to have diverged
        own = meta.options
        wanted, all_have = self.leader_options or own, self._engine.peers.all_have
        if wanted == own:
            self._options_set_in = replica
        commands = []
        if all_have(HISTORY) and self._is_retention_due(meta.upstream, own, wanted):
            commands.append(retention_command(wanted.history_retention_ms))
            commands[-1].unless_held = not meta.upstream.is_held
        if wanted.quotas != own.quotas and all_have(QUOTAS):
            commands.append(quota_command(*wanted.quotas))
        with suppress(RegattaError):
            for command in commands:
                applied = self._engine.change(replica, while_following(command, meta.upstream))
                applied.add_done_callback(asyncio.Future.exception)

    def _is_retention_due(
        self, upstream: Upstream, own: TableOptions, wanted: TableOptions
    ) -> bool:
        """Return whether to change the retention now. A shorter one waits, as a delete would."""
        old, new = own.history_retention_ms, wanted.history_retention_ms
        retention_ms = self._engine.history.bounds.retention_ms
        if retention_ms(new) >= retention_ms(old) or not upstream.revision:
            return new != old
        return not upstream.is_held and clock.monotonic() >= self._retention_heard_s + self.delay_s

    def stop(self) -> None:
        """Cancel all work on the table, and return to IDLE."""
        if self._job is not None:
            self._job.cancel()
        self._enter(FollowState.IDLE)

    def on_reconnect(self) -> None:
        """Retry a halted table, because the next node of the leader cluster may fit."""
        if self.state is FollowState.HALTED:
            self._enter(FollowState.IDLE)

    def _follow(self, replica: Replica, copy: Copy) -> None:
        upstream, incarnation = self.origin()
        self.upstream = upstream
        if upstream is None or upstream.is_held:
            return
        if upstream.has_diverged and not (upstream.checksum or upstream.needs_copy):
            return  # without a checksum, nothing can prove that the leader has the changes
        if upstream.revision and self.state is FollowState.IDLE and not upstream.needs_copy:
            position = TablePosition(
                table=self.name,
                incarnation=incarnation,
                revision=upstream.revision,
                checksum=upstream.checksum,
            )
            self._enter(FollowState.STREAMING, position)
            self._problem = ""
        else:
            self._start(FollowState.COPYING, partial(self._copy, copy, replica))

    def _start(self, state: FollowState, work: Callable[[], Awaitable[object]]) -> None:
        """Run *work* in *state*. Success leads to IDLE, and an error back to the current state."""
        previous = self.state

        async def run() -> None:
            outcome = previous
            try:
                await work()
                outcome, self._problem = FollowState.IDLE, ""
            except RegattaError as error:
                self._fail(error)
            except Exception:
                log.exception("cannot follow table %s", table_name(self.name))
                self._fail(Internal(INTERNAL_ERROR))
            if self._job is asyncio.current_task():  # else `stop` has changed the state
                self._enter(outcome)
            self._wake()

        self._enter(state)
        self._job = asyncio.create_task(run())

    async def _copy(self, copy: Copy, replica: Replica) -> None:
        if self._last_batch is not None:  # the copy would skip the entries that are pending
            await asyncio.wait([self._last_batch])
        try:
            await copy(replica, self.name)
            self.difference = ""
        except HistoryMismatch as error:
            self._log_divergence(str(error))
            if upstream := self.origin()[0]:
                await self._engine.change(replica, divergence_command(upstream, checksum=0))

    def _log_divergence(self, reason: str) -> None:
        name = table_name(self.name)
        log.error("table %s is no longer followed because %s. It %s", name, reason, DIVERGED)

    def _fail(self, error: RegattaError) -> None:
        """Report an error, and delay the next attempt."""
        if self._is_marked:
            return
        if str(error) != self._logged_problem:
            self._logged_problem = str(error)
            log.warning("replication of table %s will be retried: %s", table_name(self.name), error)
        self._problem, self._retry_s = str(error), clock.monotonic() + limits.follower_retry_s

    # Messages from the leader cluster.

    def apply(self, batch: FollowResponse.Batch, cluster: bytes, proposals: Proposals) -> None:
        """Propose a batch of entries from *cluster*, if it starts at the current position."""
        position = self.position
        if position is None or position.revision != batch.previous:
            return
        try:
            check_entries(batch.entries)
        except FailedPrecondition as error:
            self._enter(FollowState.HALTED)
            self._fail(error)
            self._wake()
            return
        position.revision, position.checksum = batch.revision, batch.checksum
        upstream = Upstream(cluster, batch.revision, batch.checksum)
        on_rejected = partial(self._on_rejected, position)
        self._propose(upstream, batch.previous, batch.entries, on_rejected, proposals)

    def end(self, end: FollowResponse.End, proposals: Proposals) -> None:
        """Handle the end of the stream: copy the table again, unless that would lose changes."""
        upstream, position = self.origin()[0], self.position
        if position is None or upstream is None:
            return
        name, reason = table_name(self.name), printable(end.reason[:200])
        has_diverged = end.has_diverged or upstream.has_diverged
        self._enter(FollowState.HALTED if has_diverged else FollowState.NEEDS_COPY)
        if end.has_diverged and not upstream.has_diverged:
            self._log_divergence(reason)
            marked = Upstream(
                upstream.cluster, position.revision, position.checksum, has_diverged=True
            )
            self._propose(marked, position.revision, b"", self._on_mark_rejected, proposals)
        if not has_diverged and self.gone_s is None and not upstream.is_held:
            log.warning("copying table %s again because %s", name, reason)
        self._wake()

    def _propose(
        self,
        upstream: Upstream,
        previous: int,
        entries: bytes,
        on_rejected: Callable[[RegattaError], None],
        proposals: Proposals,
    ) -> None:
        assert self._replica is not None
        head = upstream_command(Command.REPLICATED, upstream, previous)
        self._last_batch = proposals.add(self._replica, head, entries, on_rejected)

    def _on_mark_rejected(self, error: RegattaError) -> None:
        """Ask the leader again later: a halted table must not stay without its divergence mark."""
        if self.state is FollowState.HALTED:
            self._enter(FollowState.IDLE)
            self._fail(error)
            self._wake()

    def _on_rejected(self, position: TablePosition, error: RegattaError) -> None:
        """Restart the stream of *position* from the stored revision: a batch was not applied."""
        if self.position is position:
            self._enter(FollowState.IDLE)
            upstream = self.origin()[0]
            # After Aborted, the previous Raft leader had proposed it already.
            if not (isinstance(error, Aborted) or (upstream and upstream.needs_copy)):
                self._fail(error)
            self._wake()
