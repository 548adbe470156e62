def run_promptly() -> None:
    """Give the calling thread a short time slice, so that it preempts others when it wakes up.

    This needs no privilege, does not change the thread's share, and has no effect before Linux
    6.12. All functions here keep a policy that the operator has chosen, and ignore errors.
    """

def wait_patiently() -> None:
    """Let the timeouts of the calling thread expire up to a millisecond late.

    A thread that waits for the GIL demands it when a timeout expires. So the event loop gets the
    GIL almost at once, while this thread leaves it to others for longer.
    """

def run_in_short_slices(*, is_urgent: bool = False) -> None:
    """Shorten the calling thread's time slice, which the event loop may have to wait for.

    An urgent thread runs before the others that wake up at the same time.
    """

def run_in_background() -> None:
    """Do both of the above, and keep the calling thread from preempting others when it wakes up.

    It keeps its share of the processors: a thread with a lower priority could be preempted for a
    long time while it holds the GIL or a lock.
    """
