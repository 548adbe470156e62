"""Handles messages as a follower or a candidate."""
from regatta.raft._message cimport Message
from regatta.raft._raft_state cimport RaftState

cdef int follower_step(RaftState state, Message message) except -1
# Handle a message as a candidate. A message from its term's leader makes it a follower.
cdef int candidate_step(RaftState state, Message message) except -1
