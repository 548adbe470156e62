from libc.stdint cimport uint64_t

from regatta.raft._election cimport (
    CAMPAIGN_ELECTION, CAMPAIGN_PRE_VOTE, accept_term, campaign, follower_tick, handle_vote_request,
)
from regatta.raft._follower cimport candidate_step, follower_step
from regatta.raft._leader cimport (
    leader_step, leader_tick, propose_data, propose_entries, release_reads, serve_reads,
)
from regatta.raft._log cimport entries_size
from regatta.raft._log_replication cimport advance_commit, broadcast_append, send_append
from regatta.raft._membership cimport Membership
from regatta.raft._message cimport (
    ENTRY_CONF_CHANGE_V2, MSG_APP_RESP, MSG_BEAT, MSG_CHECK_QUORUM, MSG_FORGET_LEADER,
    MSG_HEARTBEAT_RESP, MSG_HUP, MSG_PRE_VOTE, MSG_PRE_VOTE_RESP, MSG_PROP, MSG_READ_INDEX,
    MSG_READ_INDEX_RESP, MSG_SNAP_STATUS, MSG_STORAGE_APPEND, MSG_STORAGE_APPEND_RESP,
    MSG_STORAGE_APPLY, MSG_STORAGE_APPLY_RESP, MSG_TRANSFER_LEADER, MSG_UNREACHABLE, MSG_VOTE,
    MSG_VOTE_RESP, ROLE_FOLLOWER, ROLE_LEADER, ConfChange, ConfState, Entry, HardState, Message,
    Snapshot, append_thread, apply_thread, entry_new, hard_state_is_empty, hard_state_new,
    is_storage_thread, message_new,
)
from regatta.raft._progress cimport Progress
from regatta.raft._raft_state cimport DEBUG, INFO, RaftState
from regatta.raft._ready cimport Ready
from regatta.raft._storage cimport Storage

from regatta.raft._codec import encode_conf_change
from regatta.raft._message import Role
from regatta.raft._ready import SoftState, Status
from regatta.raft.errors import ProposalDropped, StepError


cdef class Core:

    def __init__(self, config, Storage storage not None, log=None):
        cdef RaftState state = RaftState(config, storage, log)
        self.state = state
        self.async_storage_writes = config.async_storage_writes
        self.steps_on_advance = []
        restart(state, storage, config.applied)
        self.reported_leader = state.leader
        self.reported_role = state.role
        self.reported_hard_state = self.hard_state()

    # --- Time, proposals, reads ------------------------------------------------------------------

    cpdef int tick(self, uint64_t passed=1, uint64_t heard=1) except -1:
        self.state.grace_ticks -= min(self.state.grace_ticks, heard)
        if self.state.role == ROLE_LEADER:
            return leader_tick(self.state, passed, heard)
        return follower_tick(self.state, heard)

    def campaign(self):
        campaign(self.state, CAMPAIGN_PRE_VOTE if self.state.pre_vote else CAMPAIGN_ELECTION)

    def propose(self, bytes data not None):
        self.propose_batch([data])

    cpdef int propose_batch(self, list datas) except -1:
        cdef Message message
        if not datas:
            return 0
        if self.state.role == ROLE_LEADER:
            return propose_data(self.state, datas)
        message = message_new(MSG_PROP, 0)
        for data in datas:
            message.entries.append(Entry(data=data))
        return self.step_own(message)

    def propose_conf_change(self, ConfChange change not None):
        cdef Message message = message_new(MSG_PROP, 0)
        kind, data = encode_conf_change(change)
        message.entries.append(Entry(0, 0, kind, data))
        self.step_own(message)

    def read_index(self, bytes context not None):
        cdef Message message = message_new(MSG_READ_INDEX, 0)
        message.context = context
        self.step_own(message)

    def transfer_leader(self, uint64_t node):
        cdef Message message = message_new(MSG_TRANSFER_LEADER, 0)
        message.sender = node
        step_by_role(self.state, message)

    def forget_leader(self):
        self.step_own(message_new(MSG_FORGET_LEADER, 0))

    def report_unreachable(self, uint64_t node):
        cdef Message message = message_new(MSG_UNREACHABLE, 0)
        message.sender = node
        step_by_role(self.state, message)

    def report_snapshot(self, uint64_t node, bint ok):
        cdef Message message = message_new(MSG_SNAP_STATUS, 0)
        message.sender = node
        message.reject = not ok
        step_by_role(self.state, message)

    cdef int step_own(self, Message message) except -1:
        message.sender = self.state.node
        return step_by_role(self.state, message)

    cpdef int step(self, Message message) except -1:
        check_message(self.state, message)
        return step_any(self.state, message)

    # --- Membership ------------------------------------------------------------------------------

    def apply_conf_change(self, ConfChange change not None):
        cdef RaftState state = self.state
        cdef Membership changed = state.membership.changed(change, state.log.last_index())
        state.set_membership(changed)
        if state.role == ROLE_LEADER:
            lead_on(state)
        return changed.configuration.conf_state()

    # --- Ready -----------------------------------------------------------------------------------

    cpdef bint has_ready(self) except -1:
        cdef RaftState state = self.state
        return (len(state.messages) > 0 or len(state.messages_after_append) > 0
                or state.log.offset_in_progress <= state.log.last_index()
                or state.log.has_entries_to_apply(self.async_storage_writes)
                or (state.log.snapshot is not None and not state.log.snapshot_in_progress)
                or self.soft_state_changed() or self.hard_state_changed()
                or len(state.read_states) > 0)

    cpdef Ready ready(self):
        cdef RaftState state = self.state
        cdef Ready ready = Ready.__new__(Ready)
        if self.steps_on_advance:
            raise RuntimeError("the last Ready was not followed by advance()")
        if self.soft_state_changed():
            ready.soft_state = self.soft_state()
        if self.hard_state_changed():
            ready.hard_state = self.hard_state()
        ready.entries = state.log.entries_to_store()
        if state.log.snapshot is not None and not state.log.snapshot_in_progress:
            ready.snapshot = state.log.snapshot
        ready.committed_entries = state.log.entries_to_apply(self.async_storage_writes)
        ready.read_states = state.read_states[:]
        # A commit index needs no sync, because it is rediscovered after a crash.
        ready.must_sync = len(ready.entries) > 0 or (
            state.term != self.reported_hard_state.term or state.vote != self.reported_hard_state.vote)
        if self.async_storage_writes:
            ready.messages = messages_to_all(state, ready)
        else:
            ready.messages = messages_to_others(state)
            self.steps_on_advance = own_messages(state, ready)
        self.accept(ready)
        return ready

    cdef int accept(self, Ready ready) except -1:
        cdef RaftState state = self.state
        if ready.soft_state is not None:
            self.reported_leader = state.leader
            self.reported_role = state.role
        if ready.hard_state is not None:
            self.reported_hard_state = ready.hard_state
        # Reuse the lists: with many groups, new lists would keep the garbage collector busy.
        state.messages.clear()
        state.messages_after_append.clear()
        state.read_states.clear()
        return state.log.accept(ready.committed_entries, self.async_storage_writes)

    cpdef int advance(self) except -1:
        cdef list steps = self.steps_on_advance
        cdef Message message
        if self.async_storage_writes:
            raise RuntimeError("advance() cannot be used with asynchronous storage writes")
        self.steps_on_advance = []
        for message in steps:
            step_any(self.state, message)
        return 0

    # --- State -----------------------------------------------------------------------------------

    cdef bint soft_state_changed(self) noexcept:
        return (self.reported_leader != self.state.leader
                or self.reported_role != self.state.role)

    cdef bint hard_state_changed(self) noexcept:
        cdef RaftState state = self.state
        return (state.log.committed != self.reported_hard_state.commit
                or state.term != self.reported_hard_state.term
                or state.vote != self.reported_hard_state.vote)

    cdef object soft_state(self):
        return SoftState(self.state.leader, Role(self.state.role))

    cdef HardState hard_state(self):
        return hard_state_new(self.state.term, self.state.vote, self.state.log.committed)

    def status(self):
        cdef bint leads = self.state.role == ROLE_LEADER
        return Status(
            self.state.node, self.hard_state(), self.soft_state(), self.state.log.applied,
            self.state.membership.configuration,
            self.state.membership.progress if leads else {}, self.state.transferee)

    @property
    def node(self):
        return self.state.node

    @property
    def term(self):
        return self.state.term

    @property
    def vote(self):
        return self.state.vote

    @property
    def role(self):
        return Role(self.state.role)

    @property
    def leads(self):
        return self.state.role == ROLE_LEADER

    @property
    def leader(self):
        return self.state.leader

    @property
    def committed(self):
        return self.state.log.committed

    @property
    def applied(self):
        return self.state.log.applied

    @property
    def applying(self):
        return self.state.log.applying

    @property
    def first_index(self):
        return self.state.log.first_index()

    @property
    def last_index(self):
        return self.state.log.last_index()

    def entries(self, uint64_t low, uint64_t high, uint64_t bytes_max):
        cdef uint64_t size_bytes = 0
        return self.state.log.entries(low, high, bytes_max, &size_bytes)

    @property
    def configuration(self):
        return self.state.membership.configuration

    @property
    def conf_state(self):
        return self.state.membership.configuration.conf_state()

    @property
    def campaigns(self):
        return self.state.campaign_count, self.state.skipped_campaign_count

    @property
    def is_confirming(self):
        return (len(self.state.reads.waiting) > 0 or len(self.state.reads.rounds) > 0)

    @property
    def lead_transferee(self):
        return self.state.transferee

    @property
    def election_elapsed(self):
        return self.state.election_elapsed

    @property
    def election_timeout(self):
        return self.state.timeout_ticks

    @election_timeout.setter
    def election_timeout(self, uint64_t ticks):
        self.state.timeout_ticks = ticks


# --- Starting ------------------------------------------------------------------------------------

cdef int restart(RaftState state, Storage storage, uint64_t applied) except -1:
    # Resume from the stored state. The hard state may be older than the applied index, because a
    # change of only the commit index is not synced.
    cdef HardState hard_state
    cdef ConfState conf_state
    cdef uint64_t last_index = state.log.last_index()
    hard_state, conf_state = storage.initial_state()
    if hard_state.commit > last_index or applied > last_index:
        raise ValueError(f"the log ends at {last_index}, before the commit index "
                         f"{hard_state.commit} or the applied index {applied}")
    if 0 < applied < state.log.applied:
        raise ValueError(f"the log begins after {state.log.applied}, but only {applied} was "
                         "applied")
    state.set_membership(state.membership.rebuilt(conf_state, last_index))
    state.term = hard_state.term
    state.vote = hard_state.vote
    state.log.commit_to(max(hard_state.commit, applied))
    if applied:
        state.log.applied_to(applied, 0)
    if state.lease_reads and hard_state.term:
        state.grace_ticks = state.election_ticks
    state.become_follower(state.term, 0)
    if state.logger is not None:
        peers = ",".join(
            [f"{node:x}" for node in state.membership.configuration.all_voters()])
        state.say(INFO, f"newRaft {state.node:x} [peers: [{peers}], term: {state.term}, "
                        f"commit: {state.log.committed}, applied: {state.log.applied}, "
                        f"lastindex: {last_index}, lastterm: {state.log.last_term()}]")
    return 0


# --- Messages in ---------------------------------------------------------------------------------

cdef int check_message(RaftState state, Message message) except -1:
    # Reject messages that no correct member or driver sends, so other functions can ignore them.
    cdef int type = message.type
    if not MSG_HUP <= type <= MSG_FORGET_LEADER:
        raise StepError(f"raft: invalid message type {type}")
    if (message.term | message.log_term | message.index | message.commit) >> 63:
        raise StepError("raft: a number is out of range")
    if is_storage_thread(message.sender):
        return 0
    if type in (MSG_HUP, MSG_BEAT, MSG_UNREACHABLE, MSG_SNAP_STATUS, MSG_CHECK_QUORUM,
                MSG_STORAGE_APPEND, MSG_STORAGE_APPEND_RESP, MSG_STORAGE_APPLY,
                MSG_STORAGE_APPLY_RESP):
        raise StepError("raft: cannot step raft local message")
    if type in (MSG_APP_RESP, MSG_VOTE_RESP, MSG_HEARTBEAT_RESP, MSG_READ_INDEX_RESP,
                MSG_PRE_VOTE_RESP) and state.membership.find(message.sender) is None:
        raise StepError("raft: cannot step as peer not found")
    if message.term == 0 and type in (MSG_VOTE, MSG_VOTE_RESP, MSG_PRE_VOTE, MSG_PRE_VOTE_RESP):
        raise StepError("raft: vote message without a term")
    if type == MSG_PROP and not message.entries:
        raise StepError("raft: proposal without entries")
    return 0


cdef int step_any(RaftState state, Message message) except -1:
    cdef int type = message.type
    cdef bint is_timely = accept_term(state, message)
    if type == MSG_STORAGE_APPEND_RESP:
        return appended(state, message, is_timely)
    if not is_timely:
        return 0
    if type == MSG_VOTE or type == MSG_PRE_VOTE:
        return handle_vote_request(state, message)
    if type == MSG_STORAGE_APPLY_RESP:
        return applied(state, message.entries)
    if type == MSG_HUP:
        return campaign(state, CAMPAIGN_PRE_VOTE if state.pre_vote else CAMPAIGN_ELECTION)
    return step_by_role(state, message)


cdef int step_by_role(RaftState state, Message message) except -1:
    if state.role == ROLE_LEADER:
        return leader_step(state, message)
    if state.role == ROLE_FOLLOWER:
        return follower_step(state, message)
    return candidate_step(state, message)


# --- Responses from storage and the state machine ------------------------------------------------

cdef int appended(RaftState state, Message message, bint is_timely) except -1:
    cdef Snapshot snapshot = message.snapshot
    # A stored snapshot counts in any term, but entries from an old term may have been replaced.
    if is_timely and message.index:
        state.log.stored_to(message.index, message.log_term)
    if snapshot is not None:
        if snapshot.index > state.log.committed:
            raise StepError("raft: storage acknowledged an unknown snapshot")
        state.log.stored_snapshot(snapshot.index)
        applied_to(state, max(snapshot.index, state.log.applied), 0)
    return 0


cdef int applied(RaftState state, list entries) except -1:
    cdef uint64_t index, data_bytes = 0
    cdef Entry entry
    if not entries:
        return 0
    index = (<Entry>entries[len(entries) - 1]).index
    if index > state.log.applying:
        raise StepError(f"raft: entry {index} was applied before it was handed out")
    for entry in entries:
        data_bytes += <uint64_t>len(entry.data)
    state.uncommitted_bytes -= min(state.uncommitted_bytes, data_bytes)
    # A snapshot may have moved the applied index beyond these entries meanwhile.
    return applied_to(state, max(index, state.log.applied), entries_size(entries))


cdef int applied_to(RaftState state, uint64_t index, uint64_t size_bytes) except -1:
    state.log.applied_to(index, size_bytes)
    if (state.role == ROLE_LEADER and state.membership.configuration.auto_leave
            and index >= state.pending_conf_index):
        leave_joint(state)
    return 0


cdef int leave_joint(RaftState state) except -1:
    configuration = state.membership.configuration
    try:
        propose_entries(state, [entry_new(0, 0, ENTRY_CONF_CHANGE_V2, b"")])
    except ProposalDropped as error:
        # Retried when the next entry is applied.
        if state.logger is not None:
            state.say(DEBUG, "not initiating automatic transition out of joint configuration "
                             f"{configuration}: {error}")
        return 0
    if state.logger is not None:
        state.say(INFO, "initiating automatic transition out of joint configuration "
                        f"{configuration}")
    return 0


# Update the leader's state after a membership change.
cdef int lead_on(RaftState state) except -1:
    cdef Progress own = state.membership.find(state.node)
    cdef Progress peer
    if own is None or own.is_learner:
        if state.steps_down_on_removal:
            state.become_follower(state.term, 0)
        return 0
    if advance_commit(state):
        # The new quorum may be smaller.
        broadcast_append(state)
        serve_reads(state)
    else:
        for peer in state.membership.members:
            if peer.node != state.node:
                send_append(state, peer, False)
    release_reads(state)
    if state.transferee and not state.membership.configuration.has_voter(state.transferee):
        state.transferee = 0
    return 0


# --- Messages out --------------------------------------------------------------------------------

cdef list messages_to_others(RaftState state):
    # Synchronous mode: the driver sends all of these after it has stored the Ready's state.
    cdef list messages = state.messages[:]
    cdef Message message
    for message in state.messages_after_append:
        if message.to != state.node:
            messages.append(message)
    return messages


cdef list own_messages(RaftState state, Ready ready):
    cdef list messages = []
    cdef Message message
    for message in state.messages_after_append:
        if message.to == state.node:
            messages.append(message)
    if needs_append_response(state, ready):
        messages.append(append_response(state, ready))
    if ready.committed_entries:
        messages.append(apply_response(state, ready))
    return messages


cdef list messages_to_all(RaftState state, Ready ready):
    # Asynchronous mode: storage and the state machine receive messages, just like peers.
    cdef list messages = state.messages[:]
    cdef list promises = state.messages_after_append
    if (ready.entries or promises or ready.snapshot is not None
            or (ready.hard_state is not None and not hard_state_is_empty(ready.hard_state))):
        messages.append(append_request(state, ready))
    if ready.committed_entries:
        messages.append(apply_request(state, ready))
    return messages


cdef Message append_request(RaftState state, Ready ready):
    cdef Message request = message_new(MSG_STORAGE_APPEND, append_thread())
    request.sender = state.node
    request.entries = ready.entries
    request.snapshot = ready.snapshot
    if ready.hard_state is not None:
        request.term = ready.hard_state.term
        request.vote = ready.hard_state.vote
        request.commit = ready.hard_state.commit
    request.responses = state.messages_after_append[:]
    if needs_append_response(state, ready):
        request.responses.append(append_response(state, ready))
    return request


cdef bint needs_append_response(RaftState state, Ready ready) except -1:
    return len(state.log.unstable) > 0 or ready.snapshot is not None


cdef Message append_response(RaftState state, Ready ready):
    # Name the last entry even if an earlier Ready contained it. Appends are written in order, and
    # the earlier response is ignored if the term has changed since.
    cdef Message response = message_new(MSG_STORAGE_APPEND_RESP, state.node)
    response.sender = append_thread()
    response.term = state.term
    if state.log.unstable:
        response.index = state.log.last_index()
        response.log_term = state.log.last_term()
    response.snapshot = ready.snapshot
    return response


cdef Message apply_request(RaftState state, Ready ready):
    cdef Message request = message_new(MSG_STORAGE_APPLY, apply_thread())
    request.sender = state.node
    request.entries = ready.committed_entries
    request.responses = [apply_response(state, ready)]
    return request


cdef Message apply_response(RaftState state, Ready ready):
    cdef Message response = message_new(MSG_STORAGE_APPLY_RESP, state.node)
    response.sender = apply_thread()
    response.entries = ready.committed_entries
    return response
