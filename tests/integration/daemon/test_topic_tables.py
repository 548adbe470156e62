"""Tables fed by Kafka topics are read-only in the API, and startup can wait for the topics.

These tests run without a broker unless they start one.
"""

import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer

from regatta.pb.mvcc_pb2 import RequestOp
from testing.daemon import KV, Certificate, Daemon
from testing.waiting import TIMEOUT_S
from tests.integration.daemon.maintenance import Maintenance
from tests.integration.daemon.rest import DELETE, PUT, RANGE, Client, send_http1
from tests.integration.daemon.scrape import fetch
from tests.integration.daemon.tables import (
    ZERO,
    Table,
    exists,
    op_delete,
    op_put,
    op_range,
    refusal,
)
from tests.integration.daemon.topic_wait import NOBODY, is_open, stop_during_wait, wait_for_reason

pytestmark = pytest.mark.long
READ_ONLY = ("INVALID_ARGUMENT", "table is read-only")

filled, never_made = b"filled", b"never_made"  # both are topics


@pytest.fixture(scope="module")
def fed(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    """A daemon with two topics and no broker; one of the two tables already has data."""
    daemon = Daemon(tmp_path_factory.mktemp("fed"), certificate)
    daemon.start()
    with daemon.channel() as channel:
        Table(KV(channel), filled).put(b"key", b"value")
    daemon.flags = (NOBODY, "--kafka.topics=filled,never_made")
    assert daemon.stop() == 0
    daemon.start()
    yield daemon
    daemon.kill_9()


@pytest.fixture
def calls(fed: Daemon) -> Iterator[KV]:
    with fed.channel() as channel:
        yield KV(channel)


@pytest.mark.parametrize("name", [filled, never_made])
@pytest.mark.parametrize(
    "write",
    [
        lambda table: table.put(b"key", b"other"),
        lambda table: table.delete(b"key"),
        lambda table: table.delete(ZERO, ZERO),
        lambda table: table.txn(success=[op_put(b"key")]),
        lambda table: table.txn(success=[op_delete(b"key")]),
        lambda table: table.txn([exists(b"no such key")], [op_put(b"key")], [op_range(b"key")]),
        lambda table: table.txn(success=[op_range(b"key"), op_put(b"key")]),
        lambda table: table.txn(failure=[op_delete(b"key")]),
        lambda table: table.txn(success=[RequestOp()]),
    ],
)
def test_topic_table_rejects_every_kind_of_write(
    calls: KV, write: Callable[[Table], Any], name: bytes
) -> None:
    assert refusal(write, Table(calls, name)) == READ_ONLY
    assert Table(calls, filled).pairs() == {b"key": b"value"}
    assert refusal(Table(calls, never_made).pairs) == ("NOT_FOUND", "table not found")


@pytest.mark.parametrize(
    ("write", "response"),
    [
        (lambda table: table.put(b""), ("INVALID_ARGUMENT", "key must be set")),
        (lambda table: table.delete(b""), ("INVALID_ARGUMENT", "key must be set")),
        (lambda table: table.put(b"k" * 1025), READ_ONLY),
        (lambda table: table.put(b"k", b"v" * (2 << 20) + b"v"), READ_ONLY),
        (lambda table: table.delete(b"k" * 1025), READ_ONLY),
        (lambda table: table.txn(success=[op_put(b"")]), READ_ONLY),
    ],
)
def test_read_only_error_comes_after_missing_key_and_before_size_errors(
    calls: KV, write: Callable[[Table], Any], response: tuple[str, str]
) -> None:
    assert refusal(write, Table(calls, filled)) == response


def test_topic_table_supports_every_kind_of_read(calls: KV) -> None:
    table = Table(calls, filled)
    assert table.range(b"key").kvs[0].value == b"value"
    assert len(table.pages(ZERO, ZERO)) == 1
    response = table.txn([exists(b"key")], [op_range(b"key")], [op_range(b"other")])
    assert response.succeeded
    assert response.responses[0].response_range.kvs[0].value == b"value"


@pytest.mark.parametrize(
    "name", [b"fille", b"filled_", b"Filled", b"a", b"zzz", b"filled,never_made"]
)
def test_only_exact_topic_names_are_read_only(calls: KV, name: bytes) -> None:
    table = Table(calls, name)
    table.put(b"key", b"value")
    table.txn(success=[op_put(b"other")])
    assert table.delete(b"key", count=True).deleted == 1


def test_rest_write_to_topic_table_returns_400(fed: Daemon) -> None:
    client = Client(fed, send_http1)
    for path in (PUT, DELETE):
        response = client.post(path, table=filled, key=b"key", value=b"other")
        assert response.status == 400
        text = "table is read-only"
        assert response.json == {
            "error": text,
            "code": 3,
            "message": text,
            "reason": "TABLE_READ_ONLY",
            "outcome": "NOT_APPLIED",
        }
    assert client.post(RANGE, table=filled, key=b"key").json["count"] == "1"


def test_reset_also_empties_topic_table(stopped_daemon: Daemon) -> None:
    stopped_daemon.start()
    with stopped_daemon.channel() as channel:
        Table(KV(channel), filled).put(b"key", b"value")
    stopped_daemon.flags = (NOBODY, "--kafka.topics=filled")
    stopped_daemon.restart()
    with stopped_daemon.channel() as channel:
        Maintenance(channel).reset()
        assert Table(KV(channel), filled).pairs() == {}


# --kafka.check-topics


def test_node_can_stop_while_waiting_for_topics(stopped_daemon: Daemon) -> None:
    stop_during_wait(stopped_daemon)


@pytest.mark.smoke
def test_api_port_opens_once_topics_exist(stopped_daemon: Daemon) -> None:
    brokers = Producer({"test.mock.num.brokers": 1, "log_level": 0})
    (broker,) = brokers.list_topics(timeout=TIMEOUT_S).brokers.values()
    daemon = stopped_daemon
    at = f"--kafka.brokers={broker.host}:{broker.port}"
    daemon.flags = (at, "--kafka.topics=a", "--kafka.check-topics")
    daemon.launch()
    wait_for_reason(daemon, "waiting for a partition of a")
    assert not is_open(daemon.port)
    brokers.produce("a", b"value", b"key")
    assert brokers.flush(TIMEOUT_S) == 0
    daemon.wait_until_serving()
    assert fetch(daemon, "/readyz").status == 200
    assert daemon.stop() == 0


def test_node_is_ready_without_brokers_unless_check_topics_is_set(fed: Daemon) -> None:
    assert fetch(fed, "/readyz").status == 200


def test_invalid_kafka_property_fails_startup_before_creating_files(tmp_path: Path) -> None:
    command = [
        *(sys.executable, "-m", "regatta", "--dev-mode", "--api.address=http://127.0.0.1:0"),
        *("--rest.address=", NOBODY, "--kafka.topics=a"),
        f"--raft.node-host-dir={tmp_path}/raft",
        f"--raft.state-machine-dir={tmp_path}/state-machine",
        *("--kafka.property=sasl.password=hunter2", "--kafka.property=session.timeout.ms=hunter2"),
    ]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert (done.returncode, done.stdout) == (2, "")
    first, _ = done.stderr.splitlines()
    assert first.startswith("regatta: --kafka.property: ")
    assert "session.timeout.ms" in first
    assert "hunter2" not in done.stderr
    assert list(tmp_path.iterdir()) == []
