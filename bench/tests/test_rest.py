"""Tests that bench/load/rest.py runs, detects wrong responses and judges its goals."""

import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from bench.load import h2load, rest
from bench.load.drive import Result
from bench.load.pairs import TABLE
from bench.load.rest import Row
from bench.load.rest_requests import GRPC_PUT, GRPC_RANGE, HTTP1, HTTP2, KEY, POST_RANGE
from bench.load.rest_servers import python_of
from bench.load.servers import Target
from regatta.pb.regatta_pb2 import PutRequest, RangeRequest
from testing.daemon import KV, Daemon
from testing.h2peer import frame
from testing.program import ProgramError

needs_h2load = pytest.mark.skipif(not h2load.is_installed(), reason="needs h2load")


def results(requests: int, client_cpu_s: float = 0.5) -> list[Result]:
    return [Result(requests, 1.0, 0, 0.0, 0.0, 0.0, 0.0, client_cpu_s, 1.0, None, None)]


@needs_h2load
@pytest.mark.skipif(not os.sched_getaffinity(0) >= {0, 1}, reason="needs two cores")
@pytest.mark.long
def test_every_request_prints_row() -> None:
    command = [sys.executable, "-m", "bench.load.rest", "--rounds=1", "--seconds=0.3"]
    printed = subprocess.check_output(command, text=True, timeout=300)
    assert all(row.cells in printed for row in rest.rows_of(["regatta"], list(rest.REGATTA)))


@needs_h2load
@pytest.mark.long
def test_wrong_responses_are_detected(daemon: Daemon) -> None:
    target = Target.of("regatta", daemon)
    with pytest.raises(ProgramError, match="status 404"):
        POST_RANGE.send(target)
    GRPC_PUT.send(target)
    failing = frame(RangeRequest(table=b"missing", key=KEY).SerializeToString())
    load = replace(GRPC_RANGE.load(target, HTTP2, 10), body=failing)
    with pytest.raises(ProgramError, match="expected responses of"):
        h2load.measure(target, load, "1x1", "--requests=10", "0")
    with daemon.channel() as channel:
        KV(channel).put(PutRequest(table=TABLE, key=KEY, value=bytes(100)))
    for request in (GRPC_RANGE, POST_RANGE):
        with pytest.raises(ProgramError, match="wrong response"):
            request.send(target)


def test_directory_without_server_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(ProgramError, match="cannot import regatta from"):
        python_of(tmp_path)


def test_goals_are_reached_missed_or_skipped() -> None:
    measured = {
        Row("grpc-range", HTTP2, "regatta"): results(1000),
        Row("post-range", HTTP1, "regatta"): results(800),
        Row("post-range", HTTP2, "regatta"): results(500),
        Row("get", HTTP1, "regatta"): results(900),
        Row("get", HTTP1, "nginx"): results(1000, client_cpu_s=0.95),
    }
    assert [line.partition("| regatta ")[2] for line in rest.goal_lines(measured)] == [
        "| gRPC Range | 0.80 | 1.25 | CPU ≤ 1.5 | reached |",
        "| gRPC Range | 0.50 | 2.00 | CPU ≤ 1.5 | MISSED |",
        "| nginx | 0.90 | 1.11 | requests/s ≥ 0.8 | reached, client-bound |",
        *["| etcd | | | requests/s ≥ 10 | SKIPPED |"] * 2,
    ]
