"""Ticks the groups that have peers. Idle groups sleep and get no ticks.

A group needs no heartbeats while all members have the same log and nothing is pending. Its leader
announces that once, and sends no more. Instead, nodes send each other one keepalive for all groups.
A write, a read, a message or the failure of its leader wakes a sleeping group.
"""

import math
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import islice

from regatta.base import limits
from regatta.base.errors import Reason, Unavailable
from regatta.base.printable import listed
from regatta.cluster.replica.cluster_config import ClusterConfig
from regatta.cluster.replica.cluster_time import ClusterTime
from regatta.cluster.replica.conditions import Conditions
from regatta.cluster.replica.elections import Elections
from regatta.cluster.replica.leadership_transfer import LeadershipTransfer
from regatta.cluster.replica.ready import ReadyHandler
from regatta.cluster.replica.replica import Replica
from regatta.cluster.replica.staleness import Staleness
from regatta.raft import Message, MessageType
from regatta.storage import META_GROUP

NODES = 0  # the group id of messages between nodes
sleep = b"sleep"  # the context of a leader's last heartbeat
keepalives_per_timeout = 5  # sent by each node in an election timeout
elections_awaited = 3  # election timeouts without a leader before requests fail
behind_reported_max = 1000  # groups that one keepalive lists as not ready to lead
given_up_at_once = 10  # groups handed over per tick by a node without a majority
ticked_at_once = 64  # if more groups are awake, each gets several ticks at a time


class GroupClock:
    """The clock of a group that is awake."""

    __slots__ = ("last_index", "now", "since", "tick")

    def __init__(self, last_index: int, now: int, tick: int) -> None:
        self.last_index, self.since = last_index, now  # `since`: when the group became idle
        self.now, self.tick = now, tick  # both Ticker clocks at the group's last tick


class Ticker:
    """Ticks the replicas of a node, and tracks which other nodes are reachable."""

    def __init__(
        self,
        handler: ReadyHandler,
        node: int,
        cluster: ClusterConfig,
        transferred_bytes: Callable[[], tuple[int, int]],
        cluster_time: ClusterTime,
    ) -> None:
        """*transferred_bytes* returns the received and total bytes of incoming snapshots."""
        self._time = cluster_time
        self._transferred_bytes = transferred_bytes
        self._handler, self._send = handler, handler.commit_notifier.send
        self._node, self._cluster = node, cluster
        self.others: list[int] = []
        # All elapsed ticks, and the ticks in which this node was reading its peers' messages.
        self._now = self._tick = 0
        self.keepalive_ticks = max(1, cluster.election_ticks // keepalives_per_timeout)
        self._keepalive_sent = 0  # the tick of the last keepalive
        self._last_heard: dict[int, int] = {}  # the tick of each other node's last message
        self._down: set[int] = set()  # nodes that are down
        self._up: set[int] = set()  # nodes that are up
        self.noted_alive: set[int] = set()  # nodes for which `note_alive` would change nothing
        self._to_hand_over: list[Replica] = []  # groups to hand over, last one first
        self.conditions = Conditions(node, self.is_reachable)
        self.leadership_transfer = LeadershipTransfer(node, self.conditions)
        self._broken: dict[Replica, None] = {}
        self._staleness = Staleness()
        self.elections = Elections(handler, node, self.conditions)
        self._awake: dict[Replica, GroupClock] = {}  # in the order of their next ticks
        self._asleep: dict[Replica, int] = {}  # with each group's leader
        self._leaderless: dict[Replica, int] = {}  # with the tick at which the leader was lost
        self._lost_leaders: dict[Replica, int] = {}  # of groups in which this node cannot campaign
        self.set_nodes(cluster.nodes)

    def set_nodes(self, nodes: Iterable[int]) -> None:
        """Set the nodes of the cluster."""
        before, self.others = self.others, [other for other in nodes if other != self._node]
        for node in set(before).difference(self.others):
            self._replace_leader(node)  # it is no longer monitored, so its groups would sleep on
        self._last_heard = {node: self._last_heard.get(node, self._tick) for node in self.others}
        self._down.intersection_update(self.others)
        self._up.intersection_update(self.others)
        self.noted_alive.clear()
        self.conditions.set_nodes(self.others)

    def tick(self, passed: int, heard: int) -> None:
        """Advance the clock by *passed* ticks; in *heard* of them this node has read its input.

        Only *heard* counts towards peer timeouts. It is less than *passed* if this node is busy.
        """
        self._now += passed
        self._tick += heard
        self.noted_alive.clear()
        for replica in self._handler.woken:
            self._wake(replica)
        self._handler.woken.clear()
        if self._now >= self._keepalive_sent + self.keepalive_ticks:
            self._keepalive_sent = self._now
            self.send_keepalives()
        for node in self.others:
            if node not in self._down and not self.is_reachable(node):
                self.on_down(node)
        self._give_up_leading()
        self._pass_time(passed)
        if self._up:  # a node cannot win an election without peers
            self.elections.tick(heard)

    def _pass_time(self, count: int) -> None:
        """Tick the groups that are awake, in batches if there are many."""
        turns = min(self.keepalive_ticks, 1 + len(self._awake) // ticked_at_once)
        share = math.ceil(len(self._awake) * count / turns)
        for replica in list(islice(self._awake, share)):
            awake = self._awake.pop(replica)
            if replica.failure:
                self._broken[replica] = None
                self._staleness.update(replica, self._now)
            elif not self._put_to_sleep(replica, awake):
                self._awake[replica] = awake
                self._tick_one(replica, awake)

    def _tick_one(self, replica: Replica, awake: GroupClock) -> None:
        """Tick a group up to the current time."""
        # A group that is waiting for its turn to campaign must not time out on its own.
        heard = 0 if replica in self.elections else self._tick - awake.tick
        tick = partial(replica.core.tick, self._now - awake.now, heard)
        awake.now, awake.tick = self._now, self._tick
        self._handler.attempt(replica, tick)
        if replica.core.has_ready():
            self._handler.schedule(replica)
        self._staleness.update(replica, self._now)
        self._check_leader(replica)

    def _check_leader(self, replica: Replica) -> None:
        """Fail requests that have waited for a leader for several election timeouts."""
        if replica.core.leader:
            self._leaderless.pop(replica, None)
            self._lost_leaders.pop(replica, None)
            return
        passed = self._tick - self._leaderless.setdefault(replica, self._tick)
        if passed > elections_awaited * self._cluster.election_ticks:
            silent = [node for node in self.others if not self.is_reachable(node)]
            cause = (
                f"no response from nodes {listed(silent)}" if silent else "an election is under way"
            )
            error = Unavailable(f"no node leads the table: {cause}", reason=Reason.NO_LEADER)
            self._handler.fail_pending(replica, error)

    def send_keepalives(self) -> None:
        """Send this node's condition and snapshot progress to its peers."""
        received, size = self._transferred_bytes()
        own = self.conditions.own
        own.unheard[:] = [node for node in self.others if not self.is_reachable(node)]
        own.behind[:] = [replica.id for replica in islice(self._behind(), behind_reported_max)]
        own.time_ms = self._time.time_to_report(self.others, leads=self._time_leader == self._node)
        said = own.SerializeToString()
        for node in self.others:
            keepalive = Message(
                MessageType.HEARTBEAT,
                to=node,
                sender=self._node,
                index=received,
                commit=size,
                context=said,
            )
            self._send(NODES, keepalive)

    def on_keepalive(self, message: Message) -> None:
        """Store the condition of another node, and follow its time if it leads the catalogue."""
        time_ms = self.conditions.update(message)
        sender = message.sender
        self._time.hear(sender, time_ms, leads=sender == self._time_leader)

    @property
    def _time_leader(self) -> int:
        """The node whose time the others follow: the catalogue's leader, or 0 if there is none."""
        catalogue = self._handler.by_group.get(META_GROUP)
        return catalogue.core.leader if catalogue is not None else 0

    def _behind(self) -> Iterator[Replica]:
        """Yield the replicas that are not ready to lead: writes would wait for them to catch up."""
        yield from self._broken
        for replica in self._awake:
            lag = replica.core.committed - replica.applied
            if replica.is_held or replica.is_installing or lag > limits.ready_lag_entries_max:
                yield replica

    @property
    def age_s(self) -> float:
        """The maximum data age of this node's most stale group. Thread-safe."""
        return self._staleness.oldest(self._now) * self._cluster.tick_s

    @property
    def silence_s(self) -> float:
        """How long any node that still counts as up may have been writing unnoticed."""
        heard = (tick for node, tick in self._last_heard.items() if node not in self._down)
        return (self._tick - min(heard, default=self._tick) + 1) * self._cluster.tick_s

    @property
    def is_idle(self) -> bool:
        """Whether no group needs a tick."""
        return not (self._awake or self.elections or self._handler.woken)

    def add(self, replica: Replica) -> None:
        """Tick a replica from now on."""
        self._awake[replica] = GroupClock(replica.core.last_index, self._now, self._tick)

    def begin(self, replica: Replica) -> None:
        """Tick a replica that knows no leader, and plan an election."""
        self.add(replica)
        self.elections.add(replica)

    def remove(self, replica: Replica) -> None:
        """Remove a replica whose table was deleted."""
        known = self._awake, self._asleep, self._leaderless, self._lost_leaders, self._broken
        for replicas in known:
            replicas.pop(replica, None)
        self._staleness.remove(replica)

    def _wake(self, replica: Replica) -> None:
        if not replica.is_asleep and self._asleep.pop(replica, None) is not None:
            self.add(replica)

    # Other nodes.

    def note_alive(self, node: int) -> None:
        """Record that a message from *node* has arrived.

        If the node was down, either side may have forgotten who leads the sleeping groups.
        """
        self._last_heard[node] = self._tick
        self._up.add(node)
        self.noted_alive.add(node)
        if node in self._down:
            self._down.discard(node)
            self._notify_leader(node)
            self._ask_lost_leader(node)

    def transferred_bytes(self, node: int) -> tuple[int, int]:
        """Return the received and total bytes of the snapshots that a node is receiving."""
        return (
            self._transferred_bytes()
            if node == self._node
            else self.conditions.transferred_bytes(node)
        )

    def on_down(self, node: int) -> None:
        """Mark *node* as down, and plan elections in the groups that it led."""
        self._down.add(node)
        self._up.discard(node)
        self.noted_alive.discard(node)
        self._replace_leader(node)
        if self._is_isolated:  # groups that are awake come first
            led = [replica for replica in self._handler.replicas if replica.leads]
            self._to_hand_over = sorted(led, key=lambda replica: not replica.is_asleep)

    def _replace_leader(self, node: int) -> None:
        """Plan elections in the groups that *node* leads."""
        lost = [
            replica
            for replica in self._handler.replicas
            if replica.core.leader == node and not replica.failure
        ]
        heard = self._now - self._tick + self._last_heard.get(node, self._tick)
        for replica in lost:
            self._staleness.on_leader_down(replica, heard)
            self._handler.schedule(replica)
            replica.core.forget_leader()
            self.elections.add(replica, node)
            if self._node not in replica.core.conf_state.voters:
                self._lost_leaders[replica] = node

    @property
    def _is_isolated(self) -> bool:
        """Whether this node cannot reach a majority."""
        return 2 * len(self._down) > len(self.others)

    def _give_up_leading(self) -> None:
        """Ask peers to start elections in this node's groups while it cannot reach a majority.

        Peers may still receive its messages, and would otherwise wait a long time. Only a few
        groups are handed over per tick, so few leaders change if the peers are merely busy.
        """
        if not self._is_isolated:
            self._to_hand_over.clear()
        for replica in [self._to_hand_over.pop() for _ in self._to_hand_over[:given_up_at_once]]:
            if node := self.leadership_transfer.successor_without_quorum(replica):
                call = Message(
                    MessageType.TIMEOUT_NOW, to=node, sender=self._node, term=replica.core.term
                )
                self._send(replica.id, call)

    def hand_over(self, *, only_ready: bool = False) -> list[Replica]:
        """Transfer all groups that this node leads, and return them; see LeadershipTransfer."""
        attempt, hand_over = self._handler.attempt, self.leadership_transfer.hand_over
        led = [
            other
            for other in self._handler.replicas
            if other.leads and attempt(other, partial(hand_over, other, only_ready=only_ready))
        ]
        for replica in led:
            self._handler.schedule(replica)
        return led

    def on_connected(self, node: int) -> None:
        """Tell a newly connected node, which may have restarted, which groups this node leads."""
        self._down.discard(node)
        self.note_alive(node)
        self._notify_leader(node)
        self._ask_lost_leader(node)

    def _ask_lost_leader(self, node: int) -> None:
        """Wake the groups that *node* has led, and that no campaign of this node would wake.

        If only its own messages were lost, the leader does not know that it has been forgotten.
        """
        for replica, lost in self._lost_leaders.items():
            if lost == node and not replica.core.leader:
                awake = Message(
                    MessageType.HEARTBEAT_RESP,
                    to=node,
                    sender=self._node,
                    term=replica.core.term,
                    context=sleep,
                )
                self._send(replica.id, awake)

    def _notify_leader(self, node: int) -> None:
        """Tell a node who leads the sleeping groups, and wake those in which it lacks entries."""
        for replica, leader in list(self._asleep.items()):
            if leader != self._node:
                continue
            core = replica.core
            peer = core.status().progress.get(node)
            if peer is None or peer.match != core.last_index:
                self._handler.schedule(replica)
                continue
            self._send_heartbeat(replica, node)
            self._send_sleep_notice(replica, node)

    def is_reachable(self, node: int, elections: int = 1) -> bool:
        """Return whether a message from *node* arrived within *elections* election timeouts."""
        heard = self._last_heard.get(node)
        return heard is not None and self._tick - heard < elections * self._cluster.election_ticks

    # Sleep.

    def _put_to_sleep(self, replica: Replica, awake: GroupClock) -> bool:
        """Put a group to sleep if this node leads it and it has been idle for a while.

        A group that is waiting for its turn to campaign also sleeps, unless a request is waiting.
        """
        core = replica.core
        if not core.leader and replica in self.elections and not is_awaited(replica):
            self._fall_asleep(replica, 0)
            return True
        if not core.leads:
            return False
        last = core.last_index
        if awake.last_index != last or not is_quiet(replica):
            awake.last_index, awake.since = last, self._now
            return False
        if self._now - awake.since < self.keepalive_ticks:
            return False
        peers = [peer for peer in core.status().progress.values() if peer.node != self._node]
        there = [peer for peer in peers if self.is_reachable(peer.node)]
        if 2 * len(there) < len(peers) or any(peer.match != last for peer in there):
            awake.since = self._now
            return False
        for peer in there:
            self._send_sleep_notice(replica, peer.node)
        self._fall_asleep(replica, self._node)
        return True

    def _send_sleep_notice(self, replica: Replica, node: int) -> None:
        """Tell an up-to-date member that the group sleeps."""
        self._send_heartbeat(replica, node, index=replica.core.last_index, context=sleep)

    def _send_heartbeat(
        self, replica: Replica, node: int, index: int = 0, context: bytes = b""
    ) -> None:
        """Tell an up-to-date member who leads the group."""
        core = replica.core
        heartbeat = Message(
            MessageType.HEARTBEAT,
            to=node,
            sender=self._node,
            term=core.term,
            index=index,
            commit=core.last_index,
            context=context,
        )
        self._send(replica.id, heartbeat)

    def on_sleep_notice(self, replica: Replica, message: Message) -> bool:
        """Put an idle group to sleep on its leader's notice; return whether it sleeps."""
        core = replica.core
        if (
            core.term != message.term
            or core.leader != message.sender
            or core.last_index != message.index
            or not is_quiet(replica)
        ):
            return False
        self._fall_asleep(replica, message.sender)
        return True

    def _fall_asleep(self, replica: Replica, leader: int) -> None:
        self._awake.pop(replica, None)
        self._asleep[replica] = leader
        replica.is_asleep = True
        self._staleness.update(replica, self._now)


def is_quiet(replica: Replica) -> bool:
    """Return whether a replica has applied its whole log and no request is waiting."""
    core = replica.core
    return (
        core.last_index == core.committed == replica.applied
        and not is_awaited(replica)
        and not (core.lead_transferee or core.is_confirming)
    )


def is_awaited(replica: Replica) -> bool:
    """Return whether a request is waiting for a replica."""
    return bool(
        replica.proposed
        or replica.pending
        or replica.in_doubt
        or replica.forwarded
        or replica.reads
    )
