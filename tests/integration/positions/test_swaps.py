"""Readers of other keys continue when a large change swaps the table; all others start over."""

import os
import random
from collections.abc import Iterator
from contextlib import closing
from itertools import count
from pathlib import Path

import pytest

from regatta.base.limits import pending_swaps_max
from regatta.pb.regatta_pb2 import WatchResponse
from regatta_client import OutOfRange, Table
from testing import fixtures
from testing.daemon import Certificate, Daemon
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.etcd.calls import (
    changes,
    get,
    grant,
    next_events,
    once_available,
    refusal,
    state_of,
    under,
    watching,
)
from tests.integration.etcd.nodes import EtcdSite, etcd_site
from tests.integration.etcd.queues import Queue
from tests.integration.positions.streams import stream, values_until
from tests.integration.replication.clusters import (
    standing_still,
    start_chain,
    swap,
    wait_until_equal,
    wait_until_followed,
    write_anything,
)

pytestmark = pytest.mark.long
certificate = fixtures.certificate
numbers = count()
INSIDE, OUTSIDE = under(b"in/"), under(b"out/")
PLACES = pytest.mark.parametrize("place", range(3), ids=["leader", "follower", "second follower"])


@pytest.fixture(scope="module")
def chain(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate
) -> Iterator[list[Daemon]]:
    with etcd_site(tmp_path_factory.mktemp("chain"), certificate) as site:
        nodes, _ = start_chain(site, (), ("--api.workers=1",), ())
        for node in nodes:
            once_available(site.etcd(node).range, key=b"key")
        yield nodes


@pytest.fixture
def site(tmp_path: Path, certificate: Certificate) -> Iterator[EtcdSite]:
    with etcd_site(tmp_path, certificate) as made:
        yield made


@pytest.fixture
def table(site: EtcdSite, chain: list[Daemon]) -> Table:
    table = site.client(chain[0]).table(f"table-{next(numbers)}")
    table.put("out/key", "first")
    settle(site, chain, table)
    return table


def settle(site: EtcdSite, chain: list[Daemon], table: Table) -> None:
    wait_until_equal(site.client(chain[0]), site.client(chain[-1]), table.name.decode())


def position_in(response: WatchResponse) -> dict[str, object]:
    """Return the fields with which a mirror resumes."""
    return {
        "since_revision": response.revision,
        "incarnation": response.incarnation,
        "written_revision": response.revision,
        "written_ms": response.written_ms,
        "verify_written": True,
    }


@PLACES
@pytest.mark.parametrize("retention_s", [None, 0], ids=["history", "no history"])
def test_watches_of_other_keys_cross_swaps(
    site: EtcdSite, chain: list[Daemon], table: Table, place: int, retention_s: int | None
) -> None:
    table.set_retention(retention_s)
    node, fields = chain[place], {"table": table.name, **OUTSIDE}
    running = [stream(site, node, timeout_s, **fields) for timeout_s in (None, TIMEOUT_S)]
    overlapping = stream(site, node, table=table.name, key=b"in/large-0")
    first, *_ = map(next, [*running, overlapping])
    for value in "1", "2":
        table.put("out/key", value)
        settle(site, chain, table)
        swap(table)
        table.put("unwatched", value)
        settle(site, chain, table)
    last = table.put("out/key", "3").revision
    starts = {"resume_token": first.resume_token}, {"since_revision": first.revision}
    resumed = [stream(site, node, **fields, **one) for one in (*starts, position_in(first))]
    for responses in running + resumed:
        assert values_until(responses, b"3") == [b"1", b"2", b"3"]
    kept = stream(site, node, **fields, since_revision=last - 1, incarnation=first.incarnation)
    assert values_until(kept, b"3") == [b"3"]
    assert refusal(next, overlapping)[0] == "OUT_OF_RANGE"
    for start in starts:
        assert refusal(next, stream(site, node, table=table.name, **start))[0] == "OUT_OF_RANGE"
        assert next(stream(site, node, table=table.name, state=True, **start)).state_begin


def test_position_after_swap_is_valid_for_all_keys(
    site: EtcdSite, chain: list[Daemon], table: Table
) -> None:
    responses = stream(site, chain[0], table=table.name, **OUTSIDE)
    first, revision = next(responses), swap(table)
    reported = next(responses)
    assert reported.revision == revision
    assert reported.incarnation not in (b"", first.incarnation)
    assert (
        next(stream(site, chain[0], table=table.name, **position_in(reported))).revision == revision
    )


@pytest.mark.parametrize("distance", [1, 2, 5000])
def test_watch_starts_at_a_revision_that_a_swap_has_skipped(table: Table, distance: int) -> None:
    since = swap(table) - distance
    table.put("out/key", "later")
    with table.watch(prefix="out/", since=since) as watch:
        assert next(watch).value == b"later"


@pytest.mark.parametrize("prefixes", [("in/", "out/"), ("out/", "in/")])
def test_one_overlapping_swap_ends_watch(table: Table, prefixes: tuple[str, str]) -> None:
    since = table.put("out/key", "1").revision
    for prefix in prefixes:
        swap(table, prefix)
    with pytest.raises(OutOfRange):
        next(table.watch(prefix="out/", since=since))


def test_state_continues_across_swap(site: EtcdSite, chain: list[Daemon], table: Table) -> None:
    for number in range(24):
        table.put(f"out/large-{number}", os.urandom(1 << 20))
    responses = stream(site, chain[0], table=table.name, state=True, **OUTSIDE)
    assert next(responses).state_begin
    assert next(responses).pairs[0].key == b"out/key"
    table.put("out/key", "1")
    swap(table)
    table.put("out/key", "2")
    assert values_until(responses, b"2") == [b"1", b"2"]
    assert any(response.state_end for response in responses)


def test_followers_deliver_all_writes_around_swaps(
    site: EtcdSite, chain: list[Daemon], table: Table
) -> None:
    running = [
        stream(site, node, timeout_s, table=table.name, **OUTSIDE)
        for node in chain[1:]
        for timeout_s in (None, TIMEOUT_S)
    ]
    overlapping = stream(site, chain[2], table=table.name, **INSIDE)
    for responses in *running, overlapping:
        next(responses)
    with_state = stream(site, chain[2], table=table.name, state=True, **OUTSIDE)
    assert any(response.state_end for response in with_state)
    draw, values = random.Random(1), []

    def write() -> None:
        for _ in range(60):
            values.append(b"%d" % len(values))
            table.put("out/key", values[-1])
            write_anything(table, draw)

    remote, mirrored = site.client(chain[2]).table(table.name), []
    with closing(remote.mirror(prefix="out/", on_change=lambda _, value: mirrored.append(value))):
        with standing_still(chain[1]):
            write()
            good = swap(table)
            write()
            table.delete_range(prefix="in/")
            assert table.rollback(good, prefix="in/").is_staged
            write()
        write()
        for responses in *running, with_state:
            assert values_until(responses, values[-1]) == values
        wait_until(lambda: values[-1] in mirrored, "the mirror")
    assert refusal(next, overlapping)[0] == "OUT_OF_RANGE"
    settle(site, chain, table)


def test_followers_deliver_etcd_events_and_keep_leases(site: EtcdSite, chain: list[Daemon]) -> None:
    leader, last, table = site.etcd(chain[0]), site.etcd(chain[2]), site.table(chain[0])
    kept, revoked = grant(last, b"kept", b"\xff" * 9), grant(last, b"out/leased")
    with watching(last, **OUTSIDE, prev_kv=True) as events:
        with standing_still(chain[1]):
            before = grant(leader, b"out/before")
            swap(table)
            leader.lease_revoke(ID=revoked)
            after = grant(leader, b"out/after")
        keys = [event.kv.key for event in next_events(events, 3)]
        assert keys == [b"out/before", b"out/leased", b"out/after"]
    assert state_of(last) == state_of(leader)
    for lease in kept, before, after:
        last.lease_revoke(ID=lease)


@pytest.mark.parametrize("cause", ["no history", "many swaps"])
def test_copy_of_newest_state_ends_watches_of_skipped_writes(
    site: EtcdSite, chain: list[Daemon], table: Table, cause: str
) -> None:
    table.set_retention(0 if cause == "no history" else None)
    missed, idle = (stream(site, chain[2], table=table.name, key=key) for key in (b"z", b"out/key"))
    next(missed), next(idle)
    with standing_still(chain[1]):
        skipped = swap(table)
        table.put("z", "1")
        for _ in range(pending_swaps_max if cause == "many swaps" else 0):
            swap(table)
    assert refusal(next, missed)[0] == "OUT_OF_RANGE"
    moved = stream(site, chain[2], table=table.name, since_revision=skipped, **OUTSIDE)
    table.put("out/key", "1")
    assert values_until(idle, b"1") == values_until(moved, b"1") == [b"1"]


def test_watch_resumes_across_switchover_rollback_and_restart(site: EtcdSite) -> None:
    (_, node), (_, client) = start_chain(site, (), ())
    table = client.table("table")
    first = next(stream(site, node, table=table.name, **OUTSIDE))
    table.put("out/key", "1")
    wait_until_followed(client, "table")
    client.switchover()
    good = swap(table)
    table.delete_range(prefix="in/")
    table.put("out/key", "2")
    assert table.rollback(good, prefix="in/").is_staged
    table.put("out/key", "3")
    node.restart()
    resumed = stream(site, node, table=table.name, prev_kv=True, **OUTSIDE, **position_in(first))
    assert values_until(resumed, b"3") == [b"1", b"2", b"3"]


def test_lock_keeps_its_holder(site: EtcdSite, chain: list[Daemon], table: Table) -> None:
    with site.client(chain[0]).lock("out/lock", table=table.name) as lock:
        swap(table)
        assert lock.is_held
        table.delete("out/lock")
        wait_until(lambda: not lock.is_held, "the holder to notice")


@PLACES
def test_etcd_watches_and_ranges_cross_swap(
    site: EtcdSite, chain: list[Daemon], place: int
) -> None:
    client, table = site.etcd(chain[place]), site.table(chain[0])
    before = client.put(key=b"out/key", value=b"1").header.revision
    with watching(client, **OUTSIDE, prev_kv=True) as other, watching(client, **INSIDE) as ended:
        revision = swap(table)
        assert ended.receive().compact_revision == revision
        client.put(key=b"out/key", value=b"2")
        assert [(event.prev_kv.value, event.kv.value) for event in next_events(other)] == [
            (b"1", b"2")
        ]
    assert get(client, b"out/key", revision=before).value == b"1"
    with watching(client, **OUTSIDE, start_revision=before) as late:
        assert changes(next_events(late, 2)) == [(b"out/key", b"1"), (b"out/key", b"2")]
    with watching(client, **INSIDE, start_revision=before + 1) as late:
        assert late.receive().compact_revision >= revision
    with watching(client, **INSIDE, start_revision=revision) as late:  # a read has returned it
        client.put(key=b"in/next", value=b"1")
        assert changes(next_events(late)) == [(b"in/next", b"1")]


@pytest.mark.parametrize("name", [b"in/lock", b"out/lock"])
@pytest.mark.parametrize("method", ["Lock", "Campaign"])
def test_etcd_waiter_keeps_waiting(
    site: EtcdSite, chain: list[Daemon], method: str, name: bytes
) -> None:
    client = site.etcd(chain[0])
    queue, first, second = Queue(client, name), grant(client), grant(client)
    queue.join(method, first).result()
    waiter = queue.join(method, second)
    swap(site.table(chain[0]))
    released = client.lease_revoke(ID=first).header.revision
    assert waiter.result().header.revision >= released
    client.lease_revoke(ID=second)
