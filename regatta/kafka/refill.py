"""Fills a new table with all records of a topic while the old table keeps serving.

A compacted topic removes tombstones after a while. A table that missed a tombstone keeps the key
forever, and only reading the whole topic shows which keys are affected. Likewise, changed settings
apply to old records only if those are read again.
"""

import asyncio
import json
import logging
import threading
from collections.abc import Coroutine, Mapping, Sequence
from concurrent.futures import Future, wait
from contextlib import suppress
from functools import reduce
from itertools import islice
from typing import Any, NamedTuple, TypeVar

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer as Client,
    KafkaException,
    Message,
    TopicPartition,
)

from regatta.base import clock, limits
from regatta.base._scheduling import run_in_background
from regatta.base.errors import (
    Aborted,
    FailedPrecondition,
    Internal,
    Outcome,
    Reason,
    RegattaError,
    Unavailable,
)
from regatta.cluster.replica.table_commands import sources_of
from regatta.config.topic_settings import TopicSettings
from regatta.kafka.catch_up import duration
from regatta.kafka.client import check_brokers, new_consumer, partitions_in
from regatta.kafka.contents import TopicContents
from regatta.kafka.decoder import DecodedPart, Decoder, PreviousRows, place_of
from regatta.kafka.decoding.protocol import TRUNCATE, Rows, merged_tables
from regatta.kafka.descriptions import Descriptions, unix_ms
from regatta.kafka.gaps import record_count
from regatta.kafka.moved_keys import MovedKeys
from regatta.kafka.obstacles import obstacle_at
from regatta.kafka.old_table import OldTable, record_in
from regatta.kafka.ordering import Ordering
from regatta.kafka.patience import patient_parts
from regatta.kafka.polling import SECOND_CLIENT, poll, poll_s, records_max
from regatta.kafka.previous_rows import has_expired, limited_rows, loss_revision
from regatta.kafka.skips import log_skips
from regatta.kafka.truncates import truncate_obstacle
from regatta.kafka.ttl import expiry_time_ms, stored_ttls
from regatta.pb.members_pb2 import CHECKED_TOPICS, EMPTY_PARTITIONS
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.engine import Engine, Position, ReadSnapshot, TableState
from regatta.tables.staging.policy import Purpose
from regatta.tables.staging.staged_table import StagedTable

log = logging.getLogger("regatta.consumer")

watermark_timeout_s = 5.0
topic_check_s = 10.0  # between checks that the topic was not deleted or recreated
other_restore_s = 10.0  # another restore counts as running if it makes progress in this time
near_misses_max = 100  # how often the old table may be a few records ahead
incomplete_max = 10_000  # rows with a placeholder that only a later record can make irrelevant
RECREATED = "the topic was recreated during the refill, so nothing was changed: try again"

T = TypeVar("T")


class Refilled(NamedTuple):
    """The result of a refill."""

    previous_key_count: int
    key_count: int
    skipped_count: int


class Refill:
    """The refill of one table, in its own thread."""

    def __init__(
        self,
        engine: Engine,
        loop: asyncio.AbstractEventLoop,
        properties: Mapping[str, Any],
        positions: Sequence[Position],
        topic_id: bytes,
        incomplete_ms_max: float,
        ttl_ms: int = 0,
        *,
        distrusts_table: bool = False,
        is_guarded: bool = False,
        is_compacted: bool = False,
        settings: TopicSettings | None = None,
        registry: Mapping[str, str] | None = None,
        descriptions: Descriptions | None = None,
    ) -> None:
        """Start reading the partitions in *positions*, using a client with these *properties*.

        *incomplete_ms_max* is how long the topic retains tombstones. For *ttl_ms* see Topic.
        With *distrusts_table* no value comes from the old table, for example because the brokers
        have lost it. If it *is_guarded*, it fails rather than lose most keys to skipped records.
        For *registry* see Decoder. With *descriptions* it fails if the topic was recreated.
        """
        self._begun_ms = unix_ms()
        self._engine, self._loop, self._properties = engine, loop, properties
        self._topic, self._topic_id, self._descriptions = positions[0].topic, topic_id, descriptions
        self._settings = settings or TopicSettings(self._topic, self._topic)
        self._table, self._fingerprint = self._settings.table.encode(), self._settings.fingerprint
        self._decoder = Decoder([self._settings], registry or {})
        self.result: Future[Refilled] = Future()  # or a RegattaError
        self.result.set_running_or_notify_cancel()
        self._incomplete_ms_max, self._ttl_ms = incomplete_ms_max, ttl_ms
        self._partitions = [position.partition for position in positions]
        old_table = (
            None if distrusts_table else OldTable(engine, self._topic, topic_id, self._table)
        )
        self._trusts_table = not distrusts_table
        self._applied_below = old_table.positions if old_table else {}
        self._contents = TopicContents(self._topic, self._partitions, topic_id, ttl_ms, old_table)
        ttls = stored_ttls(engine, self._settings, ttl_ms)
        self._stored_ttls_ms = {
            partition: ttls.after_records(partition) if old_table else ttls.configured
            for partition in self._partitions
        }
        # Of the rows in the new table. Those that come from the old one keep their source.
        kept = engine.positions(self._table) if old_table else []
        self._source_table = reduce(merged_tables, (position.source_table for position in kept), 0)
        self._is_guarded, self._may_be_compacted = is_guarded, is_compacted
        self._has_used_rows = False  # placeholders were replaced from the new table
        can_move = len(positions) > 1 and self._settings.has_placeholders
        self._moved_keys = MovedKeys() if can_move else None
        self._incoming: StagedTable | None = None
        self._has_tried_swap = False  # until then, a failure leaves the table unchanged
        self._commands: list[Command] = []  # that are not appended to the new table yet
        self._incomplete: dict[bytes, str] = {}  # why the last record of a key cannot be stored
        self._near_miss_count = 0  # how often the old table was ahead by a few records
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="regatta-kafka-refill", daemon=True)
        self._thread.start()

    @property
    def is_over(self) -> bool:
        """Whether the refill has finished, successfully or not."""
        return not self._thread.is_alive()

    def stop(self) -> None:
        """Cancel the refill, and wait for its thread to exit."""
        self._stopping.set()
        self._thread.join()

    def _run(self) -> None:
        run_in_background()
        try:
            if self._is_done_by_others():
                raise Aborted(
                    "another node is refilling or restoring the table",
                    reason=Reason.OPERATION_IN_PROGRESS,
                )
            self.result.set_result(self._fill())
        except Exception as error:
            trace = None if isinstance(error, KafkaException | RegattaError) else error
            if not self._stopping.is_set():
                text = "topic %s: cannot refill the table now: %s"
                log.warning(text, self._topic, error, exc_info=trace)
                with suppress(RegattaError):
                    self._run_on_loop(self._discard())
            kind = Internal if trace else Unavailable
            failure = error if isinstance(error, RegattaError) else kind(str(error))
            outcome = Outcome.UNKNOWN if self._has_tried_swap else Outcome.NOT_APPLIED
            self.result.set_exception(failure.replace(outcome=outcome))
        finally:
            self._decoder.close()

    def _is_done_by_others(self) -> bool:
        """Return whether another node is restoring the table, by waiting for signs of progress."""
        before = self._restored()
        if before is None:
            return False
        self._stopping.wait(other_restore_s)
        return self._restored() != before

    def _restored(self) -> object:
        with self._engine.snapshot() as snapshot:
            table = snapshot.find(self._table, hidden=True)
            return table and snapshot.restoring(table.group)

    def _fill(self) -> Refilled:
        statistics: dict[str, Any] = {}
        client = new_consumer(
            dict(self._properties) | SECOND_CLIENT,
            logger=log.getChild("client"),
            stats_cb=lambda text: statistics.update(json.loads(text)),
        )
        places = [
            TopicPartition(self._topic, partition, OFFSET_BEGINNING)
            for partition in self._partitions
        ]
        try:
            client.assign(places)
            ends = {partition: self._end(client, partition) for partition in self._partitions}
            incoming = self._run_on_loop(self._begin())
            positions = dict.fromkeys(self._partitions, 0)
            order = Ordering(client, self._topic, positions, first_below=self._applied_below)
            checked_s = clock.monotonic()
            while not self._stopping.is_set():
                check_brokers(statistics)
                if clock.monotonic() - checked_s >= topic_check_s:  # *ends* may be unreachable
                    self._check_topic(client)
                    checked_s = clock.monotonic()
                order.add(poll(client))
                for chunk in order.chunks():
                    for part in self._moved_keys.parts(chunk) if self._moved_keys else [chunk]:
                        self._add(part)
                self._append()
                if not self._is_ready(ends):
                    continue
                if not self._confirm_id():
                    raise Unavailable(
                        "the refill cannot check the topic's id: check the topic and its brokers"
                    )
                self._check_incomplete(0)
                if self._may_be_compacted and self._has_used_rows:
                    self._check_compaction()
                previous_count = self._key_count()
                skipped_count = sum(
                    position.skipped for position in self._contents.positions.values()
                )
                if self._is_guarded and skipped_count:
                    key_count = self._run_on_loop(incoming.stored()).key_count
                    check_loss(Refilled(previous_count, key_count, skipped_count))
                self._has_tried_swap = True
                if self._run_on_loop(self._replace_table(incoming)):
                    if order.disorder_warning:
                        log.warning("%s", order.disorder_warning)
                    self._finish()
                    return Refilled(previous_count, self._key_count(), skipped_count)
            raise Unavailable("the node is stopping", reason=Reason.NODE_STOPPING)
        except KafkaException:
            self._confirm_id()  # a recreation is the better explanation
            raise
        finally:
            client.close()

    def _key_count(self) -> int:
        with self._engine.snapshot() as snapshot:
            table = snapshot.find(self._table)
            return table.key_count if table else 0

    def _end(self, client: Client, partition: int) -> int:
        topic_partition = TopicPartition(self._topic, partition)
        return client.get_watermark_offsets(topic_partition, timeout=watermark_timeout_s)[1]

    def _finish(self) -> None:
        took_s = (unix_ms() - self._begun_ms) / 1000
        count = sum(position.applied for position in self._contents.positions.values())
        log.info(
            "topic %s: the table was refilled: %s records in %s",
            *(self._topic, f"{count:,}", duration(took_s)),
        )
        if 1000 * took_s > self._incomplete_ms_max:
            log.warning(
                "topic %s: the refill took longer than the topic retains tombstones, so deletes "
                "may have been missed again: raise its delete.retention.ms",
                self._topic,
            )

    def _run_on_loop(self, work: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine on the event loop, and return its result."""
        future = asyncio.run_coroutine_threadsafe(work, self._loop)
        while not wait([future], poll_s).done:
            if self._stopping.is_set():
                future.cancel()
                raise Unavailable("the node is stopping", reason=Reason.NODE_STOPPING)
        return future.result()

    def _add(self, messages: list[Message]) -> None:
        """Add the changes of *messages*. Raises FailedPrecondition at one that stops a topic."""
        previous = PreviousRows(self._rows, self._is_obsolete)
        for part in patient_parts(self._decoder, self._topic, messages, self._stopping, previous):
            now_ms = expiry_time_ms(self._engine) if self._ttl_ms else 0
            log_skips([(self._topic, *place, reason) for place, reason in part.skips.items()])
            self._source_table = merged_tables(self._source_table, part.source_table)
            self._has_used_rows |= part.uses_earlier_records
            self._commands += self._contents.add(part.messages, now_ms)
            for record in part.messages if self._incomplete else ():
                self._incomplete.pop(record.key() or b"", None)
            if part.end is not None:
                self._end_part(part, part.end)
            if len(self._commands) >= limits.restore_commands_max:
                self._append()

    def _end_part(self, part: DecodedPart, record: Message) -> None:
        """Add a truncate, or pass an incomplete record for now. Raises FailedPrecondition."""
        if part.cause == TRUNCATE:
            count = len(self._partitions)
            if obstacle := truncate_obstacle(self._settings, record, count, self._source_table):
                raise FailedPrecondition(f"the refill {obstacle.text}")
            self._commands.append(self._contents.truncate(record))
            self._incomplete.clear()
        elif (key := part.incomplete_key) is not None:
            self._commands.append(self._contents.delete(record, key))
            self._incomplete.setdefault(key, obstacle_at(part).text)
            self._check_incomplete(incomplete_max)
        else:
            raise FailedPrecondition(f"the refill {obstacle_at(part).text}")

    def _confirm_id(self) -> bool:
        """Return whether the topic's id is known, or it had none. Raises Aborted for another id.

        After a recreation, fetches continue at the same offsets.
        """
        if not (self._descriptions and self._topic_id):
            return True
        try:
            topic_id = self._descriptions.current_id(self._topic)
        except (KafkaException, Unavailable):
            return False
        if topic_id != self._topic_id:
            raise Aborted(RECREATED)
        return True

    def _check_topic(self, client: Client) -> None:
        """Raise RegattaError if the topic was deleted or recreated; an outage is no error."""
        self._confirm_id()
        with suppress(KafkaException):
            if not set(self._partitions) <= set(partitions_in(client, self._topic)):
                raise Aborted(RECREATED)

    def _check_incomplete(self, count_max: int) -> None:
        """Raise FailedPrecondition if the new table lacks more than some rows for placeholders."""
        if len(self._incomplete) > count_max:
            raise FailedPrecondition(f"the refill {next(iter(self._incomplete.values()))}")

    def _check_compaction(self) -> None:
        """Raise Aborted if records were compacted between a row and its placeholder.

        Compaction has then removed the row's own record too, after it was read.
        """
        self._may_be_compacted = False  # what is read after this check is too new
        for position in self._contents.positions.values():
            if not self._contents.has_gaps(position.partition):
                continue
            if position.applied + position.skipped != record_count(
                self._properties, position, self._stopping
            ):
                raise Aborted(
                    "the brokers compacted the topic during the refill, which may have missed the "
                    "value of a placeholder, so nothing was changed: try again, if necessary with "
                    "a longer min.compaction.lag.ms"
                )

    def _append(self) -> None:
        """Apply the commands to the new table."""
        assert self._incoming is not None
        incoming, commands, self._commands = self._incoming, self._commands, []
        steps = (incoming.step(command.SerializeToString()) for command in commands)
        while some := list(islice(steps, limits.restore_commands_max)):
            self._run_on_loop(incoming.append(some))

    def _rows(self, wanted: Mapping[bytes, Message]) -> Rows:
        """Return the rows that replace placeholders.

        The topic may no longer have a row's earlier records. If the old table has applied the
        record, its row has that value, or a newer one, which a later record sets again.
        """
        assert self._incoming is not None
        self._append()
        staged = self._run_on_loop(self._incoming.stored())
        with self._engine.snapshot() as snapshot:
            old, applied = self._old_state(snapshot)
            losses = {partition: position.loss_revision for partition, position in applied.items()}
            moved = self._moved_keys.places if self._moved_keys else set()

            def read(key: bytes) -> bytes | None:
                partition, offset = place = place_of(wanted[key])
                is_staged = staged.position and place not in moved
                if is_staged and (record := record_in(snapshot, staged.table_id, key)):
                    self._has_used_rows = True
                    return record.value
                position = applied.get(partition)
                if old is None or position is None or offset >= position.next:
                    return None
                # The old table may have skipped the record, because its row had missed a change.
                is_doubtful = position.skipped and not self._contents.is_kept(wanted[key])
                revision = loss_revision(losses, partition) if is_doubtful else 0
                record = record_in(snapshot, old.table_id, key)
                return record.value if record and record.mod_revision > revision else None

            return limited_rows(wanted, read)

    def _is_obsolete(self, record: Message, _: bytes) -> bool:
        """Return whether a record has expired, or its value is not used."""
        return self._contents.is_kept(record) or has_expired(self._engine, record, self._ttl_ms)

    def _old_state(self, snapshot: ReadSnapshot) -> tuple[TableState | None, dict[int, Position]]:
        """Return the old table, and its positions in those partitions that it has read as we do."""
        old = snapshot.find(self._table)
        stored = snapshot.positions(old.group) if old else []
        return old, {
            position.partition: position
            for position in stored
            if position.settings == self._fingerprint
            and position.topic_id in (b"", self._topic_id or position.topic_id)
        }

    def _is_ready(self, ends: Mapping[int, int]) -> bool:
        """Return whether the new table includes *ends*, and is not behind the old one.

        Under constant writes it may always be a few records behind. After several attempts that is
        accepted, and these records are missing for a moment.
        """
        new = self._contents.positions
        if any(new[partition].next < end for partition, end in ends.items()):
            return False
        stored = self._engine.positions(self._table)
        old = [] if self._replaces_settings(stored) else stored
        behind = [
            position.next - new[position.partition].next
            for position in old
            if position.partition in new
        ]
        self._near_miss_count += 0 < max(behind, default=0) <= records_max
        return max(behind, default=0) <= (records_max if self._may_go_back else 0)

    def _replaces_settings(self, old: Sequence[Position]) -> bool:
        """Return whether the old table has other settings, so that its positions don't matter."""
        return any(position.next and position.settings != self._fingerprint for position in old)

    @property
    def _may_go_back(self) -> bool:
        return self._near_miss_count > near_misses_max

    # On the event loop.

    async def _begin(self) -> StagedTable:
        if self._ttl_ms:
            self._engine.time_ms()  # raises unless all nodes support TTLs
        replica = await self._engine.tables.for_staging(self._table, creates=True, is_explicit=True)
        self._incoming = StagedTable(self._engine, replica, Purpose.REFILL)
        return self._incoming

    async def _discard(self) -> None:
        """Free the space of the new table, unless another restore has taken its place."""
        if self._incoming and (await self._incoming.stored()).position:
            await self._incoming.cancel()

    async def _replace_table(self, incoming: StagedTable) -> bool:
        """Replace the old table, unless it is ahead of the new one by now."""
        now_ms = unix_ms()
        is_late = now_ms - self._begun_ms > self._incomplete_ms_max  # avoids refilling forever
        complete_ms = now_ms if is_late else self._begun_ms
        old = self._engine.positions(self._table)
        replaces_settings = self._replaces_settings(old)
        new = self._contents.final_positions([] if replaces_settings else old)
        # Values of the old table may be among those that the brokers have lost in the meantime.
        has_lost = self._trusts_table and needs_refill(old)
        positions = [
            position._replace(
                complete_ms=complete_ms,
                needs_refill=has_lost,
                ttl_ms=self._stored_ttls_ms[position.partition],
                settings=self._fingerprint,
            )
            for position in new
        ]
        if self._settings.formats and self._engine.peers.all_have(CHECKED_TOPICS):
            decoding = Command.Source.CURRENT
            positions = [
                position._replace(decoding=decoding, source_table=self._source_table)
                for position in positions
            ]
        is_conditional = not (self._may_go_back or replaces_settings)
        fields = Command(positions=sources_of(positions, is_conditional=is_conditional))
        fields.compares_all_positions = is_conditional and self._engine.peers.all_have(
            EMPTY_PARTITIONS
        )
        if is_conditional and not fields.compares_all_positions:
            # Older replicas do not compare 0. With 1, at most one record is missing for a moment.
            for source in fields.positions:
                source.previous = max(source.previous, 1)
        try:
            await incoming.finish(fields)
        except Aborted:
            self._near_miss_count += 1
            return False
        return True


def needs_refill(stored: Sequence[Position]) -> bool:
    """Return whether a table has applied records that the brokers have lost."""
    return any(position.needs_refill for position in stored)


def check_loss(outcome: Refilled) -> None:
    """Raise FailedPrecondition if a refill leaves fewer than half as many keys."""
    if 2 * outcome.key_count < outcome.previous_key_count:
        raise FailedPrecondition(
            f"the refill skipped {outcome.skipped_count:,} records, and would leave "
            f"{outcome.key_count:,} of {outcome.previous_key_count:,} keys, so nothing was "
            "changed: check the topic's settings and the node's log, or force the refill",
            reason=Reason.TOO_MANY_DELETES,
        )
