"""The status lists each downstream node, and no follower can make the list grow without limit."""

import pytest

from regatta.base import limits
from regatta.pb.following_pb2 import ReportRequest
from regatta.replication.reports import FollowerReports, Line, merged
from testing import virtual_time


def report(node: int, *below: Line) -> ReportRequest:
    return ReportRequest(node=node, own=Line(cluster="region", client="a lie"), below=below)


@pytest.mark.usefixtures("frozen_time")
def test_silent_node_is_listed_without_its_followers_and_later_dropped() -> None:
    reports = FollowerReports()
    reports.add("address", report(1, Line(client="edge", depth=1)))
    assert [(other.client, other.depth) for other in reports.lines()] == [
        ("address", 1),
        ("edge", 2),
    ]
    virtual_time.advance(100)
    assert [other.silent_ms > 50_000 for other in reports.lines()] == [True]
    virtual_time.advance(2 * limits.follower_report_kept_s)
    assert reports.lines() == []


def test_lines_are_limited_in_number_and_size() -> None:
    reports, huge = FollowerReports(), Line(client="x" * 1000, cluster="y" * 1000, depth=2**32 - 1)
    for node in range(2 * limits.followers_max):
        reports.add("address", report(node))
    assert len(reports.lines()) == limits.followers_max
    reports.add("address", report(0, *[huge] * 1000))
    assert len(lines := reports.lines()) == limits.follower_lines_max
    assert report(0, *lines).ByteSize() < limits.follower_report_bytes_max


def test_subject_cannot_replace_or_crowd_out_reports_of_another() -> None:
    reports = FollowerReports()
    reports.add("honest", report(900, Line(client="edge", depth=1)), "region")
    for node in range(1000):
        reports.add("flood", report(node, *[Line(client="\x1b[2J")] * 10), "other")
    clients = [other.client for other in reports.lines()]
    assert clients[clients.index("honest") + 1] == "edge"
    assert len(clients) == limits.follower_lines_max
    assert all(client.isprintable() for client in clients)


def line(name: str, depth: int, node: int = 1, silent_ms: int = 0) -> Line:
    return Line(cluster=name, name=name, depth=depth, node=node, silent_ms=silent_ms)


def shape(*lists: list[Line]) -> list[tuple[str, int, int, str]]:
    return [(one.name, one.node, one.depth, one.role) for one in merged(lists, "hub")]


def test_lists_of_several_nodes_form_one_tree() -> None:
    first, second = [line("us", 1), line("eu", 1), line("paris", 2)], [line("eu", 1, node=2)]
    assert shape(first, second) == [
        ("eu", 1, 1, "relay"),
        ("eu", 2, 1, "relay"),
        ("paris", 1, 2, "edge"),
        ("us", 1, 1, "edge"),
    ]


def test_node_that_has_moved_is_listed_once_at_its_new_place() -> None:
    old, new = [line("paris", 1, silent_ms=9000)], [line("eu", 1), line("paris", 2)]
    assert shape(old, new) == [("eu", 1, 1, "relay"), ("paris", 1, 2, "edge")]


def test_outdated_reports_neither_list_the_own_cluster_nor_hide_a_cycle() -> None:
    assert shape([line("eu", 1), line("hub", 2)]) == [("eu", 1, 1, "edge")]
    cycle = [line("a", 1, silent_ms=9000), line("b", 2), line("a", 3)]
    assert sorted(name for name, *_ in shape(cycle)) == ["a", "b"]


def test_lags_that_count_from_a_replaced_cluster_are_unknown() -> None:
    reports = FollowerReports()
    reports.add("address", ReportRequest(own=Line(), below=[Line(depth=1)], origin=b"old"))
    assert all(other.lag_ms < limits.unknown_lag_ms for other in reports.lines(b"old"))
    assert [other.lag_ms for other in reports.lines(b"new")] == [limits.unknown_lag_ms] * 2


@pytest.mark.usefixtures("frozen_time")
def test_time_in_transit_counts_as_lag() -> None:
    reports = FollowerReports()
    report = ReportRequest(own=Line(lag_ms=10), below=[Line(lag_ms=20)], origin_time_ms=5000)
    reports.add("address", report, time_ms=5300)
    assert [other.lag_ms for other in reports.lines()] == [310, 320]


def test_lags_are_unknown_at_a_node_that_cannot_measure_the_time_in_transit() -> None:
    reports = FollowerReports()
    reports.add("address", ReportRequest(own=Line(), below=[Line()], origin_time_ms=5000))
    assert [other.lag_ms for other in reports.lines()] == [limits.unknown_lag_ms] * 2
