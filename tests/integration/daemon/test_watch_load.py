"""Many concurrent watches: unread streams, and streams served through reader processes."""

import os
from contextlib import ExitStack
from pathlib import Path

import grpc
import pytest

from testing.daemon import FIXED_WINDOWS, KV, Certificate, Daemon
from testing.waiting import wait_until
from tests.integration.daemon.filling import FLAGS as SHORT_LOGS
from tests.integration.daemon.tables import Table
from tests.integration.daemon.watches import Watch
from tests.integration.workers.processes import Node

pytestmark = pytest.mark.long
MIB = 1 << 20
VALUE_BYTES = MIB // 4


def own_memory(node: Daemon) -> int:
    """Return a node's anonymous memory in bytes, which excludes mapped files."""
    lines = Path(f"/proc/{node.process_id}/status").read_text().splitlines()
    [line] = [line for line in lines if line.startswith("RssAnon:")]
    return int(line.split()[1]) * 1024


def data_file(node: Daemon, name: str) -> os.stat_result:
    [place] = [
        environment for environment in node.environments() if "state-machine" in str(environment)
    ]
    return (place / name).stat()


def wait_for_checkpoint(node: Daemon, table: Table) -> None:
    def made_ns() -> int:
        table.put(b"other")  # an idle node takes no checkpoints
        return data_file(node, "checkpoint").st_mtime_ns

    before_ns = made_ns()
    wait_until(lambda: made_ns() != before_ns, "a checkpoint")


def test_unread_streams_do_not_grow_memory_or_disk(
    tmp_path: Path, certificate: Certificate
) -> None:
    flags = *SHORT_LOGS, "--history.retention=0s"
    with Daemon(tmp_path, certificate, *flags) as node, ExitStack() as stack:
        credentials = certificate.client_credentials()
        channels = [
            stack.enter_context(
                grpc.secure_channel(f"localhost:{node.port}", credentials, FIXED_WINDOWS)
            )
            for _ in range(5)
        ]
        table = Table(KV(stack.enter_context(node.channel())), b"table")

        def write(count: int) -> tuple[int, int]:
            """Overwrite one key *count* times; return the node's memory and disk usage."""
            for number in range(count):
                table.put(b"key", b"%d" % (number % 10) * VALUE_BYTES)
                if number % 10 == 9:  # a checkpoint frees the space of old values
                    wait_for_checkpoint(node, table)
            return own_memory(node), data_file(node, "data.mdb").st_blocks * 512

        write(20)
        for number in range(100):
            options = {"state": number % 2 == 0, "timeout": 250 if number % 4 == 0 else None}
            stack.enter_context(Watch(channels[number % 5], table.name, **options)).next()
        memory, disk = write(20)
        more_memory, more_disk = write(60)
        # Each of the 100 watchers has 15 MiB pending.
        assert more_memory - memory < 30 * MIB
        assert more_disk - disk < 10 * MIB


def test_many_watches_through_a_reader_process(tmp_path: Path, certificate: Certificate) -> None:
    with Node(tmp_path, certificate, "--api.workers=1") as node, ExitStack() as stack:
        node.wait_for_workers(1)
        channels = [stack.enter_context(node.channel()) for _ in range(6)]
        table = Table(KV(channels[0]), b"table")
        table.put(b"key")
        watches = [
            stack.enter_context(Watch(channels[number % 6], table.name)) for number in range(2400)
        ]
        for watch in watches:
            watch.next()
        last = table.put(b"key", b"new").header.revision
        for watch in watches:
            assert watch.changes(last) == [(last, b"key", b"new")]
