"""Starts, kills and sends requests to server processes, for tests and load tools.

Servers run as separate processes and are reached over TLS, as in production.
"""

import datetime
import functools
import ipaddress
import itertools
import os
import random
import socket
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import Any, Self

import grpc
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from grpc_health.v1 import health_pb2

from regatta.pb import regatta_pb2
from testing.port_reservations import try_reserve
from testing.program import Program, ProgramError
from testing.waiting import wait_until

PORTS = range(10_000, 32_000)  # higher ports are the kernel's ephemeral range

# A retry inside the client could turn one request into two writes.
CHANNEL_OPTIONS = (
    ("grpc.enable_retries", 0),
    ("grpc.max_receive_message_length", -1),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.primary_user_agent", "tests"),  # so that nodes do not take it for regatta_client
)
# Without this option, a client reads ahead by several MiB, and the amount varies.
FIXED_WINDOWS = (*CHANNEL_OPTIONS, ("grpc.http2.bdp_probe", 0))


@dataclass(frozen=True)
class Certificate:
    """A self-signed certificate for localhost and its key, as PEM files."""

    certificate_path: Path
    key_path: Path

    @classmethod
    def make(cls, directory: Path, begins_in_days: float = -1, ends_in_days: float = 60) -> Self:
        """Write a new certificate and its key to *directory*."""
        key = ec.generate_private_key(ec.SECP256R1())
        name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "localhost")])
        now = datetime.datetime.now(datetime.UTC)
        names = [x509.DNSName("localhost"), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]
        certificate = (
            x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
            .not_valid_before(now + datetime.timedelta(days=begins_in_days))
            .not_valid_after(now + datetime.timedelta(days=ends_in_days))
            .add_extension(x509.SubjectAlternativeName(names), critical=False)
            .sign(key, hashes.SHA256())
        )
        made = cls(directory / "server.crt", directory / "server.key")
        made.certificate_path.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
        made.key_path.touch(mode=0o600)
        made.key_path.write_bytes(
            key.private_bytes(
                serialization.Encoding.PEM,
                serialization.PrivateFormat.PKCS8,
                serialization.NoEncryption(),
            )
        )
        return made

    def client_credentials(self) -> grpc.ChannelCredentials:
        """Return credentials that trust only this certificate."""
        return grpc.ssl_channel_credentials(self.certificate_path.read_bytes())


@functools.cache
def own_ports() -> Iterator[int]:
    """Return this test worker's share of the ports, as an infinite iterator."""
    worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
    count = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
    # The successor of a crashed worker has a higher number.
    worker, share = worker % count, len(PORTS) // count
    own = PORTS[worker * share : (worker + 1) * share]
    first = random.randrange(share)
    return itertools.cycle([*own[first:], *own[:first]])


def free_port() -> int:
    """Return a TCP port of 127.0.0.1 that is currently unused."""
    for port in filter(try_reserve, own_ports()):
        with socket.socket() as listener, suppress(OSError):
            listener.bind(("127.0.0.1", port))
            # A process that another thread is starting holds a copy of this socket for a moment.
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            return port
    raise AssertionError  # unreachable: own_ports() is infinite


class Server(Program):
    """A program that serves gRPC over TLS on 127.0.0.1. Subclasses define the command."""

    def __init__(self, directory: Path, certificate: Certificate) -> None:
        """Keep all files of this server under *directory*, which must exist."""
        super().__init__(directory)
        self.certificate = certificate
        self.port = free_port()
        # Prepended to the command, for example ("taskset", "--cpu-list", "0").
        self.command_prefix: Sequence[str] = ()

    def command(self) -> list[str]:
        """Return the command line that starts this server."""
        raise NotImplementedError

    def wait_for_line(self, text: str) -> None:
        """Wait until *text* appears in standard error. The log is written asynchronously."""
        wait_until(lambda: text in self.stderr, lambda: f"no {text!r} in:\n{self.stderr}")

    def start(self) -> None:
        """Start the server and wait until its health check returns SERVING."""
        self.launch()
        self.wait_until_serving()

    def launch(self) -> None:
        """Start the process without waiting for anything."""
        # aiohttp would load the system's CA certificates, which takes a sixth of the startup time.
        self.run([*self.command_prefix, *self.command()], SSL_CERT_FILE=os.devnull)

    def wait_until_serving(self) -> None:
        """Wait until the health check returns SERVING. Raises ProgramError if the server exits."""
        wait_until(
            lambda: not self.is_running() or self._is_serving(),
            lambda: f"the server is not healthy:\n{self.stderr}",
        )
        if not self.is_running():
            raise ProgramError(f"the server exited while starting:\n{self.stderr}")

    def _is_serving(self) -> bool:
        # Probe with TCP first: a gRPC channel backs off after a refused connection.
        try:
            socket.create_connection(("127.0.0.1", self.port), timeout=1).close()
        except OSError:
            return False
        with self.channel() as channel:
            check = unary(channel, "grpc.health.v1.Health", "Check", health_pb2.HealthCheckResponse)
            try:
                response = check(health_pb2.HealthCheckRequest(), timeout=2)
            except grpc.RpcError:
                return False
        return bool(response.status == health_pb2.HealthCheckResponse.SERVING)

    def restart(self) -> int:
        """Stop and start on the same port and directories; return the exit code of the stop."""
        exit_code = self.stop()
        self.start()
        return exit_code

    def channel(
        self,
        compression: grpc.Compression | None = None,
        options: tuple[tuple[str, int | str], ...] = CHANNEL_OPTIONS,
    ) -> grpc.Channel:
        """Return a new blocking channel to this server; the caller closes it."""
        return grpc.secure_channel(
            f"localhost:{self.port}",
            self.certificate.client_credentials(),
            options,
            compression,
        )

    def aio_channel(self) -> grpc.aio.Channel:
        """Return a new asyncio channel to this server; the caller closes it."""
        return grpc.aio.secure_channel(
            f"localhost:{self.port}", self.certificate.client_credentials(), CHANNEL_OPTIONS
        )

    def cpu_time_s(self) -> float:
        """Return the CPU time that the process used so far, all threads, user and system."""
        # The second field, the command name, may contain spaces, so split after its ")".
        fields = Path(f"/proc/{self.process_id}/stat").read_text().rpartition(")")[2].split()
        user_ticks, system_ticks = int(fields[11]), int(fields[12])
        return (user_ticks + system_ticks) / os.sysconf("SC_CLK_TCK")

    def resident_bytes(self) -> int:
        """Return the resident memory of the process, including mapped files."""
        pages = int(Path(f"/proc/{self.process_id}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE")

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.kill_9()


class Daemon(Server):
    """The regatta daemon, a single node with its own directories."""

    def __init__(self, directory: Path, certificate: Certificate, *flags: str) -> None:
        """Add *flags* to the command line, for example "--api.reflection-api"."""
        super().__init__(directory, certificate)
        self.flags = flags
        # The command that the next start runs. Upgrade tests replace it with another release.
        self.executable: Sequence[str] = (sys.executable, "-m", "regatta")
        self.raft_port = free_port()
        self.rest_port = free_port()

    def command(self) -> list[str]:
        """Return the command line of the daemon."""
        return [
            *self.executable,
            "--dev-mode",
            f"--api.address=127.0.0.1:{self.port}",
            f"--api.cert-filename={self.certificate.certificate_path}",
            f"--api.key-filename={self.certificate.key_path}",
            f"--rest.address=http://127.0.0.1:{self.rest_port}",
            f"--raft.address=127.0.0.1:{self.raft_port}",
            f"--raft.node-host-dir={self.directory / 'raft'}",
            f"--raft.state-machine-dir={self.directory / 'state-machine'}",
            *self.flags,
        ]

    def asking(self, *words: object) -> list[str]:
        """Return the command line that runs a subcommand, such as "status", against this node."""
        return [
            *(sys.executable, "-m", "regatta", *map(str, words)),
            f"--address=https://localhost:{self.port}",
            f"--ca={self.certificate.certificate_path}",
        ]

    def environments(self) -> list[Path]:
        """Return the directories of the two LMDB environments, for the log and the data."""
        return sorted(path.parent for path in self.directory.rglob("data.mdb"))


def unary(channel: Any, service: str, method: str, response: type) -> Any:
    """Return a callable for a unary method; *response* is the class of its response."""
    return channel.unary_unary(
        f"/{service}/{method}",
        request_serializer=lambda message: message.SerializeToString(),
        response_deserializer=response.FromString,  # type: ignore[attr-defined]
    )


class KV:
    """The RPCs of regatta.v1.KV on a blocking or asyncio channel."""

    def __init__(self, channel: Any) -> None:
        service = "regatta.v1.KV"
        self.range = unary(channel, service, "Range", regatta_pb2.RangeResponse)
        self.put = unary(channel, service, "Put", regatta_pb2.PutResponse)
        self.delete_range = unary(channel, service, "DeleteRange", regatta_pb2.DeleteRangeResponse)
        self.touch = unary(channel, service, "Touch", regatta_pb2.TouchResponse)
        self.txn = unary(channel, service, "Txn", regatta_pb2.TxnResponse)
        self.iterate_range = channel.unary_stream(
            f"/{service}/IterateRange",
            request_serializer=regatta_pb2.RangeRequest.SerializeToString,
            response_deserializer=regatta_pb2.RangeResponse.FromString,
        )


def other_build(program: Path) -> tuple[str, ...]:
    """Return the command that runs a program of another build."""
    # PYTHONPATH could make it import the modules of this checkout.
    return "env", "--unset=PYTHONPATH", str(program.absolute())
