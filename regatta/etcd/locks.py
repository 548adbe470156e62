"""The services v3lockpb.Lock and v3electionpb.Election.

Both keep a queue of keys under a name, in the order of their create revisions. The keys are those
that Go's client makes by itself, so both kinds of clients exclude each other. Keys that one
revision has created, such as a restore, are in the order of their names.
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress

from regatta.base.errors import RegattaError
from regatta.etcd.callers import Caller
from regatta.etcd.kv import EtcdKV
from regatta.etcd.leases import EtcdLease
from regatta.etcd.pb.election_pb2 import (
    CampaignRequest,
    CampaignResponse,
    LeaderKey,
    LeaderRequest,
    LeaderResponse,
    ProclaimRequest,
    ProclaimResponse,
    ResignRequest,
    ResignResponse,
)
from regatta.etcd.pb.kv_pb2 import Event, KeyValue
from regatta.etcd.pb.lock_pb2 import LockRequest, LockResponse, UnlockRequest, UnlockResponse
from regatta.etcd.pb.rpc_pb2 import (
    Compare,
    DeleteRangeRequest,
    LeaseGrantRequest,
    PutRequest,
    RangeRequest,
    RangeResponse,
    RequestOp,
    ResponseHeader,
    TxnRequest,
    TxnResponse,
    WatchCreateRequest,
    WatchResponse,
)
from regatta.etcd.watch import EtcdWatch

default_ttl_s = 60  # of the lease that a request without one gets

# These have the code UNKNOWN, as in etcd.
SESSION_EXPIRED = "mutex: session is expired"
NOT_LEADER = "election: not leader"
NO_LEADER = "election: no leader"
NO_LEADER_KEY = '"leader" field must be provided'


class KeyQueues:
    """The queues of all names."""

    def __init__(self, kv: EtcdKV, lease: EtcdLease, watch: EtcdWatch) -> None:
        self.kv, self._lease, self._watch = kv, lease, watch
        self._leaving: set[asyncio.Task[None]] = set()

    async def acquire(
        self, name: bytes, lease: int, value: bytes, caller: Caller
    ) -> tuple[ResponseHeader, LeaderKey]:
        """Join a queue, and wait until this key is its first.

        A call that is given up leaves the queue, if it has created the key or has waited with it.
        So, as in etcd, a holder that calls again keeps its key.
        """
        if not lease:
            lease = (await self._lease.lease_grant(LeaseGrantRequest(TTL=default_ttl_s), caller)).ID
        own = LeaderKey(name=name + b"/", key=b"%b/%x" % (name, lease), lease=lease)
        put = PutRequest(key=own.key, value=value, lease=lease)
        get = RequestOp(request_range=RangeRequest(key=own.key))
        txn = TxnRequest(
            compare=[created_at(own)], success=[RequestOp(request_put=put)], failure=[get]
        )
        caller.check(queue_of(name))
        joining, has_waited = asyncio.ensure_future(self.kv.txn(txn, caller)), False
        try:
            joined = await asyncio.shield(joining)
            own.rev = create_revision_in(joined)
            if not joined.succeeded and joined.responses[0].response_range.kvs[0].value != value:
                await self.write_if_owned(own, RequestOp(request_put=put), caller)
            while True:
                header, predecessor = await self._predecessor(name, own, caller)
                if predecessor is None:
                    return header, own
                has_waited = True
                await self._until_deleted(predecessor, header.revision, caller)
        except asyncio.CancelledError:
            # At shutdown the key stays, so that the client keeps its place when it retries.
            if caller.is_cancelled():
                task = asyncio.create_task(self._leave(joining, own, caller, has_waited=has_waited))
                self._leaving.add(task)
                task.add_done_callback(self._leaving.discard)
            raise

    async def _until_deleted(self, key: bytes, after: int, caller: Caller) -> None:
        caller.require_presence()
        awaited = WatchCreateRequest(key=key, filters=[WatchCreateRequest.NOPUT])
        async with aclosing(self.events(awaited, after, caller)) as events:
            await anext(events, None)

    async def _predecessor(
        self, name: bytes, own: LeaderKey, caller: Caller
    ) -> tuple[ResponseHeader, bytes | None]:
        """Return a key that is ahead of *own*, if any. Raises RegattaError if *own* has left."""
        request = queue_of(name)
        request.sort_order, request.limit = RangeRequest.DESCEND, 2
        request.max_create_revision, request.keys_only = own.rev, True
        found = await self.kv.read(request, caller)
        if sum(pair.create_revision == own.rev for pair in found.kvs) > 1:
            request.max_create_revision = own.rev - 1
            if (older := await self.kv.read(request, caller)).kvs:
                return older.header, older.kvs[0].key
            request.max_create_revision = own.rev
            request.range_end, request.sort_target = own.key + b"\0", RangeRequest.KEY
            found = await self.kv.read(request, caller)
        if not found.kvs or (found.kvs[0].key, found.kvs[0].create_revision) != (own.key, own.rev):
            raise RegattaError(SESSION_EXPIRED)
        return found.header, found.kvs[1].key if len(found.kvs) > 1 else None

    async def _leave(
        self,
        joining: asyncio.Future[TxnResponse],
        own: LeaderKey,
        caller: Caller,
        *,
        has_waited: bool,
    ) -> None:
        with suppress(RegattaError):  # the key then ends with its lease
            joined = await joining
            if joined.succeeded or has_waited:
                own.rev = create_revision_in(joined)
                await self.delete_if_owned(own, caller)

    async def events(
        self, request: WatchCreateRequest, after: int, caller: Caller
    ) -> AsyncGenerator[tuple[WatchResponse, Event]]:
        """Yield the events of a watch after a revision. It ends if some are no longer known."""
        request.start_revision = after + 1
        async with aclosing(self._watch.responses(request, caller)) as responses:
            async for response in responses:
                if response.cancel_reason:
                    raise RegattaError(response.cancel_reason)
                if response.canceled:
                    return
                for event in response.events:
                    yield response, event

    async def first(self, name: bytes, caller: Caller) -> RangeResponse:
        """Return the first key of a queue, if it has any."""
        request = queue_of(name)
        request.limit = 1
        return await self.kv.read(request, caller)

    async def write_if_owned(self, own: LeaderKey, write: RequestOp, caller: Caller) -> TxnResponse:
        """Write a key of a queue, unless it has left the queue since it joined."""
        return await self.kv.txn(TxnRequest(compare=[created_at(own)], success=[write]), caller)

    async def delete_if_owned(self, own: LeaderKey, caller: Caller) -> TxnResponse:
        """Remove a key from its queue."""
        delete = RequestOp(request_delete_range=DeleteRangeRequest(key=own.key))
        return await self.write_if_owned(own, delete, caller)


class EtcdLock:
    """Handlers of v3lockpb.Lock."""

    def __init__(self, queues: KeyQueues) -> None:
        self._queues = queues

    async def lock(self, request: LockRequest, caller: Caller) -> LockResponse:
        """Wait for a lock, and return the key that holds it."""
        header, own = await self._queues.acquire(request.name, request.lease, b"", caller)
        return LockResponse(header=header, key=own.key)

    async def unlock(self, request: UnlockRequest, caller: Caller) -> UnlockResponse:
        """Release a lock."""
        deleted = await self._queues.kv.delete_range(DeleteRangeRequest(key=request.key), caller)
        return UnlockResponse(header=deleted.header)


class EtcdElection:
    """Handlers of v3electionpb.Election."""

    def __init__(self, queues: KeyQueues) -> None:
        self._queues = queues

    async def campaign(self, request: CampaignRequest, caller: Caller) -> CampaignResponse:
        """Wait until the candidate is the leader."""
        header, own = await self._queues.acquire(request.name, request.lease, request.value, caller)
        own.name = request.name
        return CampaignResponse(header=header, leader=own)

    async def proclaim(self, request: ProclaimRequest, caller: Caller) -> ProclaimResponse:
        """Change the leader's value."""
        own = leader_in(request)
        put = PutRequest(key=own.key, value=request.value, lease=own.lease)
        written = await self._queues.write_if_owned(own, RequestOp(request_put=put), caller)
        if not written.succeeded:
            raise RegattaError(NOT_LEADER)
        return ProclaimResponse(header=written.header)

    async def leader(self, request: LeaderRequest, caller: Caller) -> LeaderResponse:
        """Return the leader's key and value."""
        found = await self._queues.first(request.name, caller)
        if not found.kvs:
            raise RegattaError(NO_LEADER)
        return LeaderResponse(header=found.header, kv=found.kvs[0])

    async def observe(
        self, request: LeaderRequest, caller: Caller
    ) -> AsyncGenerator[LeaderResponse]:
        """Yield the leader's key and value, and again whenever either changes."""
        reported = KeyValue()
        while True:
            found = await self._queues.first(request.name, caller)
            queue = queue_of(request.name)
            watched = WatchCreateRequest(key=queue.key, range_end=queue.range_end)
            if found.kvs:
                watched = WatchCreateRequest(key=found.kvs[0].key)
            if found.kvs and found.kvs[0] != reported:
                yield LeaderResponse(header=found.header, kv=(reported := found.kvs[0]))
            leader = watched.key if found.kvs else None
            changes = self._queues.events(watched, found.header.revision, caller)
            async with aclosing(changes) as events:
                async for response, event in events:
                    if (leader := leader or event.kv.key) != event.kv.key:
                        continue
                    if event.type == Event.DELETE:
                        break
                    response.header.revision = event.kv.mod_revision
                    yield LeaderResponse(header=response.header, kv=(reported := event.kv))

    async def resign(self, request: ResignRequest, caller: Caller) -> ResignResponse:
        """Give up the leadership, or the candidacy."""
        deleted = await self._queues.delete_if_owned(leader_in(request), caller)
        return ResignResponse(header=deleted.header)


def queue_of(name: bytes) -> RangeRequest:
    """Return the request for the keys of a queue, in its order."""
    return RangeRequest(key=name + b"/", range_end=name + b"0", sort_target=RangeRequest.CREATE)


def created_at(own: LeaderKey) -> Compare:
    """Return the condition that a key has its create revision; 0 means that it is missing."""
    return Compare(key=own.key, target=Compare.CREATE, create_revision=own.rev)


def create_revision_in(joined: TxnResponse) -> int:
    """Return the create revision of a key that has joined a queue, or was already in it."""
    if joined.succeeded:
        return joined.header.revision
    return joined.responses[0].response_range.kvs[0].create_revision


def leader_in(request: ProclaimRequest | ResignRequest) -> LeaderKey:
    """Return the key in a request. Raises RegattaError if it has none."""
    if not request.HasField("leader"):
        raise RegattaError(NO_LEADER_KEY)
    return request.leader
