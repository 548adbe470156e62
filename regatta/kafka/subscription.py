"""Decides which topics a node subscribes to.

A member of the group keeps its partitions whether or not it can store their records. Other nodes,
also those of a promoted cluster with the same group, would then miss them.
"""

import logging
from collections.abc import Iterable

from regatta.base.errors import DataLoss
from regatta.kafka.topic import Topic
from regatta.tables.engine import Engine

log = logging.getLogger("regatta.consumer")

unwritable_s_max = 10.0  # longer than an election, so that it causes no rebalance


class TopicSubscription:
    """The topics whose tables this node can write to. Use it only on the consumer's thread."""

    def __init__(self, engine: Engine, topics: Iterable[Topic]) -> None:
        self._engine, self._topics = engine, list(topics)
        self._unwritable_s: dict[str, float] = {}  # by topic: since when
        self._left: set[str] = set()  # topics that are left to other nodes
        self.names: list[str] = []  # as of the last `update`

    def update(self, now_s: float) -> None:
        """Check the tables, and set `names`."""
        for topic in self._topics:
            if problem := self._engine.status.write_problem(topic.table):
                self._leave_if_due(topic, problem, now_s)
            else:
                self._rejoin(topic)
        self.names = [
            topic.name
            for topic in self._topics
            if topic.name not in self._left and not is_followed(self._engine, topic)
        ]

    def _leave_if_due(self, topic: Topic, problem: str, now_s: float) -> None:
        since_s = self._unwritable_s.setdefault(topic.name, now_s)
        if now_s - since_s >= unwritable_s_max and topic.name not in self._left:
            self._left.add(topic.name)
            log.warning("topic %s: leaving its partitions to other nodes: %s", topic.name, problem)

    def _rejoin(self, topic: Topic) -> None:
        self._unwritable_s.pop(topic.name, None)
        if topic.name in self._left:
            self._left.remove(topic.name)
            topic.end_backoff()
            log.info("topic %s: this node can write to its table again", topic.name)


def is_followed(engine: Engine, topic: Topic) -> bool:
    """Return whether a topic's table is replicated from a leader cluster. Thread-safe."""
    try:
        with engine.snapshot() as snapshot:
            table = snapshot.find(topic.table)
    except DataLoss:  # reported when the table is used
        return False
    return table is not None and table.meta.upstream is not None
