"""On a full disk, writes are rejected before they enter the log, and resume automatically."""

import asyncio
import random
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import grpc
import pytest

from regatta.base import limits
from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import PutRequest, TxnRequest
from testing.daemon import KV
from testing.waiting import TIMEOUT_S, wait_until
from tests.faults.disk.faults import (
    OK,
    TABLE,
    Client,
    DiskDaemon,
    Outcome,
    fill,
    free_bytes,
    long_form,
)

pytestmark = pytest.mark.long
MIB = 1 << 20
REFUSED = "RESOURCE_EXHAUSTED: the disk is nearly full: "

Mount = Callable[..., None]
Report = Callable[[Outcome], None]


def tmpfs(mount: Mount, path: Path, size_mib: int) -> None:
    mount(path, "-t", "tmpfs", "-o", f"size={size_mib}m", "none")


async def write_until_refused(client: Client, writer_count: int) -> set[str]:
    """Write values of many sizes from concurrent tasks, each until a write is rejected."""
    refusals: set[str] = set()

    async def write(calls: KV, writer: int) -> None:
        chance = random.Random(writer)
        for number in range(100_000):
            key = b"%d/%d" % (writer, number)
            value = chance.randbytes(chance.choice([10, 100, 3000, 30_000, 200_000]))
            client.unsure.add(key)
            try:
                await calls.put(PutRequest(table=TABLE, key=key, value=value), timeout=TIMEOUT_S)
            except grpc.aio.AioRpcError as error:
                refusals.add(f"{error.code().name}: {error.details()}")
                return
            client.acknowledged[key] = value
            client.unsure.discard(key)

    async with client.daemon.aio_channel() as channel:
        await asyncio.gather(*[write(KV(channel), writer) for writer in range(writer_count)])
    return refusals


def put_until_taken(client: Client, key: bytes, value: bytes) -> int:
    """Retry a put until it is accepted; return how often it was rejected."""
    count = 0

    def is_taken() -> bool:
        nonlocal count
        if (outcome := client.put(key, value)) != OK:
            assert outcome.startswith(REFUSED)
            count += 1
        return outcome == OK

    wait_until(is_taken, "the recovery")
    return count


@pytest.mark.parametrize("writer_count", [pytest.param(1, marks=long_form), 32])
def test_full_disk_rejects_puts_accepts_deletes_and_recovers(
    daemon: DiskDaemon, mount: Mount, report: Report, writer_count: int
) -> None:
    tmpfs(mount, daemon.disk, 48)
    daemon.start()
    client = Client(daemon)
    refusals = asyncio.run(write_until_refused(client, writer_count))
    (reported,) = refusals
    assert reported.startswith(REFUSED)
    assert free_bytes(daemon.disk) > MIB
    client.survey()  # reads continue
    before = len(client.acknowledged)
    large = [key for key, value in client.acknowledged.items() if len(value) >= 30_000]
    for key in large:
        assert client.delete(key) == OK
    put_until_taken(client, b"again", bytes(150_000))
    said = daemon.logged("low disk space for")
    assert daemon.logged("disk space is available: accepting all writes again")
    assert not daemon.has_logged("writes are stalled")
    daemon.kill_9()
    daemon.start()
    there = client.survey()
    assert client.get(b"again") == bytes(150_000)
    report(
        Outcome(
            f"disk full (tmpfs of 48 MiB), {writer_count} writers, {before} writes",
            f"{reported}; reads OK; {len(large)} deletes OK; then a put OK",
            said,
            f"after kill -9: {there}",
        )
    )


def test_largest_values_fit_into_the_journal_of_a_small_disk(
    daemon: DiskDaemon, mount: Mount
) -> None:
    tmpfs(mount, daemon.disk, 128)
    daemon.start()
    client = Client(daemon)
    for number in range(6):
        value = random.Random(number).randbytes(limits.value_bytes_max)
        assert client.put(b"%d" % number, value) == OK
    daemon.kill_9()
    daemon.start()
    client.survey()


async def delete_until_refused(client: Client, table_count: int) -> set[str]:
    """Send delete-only transactions to each table, and return the rejections."""
    deletes = [RequestOp.DeleteRange(key=b"%04d" % number + bytes(1000)) for number in range(60)]
    operations = [RequestOp(request_delete_range=delete) for delete in deletes]
    refusals: set[str] = set()

    async def delete(calls: KV, table: bytes) -> None:
        for _ in range(200):
            try:
                await calls.txn(TxnRequest(table=table, success=operations), timeout=TIMEOUT_S)
            except grpc.aio.AioRpcError as error:
                refusals.add(f"{error.code().name}: {error.details()}")

    async with client.daemon.aio_channel() as channel:
        calls = KV(channel)
        await asyncio.gather(*[delete(calls, b"t%d" % number) for number in range(table_count)])
    return refusals


def test_deletes_leave_enough_space_for_log(daemon: DiskDaemon, mount: Mount) -> None:
    tmpfs(mount, daemon.disk, 64)
    daemon.start()
    client = Client(daemon)
    with daemon.channel() as channel:
        for number in range(8):
            KV(channel).put(PutRequest(table=b"t%d" % number, key=b"key"))
    asyncio.run(write_until_refused(client, 8))
    refusals = asyncio.run(delete_until_refused(client, 8))
    assert all(
        reported.startswith("RESOURCE_EXHAUSTED: the disk is full, even") for reported in refusals
    )
    assert not daemon.has_logged("writes are stalled")
    wait_until(lambda: client.delete(b"0/0") == OK, "the recovery")


def test_free_space_is_limited_by_address_space(tmp_path: Path) -> None:
    script = """
import sys
from regatta.storage._env import Environment
environment = Environment(sys.argv[1])
free_bytes, _ = environment.disk_bytes()
assert free_bytes < environment.state().map_bytes < 1 << 33
"""
    (tmp_path / "data").mkdir()
    command = ["prlimit", f"--as={1 << 33}", sys.executable, "-c", script, tmp_path / "data"]
    subprocess.run(command, check=True)


@long_form
def test_log_compacts_itself_to_free_space(
    daemon: DiskDaemon, mount: Mount, report: Report
) -> None:
    daemon.log_disk = daemon.directory / "log-disk"
    tmpfs(mount, daemon.log_disk, 24)
    tmpfs(mount, daemon.disk, 128)
    daemon.start()
    client = Client(daemon)
    refusals = written = 0
    while written < 40 * MIB:
        refusals += put_until_taken(client, b"the same", bytes([written % 251]) * 200_000)
        written += 200_000
    said = daemon.logged("low disk space for") if refusals else "nothing"
    there = client.survey()
    report(
        Outcome(
            "the log's disk full (tmpfs of 24 MiB) by 40 MiB of overwriting",
            f"{refusals} of {refusals + written // 200_000} puts rejected",
            said,
            f"recovers automatically; {there}",
        )
    )


def test_disk_filled_by_other_files_rejects_writes_until_freed(
    daemon: DiskDaemon, mount: Mount, report: Report
) -> None:
    tmpfs(mount, daemon.disk, 64)
    daemon.start()
    client = Client(daemon)
    assert client.put(b"key", b"value") == OK
    filler = fill(daemon.disk)
    assert free_bytes(daemon.disk) == 0
    time.sleep(0.3)  # longer than the interval between free space checks
    reported = client.put(b"key", b"other")
    assert reported.startswith(REFUSED)
    assert client.get(b"key") == b"value"
    daemon.stop()
    daemon.start()
    client.close()
    assert client.get(b"key") == b"value"
    again = client.put(b"key", b"other")
    assert again == reported
    said = daemon.logged("low disk space for")
    filler.unlink()
    put_until_taken(client, b"key", b"other")
    report(
        Outcome(
            "disk full by other files, to the last byte; restart while it is full",
            f"{reported}; reads OK, after the restart too",
            said,
            f"accepted again once the files are gone; {client.survey()}",
        )
    )


def test_first_startup_on_full_disk_fails(daemon: DiskDaemon, mount: Mount, report: Report) -> None:
    tmpfs(mount, daemon.disk, 16)
    filler = fill(daemon.disk)
    refusal = daemon.refusal()
    assert "No space left on device" in refusal
    filler.unlink()
    daemon.start()
    client = Client(daemon)
    assert client.put(b"key", b"value") == OK
    report(
        Outcome(
            "disk full at the first start",
            "nothing: no port is open",
            refusal,
            f"starts once there is space; {client.survey()}",
        )
    )
