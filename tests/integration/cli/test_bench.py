"""`regatta bench`."""

import json

import pytest

from regatta.cli.exits import NO_RESPONSE, SUCCESS, WRONG_USAGE
from tests.integration.cli.user import Done, User

pytestmark = pytest.mark.long


@pytest.mark.parametrize("load", ["read", "write", "mixed", "scan"])
def test_bench_reports_throughput_and_latency(user: User, load: str) -> None:
    done = user.run("bench", load, "--duration=300ms", "--keys=100", "-o", "json")
    assert done.code == SUCCESS, done.err
    found = json.loads(done.out)
    assert found["failures"] == {}
    assert found["calls"] > 0
    assert 0 < found["p50_ms"] <= found["p99_ms"]
    assert b"regatta-bench" not in user.run("tables").out


def test_bench_reports_why_it_cannot_start(user: User) -> None:
    code, line = failure(user.run("bench", "read", "--value-bytes=3000000"))
    assert (code, "not a size from 1 to 2,097,152" in line) == (WRONG_USAGE, True)
    absent = failure(user.run("bench", "read", "--address=http://localhost:1"))
    assert absent[0] == NO_RESPONSE


def failure(done: Done) -> tuple[int, str]:
    """Assert that standard output is empty; return the exit code and the first error line."""
    assert done.out == b""
    return done.code, done.err.splitlines()[0].removeprefix("regatta: ")
