"""Starts refills: when a table may have missed deletes, and when an operator confirms one."""

import asyncio
import logging
import threading
from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from functools import partial
from typing import Any, NamedTuple

from confluent_kafka import KafkaException

from regatta.base import clock
from regatta.base.errors import FailedPrecondition, Outcome, Reason, Unavailable
from regatta.kafka._topic_batch import Cursor, TopicBatch
from regatta.kafka.client import SILENT, new_consumer, partitions_in
from regatta.kafka.descriptions import Descriptions, unix_ms
from regatta.kafka.obstacles import TopicBlocker, changed_settings, followed_table, old_members
from regatta.kafka.outdated import is_unchecked
from regatta.kafka.refill import Refill, Refilled, needs_refill
from regatta.kafka.subscription import is_followed
from regatta.kafka.topic import Topic
from regatta.pb.members_pb2 import CHECKED_TOPICS, DECODED_TOPICS, PENDING_REFILLS, TOPIC_ENDS
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.engine import Engine, Position

log = logging.getLogger("regatta.consumer")

pause_s = 300.0  # between the start of a refill and an automatic one of the same table


class Started(NamedTuple):
    """The last refill of a topic."""

    refill: Refill
    at_s: float
    is_confirmed: bool


class Refills:
    """The refills of a node, at most one per topic. It is thread-safe."""

    def __init__(
        self,
        engine: Engine,
        loop: asyncio.AbstractEventLoop,
        properties: Mapping[str, Any],
        registry: Mapping[str, str],
        descriptions: Descriptions,
    ) -> None:
        self._engine, self._loop, self._descriptions = engine, loop, descriptions
        self._properties, self._registry = properties, registry
        self._started: dict[str, Started] = {}
        self._is_stopped = False
        self._lock = threading.Lock()

    def stop(self) -> None:
        """Cancel all refills, and wait for their threads."""
        with self._lock:
            self._is_stopped = True
        for started in self._started.values():
            started.refill.stop()

    def require(self, topic: Topic, cursor: Cursor) -> TopicBatch | None:
        """Note that the brokers have lost applied records; return a batch that stores this, if any.

        Once the cursor's new position is stored, a restart cannot detect the loss again.
        """
        topic.has_lost = True
        if not (topic.is_refillable and self._engine.peers.all_have(PENDING_REFILLS)):
            return None
        topic.describe_decoding(0, is_supported=True)
        return topic.refill_batch(cursor)

    def start_if_incomplete(self, topic: Topic, stored: Sequence[Position]) -> None:
        """Start a refill if the table may have keys that are deleted in the topic."""
        now_ms = unix_ms()
        is_first = stored[0].partition in topic.cursors  # only one node runs the refill
        if is_stored := needs_refill(stored):
            topic.has_lost = False
        if topic.has_lost or (is_first and is_stored):
            reason = "the brokers lost records that the table has applied"
            if topic.obstacle and not topic.lacks_space:  # the lost records may fill the quota
                return
        elif is_first and any(
            topic.has_missed(position.complete_ms, now_ms) for position in stored
        ):
            reason = "the table lagged for longer than the topic retains tombstones"
            if topic.obstacle:  # a quota would otherwise only delay the topic's records
                return
        else:
            return
        is_checkable = topic.settings.formats and self._engine.peers.all_have(CHECKED_TOPICS)
        if is_checkable and any(map(is_unchecked, stored)):
            return  # the refill could copy rows that were decoded differently
        with self._lock:
            last = self._started.get(topic.name)
            if not last or (last.refill.is_over and clock.monotonic() - last.at_s >= pause_s):
                self._start(topic, stored, topic.id, reason, is_confirmed=False)

    def start_confirmed(self, topic: Topic, topic_id: bytes, *, force: bool) -> Refill:
        """Start a refill from the topic alone, or return the one that runs; blocks.

        Raises FailedPrecondition or Unavailable.
        """
        self._engine.peers.require(
            DECODED_TOPICS if topic.fingerprint else TOPIC_ENDS,
            "a refill needs a newer version: upgrade all nodes first",
        )
        positions = [
            Position(topic.name, partition, 0, 0, 0, b"") for partition in self._partitions(topic)
        ]
        with self._lock:
            last = self._started.get(topic.name)
            if self._is_stopped:
                raise Unavailable(
                    "the node is stopping", reason=Reason.NODE_STOPPING, outcome=Outcome.NOT_APPLIED
                )
            if not last or last.refill.result.done():
                return self._start(
                    topic,
                    positions,
                    topic_id,
                    "on request",
                    is_confirmed=True,
                    is_guarded=not force,
                )
            if not last.is_confirmed:
                raise FailedPrecondition(
                    "the table is being refilled: try again when that ends",
                    reason=Reason.OPERATION_IN_PROGRESS,
                )
            return last.refill

    def _partitions(self, topic: Topic) -> list[int]:
        client = new_consumer(self._properties, logger=SILENT)
        try:
            return partitions_in(client, topic.name)
        except KafkaException as error:
            text = f"no Kafka broker responds: {error.args[0].str()}"
            raise Unavailable(text, outcome=Outcome.NOT_APPLIED) from None
        finally:
            client.close()

    def _start(
        self,
        topic: Topic,
        positions: Sequence[Position],
        topic_id: bytes,
        reason: str,
        *,
        is_confirmed: bool,
        is_guarded: bool = False,
    ) -> Refill:
        log.warning("topic %s: refilling its table alongside the old one: %s", topic.name, reason)
        topic.refill_count += 1
        is_outdated = any(position.decoding == Command.Source.OUTDATED for position in positions)
        has_lost = topic.has_lost or needs_refill(positions)
        refill = Refill(
            *(self._engine, self._loop, self._properties, positions, topic_id),
            *(topic.incomplete_ms_max, topic.ttl_ms),
            distrusts_table=has_lost or is_confirmed or is_outdated,
            is_guarded=is_guarded,
            is_compacted=topic.is_compacted,
            settings=topic.settings,
            registry=self._registry,
            descriptions=self._descriptions,
        )
        if topic.has_lost:
            topic.has_lost = False
            refill.result.add_done_callback(partial(keep_loss_after_outage, topic))
        self._started[topic.name] = Started(refill, clock.monotonic(), is_confirmed)
        return refill


def keep_loss_after_outage(topic: Topic, result: Future[Refilled]) -> None:
    """Make a refill for lost records run again if the brokers or the cluster were unavailable."""
    if isinstance(result.exception(), Unavailable):
        topic.has_lost = True


def table_obstacle(engine: Engine, topic: Topic) -> TopicBlocker | None:
    """Return why a topic's table cannot store its records, or None if it can."""
    if is_followed(engine, topic):
        return followed_table(topic.settings)
    if topic.has_other_settings(engine.positions(topic.table)):
        return changed_settings(topic.settings)
    if topic.fingerprint and not engine.peers.all_have(DECODED_TOPICS):
        return old_members()
    return None
