"""Sends load to a server with nghttp2's h2load, which repeats a single request body.

h2load counts a response with any gRPC status as a success. The responses are therefore checked by
size: their total must equal that of the same number of correct responses.
"""

import math
import re
import resource
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.load import pairs
from bench.load.drive import Result, result_of
from bench.load.pairs import Family
from bench.load.servers import Target
from regatta.pb.regatta_pb2 import RangeRequest
from testing import processes
from testing.h2peer import frame
from testing.program import ProgramError

PATH = "/regatta.v1.KV/Range"
GRPC_OPTIONS = ("-H", "content-type: application/grpc", "-H", "te: trailers")
TIMEOUT_S = 600.0
COUNTS = re.compile(r"requests: .* (\d+) done, (\d+) succeeded")
DATA = re.compile(r"\((\d+)\) data$", re.MULTILINE)
FINISHED = re.compile(r"finished in ([\d.]+)(us|ms|s),")
TIMES = re.compile(r"time for request: +\S+ +([\d.]+)(us|ms|s) +([\d.]+)(us|ms|s)")
SECONDS = {"us": 1e-6, "ms": 1e-3, "s": 1.0}


@dataclass(frozen=True)
class Load:
    """A request to repeat, and what to expect of the responses."""

    path: str
    body: bytes | None  # None: GET
    options: Sequence[str]  # of h2load
    response_bytes: int  # of the body, including the prefix of a gRPC message
    expected_output: Sequence[str] = ()  # text that h2load must print, such as the cipher


@dataclass(frozen=True)
class Report:
    """The statistics that h2load prints, with the client attributes that `drive.result_of` uses."""

    responded: int
    failed_count: int
    response_bytes: int
    took_s: float
    latency_mean_s: float
    latency_max_s: float

    @classmethod
    def read(cls, text: str) -> "Report":
        """Parse h2load's output; raise ProgramError if that fails."""
        found = [pattern.search(text) for pattern in (COUNTS, DATA, FINISHED, TIMES)]
        if None in found:
            raise ProgramError(f"cannot parse the output of h2load:\n{text}")
        counts, data, finished, times = (match.groups() for match in found if match)
        return cls(
            responded=int(counts[0]),
            failed_count=int(counts[0]) - int(counts[1]),
            response_bytes=int(data[0]),
            took_s=float(finished[0]) * SECONDS[finished[1]],
            latency_mean_s=float(times[2]) * SECONDS[times[3]],
            latency_max_s=float(times[0]) * SECONDS[times[1]],
        )

    def latency_s(self, share: float) -> float:
        """Return NaN, because h2load does not report percentiles."""
        return math.nan

    def is_right(self, message_bytes: int, under_way: int) -> bool:
        """Return whether all responses had *message_bytes*; *under_way* may be incomplete."""
        more_bytes = self.response_bytes - self.responded * message_bytes
        return not self.failed_count and 0 <= more_bytes <= under_way * message_bytes


def is_installed() -> bool:
    """Return whether h2load is installed."""
    return shutil.which("h2load") is not None


def drive(
    target: Target, family: Family, shape: str, seconds: float, cpus: str, message_bytes: int
) -> Result:
    """Read one key of *family* repeatedly for *seconds*.

    *message_bytes* is the size of a correct response, including its prefix. Raises ProgramError if
    the responses had a different size. The CPU times include connection setup.
    """
    load = Load(PATH, request_for(family), GRPC_OPTIONS, message_bytes)
    return measure(target, load, shape, f"--duration={seconds * 1000:.0f}ms", cpus)


def measure(target: Target, load: Load, shape: str, limit: str, cpus: str) -> Result:
    """Send *load* until *limit*, which is h2load's option --duration or --requests.

    Raises ProgramError if the responses are not as expected.
    """
    process = target.process_id
    connections, streams = map(int, shape.split("x"))
    server_s = None if process is None else processes.tree_cpu_s(process)
    own_s = children_cpu_s()
    text = run(target, load, connections, streams, limit, cpus)
    own_s = children_cpu_s() - own_s
    if process is not None and server_s is not None:
        server_s = processes.tree_cpu_s(process) - server_s
    report = checked(text, target, load, connections * streams)
    return result_of(report, report.took_s, own_s, server_s, process)


def checked(text: str, target: Target, load: Load, in_flight: int) -> Report:
    """Parse h2load's output. Raises ProgramError if the responses are not as expected."""
    report = Report.read(text)
    if not report.responded or not report.is_right(load.response_bytes, in_flight):
        raise ProgramError(
            f"{target.name}: expected responses of {load.response_bytes} bytes:\n{text}"
        )
    for expected in load.expected_output:
        if expected not in text:
            raise ProgramError(f"{target.name}: expected {expected!r} from h2load:\n{text}")
    return report


def request_for(family: Family) -> bytes:
    """Return the gRPC message that reads the middle key of *family*."""
    (number,) = pairs.numbers("one", family.pair_count)
    return frame(RangeRequest(table=pairs.TABLE, key=family.key(number)).SerializeToString())


@contextmanager
def command_for(
    target: Target, load: Load, connections: int, streams: int, limit: str, cpus: str
) -> Iterator[list[str]]:
    """Yield h2load's command line, while the file with the body exists."""
    with tempfile.NamedTemporaryFile() as body:
        Path(body.name).write_bytes(load.body or b"")
        yield [
            *("taskset", "--cpu-list", cpus, "h2load", limit),
            *(f"--clients={connections}", f"--max-concurrent-streams={streams}"),
            *load.options,
            *(() if load.body is None else (f"--data={body.name}",)),
            target.url + load.path,
        ]


def run(target: Target, load: Load, connections: int, streams: int, limit: str, cpus: str) -> str:
    """Run h2load and return its output."""
    with command_for(target, load, connections, streams, limit, cpus) as command:
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S)
    if done.returncode != 0:
        raise ProgramError(f"{target.name}: h2load: {done.stdout[-300:]}{done.stderr[-300:]}")
    return done.stdout


def children_cpu_s() -> float:
    """Return the CPU time of all child processes that have exited."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime
