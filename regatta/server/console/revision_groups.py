"""Lists the changes of a range of keys by revision. A large revision is skipped, not read."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from itertools import groupby

from regatta.pb.regatta_pb2 import ChangesRequest, ChangesResponse, HistoryChange
from regatta.server.api.history import parse_token, token_of
from regatta.server.console import versions
from regatta.server.console.fields import Json

revisions_max = 50  # per page
read_changes = 100  # per read; further changes of a revision are skipped uncounted
named_changes_max = 3  # per revision

Read = Callable[[ChangesRequest], Awaitable[ChangesResponse]]


@dataclass
class RevisionGroup:
    """The first changes of one revision, in key order."""

    revision: int
    changes: list[HistoryChange]
    has_more: bool = False  # the revision has more changes than were read

    def describe(self) -> Json:
        """Return the number of changes, and the first few."""
        return {
            "changes": list(map(versions.describe_change, self.changes[:named_changes_max])),
            "count": len(self.changes),
            "has_more": self.has_more,
        }


async def page(read: Read, request: ChangesRequest) -> Json:
    """Return a page of the revisions that have changed the keys of *request*, newest first."""
    found: list[RevisionGroup] = []
    request.limit = read_changes
    for _ in range(versions.change_reads_max):
        response = await read(request)
        groups, request.page_token = split(response)
        found += groups
        if len(found) > revisions_max:
            request.page_token = token_at(found[revisions_max].revision)
        if len(found) >= revisions_max or not request.page_token:
            break
        await asyncio.sleep(0)
    return {
        "revisions": [group.describe() for group in found[:revisions_max]],
        "after": request.page_token,
        "oldest_revision": response.oldest_revision,
    }


def split(response: ChangesResponse) -> tuple[list[RevisionGroup], str]:
    """Return the revisions of a response, and the token of the first revision after them."""
    groups = [
        RevisionGroup(revision, list(changes))
        for revision, changes in groupby(response.changes, lambda change: change.revision)
    ]
    position = parse_token(response.next_page_token)
    if not groups or position is None or position[1] != groups[-1].revision:
        return groups, response.next_page_token
    # The response ends within a revision, which gets a whole read before it is skipped.
    if len(groups) > 1:
        return groups[:-1], token_at(groups[-1].revision)
    groups[0].has_more = True
    return groups, token_at(groups[0].revision - 1)


def token_at(revision: int) -> str:
    """Return the token of a page that begins with the first change of a revision."""
    return token_of(0, revision, b"")
