"""Majorities of simple and of joint configurations."""
from libc.stdint cimport uint64_t

cdef enum:
    VOTE_PENDING
    VOTE_LOST
    VOTE_WON

cdef enum:
    # The committed index of a half without voters, which never blocks a commit.
    EVERYTHING = 0xFFFFFFFFFFFFFFFF

# How many of *count* voters make a majority.
cdef inline Py_ssize_t majority(Py_ssize_t count) noexcept nogil:
    return count // 2 + 1

# The highest index that a majority of *count* voters has acknowledged, or EVERYTHING if there are
# no voters. A voter that has acknowledged nothing has index 0. The array is not modified.
cdef uint64_t majority_index(const uint64_t *acknowledged, Py_ssize_t count) noexcept nogil

# The result of *granted* and *rejected* votes among *count* voters; won if there are no voters.
cdef int majority_vote(Py_ssize_t granted, Py_ssize_t rejected, Py_ssize_t count) noexcept nogil

# The joint result: won if both halves are won, lost if either half is lost.
cdef int joint_vote(int incoming, int outgoing) noexcept nogil
