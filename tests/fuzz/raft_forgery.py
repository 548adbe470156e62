"""A Raft group of three replicas, and a peer that sends it arbitrary messages."""

from contextlib import suppress
from random import Random
from typing import Any

from regatta.raft import (
    APPEND_THREAD,
    APPLY_THREAD,
    ConfChange,
    Core,
    Entry,
    EntryKind,
    MalformedMessage,
    MembershipError,
    Message,
    MessageType,
    ProposalDropped,
    Snapshot,
    StepError,
    decode_conf_change,
    decode_message,
)
from testing.raft_group import Group, GroupMember
from tests.fuzz import raft
from tests.fuzz.messages import changed
from tests.fuzz.mutation import below, pick

# After a forged message, a group may exchange messages forever. Deliver only this many.
MESSAGES_MAX = 2000
OPTIONS = ("check_quorum", "pre_vote", "steps_down_on_removal")
STORAGE_THREADS = (APPEND_THREAD, APPLY_THREAD)


class HostileGroup(Group):
    """A group that treats a rejected message as lost."""

    def __init__(self, chance: Random) -> None:
        """Create a group with random options, a leader, and two proposals, one still pending."""
        options: dict[str, Any] = {option: chance.random() < 0.3 for option in OPTIONS}
        options["lease_reads"] = options["check_quorum"] and chance.random() < 0.5
        super().__init__(**options)
        self.message_count = 0
        self.apply = self.change_membership
        leader = self.elect(1)
        leader.propose(b"entry")
        if chance.random() < 0.5:
            self.run()
        leader.propose(b"another")

    def deliver(self, message: Message) -> None:
        """Deliver a message to its recipient, if that replica exists."""
        self.message_count += 1
        replica = self.replicas.get(message.to)
        if replica and self.message_count < MESSAGES_MAX:
            step(replica.core, message)

    def change_membership(self, replica: GroupMember, entries: list[Entry]) -> None:
        """Apply membership changes. Malformed and rejected changes have no effect."""
        for entry in entries:
            if entry.kind != EntryKind.NORMAL:
                try:
                    change = decode_conf_change(entry.kind, entry.data)
                except MalformedMessage:
                    change = ConfChange()
                with suppress(MembershipError):
                    replica.core.apply_conf_change(change)

    def run_some(self) -> None:
        """Process one Ready of each replica that has one."""
        for replica in self.replicas.values():
            if replica.core.has_ready():
                self.carry_out(replica, replica.core.ready())


def step(core: Core, message: Message) -> None:
    """Step a message, ignoring a rejection."""
    with suppress(StepError, ProposalDropped):
        core.step(message)


def make_credible(chance: Random, core: Core, message: Message) -> None:
    """Adjust the sender, terms and indexes of a message so that *core* finds it plausible."""
    message.term = core.term + below(chance, 2)
    message.sender = pick(chance, (1, 2, 3))
    message.index = max(0, core.last_index + 1 - below(chance, 4))
    message.log_term = max(0, message.term - below(chance, 2))
    message.commit = max(0, core.last_index + 1 - below(chance, 4))
    if message.type == MessageType.PROP and not message.entries:
        message.entries = [Entry(0, 0, 0, b"proposal")]
    elif message.type != MessageType.PROP:
        term = message.log_term
        message.entries = [
            Entry(term, message.index + count, entry.kind, entry.data)
            for count, entry in enumerate(message.entries, start=1)
        ]
    if message.snapshot:
        index, conf_state = core.last_index + 2 - below(chance, 4), message.snapshot.conf_state
        message.snapshot = Snapshot(index, message.log_term, conf_state)


def check_group(chance: Random) -> None:
    """Send forged messages to a group. Replicas may reject them, but must not crash."""
    group = HostileGroup(chance)
    for _ in range(1 + below(chance, 6)):
        data = raft.message(chance).SerializeToString()
        try:
            message = decode_message(changed(chance, data) if chance.random() < 0.3 else data)
        except MalformedMessage:
            continue
        replica = pick(chance, tuple(group.replicas.values()))
        if chance.random() < 0.8:
            make_credible(chance, replica.core, message)
        if message.sender in STORAGE_THREADS:
            continue  # the transport rejects these
        step(replica.core, message)
        if chance.random() < 0.3:
            replica.core.tick()
        if chance.random() < 0.6:
            group.run_some()
        replica.core.status()
