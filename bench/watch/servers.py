"""The servers of the watch benchmark, which run without TLS, and their encoded requests."""

import shutil
import sys
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType
from typing import Any

import grpc

from regatta.pb.regatta_pb2 import WatchRequest
from testing import processes
from testing.compiled import ROOT, compiled
from testing.daemon import CHANNEL_OPTIONS, Certificate, Server, free_port
from testing.etcd import find_etcd
from testing.h2peer import frame

TABLE = b"watched"
SERVER_CORE, CLIENT_CORE = 0, 1
NO_CERTIFICATE = Certificate(Path(), Path())
Headers = tuple[bytes, bytes]  # header blocks for a connection's first request and for later ones


def client_module() -> ModuleType:
    """Return the compiled client; needs a C compiler."""
    return compiled(Path(__file__).with_name("_client.pyx"), nghttp2=True)


def encoded_headers(path: bytes) -> Headers:
    """Encode request headers twice: as literals that enter the HPACK table, then as indexes."""
    pairs = [
        *((b":method", b"POST"), (b":scheme", b"http"), (b":authority", b"localhost")),
        *((b":path", path), (b"content-type", b"application/grpc"), (b"te", b"trailers")),
    ]
    first = b"".join(
        b"\x40%c%b%c%b" % (len(name), name, len(value), value) for name, value in pairs
    )
    return first, bytes(0x80 | 62 + place for place in reversed(range(len(pairs))))


@dataclass(frozen=True)
class Usage:
    """A server's CPU time, memory and disk usage."""

    cpu_s: float
    own_bytes: int
    disk_bytes: int


class WatchedServer(Server):
    """A server on its own core, with methods to open watchers."""

    name: str
    put_path: bytes
    watch_path: bytes
    # How many of a connection's watchers may share one stream.
    watchers_per_stream_max: int

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, NO_CERTIFICATE)
        self.command_prefix = ("taskset", "--cpu-list", str(SERVER_CORE))

    def channel(self, compression: grpc.Compression | None = None) -> grpc.Channel:
        """Return a new blocking channel without TLS; the caller closes it."""
        return grpc.insecure_channel(f"127.0.0.1:{self.port}", CHANNEL_OPTIONS, compression)

    def usage(self) -> Usage:
        """Return the server's current resource usage."""
        files = [path.stat() for path in self.directory.rglob("*") if path.is_file()]
        return Usage(
            processes.tree_cpu_s(self.process_id),
            processes.tree_own_bytes(self.process_id),
            sum(file.st_blocks * 512 for file in files),
        )

    def client(self, connections: int = 0) -> Any:
        """Return a client with one connection for Puts, and *connections* more for watchers."""
        return client_module().Client(
            ("127.0.0.1", self.port),
            encoded_headers(self.put_path),
            table=TABLE,
            etcd=self.name == "etcd",
            watched_connections=connections,
        )

    def watch(
        self, client: Any, watchers: int, since_revision: int = 0, patience_s: float = 0.0
    ) -> None:
        """Open *watchers* per connection on all keys; with *patience_s*, wait for confirmation."""
        shared = min(watchers, self.watchers_per_stream_max)
        client.watch(
            encoded_headers(self.watch_path),
            self.watch_request(since_revision) * shared,
            streams=watchers // shared,
            watchers_per_stream=shared,
            patience_s=patience_s,
        )

    def watch_request(self, since_revision: int) -> bytes:
        """Return a gRPC-framed request that watches all keys."""
        raise NotImplementedError


class Regatta(WatchedServer):
    """A node of this checkout."""

    name = "regatta"
    put_path = b"/regatta.v1.KV/Put"
    watch_path = b"/regatta.v1.Watch/Watch"
    watchers_per_stream_max = 1

    def command(self) -> list[str]:
        """Return the server's command line."""
        return [
            *(sys.executable, "-m", "regatta", "--dev-mode", "--log-level=WARN"),
            f"--api.address=http://127.0.0.1:{self.port}",
            f"--rest.address=http://127.0.0.1:{free_port()}",
            f"--raft.address=127.0.0.1:{free_port()}",
            f"--raft.node-host-dir={self.directory / 'raft'}",
            f"--raft.state-machine-dir={self.directory / 'state-machine'}",
        ]

    def watch_request(self, since_revision: int) -> bytes:
        """Return a WatchRequest."""
        request = WatchRequest(table=TABLE, since_revision=since_revision)
        return frame(request.SerializeToString())


class Etcd(WatchedServer):
    """An etcd node. As in etcd's own client, all watchers of a connection share one stream."""

    name = "etcd"
    put_path = b"/etcdserverpb.KV/Put"
    watch_path = b"/etcdserverpb.Watch/Watch"
    watchers_per_stream_max = 1_000_000

    def __init__(self, directory: Path, program: str) -> None:
        super().__init__(directory)
        self.program = program

    def command(self) -> list[str]:
        """Return the server's command line."""
        client, peer = f"http://127.0.0.1:{self.port}", f"http://127.0.0.1:{free_port()}"
        return [
            *(self.program, f"--data-dir={self.directory / 'data'}", "--log-level=error"),
            *(f"--listen-client-urls={client}", f"--advertise-client-urls={client}"),
            *(f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"),
            f"--initial-cluster=default={peer}",
        ]

    def watch_request(self, since_revision: int) -> bytes:
        """Return a request that creates a watcher on all keys, starting after *since_revision*."""
        start = b"\x18" + varint(since_revision + 1) if since_revision else b""
        create = b"\x0a\x01\0\x12\x01\0" + start
        return frame(b"\x0a%c%b" % (len(create), create))


def varint(value: int) -> bytes:
    """Encode a number as a protobuf varint."""
    low, rest = value & 0x7F, value >> 7
    return bytes([low | 0x80]) + varint(rest) if rest else bytes([low])


def etcd_program(given: str | None) -> str | None:
    """Return the given etcd binary, or else the one in build/bin, or a current one in PATH."""
    return given or shutil.which("etcd", path=f"{ROOT / 'build/bin'}") or find_etcd()
