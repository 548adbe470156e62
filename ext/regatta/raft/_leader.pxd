"""Handles proposals, reads and transfers as a leader."""
from libc.stdint cimport uint64_t

from regatta.raft._message cimport Message
from regatta.raft._raft_state cimport RaftState

# Make a candidate the leader, or a follower if it is no longer a member.
cdef int become_leader(RaftState state) except -1
# Advance the clock: see Core.tick.
cdef int leader_tick(RaftState state, uint64_t passed, uint64_t heard) except -1
cdef int leader_step(RaftState state, Message message) except -1

# Append one entry for each of *datas*. Raises ProposalDropped if nothing was appended.
cdef int propose_data(RaftState state, list datas) except -1
# Append *entries*, which have no term or index yet. Raises ProposalDropped if nothing was appended,
# and StepError for an invalid membership change.
cdef int propose_entries(RaftState state, list entries) except -1

# Respond to the reads that need no confirmation, and start a round for the others.
cdef int serve_reads(RaftState state) except -1
# Respond to confirmed reads, after a heartbeat response or a membership change.
cdef int release_reads(RaftState state) except -1
