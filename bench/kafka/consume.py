"""Consumes a whole topic in a separate process, without a daemon.

    python -m bench.kafka.consume bare|floor|logged --brokers=ADDRESS --topic=TOPIC \
        --records=COUNT DIRECTORY

bare discards the records. floor commits each poll to a data environment in DIRECTORY. logged first
commits and fully syncs each poll to a log environment, as the same command that the daemon would
log. Everything runs in one thread. Prints a Result as JSON.
"""

import argparse
import json
import os
import time
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Message, TopicPartition

from bench.checkpoints import checkpointing
from bench.kafka import topics
from bench.kafka.floor import load_floor
from regatta.kafka._topic_batch import Cursor, encode
from regatta.kafka.client import client_properties
from regatta.kafka.consuming.batcher import batch_bytes_max
from regatta.kafka.consuming.flows import poll_s
from regatta.kafka.polling import records_max
from regatta.storage._env import Environment, sync_counts
from testing import processes

CONTENDERS = ("bare", "floor", "logged")
STAND_STILL_S = 30.0
PARTITIONS_MAX = 64
BROKER_TIMEOUT_S = 10.0


@dataclass(frozen=True)
class Result:
    """The cost of consuming a topic, from the partition assignment to the last record."""

    record_count: int
    took_s: float
    cpu_s: float
    peak_bytes: int
    own_bytes: int  # resident memory at the end, excluding file-backed pages
    data_bytes: int  # size of the data file
    sync_count: int
    key_count: int  # 0 if nothing is stored
    digest: str


class Clock:
    """Records the time and the CPU time at which the partitions are assigned."""

    def __init__(self) -> None:
        self.begin_s = self.begin_cpu_s = self.end_s = self.end_cpu_s = 0.0

    def on_assign(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        """Read every partition from its beginning."""
        for partition in partitions:
            partition.offset = OFFSET_BEGINNING
        consumer.assign(partitions)
        self.begin_s, self.begin_cpu_s = time.monotonic(), processes.cpu_s(os.getpid())


def properties(address: str, group_id: str) -> dict[str, Any]:
    """Return the Kafka client properties that the daemon uses."""
    return dict(client_properties([address], group_id, BROKER_TIMEOUT_S, None, {}))


def consume(
    address: str,
    topic: str,
    record_count: int,
    write: Callable[[list[Message]], int],
    clock: Clock,
) -> None:
    """Poll like the daemon until all records have been passed to *write*."""
    consumer = Consumer(properties(address, f"bench-{os.getpid()}"))
    consumer.subscribe([topic], on_assign=clock.on_assign)
    done, deadline_s = 0, time.monotonic() + STAND_STILL_S
    try:
        while done < record_count:
            first = consumer.poll(poll_s)
            if first is not None:
                done += write([first, *consumer.consume(records_max - 1, 0)])
                deadline_s = time.monotonic() + STAND_STILL_S
            elif time.monotonic() > deadline_s:
                raise TimeoutError(f"received only {done:,} of {record_count:,} records")
    finally:
        clock.end_s, clock.end_cpu_s = time.monotonic(), processes.cpu_s(os.getpid())
        consumer.close()


def throw_away(messages: list[Message]) -> int:
    """Discard a poll's messages; return how many of them are records."""
    return sum(message.error() is None for message in messages)


class Logging:
    """Writes each batch to the log before writing it to the data environment."""

    def __init__(self, floor: Any, topic: str) -> None:
        self._floor = floor
        cursors = {partition: Cursor(topic, partition) for partition in range(PARTITIONS_MAX)}
        self._cursors = {topic: cursors}

    def write(self, messages: list[Message]) -> int:
        """Commit one poll's messages to both environments."""
        for batch in encode(messages, self._cursors, batch_bytes_max).batches:
            self._floor.write_log(batch.command)
        count: int = self._floor.write(messages)
        return count


def run(contender: str, address: str, topic: str, record_count: int, directory: Path) -> Result:
    """Consume the whole topic; return the cost and a digest of the stored data."""
    data = Environment(directory / "data", checkpointed=True)
    log = Environment(directory / "log") if contender == "logged" else None
    floor = load_floor().Floor(data, log)
    write = {"bare": throw_away, "floor": floor.write, "logged": Logging(floor, topic).write}
    clock = Clock()
    sync_count, _ = sync_counts()
    try:
        with nullcontext() if contender == "bare" else checkpointing(data):
            consume(address, topic, record_count, write[contender], clock)
        return Result(
            record_count=record_count,
            took_s=clock.end_s - clock.begin_s,
            cpu_s=clock.end_cpu_s - clock.begin_cpu_s,
            peak_bytes=processes.peak_bytes(os.getpid()),
            own_bytes=processes.own_bytes(os.getpid()),
            data_bytes=os.stat(directory / "data" / "data.mdb").st_size,
            sync_count=sync_counts()[0] - sync_count,
            key_count=floor.key_count,
            digest="" if contender == "bare" else topics.digest(record_count, floor.read),
        )
    finally:
        data.close()
        if log is not None:
            log.close()


def main() -> None:
    """Parse the command line and consume the topic."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("contender", choices=CONTENDERS)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--brokers", required=True)
    parser.add_argument("--topic", required=True)
    parser.add_argument("--records", type=int, required=True)
    given = parser.parse_args()
    for name in ("data", "log"):
        (given.directory / name).mkdir(parents=True)
    try:
        result = run(given.contender, given.brokers, given.topic, given.records, given.directory)
    except (KafkaException, OSError) as error:
        raise SystemExit(f"consume: {error}") from None
    print(json.dumps(asdict(result)))


if __name__ == "__main__":
    main()
