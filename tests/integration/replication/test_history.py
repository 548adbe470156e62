"""A follower cluster has its leader's history, under the leader's revisions."""

from datetime import UTC, datetime, timedelta

import pytest

from regatta_client import Compacted, FailedPrecondition, NotFound, Table
from testing.nodes import set_members
from testing.waiting import wait_until
from tests.integration.auth import files
from tests.integration.replication.clusters import Site, wait_for_state, wait_until_equal

pytestmark = pytest.mark.long

NAME = "orders"


def changes(table: Table, since: int) -> list[tuple[int, int, str, bytes]]:
    return [
        (change.revision, change.time_ms, change.author, change.key)
        for change in table.history(since=since)
    ]


def test_forwarded_write_names_subject_and_follower(site: Site) -> None:
    def acl(*names: str) -> str:
        subjects = {name: files.subject(files.GRANTS["operator"], name) for name in names}
        return f"--api.access-filename={files.write(site.directory / f'{names[0]}.yaml', subjects)}"

    core = site.node("core", acl("eu", "bob"))
    follower = site.node("follower", acl("alice"), "--replication.token=eu", leaders=(core,))
    site.start(core, follower)
    there, here = site.client(core, token="bob"), site.client(follower, token="alice")
    first = there.table(NAME).put("a", "1").revision
    wait_until_equal(there, here, NAME)
    there.table(NAME).put("a", "2")
    here.table(NAME).put("b", "1")
    here.table(NAME).touch("a", 3600, add_ttl=True)
    here.table(NAME).delete("a")
    here.table(NAME).rollback(first, key="a")
    assert here.table(NAME)["a"] == b"1"
    at_leader = changes(there.table(NAME), first)
    assert [one[2] for one in at_leader] == [*["alice via follower eu"] * 4, "bob"]
    assert changes(here.table(NAME), first) == at_leader


def test_retention_and_compaction_reach_every_level_of_tree(site: Site) -> None:
    core = site.node("core")
    middle = site.node("middle", leaders=(core,))
    edge = site.node("edge", "--memberlist.cluster-name=shop", leaders=(middle,))
    site.start(core, middle, edge)
    there, here = site.client(core), site.client(edge)
    leader, follower = there.table(NAME), here.table(NAME)
    first = leader.put("a", "1").revision
    wait_until_equal(there, here, NAME)
    second = follower.put("a", "2").revision
    leader.put("a", "3")
    wait_until_equal(there, here, NAME)
    assert [follower.get("a", at=revision).value for revision in (first, second)] == [b"1", b"2"]
    assert "via follower shop" in next(leader.history(until=second)).author
    with pytest.raises(FailedPrecondition, match="on the leader cluster"):
        follower.set_retention(60)

    leader.set_retention(3600)
    leader.compact(second)
    wait_until(lambda: follower.history_status().retention_s == 3600, "the retention")
    wait_until(lambda: follower.history_status().oldest_revision == second, "the compaction")
    with pytest.raises(Compacted):
        follower.get("a", at=first)
    assert follower.get("a", at=second).value == b"2"


def test_node_that_missed_a_deletion_compacts_the_followed_table(site: Site) -> None:
    site.start(core := site.node("core"))
    nodes = [site.node(f"region-{number}", leaders=(core,)) for number in range(3)]
    set_members(nodes, lambda _, called: nodes[called - 1].raft_port)
    site.start(*nodes)
    there, here = site.client(core), site.client(nodes[0])
    there.table("other").put("a", "1")
    wait_until_equal(there, here, "other")
    nodes[2].stop()
    there.table(NAME).put("password", "leaked")
    wait_until_equal(there, here, NAME)
    there.tables.raise_revision(NAME, 1_000_000)  # above the follower's own log
    revision = there.table(NAME).put("a", "1").revision
    wait_until_equal(there, here, NAME)
    there.tables.delete(NAME)
    wait_for_state(here, NAME, "no longer has it")
    here.tables.delete(NAME)
    assert here.table(NAME).get("password", at=revision).value == b"leaked"

    site.start(nodes[2])
    with pytest.raises(NotFound):
        site.client(nodes[2]).table(NAME).compact()
    here.tables.list()  # waits for the catalogue
    with pytest.raises(NotFound):
        here.table(NAME).count(at=revision)


def test_undeleted_table_returns_to_follower(site: Site) -> None:
    core = site.node("core")
    follower = site.node("follower", leaders=(core,))
    site.start(core, follower)
    there, here = site.client(core), site.client(follower)
    there.table(NAME).put_many({"a": "1", "b": "2"})
    wait_until_equal(there, here, NAME)
    there.tables.delete(NAME)
    there.undelete_table(NAME)
    assert [pair.value for pair in wait_until_equal(there, here, NAME)] == [b"1", b"2"]


@pytest.mark.parametrize("is_compacted", [False, True])
def test_follower_that_copies_table_again_learns_of_compaction(
    site: Site, *, is_compacted: bool
) -> None:
    core = site.node("core", "--txn.max-operations=1")
    follower = site.node("follower", leaders=(core,))
    site.start(core, follower)
    there, here = site.client(core), site.client(follower)
    leader = there.table(NAME)
    leaked = leader.put("password", "leaked").revision
    wait_until_equal(there, here, NAME)
    follower.kill_9()
    good = leader.put("password", "new").revision
    if is_compacted:
        leader.compact()
    leader.update({"a": "1"})
    leader.update({"b": "1"})
    assert leader.rollback(good).is_staged
    site.start(follower)
    wait_until_equal(there, here, NAME)
    if is_compacted:
        wait_until(lambda: here.table(NAME).history_status().oldest_revision > leaked)
    else:
        assert here.table(NAME).get("password", at=leaked).value == b"leaked"


def test_batch_through_reader_process_of_follower_is_one_change(site: Site) -> None:
    core = site.node("core")
    follower = site.node("follower", "--api.workers=2", leaders=(core,))
    site.start(core, follower)
    site.client(core).table(NAME).put("a", "1")
    wait_until_equal(site.client(core), site.client(follower), NAME)
    for _ in range(5):  # the kernel chooses the process of each connection
        table = site.client(follower).table(NAME)
        before = table.put("a", "2").revision
        table.update({str(number): "1" for number in range(600)})
        listed = table.history(since=before)
        assert {listed.undo_revision for _ in listed} == {before}
        assert table.rollback(last_change=True).deleted == 600


def moment(time_ms: int) -> datetime:
    return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=time_ms)


@pytest.mark.parametrize("operation", ["replace", "rollback"])
def test_every_level_reads_both_sides_of_a_swap(site: Site, operation: str) -> None:
    core = site.node("core")
    middle = site.node("middle", leaders=(core,))
    edge = site.node("edge", leaders=(middle,))
    site.start(core, middle, edge)
    there, large = site.client(core), {str(number): bytes(2**20) for number in range(5)}
    leader = there.table(NAME)
    leader.update(large)
    full = leader.put("tea", "new").revision
    leader.delete_many(large)
    old = leader.put("tea", "old").revision
    wait_until_equal(there, site.client(edge), NAME)
    if operation == "replace":
        leader.replace(large | {"tea": b"new"})
    else:
        leader.rollback(full)
    swap = next(leader.history())
    before, after = moment(swap.time_ms - 1), moment(swap.time_ms)
    for here in map(site.client, (middle, edge)):
        wait_until_equal(there, here, NAME)
        table = here.table(NAME)
        points = old, swap.revision - 1, before, swap.revision, after
        assert [table.get("tea", at=at).value for at in points] == [b"old"] * 3 + [b"new"] * 2
        assert len(list(table.diff(before, after, keys_only=True))) == len(large) + 1
        assert [change[:2] for change in table.history(since=before, until=after)] == [swap[:2]]


def test_follower_refuses_only_what_it_has_skipped(site: Site) -> None:
    core = site.node("core", "--txn.max-operations=1")
    follower = site.node("follower", leaders=(core,))
    site.start(core, follower)
    there, here = site.client(core), site.client(follower)
    leader, table = there.table(NAME), here.table(NAME)
    known = leader.put("a", "1").revision
    wait_until_equal(there, here, NAME)
    here.hold(NAME)
    leader.put("a", "2")
    missed = next(leader.history())
    leader.put("b", "2")
    swap = leader.rollback(known).written_revision
    here.release(NAME, net=True)
    wait_until_equal(there, here, NAME)
    assert table.get("a", at=moment(missed.time_ms - 1)).value == b"1"
    for at in missed.revision, moment(missed.time_ms):
        with pytest.raises(Compacted, match=f"the next available revision is {swap}") as raised:
            table.get("a", at=at)
        assert raised.value.oldest_revision == table.history_status().oldest_revision <= known
