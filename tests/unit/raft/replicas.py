"""Replicas with in-memory logs, whose message delivery the test controls."""

from collections import Counter

from regatta.raft import (
    Config,
    ConfState,
    Core,
    Entry,
    EntryKind,
    HardState,
    MembershipError,
    Message,
    ReadState,
    Role,
    Snapshot,
    StepError,
    decode_conf_change,
)
from testing.raft_storage import MemoryStorage

ELECTION_TICKS = 10


class Replicas:
    """One group in synchronous mode. It makes progress only when the test calls these methods."""

    def __init__(self, voters=(1, 2, 3), learners=(), **settings):
        """Create a replica for each member. *settings* are passed to every Config."""
        self.settings = {"election_ticks": ELECTION_TICKS, "heartbeat_ticks": 1, **settings}
        self.network: list[Message] = []
        self.cut: set[int] = set()  # nodes that can neither send nor receive
        self.storages: dict[int, MemoryStorage] = {}
        self.cores: dict[int, Core] = {}
        self.committed: dict[int, list[Entry]] = {}
        self.read_states: dict[int, list[ReadState]] = {}
        self.impossible = Counter()  # membership changes that could not be applied
        for node in (*voters, *learners):
            state = ConfState(voters=voters, learners=learners)
            self.storages[node] = MemoryStorage(Snapshot(conf_state=state))
            self.start(node)

    def __getitem__(self, node) -> Core:
        return self.cores[node]

    def start(self, node, **settings):
        """Start or restart a replica from its storage."""
        # Node 1 gets the shortest timeout, so that the others do not campaign on their own.
        config = Config(
            node=node,
            draw_timeout=lambda low, high: low if node == 1 else high,
            **{**self.settings, **settings},
        )
        self.cores[node] = Core(config, self.storages[node])
        self.committed[node] = []
        self.read_states[node] = []

    def work(self, node):
        """Process a replica's Readys until it has none left."""
        core, storage = self.cores[node], self.storages[node]
        while core.has_ready():
            ready = core.ready()
            if ready.snapshot is not None:
                storage.apply_snapshot(ready.snapshot)
            storage.append(ready.entries)
            storage.hard_state = ready.hard_state or storage.hard_state
            self.network += ready.messages
            for entry in ready.committed_entries:
                storage.applied(entry, b"", self.state_after(node, entry))
            self.committed[node] += ready.committed_entries
            self.read_states[node] += ready.read_states
            core.advance()

    def state_after(self, node, entry):
        """Apply a membership change and return the new membership, or None if there is none."""
        if entry.kind == EntryKind.NORMAL:
            return None
        try:
            change = decode_conf_change(entry.kind, entry.data)
            return self.cores[node].apply_conf_change(change)
        except MembershipError:
            self.impossible[node] += 1
            return None

    def deliver(self):
        """Deliver and return all messages in flight, without processing the responses."""
        for node in self.cores:
            self.work(node)
        delivered, self.network = self.network, []
        for message in delivered:
            if message.to in self.cores and not {message.to, message.sender} & self.cut:
                self.cores[message.to].step(message)
        return delivered

    def settle(self):
        """Deliver messages until none is left."""
        while self.deliver():
            pass

    def elect(self, node):
        """Elect *node* as the leader, and return its core."""
        self.cores[node].campaign()
        self.settle()
        assert self.cores[node].role == Role.LEADER
        return self.cores[node]

    def tick(self, count=1):
        """Tick all replicas."""
        for _ in range(count):
            for core in self.cores.values():
                core.tick()

    def data(self, node):
        """Return the data committed at a replica, without membership changes."""
        entries = [entry for entry in self.committed[node] if entry.kind == EntryKind.NORMAL]
        return [entry.data for entry in entries if entry.data]


def messages_of(core, type=None):
    """Take a replica's next Ready and return its messages, optionally of one type.

    The Ready counts as processed.
    """
    messages = core.ready().messages
    core.advance()
    return [message for message in messages if type is None or message.type == type]


def single(entries=(), hard_state=None, voters=(1, 2, 3), log=None, **settings):
    """Return the core and storage of replica 1. The test plays the other members."""
    storage = MemoryStorage(Snapshot(conf_state=ConfState(voters=voters)))
    storage.append(list(entries))
    storage.hard_state = hard_state or HardState()
    settings = {"election_ticks": ELECTION_TICKS, "heartbeat_ticks": 1, **settings}
    config = Config(node=1, draw_timeout=lambda low, high: high, **settings)
    return Core(config, storage, log), storage


def work(core, storage):
    """Process a replica's Readys, and return all its messages."""
    messages = []
    while core.has_ready():
        ready = core.ready()
        storage.append(ready.entries)
        storage.hard_state = ready.hard_state or storage.hard_state
        messages += ready.messages
        core.advance()
    return messages


def state_of(core):
    """Return the replica state that a rejected message must not change."""
    return (core.term, core.vote, core.committed, core.applied, core.last_index, core.conf_state)


def refuses(core, message) -> str:
    """Return why a replica rejects *message*, or "" if it accepts it."""
    try:
        core.step(message)
    except StepError as error:
        return str(error)
    return ""
