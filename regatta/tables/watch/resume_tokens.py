"""Positions in the history of a table, and the resume tokens that name them.

| token | the client has |
|---|---|
| `REVISION-INCARNATION` | all changes up to the revision; the incarnation is in hexadecimal |
| `REVISION-INCARNATION-COUNT` | all earlier revisions, and COUNT selected changes of this one |
| `0` | part of its initial state |
| `REVISION-INCARNATION-state` | part of a later state; the next state must not be older |
| `REVISION-INCARNATION@REVISION.MS` | as the first, with its last write; only clients write this |

The order of a revision's changes is determined by its log entry and the entry's outcome, so a count
means the same on every node, also in follower clusters. `ending_write` in
ext/regatta/tables/history/_changes.pyx also writes tokens.
"""

import re
from typing import NamedTuple

from regatta.base.errors import InvalidArgument
from regatta.pb.regatta_pb2 import WatchRequest
from regatta.storage.table_meta import LastWrite

TOKEN = re.compile(
    r"0|([0-9]{1,20})-([0-9a-f]{32})"
    r"(?:-([1-9][0-9]{0,17})|-(state)|@([0-9]{1,19})\.([0-9]{1,19}))?"
)


class WatchPosition(NamedTuple):
    """Where a watch resumes. A node must have applied the revision to serve the watch."""

    revision: int  # 0 if the client has none
    incarnation: bytes = b""  # empty if the client doesn't know it
    sent_count: int = 0  # changes already sent if the revision is incomplete, else 0
    needs_state: bool = False
    last_write: LastWrite = LastWrite()

    @property
    def token(self) -> str:
        """The resume token."""
        if not self.revision:
            return "0"
        suffix = "-state" if self.needs_state else f"-{self.sent_count}" if self.sent_count else ""
        return f"{self.revision}-{self.incarnation.hex()}{suffix}"


def parse_token(token: str, field: str) -> WatchPosition:
    """Return the position that a token names. Raises InvalidArgument, which names *field*."""
    if match := TOKEN.fullmatch(token):
        revision, count = int(match[1] or 0), int(match[3] or 0)
        # The first revision of a table has no changes.
        if revision < 2**64 and (revision > 1 or not count):
            incarnation = bytes.fromhex(match[2] or "")
            last_write = LastWrite(int(match[5] or 0), int(match[6] or 0))
            return WatchPosition(revision, incarnation, count, bool(match[4]), last_write)
    raise InvalidArgument(
        f"{field} must be the resume_token of an earlier response, unchanged; got {token!r:.80}"
    )


def position_of(request: WatchRequest) -> WatchPosition:
    """Return the position after which a request begins. Raises InvalidArgument."""
    position = WatchPosition(request.since_revision, request.incarnation)
    if request.resume_token:
        position = parse_token(request.resume_token, "resume_token")
    if position.last_write.written_ms:
        return position
    return position._replace(last_write=LastWrite(request.written_revision, request.written_ms))
