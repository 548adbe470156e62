from libc.stdint cimport uint64_t

from regatta.raft._message cimport (
    MSG_APP, MSG_HEARTBEAT, MSG_SNAP, PROGRESS_PROBE, PROGRESS_REPLICATE, PROGRESS_SNAPSHOT,
    Message, Snapshot, message_new,
)
from regatta.raft._progress cimport Progress
from regatta.raft._raft_state cimport DEBUG, RaftState

from regatta.raft._storage import Compacted, SnapshotTemporarilyUnavailable, EntryUnavailable

# --- Sending -------------------------------------------------------------------------------------


cdef bint send_append(RaftState state, Progress peer, bint even_if_empty) except -1:
    cdef uint64_t previous_term = 0, size_bytes = 0
    cdef list entries = []
    cdef Message message
    if peer.is_paused():
        return False
    if not state.log.find_term(peer.next - 1, &previous_term):
        return send_snapshot(state, peer)
    # With a full window, only the commit index is sent.
    if peer.sending != PROGRESS_REPLICATE or not peer.window.is_full():
        try:
            entries = state.log.entries(
                peer.next, state.log.last_index() + 1, state.message_bytes_max, &size_bytes)
        except (Compacted, EntryUnavailable):
            return send_snapshot(state, peer)
    if not entries and not even_if_empty:
        return False
    message = message_new(MSG_APP, peer.node)
    message.index = peer.next - 1
    message.log_term = previous_term
    message.entries = entries
    message.commit = state.log.committed
    state.send(message)
    peer.sent_entries(<uint64_t>len(entries), size_bytes)
    peer.sent_commit_index(state.log.committed)
    return True


cdef bint send_snapshot(RaftState state, Progress peer) except -1:
    cdef Snapshot snapshot = None
    cdef Message message
    if not peer.recently_active:
        if state.logger is not None:
            state.say(DEBUG, f"ignore sending snapshot to {peer.node:x} since it is not recently "
                             "active")
        return False
    try:
        snapshot = state.log.newest_snapshot()
    except SnapshotTemporarilyUnavailable:
        pass
    if snapshot is None or snapshot.index == 0:
        if state.logger is not None:
            state.say(DEBUG, f"{state.node:x} failed to send snapshot to {peer.node:x} because "
                             "snapshot is temporarily unavailable")
        return False
    if state.logger is not None:
        state.say(DEBUG, f"{state.node:x} [firstindex: {state.log.first_index()}, commit: "
                         f"{state.log.committed}] sent snapshot[index: {snapshot.index}, "
                         f"term: {snapshot.term}] to {peer.node:x} [{peer}]")
    peer.become_snapshot(snapshot.index)
    if state.logger is not None:
        state.say(DEBUG, f"{state.node:x} paused sending replication messages to "
                         f"{peer.node:x} [{peer}]")
    message = message_new(MSG_SNAP, peer.node)
    message.snapshot = snapshot
    state.send(message)
    return True


cdef int broadcast_append(RaftState state) except -1:
    cdef Progress peer
    for peer in state.membership.members:
        if peer.node != state.node:
            send_append(state, peer, True)
    return 0


cdef int broadcast_heartbeat(RaftState state, bytes token) except -1:
    cdef Progress peer
    cdef Message message
    for peer in state.membership.members:
        if peer.node == state.node:
            continue
        message = message_new(MSG_HEARTBEAT, peer.node)
        # The peer must not commit entries that it may not have.
        message.commit = min(peer.match, state.log.committed)
        message.context = token
        state.send(message)
        peer.sent_commit_index(message.commit)
    return 0


# --- Committing ----------------------------------------------------------------------------------

cdef bint advance_commit(RaftState state) except -1:
    cdef uint64_t index = state.membership.committed_index()
    # Another leader may still replace an older term's entry, even if a quorum has it. Only
    # committing an entry of this term makes the earlier entries safe (Raft paper, figure 8).
    if index <= state.log.committed or not state.log.has(index, state.term):
        return False
    state.log.commit_to(index)
    return True


# --- Responses -----------------------------------------------------------------------------------

cdef bint append_accepted(RaftState state, Progress peer, Message message) except -1:
    cdef bint is_own = peer.node == state.node
    peer.recently_active = True
    # While probing, even a stale response shows where the logs match.
    if not peer.acknowledged(message.index) and not (
            peer.match == message.index and peer.sending == PROGRESS_PROBE):
        return False
    if peer.sending == PROGRESS_PROBE:
        peer.become_replicate()
    elif peer.sending == PROGRESS_REPLICATE:
        peer.window.release(message.index)
    elif peer.match + 1 >= state.log.first_index():
        end_snapshot(state, peer)
    if advance_commit(state):
        broadcast_append(state)
    elif not is_own and peer.lacks_commit(state.log.committed):
        send_append(state, peer, True)
    if not is_own:
        # The window may now have space for several messages.
        while send_append(state, peer, False):
            pass
    return True


cdef int end_snapshot(RaftState state, Progress peer) except -1:
    if state.logger is not None:
        state.say(DEBUG, f"{state.node:x} recovered from needing snapshot, resumed sending "
                         f"replication messages to {peer.node:x} [{peer}]")
    peer.become_probe()
    peer.become_replicate()
    return 0


cdef int append_refused(RaftState state, Progress peer, Message message) except -1:
    cdef uint64_t hint = message.reject_hint, term = 0
    peer.recently_active = True
    if state.logger is not None:
        state.say(DEBUG, f"{state.node:x} received MsgAppResp(rejected, hint: (index "
                         f"{message.reject_hint}, term {message.log_term})) from "
                         f"{peer.node:x} for index {message.index}")
    if message.log_term > 0:
        # Skip entries with higher terms than the peer's entry at the hint: they cannot match.
        hint = state.log.last_within_term(hint, message.log_term, &term)
    if not peer.refused(message.index, hint):
        return 0
    if state.logger is not None:
        state.say(DEBUG, f"{state.node:x} decreased progress of {peer.node:x} to [{peer}]")
    if peer.sending == PROGRESS_REPLICATE:
        peer.become_probe()
    send_append(state, peer, True)
    return 0


cdef int handle_heartbeat_response(RaftState state, Progress peer) except -1:
    peer.recently_active = True
    if (state.coalesces_probes and peer.sending == PROGRESS_PROBE and peer.flow_paused
            and has_unsent_append(state, peer)):
        return 0
    # The peer is reachable, so resend anything that may have been lost.
    peer.resume()
    if peer.match < state.log.last_index() or peer.sending == PROGRESS_PROBE:
        send_append(state, peer, True)
    return 0


cdef bint has_unsent_append(RaftState state, Progress peer) except -1:
    cdef Message message
    for message in state.messages:
        if message.type == MSG_APP and message.to == peer.node:
            return True
    return False


# --- The driver's reports ------------------------------------------------------------------------

cdef int peer_unreachable(RaftState state, Progress peer) except -1:
    # The messages in flight are probably lost.
    if peer.sending == PROGRESS_REPLICATE:
        peer.become_probe()
    if state.logger is not None:
        state.say(DEBUG, f"{state.node:x} failed to send message to {peer.node:x} because it "
                         f"is unreachable [{peer}]")
    return 0


cdef int snapshot_reported(RaftState state, Progress peer, bint failed) except -1:
    if peer.sending != PROGRESS_SNAPSHOT:
        return 0
    if failed:
        peer.lose_snapshot()
    peer.become_probe()
    if state.logger is not None:
        outcome = "failed" if failed else "succeeded"
        state.say(DEBUG, f"{state.node:x} snapshot {outcome}, resumed sending replication "
                         f"messages to {peer.node:x} [{peer}]")
    # The peer may still be installing it, so wait for its response.
    peer.pause()
    return 0
