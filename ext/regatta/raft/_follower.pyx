from libc.stdint cimport uint64_t

from regatta.raft._election cimport CAMPAIGN_TRANSFER, campaign, handle_vote_response
from regatta.raft._membership cimport Membership
from regatta.raft._message cimport (
    MSG_APP, MSG_APP_RESP, MSG_FORGET_LEADER, MSG_HEARTBEAT, MSG_HEARTBEAT_RESP, MSG_PRE_VOTE_RESP,
    MSG_PROP, MSG_READ_INDEX, MSG_READ_INDEX_RESP, MSG_SNAP, MSG_TIMEOUT_NOW, MSG_TRANSFER_LEADER,
    MSG_VOTE_RESP, Entry, Message, Snapshot, message_new,
)
from regatta.raft._raft_state cimport DEBUG, ERROR, INFO, RaftState, role_name

from regatta.raft._membership import MembershipError
from regatta.raft._ready import ReadState
from regatta.raft.errors import ProposalDropped, StepError


cdef int follower_step(RaftState state, Message message) except -1:
    cdef int type = message.type
    if type == MSG_APP or type == MSG_HEARTBEAT or type == MSG_SNAP:
        check_leaders_message(state, message)
        state.election_elapsed = 0
        state.leader = message.sender
        if type == MSG_APP:
            append(state, message)
        elif type == MSG_HEARTBEAT:
            heartbeat(state, message)
        else:
            install(state, message.snapshot)
    elif type == MSG_PROP:
        forward_proposal(state, message)
    elif type == MSG_READ_INDEX:
        if has_leader(state, "index reading msg"):
            forward(state, message)
    elif type == MSG_TRANSFER_LEADER:
        if has_leader(state, "leader transfer msg"):
            forward(state, message)
    elif type == MSG_READ_INDEX_RESP:
        state.read_states.append(ReadState(message.index, message.context))
    elif type == MSG_FORGET_LEADER:
        forget_leader(state)
    elif type == MSG_TIMEOUT_NOW:
        if state.logger is not None:
            state.say(INFO, f"{state.node:x} [term {state.term}] received MsgTimeoutNow from "
                            f"{message.sender:x} and starts an election to get leadership.")
        campaign(state, CAMPAIGN_TRANSFER)
    return 0


cdef int candidate_step(RaftState state, Message message) except -1:
    cdef int type = message.type
    if type == MSG_APP or type == MSG_HEARTBEAT or type == MSG_SNAP:
        check_leaders_message(state, message)
        state.become_follower(state.term, message.sender)
        follower_step(state, message)
    elif type == MSG_VOTE_RESP or type == MSG_PRE_VOTE_RESP:
        handle_vote_response(state, message)
    elif type == MSG_PROP:
        has_leader(state, "proposal")     # logs that there is no leader
        raise ProposalDropped
    elif type == MSG_TIMEOUT_NOW and state.logger is not None:
        state.say(DEBUG, f"{state.node:x} [term {state.term} state "
                         f"{role_name(state.role)}] ignored MsgTimeoutNow from "
                         f"{message.sender:x}")
    return 0


# --- The leader's messages -----------------------------------------------------------------------

# Reject messages that no correct leader sends, before any state changes.
cdef int check_leaders_message(RaftState state, Message message) except -1:
    if message.type == MSG_APP:
        check_entries(state, message)
    elif message.type == MSG_HEARTBEAT:
        # A heartbeat commits only entries that the leader knows to be in this log.
        if message.commit > state.log.last_index():
            raise StepError(f"raft: heartbeat commits index {message.commit}, beyond last index "
                            f"{state.log.last_index()}")
    elif message.snapshot is None:
        raise StepError("raft: snapshot message without a snapshot")
    elif message.snapshot.index >> 63 or (
            message.term and message.snapshot.term > state.term):
        raise StepError("raft: snapshot has an invalid index or a future term")
    return 0


cdef int check_entries(RaftState state, Message message) except -1:
    cdef uint64_t index = message.index, term = message.log_term
    cdef Py_ssize_t i
    cdef Entry entry
    for i in range(len(message.entries)):
        entry = <Entry>message.entries[i]
        index += 1
        if entry.index != index:
            raise StepError(f"raft: expected entry {index}, got entry {entry.index}")
        if entry.term < term:
            raise StepError(f"raft: entry {entry.index} has a lower term than the previous entry")
        term = entry.term
    if term > state.term:
        raise StepError(f"raft: the entry at index {index} has a future term")
    return 0


cdef int append(RaftState state, Message message) except -1:
    cdef Message response = message_new(MSG_APP_RESP, message.sender)
    cdef uint64_t last_sent = message.index + <uint64_t>len(message.entries)
    if message.index < state.log.committed:
        # A stale message. The leader has all entries that are committed here.
        response.index = state.log.committed
    elif state.log.append_after(message.index, message.log_term, message.entries):
        # Entries after last_sent may come from an older leader, and must not be committed.
        state.log.commit_to(min(message.commit, last_sent))
        response.index = last_sent
    else:
        refuse_append(state, message, response)
    return state.send(response)


cdef int refuse_append(RaftState state, Message message, Message response) except -1:
    cdef uint64_t hint_term = 0
    if state.logger is not None:
        state.say(DEBUG, f"{state.node:x} [logterm: "
                         f"{state.log.term_or_zero(message.index)}, index: {message.index}] "
                         f"rejected MsgApp [logterm: {message.log_term}, index: "
                         f"{message.index}] from {message.sender:x}")
    response.index = message.index
    response.reject = True
    # The hint lets the leader skip indexes where this log has higher terms than the leader's.
    response.reject_hint = state.log.last_within_term(
        min(message.index, state.log.last_index()), message.log_term, &hint_term)
    response.log_term = hint_term
    return 0


cdef int heartbeat(RaftState state, Message message) except -1:
    cdef Message response = message_new(MSG_HEARTBEAT_RESP, message.sender)
    state.log.commit_to(message.commit)
    response.context = message.context
    return state.send(response)


cdef int install(RaftState state, Snapshot snapshot) except -1:
    cdef Message response = message_new(MSG_APP_RESP, state.leader)
    cdef bint is_restored = restore(state, snapshot)
    response.index = state.log.last_index() if is_restored else state.log.committed
    if state.logger is not None:
        outcome = "restored" if is_restored else "ignored"
        state.say(INFO, f"{state.node:x} [commit: {state.log.committed}] {outcome} snapshot "
                        f"[index: {snapshot.index}, term: {snapshot.term}]")
    return state.send(response)


cdef bint restore(RaftState state, Snapshot snapshot) except -1:
    cdef Membership membership
    cdef bint has_members = bool(state.membership.configuration.voters)
    # Without members, even a snapshot of the empty log is news. Its first entry may need this vote.
    if snapshot.index < state.log.committed + has_members:
        return False
    if has_members and state.log.has(snapshot.index, snapshot.term):
        # The log has all entries up to the snapshot.
        if state.logger is not None:
            say_snapshot(state, "fast-forwarded commit to", snapshot)
        state.log.commit_to(snapshot.index)
        return False
    try:
        membership = state.membership.rebuilt(snapshot.conf_state, snapshot.index)
    except MembershipError as error:
        raise StepError(f"raft: invalid membership in snapshot: {error}") from None
    state.log.restore(snapshot)
    state.set_membership(membership)
    if state.logger is not None:
        say_snapshot(state, "restored", snapshot)
    return True


cdef int say_snapshot(RaftState state, str action, Snapshot snapshot) except -1:
    return state.say(INFO, f"{state.node:x} [commit: {state.log.committed}, lastindex: "
                           f"{state.log.last_index()}, lastterm: {state.log.last_term()}] "
                           f"{action} snapshot [index: {snapshot.index}, term: "
                           f"{snapshot.term}]")


# --- Messages for the leader ---------------------------------------------------------------------

cdef bint has_leader(RaftState state, str dropped) except -1:
    if state.leader == 0 and state.logger is not None:
        state.say(INFO,
                  f"{state.node:x} no leader at term {state.term}; dropping {dropped}")
    return state.leader != 0


cdef int forward_proposal(RaftState state, Message message) except -1:
    if not has_leader(state, "proposal"):
        raise ProposalDropped
    if not state.forwards_proposals:
        if state.logger is not None:
            state.say(INFO, f"{state.node:x} not forwarding to leader {state.leader:x} at "
                            f"term {state.term}; dropping proposal")
        raise ProposalDropped
    return forward(state, message)


cdef int forward(RaftState state, Message message) except -1:
    # Keep the sender, which identifies the target of a transfer or the requester of a read.
    cdef Message forwarded = message_new(message.type, state.leader)
    forwarded.sender = message.sender
    forwarded.entries = message.entries
    forwarded.context = message.context
    return state.send(forwarded)


cdef int forget_leader(RaftState state) except -1:
    if state.lease_reads:
        # The leader's lease relies on this replica not voting for another node.
        if state.logger is not None:
            state.say(ERROR, "ignoring MsgForgetLeader due to ReadOnlyLeaseBased")
        return 0
    if state.leader:
        if state.logger is not None:
            state.say(INFO, f"{state.node:x} forgetting leader {state.leader:x} at term "
                            f"{state.term}")
        state.leader = 0
    return 0
