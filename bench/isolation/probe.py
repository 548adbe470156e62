"""Reads one cached key 1,000 times a second, and reports the latencies.

The requests are pipelined on one connection, and a latency counts from the time at which its
request was due. So a stall counts once for each request that it delays.
"""

import json
import os
import select
import socket
import ssl
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass

TABLE, KEY, VALUE = "probed", "key", "the-probed-value"
REQUEST = f"GET /v1/tables/{TABLE}/keys/{KEY} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode()
INTERVAL_S = 0.001
TIMEOUT_S = 60.0


@dataclass
class Latencies:
    """The latencies of a probe, in ascending order."""

    all_ms: list[float]

    def ms(self, share: float) -> float:
        """Return the latency that a share of the requests does not exceed."""
        return self.all_ms[int(share * (len(self.all_ms) - 1))]


@contextmanager
def probing(*targets: tuple[int, str]) -> Iterator[list[Latencies]]:
    """Probe nodes, given by port and certificate, from a process each during the block.

    The results are filled in afterwards. They omit the time in which the processes start and exit.
    """
    results, processes = [Latencies([]) for _ in targets], []
    with ExitStack() as stack:
        for port, certificate in targets:
            command = [sys.executable, __file__, str(port), certificate]
            process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            processes.append(stack.enter_context(process))
            assert process.stdout is not None
            process.stdout.readline()
        begun_s = time.monotonic()
        try:
            yield results
        finally:
            end_s = time.monotonic()
            outputs = [process.communicate()[0] for process in processes]
    for process, output, result in zip(processes, outputs, results, strict=True):
        if process.returncode:
            raise subprocess.CalledProcessError(process.returncode, process.args)
        first_s, all_ms = json.loads(output)
        first, last = (int((one - first_s) / INTERVAL_S) for one in (begun_s, end_s))
        result.all_ms += sorted(all_ms[first : last + 1] or all_ms[-1:])


def connect(port: int, certificate: str) -> socket.socket:
    """Return a connection to the node, with TLS if there is a certificate."""
    link = socket.create_connection(("127.0.0.1", port), TIMEOUT_S)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if not certificate:
        return link
    context = ssl.create_default_context(cafile=certificate)
    return context.wrap_socket(link, server_hostname="localhost")


class Probe:
    """The requests of one connection."""

    def __init__(self, link: socket.socket) -> None:
        self.link, self.sent_count = link, 0
        self.latencies_ms: list[float] = []
        self._begun_s, self._rest = time.monotonic(), b""

    def due_s(self, number: int) -> float:
        """Return the time at which a request is due."""
        return self._begun_s + number * INTERVAL_S

    def send(self) -> None:
        """Send the next request."""
        self.link.sendall(REQUEST)
        self.sent_count += 1

    def receive(self) -> None:
        """Read responses. Raises ValueError for a wrong one."""
        data, now_s = self.link.recv(1 << 16), time.monotonic()
        *heads, self._rest = (self._rest + data).split(VALUE.encode())
        if not data or not all(head.startswith(b"HTTP/1.1 200 ") for head in heads):
            raise ValueError(f"unexpected response: {data[:200]!r}")
        for _ in heads:
            self.latencies_ms.append((now_s - self.due_s(len(self.latencies_ms))) * 1e3)


def main(port: str, certificate: str) -> None:
    """Send requests until standard input ends, and print the start time and the latencies."""
    with suppress(PermissionError):  # a client on another machine would not wait for a processor
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    probe, ready = Probe(connect(int(port), certificate)), []
    probe.send()
    print(flush=True)
    while sys.stdin not in ready:
        wait_s = max(probe.due_s(probe.sent_count) - time.monotonic(), 0)
        ready = select.select([sys.stdin, probe.link], [], [], wait_s)[0]
        if probe.link in ready:
            probe.receive()
        if time.monotonic() >= probe.due_s(probe.sent_count):
            probe.send()
    while len(probe.latencies_ms) < probe.sent_count:
        probe.receive()
    os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
    print(json.dumps([probe.due_s(0), probe.latencies_ms]))


if __name__ == "__main__":
    main(*sys.argv[1:])
