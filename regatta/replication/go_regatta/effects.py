"""Converts log entries of Go Regatta to puts and deletes.

These entries do not record which branch a transaction took, so the follower evaluates it again.
"""

from collections.abc import AsyncGenerator, Iterable, Iterator

from regatta.base import limits
from regatta.base.errors import OutOfRange
from regatta.base.threads import in_background
from regatta.pb.following_pb2 import FollowResponse, TablePosition
from regatta.pb.mvcc_pb2 import Command, Compare, KeyValue, RequestOp, Txn
from regatta.pb.replication_pb2 import ReplicateCommand
from regatta.replication.go_regatta.remote_log import checksum_of
from regatta.replication.go_regatta.txn_keys import SkippedKeys, is_storable, storable_range
from regatta.tables.engine import Engine
from regatta.tables.history.revisions import readable

UNDECIDABLE = "a transaction of the leader depends on a key that cannot be stored here"
TOO_LARGE = "a transaction of the leader compares more keys than the limit here allows"


class Converter:
    """Converts the entries of one response. Use it only on the event loop's thread."""

    def __init__(self, engine: Engine, position: TablePosition, skipped: SkippedKeys) -> None:
        """*position* is the last converted entry; the converter advances it."""
        self._engine, self._position, self._skipped = engine, position, skipped
        self._entries, self._size, self._previous = Command(), 0, position.revision  # of a batch
        # The keys changed by entries that may not be applied yet; None means any key.
        self._pending: set[bytes] | None = None

    async def batches(
        self, entries: Iterable[ReplicateCommand]
    ) -> AsyncGenerator[FollowResponse.Batch]:
        """Yield batches, which the caller proposes. Raises OutOfRange if a copy is needed."""
        position = self._position
        for entry in entries:
            compares, holds = entry.command.txn.compare, True
            depends = any(map(self._is_pending, compares))
            if self._is_full or (depends and self._size):
                yield self._take()
            if depends:
                await self._engine.wait_for_revision(position.table, position.revision)
                self._pending = set()
            if compares:
                holds = await in_background(self._holds, compares)
            self._add(entry, effects_of(entry.command, holds=holds))
        if self._size:
            yield self._take()

    @property
    def _is_full(self) -> bool:
        count = len(self._entries.sequence)
        return self._size >= limits.follower_batch_bytes or count >= limits.go_regatta_slice_entries

    def _is_pending(self, compare: Compare) -> bool:
        pending = self._pending
        return pending is None or compare.key in pending or bool(compare.range_end and pending)

    def _holds(self, compares: Iterable[Compare]) -> bool:
        """Return whether the comparisons held at the leader. Raises OutOfRange if unknown."""
        certain, doubtful = Txn(), list[Compare | None]()
        for compare in compares:
            local = local_comparison(compare)
            if self._skipped.may_affect(compare, self._position.revision):
                doubtful.append(local)
            elif local is None:
                return False
            else:
                certain.compare.append(local)
        if not self._evaluate(certain):
            return False
        is_decided = True
        for local in doubtful:
            # A stored key proves that the range is not empty, and a key that fails is decisive.
            if local is None or not self._evaluate(Txn(compare=[existence_of(local)])):
                is_decided = False
            elif local.HasField("value"):
                if not self._evaluate(Txn(compare=[local])):
                    return False
                is_decided = False
        if not is_decided:
            raise OutOfRange(UNDECIDABLE)
        return True

    def _evaluate(self, conditions: Txn) -> bool:
        with self._engine.snapshot() as snapshot:
            table = readable(snapshot.find(self._position.table))
            code, fails, _ = snapshot.transact(table.table_id, conditions.SerializeToString())
        if code:
            raise OutOfRange(TOO_LARGE)
        return not fails

    def _add(self, entry: ReplicateCommand, effects: Iterable[Command]) -> None:
        position = self._position
        position.revision, position.checksum = entry.leader_index, checksum_of(entry)
        converted = self._entries.sequence.add(
            type=Command.SEQUENCE, leader_index=position.revision, checksum=position.checksum
        )
        for effect in effects:
            if not is_storable(effect.kv.key):
                self._skipped.skip(effect.kv.key)
                continue
            converted.sequence.append(effect)
            if effect.range_end:
                self._pending = None
            elif self._pending is not None:
                self._pending.add(effect.kv.key)
        self._skipped.advance(position.revision)
        self._size += converted.ByteSize()

    def _take(self) -> FollowResponse.Batch:
        position = self._position
        batch = FollowResponse.Batch(
            table=position.table,
            previous=self._previous,
            revision=position.revision,
            checksum=position.checksum,
            entries=self._entries.SerializeToString(),
        )
        self._entries, self._size, self._previous = Command(), 0, position.revision
        return batch


def local_comparison(compare: Compare) -> Compare | None:
    """Restrict a comparison of Go Regatta to storable keys; return None if it selects none.

    Go Regatta tests only for existence unless it knows both the target and the operator.
    """
    bounds = storable_range(compare.key, compare.range_end)
    if bounds is None:
        return None
    local = Compare(key=bounds[0], range_end=bounds[1])
    is_known = compare.target == Compare.VALUE and compare.result in Compare.CompareResult.values()
    if is_known and compare.HasField("value"):
        local.result, local.value = compare.result, compare.value
    return local


def existence_of(compare: Compare) -> Compare:
    """Return the comparison that holds if *compare* selects any key."""
    return Compare(key=compare.key, range_end=compare.range_end)


def effects_of(command: Command, *, holds: bool) -> Iterator[Command]:
    """Yield the puts and deletes of a command; *holds* selects the branch. Raises OutOfRange."""
    if command.type == Command.PUT:
        yield put(command.kv)
    elif command.type == Command.DELETE:
        if command.range_end or not command.HasField("range_end"):  # else the range is empty
            yield from delete(command.kv.key, command.range_end)
    elif command.type == Command.PUT_BATCH:
        yield from map(put, command.batch)
    elif command.type == Command.DELETE_BATCH:
        for pair in command.batch:
            yield from delete(pair.key)
    elif command.type == Command.TXN:
        yield from writes_of(command.txn.success if holds else command.txn.failure)
    elif command.type != Command.DUMMY:
        raise OutOfRange(f"the leader's log has a command of unknown type {command.type}")


def writes_of(operations: Iterable[RequestOp]) -> Iterator[Command]:
    """Yield the puts and deletes among the operations of a transaction."""
    for operation in operations:
        if operation.HasField("request_put"):
            yield put(operation.request_put)
        elif operation.HasField("request_delete_range"):
            yield from delete(
                operation.request_delete_range.key, operation.request_delete_range.range_end
            )


def put(pair: KeyValue | RequestOp.Put) -> Command:
    """Return the command that stores a key and its value."""
    return Command(type=Command.PUT, kv=KeyValue(key=pair.key, value=pair.value))


def delete(key: bytes, range_end: bytes = b"") -> Iterator[Command]:
    """Yield the command that deletes a key or a range, unless it selects no storable key."""
    if bounds := storable_range(key, range_end):
        yield Command(type=Command.DELETE, kv=KeyValue(key=bounds[0]), range_end=bounds[1] or None)
