"""A node receives a snapshot of a table while its keys are touched, incremented and expiring."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from regatta_client import Client, Pair
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon import filling

nodes = filling.nodes

SESSIONS = [f"session {number}" for number in range(20)]
TTL_S = 15.0  # long enough that even a busy machine renews sessions in time


@contextmanager
def client_of(node: Daemon) -> Iterator[Client]:
    address, ca = f"localhost:{node.port}", node.certificate.certificate_path
    with Client(address, ca=ca, linearizable=False, timeout_s=TIMEOUT_S) as client:
        yield client


@contextmanager
def sessions(node: Daemon) -> Iterator[None]:
    """Keep renewing and incrementing some keys, while other keys keep expiring."""
    stop = threading.Event()

    def work() -> None:
        with client_of(node) as client:
            table, number = client.table("table"), 0
            for key in SESSIONS:
                table.put(key, "0", ttl_s=TTL_S)
            while not stop.is_set():
                number += 1
                table.put(f"short {number % 50}", "1", ttl_s=0.3)
                table.increment(SESSIONS[number % len(SESSIONS)], 1)
                table.touch(SESSIONS[number % len(SESSIONS)], TTL_S)
                if number % 10 == 0:
                    table.touch_range(prefix="session", ttl_s=TTL_S)

    worker = threading.Thread(target=work)
    worker.start()
    try:
        yield
    finally:
        stop.set()
        worker.join()


def pairs_of(node: Daemon) -> dict[bytes, tuple[Pair, int]]:
    """Return the keys in a node's local replica, with their expiry times."""
    with client_of(node) as client:
        found = client.table("table").scan(end="z")
        return {pair.key: (pair, pair.deadline_ms) for pair in found}


@pytest.mark.long
def test_snapshot_transfer_preserves_ttls(nodes: list[Daemon]) -> None:
    nodes[2].start()  # so that the other nodes learn that it supports TTLs
    nodes[2].kill_9()
    with client_of(nodes[0]) as client, client.table("table").batch() as batch:
        for number in range(3000):
            batch.put(f"filler {number:04}", "x" * 5000)
    with sessions(nodes[0]):
        time.sleep(2)
        nodes[2].start()
        nodes[2].wait_for_line("installed snapshot")
        time.sleep(2)

    def are_equal() -> bool:
        first, *others = [pairs_of(node) for node in nodes]
        is_over = not any(key.startswith(b"short") for key in first)
        return is_over and all(other == first for other in others)

    wait_until(are_equal, "equal replicas")
    found = pairs_of(nodes[2])
    assert sum(deadline_ms > 0 for _, deadline_ms in found.values()) == len(SESSIONS)
    assert len(found) == 3000 + len(SESSIONS)
    for node in nodes:
        wait_until(lambda node=node: len(pairs_of(node)) == 3000, "the sessions to expire")
