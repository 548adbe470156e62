"""The history gives way when the disk fills up, and is recorded again once there is space."""

import os
from collections.abc import Callable

import pytest

from regatta.base import limits
from regatta.pb import regatta_pb2 as pb
from testing.daemon import unary
from testing.waiting import TIMEOUT_S, wait_until
from tests.faults.disk.faults import OK, TABLE, Client, DiskDaemon, Outcome, leave_free, outcome_of

pytestmark = pytest.mark.long
MIB = 1 << 20
DISK_MIB = 64
RESERVE_BYTES = int(DISK_MIB * MIB * limits.disk_reserve_share)  # only deletes may use them
REFUSED = "RESOURCE_EXHAUSTED: the disk is nearly full: "

Report = Callable[[Outcome], None]


@pytest.fixture
def client(daemon: DiskDaemon, mount: Callable[..., None]) -> Client:
    """A client of a node with a small disk."""
    mount(daemon.disk, "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "none")
    daemon.start()
    return Client(daemon)


def history(client: Client) -> pb.HistoryStatusResponse:
    with client.daemon.channel() as channel:
        status = unary(channel, "regatta.v1.History", "Status", pb.HistoryStatusResponse)
        return status(pb.HistoryStatusRequest(), timeout=TIMEOUT_S)


def revision_of(client: Client) -> int:
    return client.calls().range(pb.RangeRequest(table=TABLE, key=b"-"), timeout=TIMEOUT_S).revision


def value_at(client: Client, key: bytes, revision: int) -> bytes:
    request = pb.RangeRequest(table=TABLE, key=key, revision=revision)
    return client.calls().range(request, timeout=TIMEOUT_S).kvs[0].value


def is_compacted(client: Client, revision: int) -> bool:
    return "has been compacted" in outcome_of(lambda: value_at(client, b"changed", revision))


def make_history(client: Client) -> int:
    """Replace 3 MiB of values, and return the revision of the first."""
    assert client.put(b"changed", b"first") == OK
    revision = revision_of(client)
    for _ in range(100):
        assert client.put(b"changed", os.urandom(30_000)) == OK
    assert value_at(client, b"changed", revision) == b"first"
    wait_until(lambda: history(client).bytes > 3 * MIB)
    return revision


def fill_with_keys(client: Client) -> None:
    """Add keys until writes are rejected although no history is left."""

    def is_full() -> bool:
        reported = OK
        while reported == OK:
            reported = client.put(b"key/%05d" % len(client.acknowledged), os.urandom(30_000))
        assert reported.startswith(REFUSED)
        status = history(client)
        return status.bytes == status.bytes_max == 0

    wait_until(is_full, lambda: f"a full disk: {history(client)}")


def assert_history_resumes(client: Client) -> None:
    def keeps_replaced_value() -> bool:
        if client.put(b"changed", b"before") != OK:
            return False
        revision = revision_of(client)
        if client.put(b"changed", b"after") != OK or is_compacted(client, revision):
            return False
        assert value_at(client, b"changed", revision) == b"before"
        return True

    wait_until(keeps_replaced_value, lambda: f"history: {history(client)}")


def test_history_is_dropped_before_writes_are_rejected(client: Client, report: Report) -> None:
    first = make_history(client)
    recent = revision_of(client) - 1
    leave_free(client.daemon.disk, RESERVE_BYTES + 5 * MIB // 2)
    wait_until(lambda: is_compacted(client, first))
    assert value_at(client, b"changed", recent)
    assert client.put(b"small", b"value") == OK
    filler = leave_free(client.daemon.disk, RESERVE_BYTES + MIB // 2)
    wait_until(lambda: history(client).bytes == 0)
    assert is_compacted(client, recent)
    assert client.put(b"small", b"value") == OK
    assert not client.daemon.has_logged("low disk space for")
    filler.unlink()
    assert_history_resumes(client)
    report(
        Outcome(
            f"disk (tmpfs of {DISK_MIB} MiB) nearly filled by other files, with 3 MiB of history",
            "the history is compacted; all puts OK",
            "nothing",
            f"the history is recorded again once the files are gone; {client.survey()}",
        )
    )


def test_recovery_does_not_wait_for_space_for_the_history(client: Client) -> None:
    daemon = client.daemon
    for number in range(150):
        assert client.put(b"key/%05d" % number, os.urandom(30_000)) == OK
    daemon.stop()
    before = {path: path.read_bytes() for path in daemon.data_dir.iterdir()}
    daemon.start()
    client.close()
    request = pb.DeleteRangeRequest(table=TABLE, key=b"key/", range_end=b"key0")
    client.calls().delete_range(request, timeout=TIMEOUT_S)
    daemon.kill_9()
    for path, content in before.items():  # as if no checkpoint had followed the delete
        path.write_bytes(content)
    leave_free(daemon.disk, MIB)
    daemon.start()
    client.close()
    assert client.everything() == {}


def test_large_delete_does_not_wait_for_space_for_its_history(client: Client) -> None:
    for number in range(500):
        assert client.put(b"key/%05d" % number, os.urandom(30_000)) == OK
    filler = leave_free(
        client.daemon.disk, 3 * MIB
    )  # the delete may arrive before the node notices
    request = pb.DeleteRangeRequest(table=TABLE, key=b"key/", range_end=b"key0", count=True)
    assert client.calls().delete_range(request, timeout=TIMEOUT_S).deleted == 500
    assert client.everything() == {}
    filler.unlink()
    assert_history_resumes(client)


@pytest.mark.parametrize("deleted", [(b"key/", b"key0"), (b"\0", b"\0")], ids=["range", "table"])
def test_large_delete_frees_a_full_disk(
    client: Client, report: Report, deleted: tuple[bytes, bytes]
) -> None:
    revision = make_history(client)
    fill_with_keys(client)
    assert is_compacted(client, revision)
    client.survey()
    key_count = len(client.acknowledged)
    request = pb.DeleteRangeRequest(table=TABLE, key=deleted[0], range_end=deleted[1], count=True)
    assert client.calls().delete_range(request, timeout=TIMEOUT_S).deleted >= key_count - 1 > 500
    client.acknowledged.clear()
    assert_history_resumes(client)
    assert not client.daemon.has_logged("writes are stalled")
    client.daemon.kill_9()
    client.daemon.start()
    report(
        Outcome(
            f"disk full (tmpfs of {DISK_MIB} MiB) by {key_count} keys, after 3 MiB of history",
            "the history is compacted; puts are rejected; one delete of all these keys OK",
            client.daemon.logged("low disk space for"),
            f"the history is recorded again; after kill -9: {client.survey()}",
        )
    )
