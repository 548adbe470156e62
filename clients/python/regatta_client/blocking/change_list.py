# Generated from aio/change_list.py by `make python-client`. Do not edit.
"""Lists the changes of a table, continuing at other nodes where one node's history ends."""

from __future__ import annotations

import weakref
from collections.abc import Iterator
from typing import Any, Protocol

from regatta_client import features, pb
from regatta_client.blocking.nodes import Nodes
from regatta_client.errors import Compacted, NotFound
from regatta_client.history import HistoryChange, TableHistory, to_history_change, to_history_status
from regatta_client.reasons import Reason
from regatta_client.tries import Affinity

CHANGES = "/regatta.v1.History/Changes"
STATUS = "/regatta.v1.History/Status"
ENDLESS = 1 << 63  # above all revisions


class FreshNode(Protocol):
    """Chooses the node at which a list begins."""

    def __call__(self, key: bytes) -> Affinity:
        """Return a node that is as up to date as reads of *key* must be."""
        ...


class ChangeList:
    """An iterator over the changes of a table, newest first, from all nodes that respond."""

    def __init__(
        self, nodes: Nodes, request: pb.ChangesRequest, limit: int, fresh_node: FreshNode
    ) -> None:
        self._nodes, self._request, self._limit = nodes, request, limit
        self._affinity = Affinity()
        self._oldest = ENDLESS  # the changes after this revision can be listed, or have been
        self._is_at_beginning = False  # no node was found with older changes
        # Known once a change has been returned: the leader cluster cannot roll back further.
        self.oldest_rollback_revision = 0
        # Of the change returned last: the revision to which a rollback must return to undo it,
        # with the other revisions of its load or range write. None if no rollback can.
        self.undo_revision: int | None = None
        # Without a cycle, the page of an abandoned list is freed at once.
        self._changes = ChangeList._all(weakref.proxy(self), fresh_node)

    def __iter__(self) -> ChangeList:
        return self

    def __next__(self) -> HistoryChange:
        return next(self._changes)

    def status(self) -> TableHistory:
        """Return the status of the longest history, which is where this list ends at the latest."""
        found = status_at(self._nodes, self._request.table, self._affinity)
        if self._oldest == ENDLESS:
            self._oldest = found.oldest_revision
        while not self._is_at_beginning and (older := self._find_older()):
            found = status_at(self._nodes, self._request.table, self._affinity)
            self._oldest = older.oldest_revision
        if found.oldest_revision == self._oldest:
            return found
        # The history has been trimmed meanwhile, or a proxy has chosen another node.
        return found._replace(oldest_revision=self._oldest, oldest_time_ms=0)

    def _all(self, fresh_node: FreshNode) -> Iterator[HistoryChange]:
        request, count = self._request, 0
        self._affinity = fresh_node(request.key)
        last = (-ENDLESS, b"")  # the last change's place in the order of the list
        reached = ENDLESS  # the list is complete after this revision
        while True:
            page = self._page(request)
            self._oldest = page.oldest_revision
            self.oldest_rollback_revision = page.oldest_rollback_revision
            for change in page.changes:
                if (place := (-change.revision, change.key)) > last:
                    last, self.undo_revision = place, undo_revision(change, page)
                    yield to_history_change(change)
                    if (count := count + 1) == self._limit:
                        return
            if count:  # another node starts here, and waits for this revision if it lags
                request.to_revision, request.to_time_ms = -last[0], 0
            request.page_token = page.next_page_token
            if request.page_token:
                continue
            # A node with a shorter history may have taken over in the middle of a revision.
            self._oldest = min(page.oldest_revision, -last[0], reached)
            if not self._may_continue(is_stuck=self._oldest == reached):
                return
            reached = self._oldest

    def _may_continue(self, *, is_stuck: bool) -> bool:
        """Return whether to list again after a last page. Raises Compacted.

        It *is_stuck* if the last attempt got no further, as may happen behind a proxy.
        """
        since = self._request.from_revision
        if since >= self._oldest:
            return False
        if since and is_stuck:
            oldest = f"the oldest available revision is {self._oldest}"
            raise Compacted(
                f"revision {since} has been compacted: {oldest}",
                metadata={"oldest_revision": str(self._oldest)},
            )
        if since:  # the request itself finds a node that has this revision
            return True
        self._is_at_beginning = is_stuck or self._find_older() is None
        return not self._is_at_beginning

    def _find_older(self) -> pb.ChangesResponse | None:
        """Move to a node whose history begins earlier, if there is one, and return its response."""
        if self._oldest <= 1:
            return None
        probe = pb.ChangesRequest(table=self._request.table, limit=1, keys_only=True)
        probe.key, probe.range_end = self._request.key, self._request.range_end
        probe.from_revision, probe.to_revision = self._oldest - 1, self._oldest
        try:
            page = self._page(probe)
        except (Compacted, NotFound):
            return None
        return page if page.oldest_revision < self._oldest else None

    def _page(self, request: pb.ChangesRequest) -> pb.ChangesResponse:
        return self._nodes.call(
            *(CHANGES, request, pb.ChangesResponse),
            is_read=True,
            feature=features.HISTORY,
            affinity=self._affinity,
        )


def undo_revision(change: Any, page: pb.ChangesResponse) -> int | None:
    """Return the revision before the start of a change, if a rollback to it undoes the change."""
    before: int = (change.first_revision or change.revision) - 1
    oldest = page.oldest_rollback_revision or page.oldest_revision
    return None if change.kind == change.EXPIRE or before < max(oldest, 1) else before


def status_at(nodes: Nodes, table: bytes, affinity: Affinity | None) -> TableHistory:
    """Return the status of a table's history on one node. Raises RegattaError."""
    name = table.decode(errors="backslashreplace")
    # A name that is not UTF-8 can only be found in the list of all tables.
    request = pb.HistoryStatusRequest(name=name if name.encode() == table else "")
    response = nodes.call(
        *(STATUS, request, pb.HistoryStatusResponse),
        is_read=True,
        feature=features.HISTORY,
        affinity=affinity,
    )
    for found in to_history_status(response).tables:
        if found.name == name:
            return found
    raise NotFound("table not found", reason=Reason.TABLE_NOT_FOUND)
