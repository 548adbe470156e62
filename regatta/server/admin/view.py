"""The node's state as reported on the admin port: health, readiness and metrics."""

import logging
import math
from collections.abc import Callable

from regatta.base import clock, limits
from regatta.server.admin.node_parts import NodeParts
from regatta.server.admin.rates import Rates
from regatta.server.api.members import problem_of


class NodeStatus:
    """The state of a node from startup to shutdown."""

    def __init__(self) -> None:
        # Why the node is not serving during startup or shutdown; empty while it serves.
        self.phase = "the node is starting"
        self.node: NodeParts | None = None
        self.rates: Rates | None = None  # set while the node serves
        self.on_stopping: set[Callable[[], None]] = set()  # each ends a long-lived response
        self.membership_problem: Callable[[], str] = str  # a further reason not to be ready
        self.begun_s = clock.monotonic()
        self._lone_s = math.inf  # when a node that is waiting for its peers starts to be healthy

    def wait(self, log: logging.Logger, reason: str, *, level: int = logging.INFO) -> None:
        """Record what startup is waiting for, and log it if it has changed."""
        if reason != self.phase:
            log.log(level, "startup is waiting: %s", reason)
        self.phase, self._lone_s = reason, math.inf

    def wait_for_others(self) -> None:
        """Record that the node is waiting for peers to send their data or to form a cluster.

        An orchestrator may not start the peers until this node is healthy, so the node reports
        itself healthy after a while.
        """
        self.phase = "waiting for other nodes: check that a majority is up and can connect"
        self._lone_s = clock.monotonic() + limits.catch_up_s_max

    def serving(self, node: NodeParts) -> None:
        """Record that the node is serving, and start reporting on its components."""
        self.phase, self.node, self.rates = "", node, Rates(node)

    def stopping(self) -> None:
        """Record that the node is stopping."""
        self.phase, self._lone_s = "the node is stopping", math.inf
        for end in self.on_stopping:
            end()

    def close(self) -> None:
        """Stop reporting on the node's components, which are being closed."""
        self.node = None
        if self.rates is not None:
            self.rates.close()

    def health_problem(self) -> str:
        """Return why the node is not healthy, in one line; empty if it is."""
        return self.phase if clock.monotonic() < self._lone_s else ""

    def problem(self) -> str:
        """Return why the node is not ready, in one line; empty if it is."""
        if self.phase or self.node is None:
            return self.phase
        follower = self.node.replication.following
        problem = problem_of(self.node.engine) or self.membership_problem()
        return problem or (follower.lack if follower else "")

    def notice(self) -> str:
        """Return one line of warnings that do not affect readiness, or ""."""
        if self.node is None:
            return ""
        damaged, workers = len(self.node.engine.tables.damaged), self.node.workers
        notices = [f"{damaged} tables are damaged: see the log" if damaged else ""]
        unlike = len(self.node.engine.peers.comparer.differences)
        notices.append(f"{unlike} tables differ from other nodes: see the log" if unlike else "")
        notices.append(workers.notice if workers is not None else "")
        notices.append(self.node.consumer.notice if self.node.consumer is not None else "")
        notices.append(self.node.replication.notice)
        return "; ".join(filter(None, notices))

    def scrape(self, accept: str) -> tuple[bytes, str]:
        """Return all metrics in the format requested by an Accept header, and the content type.

        Safe to call from any thread.
        """
        # Imported here so that prometheus-client does not slow down startup.
        from regatta.server.admin.metrics import render

        return render(self.node, accept, is_ready=not self.problem())
