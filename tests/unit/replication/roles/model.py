"""Three clusters with one table, which run the real role machine and its record's encoding.

The model replaces only the I/O. A move, such as a timer or an operator's command, sends a message,
whose handler may send another. The chain may be cut before any message, which stands for a lost
message or a crash. The message may also be kept, to arrive at any later time and any number of
times. A cluster may restart at any time, and then keeps only its record and its table.

Proposals are messages too, so a late one stands for a slow node of a larger cluster.
"""

from collections.abc import Iterator
from functools import cache
from typing import NamedTuple

from regatta.replication.roles import events, machine, stored
from regatta.replication.roles.machine import RoleAction
from regatta.replication.roles.role import Generation, ReplicationRole, RoleCause
from regatta.tables.history.epochs import CLUSTER_ID, epoch_of, replaces

NAMES = "ABC"  # also their addresses
# The --replication.leader-address of each cluster.
CHAIN, STAR, MESH = ("", "A", "B"), ("", "A", "A"), ("", "AC", "AB")


class Bounds(NamedTuple):
    flags: tuple[str, ...] = CHAIN
    changes: int = 3  # switchovers and promotions that may begin
    promotions: int = 0  # among them
    late: int = 1  # messages that are kept in one run
    older: str = ""  # clusters that store their role in format 14, without generation numbers


class Table(NamedTuple):
    is_writable: bool
    revision: int  # each leader writes once
    floor: int = 0  # the revision after which it last became writable


class Cluster(NamedTuple):
    role: ReplicationRole
    durable: ReplicationRole
    table: Table
    followed: bytes  # the origin of the table
    # Lost in a restart:
    parent: int | None = None
    path: tuple[bytes, ...] = ()
    heard: Generation = Generation()

    @property
    def origin(self) -> bytes:
        return self.path[0] if self.path else self.role.origin_given(self.followed)

    @property
    def offered_path(self) -> tuple[bytes, ...]:
        above = () if self.role.leads else self.path or (self.origin,)
        return *above, self.role.identity

    @property
    def generation(self) -> Generation:
        return self.role.generation_of(self.origin, self.heard)

    def disconnected(self) -> "Cluster":
        return self._replace(parent=None, path=(), heard=Generation())


class Message(NamedTuple):
    handler: str
    to: int
    arguments: tuple = ()


class World(NamedTuple):
    clusters: tuple[Cluster, ...]
    changes: int = 0
    promotions: int = 0

    def put(self, at: int, cluster: Cluster) -> "World":
        """Replace a cluster. Its followers must reconnect if it has news for them."""
        old, clusters = self.clusters[at], list(self.clusters)
        if cluster == old:
            return self
        clusters[at] = cluster
        if (old.offered_path, old.generation) != (cluster.offered_path, cluster.generation):
            clusters = [c._replace(parent=None) if c.parent == at else c for c in clusters]
        return self._replace(clusters=tuple(clusters))

    def leader_of(self, at: int) -> int | None:
        """Return the leader from which a cluster receives updates."""
        for _ in NAMES:
            if self.clusters[at].role.leads:
                return at
            if (at := self.clusters[at].parent) is None:
                break
        return None


Result = tuple[World, Message | None]


def identity(name: str) -> bytes:
    return CLUSTER_ID.pack(name.encode(), 0, b"")


class Model:
    """The moves between worlds. Each handler mirrors the server's code for an action."""

    def __init__(self, bounds: Bounds) -> None:
        self.bounds = bounds
        self._step, self._reload = cache(machine.step), cache(self._round_trip)

    def initial(self) -> World:
        roles = [stored.implied_role(identity(n), (), has_leader_address=n != "A") for n in NAMES]
        return World(tuple(Cluster(r, r, Table(r.leads, 1), identity("A")) for r in roles))

    def _round_trip(self, at: int, role: ReplicationRole) -> ReplicationRole | None:
        encode = stored.encode_format14 if NAMES[at] in self.bounds.older else stored.encode
        if (record := encode(role, own := identity(NAMES[at]))) is None:
            return None
        return stored.decode(record, own, b"", has_leader_address=bool(self.bounds.flags[at]))

    def handle(self, world: World, at: int, event: events.RoleEvent) -> tuple[World, RoleAction]:
        cluster = world.clusters[at]
        role, action = self._step(cluster.role, event)
        if role == cluster.role:
            return world, action
        if role.source != cluster.role.source:
            cluster = cluster.disconnected()
        durable = self._reload(at, role)
        cluster = cluster._replace(role=durable or role, durable=durable or cluster.durable)
        return world.put(at, cluster), action

    # Moves.

    def own_moves(self, world: World) -> Iterator[Message]:
        """Yield what the clusters do by themselves."""
        for at, cluster in enumerate(world.clusters):
            flags = tuple(self.bounds.flags[at])
            yield Message("tick", at)
            if cluster.parent is not None:
                yield Message("replicate", at)
            if world.leader_of(at) is None:
                for address in machine.joined(cluster.role.addresses, flags):
                    yield Message("connect", at, (NAMES.index(address),))
            else:
                for address in machine.announcement_targets(cluster.role, flags):
                    yield Message("announce", at, (NAMES.index(address),))

    def other_moves(self, world: World) -> Iterator[Message]:
        """Yield the faults, and the commands of operators."""
        for at, cluster in enumerate(world.clusters):
            yield Message("restart", at)
            if world.changes < self.bounds.changes and not cluster.role.leads:
                yield Message("switch_over", at)
                if world.promotions < self.bounds.promotions:
                    yield Message("promote", at)

    def deliver(self, world: World, message: Message) -> Result:
        return getattr(self, message.handler)(world, message.to, *message.arguments)

    def restart(self, world: World, at: int) -> Result:
        cluster = world.clusters[at]
        return world.put(at, cluster.disconnected()._replace(role=cluster.durable)), None

    def promote(self, world: World, at: int) -> Result:
        common, epoch, _ = CLUSTER_ID.unpack(world.clusters[at].origin)
        origin = CLUSTER_ID.pack(common, epoch + 1, NAMES[at].encode())
        world = world._replace(changes=world.changes + 1, promotions=world.promotions + 1)
        return self.event(
            world, at, events.PromotionRequested(origin, tuple(self.bounds.flags[at]))
        )

    def event(self, world: World, at: int, event: events.RoleEvent) -> Result:
        return self.handle(world, at, event)[0], None

    # Settling.

    def tick(self, world: World, at: int) -> Result:
        role, _, table, *_ = world.clusters[at]
        world, action = self.handle(world, at, events.Tick(table.is_writable != role.leads))
        if action is RoleAction.RESUME:
            return self.switch_over(world, at, resumes=True)
        if action is not RoleAction.SETTLE:
            return world, None
        if table.is_writable == role.leads:
            return world, Message("event", at, (events.Settled(world.clusters[at].role),))
        if role.leads:
            return world, Message("start_writes", at, (table.revision, role.identity))
        return world, Message("stop_writes", at, (table.revision,))

    def start_writes(self, world: World, at: int, seen: int, origin: bytes) -> Result:
        cluster = world.clusters[at]
        if cluster.table.is_writable or cluster.table.revision != seen:
            return world, None
        table = Table(True, max(seen, 100 * epoch_of(origin)) + 1, seen)
        return world.put(at, cluster._replace(table=table, followed=origin)), None

    def stop_writes(self, world: World, at: int, seen: int) -> Result:
        cluster = world.clusters[at]
        table = cluster.table._replace(is_writable=False)
        return world if seen <= table.floor else world.put(at, cluster._replace(table=table)), None

    # Streams.

    def connect(self, world: World, at: int, to: int) -> Result:
        cluster = world.clusters[at]
        role, origin = cluster.role, cluster.role.origin_given(cluster.followed)
        request = at, role.identity, role.successor, Generation(origin), ()
        return world.put(at, cluster._replace(parent=None)), Message("serve", to, request)

    def announce(self, world: World, at: int, to: int) -> Result:
        cluster = world.clusters[at]
        caller = cluster.role.identity if cluster.role.leads else b""
        return world, Message("serve", to, (at, caller, b"", cluster.generation, (NAMES[at],)))

    def serve(self, world, at, sender, caller, successor, generation, addresses) -> Result:
        world, report = self.note(world, at, generation, addresses)
        request = events.FollowRequested(successor, generation.origin, world.clusters[at].origin)
        if self.handle(world, at, request)[1] is RoleAction.RESUME:
            return self.switch_over(world, at, resumes=True)
        cluster = world.clusters[at]
        path = cluster.offered_path
        if not caller or caller in path or replaces(generation.origin, path[0]):
            return world, report
        first = at, caller, path, cluster.generation, world.leader_of(at) is not None
        return world, Message("admit", sender, first)

    def note(self, world: World, at: int, generation: Generation, addresses: tuple) -> Result:
        cluster = world.clusters[at]
        if cluster.parent is None:
            return self.event(world, at, events.Superseded(generation, addresses, identity("new")))
        is_news = generation.is_after(cluster.generation)
        return world, Message("note", cluster.parent, (generation, addresses)) if is_news else None

    def admit(self, world, at, sender, caller, path, generation, is_current) -> Result:
        before = world.clusters[at]
        is_from_successor = NAMES[sender] in before.role.addresses
        event = events.StreamBegun(
            caller, generation, before.followed, is_current, is_from_successor, heard=before.heard
        )
        world, action = self.handle(world, at, event)
        if action is not RoleAction.FOLLOW:
            return world, None
        parent = world.clusters[sender]
        is_open = (parent.offered_path, parent.generation) == (path, generation)
        cluster = world.clusters[at]._replace(
            parent=sender if is_open else None, path=path, heard=generation
        )
        return world.put(at, cluster), None

    def replicate(self, world: World, at: int) -> Result:
        """Receive the parent's writes; after a promotion, this includes a rewind."""
        cluster = world.clusters[at]
        parent = world.clusters[cluster.parent]
        own, theirs = ((epoch_of(c.followed), c.table.revision) for c in (cluster, parent))
        if cluster.table.is_writable or theirs <= own:
            return world, None
        table = cluster.table._replace(revision=parent.table.revision)
        return world.put(at, cluster._replace(table=table, followed=parent.followed)), None

    # Switchovers.

    def switch_over(self, world: World, at: int, *, resumes: bool = False) -> Result:
        request = events.HandOverRequested(world.clusters[at].role.identity, resumes)
        return self.ask_leader(world, at, at, request)

    def ask_leader(self, world, at, sender, request) -> Result:
        parent = world.clusters[at].parent
        return world, None if parent is None else Message("hand_over", parent, (sender, request))

    def hand_over(self, world, at, sender, request) -> Result:
        (role, _, table, *_), successor = world.clusters[at], request.successor
        match self.handle(world, at, request)[1]:
            case RoleAction.RELAY:
                return self.ask_leader(world, at, sender, request)
            case RoleAction.DECLINE:
                return world, Message("event", sender, (events.Declined(successor),))
            case RoleAction.GRANT:
                grant = events.Granted(successor, role.generation)
                return world, Message("granted", sender, (grant, table.revision))
            case RoleAction.CHECK_SUCCESSOR if world.clusters[sender].role.identity == successor:
                new = identity(f"{NAMES[at]}{world.changes}")
                event = events.SuccessorChecked(role.generation, successor, (NAMES[sender],), new)
                return world, Message("checked", at, (event, table.revision))
        return world, None

    def checked(self, world: World, at: int, event: events.SuccessorChecked, seen: int) -> Result:
        # Without a number, the server relies on the index of the record.
        is_dropped = event.generation.number is None and world.clusters[at].table.revision != seen
        if is_dropped or world.changes == self.bounds.changes:
            return world, None
        changed = self.handle(world, at, event)[0]
        return changed._replace(changes=world.changes + (changed != world)), None

    def granted(self, world: World, at: int, grant: events.Granted, revision: int) -> Result:
        world, action = self.handle(world, at, grant)
        if action is not RoleAction.CATCH_UP or world.clusters[at].table.revision != revision:
            return world, None
        return world, Message("event", at, (events.CaughtUp(grant, 1000 * world.changes),))


# Invariant: without a promotion, at most one cluster accepts writes. Once faults stop, exactly one
# does, and the others catch up.


def violation_in(world: World) -> str:
    """Return what must never happen, if a world has it."""
    leaders = [cluster.role.identity for cluster in world.clusters if cluster.role.leads]
    writers = [cluster.table for cluster in world.clusters if cluster.table.is_writable]
    if len(set(leaders)) < len(leaders):
        return "two leaders of one epoch"
    if world.promotions:
        return ""
    if len(writers) > 1:
        return "two clusters accept writes"
    if any(cluster.role.cause is RoleCause.PROMOTION for cluster in world.clusters):
        return "a cluster has stepped down without a promotion"
    if writers and writers[0].floor < max(c.table.revision for c in world.clusters) - 1:
        return "a write was lost"
    floors = [cluster.table.floor for cluster in world.clusters if cluster.table.floor]
    return "a write was lost" if len(set(floors)) < len(floors) else ""


def is_healthy(world: World) -> bool:
    """Return whether one cluster accepts writes, and the others follow it and have all of them."""
    leader, *others = {world.leader_of(at) for at in range(len(NAMES))}
    if others or leader is None:
        return False
    revision = world.clusters[leader].table.revision
    return all(
        cluster.role.is_settled and cluster.table[:2] == (at == leader, revision)
        for at, cluster in enumerate(world.clusters)
    )
