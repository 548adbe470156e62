"""Collects the status reports of downstream nodes, for `regatta replication status`."""

import zlib
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from regatta.base import clock, limits
from regatta.base.printable import printable
from regatta.pb.following_pb2 import ReportRequest
from regatta.pb.regatta_pb2 import ReplicationStatusResponse

Line = ReplicationStatusResponse.Follower
client_characters_max = 100
name_characters_max = 64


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


def add_to_lags(report: ReportRequest, age_ms: int) -> None:
    """Add a report's age to all lags in it."""
    for line in report.own, *report.below:
        line.lag_ms = min(line.lag_ms + age_ms, limits.unknown_lag_ms)


class FollowerReports:
    """The last report of each node that follows this one. Use it only on the event loop's thread.

    A subject can neither replace the reports of another subject nor crowd them out.
    """

    def __init__(self) -> None:
        # By cluster, node and subject, oldest first: arrival time, client address, and the report.
        self._newest: dict[tuple[str, int, str], tuple[float, str, bytes]] = {}

    def add(self, client: str, report: ReportRequest, subject: str = "", time_ms: int = 0) -> None:
        """Store a report, replacing the node's previous one.

        *time_ms* is the origin's time, or 0 if it is not known.
        """
        key = report.own.cluster[:8], report.node, subject
        self._newest.pop(key, None)
        if report.has_left:
            return
        if report.origin_time_ms:
            transit_ms = time_ms - report.origin_time_ms if time_ms else limits.unknown_lag_ms
            add_to_lags(report, max(transit_ms, 0))
        self._newest[key] = clock.monotonic(), client, report.SerializeToString()
        if len(self._newest) > limits.followers_max:
            [(busiest, _)] = Counter(key[2] for key in self._newest).most_common(1)
            del self._newest[next(key for key in self._newest if key[2] == busiest)]

    def lines(self, origin: bytes = b"") -> list[Line]:
        """Return a line for each node, followed by the lines of its downstream nodes.

        A lag is unknown unless it counts from the cluster with the ID *origin*.
        """
        reports, wanted = list(self._current(origin)), Counter[str]()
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
            line.name = printable(line.name[:name_characters_max])[:name_characters_max]
            line.role = ""  # only the whole tree shows it
            line.depth = min(line.depth + 1, limits.follower_lines_max)
        return lines

    def _current(self, origin: bytes) -> Iterator[tuple[str, ReportRequest]]:
        for (_, _, subject), (came_s, client, encoded) in sorted(self._newest.items()):
            age_s, report = clock.monotonic() - came_s, ReportRequest.FromString(encoded)
            if age_s > limits.follower_report_kept_s:
                continue
            if age_s > 3 * limits.follower_report_s:  # the node is down, or follows another node
                report.own.silent_ms = int(age_s * 1000)
                del report.below[:]
            is_comparable = report.origin in (b"", origin)
            add_to_lags(report, int(age_s * 1000) if is_comparable else limits.unknown_lag_ms)
            report.own.client, report.own.depth = client, 0
            yield subject, report


def merged(lists: Iterable[Sequence[Line]], own: str) -> list[Line]:
    """Return one tree for the lines of several nodes of the cluster with the label *own*.

    A node that has moved in the tree keeps only its latest line. The nodes of a cluster are listed
    together, and then the clusters that follow any of them.
    """
    newest: dict[tuple[str, int | str], tuple[Line, str]] = {}  # with the cluster that each follows
    for lines in lists:
        chain = [own]
        for line in lines:
            del chain[max(line.depth, 1) :]
            key = line.cluster, line.node or line.client
            if line.cluster != own and (
                key not in newest or line.silent_ms < newest[key][0].silent_ms
            ):
                newest[key] = line, chain[-1]
            chain.append(line.cluster)
    nodes: dict[str, list[Line]] = {}
    children: dict[str, list[str]] = {}
    for line, parent in sorted(newest.values(), key=lambda item: item[0].silent_ms):
        if line.cluster not in nodes:
            children.setdefault(parent, []).append(line.cluster)
        nodes.setdefault(line.cluster, []).append(line)

    def order(cluster: str) -> tuple[str, str]:
        return nodes[cluster][0].name, cluster

    tree: list[Line] = []
    # Outdated reports can form a cycle, whose clusters no parent leads to.
    pending = [(node, 1) for node in sorted(nodes, key=order, reverse=True)]
    pending += [(child, 1) for child in sorted(children.get(own, ()), key=order, reverse=True)]
    listed = set()
    while pending:
        cluster, depth = pending.pop()
        if cluster not in listed:
            listed.add(cluster)
            below = sorted(children.get(cluster, ()), key=order, reverse=True)
            for line in sorted(nodes[cluster], key=lambda other: (other.node, other.client)):
                line.depth, line.role = depth, "relay" if below else "edge"
                tree.append(line)
            pending += [(child, depth + 1) for child in below]
    return tree[: limits.follower_lines_max]
