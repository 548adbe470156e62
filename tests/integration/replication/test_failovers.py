"""A small form of `make failovers`, and proof that each of its checks can fail."""

import pytest

from testing.faults import under_load
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.replication.clusters import Site, content
from tests.integration.replication.failovers.checks import Checker
from tests.integration.replication.failovers.load import STATUS, Load
from tests.integration.replication.failovers.record import (
    Claim,
    Promotion,
    Read,
    Record,
    Switchover,
    Write,
)
from tests.integration.replication.failovers.scenario import Plan, Scenario
from tests.integration.replication.failovers.tree import Shape, Tree

SMALL = Shape(regions=2, edges=1)
TABLE = "orders"
PROMOTED = 10**13


@pytest.mark.long
def test_small_tree_survives_switchovers_and_promotions(site: Site) -> None:
    counts = Scenario(Tree(site, SMALL, TIMEOUT_S), Plan(switchovers=3, promotions=2)).run()
    assert (counts["switchovers"], counts["promotions"]) == (3, 2)
    assert counts["lines saved at followers"]


@pytest.mark.long
def test_unequal_table_and_failed_read_are_detected(site: Site) -> None:
    tree, record = Tree(site, SMALL, TIMEOUT_S), Record()
    tree.start()
    hub, edge = tree.leader.nodes[0], tree.clusters["edge-1-1"]
    tree.separate([edge])
    hub.client.table("prices").put("apple", "3")
    expected = content(hub.client, "prices")
    wait_until(lambda: tree.differing("prices", expected) == ["edge-1-1.1"], "the other clusters")

    with under_load(Load(tree, record, seed=1, rate=45).workers()):
        edge.nodes[0].daemon.kill_9()  # unknown to the load, so its failures are not excused
        wait_until(lambda: any("a read of" in one for one in record.faults), "a failed read")
    assert any("failed at edge-1-1.1" in one for one in Checker(record).violations())


def write(record: Record, key: str, value: str, revision: int, time_s: float) -> Write:
    done = Write(TABLE, key, value, sent_s=time_s - 0.1, revision=revision, acknowledged_s=time_s)
    record.writes.append(done)
    return done


def claim(
    record: Record, cluster: str, asked_s: float, lag_s: float, revision: int, origin: str = ""
) -> None:
    read = Read(f"{cluster}.1", TABLE, "none", None, revision, asked_s + 0.01)
    record.claims.append(Claim(STATUS, cluster, asked_s, lag_s, revision, read, origin))


def saved(revision: int, key: str, value: str) -> dict[str, object]:
    return {"table": TABLE, "revision": revision, "key": key, "after": {"value": value}}


@pytest.fixture
def record() -> Record:
    """Return a correct run: eu is promoted at 20 s with revision 2, and us has revision 3."""
    record = Record()
    write(record, "apple", "1", 1, time_s=1)
    write(record, "apple", "2", 2, time_s=2)
    write(record, "apple", "lost", 3, time_s=10)
    write(record, "pear", "lost too", 4, time_s=22)
    write(record, "plum", "5", PROMOTED, time_s=23)
    promotion = Promotion("hub", "eu", {"hub", "us"}, begun_s=20, healed_s=30, stepped_down_s=31)
    promotion.kept, promotion.reached = {TABLE: 2}, {"hub": {TABLE: 4}, "us": {TABLE: 3}}
    lines = [saved(3, "apple", "lost"), saved(4, "pear", "lost too")]
    promotion.saved = {"hub": lines, "us": lines[:1]}
    record.promotions.append(promotion)
    record.switchovers.append(Switchover("", begun_s=40, ended_s=41, pause_s=0.1, copies=[]))
    return record


def only_violation(record: Record) -> str:
    [violation] = Checker(record).violations()
    return violation


def test_correct_record_passes(record: Record) -> None:
    record.reads.append(Read("us.1", TABLE, "apple", "lost", 3, answered_s=25))
    record.reads.append(Read("us.1", TABLE, "apple", "2", PROMOTED, answered_s=35))
    checker = Checker(record)
    assert checker.violations() == []
    assert list(checker.check_contents(TABLE, {"apple": "2", "plum": "5"}, time_s=50)) == []
    assert [one.revision for one in checker.lost_in(record.promotions[0])] == [3, 4]


@pytest.mark.parametrize(
    ("contents", "key"),
    [
        ({"apple": "2"}, "plum"),
        ({"apple": "1", "plum": "5"}, "apple"),
        ({"apple": "2", "plum": "5", "pear": "lost too"}, "pear"),
        ({"apple": "2", "plum": "5", "fig": "never written"}, "fig"),
    ],
)
def test_wrong_final_contents_are_detected(
    record: Record, contents: dict[str, str], key: str
) -> None:
    [violation] = Checker(record).check_contents(TABLE, contents, time_s=50)
    assert violation.startswith(f"{key} in orders ends as")


def test_write_that_is_lost_and_then_overwritten_is_detected(record: Record) -> None:
    write(record, "plum", "6", PROMOTED + 1, time_s=42).has_previous = True
    assert "a write replaced none of {'5'}" in only_violation(record)


def test_read_that_lacks_a_write_is_detected(record: Record) -> None:
    record.reads.append(Read("us.1", TABLE, "plum", None, PROMOTED, answered_s=42))
    assert "a read returned none of {'5'}" in only_violation(record)


def test_copy_in_a_switchover_is_detected(record: Record) -> None:
    record.switchovers[0].copies.append("hub.1: copied table orders")
    assert "switchover 1 replaced a table" in only_violation(record)


@pytest.mark.parametrize("cluster", ["hub", "us"])
def test_lost_write_that_is_not_saved_is_detected(record: Record, cluster: str) -> None:
    record.promotions[0].saved[cluster].pop()
    assert f"{cluster} did not save a lost write" in only_violation(record)


def test_saved_write_with_a_wrong_value_is_detected(record: Record) -> None:
    record.promotions[0].saved["us"] = [saved(3, "apple", "2")]
    assert "us did not save a lost write" in only_violation(record)


def test_saved_write_that_was_not_lost_is_detected(record: Record) -> None:
    record.promotions[0].saved["us"].append(saved(2, "apple", "2"))
    assert "us saved a write that was not lost" in only_violation(record)


@pytest.mark.parametrize(
    ("cluster", "asked_s", "true_s", "revision", "origin"),
    [
        pytest.param("us", 5, 3, 1, "hub", id="plain"),
        pytest.param("eu", 15, 5, 2, "hub", id="lost writes count before the promotion"),
        pytest.param("us", 25, 3, 3, "hub", id="and on the old side of the partition"),
        pytest.param("us", 32, 9, 4, "eu", id="a claim that names the successor covers its writes"),
    ],
)
def test_lag_below_the_true_lag_is_detected(
    record: Record, cluster: str, asked_s: float, true_s: float, revision: int, origin: str
) -> None:
    claim(record, cluster, asked_s, true_s + 0.001, revision, origin)
    assert Checker(record).violations() == []
    claim(record, cluster, asked_s, true_s - 0.001, revision, origin)
    assert f"{true_s:.3f} s before" in only_violation(record)


def test_old_side_need_not_know_of_the_successor_until_it_steps_down(record: Record) -> None:
    claim(record, "us", asked_s=25, lag_s=0.1, revision=4, origin="hub")
    assert Checker(record).violations() == []
    claim(record, "us", asked_s=35, lag_s=0.1, revision=4, origin="hub")
    assert "12.000 s before" in only_violation(record)
