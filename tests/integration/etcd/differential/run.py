"""Sends the same random calls to the model and to servers, and compares the responses.

Servers that all agree with the model agree with each other.
"""

import random
from collections import Counter, deque
from contextlib import suppress

from regatta.etcd.pb import rpc_pb2 as rpc
from testing.etcd import Client
from testing.waiting import TIMEOUT_S
from tests.integration.etcd.differential.differences import Difference, LeftOut
from tests.integration.etcd.differential.generator import LONG_TTL_S, WATCH_IDS, Generator
from tests.integration.etcd.differential.model import Model, Refusal
from tests.integration.etcd.differential.report import contrast, describe
from tests.integration.etcd.differential.server import Server
from tests.integration.etcd.differential.watches import Streams

WEIGHTS = {
    "range": 24,
    "range_stream": 3,
    "put": 22,
    "delete_range": 5,
    "txn": 28,
    "compact": 0.8,
    "lease_grant": 1.5,
    "lease_revoke": 1.5,
    "lease_keep_alive": 1,
    "lease_time_to_live": 1.5,
    "lease_leases": 0.5,
    "watch_create": 3.5,
    "watch_cancel": 1.5,
    "watch_progress": 1,
    "watch_empty": 0.1,
    "watch_close": 0.2,
}
STREAM_COUNT = 2
WATCHES_MAX = 8  # on one stream
RECENT_COUNT = 3
SURGE_INTERVAL = 2500  # calls


class Run:
    """A sequence of calls, which depends only on the seed."""

    def __init__(
        self, clients: dict[str, Client], seed: int, patience_s: float = TIMEOUT_S
    ) -> None:
        """Test the empty servers behind *clients*; a response may take *patience_s*."""
        self.outcomes: Counter[tuple[str, str]] = Counter()
        self.event_count = 0
        self.model = Model()
        self._seed = seed
        self._patience_s = patience_s
        self._chance = random.Random(seed)
        self._generator = Generator(self.model, self._chance)
        self._servers = [Server(name, client, seed) for name, client in clients.items()]
        if any(server.revisions.exact(1) > 1 for server in self._servers):
            self._compact_all()
        self._streams = [self._open_streams() for _ in range(STREAM_COUNT)]
        self._recent: deque[tuple[str, object]] = deque(maxlen=RECENT_COUNT)

    def _compact_all(self) -> None:
        """Compact the first revision, as a migration or a restore has done for some servers."""
        self.model.call("compact", rpc.CompactionRequest(revision=1))
        for server in self._servers:
            if server.revisions.exact(1) == 1:
                server.client.compact(revision=1)

    def make_calls(self, count: int) -> None:
        """Make at least *count* calls, and end the run. Raises Difference with a report."""
        surge_at = SURGE_INTERVAL // 2
        try:
            while self.outcomes.total() < count:
                if self.outcomes.total() >= surge_at:
                    surge_at += SURGE_INTERVAL
                    for method, request in self._generator.surge():
                        with suppress(LeftOut):
                            self.outcomes[method, _outcome(self._call(method, request))] += 1
                (kind,) = self._chance.choices(list(WEIGHTS), list(WEIGHTS.values()))
                with suppress(LeftOut):
                    self._step(kind)
            for streams in self._streams:
                self._check_and_close(streams)
            self._call("range", rpc.RangeRequest(key=b"\0", range_end=b"\0"))
        except Difference as difference:
            raise Difference(self._report(difference)) from None
        finally:
            for streams in self._streams:
                streams.close()

    def _report(self, difference: Difference) -> str:
        model = self.model
        lines = [
            f"Seed {self._seed} differs at call {self.outcomes.total() + 1}. The model is at "
            f"revision {model.revision}, compacted at {model.compacted}. The last calls:",
            *(f"  {kind} {describe(request)[:2000]}" for kind, request in self._recent),
            str(difference),
        ]
        return "\n".join(lines)

    def _step(self, kind: str) -> None:
        if kind.startswith("watch_"):
            kind, outcome = self._step_watch(kind)
        else:
            outcome = _outcome(self._call(kind, getattr(self._generator, kind)()))
        self.outcomes[kind, outcome] += 1

    def _call(self, method: str, request):
        if method == "compact":
            self._prepare_compaction()
        model = self.model
        revision = model.revision
        expected = model.call(method, request)
        self._recent.append((method, request))
        if model.revision > revision:
            for streams in self._streams:
                streams.notify()
        self._compare(method, request, expected)
        if isinstance(expected, rpc.LeaseGrantResponse) and expected.TTL < LONG_TTL_S:
            # The lease may have expired already, so the responses are not compared.
            revocation = rpc.LeaseRevokeRequest(ID=expected.ID)
            revoked = model.call("lease_revoke", revocation)
            for server in self._servers:
                server.call("lease_revoke", revocation, revoked, [])
        return expected

    def _compare(self, method: str, request, expected) -> None:
        reports, agreeing = [], []
        for server in self._servers:
            server.client.timeout_s = self._patience_s
            try:
                found = server.call(method, request, expected, self.model.ranks)
            except Difference as difference:
                reports.append(f"{server.name}: {difference}")
                continue
            if type(found) is type(expected) and found == expected:
                agreeing.append(f"{server.name} agrees with the model.")
                continue
            if server.last_request != request:
                reports.append(f"{server.name} was sent: {describe(server.last_request)[:2000]}")
            reports.append(f"{server.name} differs:\n{contrast(expected, found)}")
        if reports:
            raise Difference("\n".join(agreeing + reports))

    def _prepare_compaction(self) -> None:
        for streams in self._streams:
            if streams.may_be_behind:
                streams.catch_up()
            streams.drain()

    def _open_streams(self) -> Streams:
        for server in self._servers:
            server.client.timeout_s = None  # a stream may last for the whole run
        return Streams(self.model, self._servers, self._patience_s)

    def _check_and_close(self, streams: Streams) -> None:
        if not streams.is_finished:
            streams.catch_up()
        streams.drain()
        streams.close()
        self.event_count += streams.event_count

    def _step_watch(self, kind: str) -> tuple[str, str]:
        chance = self._chance
        index = chance.randrange(STREAM_COUNT)
        streams = self._streams[index]
        if streams.is_finished:
            kind = "watch_close"
        elif kind == "watch_create" and len(streams.watches) >= WATCHES_MAX:
            kind = "watch_cancel"
        name = f"{kind} on stream {index}:"
        if kind == "watch_create":
            request = self._generator.watch()
            self._recent.append((name, request))
            return kind, streams.create(request)
        if kind == "watch_cancel":
            is_known = streams.watches and chance.random() < 0.85
            watch_id = chance.choice(list(streams.watches) if is_known else [0, -1, *WATCH_IDS])
            self._recent.append((name, watch_id))
            return kind, streams.cancel(watch_id)
        self._recent.append((name, f"{len(streams.watches)} watches"))
        if kind == "watch_progress":
            return kind, streams.request_progress()
        if kind == "watch_empty":
            return kind, streams.send_empty_request()
        if not streams.is_finished and chance.random() < 0.5:
            streams.finish()
            return kind, "the client's side"
        self._check_and_close(streams)
        self._streams[index] = self._open_streams()
        return kind, "both sides"


def _outcome(response) -> str:
    if isinstance(response, Refusal):
        return response.text.removeprefix("etcdserver: ")
    if isinstance(response, rpc.TxnResponse):
        is_nested = any(each.HasField("response_txn") for each in response.responses)
        return ("success" if response.succeeded else "failure") + " branch" + ", nested" * is_nested
    if isinstance(response, rpc.RangeResponse):
        return "cut by the limit" if response.more else "ok" if response.kvs else "no pairs"
    if isinstance(response, rpc.DeleteRangeResponse):
        return ("no pairs", "one pair", "several pairs")[min(response.deleted, 2)]
    if isinstance(response, rpc.LeaseKeepAliveResponse | rpc.LeaseTimeToLiveResponse):
        return "ok" if response.TTL > 0 else "unknown lease"
    return "ok"
