"""In a three-node cluster, a key that is being renewed survives crashes and leader changes."""

import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from regatta_client import Client, RegattaError
from testing.daemon import Daemon
from testing.nodes import cluster
from testing.waiting import TIMEOUT_S, wait_until

TTL_S = 6.0

pytestmark = pytest.mark.long


def client_of(nodes: list[Daemon], timeout_s: float = 2) -> Client:
    addresses = [f"localhost:{node.port}" for node in nodes]
    return Client(addresses, ca=nodes[0].certificate.certificate_path, timeout_s=timeout_s)


@contextmanager
def renewed(nodes: list[Daemon], key: str) -> Iterator[None]:
    """Renew a key continuously, and check that no renewal finds it expired."""
    is_over, responses = threading.Event(), list[bool]()

    def renew() -> None:
        with client_of(nodes) as client:
            while not is_over.wait(TTL_S / 12):
                try:
                    responses.append(client.table("table").touch(key, TTL_S))
                except RegattaError as error:
                    print(f"a renewal failed: {error}")

    owner = threading.Thread(target=renew)
    owner.start()
    try:
        yield
    finally:
        is_over.set()
        owner.join()
    assert len(responses) > 10
    assert all(responses), (
        f"the key was gone after {responses.index(False)} of {len(responses)} renewals"
    )


def stand_still(nodes: list[Daemon], seconds: float) -> None:
    """Pause all processes."""
    for node in nodes:
        node.process.send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    for node in nodes:
        node.process.send_signal(signal.SIGCONT)


def test_renewed_key_survives_crashes_and_pauses(tmp_path: Path) -> None:
    with cluster(tmp_path) as nodes, client_of(nodes) as client:
        table = client.table("table")

        def put(key: str, ttl_s: float) -> bool:
            try:
                return table.put(key, "1", ttl_s=ttl_s) is not None
            except RegattaError:
                return False

        wait_until(lambda: put("kept", TTL_S), "the first put")
        with renewed(nodes, "kept"):
            for node in nodes:
                node.kill_9()
                time.sleep(3)
                node.start()
            stand_still(nodes, TTL_S + 2)
            time.sleep(2)
            for node in nodes:
                node.kill_9()
            time.sleep(TTL_S + 2)
            for node in nodes:
                node.launch()
            for node in nodes:
                node.wait_until_serving()
            time.sleep(3)
        wait_until(lambda: put("left", 1), "a put after the faults")
        with client_of(nodes, TIMEOUT_S) as patient:
            wait_until(lambda: patient.table("table").get("left") is None, "the expiry of a key")
