"""Upper bounds on how late timeouts and TTLs take effect in real time."""

import time
from pathlib import Path

from regatta.kafka.client import BrokerAdmin
from regatta.kafka.descriptions import describe
from regatta_client import Client
from testing.daemon import Certificate, Daemon
from testing.waiting import wait_until
from tests.integration.cli.locking import take_over_lock
from tests.integration.cli.user import User, variables_of
from tests.integration.daemon.scrape import time_out_requests
from tests.integration.kafka.consuming import properties
from tests.integration.python_client.recreated_table import READS, recreated_tables
from tests.integration.python_client.shared_node import options


def test_key_is_deleted_within_one_second_of_expiry(daemon: Daemon) -> None:
    with Client(**options(daemon)) as client:
        table = client.table("table")
        table.put("key", "value", ttl_s=2)
        begun_s = time.monotonic()
        wait_until(lambda: table.get("key") is None)
        assert time.monotonic() - begun_s < 2 + 1


def test_lock_of_killed_command_is_released_soon(daemon: Daemon, tmp_path: Path) -> None:
    assert take_over_lock(User(tmp_path, variables_of(daemon))) < 13


def test_read_timeout_overrides_default(stopped_daemon: Daemon) -> None:
    assert max(time_out_requests(stopped_daemon)) < 5


def test_lost_revision_delays_only_first_read(tmp_path: Path, certificate: Certificate) -> None:
    timeout_s = 8.0
    with recreated_tables(tmp_path, certificate, timeout_s) as tables:
        for name, read in READS.items():
            begun_s = time.monotonic()
            assert read(tables[name]) == b"new"
            assert time.monotonic() - begun_s < timeout_s + 2, name  # a scan has its own timeout
            begun_s = time.monotonic()
            assert tables[name]["key"] == b"new"
            assert time.monotonic() - begun_s < timeout_s / 2, name


def test_request_to_unreachable_broker_times_out() -> None:
    begun_s = time.monotonic()
    describe(BrokerAdmin(properties()), ["a", "b"], 0.5)
    assert time.monotonic() - begun_s < 5
