from regatta.base import limits

from regatta.base.http2._budget cimport (
    Budget, budget_is_busy, budget_is_spent, budget_is_tight, process_budget,
)

cdef size_t unsent_bytes_max = limits.connection_unsent_bytes_max
cdef size_t unsent_busy_bytes_max = limits.connection_unsent_busy_bytes_max
cdef size_t stalled_bytes_max = limits.connection_stalled_bytes_max
cdef size_t unread_streams_bytes_max = limits.connection_unread_streams_bytes_max

cdef Budget *budget = process_budget()


cdef void output_limit_init(OutputLimit *limit) noexcept nogil:
    limit.unsent_bytes_max = stalled_bytes_max


cdef void output_limit_update(OutputLimit *limit, bint closed) noexcept nogil:
    limit.endless_bytes_max = 0 if budget_is_tight(budget) else unread_streams_bytes_max
    if budget_is_spent(budget):
        limit.unsent_bytes_max = 1
    elif closed or budget_is_tight(budget):
        limit.unsent_bytes_max = stalled_bytes_max
    elif budget_is_busy(budget):
        limit.unsent_bytes_max = min(unsent_busy_bytes_max + limit.credit_bytes, unsent_bytes_max)
    else:
        limit.unsent_bytes_max = unsent_bytes_max


cdef void output_limit_credit(OutputLimit *limit, size_t size) noexcept nogil:
    limit.credit_bytes = min(limit.credit_bytes + size, unsent_bytes_max)
