"""Small-scale tests that the Kafka catch-up benchmark measures what it claims to."""

import argparse
import sys
from pathlib import Path

import pytest

from bench.kafka import compare, consume, decoded, topics
from bench.kafka.daemon import Daemons, TopicDaemon
from testing.broker import Broker
from testing.daemon import Certificate
from testing.schema_registry import StandInRegistry

pytestmark = pytest.mark.long

RECORDS = 20_000
READS_PER_S = 500


@pytest.fixture
def given() -> argparse.Namespace:
    return argparse.Namespace(records=RECORDS, partitions=4, reads=READS_PER_S)


@pytest.fixture
def source(broker: Broker) -> compare.Source:
    return compare.Source(broker.address, broker.process_id)


@pytest.mark.parametrize("contender", compare.CONTENDERS)
def test_each_contender_consumes_whole_topic_and_stores_expected_keys(
    contender: str,
    source: compare.Source,
    given: argparse.Namespace,
    certificate: Certificate,
) -> None:
    topic = compare.fill(source, "random", given)
    result, _ = compare.run(contender, source, topic, RECORDS, certificate)
    assert result.record_count == RECORDS
    assert result.took_s > 0
    assert result.key_count == (0 if contender == "bare" else RECORDS)
    assert (result.sync_count == 0) == (contender == "bare")
    if isinstance(result, Daemons):
        assert {"main", "kafka", "log", "data"} <= result.threads_s.keys()
    compare.Runs([result], [0.0]).row(contender)


def test_floor_checkpoints_and_logged_syncs_once_per_poll(
    source: compare.Source, given: argparse.Namespace
) -> None:
    topic = compare.fill(source, "ascending", given)
    floor = compare.consume_alone("floor", source, topic, RECORDS)
    logged = compare.consume_alone("logged", source, topic, RECORDS)
    assert logged.sync_count >= RECORDS // consume.records_max
    assert 2 <= floor.sync_count < logged.sync_count


def test_table_with_missing_record_is_rejected(
    source: compare.Source, certificate: Certificate
) -> None:
    topic = "one-record-twice"
    topics.create(source.address, topic, 1)
    topics.fill(source.address, topic, [*range(RECORDS - 1), 0])
    for contender in ("floor", "daemon"):
        with pytest.raises(compare.WrongResult, match=r"stored .*, expected "):
            compare.run(contender, source, topic, RECORDS, certificate)


def test_reads_follow_schedule_and_find_their_keys(
    source: compare.Source, given: argparse.Namespace, certificate: Certificate, tmp_path: Path
) -> None:
    topic = compare.fill(source, "ascending", given)
    with TopicDaemon(tmp_path, certificate, source.address, [topic]) as daemon:
        daemon.wait_until_applied(topic, RECORDS)
        reads = compare.read(daemon, topic, 1.0, given)
    assert reads.read_count == reads.found_count == READS_PER_S
    assert reads.took_s >= 0.9
    assert 0 < reads.p50_ms <= reads.p99_ms <= reads.longest_ms
    assert 0 < reads.process_cpu_s < reads.took_s


@pytest.mark.parametrize("case", ["protobuf", "debezium-avro"])
def test_decoded_rows_are_checked_and_measured(
    source: compare.Source, tmp_path: Path, case: str
) -> None:
    given = argparse.Namespace(records=RECORDS, partitions=2, reads=0)
    with StandInRegistry() as registry:
        name, per_core, *_ = decoded.measure(source, registry, case, given, tmp_path).split()
    assert name == case
    assert int(per_core.replace(",", "")) > 0


def test_other_checkout_decodes_same_topic_in_each_round(
    source: compare.Source, tmp_path: Path
) -> None:
    starts, program = tmp_path / "starts", tmp_path / "before/.venv/bin/regatta"
    program.parent.mkdir(parents=True)
    program.write_text(f'#!/bin/sh\necho >>"{starts}"\nexec "{sys.executable}" -m regatta "$@"\n')
    program.chmod(0o755)
    given = argparse.Namespace(records=RECORDS, partitions=2, before=tmp_path / "before", rounds=2)
    with StandInRegistry() as registry:
        line = decoded.measure_both(source, registry, "avro", given, tmp_path)
    name, _, _, ratio, lowest, _, highest = line.split()
    assert name == "avro"
    assert 0 < float(lowest) <= float(ratio) <= float(highest)
    assert starts.read_text() == "\n\n"


def test_digest_detects_one_wrong_value() -> None:
    wrong = topics.key_of(RECORDS - 1)

    def read(key: bytes) -> bytes:
        return b"" if key == wrong else topics.value_of(int(key.removeprefix(b"key-")))

    assert topics.digest(RECORDS, read) != topics.expected_digest(RECORDS)


def test_random_order_contains_each_record_once() -> None:
    numbers = topics.numbers_of("random", RECORDS)
    assert numbers != sorted(numbers)
    assert sorted(numbers) == topics.numbers_of("ascending", RECORDS)
