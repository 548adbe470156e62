"""What the nodes below this one have told of themselves, for a line each in its status."""

import time
import zlib
from collections.abc import Iterator
from itertools import islice

from regatta import limits
from regatta.pb.following_pb2 import ReportRequest
from regatta.pb.regatta_pb2 import ReplicationStatusResponse

Line = ReplicationStatusResponse.Follower
client_characters_max = 100


def label_of(cluster: bytes) -> str:
    """Return a short name for the id of a cluster."""
    return f"{zlib.crc32(cluster):08x}"


class Reports:
    """The last report of each node that follows this one, for the event loop's thread."""

    def __init__(self) -> None:
        # By cluster and node, oldest first: when it came, from where, and the encoded report.
        self._newest: dict[tuple[str, int], tuple[float, str, bytes]] = {}

    def add(self, client: str, report: ReportRequest) -> None:
        """Keep a report in the place of the node's last one."""
        key = report.own.cluster[:8], report.node
        self._newest.pop(key, None)
        self._newest[key] = time.monotonic(), client, report.SerializeToString()
        if len(self._newest) > limits.followers_max:
            del self._newest[next(iter(self._newest))]

    def lines(self) -> list[Line]:
        """Return a line for each node, followed by the lines of those below it."""
        return list(islice(self._lines(), limits.follower_lines_max))

    def _lines(self) -> Iterator[Line]:
        for _, (came_s, client, encoded) in sorted(self._newest.items()):
            age_s, report = time.monotonic() - came_s, ReportRequest.FromString(encoded)
            if age_s > limits.follower_report_kept_s:
                continue
            if age_s > 3 * limits.follower_report_s:  # it is gone, or has another leader
                report.own.silent_ms = int(age_s * 1000)
                del report.below[:]
            report.own.client, report.own.depth = client, 0
            for line in (report.own, *report.below):
                line.client, line.cluster = line.client[:client_characters_max], line.cluster[:8]
                line.depth = min(line.depth + 1, limits.follower_lines_max)
                yield line
