"""Sends the model's requests to a server, and converts the responses to the model's terms."""

import copy
import random
import time
from collections.abc import Iterator

import grpc

from regatta.etcd.pb import rpc_pb2 as rpc
from regatta.etcd.pb.kv_pb2 import KeyValue
from testing.etcd import Client
from tests.integration.etcd.differential.differences import Difference, tolerate
from tests.integration.etcd.differential.generator import INT64_MAX
from tests.integration.etcd.differential.model import Ranks, Refusal, unwrap

BEYOND_ANY_GAP = 1 << 32


class Revisions:
    """The numbers that a server has given to the model's revisions."""

    def __init__(self, chance: random.Random, first: int) -> None:
        self._chance = chance
        self._numbers = [first - 1, first]  # indexed by the model's revision
        self._revisions = {0: 0, first: 1}

    @property
    def newest(self) -> int:
        """The newest revision that the server has shown, in the model's terms."""
        return len(self._numbers) - 1

    def learn(self, number: int) -> None:
        """Take the number in a response's header as the next revision, if it is a new one."""
        if number > self._numbers[-1]:
            self._numbers.append(number)
            self._revisions[number] = self.newest
            if number != self.newest:
                tolerate("revision numbers")

    def to_model(self, number: int) -> int:
        """Return the revision for a number. One that no change has had is shown as negative."""
        return self._revisions.get(number, -abs(number))

    def exact(self, revision: int) -> int:
        """Return the number of a revision. A future one keeps its distance from the newest."""
        if revision > self.newest:
            return min(self._numbers[-1] + revision - self.newest, INT64_MAX)
        return self._numbers[revision] if revision > 0 else revision

    def or_later(self, revision: int) -> int:
        """Return the number of a revision, or one from the gap after it."""
        if not 0 < revision < self.newest:
            return self.exact(revision)
        return self._chance.choice((self._numbers[revision], self._numbers[revision + 1] - 1))

    def or_earlier(self, revision: int) -> int:
        """Return the number of a revision, or one from the gap before it."""
        if not 0 < revision <= self.newest:
            return self.exact(revision)
        return self._chance.choice((self._numbers[revision], self._numbers[revision - 1] + 1))

    def lower_bound(self, revision: int) -> int:
        """Convert a filter's minimum, which may also meet the transaction's own changes."""
        return self._beyond(revision) if revision > self.newest + 1 else self.or_earlier(revision)

    def upper_bound(self, revision: int) -> int:
        """Convert a filter's maximum, which may also meet the transaction's own changes."""
        return self._beyond(revision) if revision > self.newest else self.or_later(revision)

    def _beyond(self, revision: int) -> int:
        return min(self.exact(revision) + BEYOND_ANY_GAP, INT64_MAX)


class Server:
    """A server under test, which must be empty at first."""

    def __init__(self, name: str, client: Client, seed: int) -> None:
        self.name = name
        self.client = client
        self.revisions = Revisions(random.Random(seed), client.range(key=b"a").header.revision)
        self.last_request = None  # as it was sent
        self._lease_ids: dict[int, int] = {}  # those that the server chose, by the model's ID
        self._model_lease_ids: dict[int, int] = {}
        self._start_s = time.monotonic()

    def call(self, method: str, request, expected, ranks: list[Ranks]):
        """Return the response or the Refusal. *expected* and *ranks* resolve free choices."""
        self.last_request = sent = copy.deepcopy(request)
        self._convert_request(sent)
        try:
            response = self._send(method, sent)
        except grpc.RpcError as error:
            return Refusal(error.code(), error.details())
        self.revisions.learn(response.header.revision)
        if method == "lease_grant" and not request.ID and not isinstance(expected, Refusal):
            self._learn_lease_id(expected.ID, response.ID)
        self.convert_response(response)
        if response != expected and not isinstance(expected, Refusal):
            self._resolve_choices(response, expected, ranks)
        return response

    def _send(self, method: str, request):
        if method == "range_stream":
            return _join_chunks([each.range_response for each in self.client.range_stream(request)])
        if method == "lease_keep_alive":
            with self.client.lease_keep_alive() as stream:
                first = stream.renew(request.ID)
                stream.send(request)
                stream.finish()
                if first is None or (stream.receive(), stream.receive()) != (first, None):
                    raise Difference("two renewals did not get two equal responses, and no more")
                return first
        return getattr(self.client, method)(request)

    def _learn_lease_id(self, model_id: int, chosen_id: int) -> None:
        if chosen_id <= 0 or chosen_id in self._model_lease_ids:
            raise Difference(f"the server chose the lease ID {chosen_id}")
        tolerate("chosen lease ID")
        self._lease_ids[model_id] = chosen_id
        self._model_lease_ids[chosen_id] = model_id

    def _convert_request(self, request) -> None:
        revisions = self.revisions
        match request:
            case rpc.RangeRequest():
                request.revision = revisions.or_later(request.revision)
                request.min_mod_revision = revisions.lower_bound(request.min_mod_revision)
                request.max_mod_revision = revisions.upper_bound(request.max_mod_revision)
                request.min_create_revision = revisions.lower_bound(request.min_create_revision)
                request.max_create_revision = revisions.upper_bound(request.max_create_revision)
            case rpc.PutRequest():
                request.lease = self._lease_ids.get(request.lease, request.lease)
            case rpc.TxnRequest():
                for part in (*request.compare, *map(unwrap, (*request.success, *request.failure))):
                    self._convert_request(part)
            case rpc.Compare():
                field = request.WhichOneof("target_union")
                if field == "lease":
                    request.lease = self._lease_ids.get(request.lease, request.lease)
                elif field in ("create_revision", "mod_revision"):
                    loose = {
                        request.GREATER: revisions.or_later,
                        request.LESS: revisions.or_earlier,
                    }
                    convert = loose.get(request.result, revisions.exact)
                    setattr(request, field, convert(getattr(request, field)))
            case rpc.CompactionRequest():
                request.revision = revisions.exact(request.revision)
            case _ if hasattr(request, "ID"):
                request.ID = self._lease_ids.get(request.ID, request.ID)

    def convert_response(self, response) -> None:
        """Replace the server's identity, revisions and lease IDs in *response*."""
        header = response.header
        if not (header.cluster_id and header.member_id and header.raft_term):
            raise Difference(f"the header of this response is incomplete:\n{response}"[:1000])
        tolerate("identity")
        header.cluster_id = header.member_id = header.raft_term = 0
        self._convert_message(response)

    def _convert_message(self, message) -> None:
        to_model = self.revisions.to_model
        if isinstance(message, KeyValue):
            message.create_revision = to_model(message.create_revision)
            message.mod_revision = to_model(message.mod_revision)
            message.lease = self._model_lease_ids.get(message.lease, message.lease)
            return
        for field, value in message.ListFields():
            if field.name in ("revision", "compact_revision"):
                setattr(message, field.name, to_model(value))
            elif field.name == "ID":
                message.ID = self._model_lease_ids.get(value, value)
            elif field.message_type:
                for part in [value] if hasattr(value, "ListFields") else value:
                    self._convert_message(part)

    def _resolve_choices(self, response, expected, ranks: list[Ranks]) -> None:
        """Replace what the server was free to choose by the model's choice."""
        if isinstance(response, rpc.LeaseLeasesResponse):
            tolerate("order of leases")
            response.leases.sort(key=lambda lease: lease.ID)
        elif isinstance(response, rpc.LeaseTimeToLiveResponse):
            if response.keys != sorted(response.keys):
                tolerate("order of leases")
                response.keys.sort()
            passed_s = time.monotonic() - self._start_s
            if 0 < expected.TTL - response.TTL <= passed_s + 1:
                tolerate("remaining TTL")
                response.TTL = expected.TTL
        for ranges in zip(_ranges_in(response), _ranges_in(expected), ranks, strict=False):
            _resolve_ties(*ranges)


def _join_chunks(chunks: list[rpc.RangeResponse]) -> rpc.RangeResponse:
    joined = rpc.RangeResponse()
    for chunk in chunks:
        if joined.HasField("header") or joined.more or joined.count:
            raise Difference("a chunk before the last has more than pairs")
        joined.MergeFrom(chunk)
    if len(chunks) > 1:
        tolerate("chunks")
    return joined


def _ranges_in(response) -> Iterator[rpc.RangeResponse]:
    if isinstance(response, rpc.RangeResponse):
        yield response
    elif isinstance(response, rpc.TxnResponse):
        for operation in response.responses:
            if name := operation.WhichOneof("response"):
                yield from _ranges_in(getattr(operation, name))


def _resolve_ties(found: rpc.RangeResponse, expected: rpc.RangeResponse, ranks: Ranks) -> None:
    if found == expected or len({pair.key for pair in found.kvs}) != len(expected.kvs):
        return
    places = zip(found.kvs, expected.kvs, strict=False)
    if len(found.kvs) == len(expected.kvs) and all(
        ranks.get(pair.key) == (ranks[other.key][0], pair) for pair, other in places
    ):
        tolerate("ties in a sort")
        del found.kvs[:]
        found.kvs.extend(expected.kvs)
