"""A group's membership. It is immutable: each change returns a new membership."""
cimport cython
from libc.stdint cimport uint64_t

from regatta.raft._message cimport ConfChange, ConfState
from regatta.raft._progress cimport Progress


@cython.final
cdef class Configuration:
    # Sorted ids. Invariants: no id is both voter and learner; learners_next is a subset of the
    # outgoing voters, and so empty without them, and is disjoint from the incoming voters.
    cdef readonly tuple voters              # the incoming half, the only one when not joint
    cdef readonly tuple voters_outgoing     # empty when not joint
    cdef readonly tuple learners
    cdef readonly tuple learners_next       # become learners when the joint state is left
    cdef readonly bint auto_leave           # the leader leaves the joint state automatically

    cdef inline bint is_joint(self) noexcept:
        return len(self.voters_outgoing) > 0
    # Whether *node* votes in either half.
    cdef bint has_voter(self, uint64_t node)
    # The sorted ids of the voters of both halves, which a candidate requests votes from.
    cdef tuple all_voters(self)
    cdef ConfState conf_state(self)


@cython.final
cdef class Membership:
    """A configuration, and the progress of each of its members."""
    cdef readonly Configuration configuration
    cdef list members                       # of Progress, in ascending order of ids
    cdef list incoming                      # of Progress, the voters of each half
    cdef list outgoing
    cdef uint64_t window_count_max          # window limits for new members
    cdef uint64_t window_bytes_max
    cdef uint64_t *acknowledged             # scratch buffer with one index per member

    # A member's progress, or None for a non-member.
    cdef Progress find(self, uint64_t node)
    # The highest index that a majority of each half has acknowledged.
    cdef uint64_t committed_index(self) noexcept
    # Whether a majority of each half has responded recently.
    cdef bint is_active(self) noexcept
    # The VOTE_* result of *votes*, which maps ids to bools.
    cdef int vote_result(self, dict votes) except -1
    # The numbers of granted and rejected votes.
    cdef tuple tally(self, dict votes)

    # The membership after a change. Both share the progress of unchanged members; new ones start at
    # *last_index*, or 1. Raises MembershipError.
    cdef Membership changed(self, ConfChange change, uint64_t last_index)
    # The membership that *conf_state* describes, with fresh progress for every member.
    cdef Membership rebuilt(self, ConfState conf_state, uint64_t last_index)

# Return an empty membership.
cdef Membership membership_new(uint64_t window_count_max, uint64_t window_bytes_max)
