"""Brings each group's membership in line with the catalogue, one safe step at a time.

Every node reconciles the groups that it leads. The catalogue's leader also updates the membership
record: it stores what nodes announce about themselves, and drops nodes that have left all groups.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial, reduce
from itertools import islice
from operator import and_

from regatta.base import limits
from regatta.base.errors import (
    Aborted,
    FailedPrecondition,
    Outcome,
    Reason,
    RegattaError,
    Unavailable,
)
from regatta.cluster.members import member_changes
from regatta.cluster.members.balance import Balance
from regatta.cluster.members.members_record import Record, find, read, replace_command
from regatta.cluster.members.steps import (
    DesiredMembers,
    Step,
    desired_members,
    next_step,
    next_step_down,
)
from regatta.cluster.replica.driver import Driver
from regatta.cluster.replica.opening import nodes_in
from regatta.cluster.replica.replica import Replica
from regatta.pb.members_pb2 import Member, Members
from regatta.raft import ProposalDropped
from regatta.storage import META_GROUP, ReadSnapshot
from regatta.storage._env import Environment

logger = logging.getLogger("regatta.members")

poll_s, idle_poll_s = 0.1, 1.0  # between checks, with and without pending changes
features_wait_s = 2.0  # for the features of a new or upgraded cluster to be recorded
features_poll_s = 0.005
change_tries_max = 3  # attempts when membership changes conflict
# Each node announces its own.
announced_fields = ("client_url", "name", "features", "version", "etcd_url", "etcd_table")


class Reconciler:
    """Keeps the membership of all groups equal to the cluster's membership."""

    def __init__(
        self,
        driver: Driver,
        data: Environment,
        catalogue: Replica,
        own: Member,
        feature: int,
        connect: Callable[[Record], Sequence[int]],
        on_removed: Callable[[str], None],
        on_failure: Callable[[str], None],
    ) -> None:
        """*own* describes this node. Only versions with *feature* support the membership record.

        *connect* is called with each new record in *data*. It returns the member ids, which may
        come from a peer's newer record. *on_removed* is called when this node has been removed,
        and *on_failure* when it must be restarted.
        """
        self.own = own
        self.record = Record()
        self._driver, self._data, self._catalogue = driver, data, catalogue
        self._feature = feature
        self._connect, self._on_removed, self._on_failure = connect, on_removed, on_failure
        self._released = asyncio.Event()  # set when this node is leaving and must stop serving
        self._announced: dict[int, Member] = {own.id: own}
        # Groups whose members may differ from the record, with what each is waiting for (known only
        # for groups that this node leads).
        self._unreconciled: dict[Replica, str] = {}
        self._proposed: dict[Replica, int] = {}  # log index of each group's last proposed change
        self._balance = Balance(driver, own.id)
        self._is_stale = False  # the record could not be read
        for replica in driver.handler.replicas:
            self.add(replica)
        self.reload()
        self._task = asyncio.create_task(self._run())

    async def close(self) -> None:
        """Stop."""
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)

    async def serve(self) -> None:
        """Announce that this node serves clients. Return when it is leaving and must stop serving.

        Its groups remove it only after `end_service`, so that its open requests can finish.
        """
        self._driver.conditions.own.serves = True
        await self._released.wait()

    async def wait_for_features(self) -> None:
        """Wait, up to a time limit, until the record has the features that all members announce.

        A new or upgraded cluster would otherwise refuse the first requests that need them.
        """
        with suppress(TimeoutError):
            async with asyncio.timeout(features_wait_s):
                while self._announced_features() & ~self.record.members.features:
                    if self._catalogue.leads:
                        with suppress(RegattaError):
                            await self._replace(self._updated_record())
                    await asyncio.sleep(features_poll_s)

    def _announced_features(self) -> int:
        """Return the features that all members are known to support."""
        known = (self._announced.get(member.id, member).features for member in self.members)
        return reduce(and_, known, self.own.features)

    def end_service(self) -> None:
        """Announce that this node no longer serves clients."""
        self._driver.conditions.own.serves = False

    # State.

    @property
    def members(self) -> Sequence[Member]:
        """All members, with whatever details are known."""
        if self.record.index:
            return self.record.members.members
        voters = self._catalogue.core.conf_state.voters
        return [self._announced.get(node, Member(id=node)) for node in voters]

    def all_have(self, feature: int) -> bool:
        """Return whether all members support *feature*. If so, nodes without it cannot join."""
        return bool(self.record.members.features & feature)

    @property
    def is_leaving(self) -> bool:
        """Whether this node is leaving the cluster."""
        return self.own.id in self._leaving()

    def is_reachable(self, node: int) -> bool:
        """Return whether a node is reachable from this node."""
        return node == self.own.id or self._driver.is_reachable(node)

    def obstacle(self, node: int) -> str:
        """Return a short reason why a node cannot lead now, or "" if it can."""
        return self._driver.conditions.obstacle(node)

    @property
    def write_problem(self) -> str:
        """Why clients should write through another node; empty if no other node is better."""
        others_can = any(not self.obstacle(node) for node in self._driver.other_nodes)
        return self._driver.write_problem if others_can else ""

    @property
    def age_s(self) -> float:
        """The maximum data age of this node's most stale table. Thread-safe."""
        return self._driver.age_s

    def unfinished(self, node: int) -> list[Replica]:
        """Return the groups that have yet to add or remove *node*. Thread-safe."""
        if not self.record.index:
            return []
        desired = desired_members(self.record.members)
        return [
            replica
            for replica in list(self._unreconciled)
            if not (replica.is_deleted or desired.is_met_for(node, replica.core.conf_state))
        ]

    def waits_for(self, replicas: Sequence[Replica]) -> str:
        """Return the first known reason why one of *replicas* is waiting."""
        return next(filter(None, (self._unreconciled.get(replica, "") for replica in replicas)), "")

    # Updates.

    def announce(self, member: Member) -> None:
        """Record a peer's announcement and refresh connections: it may have sent newer members."""
        self._announced[member.id] = member
        self.connect_members()

    def add(self, replica: Replica) -> None:
        """Schedule a membership check for a group that is new, or whose members have changed.

        A step can take effect long after its change was cancelled, and must then be undone.
        """
        replica.on_members = self.add
        self._unreconciled.setdefault(replica, "")

    def reload(self) -> None:
        """Reload the stored membership record."""
        try:
            with ReadSnapshot(self._data) as snapshot:
                self.record = read(snapshot.members())
        except RegattaError as error:  # all reader slots may be in use
            logger.warning("cannot read the membership record: %s", error)
            self._is_stale = True
            return
        self._is_stale = False
        if self.own.id in self.record.members.removed:
            self._on_removed("this node was removed from the cluster")
            return
        self.connect_members()
        own = find(self.record.members, self.own.id)
        self._driver.conditions.is_drained = own is not None and own.is_drained
        if self.record.index:
            self._unreconciled = dict.fromkeys(self._driver.handler.replicas, "")

    def connect_members(self) -> None:
        """Connect to all members, and monitor them."""
        if nodes := self._connect(self.record):
            self._driver.set_nodes(tuple(nodes))

    async def change(self, edit: Callable[[Members], Members]) -> None:
        """Replace the members with the result of *edit*. The groups are reconciled later.

        Raises whatever *edit* raises, FailedPrecondition if a node's version does not support
        membership changes, and Unavailable if there is no leader or every attempt conflicts.
        """
        for _ in range(change_tries_max):
            await self._driver.wait_until_latest(self._catalogue)
            if not self.record.index:
                raise self._no_record_error()
            try:
                await self._replace(edit(self.record.members))
                return
            except Aborted:
                continue
        raise Unavailable(
            "another membership change is in progress: try again",
            reason=Reason.OPERATION_IN_PROGRESS,
            outcome=Outcome.NOT_APPLIED,
        )

    def _no_record_error(self) -> FailedPrecondition:
        for node in self._catalogue.core.conf_state.voters:
            if node not in self._announced:
                return FailedPrecondition(f"node {node} has not connected yet: start it first")
            if not self._announced[node].features & self._feature:
                return FailedPrecondition(
                    f"node {node} does not support membership changes: upgrade it first",
                    reason=Reason.UPGRADE_REQUIRED,
                )
        return FailedPrecondition(
            "the cluster is still starting: try again in a moment", reason=Reason.NODE_STARTING
        )

    async def _replace(self, members: Members) -> None:
        if members != self.record.members:
            command = replace_command(self.record, members)
            await self._driver.propose(self._catalogue, command, work_us=0, adds_data=False)

    # Reconciliation.

    async def _run(self) -> None:
        while True:
            is_busy = bool(self._unreconciled) or not self.record.index
            await asyncio.sleep(poll_s if is_busy else idle_poll_s)
            try:
                if self._is_stale:
                    self.reload()
                self._check_own_service()
                self._reconcile_groups()
                self._balance.rebalance(
                    [member.id for member in self.members if member.role == Member.VOTER]
                )
                if self._catalogue.leads and not self._catalogue.failure:
                    await self._replace(self._updated_record())
            except RegattaError as error:
                logger.debug("membership update postponed: %s", error)
            except Exception:
                logger.exception("membership reconciliation failed")

    def _check_own_service(self) -> None:
        """Stop serving clients once the groups are ready to remove this node.

        If the removal is cancelled after that, the node must restart.
        """
        own = find(self.record.members, self.own.id)
        if own is None:
            return
        if own.role == Member.LEAVING and self._driver.conditions.is_released:
            self._released.set()
        elif own.role != Member.LEAVING and self._released.is_set():
            self._released.clear()
            self._on_failure("its removal was cancelled after it stopped serving: restart it")

    def _leaving(self) -> set[int]:
        members = self.record.members.members
        return {member.id for member in members if member.role == Member.LEAVING}

    def _reconcile_groups(self) -> None:
        """Take the next reconciliation step in a limited number of groups."""
        if not self.record.index:
            return
        releases = self._driver.conditions.own.releases
        releases[:] = self._leaving().intersection(releases)
        for replica in list(islice(self._unreconciled, limits.slice_groups_max)):
            # Move the group to the end first, so that it stays listed if the step fails.
            self._unreconciled[replica] = self._unreconciled.pop(replica)
            staying = self._still_in_tables() if replica.id == META_GROUP else ()
            desired = desired_members(self.record.members).keeping(staying, replica.core.conf_state)
            if replica.is_deleted or (desired.is_met(replica.core.conf_state) and not staying):
                del self._unreconciled[replica]
                self._proposed.pop(replica, None)
            else:
                self._unreconciled[replica] = self._reconcile(replica, desired)

    def _still_in_tables(self) -> set[int]:
        """Return leaving nodes that are still members of tables: they leave the catalogue last."""
        leaving = self._leaving()
        return {
            node
            for node in leaving
            if any(
                is_in(node, replica) for replica in self._unreconciled if replica.id != META_GROUP
            )
        }

    def _reconcile(self, replica: Replica, desired: DesiredMembers) -> str:
        """Take a step if this node leads the group. Return what the group is waiting for."""
        core = replica.core
        if not replica.leads or replica.failure or core.lead_transferee:
            return ""
        if core.applied < self._proposed.get(replica, 0):
            return ""
        can_vote = partial(self._can_vote, replica)
        choose = next_step
        if replica is self._catalogue and self.is_leaving:
            # A table that removes this node need not tell it, so it cannot know who has left.
            choose, desired = next_step_down, desired_members(self.record.members)
        step = choose(self.own.id, core.conf_state, desired, can_vote, self.is_reachable)
        if step.hands_over:
            self._driver.transfer(replica, avoid=self._leaving())
        elif serving := [node for node in step.dropped if self._driver.conditions.serves(node)]:
            if serving[0] in core.conf_state.voters and not self._has_remaining_service():
                return "a remaining node to serve clients"
            self._release(serving)
            return f"node {serving[0]} to finish its requests"
        elif step.change is not None:
            self._propose_step(replica, step)
        return step.waits_for

    def _has_remaining_service(self) -> bool:
        """Return whether clients can use a member that is not leaving."""
        conditions = self._driver.conditions
        return any(
            conditions.own.serves if member.id == self.own.id else conditions.serves(member.id)
            for member in self.members
            if member.role != Member.LEAVING
        )

    def _release(self, nodes: list[int]) -> None:
        """Ask leaving nodes to stop serving clients."""
        releases = self._driver.conditions.own.releases
        releases.extend(node for node in nodes if node not in releases)

    def _propose_step(self, replica: Replica, step: Step) -> None:
        assert step.change is not None
        try:
            replica.core.propose_conf_change(step.change)
        except ProposalDropped:
            return
        self._proposed[replica] = replica.core.last_index
        self._driver.schedule(replica)

    def _can_vote(self, replica: Replica, node: int) -> bool:
        """Return whether a learner has nearly caught up, and its directory id is recorded."""
        member = find(self.record.members, node)
        progress = replica.core.status().progress.get(node)
        return bool(
            self.is_reachable(node)
            and member is not None
            and member.directory_id
            and progress is not None
            and progress.match
            and progress.match + limits.promotion_lag_entries_max >= replica.core.committed
        )

    def _updated_record(self) -> Members:
        """Return the record with announcements applied and fully removed nodes dropped."""
        members = member_changes.copy_of(self.record.members)
        if not self.record.index:
            voters = self._catalogue.core.conf_state.voters
            if not all(self._supports_record(node) for node in voters):
                return members
            members.members.extend(Member(id=node) for node in voters)
        gone = [member for member in members.members if self._has_left(member)]
        for member in gone:
            members.members.remove(member)
            members.removed.append(member.id)
            logger.info("node %d has left the cluster", member.id)
        for member in members.members:
            update_member(member, self._announced.get(member.id))
        shared = ~0
        for member in members.members:
            shared &= member.features
        members.features |= shared & (1 << 64) - 1
        return members

    def _supports_record(self, node: int) -> bool:
        return node in self._announced and bool(self._announced[node].features & self._feature)

    def _has_left(self, member: Member) -> bool:
        """Return whether a leaving member is in no group; false while a group awaits a snapshot."""
        return member.role == Member.LEAVING and not any(
            is_in(member.id, replica) or not replica.has_members
            for replica in [self._catalogue, *self._unreconciled]
        )


def is_in(node: int, replica: Replica) -> bool:
    """Return whether a node is a member of a group."""
    return node in nodes_in(replica.core.conf_state)


def update_member(member: Member, announced: Member | None) -> None:
    """Copy a node's announced details into its member record.

    An invalid address is ignored, because all nodes connect to the recorded addresses.
    """
    if announced is None:
        return
    if member_changes.is_address(announced.address):
        member.address = announced.address
    for name in announced_fields:
        setattr(member, name, getattr(announced, name))
    member.directory_id = member.directory_id or announced.directory_id
