"""A promised undo works through a follower cluster, and after that has taken over."""

import pytest

from regatta_client import Client, FailedPrecondition, PermissionDenied, Put
from testing.waiting import wait_until
from tests.integration.auth import files
from tests.integration.replication.clusters import Site, wait_until_equal

pytestmark = pytest.mark.long

NAME = "orders"


def test_undo_is_only_promised_to_a_caller_who_may_run_it(site: Site) -> None:
    grants = {
        "root": files.GRANTS["operator"],
        "ci": [{"rights": ["read", "write"], "table": NAME, "key-prefix": "eu/"}],
    }
    subjects = {name: files.subject(some, name) for name, some in grants.items()}
    acl = f"--api.access-filename={files.write(site.directory / 'acl.yaml', subjects)}"
    core = site.node("core", acl)
    edge = site.node("edge", acl, "--replication.token=root", leaders=(core,))
    site.start(core, edge)
    root, keys = site.client(core, token="root"), [f"eu/{number}" for number in range(5)]
    revision = max(root.table(NAME).put(key, bytes(1_040_000)).revision for key in keys)
    wait_until_equal(root, site.client(edge, token="root"), NAME)
    for node in edge, core:
        assert site.client(node, token="root").table(NAME).protect(prefix="eu/", keys=keys)
        table = site.client(node, token="ci").table(NAME)
        assert table.protect(prefix="eu/", keys=[*keys[:4], "eu/new"])
        with pytest.raises(FailedPrecondition, match="permission on the whole table"):
            table.protect(prefix="eu/", keys=keys)
    table.update(dict.fromkeys(keys[:4], ""))
    assert table.rollback(revision, prefix="eu/").changed == 4
    table.update(dict.fromkeys(keys, ""))
    with pytest.raises(PermissionDenied):
        table.rollback(revision, prefix="eu/")


def wait_for_trimmer(client: Client) -> None:
    witness = client.table("witness")
    revision = witness.put("key", "1").revision
    witness.set_retention(0.001)
    wait_until(lambda: witness.history_status().oldest_revision >= revision, "the trimmer")


@pytest.mark.parametrize("value_bytes", [1, 1_000_000], ids=["differences", "swap"])
def test_point_reaches_every_level_and_outlasts_a_restart(site: Site, value_bytes: int) -> None:
    core = site.member("core")
    middle = site.member("middle", leaders=(core,))
    edge = site.member("edge", leaders=(middle,))
    site.start(core, middle, edge)
    there, here = site.client(core), site.client(edge)
    there.table(NAME).put("a", "good")
    there.table(NAME).set_retention(0.001)
    wait_until_equal(there, here, NAME)
    with there.table(NAME).stage() as staging:
        staging.write(Put(key, bytes(value_bytes)) for key in "abcde")
        revision = staging.commit(force=True, require_undo=True).previous_revision
    wait_until_equal(there, here, NAME)
    here.switchover()
    edge.restart()
    wait_for_trimmer(here := site.client(edge))
    here.table(NAME).rollback(revision)
    assert [pair.value for pair in here.table(NAME).scan()] == [b"good"]
