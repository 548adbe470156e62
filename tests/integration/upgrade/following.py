"""Runs leader and follower clusters of different releases."""

from collections.abc import Sequence
from itertools import islice

from regatta_client import FailedPrecondition, Unavailable
from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.integration.replication.clusters import Site, problem_of
from tests.integration.upgrade.nodes import Records, records, start_node
from tests.integration.upgrade.writes import TABLE, Workload


def put(site: Site, node: Daemon, key: str, name: bytes = TABLE) -> int:
    """Write a key as soon as the node accepts writes, and return the revision."""
    revisions, errors = [], []

    def write() -> list[int]:
        try:
            revisions.append(site.client(node).table(name).put(key, "1").revision)
        except (FailedPrecondition, Unavailable) as error:
            errors.append(error)
        return revisions

    wait_until(write, lambda: f"a write at {node.directory.name}: {errors[-1]}")
    return revisions[0]


def caught_up(leader: Daemon, followers: Sequence[Daemon], name: bytes = TABLE) -> Records:
    """Wait until the followers have the leader's records, and return the records."""
    expected = records(leader, name)
    assert expected
    wait_until(
        lambda: all(records(node, name) == expected for node in followers),
        lambda: f"table {name!r} at the followers:\n{followers[0].stderr}",
    )
    return expected


def changes_since(site: Site, node: Daemon, revision: int, count: int) -> list[tuple[bytes, int]]:
    with site.client(node).table(TABLE).watch(since=revision) as changes:
        return [(change.key, change.revision) for change in islice(changes, count)]


def promote(site: Site, node: Daemon) -> dict[str, int]:
    """Promote a follower whose leader is down."""
    here = site.client(node)
    wait_until(lambda: problem_of(here), "the loss of the leader")
    return here.promote(force=True)


class Pair:
    """Runs a leader and its follower, both of one release, after every kind of write."""

    def __init__(self, site: Site, release: str) -> None:
        self.leader = start_node(site, "leader", release)
        self.workload = Workload([self.leader])
        self.follower = start_node(site, "follower", release, *site.following(self.leader))
        caught_up(self.leader, [self.follower])
        self.workload.write_everything(self.leader)
        self.revision = put(site, self.leader, "filler")
        self.records = caught_up(self.leader, [self.follower])
