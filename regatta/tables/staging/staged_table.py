"""The one driver of staged tables: begin, copy, append, finish and cancel.

The staged keys lie next to the table, which stays readable and writable. The last entry swaps them
in, at the same index on all replicas. Each step names the position that it follows, so it may be
proposed twice, by several nodes, or after an interruption. The first step creates the staged table,
and the replicas decide there whether another one has precedence.
"""

import asyncio
import secrets
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress

from regatta.base import clock, limits
from regatta.base.errors import (
    Aborted,
    FailedPrecondition,
    Outcome,
    Reason,
    RegattaError,
    Unavailable,
)
from regatta.cluster.replica.table_commands import sources_of
from regatta.pb.members_pb2 import REPLACEMENTS, STAGING_PURPOSES
from regatta.pb.mvcc_pb2 import Command, CommandResult, KeyValue
from regatta.storage import ReadSnapshot, TableState
from regatta.storage._read_snapshot import RestoreState
from regatta.tables.engine import Applied, Engine, KeySelection, Replica
from regatta.tables.engine.undo_protection import WHOLE_TABLE
from regatta.tables.engine.write_policy import Creation
from regatta.tables.history.revisions import line_of
from regatta.tables.staging import space
from regatta.tables.staging.policy import POLICIES, Purpose, outranks
from regatta.tables.staging.records import (
    DRY_RUN_SLOTS,
    check_precedence,
    id_bytes,
    purpose_of,
    running_purpose,
)
from regatta.tables.staging.steps import StagingStep, unapplied

NOTHING = Command(type=Command.PUT_BATCH).SerializeToString()
DISCARDED = (
    "the staged keys were discarded, and the table was not changed: another replacement, a "
    "rollback or a restore has begun, someone has written to the selected keys, or the client was "
    "idle for too long. Start again. A switchover or a raised revision discards staged keys too"
)
SUPERSEDED = (
    "this restore was cancelled, or superseded by another restore of the table or by a switchover"
)
retry_s = 0.1
final_position = 1 << 62  # above any byte offset in a backup, so no restore resumes from here on


class StagedTable:
    """Proposes the commands of one staged table. The table may outlive this object."""

    def __init__(
        self,
        engine: Engine,
        replica: Replica,
        purpose: Purpose,
        staged_id: bytes = b"",
        *,
        author: bytes = b"",
    ) -> None:
        self.engine, self.replica, self.purpose = engine, replica, purpose
        self.name, self.id = engine.tables.name_of(replica.id), staged_id or new_id()
        self.position = 0  # after the last step that was proposed
        self.is_stated = engine.peers.all_have(STAGING_PURPOSES)  # the replicas know the purpose
        if POLICIES[purpose].ends_following and engine.tables.is_left_over(self.name):
            self.is_stated = False  # a followed table rejects all stated purposes but its copy
        self.ignores_conflicts = False  # writes to the keys of `copy` do not discard it
        self.author, self._slot = author, 0
        self._reserved = 0  # the revision that the first step reserves for the swap
        self._displaces = 1 | sum(1 << other for other in Purpose if not outranks(other, purpose))
        self._pending: deque[tuple[StagingStep, asyncio.Future[Applied]]] = deque()

    # State.

    def table(self, snapshot: ReadSnapshot) -> TableState | None:
        """Return the table that is to be replaced, unless it has been deleted."""
        table = snapshot.find(self.name, hidden=True)
        return table if table and table.group == self.replica.id else None

    def record(self, snapshot: ReadSnapshot) -> RestoreState:
        """Return the staged table's state. Raises `discarded` unless it is at `position`."""
        record = self._own_record(snapshot)
        if record is None or record.position != self.position:
            raise self.discarded()
        return record

    def find(self, snapshot: ReadSnapshot) -> tuple[TableState, RestoreState]:
        """Return both `table` and `record`. Raises `discarded`."""
        if (table := self.table(snapshot)) is None:
            raise self.discarded()
        return table, self.record(snapshot)

    async def stored(self) -> RestoreState:
        """Return the committed progress. Raises Unavailable if the table has no leader."""
        await self._catch_up()
        with self.engine.snapshot() as snapshot:
            return self._own_record(snapshot) or RestoreState(self.id, 0, 0)

    def discarded(self) -> RegattaError:
        """Return the error for a staged table that no longer exists."""
        if self.purpose in (Purpose.RESTORE, Purpose.REFILL):
            return FailedPrecondition(SUPERSEDED, reason=Reason.STAGING_DISCARDED)
        return Aborted(DISCARDED, reason=Reason.STAGING_DISCARDED)

    def _own_record(self, snapshot: ReadSnapshot) -> RestoreState | None:
        record = snapshot.restoring(self.replica.id, self._slot)
        return record if record and record.id == self.id else None

    async def _catch_up(self) -> None:
        try:
            async with asyncio.timeout(limits.restore_timeout_s):
                await self.engine.catch_up(self.name)
        except TimeoutError:
            raise Unavailable("the table has no leader", reason=Reason.NO_LEADER) from None

    # Beginning.

    async def begin(self) -> None:
        """Prepare the first step. Raises FailedPrecondition if another operation has precedence."""
        if await self.resume():
            return  # the first request is repeated
        with self.engine.snapshot() as snapshot:
            table = self.table(snapshot)
            running = running_purpose(snapshot, table)
            check_precedence(running, self.purpose)
            if table and self.is_stated and POLICIES[self.purpose].is_write:
                self._reserved = table.local_revision + reserve_for(table.key_count)
            if self.purpose == Purpose.DRY_RUN and self.is_stated:
                self._choose_slot(snapshot)
            elif self.purpose == Purpose.DRY_RUN and running:
                raise FailedPrecondition(
                    "the table is being replaced, and a dry run would abort that until all nodes "
                    "are upgraded: nothing was written, so retry later",
                    reason=Reason.OPERATION_IN_PROGRESS,
                )

    async def resume(self) -> bool:
        """Return whether the staged table exists, and if so take over its purpose."""
        if self.attach():
            return True
        await self._catch_up()
        return self.attach()

    def attach(self) -> bool:
        """Do the same as `resume`, with what this node has applied so far."""
        with self.engine.snapshot() as snapshot:
            table = self.table(snapshot)
            for slot in (0, *DRY_RUN_SLOTS):
                record = snapshot.restoring(self.replica.id, slot)
                if table and record and record.id == self.id:
                    self.purpose, self.is_stated = purpose_of(table, record), bool(record.purpose)
                    self._slot = slot
                    return True
        return False

    def _choose_slot(self, snapshot: ReadSnapshot) -> None:
        """Choose a free slot for a dry run, or else that of the oldest one."""
        records = {slot: snapshot.restoring(self.replica.id, slot) for slot in DRY_RUN_SLOTS}
        table_id, self._slot = min(
            (record.table_id if record else 0, at) for at, record in records.items()
        )
        self._displaces = 1 << Purpose.DRY_RUN if table_id else 0

    # Steps.

    def step(self, command: bytes, advance: int = 1) -> StagingStep:
        """Return the next step, and advance `position` past it."""
        previous, self.position = self.position, self.position + advance
        return StagingStep(previous, self.position, command)

    async def copy(self, keys: KeySelection, *, step_count: int = 1, advance: int = 1) -> bool:
        """Make the replicas copy some more of the table, and return whether any may remain.

        From the first step on, writes change both tables, but one to *keys* discards the copy.
        Raises ResourceExhausted if there is no space for the rest.
        """
        with self.engine.snapshot() as snapshot:
            need = space.for_copy(self.table(snapshot), self._own_record(snapshot), step_count)
        if not self.position:
            await space.check_other_nodes(self.engine, need)
        with space.setting_aside(self.engine, self.purpose, need):
            return await self._stage_keys(keys, step_count, advance)

    async def _stage_keys(
        self, keys: KeySelection, step_count: int, advance: int, floor: int = 0
    ) -> bool:
        """Do the steps of `copy`. With a *floor*, they begin to give it to the changed keys."""
        command = Command(
            type=Command.STAGE_KEYS,
            kv=KeyValue(key=keys.key),
            range_end=keys.range_end,
            pairs_max=limits.staging_step_keys,
            revision_floor=floor,
        ).SerializeToString()
        applied = await self.append([self.step(command, advance) for _ in range(step_count)])
        return applied is None or CommandResult.FromString(applied.result).more

    async def write(self, steps: Sequence[StagingStep], pending_max: int = 0) -> None:
        """Like `append`, but raise ResourceExhausted instead of displacing needed history."""
        with self.engine.snapshot() as snapshot:
            need = space.for_steps(self._own_record(snapshot), steps)
        with space.setting_aside(self.engine, self.purpose, need):
            await self.append(steps, pending_max)

    async def append(self, steps: Iterable[StagingStep], pending_max: int = 0) -> Applied | None:
        """Propose steps, and wait until at most *pending_max* of all steps are not applied.

        Returns the result of the last step that it has waited for, unless that result was lost.
        """
        for step in steps:
            self._send(step)
        applied, progress_s = None, clock.monotonic()
        while len(self._pending) > pending_max:
            count = len(self._pending)
            try:
                applied = await wait_for(self._pending[0][1])
                self._pending.popleft()
            except RegattaError as error:
                applied = None
                await self._recover(error, progress_s)
            if len(self._pending) < count:
                progress_s = clock.monotonic()
        return applied

    def _send(self, step: StagingStep) -> None:
        if not step.previous and not self.is_stated and self.purpose == Purpose.RESTORE:
            # Without a purpose, an entry that displaces a copy would lose its keys with leases.
            self._propose(NOTHING + self._head(0, 0).SerializeToString())
        self.position = step.next
        head = self._head(step.previous, step.next).SerializeToString()
        applied = self._propose(step.command + head, adds_data=step.command != NOTHING)
        self._pending.append((step, applied))

    def _head(self, previous: int, position: int) -> Command:
        head = Command(is_replacement=POLICIES[self.purpose].is_from_client)
        part = head.restore
        part.id, part.previous, part.next = self.id, previous, position
        if self.is_stated:
            part.MergeFrom(Command.Restore(purpose=self.purpose.name, slot=self._slot))
            if not previous:
                part.displaces, part.ignores_conflicts = self._displaces, self.ignores_conflicts
                head.revision_floor = self._reserved
        return head

    async def _recover(self, error: RegattaError, progress_s: float) -> None:
        """Propose the pending steps again, unless they were applied after all; or raise."""
        steps = [step for step, _ in self._pending]
        self._pending.clear()
        retries = self._may_retry(error)
        if retries:
            await asyncio.sleep(retry_s)
        elif not isinstance(error, Aborted):
            raise error
        left = unapplied(steps, (await self.stored()).position)
        if left is None or (left and not retries):
            raise self.discarded() from None
        is_stalled = left == steps and clock.monotonic() - progress_s > limits.restore_timeout_s
        if is_stalled or error.reason == Reason.HANDED_OVER:
            raise error
        for step in left:
            self._send(step)

    def _may_retry(self, error: RegattaError) -> bool:
        is_final = self.replica.failure or error.reason == Reason.TABLE_GONE
        is_passing = isinstance(error, Unavailable | Aborted) and not is_final
        return POLICIES[self.purpose].retries and is_passing

    def _propose(self, command: bytes, *, adds_data: bool = True) -> asyncio.Future[Applied]:
        """Return a future that also has the error if the command cannot be proposed."""
        try:
            applied = self.engine.propose(
                self.replica, command, adds_data=adds_data, author=self.author
            )
        except RegattaError as error:
            applied = asyncio.get_running_loop().create_future()
            applied.set_exception(error)
        applied.add_done_callback(lambda done: done.cancelled() or done.exception())
        return applied

    # Ending.

    async def finish(
        self, fields: Command, prepare: Callable[[], Awaitable[object]] | None = None
    ) -> int:
        """Put the staged table in the table's place, and return the revision of that.

        *fields* has further fields of the last command; *prepare* runs before each attempt. Raises
        Aborted with another reason than STAGING_DISCARDED if a condition in *fields* is false.
        """
        # A swap at position 0 needs no staged table, so a retry could be applied as a second one.
        needs_step = not self.position and POLICIES[self.purpose].retries
        await self.append([self.step(NOTHING, final_position)] if needs_step else [])
        await self._prepare_reveal()
        incarnation = fields.restore.incarnation or new_id()
        with self.engine.snapshot() as snapshot:
            offset = snapshot.table_meta(self.replica.id).revision_offset
        doubt: RegattaError | None = None  # of an attempt that may still be applied
        failed_s = None
        while True:
            try:
                if prepare is not None:
                    await prepare()
                return (await self._swap(fields, incarnation)).revision
            except RegattaError as error:
                retries = isinstance(error, Unavailable) and self._may_retry(error)
                if not (retries or doubt or isinstance(error, Aborted)):
                    raise
                if retries and error.outcome is not Outcome.NOT_APPLIED:
                    doubt = error
                try:
                    position = (await self.stored()).position
                except RegattaError as failed_read:  # its outcome says nothing about the swap
                    raise doubt or failed_read from None
                if doubt and (revision := self._swapped_revision(incarnation, offset, fields)):
                    return revision
                if position != self.position:
                    raise doubt or self.discarded().replace(outcome=Outcome.NOT_APPLIED) from None
                failed_s = failed_s or clock.monotonic()
                if not retries or clock.monotonic() - failed_s > limits.restore_timeout_s:
                    raise doubt or error from None
            await asyncio.sleep(retry_s)

    async def finish_write(self, fields_for: Callable[[TableState, int], Command]) -> int:
        """Finish at the revision that the changed keys have, and return that revision.

        *fields_for* gets the table and the number of attempts, and returns the fields of `finish`.
        """
        margin = 0
        for attempt in range(limits.swap_attempts_max):
            while self.is_stated and await self._stage_keys(WHOLE_TABLE, 1, self._heartbeat):
                pass
            with self.engine.snapshot() as snapshot:
                table, record = self.find(snapshot)
                positions = sources_of(snapshot.positions(table.group))
            if 0 < record.revision_floor <= table.local_revision:  # other writes have used it up
                overrun = table.local_revision - record.revision_floor
                margin = 2 * (max(margin, reserve_for(record.key_count)) + overrun)
                floor = table.local_revision + margin
                await self._stage_keys(WHOLE_TABLE, 1, self._heartbeat, floor)
                continue
            try:
                fields = fields_for(table, attempt) if self.is_stated else Command()
                fields.positions.extend(positions)
                revision = await self.finish(fields)
                return record.revision_floor or revision
            except Aborted as error:
                if error.reason != Reason.CONFLICT:
                    raise
        raise Aborted(
            "large ranges of the table are being deleted, and nothing was written: stop that first",
            reason=Reason.CONFLICT,
            outcome=Outcome.NOT_APPLIED,
        )

    @property
    def _heartbeat(self) -> int:
        """How far a step before the swap advances. A client knows only its own position."""
        return 0 if POLICIES[self.purpose].is_from_client else 1

    async def _swap(self, fields: Command, incarnation: bytes) -> Applied:
        last = self._head(self.position, self.position)
        last.MergeFrom(fields)
        last.type, last.restore.incarnation = Command.FINISH_RESTORE, incarnation
        return await wait_for(self._propose(self.engine.encode(last), adds_data=False))

    def _swapped_revision(self, incarnation: bytes, old_offset: int, fields: Command) -> int:
        """Return the revision of a swap whose result was lost, or 0 if it has not happened."""
        with self.engine.snapshot() as snapshot:
            table = self.table(snapshot)
            if table is None or table.incarnation != incarnation:
                return 0
            # The swap has raised the revision. A snapshot may have begun a later line since.
            if fields.revision_floor and table.meta.revision_offset != old_offset:
                return fields.revision_floor
            return line_of(snapshot, table) + table.meta.revision_offset

    async def write_instead(self, command: bytes) -> int:
        """Propose a command that changes the table itself, and return its revision."""
        await self._prepare_reveal()
        return (await wait_for(self._propose(command))).revision

    async def _prepare_reveal(self) -> None:
        kind = Creation.UNDELETED if self.purpose == Purpose.UNDELETE else Creation.NEW
        await self.engine.tables.prepare_reveal(self.name, kind)

    async def cancel(self) -> None:
        """Discard the staged table, unless another one has taken its place."""
        if command := self._cancel_command():
            await self._propose(self.engine.encode(command), adds_data=False)

    def abandon(self) -> None:
        """Do the same as `cancel`, without waiting or raising."""
        with suppress(RegattaError):
            if command := self._cancel_command():
                self._propose(self.engine.encode(command), adds_data=False)

    def _cancel_command(self) -> Command | None:
        command = Command(type=Command.CANCEL_RESTORE)
        if self.is_stated:
            part = Command.Restore(id=self.id, purpose=self.purpose.name, slot=self._slot)
            command.restore.CopyFrom(part)
        elif self.engine.peers.all_have(REPLACEMENTS) and self.purpose != Purpose.FOLLOWER_COPY:
            command.restore.id, command.is_replacement = self.id, True
        else:  # some members cannot cancel by id
            with self.engine.snapshot() as snapshot:
                return command if self._own_record(snapshot) else None
        return command


async def discard_if_hidden(engine: Engine, name: bytes) -> None:
    """Delete the table that a failed operation has created. If that fails, a sweep does it."""
    with suppress(RegattaError, TimeoutError):
        async with asyncio.timeout(limits.leader_wait_s):
            await engine.tables.discard_hidden(name)


async def cancel_any(engine: Engine, replica: Replica) -> None:
    """Discard whichever staged table a table has, apart from dry runs."""
    await engine.change(replica, Command(type=Command.CANCEL_RESTORE))


def reserve_for(key_count: int) -> int:
    """Return how many revisions a swap leaves to its own steps and to other writes."""
    return limits.swap_revisions_reserved + 4 * (key_count // limits.staging_step_keys)


def new_id() -> bytes:
    """Return a random id or incarnation."""
    return secrets.token_bytes(id_bytes)


def limited_to(changed: tuple[bytes, bytes] | None) -> Command:
    """Return the fields of a swap that changes only the keys from the first to the last one.

    With None it may change any key. It still links the two lines of history, for followers.
    """
    if changed is None:
        return Command(kv=KeyValue(key=WHOLE_TABLE.key), range_end=WHOLE_TABLE.range_end)
    return Command(kv=KeyValue(key=changed[0]), range_end=changed[1] + b"\0")


async def wait_for(applied: asyncio.Future[Applied]) -> Applied:
    """Return the result of a proposal. Raises Unavailable after `restore_timeout_s`."""
    try:
        async with asyncio.timeout(limits.restore_timeout_s):
            return await applied
    except TimeoutError:
        raise Unavailable(
            "the table has no leader: a write may still take effect", reason=Reason.NO_LEADER
        ) from None
