"""Lists the changes of a table, continuing at other nodes where one node's history ends."""

from __future__ import annotations

import weakref
from collections.abc import AsyncIterator
from typing import Any, Protocol

from regatta_client import features, pb
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.errors import Compacted, NotFound
from regatta_client.history import HistoryChange, TableHistory, to_history_change, to_history_status
from regatta_client.reasons import Reason
from regatta_client.tries import Affinity

CHANGES = "/regatta.v1.History/Changes"
STATUS = "/regatta.v1.History/Status"
ENDLESS = 1 << 63  # above all revisions


class AsyncFreshNode(Protocol):
    """Chooses the node at which a list begins."""

    async def __call__(self, key: bytes) -> Affinity:
        """Return a node that is as up to date as reads of *key* must be."""
        ...


class AsyncChangeList:
    """An iterator over the changes of a table, newest first, from all nodes that respond."""

    def __init__(
        self, nodes: AsyncNodes, request: pb.ChangesRequest, limit: int, fresh_node: AsyncFreshNode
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
        self._changes = AsyncChangeList._all(weakref.proxy(self), fresh_node)

    def __aiter__(self) -> AsyncChangeList:
        return self

    async def __anext__(self) -> HistoryChange:
        return await anext(self._changes)

    async def status(self) -> TableHistory:
        """Return the status of the longest history, which is where this list ends at the latest."""
        found = await status_at(self._nodes, self._request.table, self._affinity)
        if self._oldest == ENDLESS:
            self._oldest = found.oldest_revision
        while not self._is_at_beginning and (older := await self._find_older()):
            found = await status_at(self._nodes, self._request.table, self._affinity)
            self._oldest = older.oldest_revision
        if found.oldest_revision == self._oldest:
            return found
        # The history has been trimmed meanwhile, or a proxy has chosen another node.
        return found._replace(oldest_revision=self._oldest, oldest_time_ms=0)

    async def _all(self, fresh_node: AsyncFreshNode) -> AsyncIterator[HistoryChange]:
        request, count = self._request, 0
        self._affinity = await fresh_node(request.key)
        last = (-ENDLESS, b"")  # the last change's place in the order of the list
        reached = ENDLESS  # the list is complete after this revision
        while True:
            page = await self._page(request)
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
            if not await self._may_continue(is_stuck=self._oldest == reached):
                return
            reached = self._oldest

    async def _may_continue(self, *, is_stuck: bool) -> bool:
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
        self._is_at_beginning = is_stuck or await self._find_older() is None
        return not self._is_at_beginning

    async def _find_older(self) -> pb.ChangesResponse | None:
        """Move to a node whose history begins earlier, if there is one, and return its response."""
        if self._oldest <= 1:
            return None
        probe = pb.ChangesRequest(table=self._request.table, limit=1, keys_only=True)
        probe.key, probe.range_end = self._request.key, self._request.range_end
        probe.from_revision, probe.to_revision = self._oldest - 1, self._oldest
        try:
            page = await self._page(probe)
        except (Compacted, NotFound):
            return None
        return page if page.oldest_revision < self._oldest else None

    async def _page(self, request: pb.ChangesRequest) -> pb.ChangesResponse:
        return await self._nodes.call(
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


async def status_at(nodes: AsyncNodes, table: bytes, affinity: Affinity | None) -> TableHistory:
    """Return the status of a table's history on one node. Raises RegattaError."""
    name = table.decode(errors="backslashreplace")
    # A name that is not UTF-8 can only be found in the list of all tables.
    request = pb.HistoryStatusRequest(name=name if name.encode() == table else "")
    response = await nodes.call(
        *(STATUS, request, pb.HistoryStatusResponse),
        is_read=True,
        feature=features.HISTORY,
        affinity=affinity,
    )
    for found in to_history_status(response).tables:
        if found.name == name:
            return found
    raise NotFound("table not found", reason=Reason.TABLE_NOT_FOUND)
