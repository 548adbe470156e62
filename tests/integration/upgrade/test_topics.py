"""Upgrades a cluster whose tables an earlier release has filled from decoded topics."""

import json
import subprocess

import pytest

from testing.schema_registry import StandInRegistry
from testing.serializing import avro_record, frame
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.kafka.mock_cluster import MockCluster
from tests.integration.upgrade.nodes import records, start_cluster, upgrade
from tests.integration.upgrade.releases import Feature, for_releases

pytestmark = pytest.mark.long

DECIMAL = {"type": "bytes", "logicalType": "decimal", "precision": 9}


@for_releases(Feature.DECODED_TOPICS)
def test_only_tables_with_corrections_need_a_refill(site, release):
    broker = MockCluster()
    with StandInRegistry() as registry:

        def avro(schema):
            return frame(registry.register("any", {"schema": json.dumps(schema)})["id"])

        one, row = avro("int") + b"\2", avro(avro_record("Row", a=DECIMAL)) + b"\2\7"
        odd = avro(avro_record("Row", a=DECIMAL | {"scale": -1})) + b"\2\7"
        topics = {
            "right": [(one, row)],
            "misread": [(avro(DECIMAL) + b"\2\5", row)],
            "skipped": [(avro("int") + b"\4", odd), (one, row)],
        }
        for topic, some in topics.items():
            broker.produce(topic, some)
        flags = [f"--kafka.brokers={broker.address}", f"--kafka.topics={','.join(topics)}"]
        flags += [f"--kafka.topic-setting=*.{text}" for text in ("format=avro", "on-error=skip")]
        nodes = start_cluster(site, [release] * 3, *flags, f"--kafka.registry-url={registry.url}")

        def keys():
            return [sorted(records(nodes[0], topic.encode()) or ()) for topic in topics]

        def outdated():
            return sorted(
                problem.table for problem in site.client(nodes[0]).status().topic_problems
            )

        wait_until(lambda: keys() == [[b"1"], [b"5"], [b"1"]], keys)
        for node in nodes:
            upgrade(node)
        wait_until(lambda: outdated() == ["misread", "skipped"], outdated)
        assert "regatta tables refill misread" in nodes[0].stderr
        for topic in outdated():
            command = nodes[0].asking("tables", "refill", topic, "--yes")
            subprocess.run(command, check=True, timeout=TIMEOUT_S)
        wait_until(lambda: not outdated(), outdated)
        assert keys() == [[b"1"], [b"517"], [b"1", b"2"]]
