"""Native reads that need uncached pages, with a loader that the tests run step by step."""

import gc
import itertools
from array import array
from collections.abc import Iterator
from contextlib import ExitStack

import ngh2
import pytest

from regatta.base import limits
from regatta.base.errors import Code
from regatta.cluster.replica._leaders import Leaders
from regatta.pb.mvcc_pb2 import Command, KeyValue, RequestOp
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse, TxnRequest
from regatta.storage import META_GROUP, BatchReader, StateMachine
from regatta.storage._load_queue import COUNT_NUMBERS, LoadQueue, PageWaiter
from regatta.storage.page_loader import DiskWaits
from regatta.tables.kv._read import ReadHandler
from testing import virtual_time
from testing.h2peer import Peer, Response, frame, request_headers
from testing.page_cache import simulated_misses
from tests.unit.base.http2.steps import Steps
from tests.unit.storage.storage import GROUP, Applier, put, running

KEYS = [b"key%04d" % number for number in range(900)]
ONE_KEY = RangeRequest(table=b"table", key=KEYS[500])
ALL_KEYS = RangeRequest(table=b"table", key=b"key", range_end=b"kez")
GETS = [RequestOp(request_range=RequestOp.Range(key=key)) for key in KEYS[::100]]
READS = {
    "key": ("Range", ONE_KEY),
    "missing key": ("Range", RangeRequest(table=b"table", key=b"key0500a")),
    "large value": ("Range", RangeRequest(table=b"table", key=b"large")),
    "earlier revision": ("Range", RangeRequest(table=b"table", key=KEYS[0], revision=1)),
    "range": ("Range", ALL_KEYS),
    "count": ("Range", RangeRequest(table=b"table", key=b"k", range_end=b"z", count_only=True)),
    "stream": ("IterateRange", ALL_KEYS),
    "transaction": ("Txn", TxnRequest(table=b"table", success=GETS, serializable=True)),
}


class Loader(LoadQueue):
    def __init__(self) -> None:
        self.counts = array("Q", [0] * COUNT_NUMBERS)
        super().__init__(memoryview(self.counts))

    def flush_soon(self) -> None:
        pass

    def expire_at(self, deadline_s: float) -> None:
        pass

    def step(self) -> bool:
        """Load one batch of pages, and resume its reads. Returns False if none was waiting."""
        self.flush()
        was_waiting = self.load_some()
        self.resume_loaded()
        return was_waiting


class Node(ExitStack):
    """A read handler and its connections."""

    def __init__(self, applier: Applier) -> None:
        super().__init__()
        leaders, self.loader, self.unconfirmed = Leaders(), Loader(), []
        for group in META_GROUP, GROUP:
            leaders.set(group, 3, 7, may_lag=True)
        self.applier, self._peers = applier, []
        reader = BatchReader(applier.machine.environment, self.loader)
        self.handler = ReadHandler(
            reader,
            7,
            leaders,
            None,
            lambda _, read: self.unconfirmed.append(read),
            txn_keys_max=100,
        )
        self.callback(self.loader.close)

    def connect(self, *arguments: object) -> Peer:
        self._peers.append(made := Peer(self.handler, *arguments))
        self.callback(made.session.close)
        return made

    def load_all(self) -> None:
        while self.loader.step():
            for peer in self._peers:
                peer.exchange()


def send(peer: Peer, method: str, request: object, *headers: tuple[bytes, bytes]) -> Response:
    path = b"/regatta.v1.KV/" + method.encode()
    return peer.responses[
        peer.send(frame(request.SerializeToString()), request_headers(path, *headers))
    ]


def ask(peer: Peer, method: str, request: object, *headers: tuple[bytes, bytes]) -> Response:
    response = send(peer, method, request, *headers)
    peer.exchange()
    return response


def set_aside(peer: Peer, *headers: tuple[bytes, bytes], request: object = ONE_KEY) -> Response:
    with simulated_misses(1):
        response = ask(peer, "Range", request, *headers)
    assert (response.closed, peer.calls) == (False, [])
    return response


@pytest.fixture(scope="module")
def applier(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Applier]:
    with running(StateMachine, tmp_path_factory.mktemp("aside") / "data") as machine:
        made, pairs = Applier(machine), [KeyValue(key=key, value=key * 10) for key in KEYS]
        made.apply(Command(type=Command.PUT_BATCH, batch=pairs))
        made.apply(put(KEYS[0], b"newer"), put(b"large", bytes(range(256)) * 400))
        yield made


@pytest.fixture
def node(applier: Applier) -> Iterator[Node]:
    with Node(applier) as made:
        yield made


@pytest.mark.parametrize("name", READS)
@pytest.mark.parametrize("share", [0.02, 0.2])
def test_response_equals_that_of_cached_data(node: Node, name: str, share: float) -> None:
    peer = node.connect()
    expected = ask(peer, *READS[name])
    assert expected.status == Code.OK
    with simulated_misses(share):
        responses = []
        while node.loader.counts[0] < 3:
            responses.append(ask(peer, *READS[name]))
            node.load_all()
    closed = [response for response in responses if response.closed]
    assert len(closed) + len(peer.calls) == len(responses)
    assert all((one.status, one.body) == (Code.OK, expected.body) for one in closed)


@pytest.mark.parametrize("name", READS)
def test_read_waits_once_for_its_pages(node: Node, name: str) -> None:
    peer = node.connect()
    expected = ask(peer, *READS[name])
    with simulated_misses(1):
        response = ask(peer, *READS[name])
    assert not response.closed
    node.load_all()
    assert (response.status, response.body) == (Code.OK, expected.body)
    assert DiskWaits(*node.loader.counts).read_count == 1


def test_cached_read_passes_a_waiting_one(node: Node) -> None:
    peer = node.connect()
    waiting = set_aside(peer)
    assert ask(peer, *READS["range"]).status == Code.OK
    assert not waiting.closed


def test_waiting_read_has_no_snapshot_and_sees_later_writes(node: Node) -> None:
    environment, peer = node.applier.machine.environment, node.connect()
    gc.collect()  # the handlers of other tests
    reader_count = environment.state().reader_count
    response = set_aside(peer, request=RangeRequest(table=b"table", key=b"later"))
    assert environment.state().reader_count == reader_count
    node.applier.apply(put(b"later", b"written meanwhile"))
    node.load_all()
    assert RangeResponse.FromString(response.messages[0]).kvs[0].value == b"written meanwhile"


@pytest.mark.usefixtures("frozen_time")
@pytest.mark.parametrize(("header", "timeout_s"), [(b"2S", 2), (b"", limits.read_timeout_s)])
def test_deadline_covers_all_waits(node: Node, header: bytes, timeout_s: float) -> None:
    peer = node.connect()
    response = set_aside(peer, *[(b"grpc-timeout", header)] * bool(header))
    virtual_time.advance(timeout_s - 0.1)
    with simulated_misses(1):
        node.loader.step()
        node.loader.expire_due()
        peer.exchange()
    assert not response.closed
    virtual_time.advance(0.2)
    node.loader.expire_due()
    peer.exchange()
    assert response.status == Code.DEADLINE_EXCEEDED
    assert b"not in memory" in response.message
    assert DiskWaits(*node.loader.counts) == (1, pytest.approx((timeout_s + 0.1) * 1e9, abs=1e4))


def test_cancelled_reads_do_not_affect_others(node: Node) -> None:
    closing, resetting = node.connect(), node.connect()
    set_aside(closing)
    cancelled, kept = set_aside(resetting), set_aside(resetting)
    closing.session.close()
    resetting.client.reset_stream(min(resetting.responses), ngh2.ErrorCode.CANCEL)
    resetting.exchange()
    while node.loader.step():
        resetting.exchange()
    assert (cancelled.body, kept.status) == (b"", Code.OK)


def test_read_is_left_to_a_thread_after_too_many_waits(node: Node) -> None:
    peer = node.connect()
    set_aside(peer)
    with simulated_misses(1):
        for _ in range(limits.disk_waits_max):
            assert not peer.calls
            assert node.loader.step()
            peer.exchange()
    assert peer.calls[0].next_message() == ONE_KEY.SerializeToString()


def test_read_is_left_to_a_thread_while_the_queue_is_full(node: Node) -> None:
    peer = node.connect()
    waiting = set_aside(peer)
    count = next(one for one in itertools.count() if not node.loader.add(PageWaiter(), 0, True))
    assert limits.disk_waiters_bytes_max / 1000 < count < limits.disk_waiters_bytes_max / 100
    with simulated_misses(1):
        ask(peer, "Range", ONE_KEY)
    assert len(peer.calls) == 1
    node.load_all()
    assert waiting.status == Code.OK
    set_aside(node.connect())


def test_connections_take_turns_at_the_disk(node: Node) -> None:
    greedy, modest = node.connect(), node.connect()
    many = [set_aside(greedy) for _ in range(400)]
    one = set_aside(modest)
    for _ in range(2):
        node.loader.step()
    greedy.exchange(), modest.exchange()
    assert one.status == Code.OK
    assert 0 < sum(response.closed for response in many) < 200


def test_closing_the_loader_resumes_the_reads(node: Node) -> None:
    peer = node.connect()
    response = set_aside(peer)
    node.loader.close()
    peer.exchange()
    assert response.status == Code.OK


LINEARIZABLE = RangeRequest(table=b"table", key=b"large", linearizable=True)


def test_confirmation_outlasts_a_wait_for_the_disk(node: Node) -> None:
    peer = node.connect()
    response = ask(peer, "Range", LINEARIZABLE)
    with simulated_misses(1):
        node.unconfirmed.pop().begin()
        peer.exchange()
    assert not response.closed
    node.load_all()
    assert (response.status, node.unconfirmed) == (Code.OK, [])
    assert DiskWaits(*node.loader.counts).read_count == 1


@pytest.mark.parametrize("share", [0, 1])
def test_confirmed_reads_stay_within_the_output_limit(node: Node, share: float) -> None:
    peer, counts = node.connect(), node.handler.calls["/regatta.v1.KV/Range"]
    responses = [ask(peer, "Range", LINEARIZABLE) for _ in range(200)]
    with simulated_misses(share):
        for read in node.unconfirmed:
            read.begin()
        peer.client.receive_data(peer.session.output(1 << 10))
    while node.loader.step():
        peer.client.receive_data(peer.session.output(1 << 10))
    assert 0 < sum(counts.handled) < len(responses) / 4
    peer.exchange()
    node.load_all()
    assert {response.status for response in responses} == {Code.OK}


class Router:
    """Provides the scheduler of a server."""

    def __init__(self) -> None:
        self.scheduler = Steps()

    def __call__(self, call: object) -> None:
        pytest.fail("the native handler has declined a read")


def test_short_read_passes_the_long_reads_of_another_connection(node: Node) -> None:
    router = Router()
    greedy, modest = node.connect(router), node.connect(router)
    many = [send(greedy, *READS["count"]) for _ in range(10)]
    counts = node.handler.calls["/regatta.v1.KV/Range"]
    greedy.session.receive(b"".join(iter(greedy.client.data_to_send, b"")))
    while output := greedy.session.output(1 << 20):
        greedy.client.receive_data(output)
    assert sum(counts.handled) == 3
    assert ask(modest, "Range", ONE_KEY).status == Code.OK
    # Writes and calls of Python would wait behind a queued session.
    assert (router.scheduler.queue, router.scheduler.is_exhausted) == ([], False)
    assert greedy.session.output(1 << 20) == b""  # it has had its share of this iteration
    for expected in 6, 9, 10:
        router.scheduler.reset()
        while output := greedy.session.output(1 << 20):
            greedy.client.receive_data(output)
        assert sum(counts.handled) == expected + 1
    greedy.exchange()
    assert {response.status for response in many} == {Code.OK}
