"""Linearizable reads that wait until the leader has confirmed its leadership.

Reads are confirmed in rounds. A round is one heartbeat to all members that carries the round's
number. Once a quorum has responded, no other node can have been elected before the heartbeat was
sent. All reads that arrived before the heartbeat share the round, and later reads share the next.
"""
cimport cython
from libc.stdint cimport uint64_t

from regatta.raft._membership cimport Configuration


@cython.final
cdef class ReadIndexQueue:
    cdef list waiting           # (requester, context) of reads that belong to no round yet
    cdef list rounds            # of Round, unconfirmed, oldest first
    cdef uint64_t number        # the newest round's number; 0 before the first
    cdef dict responded         # the newest round that each node has responded to
    # When the newest confirmed round began, in the leader's ticks.
    cdef bint has_lease
    cdef uint64_t lease_start_tick

    cdef void clear(self)
    cdef int add(self, uint64_t requester, bytes context) except -1
    # Start a round at *tick* for all waiting reads, with *index* as their read index. *node* is the
    # leader, which counts towards the quorum.
    cdef int begin(self, uint64_t node, uint64_t index, uint64_t tick) except -1
    # The context of the newest round's heartbeats, empty if all rounds are confirmed.
    cdef bytes token(self)
    # Handle a heartbeat response. Its *token* may be invalid.
    cdef int acknowledge(self, uint64_t node, bytes token) except -1
    # Remove and return the reads that a quorum has confirmed, as (index, requester, context).
    cdef list take_confirmed(self, Configuration configuration)
    # Remove and return the waiting reads, as (requester, context).
    cdef list take_waiting(self)
