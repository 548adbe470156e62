from libc.stdint cimport uint64_t

from regatta.raft._leader cimport become_leader
from regatta.raft._message cimport (
    MSG_APP, MSG_APP_RESP, MSG_HEARTBEAT, MSG_PRE_VOTE, MSG_PRE_VOTE_RESP, MSG_SNAP,
    MSG_STORAGE_APPEND_RESP, MSG_VOTE, MSG_VOTE_RESP, ROLE_LEADER, ROLE_PRE_CANDIDATE, Message,
    message_new,
)
from regatta.raft._quorum cimport VOTE_LOST, VOTE_WON
from regatta.raft._raft_state cimport DEBUG, INFO, WARN, RaftState, message_name

cdef bytes TRANSFER_CONTEXT = b"transfer"

# --- Campaigns -----------------------------------------------------------------------------------


cdef int follower_tick(RaftState state, uint64_t heard) except -1:
    state.election_elapsed += heard
    if state.election_elapsed >= state.timeout_ticks and state.is_promotable():
        state.election_elapsed = 0
        campaign(state, CAMPAIGN_PRE_VOTE if state.pre_vote else CAMPAIGN_ELECTION)
    return 0


cdef int campaign(RaftState state, int kind) except -1:
    if state.role == ROLE_LEADER:
        if state.logger is not None:
            state.say(DEBUG, f"{state.node:x} ignoring MsgHup because already leader")
        return 0
    if not state.is_promotable():
        if state.logger is not None:
            state.say(WARN, f"{state.node:x} is unpromotable and can not campaign")
        return 0
    # Votes would be counted against an outdated membership.
    if state.log.has_conf_change_to_apply():
        if state.logger is not None:
            state.say(WARN, f"{state.node:x} cannot campaign at term {state.term} since "
                            "there are still pending configuration changes to apply")
        state.skipped_campaign_count += 1
        return 0
    if state.logger is not None:
        state.say(INFO, f"{state.node:x} is starting a new election at term {state.term}")
    if kind == CAMPAIGN_PRE_VOTE:
        state.become_pre_candidate()
        ask_for_votes(state, MSG_PRE_VOTE, state.term + 1, b"")
    else:
        state.become_candidate()
        ask_for_votes(state, MSG_VOTE, state.term,
                      TRANSFER_CONTEXT if kind == CAMPAIGN_TRANSFER else b"")
    return 0


cdef int ask_for_votes(RaftState state, int type, uint64_t term, bytes context) except -1:
    cdef uint64_t last_index = state.log.last_index(), last_term = state.log.last_term()
    cdef uint64_t node
    cdef Message message
    for node in state.membership.configuration.all_voters():
        if node == state.node:
            # The candidate's own vote counts only once it is durable, so send it as a message.
            message = message_new(response_type_of(type), node)
            message.term = term
        else:
            if state.logger is not None:
                state.say(INFO, f"{state.node:x} [logterm: {last_term}, index: {last_index}] "
                                f"sent {message_name(type)} request to {node:x} at term "
                                f"{state.term}")
            message = message_new(type, node)
            message.term = term
            message.index = last_index
            message.log_term = last_term
            message.context = context
        state.send(message)
    return 0


cdef int response_type_of(int type) noexcept:
    return MSG_PRE_VOTE_RESP if type == MSG_PRE_VOTE else MSG_VOTE_RESP


cdef int handle_vote_response(RaftState state, Message message) except -1:
    cdef bint is_pre = state.role == ROLE_PRE_CANDIDATE
    cdef int result
    if message.type != (MSG_PRE_VOTE_RESP if is_pre else MSG_VOTE_RESP):
        return 0                # a response to an earlier campaign
    state.votes.setdefault(message.sender, not message.reject)
    if state.logger is not None:
        say_count(state, message)
    result = state.membership.vote_result(state.votes)
    if result == VOTE_WON and is_pre:
        state.become_candidate()
        ask_for_votes(state, MSG_VOTE, state.term, b"")
    elif result == VOTE_WON:
        become_leader(state)
    elif result == VOTE_LOST:
        # Keep the current term: a pre-vote response may carry the next term, which has not begun.
        state.become_follower(state.term, 0)
    return 0


cdef int say_count(RaftState state, Message message) except -1:
    cdef str name = message_name(message.type)
    outcome = f"{name} rejection" if message.reject else name
    granted, rejected = state.membership.tally(state.votes)
    state.say(INFO, f"{state.node:x} received {outcome} from {message.sender:x} at term "
                    f"{state.term}")
    state.say(INFO, f"{state.node:x} has received {granted} {name} votes and {rejected} vote "
                    "rejections")
    return 0


# --- Terms ---------------------------------------------------------------------------------------

cdef bint accept_term(RaftState state, Message message) except -1:
    if message.term == 0 or message.term == state.term:
        return True             # local messages have no term
    if message.term > state.term:
        return accept_higher_term(state, message)
    respond_to_lower_term(state, message)
    return False


cdef bint accept_higher_term(RaftState state, Message message) except -1:
    cdef int type = message.type
    cdef bint is_vote = type == MSG_VOTE or type == MSG_PRE_VOTE
    cdef uint64_t ticks
    if is_vote and message.context != TRANSFER_CONTEXT:
        ticks = promised_ticks(state)
        if ticks:
            if state.logger is not None:
                tail = vote_tail(state, message, "from")
                state.say(INFO, f"{vote_head(state)} ignored {tail}: lease is not expired "
                                f"(remaining ticks: {ticks})")
            return False
    if type == MSG_PRE_VOTE or (type == MSG_PRE_VOTE_RESP and not message.reject):
        return True             # its term may never begin
    if state.logger is not None:
        state.say(INFO, f"{state.node:x} [term: {state.term}] received a "
                        f"{message_name(type)} message with higher term from "
                        f"{message.sender:x} [term: {message.term}]")
    state.become_follower(
        message.term, message.sender if type in (MSG_APP, MSG_HEARTBEAT, MSG_SNAP) else 0)
    return True


cdef uint64_t promised_ticks(RaftState state) noexcept:
    # Return how long this replica must not vote for another node, because of the leader's lease.
    cdef uint64_t ticks = state.grace_ticks
    if (state.check_quorum and state.leader
            and state.election_elapsed < state.election_ticks):
        ticks = max(ticks, state.election_ticks - state.election_elapsed)
    return ticks


cdef int respond_to_lower_term(RaftState state, Message message) except -1:
    cdef int type = message.type
    cdef Message response
    if (state.check_quorum or state.pre_vote) and type in (MSG_HEARTBEAT, MSG_APP):
        # Notify the former leader of the higher term. With check_quorum or pre_vote, it would not
        # learn the term from vote requests.
        state.send(message_new(MSG_APP_RESP, message.sender))
    elif type == MSG_PRE_VOTE:
        # The response tells an outdated candidate the current term.
        if state.logger is not None:
            state.say(INFO,
                      f"{vote_head(state)} rejected {vote_tail(state, message, 'from')}")
        response = message_new(MSG_PRE_VOTE_RESP, message.sender)
        response.term = state.term
        response.reject = True
        state.send(response)
    elif type == MSG_STORAGE_APPEND_RESP and message.index:
        # Another leader may have replaced these entries since.
        if state.logger is not None:
            state.say(INFO, f"{state.node:x} [term: {state.term}] ignored entry appends "
                            f"from a MsgStorageAppendResp message with lower term "
                            f"[term: {message.term}]")
    elif type != MSG_STORAGE_APPEND_RESP and state.logger is not None:
        state.say(INFO, f"{state.node:x} [term: {state.term}] ignored a "
                        f"{message_name(type)} message with lower term from "
                        f"{message.sender:x} [term: {message.term}]")
    return 0


# --- Votes ---------------------------------------------------------------------------------------

cdef int handle_vote_request(RaftState state, Message message) except -1:
    cdef bint is_pre = message.type == MSG_PRE_VOTE
    cdef Message response = message_new(response_type_of(message.type), message.sender)
    cdef bint is_free = (state.vote == message.sender
                         or (state.vote == 0 and state.leader == 0)
                         or (is_pre and message.term > state.term))
    if is_free and state.log.is_up_to_date(message.index, message.log_term):
        if state.logger is not None:
            state.say(INFO,
                      f"{vote_head(state)} cast {vote_tail(state, message, 'for')}")
        # Use the request's term: a pre-candidate would ignore a response with the local term.
        response.term = message.term
        if not is_pre:
            state.election_elapsed = 0
            state.vote = message.sender
    else:
        if state.logger is not None:
            state.say(INFO,
                      f"{vote_head(state)} rejected {vote_tail(state, message, 'from')}")
        response.term = state.term
        response.reject = True
    return state.send(response)


cdef str vote_head(RaftState state):
    return (f"{state.node:x} [logterm: {state.log.last_term()}, index: "
            f"{state.log.last_index()}, vote: {state.vote:x}]")


cdef str vote_tail(RaftState state, Message message, str relation):
    return (f"{message_name(message.type)} {relation} {message.sender:x} [logterm: "
            f"{message.log_term}, index: {message.index}] at term {state.term}")
