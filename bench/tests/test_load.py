"""Tests that the load tools in bench/load run and detect wrong responses."""

import os
import subprocess
import sys
from array import array
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import grpc
import pytest

from bench.load import floor, packages, pairs, syncs, table
from bench.load.drive import UNIMPLEMENTED, client_module
from bench.load.h2load import Report
from bench.load.pairs import Family
from bench.load.servers import Baseline, Target
from regatta.pb.regatta_pb2 import DeleteRangeRequest, PutRequest, RangeRequest
from testing import processes
from testing.daemon import KV, Certificate, Daemon, Server
from testing.prerequisites import needs_openssl
from testing.program import ProgramError
from testing.waiting import TIMEOUT_S

# Run in one worker, because other workers would only wait for the client to compile.
pytestmark = [pytest.mark.xdist_group("load client"), pytest.mark.long]
PAIR_COUNT = 300
FAMILY = Family(b"key-", PAIR_COUNT, 100)

SUMMARY = """
strace: Process 13140 attached with 8 threads
% time     seconds  usecs/call     calls    errors syscall
------ ----------- ----------- --------- --------- ----------------
100.00    0.046142          46      1000           fdatasync
  0.00    0.000000           0         6         1 fsync
------ ----------- ----------- --------- --------- ----------------
100.00    0.046142          46      1006         1 total
"""


@contextmanager
def client(server: Server, numbers: "array[int] | None" = None, **options: Any) -> Iterator[Any]:
    """Connect a load client that requests all keys, or those in *numbers*."""
    made = client_module().Client(
        "127.0.0.1",
        server.port,
        pairs.numbers("ascending", PAIR_COUNT) if numbers is None else numbers,
        certificate=server.certificate.certificate_path,
        **{"connections": 2, "streams": 8, **options},
    )
    try:
        yield made
    finally:
        made.close()


def call_all(server: Server, call_count: int = PAIR_COUNT, **options: Any) -> None:
    """Send *call_count* requests; raise WrongResponse if a response is wrong."""
    with client(server, **options) as load:
        load.run(TIMEOUT_S, call_count)
        assert load.responded == call_count


def puts() -> "array[int]":
    return pairs.mixed(pairs.numbers("ascending", PAIR_COUNT), 1.0, client_module().writes_from)


@pytest.fixture
def filled(daemon: Daemon) -> Daemon:
    """Return a daemon that the load client has filled with all keys of FAMILY."""
    call_all(daemon, numbers=puts())
    return daemon


def change(daemon: Daemon, change: Callable[[KV], object]) -> None:
    with daemon.channel() as channel:
        change(KV(channel))


@needs_openssl
def test_client_writes_expected_keys_and_values(filled: Daemon) -> None:
    with filled.channel() as channel:
        everything = RangeRequest(table=pairs.TABLE, key=b"key-", range_end=b"key.")
        response = KV(channel).range(everything)
    found = [(pair.key, pair.value) for pair in response.kvs]
    assert found == [(FAMILY.key(n), FAMILY.value(n)) for n in range(PAIR_COUNT)]


@needs_openssl
@pytest.mark.parametrize("options", [{}, {"linearizable": True}, {"connections": 1, "streams": 1}])
def test_correct_responses_are_accepted(filled: Daemon, options: dict[str, Any]) -> None:
    call_all(filled, **options)


@needs_openssl
def test_every_key_of_range_is_checked(filled: Daemon) -> None:
    starts = pairs.numbers("ascending", PAIR_COUNT - 100)
    call_all(filled, numbers=starts, pairs_a_range=100)
    change(filled, lambda calls: calls.delete_range(
        DeleteRangeRequest(table=pairs.TABLE, key=FAMILY.key(150))))  # fmt: skip
    with pytest.raises(client_module().WrongResponse, match=r"wrong (key|number of keys)"):
        call_all(filled, numbers=starts, pairs_a_range=100)


@needs_openssl
def test_wrong_value_is_detected(filled: Daemon) -> None:
    wrong = PutRequest(table=pairs.TABLE, key=FAMILY.key(7), value=FAMILY.value(8))
    change(filled, lambda calls: calls.put(wrong))
    with pytest.raises(client_module().WrongResponse, match="Range of 7: wrong value"):
        call_all(filled)


@needs_openssl
def test_missing_key_is_detected(filled: Daemon) -> None:
    delete = DeleteRangeRequest(table=pairs.TABLE, key=FAMILY.key(7))
    change(filled, lambda calls: calls.delete_range(delete))
    with pytest.raises(client_module().WrongResponse, match="Range of 7"):
        call_all(filled)


@needs_openssl
def test_grpc_error_is_reported(filled: Daemon) -> None:
    with pytest.raises(client_module().WrongResponse, match="request failed, grpc-status 5"):
        call_all(filled, table=b"none")


@needs_openssl
def test_compressed_responses_are_checked(filled: Daemon) -> None:
    starts = pairs.numbers("ascending", PAIR_COUNT - 100)
    response_bytes = []
    for snappy in (False, True):
        with client(filled, starts, pairs_a_range=100, snappy=snappy) as load:
            load.run(TIMEOUT_S, len(starts))
            assert load.responded == len(starts)
            response_bytes.append(load.response_bytes)
    assert response_bytes[1] < response_bytes[0] / 2
    call_all(filled, numbers=puts(), snappy=True)
    wrong = PutRequest(table=pairs.TABLE, key=FAMILY.key(150), value=FAMILY.value(8))
    change(filled, lambda calls: calls.put(wrong))
    with pytest.raises(client_module().WrongResponse, match="wrong value"):
        call_all(filled, numbers=starts, pairs_a_range=100, snappy=True)


@needs_openssl
def test_unimplemented_method_is_distinguished_from_wrong_response(
    certificate: Certificate, tmp_path: Path
) -> None:
    bare = grpc.server(ThreadPoolExecutor(1))
    credentials = grpc.ssl_server_credentials(
        [(certificate.key_path.read_bytes(), certificate.certificate_path.read_bytes())]
    )
    server = Server(tmp_path, certificate)
    server.port = bare.add_secure_port("127.0.0.1:0", credentials)
    bare.start()
    try:
        with pytest.raises(client_module().Unimplemented):
            call_all(server)
        command = [sys.executable, "-m", "bench.load.drive", f"https://127.0.0.1:{server.port}"]
        command.append(f"--certificate={certificate.certificate_path}")
        assert subprocess.run(command, stderr=subprocess.DEVNULL).returncode == UNIMPLEMENTED
    finally:
        bare.stop(None).wait()


@needs_openssl
def test_server_crash_is_detected(filled: Daemon) -> None:
    with client(filled) as load:
        load.run(0.05)
        filled.kill_9()
        with pytest.raises(client_module().WrongResponse, match="connection closed"):
            load.run(TIMEOUT_S)


@needs_openssl
def test_open_loop_keeps_its_rate(filled: Daemon) -> None:
    with client(filled, rate=500.0) as load:
        took_s = load.run(0.5)
        load.finish(TIMEOUT_S)
        assert load.responded <= 500 * took_s + 1
        assert load.responded >= 250 * took_s
        assert 0 < load.latency_s(0.5) <= load.latency_s(0.99) <= load.latency_max_s * 1.04


@needs_openssl
def test_baseline_returns_same_data_as_daemon(certificate: Certificate, tmp_path: Path) -> None:
    (tmp_path / "baseline").mkdir()
    other = Baseline(tmp_path / "baseline", certificate)
    other.fill([FAMILY])
    with other:
        call_all(other)
        call_all(other, numbers=pairs.numbers("ascending", 200), pairs_a_range=100)
        call_all(other, numbers=puts())
        call_all(other, linearizable=True)


@needs_openssl
@pytest.mark.skipif(
    not {table.SERVER_CPU, table.LOAD_CPU} <= os.sched_getaffinity(0), reason="needs two cores"
)
def test_table_has_row_for_each_server() -> None:
    options = ["--runs=1", "--seconds=0.1", "--pairs=200", "--only=write 1x1"]
    done = subprocess.run(
        [sys.executable, "-m", "bench.load.table", *options], capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr
    lines = [line.split(" | ") for line in done.stdout.splitlines() if line.startswith("| write")]
    assert [line[2] for line in lines] == ["regatta", "baseline", "floor"]
    assert all(int(line[3].replace(",", "")) > 0 for line in lines)
    assert {line.count("|") for line in done.stdout.splitlines() if line.startswith("|")} == {13}


@needs_openssl
def test_floor_commits_and_syncs_each_batch(tmp_path: Path) -> None:
    found = floor.measure(tmp_path, 8, 0.2, 1000)
    assert found.put_count > 0
    assert found.put_count % 8 == 0
    # One sync per log transaction, plus the data checkpoints.
    assert found.sync_count >= found.put_count // 8 + 2


def test_zipfian_numbers_are_skewed_and_deterministic() -> None:
    numbers = pairs.numbers("zipfian", 1000)
    assert numbers == pairs.numbers("zipfian", 1000)
    shares = [count / len(numbers) for _, count in Counter(numbers).most_common()]
    # The sum of 1 / r ** 0.99 for r up to 1000 is 7.7.
    assert shares[0] == pytest.approx(1 / 7.7, rel=0.05)
    assert shares[0] / shares[9] == pytest.approx(10**0.99, rel=0.1)
    assert len(shares) == 1000


def test_given_fraction_of_requests_becomes_writes() -> None:
    calls = pairs.mixed(pairs.numbers("uniform", 1000), 0.05, 1 << 31)
    assert sum(call >> 31 for call in calls) / len(calls) == pytest.approx(0.05, rel=0.1)


H2LOAD_SAYS = """
finished in 2.00s, 583152.00 req/s, 99.55MB/s
requests: 1000 total, 1256 started, 1000 done, 1000 succeeded, 0 failed, 0 errored, 0 timeout
status codes: 1000 2xx, 0 3xx, 0 4xx, 0 5xx
traffic: 199.10MB (208768) total, 2.22MB (2332) headers (space savings 94.74%), 165.73KB (149149) data
                     min         max         mean         sd        +/- sd
time for request:      107us      3.42ms       241us        75us    96.82%
"""  # noqa: E501


def test_h2load_output_is_parsed_and_checked() -> None:
    report = Report.read(H2LOAD_SAYS)
    assert report == Report(1000, 0, 149149, 2.0, pytest.approx(241e-6), pytest.approx(3.42e-3))
    assert report.is_right(149, 1)
    assert not report.is_right(149, 0)  # one more response than completed requests
    assert not report.is_right(150, 8)
    # h2load counts a gRPC error, which has no message, as a success.
    failed = Report.read(H2LOAD_SAYS.replace("(149149) data", "(0) data"))
    assert not failed.is_right(149, 8)
    with pytest.raises(ProgramError, match="cannot parse the output of h2load"):
        Report.read("something else")


def test_target_is_parsed() -> None:
    found = Target.parse("other,https://127.0.0.1:8443,server.crt,77")
    assert found == Target("other", "https://127.0.0.1:8443", "server.crt", 77)
    assert Target.parse("plain,http://localhost:80").process_id is None
    with pytest.raises(ValueError, match="is not NAME"):
        Target.parse("https://127.0.0.1:8443")


def test_resource_usage_covers_process_tree() -> None:
    own_s = processes.tree_cpu_s(os.getpid())
    with subprocess.Popen([sys.executable, "-c", "sum(range(10**7)); input()"], stdin=-1) as child:
        members = processes.tree(os.getpid())
        child.communicate(b"\n")
    assert child.pid in members
    assert processes.tree_cpu_s(os.getpid()) >= own_s > 0
    assert processes.tree_resident_bytes(os.getpid()) > processes.tree_own_bytes(os.getpid()) > 0


@pytest.mark.parametrize(
    "found",
    [{b"a": b"1"}, {b"a": b"1", b"b": b"3"}, {b"b": b"2", b"a": b"1"}, {}],
    ids=["missing", "changed", "reordered", "empty"],
)
def test_package_check_rejects_any_difference(found: dict[bytes, bytes]) -> None:
    with pytest.raises(packages.DifferenceError):
        packages.expect_equal("scan", found, {b"a": b"1", b"b": b"2"})


def test_strace_summary_is_summed() -> None:
    assert syncs.parse(SUMMARY) == 1006
    with pytest.raises(ProgramError):
        syncs.parse("strace: attach: Operation not permitted")
