"""Daemons with --raft.address-pattern, on one port of several loopback addresses."""

import shutil
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Iterable
from pathlib import Path
from typing import Self

from regatta_client import Client
from testing.daemon import Certificate, Daemon, free_port
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.members import members


class Replicas:
    """The nodes of one replica set, by ordinal. None is started at first."""

    def __init__(self, directory: Path, certificate: Certificate) -> None:
        pattern = self.pattern = f"127.0.0.1{{}}:{free_port()}"
        self.flag = f"--raft.address-pattern={pattern}"
        self.nodes: list[Daemon] = []
        for ordinal in range(5):
            (directory / str(ordinal)).mkdir()
            flags = self.flag, f"--raft.address={pattern.format(ordinal)}", "--log-level=INFO"
            self.nodes.append(Daemon(directory / str(ordinal), certificate, *flags))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill(*range(len(self.nodes)))

    def create(self, count: int) -> None:
        """Start a new cluster, and wait until it is ready."""
        self.launch(*range(count))
        assert self.command("init", count).stdout == "created the cluster\n"
        self.settled(count)

    def launch(self, *ordinals: int) -> None:
        for ordinal in ordinals:
            self.nodes[ordinal].launch()

    def kill(self, *ordinals: int) -> None:
        for ordinal in ordinals:
            self.nodes[ordinal].kill_9()

    def wipe(self, *ordinals: int) -> None:
        """Kill nodes, and delete their directories."""
        self.kill(*ordinals)
        for ordinal in ordinals:
            for path in self.nodes[ordinal].directory.glob("*/"):
                shutil.rmtree(path)

    def command(self, *words: object) -> subprocess.CompletedProcess[str]:
        """Run `regatta replicas`."""
        line = [sys.executable, "-m", "regatta", "replicas", *map(str, words), self.flag]
        return subprocess.run(line, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)

    def problem(self, ordinal: int) -> str:
        """Return why a node is not ready, or ""."""
        url = f"http://127.0.0.1:{self.nodes[ordinal].rest_port}/readyz"
        try:
            urllib.request.urlopen(url, timeout=TIMEOUT_S).close()
        except urllib.error.HTTPError as error:
            with error:
                return error.read().decode()
        except OSError as error:
            return str(error)
        return ""

    def wait_for_problem(self, ordinal: int, text: str) -> None:
        wait_until(lambda: text in self.problem(ordinal), self.logs)

    def settled(self, count: int) -> list[int]:
        """Wait until the first *count* nodes are ready and the only members; return their ids."""

        def ids() -> list[int]:
            if any(self.problem(ordinal) for ordinal in range(count)):
                return []
            found = members(self.nodes[0]).values()
            is_changing = any(one.unfinished_count or one.role != "voter" for one in found)
            return [] if is_changing or len(found) != count else [one.id for one in found]

        return wait_until(ids, self.logs)

    def client(self, ordinals: Iterable[int]) -> Client:
        addresses = [f"https://localhost:{self.nodes[ordinal].port}" for ordinal in ordinals]
        return Client(addresses, ca=self.nodes[0].certificate.certificate_path, timeout_s=10)

    def logs(self) -> str:
        return "".join(f"== {one}\n{node.stderr[-2500:]}" for one, node in enumerate(self.nodes))
