"""Helpers for disk fault tests: a daemon on its own disk, and a client that tracks its writes."""

import os
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import grpc
import pytest

import regatta_client
from regatta.pb.regatta_pb2 import DeleteRangeRequest, PutRequest, RangeRequest
from testing.daemon import KV, Certificate, Daemon
from testing.prerequisites import can_trace
from testing.waiting import TIMEOUT_S, wait_until

# The quick run skips slow cases, and cases that repeat a fault in another place.
long_form = pytest.mark.skipif(
    not os.environ.get("REGATTA_DISK_FAULTS"), reason="set REGATTA_DISK_FAULTS=all to run this"
)

TABLE = b"table"
OK = "OK"


@dataclass(frozen=True)
class Outcome:
    """One entry of the report."""

    fault: str
    client: str  # what the client saw
    log: str
    after: str  # the verified state afterwards

    def text(self, directory: Path) -> str:
        """Format the entry as a paragraph, with paths relative to *directory*."""
        parts = (
            self.fault,
            f"client: {self.client}",
            f"log:    {self.log}",
            f"after:  {self.after}",
        )
        return "\n  ".join(parts).replace(f"{directory}/", "") + "\n"


class DiskDaemon(Daemon):
    """A daemon whose two directories are on a disk that can be broken."""

    def __init__(self, directory: Path, certificate: Certificate) -> None:
        super().__init__(directory, certificate)
        self.disk = directory / "disk"
        self.log_disk = self.disk

    def command(self) -> list[str]:
        """Return the command line of the daemon."""
        elsewhere = {
            f"--raft.node-host-dir={self.directory / 'raft'}": (
                f"--raft.node-host-dir={self.log_disk / 'raft'}"
            ),
            f"--raft.state-machine-dir={self.directory / 'state-machine'}": (
                f"--raft.state-machine-dir={self.disk / 'state-machine'}"
            ),
        }
        return [elsewhere.get(word, word) for word in super().command()]

    @property
    def data_dir(self) -> Path:
        """The directory of the data environment."""
        (path,) = self.disk.glob("state-machine*")
        return path

    @property
    def log_dir(self) -> Path:
        """The directory of the log environment."""
        (path,) = (path.parent for path in (self.log_disk / "raft").rglob("data.mdb"))
        return path

    def end(self) -> int:
        """Wait until the process exits; return its exit code, negative for a signal."""
        return self.wait_for_end(TIMEOUT_S)

    def refusal(self) -> str:
        """Start the daemon, expect startup to fail, and return the error and its remedy."""
        before = len(self.stderr)
        self.launch()
        assert self.end() == 1, self.stderr
        # Log lines are written by another thread, and may come before or after the error.
        lines = self.stderr[before:].splitlines()
        reported = [number for number, line in enumerate(lines) if line.startswith("regatta: ")]
        assert len(reported) == 1, self.stderr
        return " | ".join(lines[reported[0] : reported[0] + 2])

    def logged(self, text: str) -> str:
        """Return the message of the last log line that contains *text*."""
        # The log is written asynchronously.
        lines = wait_until(
            lambda: [line for line in self.stderr.splitlines() if text in line and "\t" in line],
            lambda: f"no line has {text!r}:\n{self.stderr}",
        )
        return lines[-1].split("\t")[-1]

    def has_logged(self, text: str) -> bool:
        """Return whether a log line contains *text*."""
        return any(text in line for line in self.stderr.splitlines())


class Client:
    """A client that remembers acknowledged writes and verifies that they persist."""

    def __init__(self, daemon: DiskDaemon) -> None:
        self.daemon = daemon
        self.acknowledged: dict[bytes, bytes] = {}
        self.unsure: set[bytes] = set()  # keys whose last write was not acknowledged
        self._channel: grpc.Channel | None = None

    def calls(self) -> KV:
        """Return a stub on a connection that stays open until close()."""
        if self._channel is None:
            self._channel = self.daemon.channel()
        return KV(self._channel)

    def close(self) -> None:
        """Close the connection, so that the next request reconnects, possibly to a new daemon."""
        if self._channel is not None:
            self._channel.close()
            self._channel = None

    def put(self, key: bytes, value: bytes, timeout_s: float = TIMEOUT_S) -> str:
        """Write a key; return "OK" or "CODE: text"."""
        request = PutRequest(table=TABLE, key=key, value=value)
        reported = outcome_of(lambda: self.calls().put(request, timeout=timeout_s))
        if reported == OK:
            self.acknowledged[key] = value
            self.unsure.discard(key)
        else:
            self.unsure.add(key)
        return reported

    def delete(self, key: bytes) -> str:
        """Delete a key; return "OK" or "CODE: text"."""
        request = DeleteRangeRequest(table=TABLE, key=key)
        reported = outcome_of(lambda: self.calls().delete_range(request, timeout=TIMEOUT_S))
        if reported == OK:
            del self.acknowledged[key]
        return reported

    def get(self, key: bytes) -> bytes:
        """Return a key's value."""
        request = RangeRequest(table=TABLE, key=key)
        response = self.calls().range(request, timeout=TIMEOUT_S)
        value: bytes = response.kvs[0].value
        return value

    def read(self, key: bytes, range_end: bytes = b"") -> str:
        """Read; return "OK" or "CODE: text"."""
        request = RangeRequest(table=TABLE, key=key, range_end=range_end)
        return outcome_of(lambda: self.calls().range(request, timeout=TIMEOUT_S))

    def everything(self) -> dict[bytes, bytes]:
        """Return all keys and values of the table."""
        request = RangeRequest(table=TABLE, key=b"\0", range_end=b"\0")
        pages = self.calls().iterate_range(request, timeout=TIMEOUT_S)
        return {pair.key: pair.value for page in pages for pair in page.kvs}

    def survey(self) -> str:
        """Verify the table against the acknowledged writes, and return a summary."""
        self.close()
        found = self.everything()
        for key, value in self.acknowledged.items():
            assert key in self.unsure or found.get(key) == value, key
        assert found.keys() <= self.acknowledged.keys() | self.unsure
        return f"all {len(self.acknowledged)} acknowledged keys are present"


def connect(daemon: Daemon) -> regatta_client.Client:
    """Return a Python client of *daemon*."""
    ca = daemon.certificate.certificate_path
    return regatta_client.Client(f"localhost:{daemon.port}", ca=ca, timeout_s=TIMEOUT_S)


def outcome_of(call: Callable[[], object]) -> str:
    """Run an RPC and return "OK" or "CODE: text"."""
    try:
        call()
    except grpc.RpcError as error:
        return f"{error.code().name}: {error.details()}"
    return OK


def leave_free(directory: Path, byte_count: int) -> Path:
    """Let another file take all but *byte_count* of the free space, and return that file."""
    filler = directory / "filler"
    with filler.open("ab", buffering=0) as file:
        file.write(bytes(max(free_bytes(directory) - byte_count, 0)))
    return filler


def fill(directory: Path) -> Path:
    """Fill a file system completely; deleting the returned file frees the space."""
    path = directory / "filler"
    with path.open("wb", buffering=0) as file:
        for size in (1 << 20, 4096):
            try:
                while True:
                    file.write(bytes(size))
            except OSError:
                continue
    return path


def free_bytes(directory: Path) -> int:
    """Return the free space of a file system in bytes."""
    system = os.statvfs(directory)
    return system.f_bavail * system.f_frsize


def run(*command: str | Path) -> None:
    """Run a command that must succeed."""
    subprocess.run(command, check=True, capture_output=True, timeout=TIMEOUT_S)


@pytest.fixture
def strace() -> Callable[..., tuple[str, ...]]:
    """Return a function that builds an strace command prefix from fault injections."""
    if not can_trace():
        pytest.skip("needs strace, and permission to trace")

    def prefix(*injections: str) -> tuple[str, ...]:
        calls = ",".join(injection.partition(":")[0] for injection in injections)
        expressions = [f"trace={calls}", *(f"inject={injection}" for injection in injections)]
        options = [word for expression in expressions for word in ("-e", expression)]
        return ("strace", "-D", "-f", "--seccomp-bpf", "-qq", "-o", "/dev/null", *options)

    return prefix
