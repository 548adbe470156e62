"""Forwarded writes keep their reasons and outcomes, and follow switchovers."""

import random
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress

import pytest

from regatta_client import Aborted, Table, released_texts
from testing.etcd import Client
from testing.waiting import wait_until
from tests.integration.daemon.rejections import ALL, check_rejections, failure_of, fill
from tests.integration.etcd.calls import get, grant, once_available
from tests.integration.etcd.nodes import TABLE, etcd_site
from tests.integration.replication.clusters import (
    Site,
    problem_of,
    wait_for_state,
    wait_until_followed,
)

pytestmark = pytest.mark.long


def test_details_pass_through_followers_and_reader_processes(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr(released_texts, "details_of")
    hub = site.node("hub", "--tables.max=1")
    region = site.node("region", leaders=(hub,))
    edge = site.node("edge", "--api.workers=2", leaders=(region,))
    site.start(hub, region, edge)
    fill(site.client(hub))
    wait_until_followed(db := site.client(edge), "t")
    for _ in range(8):  # the kernel chooses the process of each connection
        check_rejections(site.client(edge), ALL)
    assert failure_of(db.table("new").put, "k", "") == ("TOO_MANY_TABLES", "NOT_APPLIED")
    hub.kill_9()
    middle = site.client(region)
    wait_until(lambda: problem_of(middle), "the loss of the leader")
    assert failure_of(db.table("t").put, "k", "") == ("LEADER_CLUSTER_UNREACHABLE", "NOT_APPLIED")


def test_write_that_is_not_replicated_in_time_is_applied(site: Site) -> None:
    site.start(hub := site.node("hub"))
    origin = site.client(hub).table("t")
    for number in range(4):
        origin.put(f"key {number}", random.Random(number).randbytes(2**21))
    slow = "--replication.max-snapshot-recv-bytes-per-second=1000"
    site.start(region := site.node("region", slow, leaders=(hub,)))
    wait_for_state(site.client(region), "t", "cop")
    table = site.client(region, timeout_s=5).table("t")
    wait_until(
        lambda: failure_of(table.put, "k", "v") == ("REPLICATION_TIMEOUT", "APPLIED"),
        "the follower's timeout, before the client's",
    )
    assert origin["k"] == b"v"
    assert failure_of(table.update, dict.fromkeys(map(str, range(2000)), ""))[1] == "UNKNOWN"


def rollbacks(table: Table) -> Iterator[None]:
    revisions = {value: table.put("key", value).revision for value in (b"a", b"b")}
    while True:
        for value, revision in revisions.items():
            yield
            assert table.rollback(revision, key="key").changed == 1
            assert table["key"] == value


def replacements(table: Table) -> Iterator[None]:
    number = 0
    while True:
        yield
        with suppress(Aborted):  # staged keys do not move to the other cluster
            table.replace({"key": str(number + 1)})
            number += 1
        assert int(table["key"]) == number


def etcd_puts(client: Client, key: bytes) -> Iterator[None]:
    version = 0
    while True:
        yield
        client.put(key=key)
        version += 1
        assert get(client, key).version == version


def etcd_leases(client: Client, key: bytes) -> Iterator[None]:
    with client.lease_keep_alive() as stream:
        while True:
            yield
            lease = grant(client, key)
            assert stream.renew(lease).TTL > 0
            client.lease_revoke(ID=lease)
            assert get(client, key) is None


def etcd_compactions(client: Client) -> Iterator[None]:
    while True:
        yield
        client.compact(revision=client.put(key=b"compacted").header.revision)


def test_history_staging_and_etcd_follow_switchovers_under_load(site: Site) -> None:
    with etcd_site(site.directory, site.certificate) as site:
        hub = site.member("hub")
        region = site.member("region", leaders=(hub,))
        nodes = {"hub": hub, "region": region, "edge": site.member("edge", leaders=(hub,))}
        site.start(*nodes.values())
        loads, tables = [etcd_compactions(site.etcd(region))], [TABLE]
        for name, node in nodes.items():
            db, etcd = site.client(node), site.etcd(node)
            once_available(etcd.range, key=b"key")
            tables += f"rolled at {name}", f"replaced at {name}"
            loads += rollbacks(db.table(tables[-2])), replacements(db.table(tables[-1]))
            loads += etcd_puts(etcd, name.encode()), etcd_leases(etcd, b"leased " + name.encode())
        for name in tables[1:]:
            site.client(hub).table(name).put("key", "0")
        wait_until_followed(site.client(region), *tables)  # its history begins with its copy
        wait_until_followed(site.client(nodes["edge"]), *tables)
        with running(loads) as wait_for_progress:
            for successor in [site.client(region), site.client(hub)] * 4:
                wait_for_progress()
                wait_until_followed(successor, *tables)
                assert successor.switchover().table_count == len(tables)
            wait_for_progress()


@contextmanager
def running(loads: list[Iterator[None]]) -> Iterator[Callable[[], None]]:
    """Run each load in a thread. Yield a function that waits for more steps of all, or raises."""
    steps, stop = Counter(), threading.Event()

    def run(load: Iterator[None]) -> None:
        with closing(load):
            while not stop.is_set():
                next(load)
                steps[load] += 1

    def has_progress() -> bool:
        for thread in threads:
            if thread.done():
                thread.result()
        return all(steps[load] >= 3 for load in loads)

    def wait_for_progress() -> None:
        steps.clear()
        wait_until(has_progress, "progress of all loads")

    with ThreadPoolExecutor(len(loads)) as pool:
        threads = [pool.submit(run, load) for load in loads]
        try:
            yield wait_for_progress
        finally:
            stop.set()
