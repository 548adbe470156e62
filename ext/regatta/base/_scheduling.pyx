"""Tells Linux's scheduler which threads must run promptly. The stub documents the functions."""
from libc.stdint cimport uint32_t, uint64_t
from libc.string cimport memset

cdef extern from * nogil:
    """
    #include <sched.h>
    #include <sys/prctl.h>
    #include <sys/syscall.h>
    #include <unistd.h>
    typedef struct {            /* struct sched_attr, which older C libraries lack */
        uint32_t size, policy;
        uint64_t flags;
        int32_t nice;
        uint32_t priority;
        uint64_t runtime, deadline, period;
    } Attributes;
    #define get_attributes(found) syscall(SYS_sched_getattr, 0, found, sizeof(Attributes), 0)
    #define set_attributes(wanted) syscall(SYS_sched_setattr, 0, wanted, 0)
    """
    ctypedef struct Attributes:
        uint32_t policy
        uint64_t flags
        int nice
        uint64_t runtime
    enum:
        SCHED_OTHER
        SCHED_BATCH
        PR_SET_TIMERSLACK
    long get_attributes(Attributes *found)
    long set_attributes(Attributes *wanted)
    int prctl(int option, unsigned long value)

cdef enum:
    RESET_ON_FORK = 1
    PROMPT_SLICE_NS = 100_000   # the shortest that the kernel accepts
    URGENT_SLICE_NS = 150_000
    WORKER_SLICE_NS = 200_000
    PROMPT_SLACK_NS = 1_000
    PATIENT_SLACK_NS = 1_000_000


def run_promptly():
    cdef Attributes attributes
    memset(&attributes, 0, sizeof(attributes))
    prctl(PR_SET_TIMERSLACK, PROMPT_SLACK_NS)
    # New threads must not inherit the slice. That flag would also take a raised priority from them.
    if get_attributes(&attributes) == 0 and attributes.policy == SCHED_OTHER and attributes.nice >= 0:
        attributes.flags, attributes.runtime = RESET_ON_FORK, PROMPT_SLICE_NS
        set_attributes(&attributes)


def wait_patiently():
    prctl(PR_SET_TIMERSLACK, PATIENT_SLACK_NS)


def run_in_short_slices(*, bint is_urgent=False):
    set_policy(SCHED_OTHER, URGENT_SLICE_NS if is_urgent else WORKER_SLICE_NS)


def run_in_background():
    wait_patiently()
    set_policy(SCHED_BATCH, WORKER_SLICE_NS)


cdef void set_policy(uint32_t policy, uint64_t slice_ns) noexcept:
    cdef Attributes attributes
    memset(&attributes, 0, sizeof(attributes))
    if get_attributes(&attributes) == 0 and attributes.policy == SCHED_OTHER:
        attributes.policy, attributes.runtime = policy, slice_ns
        set_attributes(&attributes)
