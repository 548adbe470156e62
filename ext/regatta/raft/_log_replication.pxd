"""Replication by a leader: appends, heartbeats and snapshots, and their responses."""
from libc.stdint cimport uint64_t

from regatta.raft._message cimport Message
from regatta.raft._progress cimport Progress
from regatta.raft._raft_state cimport RaftState

# Send *peer* the next entries, or a snapshot if they are compacted, unless it is paused. An empty
# append is sent only with *even_if_empty*. Return whether anything was sent.
cdef bint send_append(RaftState state, Progress peer, bint even_if_empty) except -1
cdef int broadcast_append(RaftState state) except -1
# The peers echo *token* in their responses.
cdef int broadcast_heartbeat(RaftState state, bytes token) except -1

# Commit the entries that a quorum has. Return whether the commit index advanced.
cdef bint advance_commit(RaftState state) except -1

# Handle responses from *peer*. append_accepted may commit entries, and returns False if stale.
cdef bint append_accepted(RaftState state, Progress peer, Message message) except -1
cdef int append_refused(RaftState state, Progress peer, Message message) except -1
cdef int handle_heartbeat_response(RaftState state, Progress peer) except -1

# Handle the driver's reports about *peer*.
cdef int peer_unreachable(RaftState state, Progress peer) except -1
cdef int snapshot_reported(RaftState state, Progress peer, bint failed) except -1
