"""Repairs a replica in a cluster that has a member of an earlier release."""

import pytest

from regatta_client import FailedPrecondition, Reason, Unimplemented
from tests.integration.replication.clusters import Site
from tests.integration.upgrade.nodes import elect, equal_records, start_cluster
from tests.integration.upgrade.releases import NEW, Feature, for_releases
from tests.unit.storage.storage import tamper

pytestmark = pytest.mark.long
TABLE, KEY = b"orders", b"key of orders"


@for_releases(having=Feature.HISTORY)
def test_older_member_counts_for_the_majority_but_is_not_repaired(site: Site, release: str) -> None:
    nodes = start_cluster(site, [release, NEW, NEW])
    client = site.client(nodes[2])
    client.table(TABLE).put(KEY, "right")
    elect(nodes, nodes[0], TABLE)
    records = equal_records(nodes, TABLE)
    assert nodes[1].stop() == 0
    (data,) = nodes[1].directory.glob("state-machine-*")
    tamper(data, KEY, b"right", b"wrong")
    nodes[1].start()
    with pytest.raises(Unimplemented):
        site.client(nodes[0]).membership.repair(2, TABLE)
    with pytest.raises(FailedPrecondition) as caught:
        client.membership.repair(1, TABLE)
    assert caught.value.reason == Reason.UPGRADE_REQUIRED
    assert client.membership.repair(2, TABLE) == (True, (1, 3))
    assert equal_records(nodes, TABLE) == records
