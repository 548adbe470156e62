"""The leader's side of a switchover: checks the successor, and grants it the writes."""

from collections.abc import Sequence

from regatta.base import clock, limits
from regatta.base.errors import (
    NO_SWITCHOVERS,
    Aborted,
    FailedPrecondition,
    InvalidArgument,
    PermissionDenied,
    Reason,
    RegattaError,
    Unauthenticated,
    Unimplemented,
)
from regatta.base.printable import printable, table_name
from regatta.pb.following_pb2 import HandOverRequest, HandOverResponse
from regatta.pb.members_pb2 import SWITCHOVERS
from regatta.replication.follower_node import Follower
from regatta.replication.forwarding import denied_at_leader
from regatta.replication.roles.events import HandOverRequested, SuccessorChecked
from regatta.replication.roles.machine import RoleAction
from regatta.replication.roles.settling import latest_states
from regatta.tables.engine import Engine
from regatta.tables.history.epochs import first_id

UNCHANGED = "nothing was changed"
NOT_FOLLOWED = "is not followed by the successor: check its --replication.tables and permissions"
HAS_TOPIC = "is filled from Kafka: restart the leader's nodes without its topic first"
OVERTAKEN = "another switchover or a promotion has come first"
LEADER_TOO_OLD = "the leader cluster, or one in between, cannot switch over: upgrade it"


class HandOvers:
    """Responds to successors. Use it only on the event loop's thread."""

    def __init__(self, engine: Engine, follower: Follower) -> None:
        self._engine, self._follower, self._roles = engine, follower, follower.roles

    async def hand_over(self, request: HandOverRequest, left_s: float) -> HandOverResponse:
        """Make this cluster follow the successor, or pass the request on. Raises RegattaError."""
        check_addresses(request.addresses)
        await self._roles.complete()
        begun_s = clock.monotonic()
        event = HandOverRequested(request.cluster, request.resumes)
        while (action := await self._roles.handle(event)) is RoleAction.CHECK_SUCCESSOR:
            version = self._engine.tables.version()  # a new table must be checked, too
            checked = await self._check(request)
            begun_s = clock.monotonic()
            await self._roles.handle(checked, within=version)
            if not self._roles.role.leads:
                break
        if action is RoleAction.RELAY:
            return await ask_leader(self._follower, request, 0.9 * left_s)
        if action is RoleAction.DECLINE:
            return HandOverResponse()
        response = await self._grant(request.cluster)
        response.paused_ms = round((clock.monotonic() - begun_s) * 1000)
        return response

    async def _check(self, request: HandOverRequest) -> SuccessorChecked:
        """Raise FailedPrecondition unless the caller can succeed this cluster."""
        engine, role = self._engine, self._roles.role
        engine.peers.require(
            SWITCHOVERS, f"{UNCHANGED}: in cluster {self._follower.name}, {NO_SWITCHOVERS}"
        )
        addresses = await self._reachable(request)
        nodes = [self._roles.node_state(), *await engine.peers.states_of_others()]
        await engine.tables.refresh()
        if self._roles.role is role:
            self._check_topics({name for node in nodes for name in node.topic_tables})
            self._check_tables(set(request.tables))
            if engine.tables.hidden:  # none may appear after the last check
                await self._roles.discard_hidden_tables()
                self._check_tables(set(request.tables))
        return SuccessorChecked(role.generation, request.cluster, tuple(addresses), first_id())

    def _check_topics(self, tables: set[bytes]) -> None:
        """Raise FailedPrecondition unless the *tables* of the nodes' Kafka topics are local."""
        # Also before a topic's first record, which would create a local table in a follower.
        if moving := tables - self._roles.local_names:
            raise FailedPrecondition(f"{UNCHANGED}: table {table_name(min(moving))} {HAS_TOPIC}")

    def _check_tables(self, followed: set[bytes]) -> None:
        """Raise FailedPrecondition unless all tables can move to a cluster that has *followed*."""
        flags = self._roles.flags
        for table in self._engine.tables.stored_states():
            name, problem, reason = table_name(table.name), "", None
            if table.name in flags.listed or table.name in self._roles.local_names:
                if table.name in followed:
                    raise FailedPrecondition(
                        f"{UNCHANGED}: the followers would lose table {name}, which stays in "
                        f"cluster {self._follower.name}: remove it from --replication.local-tables "
                        "there, or keep the successor from following it"
                    )
            elif table.name in self._engine.tables.damaged:
                problem = "is damaged in the leader cluster"
            elif table.meta.upstream is not None:
                problem = "does not accept writes in the leader cluster: promote that cluster again"
            elif table.name not in followed and not table.closed_index:
                problem, reason = NOT_FOLLOWED, Reason.SUCCESSOR_NOT_READY
            if problem:
                raise FailedPrecondition(f"{UNCHANGED}: table {name} {problem}", reason=reason)

    async def _reachable(self, request: HandOverRequest) -> list[str]:
        """Return the successor's addresses, one that responds first. Raises FailedPrecondition."""
        problem = "the successor has no address"
        for address in request.addresses:
            problem = await self._probe(address, request.cluster)
            if not problem:
                return sorted(request.addresses, key=lambda candidate: candidate != address)
        raise FailedPrecondition(
            f"{UNCHANGED}: cluster {self._follower.name} could not follow its successor: "
            f"{problem}. Check its --replication.* credentials, and the successor's "
            "--api.advertise-address"
        )

    async def _probe(self, address: str, successor: bytes) -> str:
        """Return why this node cannot follow the successor at an address, or an empty string."""
        try:
            link = self._follower.link.to(address)
            try:
                found = await link.identify()
            finally:
                await link.close()
        except RegattaError as error:
            return f"{printable(address)}: {error}"
        if found.cluster != successor:
            return f"{printable(address)} belongs to another cluster"
        if not (found.may_read and found.may_write):
            return "its subject there needs read and write permission on all tables"
        return ""

    async def _grant(self, successor: bytes) -> HandOverResponse:
        """Return the final positions. Raises Aborted unless the writes belong to *successor*."""
        engine, roles = self._engine, self._roles
        while await roles.handle(HandOverRequested(successor, resumes=True)) is RoleAction.GRANT:
            role, tables = roles.role, await latest_states(engine, list(engine.tables.groups()))
            await engine.tables.refresh()
            if roles.role is not role:  # a promotion may have changed some of the tables
                continue
            origin, number = role.generation
            response = HandOverResponse(origin=origin, generation=number, name=self._follower.name)
            for table in tables:
                if (upstream := table.meta.upstream) is not None:
                    response.positions.add(
                        table=table.name,
                        incarnation=table.incarnation,
                        revision=upstream.revision,
                        options=table.meta.options._asdict(),
                    )
            with engine.snapshot() as snapshot:
                response.revision_floor = snapshot.counters()[1]
            lost = engine.status.lost_revisions
            response.lost_start, response.lost_end = lost.start, lost.end
            return response
        raise Aborted(OVERTAKEN, reason=Reason.ROLE_CHANGED)


async def ask_leader(
    follower: Follower, request: HandOverRequest, timeout_s: float
) -> HandOverResponse:
    """Send a request towards the cluster that accepts writes. Raises RegattaError."""
    await follower.wait_until_connected(limits.leader_wait_s)
    try:
        return await follower.link.hand_over(request, timeout_s)
    except Unimplemented:
        text = f"{UNCHANGED}: {LEADER_TOO_OLD}"
        raise FailedPrecondition(text, reason=Reason.UPGRADE_REQUIRED) from None
    except (PermissionDenied, Unauthenticated) as error:
        text = denied_at_leader(follower, str(error))
        raise PermissionDenied(text, reason=Reason.FOLLOWER_DENIED) from None


def check_addresses(addresses: Sequence[str]) -> None:
    """Raise InvalidArgument for too many addresses, or for one that is too long."""
    if len(addresses) > limits.successor_addresses_max:
        raise InvalidArgument(f"addresses: at most {limits.successor_addresses_max} are allowed")
    if any(len(candidate) > limits.address_characters_max for candidate in addresses):
        raise InvalidArgument(
            f"addresses: each may have {limits.address_characters_max} characters"
        )
