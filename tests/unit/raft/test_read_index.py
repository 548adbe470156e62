"""Linearizable reads: quorum confirmation, batching, and leases."""

import pytest

from regatta.raft import (
    ChangeKind,
    ConfChange,
    ConfState,
    Entry,
    HardState,
    Message,
    MessageType,
    ReadState,
    Role,
    Snapshot,
)
from testing.raft_storage import MemoryStorage
from tests.unit.raft.replicas import ELECTION_TICKS, Replicas, messages_of, single, work

LEASE_TICKS = (ELECTION_TICKS - 1) // 2


def heartbeats(messages):
    return [message for message in messages if message.type == MessageType.HEARTBEAT]


def test_read_waits_for_quorum():
    replicas = Replicas()
    leader = replicas.elect(1)
    replicas.cut = {2, 3}
    leader.read_index(b"r")
    replicas.settle()
    assert replicas.read_states[1] == []
    replicas.cut = {3}
    replicas.tick()
    replicas.settle()
    assert replicas.read_states[1] == [ReadState(leader.committed, b"r")]


def test_one_confirmation_serves_all_waiting_reads():
    replicas = Replicas()
    leader = replicas.elect(1)
    leader.read_index(b"first")
    for number in range(100):
        leader.read_index(b"%d" % number)
    sent = heartbeats(replicas.deliver())
    assert len(sent) == 2  # one round, to two peers
    sent = []
    while delivered := replicas.deliver():
        sent += heartbeats(delivered)
    assert len(sent) == 2  # the others share the round after it
    contexts = [state.context for state in replicas.read_states[1]]
    assert contexts == [b"first", *[b"%d" % number for number in range(100)]]


def test_read_is_not_confirmed_by_earlier_heartbeats():
    replicas = Replicas()
    leader = replicas.elect(1)
    leader.read_index(b"early")
    replicas.deliver()
    replicas.work(2)
    replicas.work(3)
    late_responses, replicas.network = replicas.network, []
    leader.read_index(b"late")
    for message in late_responses:
        leader.step(message)
    replicas.work(1)
    assert [state.context for state in replicas.read_states[1]] == [b"early"]


def test_unknowingly_deposed_leader_confirms_no_reads():
    replicas = Replicas()
    replicas.elect(1)
    replicas.cut = {1}
    replicas.elect(2).propose(b"newer")
    replicas.settle()
    replicas[1].read_index(b"stale")
    replicas.settle()
    replicas.cut = set()
    replicas.settle()
    replicas.tick()
    replicas.settle()
    assert replicas[1].role == Role.FOLLOWER
    assert replicas.read_states[1] == []


def test_new_leader_serves_reads_only_after_first_commit():
    core, storage = single([Entry(1, 1, data=b"x")], HardState(term=1))
    core.campaign()
    work(core, storage)
    core.step(Message(MessageType.VOTE_RESP, sender=2, to=1, term=2))
    core.read_index(b"r")
    assert heartbeats(work(core, storage)) == []
    core.step(Message(MessageType.APP_RESP, sender=2, to=1, term=2, index=2))
    beat = heartbeats(messages_of(core))[0]
    response = Message(MessageType.HEARTBEAT_RESP, sender=2, to=1, term=2, context=beat.context)
    core.step(response)
    assert core.ready().read_states == [ReadState(2, b"r")]


def test_sole_voter_serves_reads_at_once():
    replicas = Replicas(voters=(1,), learners=(2,))
    leader = replicas.elect(1)
    leader.read_index(b"r")
    assert leader.ready().read_states == [ReadState(leader.committed, b"r")]


def test_sole_voter_serves_no_reads_before_committing_in_its_term():
    # Entries acknowledged before a restart may be beyond the stored commit index.
    core, storage = single([Entry(1, 1), Entry(1, 2)], HardState(1, 1, 1), voters=(1,))
    core.campaign()
    core.read_index(b"r")
    core.ready()
    core.advance()
    core.read_index(b"r")
    ready = core.ready()
    assert core.role == Role.LEADER
    assert ready.read_states == []
    storage.append(ready.entries)
    core.advance()
    assert core.ready().read_states == [ReadState(3, b"r")]


def test_removed_leader_needs_confirmation_from_remaining_voter():
    replicas = Replicas(voters=(1, 2))
    leader = replicas.elect(1)
    leader.propose_conf_change(ConfChange([(ChangeKind.REMOVE_NODE, 1)]))
    replicas.settle()
    assert leader.role == Role.LEADER
    replicas.cut = {2}
    leader.read_index(b"r")
    replicas.settle()
    assert replicas.read_states[1] == []


def test_followers_and_learners_forward_reads_to_leader():
    replicas = Replicas(learners=(4,))
    leader = replicas.elect(1)
    for node in (2, 4):
        replicas[node].read_index(b"%d" % node)
    replicas.settle()
    assert replicas.read_states[2] == [ReadState(leader.committed, b"2")]
    assert replicas.read_states[4] == [ReadState(leader.committed, b"4")]
    assert replicas.read_states[1] == []


def test_read_without_leader_is_dropped():
    replicas = Replicas()
    replicas[2].read_index(b"r")
    assert not replicas[2].has_ready()


def test_learners_do_not_confirm_reads():
    replicas = Replicas(voters=(1, 2, 3), learners=(4, 5))
    leader = replicas.elect(1)
    replicas.cut = {2, 3}
    leader.read_index(b"r")
    replicas.settle()
    assert replicas.read_states[1] == []


def test_joint_membership_confirms_reads_with_both_halves():
    joint = ConfState(voters=(1, 4, 5), voters_outgoing=(1, 2, 3))
    replicas = Replicas(voters=(1, 2, 3, 4, 5))
    for node in list(replicas.cores):
        replicas.storages[node] = MemoryStorage(Snapshot(conf_state=joint))
        replicas.start(node)
    leader = replicas.elect(1)
    replicas.cut = {2, 3}
    leader.read_index(b"r")
    replicas.settle()
    assert replicas.read_states[1] == []
    replicas.cut = {2, 4}
    replicas.tick()
    replicas.settle()
    assert [state.context for state in replicas.read_states[1]] == [b"r"]


@pytest.mark.parametrize("context", [b"", b"x", b"\xff" * 8, b"\xff" * 9, bytes(8)])
def test_heartbeat_response_with_wrong_context_confirms_nothing(context):
    core, storage = single()
    core.campaign()
    work(core, storage)
    core.step(Message(MessageType.VOTE_RESP, sender=2, to=1, term=1))
    work(core, storage)
    core.step(Message(MessageType.APP_RESP, sender=2, to=1, term=1, index=1))
    core.read_index(b"r")
    core.step(Message(MessageType.HEARTBEAT_RESP, sender=2, to=1, term=1, context=context))
    assert core.ready().read_states == []


# --- Leases --------------------------------------------------------------------------------------


def leased_group(**settings):
    """Return a group whose leader has just confirmed its lease."""
    replicas = Replicas(check_quorum=True, lease_reads=True, **settings)
    leader = replicas.elect(1)
    replicas.tick()
    replicas.settle()
    return replicas, leader


def responds_alone(leader):
    """Return whether a leader serves a read without sending any message."""
    leader.ready()
    leader.advance()
    leader.read_index(b"r")
    ready = leader.ready()
    leader.advance()
    return bool(ready.read_states) and not ready.messages


def test_leader_with_lease_serves_reads_locally():
    _, leader = leased_group()
    assert responds_alone(leader)


def test_lease_ends_before_follower_with_double_clock_rate_can_vote():
    replicas, leader = leased_group()
    replicas.cut = {1}
    for ticks in range(LEASE_TICKS + 3):
        # The first tick after the heartbeat may come at once: a follower's count is one ahead.
        assert responds_alone(leader) == (ticks < LEASE_TICKS)
        assert 2 * ticks + 1 < ELECTION_TICKS or not responds_alone(leader)
        leader.tick()


def test_lease_starts_when_heartbeat_is_sent():
    replicas, leader = leased_group()
    replicas.tick()
    replicas.deliver()
    replicas.cut = {2, 3}
    replicas.settle()
    replicas.cut = set()
    # The last acknowledged heartbeat was sent one tick ago.
    for _ in range(LEASE_TICKS - 2):
        leader.tick()
    assert responds_alone(leader)
    leader.tick()
    assert not responds_alone(leader)


def test_reads_fall_back_to_quorum_after_lease_expires():
    replicas, leader = leased_group()
    replicas.cut = {1}
    for _ in range(LEASE_TICKS):
        leader.tick()
    replicas.cut = set()
    assert not responds_alone(leader)
    replicas.tick()
    replicas.settle()
    assert [state.context for state in replicas.read_states[1]] == [b"r"]


def test_leadership_transfer_forfeits_lease():
    replicas, leader = leased_group()
    leader.transfer_leader(2)
    assert not responds_alone(leader)
    # Even after the transfer is aborted: MsgTimeoutNow may arrive late, and ignores leases.
    for _ in range(ELECTION_TICKS):
        leader.tick()
        for node in (2, 3):
            leader.step(Message(MessageType.HEARTBEAT_RESP, sender=node, to=1, term=1))
    assert leader.lead_transferee == 0
    replicas.network = []
    assert not responds_alone(leader)


def test_restarted_follower_honours_earlier_lease():
    replicas, _ = leased_group()
    replicas.start(2)
    request = Message(MessageType.VOTE, sender=3, to=2, term=2, log_term=1, index=1)
    for _ in range(ELECTION_TICKS):
        replicas[2].step(request)
        assert messages_of(replicas[2]) == []
        replicas[2].tick()
    replicas[2].step(request)
    assert [message.reject for message in messages_of(replicas[2])] == [False]


def test_peer_without_entry_of_term_does_not_renew_lease():
    # The peer may crash before the term is durable, and then would not honour the lease.
    core, storage = single(check_quorum=True, lease_reads=True)
    core.campaign()
    work(core, storage)
    core.step(Message(MessageType.VOTE_RESP, sender=2, to=1, term=1))
    work(core, storage)
    core.step(Message(MessageType.APP_RESP, sender=2, to=1, term=1, index=1))
    for node, expected in ((3, False), (2, True)):
        core.tick()
        context = heartbeats(work(core, storage))[0].context
        core.step(Message(MessageType.HEARTBEAT_RESP, sender=node, to=1, term=1, context=context))
        work(core, storage)
        assert responds_alone(core) == expected


def test_forget_leader_is_ignored_with_leases():
    replicas, _ = leased_group()
    replicas[2].forget_leader()
    assert replicas[2].leader == 1
