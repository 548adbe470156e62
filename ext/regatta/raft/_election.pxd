"""Elections: campaigns, votes, and the handling of terms."""
from libc.stdint cimport uint64_t

from regatta.raft._message cimport Message
from regatta.raft._raft_state cimport RaftState

cdef enum:                      # kinds of campaign
    CAMPAIGN_PRE_VOTE           # ask whether an election would succeed; no term changes
    CAMPAIGN_ELECTION
    CAMPAIGN_TRANSFER           # requested by the leader, so voters ignore its lease

# Start an election if this replica is eligible.
cdef int campaign(RaftState state, int kind) except -1
# Advance the clock of a non-leader. See Core.tick for *heard*.
cdef int follower_tick(RaftState state, uint64_t heard) except -1
# Compare the message's term with the local term, and adopt it if it is higher. Return whether to
# handle the message.
cdef bint accept_term(RaftState state, Message message) except -1
# Handle a MsgVote or a MsgPreVote.
cdef int handle_vote_request(RaftState state, Message message) except -1
# Handle a MsgVoteResp or a MsgPreVoteResp.
cdef int handle_vote_response(RaftState state, Message message) except -1
