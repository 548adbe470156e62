"""A change that an earlier version has recorded is never undone in part."""

import pytest

from regatta_client import FailedPrecondition
from tests.integration.replication.clusters import Site
from tests.integration.upgrade.nodes import start_node, upgrade
from tests.integration.upgrade.releases import Feature, for_releases

pytestmark = pytest.mark.long

KEY_COUNT = 150_002  # deleted in two steps


@for_releases(having=Feature.HISTORY)
def test_large_delete_before_and_after_upgrade(site: Site, release: str, shutdown: str) -> None:
    node = start_node(site, "node", release)
    table = site.client(node).table("users")
    with table.batch(max_pending=10_000) as batch:
        for number in range(KEY_COUNT):
            batch.put(f"eu/{number:06}", "1")
    table.put("us/ada", "1")
    undone = table.rollback(last_change=True)
    assert undone.deleted == 1
    table.delete_range(prefix="eu/")
    with pytest.raises(FailedPrecondition, match=f"--to={undone.written_revision} to undo all"):
        table.rollback(last_change=True)
    upgrade(node, shutdown)
    table = site.client(node).table("users")
    assert table.rollback(last_change=True, dry_run=True).created == KEY_COUNT
