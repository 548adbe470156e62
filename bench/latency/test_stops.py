"""Upper bounds on the time that a daemon takes to stop."""

from collections.abc import Callable
from pathlib import Path

import pytest

from testing.daemon import Certificate, Daemon
from tests.integration.daemon import filling
from tests.integration.daemon.filling import stop_during_copy
from tests.integration.daemon.topic_wait import stop_during_wait
from tests.integration.workers.processes import Node, end_all_processes

nodes = filling.nodes


def test_stalled_snapshot_transfer_does_not_delay_shutdown(nodes: list[Daemon]) -> None:
    assert stop_during_copy(nodes) < 10


def test_waiting_for_topics_does_not_delay_shutdown(stopped_daemon: Daemon) -> None:
    assert stop_during_wait(stopped_daemon) < 2


@pytest.mark.parametrize("end", [Node.kill_9, Node.stop])
def test_reader_processes_exit_soon_after_their_node(
    tmp_path: Path, certificate: Certificate, end: Callable[[Node], object]
) -> None:
    with Node(tmp_path, certificate, "--api.workers=2") as node:
        node.wait_for_workers(2)
        assert end_all_processes(node, end) < 5
