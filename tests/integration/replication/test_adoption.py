"""A follower adopts a leader that was rebuilt from a backup, and serves reads throughout."""

import json
import random
from concurrent.futures import ThreadPoolExecutor

import pytest

from regatta_client import FailedPrecondition
from testing.faults import under_load
from tests.integration.replication.clusters import (
    run,
    start_chain,
    wait_for_error,
    wait_for_state,
    wait_until_equal,
    wait_until_followed,
)
from tests.integration.replication.directories import put_back

pytestmark = pytest.mark.long


@pytest.mark.parametrize("has_switched", [False, True])
def test_each_level_adopts_the_leader_and_saves_its_tables(site, has_switched):
    local = "--replication.local-tables=own"
    (hub, eu, edge), (there, here, below) = start_chain(site, (), (local,), ())
    here.table("own").put("key", "1")
    for client in (here, there) * has_switched:
        client.switchover()
    there.backup(backup := site.directory / "backup")
    for name in "table", "later":
        there.table(name).put("lost", "1")
    wait_until_followed(below, "table", "later")
    put_back(hub, None)
    (there := site.client(hub)).restore(backup)
    there.table("table").put("new", "1")

    def read(stop):
        while not stop.is_set():
            assert here.table("table")["key"] == below.table("table")["key"] == b"1"

    with under_load([read]):
        assert "adopt the leader there first" in run(edge, "replication", "adopt", "--yes").stderr
        for node, client in (eu, here), (edge, below):
            wait_for_error(client, "regatta replication adopt")
            assert "deletes it" in run(node, "replication", "adopt", "--dry-run").stdout
            assert "lost" in client.table("table")
            for _ in range(2):
                done = run(node, "replication", "adopt", "--yes", "--save=saved")
                assert done.returncode == 0, done
                assert list(client.table("table").keys()) == [b"key", b"new"]
            saved = map(json.loads, (node.directory / "saved").read_text().splitlines())
            assert [line["key"] for line in saved] == ["lost", "key", "lost"]
            assert client.status().errors == []
    assert [table.name for table in here.tables.list()] == ["own", "table"]
    assert below.switchover().table_count == 1


def test_concurrent_adoptions_both_delete_the_tables_that_the_leader_lacks(site):
    (hub, _), (there, here) = start_chain(site, (), ())
    for name in (names := [f"gone{number}" for number in range(20)]):
        there.table(name).put("key", "1")
    wait_until_followed(here, *names)
    put_back(hub, None)
    (there := site.client(hub)).table("table").put("new", "1")
    with ThreadPoolExecutor() as threads:
        list(threads.map(here.adopt, [b""] * 2))
    wait_until_equal(there, here, "table")
    assert [table.name for table in here.tables.list()] == ["table"]


def test_adoption_refuses_the_wrong_leader_and_survives_a_restart(site):
    slowly = "--replication.max-send-bytes-per-second=1MiB"
    (hub, eu), (there, here) = start_chain(site, (slowly,), ())

    def assert_refused(words, *arguments):
        with pytest.raises(FailedPrecondition, match=f"nothing was changed: .*{words}"):
            here.adopt(*arguments)

    assert_refused("leads to the leader of this cluster's tables")
    hub.kill_9()
    assert_refused("no leader responds")
    put_back(hub, None)
    assert_refused("has none of this cluster's tables")
    (there := site.client(hub)).tables.create("table")
    assert_refused("or only empty ones")
    there.table("table").update({str(n): random.randbytes(64 << 10) for n in range(80)})
    assert_refused("now leads to another cluster", b"an earlier ID")
    here.hold()
    assert_refused("is held")
    here.release()
    assert [table.name for table in here.adopt().tables] == ["table"]
    wait_for_state(here, "table", "is being rewound")
    for node in hub, eu:
        node.kill_9()
    eu.start()
    assert list(site.client(eu).table("table").keys()) == [b"key"]
    hub.start()
    assert len(wait_until_equal(there, here, "table")) == 80


def test_former_leader_without_tables_follows_any_leader(site):
    (hub, _), (there, here) = start_chain(site, (), ())
    for client in here, there:
        client.switchover()
    put_back(hub, None)
    (there := site.client(hub)).table("table").put("new", "1")
    wait_for_error(here, "regatta replication adopt")
    here.tables.delete("table")
    assert [pair.key for pair in wait_until_equal(there, here, "table")] == [b"new"]
