"""A replica's state, shared by all parts of the core.

Each part imports only from those listed before it: _replication, _leader, _election, _follower,
and _core, which has the public interface.
"""
cimport cython
from libc.stdint cimport uint64_t

from regatta.raft._log cimport Log
from regatta.raft._membership cimport Membership
from regatta.raft._message cimport Message
from regatta.raft._progress cimport Progress
from regatta.raft._read_index cimport ReadIndexQueue


@cython.final
cdef class RaftState:
    cdef uint64_t node
    cdef uint64_t term
    cdef uint64_t vote
    cdef uint64_t leader        # 0 if none is known
    cdef int role           # ROLE_*
    cdef Log log
    cdef Membership membership
    cdef object logger          # called with (level, text), or None

    # Time, in ticks.
    cdef uint64_t election_ticks, heartbeat_ticks
    cdef uint64_t timeout_ticks     # randomized again at each change of role
    cdef uint64_t election_elapsed  # since the leader's last message, or a leader's last check
    cdef uint64_t heartbeat_elapsed
    # After a restart with lease reads: how long a leader may still rely on this replica.
    cdef uint64_t grace_ticks
    cdef object draw_timeout

    # Candidate state.
    cdef dict votes             # maps each node to whether it granted its vote
    cdef uint64_t campaign_count, skipped_campaign_count    # since the start

    # Leader state.
    cdef uint64_t transferee    # the target of a leadership transfer, 0 for none
    # No membership change may be proposed until this index is applied. The index may be later than
    # the pending change in the log, but never earlier.
    cdef uint64_t pending_conf_index
    cdef uint64_t uncommitted_bytes     # data bytes of proposals not yet applied
    cdef ReadIndexQueue reads
    cdef uint64_t ticks_as_leader     # since it was elected
    cdef uint64_t first_own_index   # first index of its own term
    cdef bint lease_forfeited   # a transfer was started, whose election ignores leases

    # Settings: see Config.
    cdef bint check_quorum, pre_vote, lease_reads, forwards_proposals
    cdef bint validates_conf_changes, steps_down_on_removal, coalesces_probes
    cdef uint64_t message_bytes_max, uncommitted_bytes_max

    # Output for the next ready(). messages_after_append holds votes and acknowledgements, which
    # must not be sent until the entries and hard state are durable.
    cdef list messages, messages_after_append
    cdef list read_states

    cdef int say(self, int level, str text) except -1
    cdef int send(self, Message message) except -1
    # Whether this replica is eligible to become leader.
    cdef bint is_promotable(self)
    cdef int set_membership(self, Membership membership) except -1

    cdef int become_follower(self, uint64_t term, uint64_t leader) except -1
    cdef int become_candidate(self) except -1
    cdef int become_pre_candidate(self) except -1
    # Reset the state for *term*.
    cdef int reset(self, uint64_t term) except -1

# Names for log lines.
cdef str message_name(int type)
cdef str role_name(int role)

cdef enum:                      # levels of the logging module
    DEBUG = 10
    INFO = 20
    WARN = 30
    ERROR = 40
