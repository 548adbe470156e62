"""A well-behaved client: one request at a time, at a fixed rate, until its input ends.

python -m tests.faults.siege.client KIND PORT CERTIFICATE RATE

It prints a Report as JSON. Latency is measured from the time at which a request is sent.
"""

import json
import select
import sys
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from pathlib import Path

from regatta.pb.regatta_pb2 import PutRequest, RangeRequest, RangeResponse
from testing.hostile_http2 import Connection, Endpoint
from testing.http2_frames import WINDOW_MAX
from testing.misbehaviours import PUT, RANGE

TABLE, KEYS = b"kept", 1000
READ_KEY, READ_VALUE = b"read", b"what is read"


@dataclass
class Report:
    """The results of all requests. *stored* has the last acknowledged number of each key."""

    count: int = 0
    failed: int = 0
    wrong: int = 0
    p50_ms: float = 0.0
    p99_ms: float = 0.0
    longest_ms: float = 0.0
    stored: dict[str, int] = field(default_factory=dict)


class Client:
    """One connection, which is reopened when it is lost."""

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint = endpoint
        self.connection: Connection | None = None
        self.report = Report()
        self.latencies_s: list[float] = []

    def ask(self, path: bytes, request: bytes) -> bytes | None:
        """Return the response message, or None if the call failed."""
        try:
            self.connection = self.connection or Connection(self.endpoint, WINDOW_MAX)
            return self.connection.unary(path, request) or None
        except OSError:
            self.leave()
            return None

    def leave(self) -> None:
        if self.connection is not None:
            self.connection.socket.close()
        self.connection = None

    def read(self, number: int) -> bool:
        request = RangeRequest(table=TABLE, key=READ_KEY)
        response = self.ask(RANGE, request.SerializeToString())
        if response is not None:
            kvs = RangeResponse.FromString(response).kvs
            self.report.wrong += [kv.value for kv in kvs] != [READ_VALUE]
        return response is not None

    def write(self, number: int) -> bool:
        key = b"%d" % (number % KEYS)
        request = PutRequest(table=TABLE, key=key, value=b"%d" % number)
        response = self.ask(PUT, request.SerializeToString())
        if response is not None:
            self.report.stored[key.decode()] = number
        return response is not None

    def run(self, work: Callable[[int], bool], rate: float) -> Report:
        """Call *work* with 1, 2, ..., *rate* times per second, until standard input ends."""
        begun_s = time.monotonic()
        number = 0
        while not select.select(
            [sys.stdin], [], [], max(begun_s + number / rate - time.monotonic(), 0)
        )[0]:
            number += 1
            sent_s = time.monotonic()
            self.report.failed += not work(number)
            self.latencies_s.append(time.monotonic() - sent_s)
        self.leave()
        return self.summed_up()

    def summed_up(self) -> Report:
        found, count = sorted(self.latencies_s), len(self.latencies_s)
        report = self.report
        report.count = count
        report.p50_ms, report.p99_ms, report.longest_ms = (
            round(1000 * found[min(int(share * count), count - 1)], 2) for share in (0.5, 0.99, 1)
        )
        return report


def main() -> int:
    """Run the command."""
    kind, port, certificate, rate = sys.argv[1:]
    client = Client(Endpoint(int(port), Path(certificate)))
    report = client.run({"read": client.read, "write": client.write}[kind], float(rate))
    print(json.dumps(asdict(report)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
