"""Simulated machines, clocks, nodes and Raft groups, reduced to the guarantees that they give."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from typing import TYPE_CHECKING, Any

from regatta.base.errors import Unavailable
from regatta.cluster.replica import cluster_time
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.expiry import decisions, deletion, heartbeat_file
from regatta.tables.expiry.outages import Outage
from tests.unit.tables.expiry.pairs import Due, Pairs

if TYPE_CHECKING:
    from tests.unit.tables.expiry.simulation import Simulation

EPOCH_MS = 1_800_000_000_000
GROUP = 10001
keepalive_ms = 200
election_ms = 1000  # time without a leader before an election may start
job_timeout_ms = 60_000

Done = Callable[[int | Exception], None]  # receives the number that a command returns, or an error


class MachineClock:
    """A machine's clocks as a process reads them, and the cluster time."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self.offset_ms, self.is_set = 0, False

    @property
    def steady_ms(self) -> int:
        node = self._node
        return int((node.simulation.now - node.boot_ms) * (1 + node.drift))

    @property
    def machine_ms(self) -> int:
        return EPOCH_MS + self._node.simulation.now + self._node.clock_error_ms

    @property
    def time_ms(self) -> int:
        return self.steady_ms + self.offset_ms


class File(heartbeat_file.AliveFile):
    """The node's heartbeat file, which survives a restart."""

    def __init__(self, node: Node) -> None:
        self._node, self._noted_ms = node, -1

    def read(self) -> tuple[heartbeat_file.Alive | None, bool]:
        alive, boot_ms = self._node.file
        return alive, boot_ms == self._node.boot_ms

    def write(self, alive: heartbeat_file.Alive) -> None:
        self._node.file = alive, self._node.boot_ms


class Waiting:
    """An awaitable for jobs. *begin* is called with a callback that receives the result."""

    def __init__(self, begin: Callable[[Done], None]) -> None:
        self.begin = begin

    def __await__(self) -> Generator[Waiting, Any, Any]:
        return (yield self)


class Log:
    """The simulated table, as a node's expiry jobs see it."""

    def __init__(self, node: Node) -> None:
        self._node, self._group = node, node.simulation.table

    @property
    def leads(self) -> bool:
        return self._group.known[self._node.id] == self._node.id

    async def confirm(self) -> None:
        await Waiting(lambda done: self._group.ask(self._node, None, done))

    def due(self, until_ms: int) -> Due:
        return [one for one in self._node.pairs().due() if one[0] <= until_ms][:2]

    def steps(self, outage: Outage) -> Iterator[Due]:
        due = [one for one in self._node.pairs().due() if outage.begin_ms <= one[0]]
        due = [one for one in due if one[0] <= outage.last_ms]
        yield from (due[begin : begin + 2] for begin in range(0, len(due), 2))

    async def propose(self, *commands: Command) -> None:
        (command,) = commands  # only leases take several
        await Waiting(lambda done: self._group.ask(self._node, command, done))


class Node:
    """A node and its machine."""

    def __init__(self, simulation: Simulation, number: int) -> None:
        self.simulation, self.id = simulation, number
        self.drift = simulation.random.uniform(-200e-6, 200e-6)
        self.clock_error_ms = simulation.random.randint(-50, 50)
        self.boot_ms = -simulation.random.randint(10_000, 10**9)
        self.file: tuple[heartbeat_file.Alive | None, int] = None, 0
        self.is_running = self.is_paused = False
        self.life = 0  # incremented at each start of the process
        self.missed: list[Callable[[], None]] = []  # actions deferred until the end of a pause
        self.look_ms = simulation.random.choice([0, 0, 0, 2500])  # check interval with many tables
        self._pairs, self._applied = Pairs(), 0

    @property
    def is_up(self) -> bool:
        return self.is_running and not self.is_paused

    def after(self, delay_ms: float, action: Callable[[], None]) -> None:
        """Schedule an action in this process. A pause defers it; a stop drops it."""
        life = self.life

        def act() -> None:
            if self.life == life and self.is_running:
                if self.is_paused:
                    self.missed.append(act)
                else:
                    action()

        self.simulation.after(delay_ms, act)

    def start(self) -> None:
        """Start the process, as the engine does."""
        self.is_running, self.is_paused, self.life = True, False, self.life + 1
        for group in self.simulation.groups:
            group.known[self.id] = 0
        self.missed.clear()
        self.clock = MachineClock(self)
        self.time = cluster_time.ClusterTime(self.clock)
        self._file = File(self)
        alive, is_same_boot = self._file.read()
        if alive is not None and is_same_boot:
            self.time.go_on(alive.offset_ms, alive.steady_ms)
        is_new = alive is None and not self._pairs.expiries
        self.decisions = decisions.Decisions(None if is_new else alive.time_ms if alive else 0)
        self._next_look_ms = 0
        self._reported_ms: dict[int, int] = {}  # by node: up to when it has compensated for outages
        if self.simulation.is_alone:
            self.pairs()  # a single node applies its log at startup
        self.after(self.simulation.random.randint(1, 250), self._beat)
        if not self.simulation.is_alone:
            self.after(self.simulation.random.randint(1, keepalive_ms), self._keepalive)
        if not self.simulation.is_stepping:
            self.simulation.step()

    def stop(self) -> None:
        """Stop the process, as a crash does."""
        self.is_running = False

    def resume(self) -> None:
        """End a pause, and run the actions that it deferred."""
        self.is_paused = False
        for act in self.missed:
            self.simulation.after(0, act)
        self.missed = []

    def pairs(self) -> Pairs:
        """Return the table as this node has applied it."""
        table = self.simulation.table
        while self._applied < table.stored[self.id]:
            self._pairs.apply(table.log[self._applied])
            self._applied += 1
        return self._pairs

    # Cluster time.

    def _keepalive(self) -> None:
        self.after(keepalive_ms, self._keepalive)
        simulation = self.simulation
        others = [node for node in simulation.nodes.values() if node is not self]
        leads = simulation.catalogue.known[self.id] == self.id
        time_ms = self.time.time_to_report([node.id for node in others], leads=leads)
        for node in others:
            if node.is_running and simulation.connected(self, node):
                delay_ms = simulation.delay_ms()
                if delay_ms is not None:
                    node.hear(self.id, time_ms, self.decisions.led_made_up_ms, delay_ms)

    def hear(self, sender: int, time_ms: int, made_up_ms: int, delay_ms: int) -> None:
        """Receive a keepalive after a delay."""

        def take(early_ms: int = 0) -> None:
            leads = self.simulation.catalogue.known[self.id] == sender
            self.time.hear(sender, time_ms and time_ms - early_ms, leads=leads)
            self._reported_ms[sender] = made_up_ms

        if delay_ms < 100 and self.is_up:
            take(delay_ms)  # saves an event
        else:
            self.after(delay_ms, take)

    # A model of regatta.tables.expiry.Expirer.

    def _beat(self) -> None:
        self.after(decisions.beat_ms + self.simulation.random.randint(0, 10), self._beat)
        if self.simulation.is_alone:
            self.time.lead()
        if not self.clock.is_set:
            return
        now_ms = self.clock.time_ms
        self.decisions.beat(now_ms)
        if self.simulation.now >= self._next_look_ms:
            self._next_look_ms = self.simulation.now + self.look_ms
            self._look(now_ms)

    def _look(self, now_ms: int) -> None:
        simulation, table = self.simulation, self.simulation.table
        first_ms = self.pairs().first_ms
        found = {GROUP: decisions.Expiries(first_ms, table.known[self.id])} if first_ms else {}
        reachable = [node.id for node in simulation.nodes.values() if self.reaches(node)]
        facts = decisions.ClusterView(
            *(self.id, reachable, len(simulation.nodes)),
            *(self.time.ahead_ms, self.time.is_sure, self._reported_ms),
        )
        jobs = self.decisions.look(now_ms, facts, found)
        clock = self.clock
        alive = heartbeat_file.Alive(self.decisions.alive_ms, clock.offset_ms, clock.steady_ms)
        self._file.note(alive)
        for job in jobs:
            simulation.begun(self, job)
            self.after(simulation.random.randint(0, 3), lambda job=job: self._do(job))

    def reaches(self, node: Node) -> bool:
        """Return whether a message from *node* has arrived recently."""
        return node is self or self.simulation.seen(self, node)

    def _do(self, job: decisions.ExpiryJob) -> None:
        work = deletion.expire(Log(self), self.decisions, job)
        life = self.life

        def step(result: int | Exception) -> None:
            try:
                is_error = isinstance(result, Exception)
                waiting = work.throw(result) if is_error else work.send(None)
            except StopIteration as end:
                self.decisions.end(job, is_done=end.value)
            except (Unavailable, TimeoutError):
                self.decisions.end(job, is_done=False)
            else:
                wait(waiting)

        def wait(waiting: Waiting) -> None:
            is_over = False

            def go_on(result: int | Exception) -> None:
                nonlocal is_over
                if not is_over and self.life == life:
                    is_over = True
                    step(result)

            waiting.begin(go_on)
            self.after(job_timeout_ms, lambda: go_on(TimeoutError()))

        step(0)


class Request:
    """A pending proposal, or, without a command, a request to confirm the leader."""

    def __init__(self, node: Node, command: Command | None, done: Done) -> None:
        self.node, self.life, self.command, self.done = node, node.life, command, done


class Group:
    """A model of a Raft group: only the leader appends entries, and committed entries are durable.

    Each node knows a leader, which may be outdated. Commands without a majority stay pending, and
    may be committed later, even if their sender is no longer waiting.
    """

    def __init__(self, simulation: Simulation) -> None:
        self._simulation, self._random = simulation, simulation.random
        nodes = simulation.nodes
        self.leader = 0
        self.known = dict.fromkeys(nodes, 0)
        self.stored = dict.fromkeys(nodes, 0)  # number of log entries on each node
        self._heard_ms = dict.fromkeys(nodes, -election_ms)
        self._election_ms: int | None = None
        self.log: list[Command] = []
        self.state = Pairs()
        self._requests: list[Request] = []

    def step(self) -> None:
        """Propagate the leader to its followers, and elect a new one if it is gone."""
        now, nodes = self._simulation.now, self._simulation.nodes
        up = [node for node in nodes.values() if node.is_up]
        followers = self._followers()
        for node in followers:
            self.known[node.id], self._heard_ms[node.id] = self.leader, now
            self.stored[node.id] = len(self.log)
        for node in up:
            leads = self.known[node.id] == node.id  # a leader takes longer to notice a lost quorum
            if now - self._heard_ms[node.id] > election_ms * (1 + leads):
                self.known[node.id] = 0
        if not followers:
            self._elect([node for node in up if not self.known[node.id]])
        if self._requests:
            self.serve()

    def _followers(self) -> list[Node]:
        """Return the nodes that the leader reaches, including itself; none without a majority."""
        leader = self._simulation.nodes.get(self.leader)
        if leader is None or not leader.is_up or self.known[leader.id] != leader.id:
            return []
        return self._simulation.majority_with(leader)

    def _elect(self, free: list[Node]) -> None:
        for node in free:
            voters = [one for one in self._simulation.majority_with(node) if one in free]
            if 2 * len(voters) > len(self.known):
                break
        else:
            self._election_ms = None
            return
        now = self._simulation.now
        if self._election_ms is None:
            self._election_ms = now + (0 if len(self.known) == 1 else self._random.randint(0, 1500))
        if now >= self._election_ms:
            self._election_ms = None
            most = max(self.stored[voter.id] for voter in voters)
            self.lead(self._random.choice([n for n in voters if self.stored[n.id] == most]))

    def lead(self, node: Node) -> None:
        """Make a node the leader. Some pending requests fail, as if their entries were lost."""
        self.leader = self.known[node.id] = node.id
        self._heard_ms[node.id] = self._simulation.now
        self.stored[node.id] = len(self.log)
        for request in [request for request in self._requests if self._random.random() < 0.3]:
            self._requests.remove(request)
            self._respond(request, Unavailable("overwritten by another leader's entry"))

    def hand_over(self) -> None:
        """Transfer leadership to another node, if one is available."""
        if others := [node for node in self._followers() if node.id != self.leader]:
            self.leader = self._random.choice(others).id
            self.known[self.leader] = self.leader

    def ask(self, node: Node, command: Command | None, done: Done) -> None:
        """Propose a command, or, given None, wait until a majority confirms the leader."""
        self._requests.append(Request(node, command, done))
        self._simulation.after(self._random.randint(1, 8), self.serve)

    def serve(self) -> None:
        """Commit the requests that can be committed now, and respond to them."""
        if not self._requests or not (followers := self._followers()):
            return
        requests, self._requests = self._requests, []
        for request in requests:
            node = request.node
            is_reachable = node.life == request.life and node.is_running
            if is_reachable and (node not in followers or self.known[node.id] != self.leader):
                self._requests.append(request)
            elif request.command is not None and (is_reachable or self._random.random() < 0.5):
                self._respond(request, self._commit(request.command, followers))
            elif is_reachable:
                self.stored[node.id] = len(self.log)
                self._respond(request, 0)

    def _commit(self, command: Command, followers: list[Node]) -> int:
        self.log.append(command)
        for node in followers:
            self.stored[node.id] = len(self.log)
        before = dict(self.state.expiries)
        number = self.state.apply(command)
        if command.type == Command.EXPIRE:
            for key in before.keys() - self.state.expiries.keys():
                self._simulation.expired(key, before[key])
        return number

    def _respond(self, request: Request, result: int | Exception) -> None:
        if request.node.life == request.life:
            request.node.after(self._random.randint(0, 5), lambda: request.done(result))
