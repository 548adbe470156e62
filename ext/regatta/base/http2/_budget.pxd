"""The memory of the requests and responses of all connections, and its limit.

There is one budget per process. Sessions update it once per batch, not for each call.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t

cdef struct Budget:
    size_t bytes_max
    size_t received             # streams without their responses
    size_t making               # responses that are being built, and requests waiting for memory
    size_t unsent               # complete responses that are not sent
    uint64_t evictions          # connections closed to free memory
    uint64_t refusals           # calls rejected for lack of memory

cdef Budget *process_budget() noexcept nogil

cdef inline size_t budget_used(const Budget *budget) noexcept nogil:
    return budget.received + budget.making + budget.unsent


cdef inline bint budget_is_tight(const Budget *budget) noexcept nogil:
    """Return whether three quarters is in use, so that the largest users of memory must wait."""
    return budget_used(budget) >= budget.bytes_max - budget.bytes_max // 4


cdef inline bint budget_is_spent(const Budget *budget) noexcept nogil:
    """Return whether the budget is used up, so that the largest users of memory are closed."""
    return budget_used(budget) >= budget.bytes_max


cdef inline bint budget_is_busy(const Budget *budget) noexcept nogil:
    """Return whether too much is unsent to build responses for nearly closed windows."""
    return budget.unsent >= min(budget.bytes_max // 8, <size_t>16 << 20)
