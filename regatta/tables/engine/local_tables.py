"""The tables of a node: creates and deletes them, and opens and closes them by the catalogue.

A table that is created to be filled in one step is hidden until an entry of its own log reveals it.
Lookups leave out hidden tables unless they say otherwise.
"""

import asyncio
import gc
import logging
import re
import secrets
import struct
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import NamedTuple

from regatta.base import effects, limits
from regatta.base.errors import (
    Aborted,
    DataLoss,
    FailedPrecondition,
    InvalidArgument,
    Outcome,
    Reason,
    RegattaError,
    ResourceExhausted,
    StartError,
    Unavailable,
    table_not_found,
)
from regatta.base.paced_log import PacedLog
from regatta.base.printable import client_name, table_name
from regatta.cluster.members import backup_record, role_record
from regatta.cluster.members.members_record import key as members_key
from regatta.cluster.replica.driver import Driver
from regatta.cluster.replica.replica import Applied, Replica, Result
from regatta.cluster.replica.table_commands import (
    Encode,
    quota_command,
    retention_command,
    while_following,
)
from regatta.pb.members_pb2 import ClusterRole
from regatta.pb.mvcc_pb2 import Command, KeyValue, TableMeta
from regatta.raft import Entry
from regatta.storage import META_GROUP, ReadSnapshot, TableState
from regatta.storage._hidden import check_not_undeleting
from regatta.storage._scrub import ScrubFinding
from regatta.storage._snapshot_transfer import stored_transfers
from regatta.storage.opening import Stores
from regatta.tables.engine.write_policy import CatalogueVersion, Creation, WritePolicy
from regatta.tables.history import undo_points
from regatta.tables.history.epochs import first_id
from regatta.tables.history.log_reader import ENDLESS
from regatta.tables.history.waiting import wait_for_revision
from regatta.tables.kv._work import command_work_us
from regatta.tables.kv.table_limit import TableLimit

log = logging.getLogger("regatta.engine")

NOT_IN_A_NAME = re.compile(rb"[\x00-\x1f/\x7f]")
damaged_named_max = 20  # damaged tables logged at once; each line takes 0.1 ms
reopen_s = 0.02  # delay before retrying to open a new table
incarnation_bytes = 16
creation_attempts_max = 10  # while other requests delete the table
# Without an id, this would be the CANCEL_RESTORE of format 6.
DISPLACES_ALL = Command.Restore(id=bytes(16), displaces=0xFFFF_FFFF)
cluster_id_key = b"\x02id"  # used in the catalogue's log instead of a table name
Deletion = struct.Struct(">QQ")  # a deleted table in the catalogue's log: group and last revision


class Created(NamedTuple):
    """The result of a request to create a table."""

    replica: Replica
    is_new: bool  # False if another request has created or revealed the table first


class Tables:
    """All tables by name. Call its methods on the event loop's thread unless noted otherwise."""

    def __init__(
        self, stores: Stores, driver: Driver, table_limit: TableLimit, encode: Encode
    ) -> None:
        """Open the stored tables and apply their logs, blocking until done.

        *table_limit* limits table creation by clients. Raises StartError if the log or the
        catalogue is damaged.
        """
        self._stores, self._driver, self._table_limit = stores, driver, table_limit
        self._encode = encode
        self.intact: dict[bytes, Replica] = {}
        self.damaged: dict[bytes, Replica] = {}  # tables with damaged pages
        self.hidden: dict[bytes, Replica] = {}  # neither intact nor damaged includes these
        self.can_hide: Callable[[], bool] = bool  # whether all members support hidden tables
        self.followed: set[bytes] = set()  # tables replicated from a leader cluster
        self.handing_over: set[bytes] = set()  # those of them that may not have that role yet
        self._policy = WritePolicy()
        self.role_record = role_record.RoleRecord()
        self.cluster_id = b""  # identifies this cluster to others; empty until it is needed
        self._names: dict[int, bytes] = {}  # by group, including hidden tables
        self._unopened: dict[bytes, None] = {}  # created in the catalogue, but not opened yet
        self._frozen_count = 0  # of tables, at the last gc.freeze()
        self._reopening: asyncio.TimerHandle | None = None
        self._creating: dict[bytes, asyncio.Future[Created]] = {}
        self._creating_hidden: dict[bytes, asyncio.Future[Created]] = {}
        self._creations = asyncio.Semaphore(limits.tables_made_together_max)
        self.emptied_log = PacedLog(log, limits.emptied_lines_max, limits.emptied_lines_s)
        self._loop: asyncio.AbstractEventLoop | None = None
        # Callbacks that are set in a cluster: a table was opened, a group was closed, the
        # membership changed, a table is damaged.
        self.on_opened: Callable[[Replica], None] | None = None
        self.on_closed: Callable[[int], None] | None = None
        self.on_undo_points: Callable[[], None] = lambda: None
        self.on_members: Callable[[], None] | None = None
        self.on_damaged: Callable[[Replica], object] | None = None
        try:
            self.catalogue = self._open_stored()
        except DataLoss as error:
            raise StartError(
                f"the catalogue in {stores.data.path} is damaged: {error}",
                "Restore both directories from copies taken at the same time.",
            ) from None

    def attach(self, loop: asyncio.AbstractEventLoop) -> None:
        """Open and close tables on *loop* from now on."""
        self._loop = loop

    def set_policy(self, policy: WritePolicy) -> None:
        """Let *policy* decide which tables accept writes."""
        self._policy = policy
        self.note_handing_over()

    def close(self) -> None:
        """Stop opening tables."""
        if self._reopening is not None:
            self._reopening.cancel()

    # Lookup.

    def __contains__(self, name: bytes) -> bool:
        """Return whether a table with this name exists."""
        return name in self.intact or name in self.damaged

    def __len__(self) -> int:
        """Return the number of tables. Thread-safe."""
        return len(self.intact) + len(self.damaged)

    def has(self, name: bytes) -> bool:
        """Return whether a table of that name exists or is being created."""
        return name in self or name in self._creating

    def is_followed(self, name: bytes) -> bool:
        """Return whether a table is currently replicated from a leader cluster."""
        if name in self.followed:
            self.note_origin(name)
        return name in self.followed

    def is_left_over(self, name: bytes) -> bool:
        """Return whether a table is still followed, although this cluster has no leader cluster."""
        return self.is_followed(name) and self._policy.accepts_writes(name)

    def is_changing_role(self, name: bytes) -> bool:
        """Return whether a table is about to follow a leader cluster, or to accept writes."""
        return self.is_followed(name) and (
            name in self.handing_over or self._policy.is_starting_writes
        )

    def stored_states(self) -> list[TableState]:
        """Return the state of every table. Raises DataLoss and ResourceExhausted."""
        with ReadSnapshot(self._stores.data) as snapshot:
            return [table for table in snapshot.groups() if table.name]

    def groups(self) -> dict[bytes, int]:
        """Return the group of every table by name, in no particular order."""
        return {name: group for group, name in self._names.items() if name not in self.hidden}

    def name_of(self, group: int) -> bytes:
        """Return the name of a group's table, even if it is hidden; empty for the catalogue."""
        return self._names.get(group, b"")

    async def refresh(self, wait_s: float | None = None) -> None:
        """Wait until this node has opened all tables that any node has created so far.

        If no leader responds within *wait_s*, continue with the tables that are already known.
        A table may still be hidden on this node only: `look_up` and `look_up_all` rule that out.
        """
        async with at_most(wait_s):
            await self._driver.wait_until_latest(self.catalogue)

    async def look_up(self, name: bytes, wait_s: float | None = None) -> None:
        """Like `refresh`, but also catch up with the log of the table *name* if it is hidden."""
        async with at_most(wait_s):
            await self.refresh()
            await self._catch_up_hidden(name)

    async def look_up_all(self, wait_s: float | None = None) -> None:
        """Like `look_up`, for a list of all tables."""
        async with at_most(wait_s):
            await self.refresh()
            names = list(self.hidden)
            for begin in range(0, len(names), limits.slice_groups_max):
                some = names[begin : begin + limits.slice_groups_max]
                await asyncio.gather(*map(self._catch_up_hidden, some))

    async def _catch_up_hidden(self, name: bytes) -> None:
        if (replica := self.hidden.get(name)) is None:
            return
        try:
            await self._driver.wait_until_latest(replica)
        except Unavailable:
            if not replica.is_deleted:
                raise
        self._note_revealed(replica)

    # Following the catalogue.

    def _open_stored(self) -> Replica:
        """Open all tables that are stored; return the catalogue, whose log may create more."""
        log_states = self._log_states = self._driver.storage.log.states()
        with ReadSnapshot(self._stores.data) as snapshot:
            stored = {table.group: table for table in snapshot.groups(hidden=True)}
            deleted = [group for group in log_states.keys() - stored if snapshot.was_created(group)]
            self.role_record = role_record.read(snapshot.cluster_role())
        empty = TableState(b"", META_GROUP, 0, 0, 0, 0, 0)
        self._note_cluster_id(stored.get(META_GROUP, empty).incarnation)
        catalogue = self._open(stored.pop(META_GROUP, empty))
        catalogue.listeners.append(self._follow)
        # Open all tables before recovery, so that they share disk syncs.
        for table in stored.values():
            self._add(table)
        self._driver.remove_logs(deleted)
        for group in deleted:
            del log_states[group]
        self._driver.recover()
        with ReadSnapshot(self._stores.data) as snapshot:  # the logs may have changed roles
            self.followed.update(group.name for group in snapshot.groups() if group.meta.upstream)
        self._driver.remove_transfer_records(stored_transfers(self._stores.data))
        return catalogue

    def _open(self, table: TableState) -> Replica:
        # After a start from a checkpoint, the catalogue may create a table again whose log exists.
        return self._driver.open(table, self._log_states.pop(table.group, None))

    def _add(self, table: TableState) -> Replica:
        replica = self._open(table)
        if table.meta.is_hidden:
            self._add_hidden(table.name, replica)
        else:
            self.intact[table.name] = replica
        self._names[table.group] = table.name
        self.note_origin(table.name)
        if not replica.has_members:  # whether it is followed is unknown until its snapshot arrives
            replica.listeners.append(partial(self._note_snapshot, table.name))
        return replica

    def _add_hidden(self, name: bytes, replica: Replica) -> None:
        def on_applied(*_: object) -> None:
            try:
                self._note_revealed(replica)
            except ResourceExhausted:  # all reader slots may be in use for a moment
                if self._loop is None:
                    raise
                self._loop.call_later(reopen_s, on_applied)
            if self.hidden.get(name) is not replica and self._loop is not None:
                self._loop.call_soon(stop_listening)  # the list is being iterated

        def stop_listening() -> None:
            with suppress(ValueError):
                replica.listeners.remove(on_applied)

        self.hidden[name] = replica
        replica.listeners.append(on_applied)

    def _note_revealed(self, replica: Replica) -> None:
        """List a hidden table if its log has revealed it. Raises ResourceExhausted."""
        name = self.name_of(replica.id)
        if name not in self.hidden:
            return
        try:
            with ReadSnapshot(self._stores.data) as snapshot:
                table = snapshot.find(name)
        except DataLoss:
            self.intact[name] = self.hidden.pop(name)
            self._mark_damaged([name])
            return
        if table is not None and table.group == replica.id:
            self.intact[name] = self.hidden.pop(name)
            self.note_origin(name)

    def _note_snapshot(self, name: bytes, entries: list[Entry], _: object) -> None:
        if not entries and name in self:
            self.note_origin(name)

    def _note_cluster_id(self, stored: bytes) -> None:
        self.cluster_id = stored if any(stored) else b""

    def note_origin(self, name: bytes) -> None:
        """Update `followed` from the stored metadata of a table."""
        with suppress(DataLoss, ResourceExhausted), ReadSnapshot(self._stores.data) as snapshot:
            if (table := snapshot.find(name)) is None:
                return
            must_follow = table.meta.upstream is None and self._policy.must_follow(name)
            (self.handing_over.add if must_follow else self.handing_over.discard)(name)
            is_followed = must_follow or table.meta.upstream is not None
            (self.followed.add if is_followed else self.followed.discard)(name)

    def note_handing_over(self) -> None:
        """Stop the writes to all tables that must follow under the cluster's role."""
        names = set(filter(self._policy.must_follow, self.groups())) - self.followed
        self.handing_over |= names
        self.followed |= names

    def _follow(self, entries: list[Entry], results: list[Result]) -> None:
        """Open and close tables according to applied catalogue entries."""
        are_members_new = is_role_new = not entries
        for entry, (code, _, _) in zip(entries, results, strict=True):
            if entry.data and not entry.kind and not code:
                command = Command.FromString(entry.data)
                if command.kv.key == members_key:
                    are_members_new = True
                elif command.kv.key == backup_record.key:
                    continue
                elif command.kv.key == undo_points.key:
                    self.on_undo_points()
                elif command.type == Command.SET_ROLE:
                    self.role_record, is_role_new = role_record.applied(command, entry.index), True
                elif command.type == Command.DELETE:
                    self._close(command.kv.key, Deletion.unpack(command.kv.value)[0])
                elif command.kv.key == cluster_id_key:
                    self._note_cluster_id(command.kv.value[incarnation_bytes:])
                    is_role_new = True
                elif command.type != Command.COMPACT_HISTORY:
                    self._unopened[command.kv.key] = None
        if not entries:
            self._match_catalogue()
        self._open_created()
        if are_members_new and self.on_members is not None:
            self.on_members()
        if is_role_new:
            self._policy.reload()

    def _match_catalogue(self) -> None:
        """Open and close tables after a snapshot has replaced the catalogue."""
        with ReadSnapshot(self._stores.data) as snapshot:
            groups = snapshot.groups(hidden=True)
            self.role_record = role_record.read(snapshot.cluster_role())
        stored = {table.name: table.group for table in groups if table.name}
        self._note_cluster_id(b"".join(table.incarnation for table in groups if not table.name))
        for group, name in list(self._names.items()):
            if stored.get(name) != group:
                self._close(name, group)
        self._unopened.update(dict.fromkeys(stored))

    def _close(self, name: bytes, group: int) -> None:
        for tables in (self.intact, self.damaged, self.hidden):
            if name in tables and tables[name].id == group:
                self._driver.close_table(tables.pop(name))
                del self._names[group]
                self.followed.discard(name)
                self.handing_over.discard(name)
                if self.on_closed is not None:
                    self.on_closed(group)

    def _open_created(self) -> None:
        try:
            self._open_new()
        except RegattaError as error:
            if self._loop is None:
                raise
            # All reader slots may be in use for a moment. If the catalogue is damaged, each request
            # for a table reports the damage.
            if isinstance(error, ResourceExhausted):
                self._reopening = self._loop.call_later(reopen_s, self._open_created)

    def _open_new(self) -> None:
        """Open newly created tables. Raises ResourceExhausted if all reader slots are taken."""
        new = [name for name in self._unopened if name not in self and name not in self.hidden]
        if new:
            with ReadSnapshot(self._stores.data) as snapshot:
                for table in filter(None, (snapshot.find(name, hidden=True) for name in new)):
                    replica = self._add(table)
                    if self.on_opened is not None:
                        self.on_opened(replica)
            if len(self.intact) >= self._frozen_count + limits.tables_frozen_together:
                # Tables are long-lived: keep the garbage collector from rescanning all of them.
                # Frozen cycles are never freed, so only a new maximum may cause this.
                self._frozen_count = len(self.intact)
                gc.freeze()
        self._unopened.clear()

    # Creation and deletion.

    def is_created_by_put(self, name: bytes) -> bool:
        """Return whether a put would create a missing table with this name."""
        return self._table_limit.by_writes and is_table_name(name)

    async def for_write(
        self,
        name: bytes,
        *,
        adds_data: bool = True,
        is_topic: bool = False,
        is_explicit: bool = False,
        empties: bool = False,
        client: str = "",
        kind: Creation = Creation.NEW,
    ) -> Replica:
        """Return the replica of a table, creating the table if it does not exist.

        *client* is logged if it creates or empties a table. Raises NotFound for a missing table if
        the write adds no data, or if only *is_explicit* requests may create tables. Raises
        ResourceExhausted if clients may not create more tables; Kafka tables are exempt. Raises
        DataLoss for a damaged table, unless the write *empties* it, which repairs it.

        A hidden table counts as missing, and is revealed instead of created. That raises
        Unavailable while it is being undeleted.
        """
        if not self.has(name):
            await self.look_up(name)
        if empties and name in self:
            self.emptied_log.info("%s is emptying table %s", client_name(client), table_name(name))
        if name in self.damaged and not empties:
            self._check_repaired(name)
        if group := self.intact.get(name) or self.damaged.get(name):
            if name in self.followed:
                await self._wait_for_takeover(name, group)
            return group
        creates = adds_data and (is_topic or is_explicit or self._table_limit.by_writes)
        if not (creates or name in self._creating):
            raise table_not_found()
        return (await self._create_empty(name, client, kind, is_topic=is_topic)).replica

    async def create(self, name: bytes, client: str) -> Replica:
        """Create a table, after `look_up`.

        Raises InvalidArgument if the table exists, even if it has only appeared during the call,
        and the errors of `for_write`.
        """
        if not self.has(name):
            created = await self._create_empty(name, client, Creation.NEW)
            if created.is_new:
                return created.replica
        raise InvalidArgument(
            "table already exists", reason=Reason.TABLE_EXISTS, outcome=Outcome.NOT_APPLIED
        )

    async def _create_empty(
        self, name: bytes, client: str, kind: Creation, *, is_topic: bool = False
    ) -> Created:
        if name in self.hidden:  # the log decides, but a rejected write must not change locality
            with ReadSnapshot(self._stores.data) as snapshot:
                check_not_undeleting(snapshot, self.hidden[name].id)
        command = table_creation(name, secrets.token_bytes(incarnation_bytes))
        return await self._share_creation(command, client, kind, is_topic=is_topic)

    async def _share_creation(
        self, command: Command, client: str, kind: Creation, *, is_topic: bool = False
    ) -> Created:
        """Create a table within the limits, or wait for the request that is creating it."""
        name = command.kv.key
        running = self._creating_hidden if command.meta.is_hidden else self._creating
        creation = running.get(name)
        if creation is None:
            check_table_name(name)
            if not (is_topic or self._is_hidden_soon(name)):
                self._table_limit.take(self._expected_count)
            creator = "its topic" if is_topic else client_name(client)
            creation = asyncio.ensure_future(self._create(command, creator, kind))
            running[name] = creation
            creation.add_done_callback(lambda _: running.pop(name))
            creation.add_done_callback(lambda done: done.cancelled() or done.exception())
        effects.current().is_writing = True  # the creation outlives a request that times out
        # Shielded, since other requests may be waiting for the same table.
        return await asyncio.shield(creation)

    async def _wait_for_takeover(self, name: bytes, replica: Replica) -> None:
        """Wait briefly if a change of role is about to make a followed table accept writes."""
        if self._policy.is_starting_writes:
            with suppress(TimeoutError):
                async with asyncio.timeout(limits.leader_wait_s):
                    while self.is_followed(name) and not replica.failure:
                        await wait_for_revision(replica, replica.done + 1)

    async def require_takeover(self, name: bytes) -> None:
        """Wait for a table that is about to accept writes. Raises Unavailable after a while."""
        if name in self.followed and (replica := self.intact.get(name)):
            await self._wait_for_takeover(name, replica)
            if self._policy.is_starting_writes and self.is_followed(name):
                raise Unavailable(
                    "a switchover or a promotion has yet to reach the table, and nothing was "
                    "changed: retry",
                    reason=Reason.ROLE_CHANGED,
                    outcome=Outcome.NOT_APPLIED,
                )

    async def for_staging(
        self,
        name: bytes,
        *,
        creates: bool,
        is_explicit: bool = False,
        client: str = "",
        kind: Creation = Creation.NEW,
        revision_floor: int = 0,
    ) -> Replica:
        """Return the replica of a table, hidden or not, for which keys are to be staged.

        If the request *creates* a missing table, that is hidden, provided that all members support
        this, and its log begins after *revision_floor*. It can be discarded until it has a restore
        record: call this again if the first command fails with TABLE_GONE. An *is_explicit* request
        may also replace a damaged table.

        Raises the errors of `for_write`, and FailedPrecondition if another cluster accepts the
        table's writes: it would stop following.
        """
        if not self.has(name):
            await self.look_up(name)
        # A deleted table may have been local. Its creation checks that.
        may_be_local = kind is Creation.UNDELETED and name not in self
        if not (may_be_local or self._policy.accepts_writes(name)):
            raise FailedPrecondition(
                "the table follows a leader cluster: replace it there; nothing was written",
                reason=Reason.NOT_LEADER_CLUSTER,
                outcome=Outcome.NOT_APPLIED,
            )
        if is_explicit and name in self.damaged:
            return self.damaged[name]
        if name in self.hidden and not creates:
            return self.hidden[name]
        if self.has(name):
            return await self.for_write(name, adds_data=False)
        if not (creates and (is_explicit or self._table_limit.by_writes)):
            raise table_not_found()
        command = table_creation(name, secrets.token_bytes(incarnation_bytes))
        command.revision_floor = revision_floor
        if self.can_hide():
            command.meta.is_hidden, kind = True, Creation.HIDDEN
        return (await self._share_creation(command, client, kind)).replica

    async def prepare_reveal(self, name: bytes, kind: Creation = Creation.NEW) -> None:
        """Decide whether a hidden table becomes local. Call it before the entry that fills it.

        Until then, its name keeps the locality of a deleted table, which may yet be undeleted.
        """
        if name in self.hidden:
            await self._policy.prepare_creation(name, kind)

    def _is_hidden_soon(self, name: bytes) -> bool:
        return name in self.hidden or name in self._creating_hidden

    @property
    def _expected_count(self) -> int:
        unopened = sum(name not in self.hidden for name in self._creating_hidden)
        return len(self._names) + len(self._creating) + unopened

    def check_creation(self, name: bytes, *, is_explicit: bool = False) -> None:
        """Raise the error that would prevent the creation of a missing table, for a dry run."""
        if self.has(name):
            return
        if not (is_explicit or self._table_limit.by_writes):
            raise table_not_found()
        check_table_name(name)
        if name in self.hidden and not is_explicit:
            with ReadSnapshot(self._stores.data) as snapshot:
                check_not_undeleting(snapshot, self.hidden[name].id)
        if not self._is_hidden_soon(name):
            self._table_limit.check(self._expected_count)

    def refuse_new(self, name: bytes, adds_data: bool) -> RegattaError | None:
        """Return the error for a native write to a missing table, None if Python handles it."""
        if self.has(name) or self._is_hidden_soon(name) or not self._policy.accepts_writes(name):
            return None
        if not adds_data and self.is_created_by_put(name):
            return None
        if not (adds_data and self._table_limit.by_writes):
            return table_not_found() if self.catalogue.is_latest else None
        refusal = self._table_limit.refusal(self._expected_count)
        return (
            ResourceExhausted(refusal, reason=Reason.TOO_MANY_TABLES)
            if refusal and is_table_name(name)
            else None
        )

    async def create_followed(self, name: bytes, base: int) -> Replica:
        """Create a followed table. It cannot be read until its initial copy is complete.

        Its log begins after the index *base*.
        """
        command = table_creation(name, bytes(incarnation_bytes))  # the copy sets the incarnation
        command.meta.role, command.revision_floor = TableMeta.FOLLOWED, base
        return (await self._create(command, "the leader cluster", Creation.FOLLOWED)).replica

    async def make_cluster_id(self) -> None:
        """Assign the cluster an id, unless another node does so first."""
        while not self.cluster_id:
            try:
                await self.change_cluster_id(bytes(incarnation_bytes), first_id())
            except Aborted:
                await self.refresh()

    async def change_cluster_id(self, old: bytes, new: bytes) -> None:
        """Change the cluster id to *new*. Raises Aborted unless the current id is *old*."""
        change = KeyValue(key=cluster_id_key, value=old + new)
        await self._propose(self.catalogue, Command(type=Command.PUT, kv=change))
        await self.refresh()

    async def record_backup(self, time_ms: int) -> None:
        """Store the time of the last complete backup. All members must support that."""
        await self.refresh()
        with ReadSnapshot(self._stores.data) as snapshot:
            command = backup_record.replace_command(snapshot.last_backup(), time_ms)
        with suppress(Aborted):  # another backup has been recorded at the same moment
            await self._propose(self.catalogue, command)

    def version(self) -> CatalogueVersion:
        """Return the version of this node's catalogue."""
        with ReadSnapshot(self._stores.data) as snapshot:
            return CatalogueVersion(self.role_record.index, snapshot.counters()[0])

    async def change_role(self, role: ClusterRole, next_group: int = 0) -> None:
        """Store the cluster's role. Raises Aborted if the record has changed meanwhile.

        With *next_group*, that also happens if a table has been created with this group.
        """
        command = role_record.replace_command(self.role_record, role)
        command.previous_revision = next_group
        await self._propose(self.catalogue, command)

    async def _create(self, command: Command, creator: str, kind: Creation) -> Created:
        name = command.kv.key
        with effects.single_step():  # only its last proposal can make the table appear
            created = await self._create_or_reuse(command, kind)
        if created.is_new:
            what, group = "hidden table" if name in self.hidden else "table", created.replica.id
            log.info("created %s %s as group %d for %s", what, table_name(name), group, creator)
        else:
            effects.current().drop_step()
        return created

    async def _create_or_reuse(self, command: Command, kind: Creation) -> Created:
        name, is_new = command.kv.key, False
        for _ in range(creation_attempts_max):
            async with self._creations:
                while (applied := await self._propose_creation(command, kind)) is None:
                    await self.refresh()
            is_new |= not applied.failure_branch
            self._open_new()
            if replica := self.intact.get(name):
                return Created(replica, is_new)
            if (replica := self.hidden.get(name)) is None:
                continue
            if kind is Creation.FOLLOWED:
                await self.discard(replica, cancels=True)
            elif reused := await self._reuse(replica, hides=command.meta.is_hidden):
                is_revealed = not (command.meta.is_hidden or reused.failure_branch)
                return Created(replica, is_new or is_revealed)
        raise table_not_found()

    async def _reuse(self, replica: Replica, *, hides: bool) -> Applied | None:
        """Reveal a hidden table, or confirm that its log is open. Return None if it is gone."""
        command = Command(type=Command.CREATE_TABLE, meta={"is_hidden": hides})
        try:
            applied = await self._propose(replica, command)
        except Unavailable as error:
            if error.reason != Reason.TABLE_GONE:
                raise
            await self.discard(replica)  # the node that has closed its log may have crashed
            return None
        self._note_revealed(replica)
        return applied

    async def _propose_creation(self, command: Command, kind: Creation) -> Applied | None:
        """Create a table in the catalogue; return None if the cluster's role has just changed."""
        await self._policy.prepare_creation(command.kv.key, kind)
        command.previous_revision = self.role_record.index
        try:
            return await self._propose(self.catalogue, command, adds_data=True)
        except Aborted:
            return None

    async def delete(self, name: bytes, client: str = "", author: bytes = b"") -> None:
        """Delete a table and its keys. *client* is logged.

        One entry closes the table's log, so that all nodes agree on its last index. A catalogue
        entry then deletes the table. Raises NotFound if the table does not exist, and write errors.
        After a write error the table may reject writes until a retry or `leftovers` deletes it.

        Deleting a hidden table cancels the operation that fills it.
        """
        if name not in self:
            await self.look_up(name)
        if name in self.hidden and await self.discard(self.hidden[name], cancels=True):
            log.info("%s deleted hidden table %s", client_name(client), table_name(name))
            return
        await self._delete(name, Command(type=Command.CLOSE_TABLE), client, author)

    async def delete_followed(self, name: bytes, client: str, *, unless_held: bool = False) -> None:
        """Like `delete`, but raise Aborted unless the table keeps following its present origin."""
        with ReadSnapshot(self._stores.data) as snapshot:
            upstream = snapshot.table_meta(self._replica_of(name).id).upstream
        if upstream is None:
            raise Aborted("the table accepts writes: it was kept", reason=Reason.ROLE_CHANGED)
        close = while_following(
            Command(type=Command.CLOSE_TABLE, unless_held=unless_held), upstream
        )
        await self._delete(name, close, client)

    def _replica_of(self, name: bytes) -> Replica:
        replica = self.intact.get(name) or self.damaged.get(name)
        if replica is None:
            raise table_not_found()
        return replica

    async def _delete(self, name: bytes, close: Command, client: str, author: bytes = b"") -> None:
        replica = self._replica_of(name)
        closed = await self._propose(replica, close)
        deleted = KeyValue(key=name, value=Deletion.pack(replica.id, closed.revision))
        await self._propose(self.catalogue, Command(type=Command.DELETE, kv=deleted, author=author))
        log.info(
            "deleted table %s (group %d) for %s",
            *(table_name(name), replica.id, client_name(client)),
        )

    async def discard_hidden(self, name: bytes) -> bool:
        """Delete a table if it is hidden and has nothing staged, and return whether it was.

        The history of its name is not changed. Raises write errors.
        """
        return name in self.hidden and await self.discard(self.hidden[name])

    async def discard(self, replica: Replica, *, cancels: bool = False) -> bool:
        """Like `discard_hidden`, for one group. With *cancels*, staged keys do not prevent it."""
        name, hidden = self.name_of(replica.id), TableMeta(is_hidden=True)
        restore = DISPLACES_ALL if cancels else None
        close = Command(type=Command.CLOSE_TABLE, meta=hidden, restore=restore)
        try:
            closed = await self._propose(replica, close)
        except Aborted:
            self._note_revealed(replica)
            return False
        except Unavailable:
            if not replica.is_deleted:
                raise
            return True
        deleted = KeyValue(key=name, value=Deletion.pack(replica.id, closed.revision))
        await self._propose(self.catalogue, Command(type=Command.DELETE, kv=deleted, meta=hidden))
        log.info("discarded hidden table %s (group %d)", table_name(name), replica.id)
        return True

    async def raise_revision(self, name: bytes, floor: int, client: str = "") -> int:
        """Make a table's revisions continue above *floor*, and return its revision.

        Raises NotFound, FailedPrecondition if the table is followed or a member does not support
        the command, and write errors.
        """
        replica = await self.for_write(name, adds_data=False)
        command = Command(type=Command.RAISE_REVISION, revision_floor=floor)
        applied = await self._propose(replica, command)
        if applied.revision < floor:
            log.info(
                "raised the revision of table %s from %d to %d for %s",
                *(table_name(name), applied.revision, floor, client_name(client)),
            )
        return max(applied.revision, floor)

    async def set_retention(self, name: bytes, retention_ms: int) -> None:
        """Set a table's option history_retention_ms. Raises NotFound, and write errors."""
        replica = await self.for_write(name, adds_data=False)
        await self._propose(replica, retention_command(retention_ms))

    async def set_quota(self, name: bytes, quota_bytes: int, quota_keys: int) -> None:
        """Set a table's quotas, which all members must support. Raises NotFound, write errors."""
        replica = await self.for_write(name, adds_data=False)
        await self._propose(replica, quota_command(quota_bytes, quota_keys))

    async def compact(self, name: bytes, revision: int) -> None:
        """Drop the history before *revision* on all nodes, even if the table is deleted."""
        command = Command(type=Command.COMPACT_HISTORY, compact_revision=revision)
        replica = self.intact.get(name) or self.damaged.get(name)
        if replica is None:
            replica, command.kv.key = self.catalogue, name
        await self._propose(replica, command)

    async def drop_deleted(self, name: bytes, known_revision: int, *, is_followed: bool) -> None:
        """Drop the history that any node has of the tables of a name that were deleted so far.

        This node's history ends at *known_revision*. The catalogue has a bound for the others,
        except for the revisions of a leader cluster.
        """
        with ReadSnapshot(self._stores.data) as snapshot:
            _, deleted_index = snapshot.counters()
        command = Command(type=Command.COMPACT_HISTORY, kv=KeyValue(key=name))
        command.compact_revision = ENDLESS if is_followed else max(known_revision, deleted_index)
        await self._propose(self.catalogue, command)

    def _propose(
        self, replica: Replica, command: Command, *, adds_data: bool = False
    ) -> asyncio.Future[Applied]:
        encoded = self._encode(command)
        return self._driver.propose(replica, encoded, command_work_us(encoded), adds_data=adds_data)

    # Damage.

    def on_damage_found(self, finding: ScrubFinding) -> None:
        """Start rejecting writes to tables with damaged pages. Runs on the scrubber's thread."""
        if finding.in_free_list:
            self._stores.crash_report.write(f"page {finding.page} {finding.what}")
        self.find_damaged()

    def find_damaged(self) -> None:
        """Reject writes to the tables that the environment's Damage covers. Thread-safe."""
        damage = self._stores.data.damage
        try:
            with ReadSnapshot(self._stores.data) as snapshot:
                names = [group.name for group in snapshot.groups() if damage.covers(group.table_id)]
        except DataLoss:
            names = list(self.intact)  # the catalogue is damaged, so any table may be affected
        if self._loop is not None:
            self._loop.call_soon_threadsafe(self._mark_damaged, names)

    def _mark_damaged(self, names: list[bytes]) -> None:
        found = [name for name in names if name in self.intact]
        for name in found:
            self.damaged[name] = self.intact.pop(name)
        for name in found[:damaged_named_max]:
            log.error("table %s is damaged", table_name(name))
        if self.on_damaged is not None:
            for name in found:
                self.on_damaged(self.damaged[name])
        if len(found) > damaged_named_max:
            log.error("%d more tables are damaged", len(found) - damaged_named_max)

    def _check_repaired(self, name: bytes) -> None:
        """Accept writes to a damaged table again if it was repaired. Raises DataLoss if not."""
        with ReadSnapshot(self._stores.data) as snapshot:
            snapshot.find(name)
        self.intact[name] = self.damaged.pop(name)
        log.info("table %s is no longer damaged", table_name(name))

    def recheck(self, replica: Replica) -> None:
        """Accept writes to a damaged table again if the last write has repaired it."""
        name = self.name_of(replica.id)
        if name in self.damaged:
            with suppress(RegattaError):
                self._check_repaired(name)


@asynccontextmanager
async def at_most(wait_s: float | None) -> AsyncIterator[None]:
    """Give up a wait for a leader after *wait_s* without an error, unless that is None."""
    try:
        async with asyncio.timeout(wait_s):
            yield
    except (TimeoutError, Unavailable):
        if wait_s is None:
            raise


def table_creation(name: bytes, incarnation: bytes) -> Command:
    """Return the catalogue command that creates a table."""
    return Command(type=Command.CREATE_TABLE, kv=KeyValue(key=name, value=incarnation))


def is_table_name(name: bytes) -> bool:
    """Return whether *name* is a valid table name."""
    return 1 <= len(name) <= limits.table_name_bytes_max and not NOT_IN_A_NAME.search(name)


def check_table_name(name: bytes) -> None:
    """Raise InvalidArgument if *name* is too long or has forbidden characters."""
    if len(name) > limits.table_name_bytes_max:
        raise InvalidArgument(
            f"table must be at most {limits.table_name_bytes_max} bytes, got {len(name)}"
        )
    if NOT_IN_A_NAME.search(name):
        raise InvalidArgument("table must not contain '/' or control characters")
