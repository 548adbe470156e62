cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport int64_t, uint8_t, uint64_t
from libc.string cimport memcmp, memcpy

from regatta.raft._message cimport Entry, entry_new

from regatta.base import limits
from regatta.base.errors import Outcome, Reason, Unavailable

cdef enum:
    # Checking disk space costs as much as the rest of a Put, so space is reserved for this many
    # commands at a time.
    RESERVED_COMMANDS = 32
    RESERVED_COMMAND_BYTES = 2048   # per command; one of up to a page counts twice, a larger one reserves its own

SKIPPED = "a snapshot replaced the table's log: the write may still have taken effect"
REPLACED = "the log entry was overwritten by another leader: nothing was written"


@cython.final
cdef class Backlog:
    """Counts and limits the writes that await a response. See the .pyi stub."""

    def __cinit__(self):
        self.bytes_max, self.work_us_max = limits.queue_bytes_max, limits.queue_work_us_max

    cpdef int take(self, Backlog share, int64_t command_bytes, int64_t work_us, bint adds_data,
                   int count=1, bint in_advance=False) except -1:
        # A group may use as much as it leaves free for the others, so one group can fill half.
        if (share.bytes + command_bytes > self.bytes_max - self.bytes
                or share.work_us + work_us > self.work_us_max - self.work_us):
            return BUSY
        if in_advance and command_bytes <= 2 * RESERVED_COMMAND_BYTES:
            if not self.reserve_in_advance(adds_data) or (
                    command_bytes > RESERVED_COMMAND_BYTES and not self.reserve_in_advance(adds_data)):
                return NO_SPACE
        elif not self.reserve_space(command_bytes, count, adds_data):
            return NO_SPACE
        self.add(count, command_bytes, work_us)
        share.add(count, command_bytes, work_us)
        return TAKEN

    cdef bint reserve_in_advance(self, bint adds_data) except -1:
        if self.reserved_commands[adds_data] == 0:
            if not self.reserve_space(
                    RESERVED_COMMANDS * RESERVED_COMMAND_BYTES, RESERVED_COMMANDS, adds_data):
                return False
            self.reserved_commands[adds_data] = RESERVED_COMMANDS
        self.reserved_commands[adds_data] -= 1
        return True

    cpdef int add(self, Py_ssize_t count, int64_t command_bytes, int64_t work_us) except -1:
        self.count += count
        self.bytes += command_bytes
        self.work_us += work_us
        return 0


cdef class PendingWrite:
    """A proposed command and the receiver of its result. See the .pyi stub."""

    def __init__(self, bytes command not None, int64_t work_us):
        self.command, self.work_us = command, work_us

    cpdef int complete(self, int code, bint failure_branch, bytes payload) except -1:
        raise NotImplementedError

    cpdef int fail(self, object error) except -1:
        raise NotImplementedError

    cpdef int check_deadline(self, int64_t time_ns, bint is_dropped) except -1:
        raise NotImplementedError


def assign_indexes(list writes not None, uint64_t first_index, uint64_t term):
    """Assign consecutive log indexes to *writes*, starting at *first_index*."""
    cdef PendingWrite write
    for write in writes:
        write.index, write.term = first_index, term
        first_index += 1


def complete(object pending not None, list entries not None, list results not None):
    """Complete the *pending* writes that *entries* decide. Return their count, bytes and work."""
    cdef Py_ssize_t i, count = 0, size = 0
    cdef int64_t work_us = 0
    cdef Entry entry
    cdef PendingWrite write
    if len(entries) != len(results):
        raise ValueError(f"got {len(entries)} entries but {len(results)} results")
    for i in range(len(entries)):
        entry = entries[i]
        while pending:
            write = <PendingWrite?>pending[0]
            if write.index > entry.index:
                break
            pending.popleft()
            count += 1
            size += len(write.command)
            work_us += write.work_us
            if write.index < entry.index:
                write.fail(Unavailable(SKIPPED, reason=Reason.REPLICA_REPLACED))
            elif write.term != entry.term:
                write.fail(Unavailable(REPLACED, reason=Reason.LEADER_CHANGED, outcome=Outcome.NOT_APPLIED))
            else:
                code, failure_branch, payload = results[i]
                write.complete(code, failure_branch, payload)
        if not pending:
            break
    return count, size, work_us


# Forwarded writes. Each command ends with the id of the write that waits for it.

cdef enum:
    RUN_BYTES = 8
    WAITER_BYTES = 3 + RUN_BYTES + 8    # field header, run id, write number

cdef const uint8_t *waiter_head = b"\xba\x06\x10"      # field 103 of a Command, 16 bytes


def forward(list writes not None, bytes run not None, uint64_t first, uint64_t term,
            dict forwarded not None):
    """Return entries for the leader of *term*. Add the writes to *forwarded*, from *first* on."""
    cdef uint64_t number = first
    cdef PendingWrite write
    cdef list entries = []
    for write in writes:
        write.term, forwarded[number] = term, write
        entries.append(entry_for(write, run, number))
        number += 1
    return entries


def forward_again(dict forwarded not None, bytes run not None, uint64_t term):
    """Return the entries already forwarded to the leader of *term*, oldest first."""
    cdef PendingWrite write
    return [entry_for(write, run, number)
            for number, write in forwarded.items() if write.term == term]


cdef Entry entry_for(PendingWrite write, bytes run, uint64_t number):
    """Return the entry for a forwarded write: its command followed by the write's id."""
    cdef uint8_t[WAITER_BYTES] waiter
    if len(run) != RUN_BYTES:
        raise ValueError(f"invalid run id: {len(run)} bytes")
    memcpy(waiter, waiter_head, 3)
    memcpy(waiter + 3, PyBytes_AS_STRING(run), RUN_BYTES)
    memcpy(waiter + 3 + RUN_BYTES, &number, sizeof(number))
    return entry_new(0, <uint64_t>write.work_us, 0,
                     write.command + PyBytes_FromStringAndSize(<char *>waiter, WAITER_BYTES))


def take_new(list entries not None, dict taken not None):
    """Return the *entries* not received before. *taken* holds each run's last write number."""
    cdef Entry entry
    cdef bytes run
    cdef list found = []
    for entry in entries:
        if not has_waiter(entry.data):
            continue
        run = entry.data[len(entry.data) - RUN_BYTES - 8:len(entry.data) - 8]
        number = number_in(entry.data, run)
        if number > taken.get(run, 0):
            taken[run] = number
            found.append(entry)
    return found


cpdef bint has_waiter(bytes data) noexcept:
    """Return whether the data of an entry ends with the id of a forwarded write."""
    return (len(data) >= WAITER_BYTES
            and memcmp(PyBytes_AS_STRING(data) + len(data) - WAITER_BYTES, waiter_head, 3) == 0)


cdef object number_in(bytes data, bytes run):
    """Return a command's write number if the write belongs to *run*, else None."""
    cdef uint64_t number
    cdef const char *waiter = PyBytes_AS_STRING(data) + len(data) - WAITER_BYTES
    if not has_waiter(data) or memcmp(waiter + 3, PyBytes_AS_STRING(run), RUN_BYTES) != 0:
        return None
    memcpy(&number, waiter + 3 + RUN_BYTES, sizeof(number))
    return number


def take_back(dict forwarded not None, bytes run not None, list entries not None):
    """Remove and return the *forwarded* writes of *entries*, which are in no log."""
    cdef Entry entry
    found = [forwarded.pop(number_in(entry.data, run), None) for entry in entries]
    return [write for write in found if write is not None]


def take_lost(dict forwarded not None, uint64_t term):
    """Remove and return the writes that were *forwarded* to leaders of terms before *term*."""
    cdef PendingWrite write
    lost = [number for number, write in forwarded.items() if write.term < term]
    return [forwarded.pop(number) for number in lost]


def take_late_forwarded(dict forwarded not None, int64_t time_ns):
    """Time out the *forwarded* writes whose deadline has passed; remove and return them."""
    cdef PendingWrite write
    over = [number for number, write in forwarded.items()
            if write.check_deadline(time_ns, False) == OVER]
    return [forwarded.pop(number) for number in over]


def complete_forwarded(dict forwarded not None, bytes run not None, list entries not None,
                       list results not None):
    """Complete the *forwarded* writes that were applied; remove and return them."""
    cdef Py_ssize_t i
    cdef Entry entry
    cdef PendingWrite write
    cdef list done = []
    for i in range(len(entries)):
        entry = entries[i]
        found = forwarded.pop(number_in(entry.data, run), None)
        if found is not None:
            write = <PendingWrite>found
            write.index, write.term = entry.index, entry.term
            code, failure_branch, payload = results[i]
            write.complete(code, failure_branch, payload)
            done.append(write)
    return done


def check_deadlines(object writes not None, int64_t time_ns):
    """Time out the *writes* whose deadline has passed. Return how many deadlines remain."""
    cdef Py_ssize_t left = 0
    cdef PendingWrite write
    for write in writes:
        left += write.check_deadline(time_ns, False) == WAITS
    return left


def take_unwanted(list proposed not None, int64_t time_ns):
    """Remove and return the *proposed* writes whose callers are gone."""
    return take_over(proposed, time_ns, True)


def take_late(list writes not None, int64_t time_ns):
    """Remove and return the abandoned *writes*, which may already be in a log."""
    return take_over(writes, time_ns, False)


cdef list take_over(list writes, int64_t time_ns, bint is_dropped):
    cdef list over = []
    cdef list left = []
    cdef PendingWrite write
    for write in writes:
        (over if write.check_deadline(time_ns, is_dropped) == OVER else left).append(write)
    writes[:] = left
    return over
