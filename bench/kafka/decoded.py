"""Measures how fast a node decodes topics, and the latency of reads meanwhile.

    python -m bench.kafka.decoded [--records=1000000] [--cases=avro,protobuf] [--reads=2000]
    python -m bench.kafka.decoded --before=CHECKOUT [--rounds=5]

Each case is a topic of rows with eight columns, about 200 bytes as JSON. The Debezium cases wrap
them in change events with PostgreSQL's `source` block. `raw` stores the JSON topic without
decoding. The registry is a local stand-in, which is asked once for each schema.

The rate per core is the number of records divided by the CPU time of the node and its decoding
process, from the partition assignment until the last record is applied. In a second run, single
keys of an idle table are read at a fixed rate, during the catch-up and after it.

With --before, a node of this checkout and one of another built checkout consume each topic at the
same time on one core, so that changes in the machine's speed affect both alike.
"""

import argparse
import json
import os
import statistics
import sys
import tempfile
import time
from base64 import b64encode
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

import grpc
from confluent_kafka import KafkaException
from google.protobuf.json_format import ParseDict
from google.protobuf.message_factory import GetMessageClass

from bench.kafka import compare, topics
from bench.kafka.compare import Source, WrongResult
from bench.kafka.daemon import CATCH_UP_TIMEOUT_S, TopicDaemon
from bench.kafka.reads import Reads
from regatta.pb.regatta_pb2 import RangeRequest
from testing import processes
from testing.broker import Broker, missing_programs
from testing.daemon import KV, Certificate, other_build
from testing.program import ProgramError
from testing.schema_registry import StandInRegistry
from testing.serializing import avro_record, avro_writer, compiled, frame

CASES = ("raw", "json", "avro", "protobuf", "debezium-json", "debezium-avro")
RATE_GOAL, P99_RATIO_GOAL = 50_000, 2.0
LOOK_S = 0.1
IDLE_TOPIC, IDLE_KEYS = "idle", 10_000

FIRST = topics.key_of(0)  # replaced in each record by its own key, which is as long
ROW = {
    "id": FIRST.decode(),
    "name": "Ada Lovelace",
    "email": "ada.lovelace@example.com",
    "country": "GB",
    "orders": 17,
    "score": 4.75,
    "is_active": True,
    "updated_at": "2024-05-06T07:08:09Z",
}
AVRO_ROW = avro_record(
    "Row",
    **{"id": "string", "name": "string", "email": ["null", "string"], "country": "string"},
    **{"orders": "long", "score": "double", "is_active": "boolean"},
    updated_at={"type": "long", "logicalType": "timestamp-millis"},
)
PROTO = """
    syntax = "proto3";
    import "google/protobuf/timestamp.proto";
    message Row {
      string id = 1; string name = 2; optional string email = 3; string country = 4;
      int64 orders = 5; double score = 6; bool is_active = 7;
      google.protobuf.Timestamp updated_at = 8;
    }
    message Key { string id = 1; }
"""
TIMES = {"ts_ms": 1714979289000, "ts_us": 1714979289000000, "ts_ns": 1714979289000000000}
ORIGIN = {
    **{"version": "3.4.3.Final", "connector": "postgresql", "name": "shop", "snapshot": "false"},
    **{"db": "shop", "sequence": '["24023128","24023128"]', "schema": "public"},
    **{"table": "customers", "txId": 555, "lsn": 24023128, "xmin": None, **TIMES},
}


class Case(NamedTuple):
    """The first record of a topic, and the topic's settings."""

    key: bytes
    value: bytes
    settings: tuple[str, ...]


def event_of(row: object) -> dict[str, object]:
    """Return the change event that creates a row."""
    return {"before": None, "after": row, "source": ORIGIN, "transaction": None, "op": "c", **TIMES}


def avro_case(registry: StandInRegistry, *, is_event: bool) -> tuple[bytes, bytes]:
    """Return a key and a value in Avro."""
    key = avro_writer(registry, avro_record("Key", id="string"))({"id": ROW["id"]})
    row = ROW | {"updated_at": datetime(2024, 5, 6, 7, 8, 9, tzinfo=UTC)}
    if not is_event:
        return key, avro_writer(registry, AVRO_ROW)(row)
    origin = {name: "string" if isinstance(one, str) else "long" for name, one in ORIGIN.items()}
    optional = ("snapshot", "sequence", "ts_us", "ts_ns", "txId", "lsn", "xmin")
    schema = avro_record(
        "Envelope",
        before=["null", AVRO_ROW],
        after=["null", "Row"],
        source=avro_record("Source", **origin | {one: ["null", origin[one]] for one in optional}),
        transaction=["null", avro_record("block", id="string", total_order="long")],
        op="string",
        **{name: ["null", "long"] for name in TIMES},
    )
    return key, avro_writer(registry, schema)(event_of(row))


def protobuf_case(registry: StandInRegistry, directory: Path) -> tuple[bytes, bytes]:
    """Return a key and a value in Protobuf."""
    pool = compiled(directory, {"row.proto": PROTO})
    text = b64encode(pool.FindFileByName("row.proto").serialized_pb).decode()
    head = frame(registry.register("row", {"schema": text, "schemaType": "PROTOBUF"})["id"])
    key, row = (GetMessageClass(pool.FindMessageTypeByName(name))() for name in ("Key", "Row"))
    return (
        head + b"\2\2" + ParseDict({"id": ROW["id"]}, key).SerializeToString(),
        head + b"\0" + ParseDict(ROW, row).SerializeToString(),
    )


def case_of(name: str, registry: StandInRegistry, directory: Path) -> Case:
    """Return one of the CASES, and register its schemas."""
    form = name.removeprefix("debezium-")
    is_event = form != name
    if form == "avro":
        key, value = avro_case(registry, is_event=is_event)
    elif form == "protobuf":
        key, value = protobuf_case(registry, directory)
    else:
        key = FIRST if form == "raw" else json.dumps({"id": ROW["id"]}).encode()
        value = json.dumps(event_of(ROW) if is_event else ROW).encode()
    return Case(key, value, (f"format={form}", f"debezium={is_event}"))


def check(daemon: TopicDaemon, table: str, record_count: int) -> None:
    """Raise WrongResult unless the table has all keys, and the right rows for a sample of them."""
    if (count := daemon.key_count(table)) != record_count:
        raise WrongResult(f"{table}: stored {count:,} keys, expected {record_count:,}")
    with daemon.channel() as channel:
        for key in map(topics.key_of, topics.sample(record_count)):
            [pair] = KV(channel).range(RangeRequest(table=table.encode(), key=key)).kvs
            if json.loads(pair.value) != ROW | {"id": key.decode()}:
                raise WrongResult(f"{table}: stored {pair.value!r} for {key!r}")


def wait_for_keys(daemon: TopicDaemon, table: str, count: int) -> None:
    """Wait for all records; first for the last one, since polling the metrics costs CPU time."""
    request = RangeRequest(table=table.encode(), key=topics.key_of(count - 1))
    deadline_s = time.monotonic() + CATCH_UP_TIMEOUT_S
    with daemon.channel() as channel:
        while time.monotonic() < deadline_s:
            with suppress(grpc.RpcError):  # until the table exists
                if KV(channel).range(request).kvs:
                    return daemon.wait_until_applied(table, count)
            time.sleep(LOOK_S)
    raise WrongResult(f"{table} did not catch up:\n{daemon.stderr[-5000:]}")


def rates(daemon: TopicDaemon, topic: str, record_count: int) -> tuple[float, float]:
    """Return the records per second of CPU time, and per second."""
    with daemon:
        begin_s = daemon.wait_until_assigned(topic)
        begin_cpu_s = processes.tree_cpu_s(daemon.process_id)
        wait_for_keys(daemon, topic, record_count)
        took_s = time.time() - begin_s
        cpu_s = processes.tree_cpu_s(daemon.process_id) - begin_cpu_s
        check(daemon, topic, record_count)
    return record_count / cpu_s, record_count / took_s


def reads(daemon: TopicDaemon, topic: str, given: argparse.Namespace) -> tuple[Reads | None, Reads]:
    """Return the reads during the catch-up, unless that ends first, and those after it."""
    options = argparse.Namespace(records=IDLE_KEYS, reads=given.reads)
    with daemon:
        daemon.wait_until_applied(IDLE_TOPIC, IDLE_KEYS)
        during = compare.read(daemon, IDLE_TOPIC, given.disturbed_seconds, options)
        is_over = daemon.position(topic) == given.records
        wait_for_keys(daemon, topic, given.records)
        time.sleep(compare.SETTLE_S)
        after = compare.read(daemon, IDLE_TOPIC, given.disturbed_seconds, options)
    return None if is_over else during, after


@contextmanager
def new_daemon(
    source: Source, flags: Sequence[str], directory: Path, *consumed: str
) -> Iterator[TopicDaemon]:
    """Yield a daemon that is not started yet, and remove its directories afterwards."""
    with tempfile.TemporaryDirectory(dir=directory) as place:
        daemon = TopicDaemon(Path(place), Certificate.make(Path(place)), source.address, consumed)
        daemon.flags += tuple(flags)
        yield daemon


def fill(
    source: Source, registry: StandInRegistry, name: str, given: argparse.Namespace, directory: Path
) -> tuple[str, list[str]]:
    """Fill the topic of a case. Return its name, and the flags that decode it."""
    case, topic = case_of(name, registry, directory), f"decoded-{name}"

    def with_key(data: bytes) -> Callable[[int], bytes]:
        return lambda number: data.replace(FIRST, topics.key_of(number))

    topics.create(source.address, topic, given.partitions)
    topics.fill(
        source.address, topic, range(given.records), with_key(case.key), with_key(case.value)
    )
    settings = [f"--kafka.topic-setting={topic}.{setting}" for setting in case.settings]
    return topic, [f"--kafka.registry-url={registry.url}", *settings]


def measure(
    source: Source, registry: StandInRegistry, name: str, given: argparse.Namespace, directory: Path
) -> str:
    """Fill the topic of a case, and return its line of results."""
    topic, flags = fill(source, registry, name, given, directory)
    with new_daemon(source, flags, directory, topic) as daemon:
        per_core, per_s = rates(daemon, topic, given.records)
    line = (
        f"{name:<15}{per_core:>12,.0f}{per_s:>12,.0f}  {compare.verdict(per_core >= RATE_GOAL):<12}"
    )
    if not given.reads:
        return line
    with new_daemon(source, flags, directory, IDLE_TOPIC, topic) as daemon:
        during, after = reads(daemon, topic, given)
    if during is None:
        return f"{line}the catch-up ended before the reads: increase --records"
    ratio = during.p99_ms / after.p99_ms
    line += f"{after.p99_ms:>8.2f}{during.p99_ms:>10.2f}{ratio:>7.1f}"
    return f"{line}  {compare.verdict(ratio <= P99_RATIO_GOAL)}"


def measure_both(
    source: Source, registry: StandInRegistry, name: str, given: argparse.Namespace, directory: Path
) -> str:
    """Fill the topic of a case, and return the rates per core of both checkouts."""
    topic, flags = fill(source, registry, name, given, directory)

    def per_core(checkout: Path | None) -> float:
        with new_daemon(source, flags, directory, topic) as daemon:
            daemon.command_prefix = "taskset", "--cpu-list", str(min(os.sched_getaffinity(0)))
            if checkout:
                daemon.executable = other_build(checkout / ".venv/bin/regatta")
            return rates(daemon, topic, given.records)[0]

    with ThreadPoolExecutor(2) as pool:
        pairs = [tuple(pool.map(per_core, [given.before, None])) for _ in range(given.rounds)]
    before, now = map(statistics.median, zip(*pairs, strict=True))
    ratios = [second / first for first, second in pairs]
    spread = f"{min(ratios):.3f} to {max(ratios):.3f}"
    return f"{name:<15}{before:>12,.0f}{now:>12,.0f}{statistics.median(ratios):>8.3f}  {spread}"


def print_heading(given: argparse.Namespace) -> None:
    """Print the titles of the columns."""
    if given.before:
        print(f"Decoding {given.records:,} records. Records per second of CPU time, as medians:")
        print(f"{'before':>27}{'now':>12}{'ratio':>8}  range of {given.rounds} rounds")
        return
    print(f"Decoding {given.records:,} records. Goals: {RATE_GOAL:,} per second of CPU time, and")
    print(f"at most {P99_RATIO_GOAL:g} times the p99 of reads (in ms, when idle and meanwhile).")
    print(f"{'per CPU s':>27}{'per second':>12}{'idle':>22}{'meanwhile':>10}{'ratio':>7}")


def parse_arguments() -> argparse.Namespace:
    """Parse the command line. Options of bench.kafka.compare that don't apply are ignored."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0], allow_abbrev=False)
    parser.add_argument("--records", type=int, default=1_000_000)
    parser.add_argument("--partitions", type=int, default=4)
    parser.add_argument("--cases", type=compare.names(CASES), default=list(CASES))
    parser.add_argument("--reads", type=int, default=2_000, help="reads per second; 0 for none")
    parser.add_argument("--disturbed-seconds", type=float, default=3, help="length of a read run")
    parser.add_argument("--before", type=Path, help="another built checkout to compare with")
    parser.add_argument("--rounds", type=int, default=5, help="runs of each case with --before")
    return parser.parse_known_args()[0]


def main() -> int:
    """Run the benchmark and return the exit code."""
    given = parse_arguments()
    if missing := missing_programs():
        print(f"bench-kafka: a broker needs {missing}", file=sys.stderr)
        return 2
    print_heading(given)
    line_of = measure_both if given.before else measure
    with (
        tempfile.TemporaryDirectory(prefix="regatta-broker-") as name,
        StandInRegistry() as registry,
    ):
        try:
            with Broker(Path(name)) as broker:
                source = Source(broker.address, broker.process_id)
                topics.create(source.address, IDLE_TOPIC, 1)
                topics.fill(source.address, IDLE_TOPIC, range(IDLE_KEYS))
                for case in given.cases:
                    print(line_of(source, registry, case, given, Path(name)), flush=True)
        except (WrongResult, ProgramError, KafkaException) as error:
            print(f"bench-kafka: {error}", file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
