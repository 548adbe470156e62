"""Streams a range at one revision, and resumes the stream if it breaks."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator

from regatta_client import clock, pb
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.errors import (
    Compacted,
    DeadlineExceeded,
    RegattaError,
    ResourceExhausted,
    Unavailable,
    Unimplemented,
)
from regatta_client.features import Feature
from regatta_client.reasons import Reason
from regatta_client.settings import Metadata
from regatta_client.snapshot import Snapshot
from regatta_client.values import ZERO, behind, includes

SCAN = "/regatta.v1.KV/IterateRange"
first_page_s = 600.0  # the timeout of a call's first response, if the scan has no timeout
futile_calls_max = 5  # consecutive calls that break before their first key


class AsyncScanning:
    """The calls of one scan. Its request always selects the keys that have not arrived yet."""

    def __init__(
        self,
        nodes: AsyncNodes,
        request: pb.RangeRequest,
        snapshot: Snapshot | None,
        timeout_s: float,
    ) -> None:
        self._nodes, self._request = nodes, request
        self._is_dated = self._needs_revision = snapshot is not None
        self._snapshot = snapshot or Snapshot()
        self._until_s = clock.monotonic() + timeout_s
        self._is_complete = False
        self._futile_calls = 0

    async def pages(
        self, needs: Metadata = (), feature: Feature | None = None
    ) -> AsyncIterator[pb.RangeResponse]:
        """Yield the remaining pages. *needs* and *feature* apply until the revision is known."""
        broken: RegattaError | None = None
        while not self._is_complete:
            revision = 0  # of this call; old nodes report none
            try:
                async for page in self._call(needs, feature):
                    revision = page.revision
                    if revision and not self._snapshot._settle(self._request.revision, revision):
                        break
                    self._advance(page)
                    yield page
                else:
                    return
            except Unimplemented as error:
                raise (broken or error) from None
            except Compacted as error:
                raise (broken if broken and not self._is_dated else error) from None
            except (Unavailable, DeadlineExceeded, ResourceExhausted) as error:
                self._futile_calls += 1
                if not (revision and (self._is_complete or self._may_resume(error))):
                    raise
                broken = error
            needs, feature, self._needs_revision = (), None, True

    def _call(self, needs: Metadata, feature: Feature | None) -> AsyncIterator[pb.RangeResponse]:
        self._request.revision, self._request.time_ms = self._snapshot._moment
        is_endless = self._until_s == math.inf
        return self._nodes.stream(
            *(SCAN, self._request, pb.RangeResponse),
            needs=needs,
            feature=feature,
            needs_revision=self._needs_revision,
            timeout_s=first_page_s if is_endless else self._until_s - clock.monotonic(),
            is_endless=is_endless,
        )

    def _may_resume(self, error: RegattaError) -> bool:
        if isinstance(error, ResourceExhausted) and error.reason != Reason.SNAPSHOT_EXPIRED:
            return False
        return self._futile_calls <= futile_calls_max and clock.monotonic() < self._until_s

    def _advance(self, page: pb.RangeResponse) -> None:
        """Remove the keys of a page from the request."""
        request = self._request
        self._is_complete = not page.more
        if not page.kvs:
            return
        self._futile_calls, start = 0, behind(page.kvs[-1].key)
        is_at_end = start == ZERO or not includes((start, request.range_end), start)
        if is_at_end or 0 < request.limit <= len(page.kvs):
            self._is_complete = True
        else:
            request.key, request.limit = start, max(request.limit - len(page.kvs), 0)
