from libc.stdint cimport uint64_t

from regatta.raft._log_replication cimport (
    append_accepted, append_refused, broadcast_append, broadcast_heartbeat,
    handle_heartbeat_response, peer_unreachable, send_append, snapshot_reported,
)
from regatta.raft._message cimport (
    ENTRY_NORMAL, MSG_APP_RESP, MSG_HEARTBEAT_RESP, MSG_PROP, MSG_READ_INDEX, MSG_READ_INDEX_RESP,
    MSG_SNAP_STATUS, MSG_TIMEOUT_NOW, MSG_TRANSFER_LEADER, MSG_UNREACHABLE, ROLE_LEADER, ConfChange,
    Entry, Message, entry_new, message_new,
)
from regatta.raft._progress cimport Progress
from regatta.raft._raft_state cimport DEBUG, INFO, WARN, RaftState

from regatta.raft._codec import decode_conf_change
from regatta.raft._message import MalformedMessage
from regatta.raft._ready import ReadState
from regatta.raft.errors import ProposalDropped, StepError

cdef tuple CHANGE_NAMES = ("ConfChangeAddNode", "ConfChangeRemoveNode", "ConfChangeUpdateNode",
                           "ConfChangeAddLearnerNode")
cdef tuple TRANSITION_NAMES = ("ConfChangeTransitionAuto", "ConfChangeTransitionJointImplicit",
                               "ConfChangeTransitionJointExplicit")

# --- Leading -------------------------------------------------------------------------------------


cdef int become_leader(RaftState state) except -1:
    cdef Progress own = state.membership.find(state.node)
    if own is None:
        # This node was removed during its campaign.
        return state.become_follower(state.term, 0)
    state.reset(state.term)
    state.leader = state.node
    state.role = ROLE_LEADER
    own.become_replicate()
    own.recently_active = True
    # The log may contain an unapplied membership change. Assuming that it does is cheaper than
    # searching for one.
    state.pending_conf_index = state.log.last_index()
    state.first_own_index = state.log.last_index() + 1
    # Only an entry of this term can commit those of earlier leaders.
    append_own(state, [entry_new(state.term, state.first_own_index, ENTRY_NORMAL, b"")])
    if state.logger is not None:
        state.say(INFO, f"{state.node:x} became leader at term {state.term}")
    broadcast_append(state)
    return 0


cdef int leader_tick(RaftState state, uint64_t passed, uint64_t heard) except -1:
    state.ticks_as_leader += passed
    state.heartbeat_elapsed += passed
    state.election_elapsed += heard
    if state.election_elapsed >= state.election_ticks:
        state.election_elapsed = 0
        if state.check_quorum:
            check_quorum(state)
        # The target of a transfer should have won by now: accept proposals again.
        state.transferee = 0
    if state.role == ROLE_LEADER and state.heartbeat_elapsed >= state.heartbeat_ticks:
        state.heartbeat_elapsed = 0
        beat(state)
    return 0


cdef int check_quorum(RaftState state) except -1:
    cdef Progress member = state.membership.find(state.node)
    if member is not None:
        member.recently_active = True
    if not state.membership.is_active():
        if state.logger is not None:
            state.say(WARN, f"{state.node:x} stepped down to follower since quorum is not "
                            "active")
        state.become_follower(state.term, 0)
    for member in state.membership.members:
        if member.node != state.node:
            member.recently_active = False
    return 0


cdef int leader_step(RaftState state, Message message) except -1:
    cdef int type = message.type
    cdef Progress peer
    if type == MSG_PROP:
        return propose_entries(state, message.entries)
    if type == MSG_READ_INDEX:
        state.reads.add(message.sender, message.context)
        return serve_reads(state)
    if type not in (MSG_APP_RESP, MSG_HEARTBEAT_RESP, MSG_SNAP_STATUS, MSG_UNREACHABLE,
                    MSG_TRANSFER_LEADER):
        return 0                # not for a leader
    peer = state.membership.find(message.sender)
    if peer is None:
        if state.logger is not None:
            state.say(DEBUG,
                      f"{state.node:x} no progress available for {message.sender:x}")
    elif type == MSG_APP_RESP:
        handle_append_response(state, peer, message)
    elif type == MSG_HEARTBEAT_RESP:
        handle_heartbeat_response(state, peer)
        if message.context:
            read_confirmed(state, peer, message.context)
    elif type == MSG_SNAP_STATUS:
        snapshot_reported(state, peer, message.reject)
    elif type == MSG_UNREACHABLE:
        peer_unreachable(state, peer)
    else:
        transfer(state, peer)
    return 0


cdef int handle_append_response(RaftState state, Progress peer, Message message) except -1:
    cdef uint64_t last_index = state.log.last_index()
    cdef uint64_t committed = state.log.committed
    if message.reject:
        return append_refused(state, peer, message)
    if message.index > last_index:
        raise StepError(f"raft: {peer.node:x} acknowledged index {message.index}, beyond the "
                        f"leader's last index {last_index}")
    if not append_accepted(state, peer, message):
        return 0
    if state.log.committed > committed:
        serve_reads(state)
    if state.transferee == peer.node and peer.match == last_index:
        if state.logger is not None:
            state.say(INFO, f"{state.node:x} sent MsgTimeoutNow to {peer.node:x} after "
                            "received MsgAppResp")
        send_timeout_now(state, peer.node)
    return 0


# --- Proposals -----------------------------------------------------------------------------------

cdef int propose_data(RaftState state, list datas) except -1:
    cdef uint64_t term = state.term, index = state.log.last_index()
    cdef uint64_t size_bytes = 0
    cdef list entries = []
    cdef bytes data
    check_open(state)
    for data in datas:
        index += 1
        size_bytes += <uint64_t>len(data)
        entries.append(entry_new(term, index, ENTRY_NORMAL, data))
    reserve(state, size_bytes)
    append_own(state, entries)
    broadcast_append(state)
    return 0


cdef int propose_entries(RaftState state, list entries) except -1:
    cdef uint64_t index = state.log.last_index()
    cdef uint64_t pending_conf_index = state.pending_conf_index
    cdef uint64_t size_bytes = 0
    cdef list numbered = []
    cdef Entry entry
    check_open(state)
    for entry in entries:
        index += 1
        if entry.kind == ENTRY_NORMAL:
            entry = entry_new(state.term, index, ENTRY_NORMAL, entry.data)
        elif is_acceptable(state, entry, pending_conf_index):
            pending_conf_index = index
            entry = entry_new(state.term, index, entry.kind, entry.data)
        else:
            # The proposer expects an entry, so an empty one replaces the change.
            entry = entry_new(state.term, index, ENTRY_NORMAL, b"")
        size_bytes += <uint64_t>len(entry.data)
        numbered.append(entry)
    reserve(state, size_bytes)
    state.pending_conf_index = pending_conf_index
    append_own(state, numbered)
    broadcast_append(state)
    return 0


cdef int check_open(RaftState state) except -1:
    # A leader accepts no proposals after its removal or during a leadership transfer.
    if state.membership.find(state.node) is None:
        raise ProposalDropped
    if state.transferee:
        if state.logger is not None:
            state.say(DEBUG, f"{state.node:x} [term {state.term}] transfer leadership to "
                             f"{state.transferee:x} is in progress; dropping proposal")
        raise ProposalDropped
    return 0


cdef int reserve(RaftState state, uint64_t size_bytes) except -1:
    # A single proposal always fits, however large. So do empty proposals, because a leader must be
    # able to append its own entries.
    if (state.uncommitted_bytes_max and state.uncommitted_bytes and size_bytes
            and state.uncommitted_bytes + size_bytes > state.uncommitted_bytes_max):
        if state.logger is not None:
            state.say(WARN, f"{state.node:x} appending new entries to log would exceed "
                            "uncommitted entry size limit; dropping proposal")
        raise ProposalDropped
    state.uncommitted_bytes += size_bytes
    return 0


cdef int append_own(RaftState state, list entries) except -1:
    cdef Message message
    if entries:
        state.log.append(entries)
        # The leader's own entries count only once durable, so it sends itself a response too.
        message = message_new(MSG_APP_RESP, state.node)
        message.index = state.log.last_index()
        state.send(message)
    return 0


cdef bint is_acceptable(RaftState state, Entry entry, uint64_t pending_conf_index) except -1:
    # Allow one change at a time, and only if it is valid in the current configuration.
    cdef uint64_t applied = state.log.applied
    cdef bint joint = state.membership.configuration.is_joint()
    cdef ConfChange change
    try:
        change = decode_conf_change(entry.kind, entry.data)
    except MalformedMessage as error:
        raise StepError(f"raft: invalid membership change: {error}") from None
    if not state.validates_conf_changes:
        return True
    if pending_conf_index > applied:
        reason = (f"possible unapplied conf change at index {pending_conf_index} "
                  f"(applied to {applied})")
    elif joint and change.changes:
        reason = "must transition out of joint config first"
    elif not joint and not change.changes:
        reason = "not in joint state; refusing empty conf change"
    else:
        return True
    if state.logger is not None:
        state.say(INFO, f"{state.node:x} ignoring conf change {change_text(change)} at config "
                        f"{state.membership.configuration}: {reason}")
    return False


cdef str change_text(ConfChange change):
    cdef str text = f"transition:{TRANSITION_NAMES[change.transition]}"
    for kind, node in change.changes:
        text += f" changes:{{type:{CHANGE_NAMES[kind]} node_id:{node}}}"
    if change.context:
        text += f" context:{quoted(change.context)}"
    return text


cdef str quoted(bytes data):
    # Keep printable characters, and escape the rest with backslashes.
    cdef dict named = {'"': '\\"', "\\": "\\\\", "\n": "\\n", "\t": "\\t", "\r": "\\r",
                       "\a": "\\a", "\b": "\\b", "\f": "\\f", "\v": "\\v"}
    cdef list parts = []
    for char in data.decode("utf-8", "surrogateescape"):
        code = ord(char)
        if char in named:
            parts.append(named[char])
        elif 0xDC80 <= code <= 0xDCFF:
            parts.append(f"\\x{code - 0xDC00:02x}")
        elif char.isprintable():
            parts.append(char)
        elif code < 0x80:
            parts.append(f"\\x{code:02x}")
        else:
            parts.append(f"\\u{code:04x}" if code < 0x10000 else f"\\U{code:08x}")
    return '"' + "".join(parts) + '"'


# --- Reads ----------------------------------------------------------------------------------------

cdef int serve_reads(RaftState state) except -1:
    cdef uint64_t committed = state.log.committed
    if not state.reads.waiting:
        return 0
    # Until it has committed in its term, a leader may not know its predecessor's commit index.
    if not state.log.has(committed, state.term):
        return 0
    if is_alone(state) or holds_lease(state):
        for requester, context in state.reads.take_waiting():
            respond_to_read(state, committed, requester, context)
    elif not state.reads.rounds:
        beat(state)           # if a round is in progress, they wait for the next one
    return 0


cdef int beat(RaftState state) except -1:
    # Heartbeats are sent anyway, so they start a round for waiting reads.
    cdef bint is_useful = len(state.reads.waiting) > 0 or state.lease_reads
    if is_useful and state.log.has(state.log.committed, state.term):
        state.reads.begin(state.node, state.log.committed, state.ticks_as_leader)
    broadcast_heartbeat(state, state.reads.token())
    return 0


cdef int release_reads(RaftState state) except -1:
    for index, requester, context in (
            state.reads.take_confirmed(state.membership.configuration)):
        respond_to_read(state, index, requester, context)
    return serve_reads(state)


cdef int read_confirmed(RaftState state, Progress peer, bytes token) except -1:
    # A lease requires that the peer does not vote for another node, even after a crash. So the peer
    # must have stored this term, which is certain once it has acknowledged an entry of the term.
    if state.lease_reads and peer.match < state.first_own_index:
        return 0
    state.reads.acknowledge(peer.node, token)
    return release_reads(state)


cdef int respond_to_read(RaftState state, uint64_t index, uint64_t requester,
                         bytes context) except -1:
    cdef Message message
    if requester == 0 or requester == state.node:
        state.read_states.append(ReadState(index, context))
        return 0
    message = message_new(MSG_READ_INDEX_RESP, requester)
    message.index = index
    message.context = context
    return state.send(message)


cdef bint is_alone(RaftState state) except -1:
    cdef tuple voters = state.membership.configuration.voters
    return (len(voters) == 1 and voters[0] == state.node
            and not state.membership.configuration.is_joint())


cdef bint holds_lease(RaftState state) except -1:
    # A peer that responded to a heartbeat grants no votes for election_ticks on its own clock, the
    # first of which may be nearly over. The lease is half of that, to allow for clock drift.
    if not state.lease_reads or state.lease_forfeited or not state.reads.has_lease:
        return False
    return (state.ticks_as_leader - state.reads.lease_start_tick
            < (state.election_ticks - 1) // 2)


# --- Transfer ------------------------------------------------------------------------------------

cdef int transfer(RaftState state, Progress target) except -1:
    if target.is_learner:
        if state.logger is not None:
            state.say(DEBUG, f"{state.node:x} is learner. Ignored transferring leadership")
        return 0
    if state.transferee == target.node:
        if state.logger is not None:
            state.say(INFO, f"{state.node:x} [term {state.term}] transfer leadership to "
                            f"{target.node:x} is in progress, ignores request to same node "
                            f"{target.node:x}")
        return 0
    if state.transferee:
        if state.logger is not None:
            state.say(INFO, f"{state.node:x} [term {state.term}] abort previous "
                            f"transferring leadership to {state.transferee:x}")
        state.transferee = 0
    if target.node == state.node:
        if state.logger is not None:
            state.say(DEBUG, f"{state.node:x} is already leader. Ignored transferring "
                             "leadership to self")
        return 0
    if state.logger is not None:
        state.say(INFO, f"{state.node:x} [term {state.term}] starts to transfer leadership "
                        f"to {target.node:x}")
    # The transfer must finish within an election timeout.
    state.election_elapsed = 0
    state.transferee = target.node
    if target.match < state.log.last_index():
        send_append(state, target, True)
        return 0
    send_timeout_now(state, target.node)
    if state.logger is not None:
        state.say(INFO, f"{state.node:x} sends MsgTimeoutNow to {target.node:x} immediately as "
                        f"{target.node:x} already has up-to-date log")
    return 0


cdef int send_timeout_now(RaftState state, uint64_t target) except -1:
    # The message may arrive late, and the election that it starts ignores leases.
    state.lease_forfeited = True
    return state.send(message_new(MSG_TIMEOUT_NOW, target))
