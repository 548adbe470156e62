from libc.stddef cimport size_t

from regatta.base.limits import MIB

# The limit until set_memory_max() is called.
cdef Budget BUDGET = [1024 * <size_t>MIB, 0, 0, 0, 0, 0]


cdef Budget *process_budget() noexcept nogil:
    return &BUDGET


def set_memory_max(size_t bytes_max):
    BUDGET.bytes_max = max(bytes_max, <size_t>1)


def memory_state():
    return {
        "max": BUDGET.bytes_max, "received": BUDGET.received, "making": BUDGET.making,
        "unsent": BUDGET.unsent, "evictions": BUDGET.evictions, "refusals": BUDGET.refusals,
    }


def add_making(Py_ssize_t size):
    BUDGET.making += <size_t>size


def add_received(Py_ssize_t size):
    BUDGET.received += <size_t>size


def memory_is_tight():
    return budget_is_tight(&BUDGET)


def memory_is_spent():
    return budget_is_spent(&BUDGET)


def count_refusal():
    BUDGET.refusals += 1
