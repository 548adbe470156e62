"""Runs the role machine on one node, with the catalogue as its storage."""

import asyncio
import logging
from collections.abc import Callable, Iterable
from contextlib import suppress

from regatta.base import clock, limits
from regatta.base.errors import Aborted, DataLoss, RegattaError, ResourceExhausted, handed_over
from regatta.pb.members_pb2 import ROLE_STATES, SWITCHOVERS, ClusterRole
from regatta.pb.peer_pb2 import NodeState
from regatta.replication.roles import stored
from regatta.replication.roles.events import RoleEvent, Settled, Tick
from regatta.replication.roles.heard_revisions import HeardRevisions
from regatta.replication.roles.locality import LocalFlags, kept_in_change, local_in_format14
from regatta.replication.roles.machine import RoleAction, step
from regatta.replication.roles.role import ReplicationRole, RoleCause, RoleState
from regatta.replication.roles.settling import latest_states, settle_tables
from regatta.storage import TableState
from regatta.storage.table_meta import Upstream
from regatta.tables.engine import Engine
from regatta.tables.engine.write_policy import CatalogueVersion, Creation, WritePolicy
from regatta.tables.history.epochs import epoch_of

log = logging.getLogger("regatta.following")


class RoleKeeper(WritePolicy):
    """The role of a node's cluster. Any thread may read its attributes."""

    def __init__(self, engine: Engine, flags: LocalFlags, leaders: tuple[str, ...]) -> None:
        """*leaders* are the addresses in --replication.leader-address."""
        self._engine, self.flags, self.leaders = engine, flags, leaders
        self.listeners: list[Callable[[ReplicationRole], None]] = []  # get the previous role
        self.resume: Callable[[], None] = lambda: None  # continues a takeover
        self.local_names: frozenset[bytes] = frozenset()  # may include deleted tables
        self.heard = HeardRevisions(engine)
        self._states: list[TableState] = []  # as last read for a record of the older form
        self.role = self._load()
        self.changed_s = clock.monotonic()  # when this node saw the state change
        self._is_stored = True  # False if older members prevent that
        self._settling = asyncio.Lock()
        engine.tables.set_policy(self)
        engine.peers.node_state = self.node_state
        self._task = asyncio.create_task(self._run())

    def node_state(self) -> NodeState:
        """Return what other nodes need to know before they change the role."""
        topics = self.flags.topics - self.flags.listed
        return NodeState(heard_revisions=self.heard.by_group(), topic_tables=topics)

    async def close(self) -> None:
        """Stop. Another node, or this one after its restart, completes a change of role."""
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)

    # Events.

    async def handle(
        self, event: RoleEvent, *, within: CatalogueVersion | None = None
    ) -> RoleAction:
        """Run an event, store and settle the role, and return the action. Raises RegattaError.

        The event is dropped unless the catalogue still has the version *within*, if that is set.
        """
        tables = self._engine.tables
        while within is None or within == tables.version():
            role, action = step(self.role, event)
            if role != self.role and not await self._store(role, within=within):
                continue
            if action is not RoleAction.SETTLE:
                return action
            await self._settle()
            if isinstance(event, Tick):
                event = Tick()
        return RoleAction.NONE

    async def complete(self) -> RoleAction:
        """Give all tables the latest role, and return what remains to do. Raises RegattaError."""
        await self._engine.tables.refresh()
        await latest_states(self._engine, self._misplaced_names())
        return await self.handle(Tick(has_misplaced_tables=bool(self._misplaced_names())))

    def _misplaced_names(self) -> list[bytes]:
        """Return the tables whose replicas on this node have another role than the cluster."""
        tables = self._engine.tables
        names = tables.followed if self.role.leads else tables.handing_over
        for name in list(names):
            tables.note_origin(name)
        return [] if self.role.cause is RoleCause.FLAGS else list(names)

    async def _settle(self) -> None:
        engine, tables = self._engine, self._engine.tables
        async with self._settling:
            await tables.refresh()
            if (role := self.role).is_settled:
                return
            if not role.leads:
                await self.discard_hidden_tables()
            elif role.cause is not RoleCause.SWITCHOVER:
                await self.heard.ask_other_nodes()
            if role.state is RoleState.HANDING_OVER and not engine.peers.is_alone:
                await asyncio.sleep(limits.switchover_drain_s)
            names = sorted(tables.groups().keys() - self.local_names)
            is_done = await settle_tables(
                engine, role, names, lambda: self.role is role, self.heard
            )
            if is_done and self.role is role:
                await self.handle(Settled(role))

    async def discard_hidden_tables(self) -> None:
        """Cancel the operations that would reveal a replicated table. Raises RegattaError.

        Afterwards, each table that was hidden and not local is either gone or visible.
        """
        tables, local = self._engine.tables, self.local_names
        replicas = [replica for name, replica in tables.hidden.items() if name not in local]
        for first in range(0, len(replicas), limits.reset_tables_together_max):
            some = replicas[first : first + limits.reset_tables_together_max]
            await asyncio.gather(*(tables.discard(name, cancels=True) for name in some))

    async def _run(self) -> None:
        """Continue a change of role that has made no progress since the last check."""
        tables, logged = self._engine.tables, ""
        while True:
            role = self.role
            await asyncio.sleep(limits.role_poll_s)
            tick = Tick(has_misplaced_tables=bool(self._misplaced_names()))
            # The catalogue's leader may not know that a late command has changed a table.
            knows_more = not self._is_stored or (role.is_settled and tick.has_misplaced_tables)
            if role is not self.role or not (tables.catalogue.leads or knows_more):
                continue
            try:
                has_work = step(role, tick).action is not RoleAction.NONE
                if has_work and await self.complete() is RoleAction.RESUME:
                    self.resume()
                if self._is_record_incomplete:
                    await self._store(self.role)
                logged = ""
            except RegattaError as error:
                if str(error) != logged:
                    logged = str(error)
                    log.warning("the change of the cluster's role will be retried: %s", error)

    # Storage.

    def _load(self) -> ReplicationRole:
        """Return the stored role, and update the local names."""
        tables = self._engine.tables
        record, cluster = tables.role_record.role, tables.cluster_id
        has_address = bool(self.leaders)
        if record.state:
            self.local_names = frozenset(record.local_tables)
            return stored.decode(record, cluster, b"", has_leader_address=has_address)
        with suppress(DataLoss, ResourceExhausted):  # a new role must take effect regardless
            self._states = tables.stored_states()
        states = self._states
        followed = newest_origin(table.meta.upstream for table in states)
        role = stored.decode(record, cluster, followed, has_leader_address=has_address)
        names = local_in_format14(record, cluster, role, self.flags, states)
        self.local_names = names if stored.applies(record, cluster) else names | self.local_names
        return role

    def reload(self) -> None:
        """Read the role again, since the catalogue has changed it."""
        self._is_stored = True
        self._enter(self._load())

    def _enter(self, role: ReplicationRole) -> None:
        before, self.role = self.role, role
        if role.state is not before.state:
            self.changed_s = clock.monotonic()
            if role.state is RoleState.HANDING_OVER:
                log.warning("handing the writes over to the cluster at %s", role.addresses[0])
        self._engine.tables.note_handing_over()
        for listener in self.listeners:
            listener(before)

    async def _store(
        self,
        role: ReplicationRole,
        changes: dict[bytes, bool] | None = None,
        *,
        within: CatalogueVersion | None = None,
    ) -> bool:
        """Replace the role; return False if it has changed meanwhile. Raises RegattaError.

        *changes* says for some names whether they are local from now on.
        """
        tables, before = self._engine.tables, self.role
        local = self.local_names | await self._newly_local(role)
        if changes:
            local = (local - changes.keys()).union(filter(changes.get, changes))
        if self.role is not before:
            return False
        with suppress(Aborted):
            if (record := self._encode(role)) is not None:
                record.local_tables.extend(sorted(local))
                next_group = within.next_group if within and record.state else 0
                await tables.change_role(record, next_group)
                return True
            if role.leads and role.identity != before.identity:
                await tables.change_cluster_id(tables.cluster_id, role.identity)
            self.local_names, self._is_stored = local, False
            self._enter(role)
            return True
        await tables.refresh()
        return False

    def _encode(self, role: ReplicationRole) -> ClusterRole | None:
        """Return a record of the role that all members understand, if there is one."""
        all_have, cluster = self._engine.peers.all_have, self._engine.tables.cluster_id
        if all_have(ROLE_STATES):
            return stored.encode(role, cluster)
        return stored.encode_format14(role, cluster) if all_have(SWITCHOVERS) else None

    @property
    def _is_record_incomplete(self) -> bool:
        """Whether the record has the older form, or lacks tables that are local."""
        if not self._engine.peers.all_have(ROLE_STATES):
            return False
        is_old = not self._engine.tables.role_record.role.state
        has_content = bool(self.local_names) or self.role.cause is not RoleCause.FLAGS
        return (is_old and has_content) or bool(self._local_candidates(self.role))

    # Local tables.

    def _local_candidates(self, role: ReplicationRole) -> list[bytes]:
        """Return the tables that become local with the next role, unless they are followed."""
        tables = self._engine.tables
        if role.leads and role == self.role:
            return []
        names = kept_in_change(self.role, role, self.flags, tables.groups(), tables.followed)
        return list(names - tables.followed - self.local_names)

    async def _newly_local(self, role: ReplicationRole) -> set[bytes]:
        """Return the tables that are recorded as local together with the next role."""
        states = await latest_states(self._engine, self._local_candidates(role))
        for table in states:
            self._engine.tables.note_origin(table.name)
        return {table.name for table in states if table.meta.upstream is None}

    @property
    def reserved_names(self) -> frozenset[bytes]:
        """The names under which a new table is local."""
        return self.flags.reserved(self.role)

    def is_local(self, name: bytes) -> bool:
        """Return whether a table exists, and is replicated in neither direction."""
        tables = self._engine.tables
        if name not in tables or name in tables.followed:
            return False
        return name in self.local_names or not self.role.leads

    def accepts_writes(self, name: bytes) -> bool:
        """Return whether this cluster runs the writes to a table itself; it need not exist."""
        tables = self._engine.tables
        is_followed = tables.is_followed(name)  # refreshes the state for the native handler
        if self.role.leads:
            return True
        return not is_followed if name in tables else name in self.reserved_names

    def must_follow(self, name: bytes) -> bool:
        """Return whether a table must follow, even if its own log does not say so yet."""
        role = self.role
        if role.leads or role.cause is RoleCause.FLAGS or name in self.local_names:
            return False
        # The older form lacks the local tables that were created since the role was settled.
        return not role.is_settled or bool(self._engine.tables.role_record.role.state)

    @property
    def is_starting_writes(self) -> bool:
        """Whether the followed tables are about to accept writes."""
        return self.role.has_taken_lead

    async def prepare_creation(self, name: bytes, kind: Creation) -> None:
        """Record whether a table that is about to be created is local. Raises RegattaError."""
        while name not in self._engine.tables:
            is_local = self._is_created_local(name, kind)
            is_unrecorded = is_local and self._is_record_incomplete
            if is_local == (name in self.local_names) and not is_unrecorded:
                return
            await self._store(self.role, {name: is_local})

    def _is_created_local(self, name: bytes, kind: Creation) -> bool:
        """Return whether a new table is local. Raises Unavailable if the role allows none."""
        role = self.role
        if kind is Creation.FOLLOWED:
            if role.leads:
                raise handed_over()
            return False
        inherits = kind is not Creation.NEW or name in self.flags.topics | self.flags.created
        if name in self.flags.listed or (inherits and name in self.local_names):
            return True
        if role.leads:
            return False
        if name not in self.reserved_names:
            raise handed_over()
        return True


def newest_origin(upstreams: Iterable[Upstream | None]) -> bytes:
    """Return the ID of the cluster that tables come from; empty if none has a complete copy."""
    origins = {upstream.cluster for upstream in upstreams if upstream and upstream.cluster}
    return max(origins, key=epoch_of, default=b"")
