"""The targets of bench.load.table: servers that it starts, and servers given by URL."""

import shutil
import socket
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import lmdb

from bench.load import baseline, pairs
from bench.load.pairs import Family
from testing.daemon import Certificate, Server, free_port
from testing.program import ProgramError
from testing.waiting import TIMEOUT_S


def everything(options: tuple[str, ...]) -> bool:
    """Accept any options of bench.load.drive."""
    return True


@dataclass(frozen=True)
class Target:
    """A server to send load to."""

    name: str
    url: str
    certificate: str  # PEM file; empty for plain HTTP
    process_id: int | None  # None: the server is remote, so its CPU and memory are unknown
    # Whether it supports these options of drive. Unimplemented methods are detected at run time.
    takes: Callable[[tuple[str, ...]], bool] = everything
    has_handshakes: Callable[[], bool] = lambda: False  # only needed if the server limits them

    @property
    def is_etcd(self) -> bool:
        """Whether the server uses etcd's protocol."""
        return self.url.startswith("etcd+")

    @classmethod
    def parse(cls, text: str) -> "Target":
        """Parse NAME,URL[,CERTIFICATE[,PROCESS]]; raise ValueError if it is invalid."""
        name, url, certificate, process = [*text.split(","), "", "", ""][:4]
        if not url.removeprefix("etcd+").startswith(("http://", "https://")) or not name:
            raise ValueError(f"{text!r} is not NAME,URL[,CERTIFICATE[,PROCESS]]")
        return cls(name, url, certificate, int(process) if process else None)

    @classmethod
    def of(
        cls,
        name: str,
        server: Server,
        takes: Callable[[tuple[str, ...]], bool] = everything,
        scheme: str = "https",
    ) -> "Target":
        """Return the target for a running local server."""
        url = f"{scheme}://127.0.0.1:{server.port}"
        certificate = server.certificate.certificate_path
        return cls(name, url, str(certificate), server.process_id, takes)


class Baseline(Server):
    """The server of bench/load/baseline.py."""

    def command(self) -> list[str]:
        """Return the command line of the baseline server."""
        return [
            *(sys.executable, "-m", "bench.load.baseline", str(self.directory / "store")),
            f"--port={self.port}",
            f"--certificate={self.certificate.certificate_path}",
            f"--key={self.certificate.key_path}",
        ]

    def fill(self, families: list[Family]) -> None:
        """Store all keys of *families* before the server starts; Puts would take minutes."""
        (self.directory / "store").mkdir()
        store = baseline.Store(self.directory / "store")
        for family in families:
            numbers = range(family.pair_count)
            store.fill((family.key(number), family.value(number)) for number in numbers)
        store.close()

    @staticmethod
    def takes(options: tuple[str, ...]) -> bool:
        """Return whether the server supports these options."""
        return "--snappy" not in options


class Prototype(Server):
    """A prototype of the read path: serializable single-key reads, one table, no compression."""

    def __init__(self, directory: Path, certificate: Certificate, source: Path) -> None:
        """*source* is the directory with the prototype's serve.py and compiled module."""
        super().__init__(directory, certificate)
        self.source = source
        self.plain_port = free_port()

    def command(self) -> list[str]:
        """Return the prototype's command line."""
        return [
            *(sys.executable, str(self.source / "serve.py"), f"--dir={self.directory / 'data'}"),
            *(f"--port={self.port}", f"--plain={self.plain_port}"),
        ]

    def fill(self, family: Family) -> None:
        """Write the data in the prototype's format (a database per table); copy the certificate."""
        folder = self.directory / "data"
        folder.mkdir()
        with lmdb.open(str(folder), map_size=baseline.MAP_BYTES, max_dbs=64) as environment:
            table = environment.open_db(pairs.TABLE)
            with environment.begin(write=True) as transaction:
                for number in range(family.pair_count):
                    transaction.put(family.key(number), family.value(number), db=table)
        shutil.copy(self.certificate.certificate_path, folder / "cert.pem")
        shutil.copy(self.certificate.key_path, folder / "key.pem")

    def wait_until_serving(self) -> None:
        """Wait until it accepts connections, since it has no health check. Raises ProgramError."""
        deadline_s = time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline_s:
            try:
                socket.create_connection(("127.0.0.1", self.port), timeout=1).close()
            except OSError:
                time.sleep(0.02)
            else:
                return
        raise ProgramError(f"the prototype does not accept connections:\n{self.stderr}")

    @staticmethod
    def takes(options: tuple[str, ...]) -> bool:
        """Return whether the server supports these options."""
        return not options or options == ("--keys=one",)
