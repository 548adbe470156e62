"""Replaces the contents of a table in one step."""

from __future__ import annotations

import math
import os
from collections.abc import Iterable
from contextlib import suppress
from types import TracebackType
from typing import Self

from regatta_client import compiled, features, pb
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.arguments import Text, check_count, to_bytes, to_ttl_ms
from regatta_client.errors import Cancelled, RegattaError
from regatta_client.messages import decode
from regatta_client.operations import Delete, Put, listed
from regatta_client.replacement import Replacement, checked_share, to_replacement
from regatta_client.revisions import Revisions
from regatta_client.settings import Settings
from regatta_client.values import ZERO, Pairs, Write, each_of, key_range

SERVICE = "/regatta.v1.Staging/"
operations_max, request_bytes = 10_000, 1 << 20  # the last operation may exceed the size
write_timeout_s = 120.0
cancel_timeout_s = 5.0


class AsyncStaging:
    """A staged table that is about to replace a table. Use it from one thread or task at a time.

    Leaving the `with` block discards the staged table, unless it was committed.
    """

    def __init__(self, table: AsyncReplaceable, first: pb.StagingWriteRequest) -> None:
        self._table, self._nodes, self._first = table, table._nodes, first
        first.table, first.id = table.name, os.urandom(16)
        self._position, self._process_id = 0, os.getpid()
        self._close_count = self._nodes.closes.count
        self._is_open = False  # a staged table may exist
        self._is_ended = False  # committed, cancelled, or incomplete after an error

    async def write(self, operations: Put | Delete | Iterable[Put | Delete]) -> None:
        """Store and delete single keys of the staged table, in order."""
        request, size = pb.TxnRequest(), 0
        for operation in [operations] if isinstance(operations, Put | Delete) else operations:
            message = listed([operation], (Put, Delete), "operations", "Put and Delete")[
                0
            ].to_message()
            request.success.append(message)
            size += message.ByteSize()
            if size >= request_bytes or len(request.success) == operations_max:
                await self.write_encoded(request.SerializeToString())
                request, size = pb.TxnRequest(), 0
        if size:
            await self.write_encoded(request.SerializeToString())

    async def put_many(self, pairs: Pairs, *, ttl_s: float | None = None) -> None:
        """Store the keys and values of a mapping, or of an iterable of any length."""
        if to_ttl_ms(ttl_s):
            await self.write(Put(key, value, ttl_s=ttl_s) for key, value in each_of(pairs))
            return
        pending: list[Write] = []
        size = 0
        for key, value in each_of(pairs):
            pending.append(pair := (to_bytes(key, "key"), to_bytes(value, "value")))
            size += len(pair[0]) + len(pair[1])
            if size >= request_bytes or len(pending) == operations_max:
                await self.write_encoded(compiled.codec.encode_writes(self._table.name, pending))
                pending, size = [], 0
        if pending:
            await self.write_encoded(compiled.codec.encode_writes(self._table.name, pending))

    async def write_encoded(self, operations: bytes) -> None:
        """Send up to 10,000 operations, encoded as the field `success` of a TxnRequest."""
        if self._is_ended:
            raise ValueError("the staging has ended: call stage() again")
        if not self._position and self._first.HasField("copy"):
            await self._send(b"", self._first, is_repeatable=False)
        head = pb.StagingWriteRequest(
            table=self._first.table,
            id=self._first.id,
            position=self._position,
            must_exist=self._first.must_exist,
            dry_run=self._first.dry_run,
        )
        await self._send(operations, head, is_repeatable=True)

    async def commit(
        self,
        *,
        max_deleted: float = 0.5,
        force: bool = False,
        dry_run: bool = False,
        require_undo: bool = False,
    ) -> Replacement:
        """Make the table equal to the staged table, in one step.

        Raises FailedPrecondition if that would delete more than the share *max_deleted* of the
        table's keys, unless *force* is set. A *dry_run* only reports what would change. For
        *require_undo*, see rollback().
        """
        dry_run = dry_run or self._first.dry_run
        share = 1.0 if force else checked_share(max_deleted)
        if self._is_ended or not self._position:
            await self.write_encoded(b"")
        table = self._table
        request = pb.StagingCommitRequest(
            table=table.name,
            id=self._first.id,
            position=self._position,
            max_deleted=share,
            dry_run=dry_run,
            require_undo=require_undo,
        )
        known = table._revisions.newest(table.name)
        response = await self._nodes.call(
            *(SERVICE + "Commit", request, pb.StagingCommitResponse),
            feature=features.REPLACEMENTS,
            timeout_s=math.inf,
        )
        self._is_open, self._is_ended = dry_run, not dry_run
        if revision := response.header.revision:
            table._revisions.note(table.name, revision, known)
            if table._settings.read_your_writes:
                for mirror in table._revisions.mirrors(table.name):
                    await mirror.wait_for_write([(ZERO, ZERO)], revision)
        return to_replacement(response)

    async def cancel(self) -> None:
        """Discard the staged table. If no node responds, the cluster does so after ten minutes."""
        was_open, self._is_open, self._is_ended = self._is_open, False, True
        if was_open:
            request = pb.StagingCancelRequest(table=self._first.table, id=self._first.id)
            with suppress(RegattaError):
                await self._nodes.call(
                    *(SERVICE + "Cancel", request, pb.StagingCancelResponse),
                    timeout_s=cancel_timeout_s,
                )

    async def _send(
        self, operations: bytes, head: pb.StagingWriteRequest, *, is_repeatable: bool
    ) -> None:
        self._is_open = self._is_ended = True  # without these operations, it must not be committed
        response = await self._nodes.exchange(
            SERVICE + "Write",
            operations + head.SerializeToString(),
            is_read=is_repeatable,
            feature=features.REPLACEMENTS,
            timeout_s=write_timeout_s if is_repeatable else math.inf,
        )
        self._position, self._is_ended = decode(response, pb.StagingWriteResponse).position, False

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        if isinstance(error, Cancelled) and self._nodes.closes.count != self._close_count:
            self._is_open = False  # do not connect again: the staged table expires
        if os.getpid() == self._process_id:  # not in a forked child
            await self.cancel()


class AsyncReplaceable:
    """The methods of a table that replace its contents."""

    _nodes: AsyncNodes
    _settings: Settings
    _revisions: Revisions
    name: bytes

    async def replace(
        self,
        pairs: Pairs,
        *,
        ttl_s: float | None = None,
        max_deleted: float = 0.5,
        force: bool = False,
        dry_run: bool = False,
    ) -> Replacement:
        """Replace all keys with those of a mapping or an iterable, in one step.

        After an error in *pairs*, nothing has changed. The last three arguments are as in commit().
        """
        checked_share(max_deleted)
        close_count = self._nodes.closes.count
        async with self.stage(dry_run=dry_run) as staging:
            await staging.put_many(pairs, ttl_s=ttl_s)
            self._nodes.closes.check(close_count)
            return await staging.commit(max_deleted=max_deleted, force=force, dry_run=dry_run)

    def stage(
        self,
        *,
        copy: bool = False,
        prefix: Text | None = None,
        unchanged_since: int = 0,
        must_exist: bool = False,
        dry_run: bool = False,
    ) -> AsyncStaging:
        """Return a staged table, which is empty, or with *copy* a copy of this table.

        A copy raises Aborted if someone else changes a key with the *prefix*, from the revision
        *unchanged_since* on or else from its first write. Other changes reach the copy too.
        With *dry_run* it disturbs no other replacement, and commit() only reports.
        """
        check_count("unchanged_since", unchanged_since)
        if not copy and (prefix is not None or unchanged_since):
            raise ValueError("prefix and unchanged_since: only with copy=True")
        if copy and dry_run:
            raise ValueError("dry_run: only with copy=False")
        first = pb.StagingWriteRequest(must_exist=must_exist or dry_run, dry_run=dry_run)
        if copy:
            first.copy.key, first.copy.range_end = key_range(prefix, None, None)
            first.copy.unchanged_since, first.copy.hides_new_table = unchanged_since, True
        return AsyncStaging(self, first)
