"""Limits on the number of tables and on the rate of table creation."""

import json
from pathlib import Path

import grpc
import pytest

from regatta.base import limits
from testing.daemon import KV, Certificate, Daemon
from tests.integration.daemon.rest import send_http1
from tests.integration.daemon.tables import Table

pytestmark = pytest.mark.long


def refusal_of_new(daemon: Daemon, names: list[bytes]) -> tuple[int, str]:
    """Write to each named table; return how many writes succeeded, and the first error."""
    with daemon.channel() as channel:
        for number, name in enumerate(names):
            try:
                Table(KV(channel), name).put(b"key", b"value")
            except grpc.RpcError as error:
                return number, error.details() if is_exhausted(error) else str(error)
    return len(names), ""


def is_exhausted(error: grpc.RpcError) -> bool:
    return bool(error.code() is grpc.StatusCode.RESOURCE_EXHAUSTED)


def put_all(daemon: Daemon, names: list[bytes]) -> None:
    assert refusal_of_new(daemon, names) == (len(names), "")


def test_number_of_tables_is_limited(tmp_path: Path, certificate: Certificate) -> None:
    made, others = [b"made %d" % i for i in range(4)], [b"other %d" % i for i in range(3)]
    daemon = Daemon(tmp_path, certificate, "--tables.max=4")
    remedy = "write to an existing table, or restart the node with a higher limit"
    text = "there are {} tables and --tables.max is {}: " + remedy
    with daemon:
        put_all(daemon, made)
        for name in others:
            assert refusal_of_new(daemon, [name]) == (0, text.format(4, 4))
        body = json.dumps({"table": "b3RoZXI=", "key": "a2V5"}).encode()
        response = send_http1(daemon, "POST", "/v1/kv/put", {}, body)
        assert response.status == 429
        assert "there are 4 tables and --tables.max is 4" in response.json["message"]
        put_all(daemon, made)
        assert daemon.stop() == 0
        # Above a lowered limit, existing tables work but new ones need a higher limit.
        daemon.flags = ("--tables.max=2", "--api.workers=1")
        daemon.start()
        put_all(daemon, made)
        assert refusal_of_new(daemon, others) == (0, text.format(4, 2))
        assert daemon.stop() == 0
        daemon.flags = ("--tables.max=5",)
        daemon.start()
        put_all(daemon, made)
        assert refusal_of_new(daemon, others) == (1, text.format(5, 5))


def test_table_creation_is_rate_limited(tmp_path: Path, certificate: Certificate) -> None:
    with Daemon(tmp_path, certificate, "--tables.max-made-per-second=1") as daemon:
        names = [b"table %d" % i for i in range(500)]
        taken, text = refusal_of_new(daemon, names)
        assert taken >= limits.tables_made_burst_s
        assert text == (
            "tables are being created too fast: --tables.max-made-per-second is 1; "
            "retry in a second"
        )
        put_all(daemon, names[:taken])


@pytest.mark.parametrize("workers", [0, 1])
def test_readers_see_tables_as_they_are_created_and_emptied(
    tmp_path: Path, certificate: Certificate, workers: int
) -> None:
    with Daemon(tmp_path, certificate, f"--api.workers={workers}") as daemon:
        channels = [daemon.channel() for _ in range(4)]  # some reach the reader process
        tables = [[Table(KV(channel), b"%d" % i) for channel in channels] for i in range(30)]
        for number, same in enumerate(tables):
            same[number % 4].put(b"key", b"value")
            assert [len(one.range(b"key").kvs) for one in same] == [1] * 4
            tables[number // 2][0].delete(b"\0", b"\0")
            assert [len(table.range(b"key").kvs) for table in tables[number // 2]] == [0] * 4
        for channel in channels:
            channel.close()
