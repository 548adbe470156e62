"""Compares the CPU time per request of several checkouts, to within 1 % even on a noisy machine.

    python -m bench.load.checkouts ../before . [--streams=32] [--puts] [--access] [--rounds=300]

The first checkout is the baseline. All must be built (`make build`), and their servers share one
core. This client runs on another core and sends batches of --streams requests to each server in
turn, for 0.1 s at a time. Two starts of the same build differ by up to 2 %, so each checkout is
started --starts times. With --access, each request carries a token, which all checkouts except the
first check against an ACL file with 100 subjects.
"""

import argparse
import json
import os
import random
import socket
import ssl
import tempfile
import time
from contextlib import ExitStack
from hashlib import sha256
from pathlib import Path
from statistics import median

import ngh2

from regatta.pb.regatta_pb2 import PutRequest, RangeRequest
from testing import processes
from testing.daemon import Certificate, Daemon
from testing.h2peer import frame, request_headers
from testing.program import ProgramError

TABLE, KEY = b"checkouts", b"key"
PUT_HEADERS = request_headers(b"/regatta.v1.KV/Put")
PUT = frame(PutRequest(table=TABLE, key=KEY, value=bytes(100)).SerializeToString())
RANGE_HEADERS = request_headers(b"/regatta.v1.KV/Range")
RANGE = frame(RangeRequest(table=TABLE, key=KEY).SerializeToString())
TOKEN = sha256(b"a client's").hexdigest()  # of a realistic length
SUBJECTS = 100
BURST_S = 0.1
SERVERS_CORE, CLIENT_CORE = 0, 1


class Checkout(Daemon):
    """The daemon of a checkout, with a client."""

    def __init__(self, root: Path, directory: Path, certificate: Certificate) -> None:
        """*root* is the directory of the built checkout."""
        super().__init__(directory, certificate)
        self.root = root
        self.command_prefix = ("taskset", "--cpu-list", str(SERVERS_CORE))
        self.costs_us: list[float] = []  # CPU time per request, for each burst
        self._client = ngh2.Connection(ngh2.Role.CLIENT)
        self.metadata: list[tuple[bytes, bytes]] = []  # sent with each request

    def command(self) -> list[str]:
        """Return the daemon's command line."""
        return [str(self.root.resolve() / ".venv/bin/regatta"), *super().command()[3:]]

    def connect(self) -> None:
        """Open the connection, and store the key that is read later."""
        context = ssl.create_default_context(cafile=str(self.certificate.certificate_path))
        context.set_alpn_protocols(["h2"])
        plain = socket.create_connection(("127.0.0.1", self.port))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket = context.wrap_socket(plain, server_hostname="localhost")
        self._client.initiate_connection({4: 1 << 20})
        self.call(1, puts=True)

    def call(self, count: int, *, puts: bool) -> None:
        """Send *count* requests at once and wait for the responses. Raises ProgramError."""
        for _ in range(count):
            headers = PUT_HEADERS if puts else RANGE_HEADERS
            stream = self._client.send_request([*headers, *self.metadata])
            self._client.send_data(stream, PUT if puts else RANGE, end_stream=True)
        self._socket.sendall(self._client.data_to_send())
        while count:
            if not (data := self._socket.recv(1 << 17)):
                raise ProgramError("connection closed")
            self._client.receive_data(data)
            for event in self._client.events():
                if type(event) is ngh2.TrailersReceived:
                    if event.headers[0] != (b"grpc-status", b"0"):
                        raise ProgramError(f"request failed: {event.headers}")
                    count -= 1

    def burst(self, streams: int, *, puts: bool) -> None:
        """Send requests for BURST_S, and record the daemon's CPU time per request."""
        self.call(streams, puts=puts)  # warm the CPU caches
        calls, end_s = 0, time.monotonic() + BURST_S
        before_s = processes.tree_cpu_s(self.process_id)
        while time.monotonic() < end_s:
            self.call(streams, puts=puts)
            calls += streams
        self.costs_us.append((processes.tree_cpu_s(self.process_id) - before_s) / calls * 1e6)


def write_access(path: Path) -> Path:
    """Write an ACL file with many subjects, one of which has TOKEN."""
    tokens = [TOKEN, *map(str, range(1, SUBJECTS))]
    grants = [{"rights": ["read", "write"], "table-prefix": "che", "key-prefix": "k"}]
    subjects = {
        f"subject {number}": {
            "token-sha256": sha256(token.encode()).hexdigest(),
            "grants": [{"rights": "read", "table": f"table {number}"}, *grants],
        }
        for number, token in enumerate(tokens)
    }
    path.write_text(json.dumps(subjects))  # JSON is valid YAML
    return path


def compare(given: argparse.Namespace, directory: Path) -> list[list[float]]:
    """Start all checkouts once, and return the costs of each."""
    certificate = Certificate.make(directory)
    with ExitStack() as stack:
        checkouts = []
        for number, root in enumerate(given.checkouts):
            place = directory / str(number)
            place.mkdir()
            checkouts.append(Checkout(root, place, certificate))
            if given.access:
                checkouts[-1].metadata = [(b"authorization", b"Bearer " + TOKEN.encode())]
            if given.access and number:
                file = write_access(place / "access.yaml")
                checkouts[-1].flags = (f"--api.access-filename={file}",)
        for checkout in random.sample(checkouts, len(checkouts)):
            stack.enter_context(checkout)
            checkout.connect()
        for _ in range(given.rounds):
            for checkout in random.sample(checkouts, len(checkouts)):
                checkout.burst(given.streams, puts=given.puts)
        return [checkout.costs_us for checkout in checkouts]


def main() -> None:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("checkouts", type=Path, nargs="+", help="directories of built checkouts")
    parser.add_argument("--streams", type=int, default=1, help="requests to send at once")
    parser.add_argument("--puts", action="store_true", help="send Puts instead of reads")
    parser.add_argument("--access", action="store_true", help="send a token with each request")
    parser.add_argument("--rounds", type=int, default=100, help="bursts per checkout and start")
    parser.add_argument("--starts", type=int, default=4)
    given = parser.parse_args()
    os.sched_setaffinity(0, {CLIENT_CORE})
    costs_us: list[list[float]] = [[] for _ in given.checkouts]
    for _ in range(given.starts):
        with tempfile.TemporaryDirectory(prefix="regatta-checkouts-") as name:
            for all_costs, found in zip(costs_us, compare(given, Path(name)), strict=True):
                all_costs.extend(found)
    for root, found in zip(given.checkouts, costs_us, strict=True):
        ratio = median(one / other for one, other in zip(found, costs_us[0], strict=True))
        print(f"{median(found):8.2f} us per request, {ratio - 1:+7.1%}  {root}")


if __name__ == "__main__":
    main()
