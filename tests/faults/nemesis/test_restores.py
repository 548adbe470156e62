"""Watchers on all nodes keep up with a table that is restored and reset while it is written."""

from pathlib import Path

import pytest

from regatta.pb.regatta_pb2 import ResetRequest, ResetResponse
from testing.daemon import Daemon, unary
from testing.faults import under_load
from testing.nodes import cluster
from testing.waiting import TIMEOUT_S, wait_until
from tests.faults.nemesis.follower import Follower
from tests.faults.nemesis.watchers import Bundler, Watcher, read_all
from tests.faults.nemesis.written import EVERYTHING, Pair, apply
from tests.integration.daemon.backup_commands import run

ROUNDS = 3


def reset(node: Daemon) -> None:
    """Empty all tables."""
    with node.channel() as channel:
        call = unary(channel, "regatta.v1.Maintenance", "Reset", ResetResponse)
        call(ResetRequest(operation=ResetRequest.CLUSTER), timeout=TIMEOUT_S)


def known(follower: Follower) -> dict[bytes, Pair]:
    """Return the table as a watcher has reconstructed it."""
    span = follower.spans[-1]
    table = dict(span.state or {})
    for told in span.changes:
        apply(table, told.change, told.revision)
    return table


@pytest.mark.long
def test_watchers_track_table_across_resets_and_restores(tmp_path: Path) -> None:
    with cluster(tmp_path, 3) as nodes:
        named = dict(enumerate(nodes, 1))
        bundler = Bundler(named, 0)
        followers = [Follower(f"watcher {number}", EVERYTHING, state=True) for number in range(6)]
        watchers = [Watcher(one, named, lambda: 0) for one in followers]
        with under_load(watcher.run for watcher in watchers):
            for number in range(ROUNDS):
                with under_load([bundler.run]):
                    wait_until(lambda: bundler.written.newest, "a table")
                    place = tmp_path / f"backup {number}"
                    assert run("backup", nodes[0], place)[0] == 0
                    reset(nodes[1])
                    assert run("restore", nodes[2], place)[0] == 0
                last = read_all(named, bundler.written)
                wait_until(lambda last=last: all(one.end >= last.end for one in followers), "all")
                assert [known(one) == last.spans[0].state for one in followers] == [True] * 6
        assert min(len(one.spans) for one in followers) > ROUNDS
        assert [fault for one in followers for fault in one.faults] == []
