"""How a running daemon reports storage faults to clients and operators."""

import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest

from regatta.pb.regatta_pb2 import PutRequest, RangeRequest
from testing.daemon import KV, Certificate, Daemon
from testing.waiting import TIMEOUT_S
from tests.unit.storage.storage import damage

pytestmark = pytest.mark.long
# Otherwise the scrub would eventually find the damage, and block the whole table.
UNSCRUBBED = "--scrub.max-bytes-per-second=0"


@pytest.fixture
def daemon(tmp_path: Path) -> Iterator[Daemon]:
    daemon = Daemon(tmp_path, Certificate.make(tmp_path))
    yield daemon
    daemon.kill_9()


def data_environment(daemon: Daemon) -> Path:
    (path,) = daemon.directory.glob("state-machine*")
    return path


def put(daemon: Daemon, key: bytes, value: bytes) -> None:
    with daemon.channel() as channel:
        KV(channel).put(PutRequest(table=b"table", key=key, value=value), timeout=TIMEOUT_S)


@pytest.mark.parametrize("range_end", [b"", b"\0"])
def test_damaged_record_returns_data_loss_and_is_never_served(
    daemon: Daemon, range_end: bytes
) -> None:
    daemon.flags = (*daemon.flags, UNSCRUBBED)
    daemon.start()
    put(daemon, b"bad", b"MARKER-VALUE")
    put(daemon, b"good", b"value")
    daemon.stop()
    damage(data_environment(daemon), b"MARKER-VALUE")
    daemon.start()
    with daemon.channel() as channel:
        calls = KV(channel)
        with pytest.raises(grpc.RpcError) as caught:
            calls.range(
                RangeRequest(table=b"table", key=b"bad", range_end=range_end), timeout=TIMEOUT_S
            )
        assert caught.value.code() == grpc.StatusCode.DATA_LOSS
        assert caught.value.details() == "a stored record is damaged"
        good = calls.range(RangeRequest(table=b"table", key=b"good"), timeout=TIMEOUT_S)
        assert good.kvs[0].value == b"value"
        # Overwriting the key repairs it.
        put(daemon, b"bad", b"mended")
        mended = calls.range(RangeRequest(table=b"table", key=b"bad"), timeout=TIMEOUT_S)
        assert mended.kvs[0].value == b"mended"


def test_failed_sync_stops_daemon(daemon: Daemon) -> None:
    strace = shutil.which("strace")
    if strace is None or subprocess.run([strace, "-o", "/dev/null", "true"]).returncode:
        pytest.skip("needs strace, and permission to use it")
    daemon.start()
    put(daemon, b"key", b"value")
    assert daemon.stop() == 0
    # strace counts per thread: startup takes a few syncs, and the log thread takes one per write.
    inject = "inject=fdatasync:error=EIO:when=10+"
    daemon.command_prefix = (
        *(strace, "-f", "-qq", "-o", "/dev/null"),
        *("-e", "trace=fdatasync", "-e", inject),
    )
    daemon.start()
    written: list[bytes] = []
    with pytest.raises(grpc.RpcError) as caught:  # noqa: PT012
        for i in range(20):
            put(daemon, b"%d" % i, b"value")
            written.append(b"%d" % i)
    reasons = {
        grpc.StatusCode.INTERNAL: "the write may still take effect",
        # A checkpoint's sync failed first, between two writes.
        grpc.StatusCode.UNAVAILABLE: "the node is stopping",
    }
    details = str(caught.value.details())
    # A checkpoint's sync failed first, while the write was queued for the log.
    is_refused = re.fullmatch("a checkpoint failed in .*: nothing was written", details)
    if is_refused:
        assert caught.value.code() == grpc.StatusCode.INTERNAL
    else:
        assert reasons[caught.value.code()] in details
    assert daemon._process is not None
    assert daemon._process.wait(TIMEOUT_S) == 1
    daemon._process = None
    lines = [line for line in daemon.stderr.splitlines() if "storage has failed" in line]
    assert lines
    assert all("Input/output error" in line for line in lines)
    assert "Traceback" not in daemon.stderr
    daemon.command_prefix = ()
    daemon.start()
    with daemon.channel() as channel:
        for key in [b"key", *written]:
            response = KV(channel).range(RangeRequest(table=b"table", key=key), timeout=TIMEOUT_S)
            assert response.kvs[0].value == b"value"
        if is_refused:
            request = RangeRequest(table=b"table", key=b"%d" % len(written))
            assert not KV(channel).range(request, timeout=TIMEOUT_S).kvs


def test_fresh_daemon_stops_cleanly(daemon: Daemon) -> None:
    daemon.start()
    assert daemon.stop() == 0


def test_second_daemon_on_same_directory_fails_without_traceback(daemon: Daemon) -> None:
    daemon.start()
    second = Daemon(daemon.directory, daemon.certificate)
    done = subprocess.run(second.command(), capture_output=True, text=True, timeout=TIMEOUT_S)
    assert done.returncode == 1
    assert "another Regatta node is running on" in done.stderr
    assert "Traceback" not in done.stderr
