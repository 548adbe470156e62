"""Collects the status reports of downstream nodes, for `regatta replication status`."""

import zlib
from collections import Counter
from collections.abc import Iterator

from regatta.base import clock, limits
from regatta.base.printable import printable
from regatta.pb.following_pb2 import ReportRequest
from regatta.pb.regatta_pb2 import ReplicationStatusResponse

Line = ReplicationStatusResponse.Follower
client_characters_max = 100


def label_of(cluster: bytes) -> str:
    """Return a short label for a cluster ID."""
    return f"{zlib.crc32(cluster):08x}"


def fair_shares(wanted: Counter[str], total: int) -> dict[str, int]:
    """Divide *total* evenly among subjects, and redistribute unused shares."""
    shares = {}
    for done, (subject, count) in enumerate(reversed(wanted.most_common())):
        shares[subject] = min(count, total // (len(wanted) - done))
        total -= shares[subject]
    return shares


class FollowerReports:
    """The last report of each node that follows this one. Use it only on the event loop's thread.

    A subject can neither replace the reports of another subject nor crowd them out.
    """

    def __init__(self) -> None:
        # By cluster, node and subject, oldest first: arrival time, client address, and the report.
        self._newest: dict[tuple[str, int, str], tuple[float, str, bytes]] = {}

    def add(self, client: str, report: ReportRequest, subject: str = "") -> None:
        """Store a report, replacing the node's previous one."""
        key = report.own.cluster[:8], report.node, subject
        self._newest.pop(key, None)
        self._newest[key] = clock.monotonic(), client, report.SerializeToString()
        if len(self._newest) > limits.followers_max:
            [(busiest, _)] = Counter(one[2] for one in self._newest).most_common(1)
            del self._newest[next(one for one in self._newest if one[2] == busiest)]

    def lines(self) -> list[Line]:
        """Return a line for each node, followed by the lines of its downstream nodes."""
        reports, wanted = list(self._current()), Counter[str]()
        for subject, report in reports:
            wanted[subject] += len(report.below)
        shares = fair_shares(wanted, limits.follower_lines_max - len(reports))
        lines: list[Line] = []
        for subject, report in reports:
            below = report.below[: shares[subject]]
            shares[subject] -= len(below)
            lines += report.own, *below
        for line in lines:
            line.client = printable(line.client[:client_characters_max])[:client_characters_max]
            line.cluster = printable(line.cluster[:8])[:8]
            line.depth = min(line.depth + 1, limits.follower_lines_max)
        return lines

    def _current(self) -> Iterator[tuple[str, ReportRequest]]:
        for (_, _, subject), (came_s, client, encoded) in sorted(self._newest.items()):
            age_s, report = clock.monotonic() - came_s, ReportRequest.FromString(encoded)
            if age_s > limits.follower_report_kept_s:
                continue
            if age_s > 3 * limits.follower_report_s:  # the node is down, or follows another node
                report.own.silent_ms = int(age_s * 1000)
                del report.below[:]
            report.own.client, report.own.depth = client, 0
            yield subject, report
