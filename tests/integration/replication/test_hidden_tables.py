"""Follower clusters never see a hidden table, and it does not hinder a change of roles."""

import pytest

from regatta_client import RegattaError
from testing.waiting import wait_until
from tests.integration.replication.clusters import (
    replicated_names,
    start_chain,
    wait_until_equal,
    wait_until_followed,
)

pytestmark = pytest.mark.long


def test_follower_keeps_its_copy_until_the_new_table_is_complete(site):
    _, (there, here) = start_chain(site, (), ())
    there.table("old").put("key", "1")
    wait_until_equal(there, here, "old")
    there.tables.delete("old")
    with there.table("old").stage() as again, here.table("new").stage() as forwarded:
        for staging in again, forwarded:
            staging.put_many({"staged": "1"})
        assert "new" not in replicated_names(there, here)
        assert list(here.table("old").keys()) == [b"key"]
        again.commit()
        forwarded.commit()
    for name in "old", "new":
        assert [one.key for one in wait_until_equal(there, here, name)] == [b"staged"]


@pytest.mark.parametrize("is_promotion", [False, True])
def test_change_of_roles_discards_hidden_tables_unless_they_are_local(site, is_promotion):
    _, (there, here) = start_chain(site, ("--replication.local-tables=own",), ())
    with there.table("new").stage() as lost, there.table("own").stage() as local:
        for staging in lost, local:
            staging.put_many({"staged": "1"})
        here.promote(force=True) if is_promotion else here.switchover()
        wait_until(lambda: len(there.tables.list(hidden=True)) == 1, "the step down")
        assert [one.name for one in there.tables.list()] == ["table"]
        here.table("new").put("key", "1")
        wait_until_followed(there, "new")
        with pytest.raises(RegattaError):
            lost.commit()
        local.commit()
    assert [one.key for one in wait_until_equal(here, there, "new")] == [b"key"]
    assert there.replication().local_tables == ("own",)


def test_name_stays_local_until_a_new_table_appears(site):
    (hub, _), (there, here) = start_chain(site, ("--replication.local-tables=new,own",), ())
    for name in "new", "own":
        there.table(name).put("key", "1")
        there.tables.delete(name)
    hub.flags = tuple(flag for flag in hub.flags if "local-tables" not in flag)
    hub.restart()
    with there.table("own").stage() as cancelled:
        cancelled.put_many({"staged": "1"})
    there.undelete_table("own")
    there.table("new").replace({"staged": "1"})
    assert replicated_names(there, here) == ["new", "table"]
