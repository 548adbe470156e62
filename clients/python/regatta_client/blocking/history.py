# Generated from aio/history.py by `make python-client`. Do not edit.
"""Lists, compares, rolls back and limits the history of one table."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator

from regatta_client import features, pb
from regatta_client.arguments import Text, check_count, check_seconds, to_bytes, to_milliseconds
from regatta_client.blocking.change_list import STATUS, ChangeList, status_at
from regatta_client.blocking.last_change import before_last_change
from regatta_client.blocking.nodes import Nodes
from regatta_client.errors import InvalidArgument
from regatta_client.history import Difference, Rollback, TableHistory, to_difference, to_rollback
from regatta_client.revisions import Revisions
from regatta_client.settings import Settings
from regatta_client.snapshot import At, Snapshot, to_snapshot
from regatta_client.tries import Affinity
from regatta_client.values import watched_range

page_changes = 1000
compact_timeout_s = 60.0


class Past:
    """The methods of a table that concern its history.

    A point in the history is a revision, a datetime or a Snapshot. Select one *key*, or a range as
    in scan(); the default is all keys. Reading a point that is gone raises Compacted.
    """

    _nodes: Nodes
    _settings: Settings
    _revisions: Revisions
    name: bytes

    def history(
        self,
        key: Text | None = None,
        *,
        prefix: Text | None = None,
        start: Text | None = None,
        end: Text | None = None,
        since: At | None = None,
        until: At | None = None,
        limit: int = 0,
        keys_only: bool = False,
    ) -> ChangeList:
        """Iterate over the changes after *since* and up to *until*, newest first.

        If *since* is a revision that no node has, iterating raises Compacted. Otherwise the list
        ends at the latest where the longest history begins. A *limit* of 0 means no limit.
        """
        check_count("limit", limit)
        if limit and limit < 0:
            raise ValueError("limit: must not be negative")
        request = pb.ChangesRequest(table=self.name, keys_only=keys_only)
        request.key, request.range_end = watched_range(key, prefix, start, end)
        if since not in (None, 0):
            request.from_revision, request.from_time_ms = self._past(since, "since")._moment
        request.to_revision, request.to_time_ms = to_snapshot(until, self.name, "until")._moment
        # The pages of one request must have the same limit.
        request.limit = min(limit or page_changes, page_changes)
        return ChangeList(self._nodes, request, limit, self._fresh_node)

    def diff(
        self,
        since: At,
        until: At | None = None,
        *,
        key: Text | None = None,
        prefix: Text | None = None,
        start: Text | None = None,
        end: Text | None = None,
        keys_only: bool = False,
    ) -> Iterator[Difference]:
        """Yield the keys that differ between *since* and *until*, or the present, in key order.

        A Snapshot that is passed as either of them learns the revision that was compared.
        """
        older, newer = self._past(since, "since"), to_snapshot(until, self.name, "until")
        request = pb.DiffRequest(table=self.name, keys_only=keys_only)
        request.key, request.range_end = watched_range(key, prefix, start, end)
        affinity = self._fresh_node(request.key)
        while True:
            request.from_revision, request.from_time_ms = older._moment
            request.to_revision, request.to_time_ms = newer._moment
            page = self._diff_page(request, affinity)
            is_settled = older._settle(request.from_revision, page.from_revision)
            if is_settled and newer._settle(request.to_revision, page.to_revision):
                break
        while True:
            for difference in page.differences:
                yield to_difference(difference)
            if not page.next_page_token:
                return
            request.page_token = page.next_page_token
            page = self._diff_page(request, affinity)

    def rollback(
        self,
        to: At | None = None,
        *,
        key: Text | None = None,
        prefix: Text | None = None,
        start: Text | None = None,
        end: Text | None = None,
        last_change: bool = False,
        dry_run: bool = False,
        unchanged_since: int = 0,
        force: bool = False,
        require_undo: bool = False,
        timeout_s: float = math.inf,
    ) -> Rollback:
        """Return keys to their values at *to*, in one step and as a new revision.

        With *last_change* instead of *to*, it undoes the last change by a client to these keys.
        A *dry_run* only reports what would change. Raises Aborted if a selected key has changed
        after *unchanged_since*, the `revision` of a dry run. It is never sent twice if it may have
        taken effect. *require_undo* includes protect(); nodes that lack that method ignore it.
        With *force*, writes to the keys during the rollback are no conflict.
        """
        check_count("unchanged_since", unchanged_since)
        request = pb.RollbackRequest(
            table=self.name,
            dry_run=dry_run,
            unchanged_since=unchanged_since,
            force=force,
            require_undo=require_undo,
        )
        request.key, request.range_end = chosen = watched_range(key, prefix, start, end)
        request.last_change = last_change
        if last_change and to is not None:
            raise ValueError("to and last_change must not be set at the same time")
        if not last_change:
            request.to_revision, request.to_time_ms = self._past(to, "to")._moment
        known = self._revisions.newest(self.name)
        try:
            response = self._roll_back(request, timeout_s)
        except InvalidArgument:  # an earlier version requires a revision or a time
            if not last_change:
                raise
            keys = {"key": key, "prefix": prefix, "start": start, "end": end}
            request.last_change, request.to_revision = False, before_last_change(self, keys)
            response = self._roll_back(request, timeout_s)
        revision = response.header.revision
        self._revisions.note(self.name, revision, known)
        if self._settings.read_your_writes and revision:
            for mirror in self._revisions.mirrors(self.name):
                mirror.wait_for_write([chosen], revision)
        return to_rollback(response)

    def rollback_progress(self) -> float | None:
        """Return the share of a large rollback that is done; None if this cluster runs none."""
        response = self._nodes.call(
            STATUS,
            pb.HistoryStatusRequest(name=self.name.decode(errors="backslashreplace")),
            pb.HistoryStatusResponse,
            is_read=True,
            feature=features.HISTORY,
        )
        (status,) = response.tables
        return status.rollback_progress if status.HasField("rollback_progress") else None

    def protect(
        self,
        *,
        key: Text | None = None,
        prefix: Text | None = None,
        start: Text | None = None,
        end: Text | None = None,
        keys: Iterable[Text] = (),
        dry_run: bool = False,
    ) -> float:
        """Keep the present state in the history, and return for how many seconds.

        Select the range that is about to change, and optionally list its changing *keys*. Raises
        FailedPrecondition with the reason CANNOT_UNDO if the history has no room for them.
        """
        listed = [to_bytes(other, "keys") for other in keys]
        request = pb.ProtectRequest(table=self.name, keys=listed, dry_run=dry_run)
        request.key, request.range_end = watched_range(key, prefix, start, end)
        response = self._nodes.call(
            *("/regatta.v1.History/Protect", request, pb.ProtectResponse),
            is_read=True,  # it may be repeated
            feature=features.PROTECTION,
        )
        return response.duration_ms / 1000

    def set_retention(self, retention_s: float | None) -> None:
        """Keep the history for that many seconds; 0 switches it off, and None is the default."""
        request = pb.SetRetentionRequest(name=self.name.decode())
        if retention_s is None:
            request.use_default = True
        else:
            check_seconds("retention_s", retention_s)
            if not 0 <= retention_s * 1000 < 1 << 63:
                raise ValueError("retention_s: must be a finite number of seconds, 0 or more")
            request.off = not retention_s
            request.retention_ms = to_milliseconds("retention_s", retention_s) if retention_s else 0
        self._nodes.call(
            *("/regatta.v1.Tables/SetRetention", request, pb.SetRetentionResponse),
            feature=features.HISTORY,
        )

    def compact(self, before: At | None = None, *, timeout_s: float = compact_timeout_s) -> int:
        """Drop the history before a point, by default all of it, on all nodes.

        Return the oldest revision that can still be read, or 0 for a deleted table.
        """
        request = pb.CompactRequest(name=self.name.decode())
        if before is not None:
            request.revision, request.time_ms = self._past(before, "before")._moment
        response = self._nodes.call(
            *("/regatta.v1.Tables/Compact", request, pb.CompactResponse),
            feature=features.HISTORY,
            timeout_s=timeout_s,
        )
        return response.oldest_revision

    def history_status(self) -> TableHistory:
        """Return the retention, extent and size of the history on one node."""
        return status_at(self._nodes, self.name, None)

    def _fresh_node(self, key: bytes) -> Affinity:
        """Return a node that is as up to date as reads must be: history comes from its replica."""
        raise NotImplementedError

    def _past(self, at: At | None, name: str) -> Snapshot:
        """Convert an argument that cannot stand for the present."""
        snapshot = to_snapshot(at, self.name, name)
        if not any(snapshot._moment):
            raise ValueError(f"{name}: must be a revision, a datetime, or a snapshot that was read")
        return snapshot

    def _roll_back(self, request: pb.RollbackRequest, timeout_s: float) -> pb.RollbackResponse:
        return self._nodes.call(
            *("/regatta.v1.History/Rollback", request, pb.RollbackResponse),
            is_read=request.dry_run,
            feature=features.HISTORY,
            timeout_s=timeout_s,
        )

    def _diff_page(self, request: pb.DiffRequest, affinity: Affinity) -> pb.DiffResponse:
        return self._nodes.call(
            *("/regatta.v1.History/Diff", request, pb.DiffResponse),
            is_read=True,
            feature=features.HISTORY,
            affinity=affinity,
        )
