"""A leader's view of each peer: how much of the log it has, and the messages in flight."""
cimport cython
from libc.stdint cimport uint64_t


cdef struct Flight:             # one append message in flight
    uint64_t index              # index of its last entry
    uint64_t size_bytes         # encoded size of its entries


@cython.final
cdef class Window:
    """The append messages that a peer has not acknowledged yet, oldest first."""
    cdef readonly uint64_t count_max
    cdef readonly uint64_t bytes_max    # 0 means no limit
    # Invariant: count <= count_max and count <= capacity.
    cdef readonly uint64_t count
    cdef readonly uint64_t size_bytes   # total of all messages in flight
    # A ring buffer that grows on demand, since usually few messages are in flight.
    cdef Flight *ring
    cdef uint64_t capacity
    cdef uint64_t oldest                # position of the oldest message in the ring

    # Whether the next message has to wait. One message may exceed the byte limit, so that a message
    # larger than the limit can still be sent.
    cdef inline bint is_full(self) noexcept:
        return self.count >= self.count_max or 0 < self.bytes_max <= self.size_bytes

    # Add a sent message with entries up to *index*, which must grow. The window must have space.
    cdef int add(self, uint64_t index, uint64_t size_bytes) except -1
    # Remove the messages with entries up to *index*, which the peer has acknowledged.
    cdef void release(self, uint64_t index) noexcept
    cdef void clear(self) noexcept


@cython.final
cdef class Progress:
    """A leader's state for one member of the group, or for itself."""
    cdef readonly uint64_t node
    # Invariant: match < next.
    cdef readonly uint64_t match            # the peer's log is known to equal ours up to here
    cdef readonly uint64_t next             # the first index that the next append carries
    cdef int sending                        # PROGRESS_*, which Python sees as *state*
    # When probing: an append was sent and its response is pending. When replicating: the window was
    # full after the last append.
    cdef readonly bint flow_paused
    cdef readonly uint64_t pending_snapshot  # index of the snapshot in flight; 0 for none
    cdef readonly uint64_t sent_commit      # the highest commit index sent to the peer
    cdef readonly bint recently_active      # has responded since the last quorum check
    cdef readonly bint is_learner
    cdef readonly Window window

    # Reset the state, as after each change of the replica's role.
    cdef void reset(self, uint64_t next) noexcept
    # Return a copy with the given learner flag.
    cdef Progress as_learner(self, bint is_learner)

    # The three replication modes. After a snapshot, probing starts at the next index.
    cdef void become_probe(self) noexcept
    cdef void become_replicate(self) noexcept
    cdef void become_snapshot(self, uint64_t index) noexcept

    # Whether no append may be sent now.
    cdef bint is_paused(self) noexcept
    # Record a sent append of *entry_count* entries with a total of *size_bytes*.
    cdef int sent_entries(self, uint64_t entry_count, uint64_t size_bytes) except -1
    cdef inline void sent_commit_index(self, uint64_t index) noexcept:
        self.sent_commit = index
    # Whether the peer could use a commit index that it was not sent yet.
    cdef inline bint lacks_commit(self, uint64_t committed) noexcept:
        return committed > self.sent_commit and self.sent_commit + 1 < self.next

    # Record that the peer has all entries up to *index*. Return whether *match* advanced.
    cdef bint acknowledged(self, uint64_t index) noexcept
    # Handle a rejected append after *index*; the logs may match up to *hint*. Returns whether
    # *next* has moved back.
    cdef bint refused(self, uint64_t index, uint64_t hint) noexcept
    # Pause sending until the peer responds, and resume it.
    cdef inline void pause(self) noexcept:
        self.flow_paused = True
    cdef inline void resume(self) noexcept:
        self.flow_paused = False
    # The snapshot was lost: probing must not start after it.
    cdef inline void lose_snapshot(self) noexcept:
        self.pending_snapshot = 0

# Return progress for a new member, which counts as active until the next quorum check.
cdef Progress progress_new(uint64_t node, uint64_t next, uint64_t window_count_max,
                           uint64_t window_bytes_max)
