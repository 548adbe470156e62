"""A daemon with reader processes, and helpers to find the process that owns a connection."""

import os
import re
import time
from collections.abc import Callable
from pathlib import Path

from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.integration.daemon.raw_http2 import H2


class Node(Daemon):
    """The daemon, with its processes by their ids."""

    @property
    def worker_pids(self) -> list[int]:
        """The ids of the running reader processes, in no particular order."""
        return [
            int(entry.name)
            for entry in Path("/proc").iterdir()
            if entry.name.isdigit() and is_worker_of(entry, self.process_id)
        ]

    def wait_for_workers(self, count: int, other_than: tuple[int, ...] = ()) -> list[int]:
        """Wait for *count* serving processes that are not in *other_than*; return their ids."""
        found: list[int] = []

        def all_serve() -> bool:
            found[:] = [pid for pid in self.worker_pids if pid not in other_than]
            return len(found) == count and all(map(self._is_listening, found))

        wait_until(all_serve, lambda: f"{count} workers did not start:\n{self.stderr}")
        return found

    def _is_listening(self, pid: int) -> bool:
        # A process opens the data before it accepts connections.
        try:
            maps = Path(f"/proc/{pid}/maps").read_text()
            status = Path(f"/proc/{pid}/status").read_text()
        except OSError:
            return False
        catches = re.search(r"SigCgt:\s*([0-9a-f]+)", status)
        return "data.mdb" in maps and catches is not None and bool(int(catches[1], 16) & 1 << 14)

    def process_of(self, client_port: int) -> int:
        """Return the id of the process that has accepted the connection from that port."""
        server = f"0100007F:{self.port:04X}"
        client = f"0100007F:{client_port:04X}"
        for line in Path("/proc/net/tcp").read_text().splitlines()[1:]:
            fields = line.split()
            if (fields[1], fields[2]) == (server, client):
                link = f"socket:[{fields[9]}]"
                for pid in (self.process_id, *self.worker_pids):
                    if link in links_of(pid):
                        return pid
        raise AssertionError(f"no process owns the connection from port {client_port}")

    def connections(self) -> dict[int, H2]:
        """Return a connection to the node and to each of its processes, by their ids."""
        wanted = {self.process_id, *self.worker_pids}
        found: dict[int, H2] = {}
        for _ in range(500):
            made = H2(self)
            pid = self.process_of(made.socket.getsockname()[1])
            if pid in found:
                made.socket.close()
            else:
                found[pid] = made
            if found.keys() >= wanted:
                return found
        raise AssertionError(f"of {wanted} only {set(found)} accept connections")


def links_of(pid: int) -> set[str]:
    """Return the targets of a process's open file descriptors."""
    found = set()
    for entry in Path(f"/proc/{pid}/fd").iterdir():
        try:
            found.add(os.readlink(entry))
        except OSError:
            continue
    return found


def is_worker_of(entry: Path, node: int) -> bool:
    """Return whether a directory in /proc belongs to a reader process of *node*."""
    try:
        command = (entry / "cmdline").read_bytes()
        parent = (entry / "stat").read_text().rpartition(")")[2].split()[1]
    except OSError:
        return False
    return b"regatta.node.reader.process" in command and int(parent) == node


def end_all_processes(node: Node, end: Callable[[Node], object]) -> float:
    """Stop or kill a node with *end*; return the time until its reader processes have exited."""
    pids = node.worker_pids
    begun_s = time.monotonic()
    assert end(node) in (None, 0)
    wait_until(lambda: not any(Path(f"/proc/{pid}").exists() for pid in pids), "the readers' exit")
    return time.monotonic() - begun_s
