"""Runs a daemon that catches up with topics, and measures the cost."""

import re
import sys
import time
import urllib.request
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from bench.kafka import topics
from bench.kafka.consume import Result
from regatta.pb.regatta_pb2 import RangeRequest
from testing import processes
from testing.daemon import KV, Certificate, Daemon
from testing.program import ProgramError

ASSIGN_TIMEOUT_S = 60.0
CATCH_UP_TIMEOUT_S = 300.0
CALL_TIMEOUT_S = 60.0
# Reading the metrics costs the daemon a few milliseconds, so poll less often far from the end.
LOOK_S_MIN, LOOK_S_MAX = 0.02, 1.0
ASSIGNED = r"^(\S+)\t.*\ttopic {topic}: reading partitions "


@dataclass(frozen=True)
class Daemons(Result):
    """A daemon's result, with the CPU time of its threads by name."""

    threads_s: dict[str, float]


class TopicDaemon(Daemon):
    """A daemon that consumes topics, with thread names that are visible to the OS."""

    def __init__(
        self, directory: Path, certificate: Certificate, address: str, consumed: Sequence[str]
    ) -> None:
        """Consume the topics *consumed* from the broker at *address*, in a new consumer group."""
        super().__init__(directory, certificate)
        self.executable = sys.executable, "-m", "bench.kafka.named"
        self.consume(address, consumed)

    def consume(self, address: str, consumed: Sequence[str]) -> None:
        """Set the topics to consume from the next start."""
        self.flags = (
            f"--kafka.brokers={address}",
            f"--kafka.group-id=bench-{time.time_ns()}",
            f"--kafka.topics={','.join(consumed)}",
            "--log-level=INFO",
        )

    def metric(self, name: str) -> dict[str, float]:
        """Return the values of a metric, keyed by their label strings."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self.rest_port}/metrics") as response:
            text = response.read().decode()
        found = re.findall(rf"^{name}(\{{.*?\}})? (\S+)$", text, re.M)
        return {labels: float(value) for labels, value in found}

    def position(self, topic: str) -> int:
        """Return the number of a topic's records that are applied, summed over all partitions."""
        stored = self.metric("regatta_kafka_position")
        return int(sum(value for labels, value in stored.items() if f'topic="{topic}"' in labels))

    def wait_until_assigned(self, topic: str) -> float:
        """Wait for the topic's partitions to be assigned; return the Unix time of the event."""
        deadline_s = time.monotonic() + ASSIGN_TIMEOUT_S
        pattern = re.compile(ASSIGNED.format(topic=re.escape(topic)), re.M)
        while time.monotonic() < deadline_s:
            if found := pattern.findall(self.stderr):
                return datetime.strptime(found[-1], "%Y-%m-%dT%H:%M:%S.%f%z").timestamp()
            time.sleep(0.01)
        raise ProgramError(f"no partition of {topic} was assigned in time:\n{self.stderr[-5000:]}")

    def wait_until_applied(self, topic: str, record_count: int) -> None:
        """Wait until all records are applied."""
        begin_s = time.monotonic()
        while (done := self.position(topic)) < record_count:
            elapsed_s = time.monotonic() - begin_s
            if elapsed_s > CATCH_UP_TIMEOUT_S:
                raise ProgramError(f"{done:,} of {record_count:,} applied:\n{self.stderr[-5000:]}")
            left_s = elapsed_s * (record_count - done) / max(done, 1)
            time.sleep(min(max(left_s / 2, LOOK_S_MIN), LOOK_S_MAX) if done else LOOK_S_MIN)

    def key_count(self, table: str) -> int:
        """Return how many keys a table holds."""
        with self.channel() as channel:
            request = RangeRequest(
                table=table.encode(), key=b"\0", range_end=b"\0", count_only=True
            )
            count: int = KV(channel).range(request, timeout=CALL_TIMEOUT_S).count
        return count

    def digest(self, table: str, record_count: int) -> str:
        """Return the digest of a table's sample."""
        with self.channel() as channel:
            call = KV(channel).range

            def read(key: bytes) -> bytes | None:
                request = RangeRequest(table=table.encode(), key=key)
                response = call(request, timeout=CALL_TIMEOUT_S)
                return response.kvs[0].value if response.kvs else None

            return topics.digest(record_count, read)

    def threads_s(self) -> dict[str, float]:
        """Return the CPU time of the daemon's threads, summed by thread name."""
        found: dict[str, float] = {}
        for (thread, name), used_s in processes.thread_cpu_s(self.process_id).items():
            shown = "main" if thread == self.process_id else name
            found[shown] = found.get(shown, 0.0) + used_s
        return found


def catch_up(
    directory: Path, certificate: Certificate, address: str, topic: str, record_count: int
) -> Daemons:
    """Start a daemon on empty directories, and measure it while it consumes the whole topic."""
    with TopicDaemon(directory, certificate, address, [topic]) as daemon:
        begin_s = daemon.wait_until_assigned(topic)
        begin_cpu_s, begin_threads_s = daemon.cpu_time_s(), daemon.threads_s()
        daemon.wait_until_applied(topic, record_count)
        took_s = time.time() - begin_s
        cpu_s, threads_s = daemon.cpu_time_s() - begin_cpu_s, daemon.threads_s()
        (data,) = daemon.directory.glob("state-machine*/**/data.mdb")
        return Daemons(
            record_count=record_count,
            took_s=took_s,
            cpu_s=cpu_s,
            peak_bytes=processes.peak_bytes(daemon.process_id),
            own_bytes=processes.own_bytes(daemon.process_id),
            data_bytes=data.stat().st_size,
            sync_count=int(sum(daemon.metric("regatta_store_sync_seconds_count").values())),
            key_count=daemon.key_count(topic),
            digest=daemon.digest(topic, record_count),
            threads_s={
                name: used_s - begin_threads_s.get(name, 0.0) for name, used_s in threads_s.items()
            },
        )
