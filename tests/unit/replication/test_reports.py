"""The status lists each downstream node, and no follower can make the list grow without limit."""

import pytest

from regatta.base import limits
from regatta.pb.following_pb2 import ReportRequest
from regatta.replication.reports import FollowerReports, Line
from testing import virtual_time


def report(node: int, *below: Line) -> ReportRequest:
    return ReportRequest(node=node, own=Line(cluster="region", client="a lie"), below=below)


@pytest.mark.usefixtures("frozen_time")
def test_silent_node_is_listed_without_its_followers_and_later_dropped() -> None:
    reports = FollowerReports()
    reports.add("address", report(1, Line(client="edge", depth=1)))
    assert [(one.client, one.depth) for one in reports.lines()] == [("address", 1), ("edge", 2)]
    virtual_time.advance(100)
    assert [one.silent_ms > 50_000 for one in reports.lines()] == [True]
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
    clients = [one.client for one in reports.lines()]
    assert clients[clients.index("honest") + 1] == "edge"
    assert len(clients) == limits.follower_lines_max
    assert all(one.isprintable() for one in clients)
