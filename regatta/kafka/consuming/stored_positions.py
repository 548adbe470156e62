"""Sets cursors from the positions that a table stores, and decides what is stored with them."""

import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from regatta.base.errors import DataLoss
from regatta.kafka.gaps import Gaps
from regatta.kafka.outdated import foreign_keys_warning
from regatta.kafka.topic import Topic
from regatta.kafka.ttl import mismatch_warning, stored_ttls
from regatta.pb.members_pb2 import CHECKED_TOPICS, TOPIC_ENDS
from regatta.tables.engine import Engine, Position

log = logging.getLogger("regatta.consumer")


class StoredPositions:
    """The positions in the topics' tables, as this node has applied them."""

    def __init__(
        self, topics: Mapping[str, Topic], engine: Engine, gaps: Gaps, warn: Callable[[str], None]
    ) -> None:
        self._topics, self._engine, self._gaps, self._warn = topics, engine, gaps, warn
        self.mixing: set[str] = set()  # topics whose next batch may mark the table's TTLs as mixed

    @property
    def knows_ends(self) -> bool:
        """Whether all nodes support leader epochs and completeness times in positions."""
        return self._engine.peers.all_have(TOPIC_ENDS)

    def of(self, topic: Topic) -> list[Position]:
        """Return a topic's stored positions."""
        found = self._engine.positions(topic.table)
        return [position for position in found if position.topic == topic.name]

    def set_cursors(self, topic: Topic, partitions: Sequence[int]) -> None:
        """Put the cursors of *partitions* at their stored positions."""
        stored = {position.partition: position for position in self.of(topic)}
        for partition in partitions:
            topic.set_cursor(partition, stored.get(partition))
            if topic.is_of_another(stored.get(partition)):
                log.warning(
                    "topic %s was recreated: reading partition %d from the beginning, on top of "
                    "the table's existing data",
                    *(topic.name, partition),
                )
            self._gaps.note_recreation(topic, partition, stored)
        if partitions and not stored and (warning := foreign_keys_warning(self._engine, topic)):
            self._warn(warning)
        self.set_ttls(topic)
        self.describe_decoding(topic)

    def set_ttls(self, topic: Topic) -> None:
        """Set the TTL that the next batches store with their positions."""
        ttls = stored_ttls(self._engine, topic.settings, topic.ttl_ms)
        for partition, cursor in topic.cursors.items():
            cursor.stored_ttl_ms = ttls.for_batches(partition)
        self.mixing.discard(topic.name)
        if ttls.differs:  # until a refill, which may end on any node at any time
            self.mixing.add(topic.name)

    def describe_decoding(self, topic: Topic, source_table: int = 0) -> None:
        """Set what the next batches store about the decoding of their records."""
        is_supported = self._engine.peers.all_have(CHECKED_TOPICS)
        topic.describe_decoding(source_table, is_supported=is_supported)

    def compare_ttls(self) -> None:
        """Report tables with records that were stored with a TTL other than the configured one."""
        for topic in self._topics.values():
            with suppress(DataLoss):  # reported when the table is used
                differs = stored_ttls(self._engine, topic.settings, topic.ttl_ms).differs
                if differs and not topic.ttl_differs:
                    log.warning("%s", mismatch_warning(topic.settings, topic.ttl_ms))
                topic.ttl_differs = differs
