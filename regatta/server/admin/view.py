"""The state of a node for the operators' port: whether it is healthy and ready, and its metrics."""

import logging
import math
from collections.abc import Callable

from regatta.base import clock, limits
from regatta.server.admin.node_parts import NodeParts
from regatta.server.admin.rates import Rates
from regatta.server.api.members import problem_of


class NodeStatus:
    """The state of a node from its start to its end."""

    def __init__(self) -> None:
        # Why the node does not serve, while it starts or stops; empty while it serves.
        self.phase = "the node is starting"
        self.node: NodeParts | None = None
        self.rates: Rates | None = None  # set while the node serves
        self.on_stopping: set[Callable[[], None]] = set()  # end responses that last
        self.begun_s = clock.monotonic()
        self._lone_s = math.inf  # from when on a node that waits for others counts as healthy

    def wait(self, log: logging.Logger, reason: str, *, level: int = logging.INFO) -> None:
        """Set what the start waits for, and log it if it has changed."""
        if reason != self.phase:
            log.log(level, "the node waits: %s", reason)
        self.phase, self._lone_s = reason, math.inf

    def wait_for_others(self) -> None:
        """Set that the node waits for data of other nodes, or for other nodes to begin a cluster.

        An orchestrator may only start the others once this node is healthy, so that it counts as
        healthy after a while.
        """
        self.phase = "the node waits for what others have: are most nodes up, and can they connect?"
        self._lone_s = clock.monotonic() + limits.catch_up_s_max

    def serving(self, node: NodeParts) -> None:
        """Set that the node serves, and report on its parts from now on."""
        self.phase, self.node, self.rates = "", node, Rates(node)

    def stopping(self) -> None:
        """Set that the node is stopping."""
        self.phase, self._lone_s = "the node is stopping", math.inf
        for end in self.on_stopping:
            end()

    def close(self) -> None:
        """Report on no parts any more: they are being closed."""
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
        return problem_of(self.node.engine) or (follower.lack if follower else "")

    def notice(self) -> str:
        """Return faults that don't keep the node from being ready, in one line, or ""."""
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
        """Return all metrics in the format that an Accept header asks for, and its content type.

        Any thread may call this.
        """
        # Imported here, so that the start does not wait for prometheus-client.
        from regatta.server.admin.metrics import render

        return render(self.node, accept, is_ready=not self.problem())
