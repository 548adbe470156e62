"""Checks that a release of the current format has all writes, and that others refuse to start."""

import pytest

from testing.daemon import Daemon
from tests.integration.replication.clusters import Site
from tests.integration.upgrade.nodes import (
    downgrade,
    records,
    shut_down,
    start_cluster,
    start_node,
    table_at,
    upgrade,
)
from tests.integration.upgrade.releases import FORMAT_4, NEW, install
from tests.integration.upgrade.writes import Workload

pytestmark = pytest.mark.long


def downgrade_and_return(workload: Workload, node: Daemon, release: str, shutdown: str) -> None:
    # Shut down right after the writes, so that SIGKILL leaves some of them only in the log.
    workload.write_everything(node)
    shut_down(node, shutdown)
    if downgrade(node, release):
        workload.check()
        workload.write_everything(node)
        shut_down(node, shutdown)
    install(NEW, node)
    node.start()
    workload.check()
    workload.write_everything(node)
    workload.check()


def test_downgrade_of_upgraded_node(site: Site, release: str, shutdown: str) -> None:
    node = start_node(site, "node", release)
    workload = Workload([node])
    workload.write_everything(node)
    upgrade(node, shutdown)
    workload.check()
    downgrade_and_return(workload, node, release, shutdown)


def test_downgrade_of_node_created_by_new_version(site: Site, release: str, shutdown: str) -> None:
    node = start_node(site, "node", NEW)
    downgrade_and_return(Workload([node]), node, release, shutdown)


def test_downgrade_in_mixed_cluster(site: Site, release: str, shutdown: str) -> None:
    nodes = start_cluster(site, [release] * 3)
    workload = Workload(nodes)
    upgrade(nodes[0])
    downgrade_and_return(workload, nodes[0], release, shutdown)


def test_format_4_directories_open_without_data_loss(site: Site, shutdown: str) -> None:
    node = start_node(site, "node", FORMAT_4)
    expected = {}
    with table_at(node, b"table") as table:
        for number in range(100):
            key, value = b"key %03d" % number, b"%d" % number * 500
            expected[key] = value, table.put(key, value).header.revision
        table.delete(b"key 010", b"key 020")
    expected = {key: one for key, one in expected.items() if not key.startswith(b"key 01")}
    upgrade(node, shutdown)
    found = records(node, b"table")
    assert {key: (one.value, one.mod_revision) for key, one in found.items()} == expected
    shut_down(node, shutdown)
    assert not downgrade(node, FORMAT_4)
