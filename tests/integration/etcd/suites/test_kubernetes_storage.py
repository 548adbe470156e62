"""Runs the tests of Kubernetes' etcd layer, unchanged, with a new store for each case.

The variable KUBERNETES_TESTS chooses some of them, as Go's option -run does.
"""

import os
import re
import socketserver
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path

import pytest

from testing.etcd import NO_ETCD, Client, etcd_url, find_etcd, real_etcd
from tests.integration.etcd.situations import SITUATIONS, empty_store, write_and_delete
from tests.integration.etcd.suites.programs import kubernetes_tests, needs_go

RUN_S_MAX = 1500
pytestmark = [pytest.mark.long, needs_go, pytest.mark.timeout(RUN_S_MAX + 60)]

# These expect a put to have the previous revision plus 1. In Regatta, elections, compactions and
# failed transactions are log entries, which leave a gap.
EXPECTED_FAILURES = {"TestCompactConflict", "TestCorrectness"}
# These watch from revision 1, compact at the first revision, or take revision 102 for a future one.
# They also fail with an etcd that has been used and compacted.
NEED_NEW_STORE = {
    "TestTooLargeResourceVersionErrorForWatchList",
    "TestList/rangeStream=false",
    "TestList/rangeStream=true",
} | {
    f"TestWatch/RangeStream={streams}/WatchSemantics{decoding}/allowWatchBookmarks={bookmarks},"
    "_sendInitialEvents=false,_RV=1"
    for streams in ("false", "true")
    for decoding in ("", "WithConcurrentDecode")
    for bookmarks in ("false", "true")
}
# TestCompact gives up with this message if a transaction and a compaction take over 100 ms.
TOO_SLOW = re.compile(
    r"compact_test\.go:\d+: No waiters\n(?:(?!---|===).*\n)*--- FAIL: TestCompact "
)
# This sleeps for 100 ms while its watches start. A late one receives other events, also from etcd.
RESYNC = "TestWatch/WatchResync"

# Takes the interval of progress notifications in milliseconds, or 0, and yields the store's URL.
Store = Callable[[int], AbstractContextManager[str]]


@contextmanager
def new_regatta(situation: str, progress_ms: int) -> Iterator[str]:
    flags = [f"--etcd.progress-interval={progress_ms}ms"] if progress_ms else []
    with (
        tempfile.TemporaryDirectory() as directory,
        empty_store(Path(directory), situation, *flags) as node,
    ):
        yield etcd_url(node)
        assert node.is_running(), node.stderr
        assert "Traceback" not in node.stderr, node.stderr


@contextmanager
def new_etcd(progress_ms: int) -> Iterator[str]:
    flags = [f"--watch-progress-notify-interval={progress_ms}ms"] if progress_ms else []
    with real_etcd("--unsafe-no-fsync", "--heartbeat-interval=10", *flags) as etcd:
        yield f"http://{etcd.address}"


@contextmanager
def used_etcd(progress_ms: int) -> Iterator[str]:
    with new_etcd(progress_ms) as url, Client(url.removeprefix("http://")) as client:
        for _ in range(2):
            write_and_delete(client)
        client.compact(revision=client.range(key=b"any").header.revision)
        yield url


@contextmanager
def providing(new_store: Store) -> Iterator[str]:
    """Run a store for each connection, as kubernetes/server/embed expects; yield the address."""
    errors: list[Exception] = []

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            try:
                with new_store(int(self.rfile.readline())) as url:
                    self.wfile.write(f"{url}\n".encode())
                    self.rfile.read()
            except Exception as error:
                errors.append(error)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"127.0.0.1:{server.socket.getsockname()[1]}"
        finally:
            server.shutdown()
    if errors:
        raise ExceptionGroup("stores have failed", errors)


def run_suite(new_store: Store, log: Path, chosen: str = "") -> dict[str, str]:
    """Return PASS, FAIL or SKIP for each test and subtest, by name."""
    results = run_once(new_store, log, chosen or os.environ.get("KUBERNETES_TESTS", ""))
    too_slow = {"TestCompact"} if TOO_SLOW.search(log.read_text(errors="replace")) else set()
    # The events do not show whether a watch was late, but a wrong result would occur again.
    if suspects := {name for name in failures(results) if is_part(name, RESYNC)}:
        again = run_once(new_store, log.with_name("resync.log"), "^TestWatch$/^WatchResync$")
        too_slow |= {name for name in suspects if again.get(name) == "PASS"}
    return skipping(too_slow, results)


def run_once(new_store: Store, log: Path, chosen: str) -> dict[str, str]:
    command = [kubernetes_tests(), "-test.v", f"-test.run={chosen}", f"-test.timeout={RUN_S_MAX}s"]
    with providing(new_store) as address, log.open("w") as output:
        environment = os.environ | {"STORE_PROVIDER": address}
        subprocess.run(command, env=environment, stdout=output, stderr=output, check=False)
    text = log.read_text(errors="replace")
    assert re.search(r"^(PASS|FAIL)$", text, re.MULTILINE), f"the suite did not finish; see {log}"
    results = re.findall(r"^ *--- (PASS|FAIL|SKIP): (\S+)", text, re.MULTILINE)
    assert results, "no test has run"
    return {name: result for result, name in results}


def is_part(name: str, test: str) -> bool:
    return name == test or name.startswith(f"{test}/")


def skipping(cases: set[str], results: dict[str, str]) -> dict[str, str]:
    """Return *results* with SKIP for the failures that only *cases* have caused."""
    others = failures(results) - cases
    return results | {
        name: "SKIP"
        for name, result in results.items()
        if result == "FAIL" and not any(is_part(other, name) for other in others)
    }


def failures(results: dict[str, str]) -> set[str]:
    """Return the failed cases, without the tests that merely contain them."""
    failed = {name for name, result in results.items() if result == "FAIL"}
    return {name for name in failed if not any(one.startswith(f"{name}/") for one in failed)}


def summary(results: dict[str, str]) -> str:
    tests = [result for name, result in results.items() if "/" not in name]
    cases = list(results.values())
    others = [f"; {result} {name}" for name, result in results.items() if result != "PASS"]
    return (
        f"{tests.count('PASS')} of {len(tests)} tests pass, with subtests "
        f"{cases.count('PASS')} of {len(cases)}{''.join(others)}"
    )


def test_skipping_cases_keeps_other_failures():
    slow = {"TestCompact", f"{RESYNC}/late"}
    results = dict.fromkeys([*slow, RESYNC, "TestWatch"], "FAIL") | {f"{RESYNC}/early": "PASS"}
    assert set(skipping(slow, results).values()) == {"PASS", "SKIP"}
    others = dict.fromkeys(["TestCompactConflict", f"{RESYNC}/wrong"], "FAIL")
    assert failures(skipping(slow, results | others)) == others.keys()


@pytest.mark.parametrize("situation", SITUATIONS)
def test_regatta_passes_kubernetes_storage_tests(tmp_path, record_property, situation):
    if situation == "migrated" and find_etcd() is None:
        pytest.skip(NO_ETCD)
    log = tmp_path / "suite.log"
    results = run_suite(partial(new_regatta, situation), log)
    record_property("Kubernetes' storage tests", f"Regatta, {situation}: {summary(results)}")
    is_used = situation in ("migrated", "restored")
    expected = EXPECTED_FAILURES | (NEED_NEW_STORE if is_used else set())
    assert failures(results) == expected & results.keys(), f"see {log}"


def test_etcd_passes_kubernetes_storage_tests(tmp_path, record_property):
    """Show that a failure with Regatta is not caused by the way in which stores are started."""
    if find_etcd() is None:
        pytest.skip(NO_ETCD)
    log = tmp_path / "suite.log"
    results = run_suite(new_etcd, log)
    record_property("Kubernetes' storage tests", f"etcd: {summary(results)}")
    assert failures(results) == set(), f"see {log}"


def test_used_etcd_fails_the_tests_that_need_a_new_store(tmp_path):
    if find_etcd() is None:
        pytest.skip(NO_ETCD)
    log = tmp_path / "suite.log"
    chosen = (
        "^TestWatch$/./^WatchSemantics|^TestList$|^TestTooLargeResourceVersionErrorForWatchList$"
    )
    assert failures(run_suite(used_etcd, log, chosen)) == NEED_NEW_STORE, f"see {log}"
