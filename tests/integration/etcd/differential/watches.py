"""Models a watch stream, and checks the same stream of each server against it.

The model says which responses are due, so a check never waits to see whether more will come. A
response too many is found when the stream is next read.
"""

import copy
import queue
import threading
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

import grpc

from regatta.etcd.pb import rpc_pb2 as rpc
from regatta.etcd.pb.kv_pb2 import Event
from tests.integration.etcd.differential.differences import Difference, tolerate
from tests.integration.etcd.differential.model import OPEN_END, Model, covers
from tests.integration.etcd.differential.report import contrast, describe
from tests.integration.etcd.differential.server import Server

NO_WATCH = -1
FRAGMENT_BYTES_MAX = 2 * 1024 * 1024
PROGRESS_PAUSE_S = 0.02
EMPTY_RANGE = rpc.WatchCreateRequest(key=b"b", range_end=b"a")


@dataclass(eq=False)
class Watch:
    """A watch of the model. It keeps its ID after a compaction has ended it, until a cancel."""

    request: rpc.WatchCreateRequest
    start: int
    is_compacted: bool

    def select(self, events: list[Event]) -> list[Event]:
        """Return the events of one revision as the watch receives them."""
        request = self.request
        # The filters NOPUT and NODELETE have the numbers of the types that they leave out.
        chosen = [e for e in events if e.type not in request.filters and covers(request, e.kv.key)]
        return [Event(type=e.type, kv=e.kv, prev_kv=self._previous(e)) for e in chosen]

    def _previous(self, event: Event):
        return event.prev_kv if self.request.prev_kv and event.HasField("prev_kv") else None


@dataclass
class Feed:
    """What a server still has to send for one watch."""

    watch: Watch
    start_number: int  # the start_revision that the server was sent
    due: deque[rpc.WatchResponse] = field(default_factory=deque)  # one for each revision
    fragments: list[Event] = field(default_factory=list)


class Receiver:
    """The stream of one server."""

    def __init__(self, server: Server, patience_s: float) -> None:
        self.server = server
        self.stream = server.client.watch()
        self.feeds: dict[int, Feed] = {}
        self._patience_s = patience_s
        self._responses: queue.SimpleQueue[object] = queue.SimpleQueue()
        self._reply: rpc.WatchResponse | None = None  # due for a create or cancel request
        self._progress_requests = 0  # those that may still get a response
        self._progress_feeds: list[Feed] = []  # those that existed at the last such request
        self._progress = 0
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        try:
            while (response := self.stream.receive()) is not None:
                self._responses.put(response)
            self._responses.put("without an error")
        except grpc.RpcError as error:
            self._responses.put(f"with {error.code().name}: {error.details()}")

    def fail(self, text: str) -> Difference:
        """Return the exception for a difference on this stream."""
        return Difference(f"{self.server.name}: {text}")

    def exchange(self, request: rpc.WatchRequest, reply: rpc.WatchResponse) -> None:
        """Send a request, and wait for *reply*."""
        self._reply = reply
        self.stream.send(request)
        self._wait(lambda: self._reply is None, lambda: describe(reply))

    def drain(self, feed: Feed) -> None:
        """Wait for all that is due for a watch."""
        self._wait(
            lambda: not feed.due,
            lambda: f"{describe(feed.due[0])}\nfor the watch {describe(feed.watch.request)}",
        )

    def allow_progress(self) -> None:
        """Accept one more progress response from now on."""
        self._progress_requests += 1
        self._progress_feeds = list(self.feeds.values())

    def await_progress(self, revision: int, may_be_dropped: bool) -> None:
        """Request progress, and wait until the stream has reached *revision*."""
        self._progress = 0
        pause_s = PROGRESS_PAUSE_S if may_be_dropped else self._patience_s
        for attempt in range(round(self._patience_s / pause_s)):
            if attempt:
                tolerate("late progress")
            self.allow_progress()
            self.stream.request_progress()
            while self._progress != revision and self._check_next(pause_s):
                pass
            if self._progress == revision:
                return
        raise self.fail(f"progress did not reach revision {revision}, but {self._progress}")

    def _wait(self, is_done: Callable[[], bool], what: Callable[[], str]) -> None:
        while not is_done():
            if not self._check_next(self._patience_s):
                raise self.fail(f"this response did not come: {what()}")

    def _check_next(self, timeout_s: float) -> bool:
        try:
            response = self._responses.get(timeout=timeout_s)
        except queue.Empty:
            return False
        if isinstance(response, str):
            raise self.fail(f"the watch stream ended {response}")
        numbers = [event.kv.mod_revision for event in response.events]
        self.server.convert_response(response)
        feed = self.feeds.get(response.watch_id)
        if response.created or (response.canceled and not response.compact_revision):
            self._compare(self._reply, response)
            self._reply = None
        elif response.watch_id == NO_WATCH:
            self._check_progress(response)
        elif feed is None or self._is_awaiting_creation(response.watch_id):
            raise self.fail(f"a response came for no watch: {describe(response)}")
        elif response.events:
            self._check_events(feed, response, min(numbers))
        else:
            self._compare(feed.due.popleft() if feed.due else None, response, feed)
        return True

    def _is_awaiting_creation(self, watch_id: int) -> bool:
        return bool(self._reply and self._reply.created and self._reply.watch_id == watch_id)

    def _compare(self, expected, found: rpc.WatchResponse, feed: Feed | None = None) -> None:
        if found != expected:
            watch = f" for the watch {describe(feed.watch.request)}" if feed else ""
            raise self.fail(f"a response differs{watch}\n{contrast(expected, found)}")

    def _check_progress(self, response: rpc.WatchResponse) -> None:
        revision = response.header.revision
        expected = rpc.WatchResponse(header={"revision": max(revision, 1)}, watch_id=NO_WATCH)
        self._compare(expected if self._progress_requests else None, response)
        self._progress_requests -= 1
        self._progress = revision
        for feed in self._progress_feeds:
            self._check_nothing_is_overtaken(feed, revision)

    def _check_nothing_is_overtaken(self, feed: Feed, revision: int) -> None:
        if feed.due and feed.due[0].header.revision <= revision:
            raise self.fail(f"revision {revision} was announced before {describe(feed.due[0])}")

    def _check_events(self, feed: Feed, response: rpc.WatchResponse, first_number: int) -> None:
        watch = feed.watch
        if watch.request.fragment:
            if len(response.events) > 1 and response.ByteSize() > FRAGMENT_BYTES_MAX:
                raise self.fail(f"a response of {response.ByteSize()} bytes was not fragmented")
            feed.fragments += response.events
            if response.fragment:
                tolerate("fragments")
                return
            events, feed.fragments = feed.fragments, []
        else:
            events = list(response.events)
        if events[0].kv.mod_revision < watch.start and 0 < feed.start_number <= first_number:
            tolerate("future start")
            events = [event for event in events if event.kv.mod_revision >= watch.start]
            if not events:
                return
        del response.events[:]
        response.events.extend(events)
        expected = rpc.WatchResponse(watch_id=response.watch_id)
        while feed.due and len(expected.events) < len(events):
            expected.MergeFrom(feed.due.popleft())
        if response.header.revision > expected.header.revision or (
            events[0].kv.mod_revision != events[-1].kv.mod_revision
        ):
            tolerate("grouping of events")
            expected.header.revision = max(response.header.revision, expected.header.revision)
        self._compare(expected, response, feed)
        self._check_nothing_is_overtaken(feed, response.header.revision)


class Streams:
    """One watch stream of the model, and its counterpart on each server.

    The methods that send a request return its outcome, for the statistics.
    """

    def __init__(self, model: Model, servers: list[Server], patience_s: float) -> None:
        self.watches: dict[int, Watch] = {}
        self.is_finished = False  # the client has closed its side
        self.may_be_behind = False  # a watch from the past has not been seen to catch up
        self.event_count = 0
        self._model = model
        self._next_id = 0
        self._receivers = [Receiver(server, patience_s) for server in servers]

    def create(self, request: rpc.WatchCreateRequest) -> str:
        """Create a watch, or see it refused."""
        model = self._model
        reply = rpc.WatchResponse(header=model.header(), created=True)
        if reason := self._refusal(request):
            reply.MergeFrom(rpc.WatchResponse(watch_id=NO_WATCH, canceled=True))
            reply.cancel_reason = reason
            for receiver in self._receivers:
                receiver.exchange(self._convert(request, receiver), reply)
            return reason
        reply.watch_id = watch_id = request.watch_id or self._choose_id()
        start = request.start_revision or model.revision + 1
        self.watches[watch_id] = watch = Watch(request, start, start < model.compacted)
        sent = [self._convert(request, receiver) for receiver in self._receivers]
        for receiver, each in zip(self._receivers, sent, strict=True):
            receiver.feeds[watch_id] = Feed(watch, each.create_request.start_revision)
        if watch.is_compacted:
            self._expect(
                rpc.WatchResponse(
                    header={}, watch_id=watch_id, canceled=True, compact_revision=model.compacted
                )
            )
        else:
            for revision in range(start, model.revision + 1):
                self._expect_events(watch_id, revision)
        for receiver, each in zip(self._receivers, sent, strict=True):
            receiver.exchange(each, reply)
        if start <= model.revision:
            self.may_be_behind = True
            return "compacted" if watch.is_compacted else "from the past"
        return "from the future" if request.start_revision else "from now"

    def _refusal(self, request: rpc.WatchCreateRequest) -> str:
        if request.start_revision < 0:
            return "etcdserver: mvcc: required revision has been compacted"
        if request.range_end not in (b"", OPEN_END) and request.range_end <= request.key:
            return "mvcc: watcher range is empty"
        if request.watch_id and request.watch_id in self.watches:
            return "mvcc: duplicate watch ID provided on the WatchStream"
        return ""

    def _choose_id(self) -> int:
        while self._next_id in self.watches:
            self._next_id += 1
        self._next_id += 1
        return self._next_id - 1

    def _convert(self, request: rpc.WatchCreateRequest, receiver: Receiver) -> rpc.WatchRequest:
        sent, revisions = copy.deepcopy(request), receiver.server.revisions
        # The gap before the compacted revision is compacted, too.
        is_exact = request.start_revision <= self._model.compacted
        convert = revisions.exact if is_exact else revisions.or_earlier
        sent.start_revision = convert(request.start_revision)
        return rpc.WatchRequest(create_request=sent)

    def notify(self) -> None:
        """Expect the events of the model's newest revision."""
        for watch_id, watch in self.watches.items():
            if not watch.is_compacted and watch.start <= self._model.revision:
                self._expect_events(watch_id, self._model.revision)

    def _expect_events(self, watch_id: int, revision: int) -> None:
        if events := self.watches[watch_id].select(self._model.events[revision]):
            self.event_count += len(events)
            header = rpc.ResponseHeader(revision=revision)
            self._expect(rpc.WatchResponse(header=header, watch_id=watch_id, events=events))

    def _expect(self, response: rpc.WatchResponse) -> None:
        for receiver in self._receivers:
            receiver.feeds[response.watch_id].due.append(response)

    def cancel(self, watch_id: int) -> str:
        """Cancel a watch, which need not exist."""
        request = rpc.WatchRequest(cancel_request={"watch_id": watch_id})
        watch = self.watches.pop(watch_id, None)
        if watch is None:
            self._send_without_response(request)
            return "unknown ID"
        reply = rpc.WatchResponse(header=self._model.header(), watch_id=watch_id, canceled=True)
        for receiver in self._receivers:
            receiver.drain(receiver.feeds[watch_id])
            receiver.exchange(request, reply)
            del receiver.feeds[watch_id]
        return "after a compaction" if watch.is_compacted else "ok"

    def send_empty_request(self) -> str:
        """Send a request of no kind."""
        self._send_without_response(rpc.WatchRequest())
        return "ignored"

    def _send_without_response(self, request: rpc.WatchRequest) -> None:
        for receiver in self._receivers:
            receiver.stream.send(request)
        # Requests are served in order, so the refusal shows that this one has been served.
        self.create(EMPTY_RANGE)

    def _blocking_ids(self) -> list[int]:
        """Return the watches for which etcd ignores a progress request."""
        return [
            watch_id
            for watch_id, watch in self.watches.items()
            if watch.is_compacted or watch.request.start_revision > self._model.revision
        ]

    def request_progress(self) -> str:
        """Request progress, and check that it follows all events."""
        blocking_ids = self._blocking_ids()
        if self.watches and not blocking_ids:
            for receiver in self._receivers:
                receiver.await_progress(self._model.revision, self.may_be_behind)
            if self.may_be_behind:
                self.create(EMPTY_RANGE)  # so that no repeated request is still on its way
            self.may_be_behind = False
            return "answered"
        for receiver in self._receivers:
            newest = receiver.server.revisions.exact(self._model.revision)
            feeds = [receiver.feeds[watch_id] for watch_id in blocking_ids]
            if feeds and all(not f.watch.is_compacted and f.start_number <= newest for f in feeds):
                tolerate("future start")
                receiver.allow_progress()
        self._send_without_response(rpc.WatchRequest(progress_request={}))
        return "ignored"

    def drain(self) -> None:
        """Wait for all responses that are due."""
        for receiver in self._receivers:
            for feed in receiver.feeds.values():
                receiver.drain(feed)

    def catch_up(self) -> None:
        """Wait until no watch is behind. Cancel those that would keep the server from saying so."""
        for watch_id in self._blocking_ids():
            self.cancel(watch_id)
        self.request_progress()
        self.may_be_behind = False

    def finish(self) -> None:
        """Close the client's side of the stream, which does not end its watches."""
        self.catch_up()
        self.is_finished = True
        for receiver in self._receivers:
            receiver.stream.finish()

    def close(self) -> None:
        """Cancel the calls, without any check."""
        for receiver in self._receivers:
            receiver.stream.close()
