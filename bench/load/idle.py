"""Measures the cost of idle connections: memory per connection, and the daemon's wake-ups.

    python -m bench.load.idle [--connections=10000] [--reads=1] [--seconds=60] [--flag=...]

Every connection uses TLS and HTTP/2, and sends --reads requests before it goes idle. Wake-ups are
the voluntary context switches of all of the daemon's threads. If `strace` is installed, system
calls are counted as well.
"""

import argparse
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import ngh2

from bench.load.pairs import TABLE
from regatta.pb.regatta_pb2 import PutRequest, RangeRequest
from testing import processes
from testing.daemon import KV, Certificate, Daemon
from testing.h2peer import frame, request_headers
from testing.program import ProgramError

QUIET_S = 5.0  # pause between the last request and the measurement
HEADERS = request_headers(b"/regatta.v1.KV/Range")


def connect(port: int, context: ssl.SSLContext, read_count: int) -> ssl.SSLSocket:
    """Return a connection that has made *read_count* reads; raise ProgramError if it closes."""
    plain = socket.create_connection(("127.0.0.1", port))
    made = context.wrap_socket(plain, server_hostname="localhost")
    client = ngh2.Connection(ngh2.Role.CLIENT)
    client.initiate_connection({})
    body = RangeRequest(table=TABLE, key=b"key").SerializeToString()
    made.sendall(client.data_to_send())
    client.receive_data(made.recv(65536))
    for _ in range(read_count):
        stream = client.send_request(HEADERS)
        client.send_data(stream, frame(body), end_stream=True)
        made.sendall(client.data_to_send())
        while not any(type(event) is ngh2.TrailersReceived for event in client.events()):
            if not (data := made.recv(65536)):
                raise ProgramError("connection closed")
            client.receive_data(data)
    if rest := client.data_to_send():
        made.sendall(rest)
    return made


def count_calls(process_id: int, seconds: float) -> str:
    """Return strace's summary of the system calls during the next *seconds*."""
    with tempfile.NamedTemporaryFile("r") as table:
        tracer = subprocess.Popen(
            ["strace", "-f", "-c", "-o", table.name, "-p", str(process_id)],
            stderr=subprocess.DEVNULL,
        )
        time.sleep(seconds)
        tracer.send_signal(signal.SIGINT)
        tracer.wait()
        return table.read()


def measure(daemon: Daemon, given: argparse.Namespace, stack: ExitStack) -> None:
    """Open the connections, leave them idle, and print the cost."""
    with daemon.channel() as channel:
        KV(channel).put(PutRequest(table=TABLE, key=b"key", value=b"v" * 100))
    context = ssl.create_default_context(cafile=str(daemon.certificate.certificate_path))
    context.set_alpn_protocols(["h2"])
    connect(daemon.port, context, 1).close()
    time.sleep(1)
    before = processes.own_bytes(daemon.process_id)
    for _ in range(given.connections):
        stack.enter_context(connect(daemon.port, context, given.reads))
    time.sleep(QUIET_S)
    grown = processes.own_bytes(daemon.process_id) - before
    if given.connections:
        print(
            f"{given.connections:,} idle TLS connections, {given.reads} reads each: "
            f"{grown / given.connections / 1024:.1f} KiB each, "
            f"{processes.own_bytes(daemon.process_id) / 2**20:.0f} MiB in total",
            flush=True,
        )
    sleeps = processes.voluntary_switches(daemon.process_id)
    cpu_s = processes.tree_cpu_s(daemon.process_id)
    time.sleep(given.seconds)
    sleeps = processes.voluntary_switches(daemon.process_id) - sleeps
    cpu_ms = (processes.tree_cpu_s(daemon.process_id) - cpu_s) * 1e3
    print(f"{sleeps} wake-ups and {cpu_ms:.2f} ms of CPU in {given.seconds:g} s", flush=True)
    if shutil.which("strace"):
        print(f"strace, {given.seconds:g} s:")
        print(count_calls(daemon.process_id, given.seconds) or "no system calls")
    with daemon.channel() as channel:
        found = KV(channel).range(RangeRequest(table=TABLE, key=b"key"))
    if found.count != 1:
        raise ProgramError("the key has disappeared")


def main() -> None:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--connections", type=int, default=10_000)
    parser.add_argument("--reads", type=int, default=1, help="reads per connection")
    parser.add_argument("--seconds", type=float, default=60.0, help="idle time to measure")
    parser.add_argument("--flag", action="append", default=[], help="a flag for the daemon")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="regatta-idle-") as name, ExitStack() as stack:
        directory = Path(name)
        daemon = Daemon(directory, Certificate.make(directory), *given.flag)
        stack.enter_context(daemon)
        measure(daemon, given, stack)


if __name__ == "__main__":
    main()
