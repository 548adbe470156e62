"""Follower clusters switch to a table's new contents in one step, and keep its quota."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from regatta_client import Client, ResourceExhausted, Table
from testing.waiting import wait_until
from tests.integration.replication.clusters import Site, wait_until_equal, wait_until_followed

pytestmark = pytest.mark.long

NAME = "prices"


def edition(count: int, value: bytes, changed_each: int = 1) -> Iterator[tuple[bytes, bytes]]:
    """Yield rows of which every *changed_each*-th has *value*, and the others the first value."""
    for number in range(count):
        yield b"%07d" % number, (b"1" if number % changed_each else value) * 100


def pair_of_clusters(site: Site) -> tuple[Client, Client]:
    core = site.member("core")
    follower = site.member("follower", leaders=(core,))
    site.start(core, follower)
    return site.client(core), site.client(follower)


@contextmanager
def repeating(*checks: Callable[[], None]) -> Iterator[None]:
    """Run each check again and again in a thread of its own, and raise the first error."""
    done, errors = threading.Event(), []

    def repeat(check: Callable[[], None]) -> None:
        try:
            while not done.wait(0.002):
                check()
        except BaseException as error:
            errors.append(error)

    threads = [threading.Thread(target=repeat, args=(check,)) for check in checks]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        done.set()
        for thread in threads:
            thread.join()
        if errors:
            raise errors[0]


def changes_of(seen: list[bytes]) -> bytes:
    return b"".join(one for before, one in zip([None, *seen], seen, strict=False) if one != before)


@pytest.mark.timeout(1200)
@pytest.mark.parametrize("changed_each", [1, 100], ids=["all rows", "one in a hundred"])
def test_follower_never_shows_a_mix_of_a_million_rows(site: Site, changed_each: int) -> None:
    count = 1_000_000
    there, here = pair_of_clusters(site)
    leader, follower = there.table(NAME), here.table(NAME)
    leader.replace(edition(count, b"1"))
    wait_until_followed(here, NAME)
    sample = [b"%07d" % number for number in range(0, count, 5000)]
    reads, scans, lookups = [], [], []

    def only_edition(values) -> bytes:
        (found,) = {value[:1] for value in values}
        return found

    def read() -> None:
        reads.append(only_edition(pair.value for pair in follower.get_many(sample)))

    def scan() -> None:
        values = [pair.value for pair in follower.scan()]
        assert len(values) == count
        scans.append(only_edition(values[::changed_each]))

    def look_up() -> None:
        revision = mirror.revision
        values, size = [mirror[key] for key in sample], len(mirror)
        if mirror.revision == revision:
            assert size == count
            lookups.append(only_edition(values))

    def wait_for(value: bytes) -> None:
        for name, seen in ("reads", reads), ("scans", scans), ("lookups", lookups):
            wait_until(lambda seen=seen: seen[-1:] == [value], f"edition {value} in {name}")
        assert dict(mirror) == dict(edition(count, value, changed_each))

    with follower.mirror() as mirror, repeating(read, scan, look_up):
        wait_for(b"1")
        done = leader.replace(edition(count, b"2", changed_each))
        wait_for(b"2")
        leader.rollback(done.previous_revision)
        wait_for(b"1")
    assert (done.changed, done.is_swapped) == (count // changed_each, changed_each == 1)
    assert [changes_of(seen) for seen in (reads, scans, lookups)] == [b"121"] * 3


def test_few_differences_reach_a_follower_without_a_copy(site: Site) -> None:
    there, here = pair_of_clusters(site)
    there.table(NAME).replace(edition(60_000, b"1"))
    wait_until_followed(here, NAME)
    table = here.table(NAME)
    with table.watch() as watch:  # a copy would end it
        done = table.replace(edition(59_990, b"2", 1000))
        changes = next(update for update in watch.updates() if update.changes).changes
    assert (len(changes), {change.revision for change in changes}) == (70, {done.revision})
    wait_until_equal(there, here, NAME)


def test_follower_has_a_forwarded_swap_when_it_returns(site: Site) -> None:
    there, here = pair_of_clusters(site)
    for value in b"1", b"2":
        assert here.table(NAME).replace(edition(60_000, value)).is_swapped
        assert here.table(NAME)["0059999"] == value * 100
    assert "via follower" in next(there.table(NAME).history()).author


def has_quota(client: Client, max_keys: int) -> bool:
    return [quota.max_keys for quota in client.tables.quotas()] == [max_keys]


def test_quota_applies_at_a_follower_and_after_a_switchover(site: Site) -> None:
    there, here = pair_of_clusters(site)
    table: Table = here.table(NAME)
    table.put_many({"a": "1", "b": "1"})
    there.tables.set_quota(NAME, max_keys=2)
    wait_until(lambda: has_quota(here, 2), "the quota")
    with pytest.raises(ResourceExhausted, match=r"leader error.* quota of 2 keys"):
        table.put("c", "1")
    here.switchover()
    with pytest.raises(ResourceExhausted, match="quota of 2 keys"):
        table.put("c", "1")
    here.tables.set_quota(NAME, max_keys=3)
    table.put("c", "1")
    wait_until(lambda: has_quota(there, 3), "the new quota")
