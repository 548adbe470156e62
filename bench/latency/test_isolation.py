"""Upper bounds on request latency in the presence of slow clients and slow disks."""

import statistics
from collections.abc import Callable
from pathlib import Path

from testing.authority import Authority
from testing.daemon import Certificate, Daemon
from tests.faults.disk import faults
from tests.faults.disk.faults import DiskDaemon
from tests.faults.disk.slow_syncs import write_with_slow_syncs
from tests.integration.daemon import handshakes
from tests.integration.daemon.handshakes import read_during_handshakes
from tests.integration.workers.forwarding import put_beside_open_calls
from tests.integration.workers.processes import Node

authority, node, strace = handshakes.authority, handshakes.node, faults.strace


def test_handshakes_do_not_delay_reads(node: Daemon, authority: Authority) -> None:
    assert read_during_handshakes(node, authority) < 5


def test_open_requests_do_not_delay_other_clients(tmp_path: Path, certificate: Certificate) -> None:
    with Node(tmp_path, certificate, "--api.workers=1") as one:
        one.wait_for_workers(1)
        assert put_beside_open_calls(one) < 5


def test_slow_syncs_are_shared_and_do_not_delay_reads(
    tmp_path: Path, certificate: Certificate, strace: Callable[..., tuple[str, ...]]
) -> None:
    daemon = DiskDaemon(tmp_path, certificate)
    try:
        client, writes_s, reads_s = write_with_slow_syncs(daemon, strace)
        client.close()
    finally:
        daemon.kill_9()
    assert max(writes_s) < 20 * 0.25
    assert statistics.median(reads_s) < 0.05
