"""Decides at which node a watch resumes after a failure, and when."""

import math
from collections.abc import Sequence

from regatta_client import clock
from regatta_client.errors import Compacted, RegattaError, ResourceExhausted, Unimplemented
from regatta_client.tries import PASSING, Node, avoid_s, backoff_s, longest_wait_s


class Reconnects:
    """The attempts of one watch."""

    def __init__(self, nodes: Sequence[Node], timeout_s: float) -> None:
        """*nodes* are tried in order. Without any response it gives up after *timeout_s*."""
        self._nodes = nodes
        self._deadline_s = clock.monotonic() + timeout_s
        self._responded_s = math.inf  # when the first response of the current attempt arrived
        self._tried = 0
        self._failed = 0  # failures since the last long-lived attempt
        self.has_begun = False  # some node has responded
        self._lacking_count = 0  # consecutive attempts at nodes without the method or the revision

    @property
    def node(self) -> Node:
        """The node of the current attempt."""
        return self._nodes[self._tried % len(self._nodes)]

    @property
    def has_tried_all(self) -> bool:
        """Whether every node has failed at least once."""
        return self._tried >= len(self._nodes)

    @property
    def has_response(self) -> bool:
        """Whether the node of the current attempt has responded."""
        return self._responded_s < math.inf

    def note_response(self) -> None:
        """Record that the current node has responded."""
        if self._responded_s == math.inf:
            self.has_begun, self._responded_s = True, clock.monotonic()

    def note_failure(self, error: RegattaError) -> bool:
        """Move to the next node. Return whether a retry is likely to help."""
        now_s = clock.monotonic()
        is_lacking = isinstance(error, Unimplemented | Compacted)
        self._lacking_count = self._lacking_count + 1 if is_lacking else 0
        is_transient = (
            isinstance(error, PASSING)
            or (self.has_begun and isinstance(error, ResourceExhausted))
            or 0 < self._lacking_count < len(self._nodes)
        )
        if is_transient:
            self.node.avoided_until_s = now_s + avoid_s
        self._tried += 1
        has_lasted = now_s - self._responded_s > longest_wait_s
        self._failed = 1 if has_lasted else self._failed + 1
        self._responded_s = math.inf
        # Nodes that hang may use up the time limit. A proxy may pick another node next time.
        has_attempts_left = self._tried < max(len(self._nodes), 2)
        return is_transient and (self.has_begun or has_attempts_left or now_s < self._deadline_s)

    def wait_s(self) -> float:
        """Return the wait before the next attempt."""
        return backoff_s(self._failed // len(self._nodes))
