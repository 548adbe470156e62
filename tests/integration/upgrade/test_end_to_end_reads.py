"""Checks that only the releases that know an end-to-end maximum age serve reads with one."""

from collections.abc import Callable

import pytest

from regatta_client import Unimplemented
from tests.integration.replication.clusters import Site
from tests.integration.upgrade.following import put
from tests.integration.upgrade.nodes import start_node
from tests.integration.upgrade.releases import NEW, Feature, for_releases
from tests.integration.upgrade.writes import TABLE

pytestmark = pytest.mark.long

READS: list[Callable[..., object]] = [
    lambda table, **age: table.get("new", **age) is not None,
    lambda table, **age: table.get_many(["new"], **age) != [None],
    lambda table, **age: table.count(prefix="new", **age) == 1,
    lambda table, **age: list(table.scan(prefix="new", **age)) != [],
]


@for_releases(lacking=Feature.END_TO_END_READS)
def test_end_to_end_read_skips_old_node(site: Site, release: str) -> None:
    old, new = start_node(site, "old", release), start_node(site, "new", NEW)
    put(site, old, "old")
    put(site, new, "new")
    for finds_new_key in READS:
        for linearizable in False, True:
            age = {"max_age_s": 5, "end_to_end": True, "linearizable": linearizable}
            with pytest.raises(Unimplemented, match="end-to-end"):
                finds_new_key(site.client(old).table(TABLE), **age)
            assert finds_new_key(site.client(old, new).table(TABLE), **age)
