"""Keys expire after their TTL, and not earlier. test_timing.py checks how late they expire."""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta_client import Client, Put, Table
from testing import fixtures
from testing.daemon import Certificate, Daemon
from testing.waiting import TIMEOUT_S, wait_until

pytestmark = pytest.mark.long
certificate = fixtures.certificate
TTL_S = 2.0
LONG_TTL_S = 10.0  # for a key that must outlast the next requests, even on a busy machine


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    """A node that the tests share."""
    with Daemon(tmp_path_factory.mktemp("node"), certificate) as daemon:
        yield daemon


@pytest.fixture
def table(node: Daemon, request: pytest.FixtureRequest) -> Iterator[Table]:
    """A table that no other test uses."""
    with Client(
        f"localhost:{node.port}", ca=node.certificate.certificate_path, timeout_s=TIMEOUT_S
    ) as client:
        yield client.table(request.node.name)


def wait_until_gone(table: Table, key: str) -> None:
    wait_until(lambda: table.get(key) is None, f"the expiry of {key}")


def expiry_of(table: Table, key: str) -> int:
    """Return the expiry time of a key, which must exist."""
    pair = table.get(key)
    assert pair is not None, f"{key} is gone"
    return pair.deadline_ms


def test_key_expires_after_its_ttl(table: Table) -> None:
    revision = table.put("b", "2").revision
    begun_s, begun_ms = time.monotonic(), time.time() * 1000
    table.put("a", "1", ttl_s=TTL_S)
    put_ms = time.time() * 1000
    with table.watch(since=revision) as watch:  # a get might come too late
        pair = next(iter(watch)).pair
    assert pair is not None
    assert begun_ms < pair.deadline_ms <= put_ms + TTL_S * 1000
    wait_until_gone(table, "a")
    assert time.monotonic() - begun_s > TTL_S
    assert [pair.key for pair in table.scan()] == [b"b"]


@pytest.mark.smoke
def test_watch_reports_expiry(table: Table) -> None:
    with table.watch(since=table.put("a", "1", ttl_s=0.1).revision) as watch:
        change = next(iter(watch))
    assert (change.key, change.value, change.expired) == (b"a", None, True)


def test_renewed_keys_do_not_expire(table: Table) -> None:
    for key in ("a", "b", "c"):
        table.put(key, "1", ttl_s=LONG_TTL_S)

    def renew() -> bool:
        assert table.touch("a", LONG_TTL_S)
        assert table.touch_range(start="b", end="c", ttl_s=LONG_TTL_S) == 1
        return table.get("c") is None

    wait_until(renew, "the expiry of c")
    assert [pair.key for pair in table.scan()] == [b"a", b"b"]


def test_put_clears_ttl_unless_keep_ttl_is_set(table: Table) -> None:
    for key in ("a", "b"):
        table.put(key, "1", ttl_s=LONG_TTL_S)
    table.put("a", "2")
    table.put("b", "2", keep_ttl=True)
    wait_until_gone(table, "b")
    assert table["a"] == b"2"


def test_many_keys_due_at_once_all_expire(table: Table) -> None:
    with table.batch() as batch:
        for number in range(3000):
            batch.put(f"stays {number}", "1")
    pairs = {f"goes {number:04}": "1" for number in range(3000)}
    for begin in range(0, 3000, 1000):
        keys = list(pairs)[begin : begin + 1000]
        table.txn(then=[Put(key, "1", ttl_s=TTL_S) for key in keys])
    wait_until_gone(table, "goes 2999")
    assert table.count() == 3000


def test_key_survives_downtime_longer_than_its_ttl(
    tmp_path: Path, certificate: Certificate
) -> None:
    with Daemon(tmp_path, certificate) as node:
        address = f"localhost:{node.port}"
        with Client(address, ca=certificate.certificate_path, timeout_s=TIMEOUT_S) as client:
            table = client.table("table")
            table.put("a", "1", ttl_s=LONG_TTL_S)
            first_ms = expiry_of(table, "a")
            time.sleep(0.6)
        node.kill_9()
        time.sleep(LONG_TTL_S + 2)
        node.start()
        with Client(address, ca=certificate.certificate_path, timeout_s=TIMEOUT_S) as client:
            table = client.table("table")
            wait_until(lambda: expiry_of(table, "a") > first_ms, "an extended expiry time")
            assert table.touch("a", 1)
            wait_until_gone(table, "a")
