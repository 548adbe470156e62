"""Reads through every API after a start with an empty page cache."""

import os
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import RangeRequest, TxnRequest
from testing.daemon import KV, Certificate, Daemon
from testing.etcd import add_etcd_port, etcd_client
from testing.page_cache import evict_or_skip
from testing.prerequisites import needs_tracing
from testing.waiting import wait_until
from tests.integration.console.requests import ask
from tests.integration.daemon.scrape import scrape
from tests.integration.rest.connections import Http1, Http2, connected

TABLE = b"etcd"
UNIT = Path(__file__).parents[3] / "deploy/systemd/regatta.service"
# Values in leaves, with pages of their own, and above the limits of a native read.
VALUES = {
    b"%04d" % number: os.urandom((900, 900, 5000, 40_000)[number % 4]) for number in range(600)
}
VALUES[b"huge"] = os.urandom(1 << 20)
OLD_VALUES = {key: value[::-1] for key, value in VALUES.items()}


class Node(Daemon):
    old_revision = 0

    def write(self, values: dict[bytes, bytes]) -> int:
        items = list(values.items())
        with self.channel() as channel:
            for first in range(0, len(items), 100):
                puts = [RequestOp.Put(key=key, value=one) for key, one in items[first:][:100]]
                request = TxnRequest(table=TABLE, success=[RequestOp(request_put=p) for p in puts])
                revision = KV(channel).txn(request).header.revision
        return revision

    def start_cold(self, *flags: str, tracing: tuple[str, ...] = ()) -> None:
        """Restart without the scrub, which would cache the data."""
        self.stop()
        for directory in self.environments():
            evict_or_skip(directory / "data.mdb")
        usual, self.flags = self.flags, (*self.flags, "--scrub.max-bytes-per-second=0", *flags)
        self.command_prefix = ("strace", "-D", "-f", "-qq", *tracing) if tracing else ()
        self.start()
        self.flags, self.command_prefix = usual, ()


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Node]:
    directory: Path = tmp_path_factory.mktemp("uncached")
    with add_etcd_port(Node(directory, certificate)) as made:
        made.old_revision = made.write(OLD_VALUES)
        made.write(VALUES)
        yield made


def read_all(read: Callable[[bytes], bytes]) -> dict[bytes, bytes]:
    with ThreadPoolExecutor(8) as pool:
        return dict(zip(VALUES, pool.map(read, VALUES), strict=True))


def over_grpc(node: Node, revision: int = 0) -> dict[bytes, bytes]:
    def read(key: bytes) -> bytes:
        return kv.range(RangeRequest(table=TABLE, key=key, revision=revision)).kvs[0].value

    with node.channel() as channel:
        kv = KV(channel)
        return read_all(read)


def over_rest(node: Node, kind: type[Http1 | Http2]) -> dict[bytes, bytes]:
    with connected(node, kind) as http:
        return {key: http.get(f"/v1/tables/etcd/keys/{key.decode()}").body for key in VALUES}


def over_etcd(node: Node) -> dict[bytes, bytes]:
    with etcd_client(node) as etcd:
        return read_all(lambda key: etcd.range(key=key).kvs[0].value)


def waited(node: Node, kind: str = "short") -> float:
    return scrape(node)("regatta_uncached_reads_total", kind=kind)


@pytest.mark.smoke
def test_reads_that_waited_are_counted_until_the_data_is_cached(node: Node) -> None:
    node.start_cold()
    assert over_grpc(node) == VALUES
    count = waited(node)
    assert len(VALUES) / 4 < count <= len(VALUES)
    assert scrape(node)("regatta_uncached_read_wait_seconds_total") > 0
    shown = ask(node, "overview").fields["uncached_reads"]
    assert shown["start"] == count + waited(node, "long") >= shown["minute"]
    assert over_grpc(node) == VALUES
    assert waited(node) < 1.1 * count  # the kernel may evict pages at any time


@pytest.mark.long
@pytest.mark.parametrize(
    ("read", "expected"),
    [
        (lambda node: over_grpc(node, node.old_revision), OLD_VALUES),
        (lambda node: over_rest(node, Http1), VALUES),
        (lambda node: over_rest(node, Http2), VALUES),
        (over_etcd, VALUES),
    ],
    ids=["history", "http1", "http2", "etcd"],
)
def test_reads_are_set_aside(node: Node, read: Callable[[Node], object], expected: object) -> None:
    node.start_cold()
    assert read(node) == expected
    assert waited(node) > len(VALUES) / 4


@pytest.mark.long
def test_reader_processes_count_their_reads(node: Node) -> None:
    node.start_cold("--api.workers=2")
    for key, value in VALUES.items():  # new connections reach all processes
        with connected(node) as http:
            assert http.get(f"/v1/tables/etcd/keys/{key.decode()}").body == value
    assert waited(node) > 0.45 * len(VALUES)


@pytest.mark.long
def test_long_read_is_counted(node: Node) -> None:
    node.start_cold()
    with node.channel() as channel:
        request = RangeRequest(table=TABLE, key=b"0", range_end=b"z")
        pages = list(KV(channel).iterate_range(request))
    assert {pair.key: pair.value for page in pages for pair in page.kvs} == VALUES
    assert 1 <= waited(node, "long") <= len(pages)


@pytest.mark.long
@needs_tracing
def test_scrub_reads_ahead(node: Node, tmp_path: Path) -> None:
    tracing = "-o", str(trace := tmp_path / "trace"), "-e", "trace=fadvise64"
    node.start_cold("--scrub.max-bytes-per-second=1GiB", tracing=tracing)
    wait_until(lambda: scrape(node)("regatta_scrub_rounds_total"), "a round of the scrub")
    node.start_cold()
    sizes = re.findall(r"(\d+), POSIX_FADV_WILLNEED", trace.read_text())
    assert sum(map(int, sizes)) > sum(map(len, VALUES.values())) / 2


def calls_of(name: str) -> set[str]:
    """Return the system calls that a name in SystemCallFilter stands for."""
    if not name.startswith("@"):
        return {name}
    text = subprocess.check_output(["systemd-analyze", "syscall-filter", name], text=True)
    return set().union(*map(calls_of, re.findall(r"^ +([@\w-]+)$", text, re.M)))


@pytest.mark.long
@needs_tracing
@pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="needs systemd")
def test_systemd_unit_allows_all_system_calls_of_a_node(node: Node, tmp_path: Path) -> None:
    allowed: set[str] = set()
    for negation, names in re.findall(r"^SystemCallFilter=(~?)(.*)", UNIT.read_text(), re.M):
        calls = set().union(*map(calls_of, names.split()))
        allowed = allowed - calls if negation else allowed | calls
    node.start_cold("--api.workers=1", tracing=("-o", str(trace := tmp_path / "trace")))
    assert over_grpc(node) == VALUES
    node.write({b"huge": VALUES[b"huge"]})
    subprocess.run(node.asking("backup", tmp_path / "backup"), check=True, capture_output=True)
    node.start_cold()  # the trace includes the shutdown
    used = set(re.findall(r"^\d+ +(\w+)\(", trace.read_text(errors="replace"), re.M))
    assert "mincore" in used
    assert used - allowed == set()


@pytest.mark.long
@needs_tracing
@pytest.mark.parametrize("call", ["mincore", "process_madvise", "sched_setattr"])
def test_reads_succeed_if_a_system_call_is_forbidden(node: Node, call: str) -> None:
    warning_count = node.stderr.count("mincore is forbidden")
    refusal = "-e", f"trace={call}", "-e", f"inject={call}:error=EPERM"
    node.start_cold(tracing=("-o", os.devnull, *refusal))
    assert over_grpc(node) == VALUES
    assert (waited(node) > len(VALUES) / 4) == (call != "mincore")
    assert node.stderr.count("mincore is forbidden") - warning_count == (call == "mincore")


@pytest.mark.long
@needs_tracing
def test_transaction_scans_its_new_pages_if_mincore_is_forbidden(
    tmp_path: Path, certificate: Certificate
) -> None:
    def put(number: int, suffix: bytes) -> RequestOp:
        return RequestOp(request_put={"key": b"%04d%b" % (number, suffix), "value": bytes(3000)})

    with Node(tmp_path, certificate) as node:
        node.write({b"%04d" % number: bytes(3000) for number in range(4000)})
        refusal = "-e", "trace=mincore", "-e", "inject=mincore:error=EPERM"
        node.start_cold(tracing=("-o", os.devnull, *refusal))
        with node.channel() as channel:
            for first in range(0, 4000, 500):
                puts = [put(number, b"+") for number in range(first, first + 500)]
                bounds = {"key": b"%04d" % first, "range_end": b"%04d" % (first + 500)}
                request = TxnRequest(table=TABLE, success=[*puts, RequestOp(request_range=bounds)])
                assert len(KV(channel).txn(request).responses[-1].response_range.kvs) == 1000
