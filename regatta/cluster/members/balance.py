"""Balances table leadership across the nodes, a few tables at a time.

A node that leads more than its share transfers tables to nodes that lead less than theirs. Small
imbalances are tolerated so that tables do not move back and forth. A node that cannot lead has no
share.
"""

import logging
import math
import random
from collections import Counter
from collections.abc import Collection

from regatta.base import clock
from regatta.cluster.replica.driver import Driver
from regatta.cluster.replica.replica import Replica
from regatta.storage import META_GROUP

logger = logging.getLogger("regatta.members")

interval_s = 2.0  # between checks
steady_s = 10.0  # how long a node must have been able to lead before it gets tables
slack_share = 0.05  # a node may exceed the average by this fraction, plus one table
excess_divisor = 16  # one check transfers 1/16 of the excess
tries_max = 1000  # transfer attempts per check


class Balance:
    """Transfers leadership of the tables that exceed this node's share."""

    def __init__(self, driver: Driver, own: int) -> None:
        self._driver, self._own = driver, own
        self._checked_s = clock.monotonic()
        self._able_s: dict[int, float] = {}  # since when each peer has been able to lead
        self._obstacles: dict[int, str] = {}  # why each peer could not lead at the last check
        self._logged: dict[int, str] = {}  # the reason last logged for each peer

    def rebalance(self, voters: Collection[int]) -> None:
        """Transfer some tables to other *voters* if this node leads too many."""
        now_s = clock.monotonic()
        if now_s < self._checked_s + interval_s:
            return
        self._checked_s = now_s
        steady = self._steady(now_s).intersection(voters)
        if not steady or self._own not in voters:
            return
        replicas = [other for other in self._driver.handler.replicas if other.id != META_GROUP]
        counts = Counter(replica.core.leader for replica in replicas)
        share = len(replicas) / (len(steady) + 1)
        excess = math.ceil(counts[self._own] - share * (1 + slack_share) - 1)
        if excess > 0:
            led = [replica for replica in replicas if replica.leads and not replica.failure]
            self._transfer(led, steady, counts, share, 1 + excess // excess_divisor)

    def _steady(self, now_s: float) -> set[int]:
        """Return the other nodes that have been able to lead for `steady_s`."""
        obstacles = {
            node: self._driver.conditions.obstacle(node) for node in self._driver.other_nodes
        }
        self._log_obstacles(obstacles)
        able = [node for node, obstacle in obstacles.items() if not obstacle]
        self._able_s = {node: self._able_s.get(node, now_s) for node in able}
        return {node for node, since_s in self._able_s.items() if now_s > since_s + steady_s}

    def _log_obstacles(self, obstacles: dict[int, str]) -> None:
        """Log once why a reachable node cannot lead, if the reason persists for two checks."""
        before, self._obstacles = self._obstacles, obstacles
        for node, obstacle in obstacles.items():
            lasts = obstacle == before.get(node) and self._driver.is_reachable(node)
            if not lasts or obstacle == self._logged.get(node, ""):
                continue
            self._logged[node] = obstacle
            if obstacle:
                logger.warning("node %d cannot lead tables: %s", node, obstacle)
            else:
                logger.info("node %d can lead tables again", node)

    def _transfer(
        self, led: list[Replica], steady: set[int], counts: Counter[int], share: float, count: int
    ) -> None:
        # Use random order, because some tables cannot be transferred right now.
        for replica in random.sample(led, min(len(led), tries_max)):
            voters = steady.intersection(replica.core.conf_state.voters)
            target = min(voters, key=lambda node: counts[node], default=0)
            if not count:
                return
            if target and counts[target] < share and self._driver.transfer(replica, target):
                counts[target] += 1
                count -= 1
