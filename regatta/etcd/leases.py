"""The service etcdserverpb.Lease."""

import asyncio
import secrets
from functools import partial

from regatta.base import limits
from regatta.base.errors import NotFound, OutOfRange, ResourceExhausted
from regatta.etcd import errors
from regatta.etcd.callers import READ, Caller
from regatta.etcd.duplex import Duplex
from regatta.etcd.key_space import KeySpace
from regatta.etcd.lease_keys import keys_of, records_of, require_use
from regatta.etcd.pb.rpc_pb2 import (
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseLeasesRequest,
    LeaseLeasesResponse,
    LeaseRevokeRequest,
    LeaseRevokeResponse,
    LeaseStatus,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
from regatta.etcd.renewals import LeaseRenewer
from regatta.etcd.validation import NO_END
from regatta.pb import regatta_pb2
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.storage import RangeScan, leases
from regatta.tables.engine import ReadSnapshot


class EtcdLease:
    """Handlers of etcdserverpb.Lease."""

    def __init__(self, space: KeySpace) -> None:
        self._space, self.renewer = space, LeaseRenewer(space)

    async def lease_grant(self, request: LeaseGrantRequest, caller: Caller) -> LeaseGrantResponse:
        """Create a lease."""
        caller.require_writer()
        if limits.lease_ttl_s_max < request.TTL:
            raise OutOfRange(errors.TTL_TOO_LARGE)
        local = partial(self._grant, request, caller)
        return await self._space.write("LeaseGrant", request, LeaseGrantResponse, caller, local)

    async def _grant(self, request: LeaseGrantRequest, caller: Caller) -> LeaseGrantResponse:
        space = self._space
        lease = request.ID or 1 + secrets.randbelow(2**63 - 1)
        ttl_s = max(request.TTL, limits.lease_ttl_s_min)
        record = KeyValue(key=leases.lease_key(lease), value=leases.ttl_value(ttl_s))
        record.deadline_ms = space.engine.time_ms() + ttl_s * 1000
        command = Command(type=Command.GRANT_LEASE, kv=record)
        result = await space.propose(command, caller, adds_data=True)
        return LeaseGrantResponse(header=space.header(result.number), ID=lease, TTL=ttl_s)

    async def lease_revoke(
        self, request: LeaseRevokeRequest, caller: Caller
    ) -> LeaseRevokeResponse:
        """End a lease, and delete its keys in one revision."""
        await require_use(self._space, [request.ID], caller)
        local = partial(self._revoke, request, caller)
        return await self._space.write("LeaseRevoke", request, LeaseRevokeResponse, caller, local)

    async def _revoke(self, request: LeaseRevokeRequest, caller: Caller) -> LeaseRevokeResponse:
        space = self._space
        if not request.ID:
            raise NotFound(errors.LEASE_NOT_FOUND)
        command = Command(type=Command.REVOKE_LEASE, kv=KeyValue(key=leases.lease_key(request.ID)))
        result = await space.propose(command, caller)
        return LeaseRevokeResponse(header=space.header(result.number))

    async def lease_keep_alive(self, duplex: Duplex, caller: Caller) -> None:
        """Renew the leases that a stream names, until the client has closed its side."""
        await self.renewer.serve(duplex, caller)

    async def lease_time_to_live(
        self, request: LeaseTimeToLiveRequest, caller: Caller
    ) -> LeaseTimeToLiveResponse:
        """Return the remaining time of a lease, and its keys if they are requested."""
        space = self._space
        await space.catch_up()
        revision, records = await records_of(space, [request.ID], caller.client)
        header, record = space.header(revision), records.get(request.ID)
        response = LeaseTimeToLiveResponse(header=header, ID=request.ID, TTL=-1)
        if record is not None:
            response.grantedTTL = leases.ttl_of(record[0])
            left_s = (record[1] - space.engine.time_ms() - 1) // 1000
            response.TTL = min(max(left_s, 0), response.grantedTTL)
        if record is not None and request.keys:
            async with caller.reserve(limits.lease_keys_bytes_max):
                keys = await keys_of(space, request.ID, caller, READ)
                await asyncio.to_thread(response.keys.extend, keys)
        return response

    async def lease_leases(
        self, request: LeaseLeasesRequest, caller: Caller
    ) -> LeaseLeasesResponse:
        """List all leases."""
        space = self._space
        caller.require(READ, NO_END, NO_END)  # whoever knows a lease's id can renew it
        await space.catch_up()
        response = LeaseLeasesResponse(header=space.header())
        query = regatta_pb2.RangeRequest(key=leases.PREFIX, range_end=leases.PREFIX_END)

        def start(snapshot: ReadSnapshot) -> tuple[None, RangeScan]:
            return None, snapshot.scan(space.state(snapshot).table_id, query, with_leases=True)

        async with caller.reserve(limits.etcd_held_bytes_max):
            while query.key:
                async with space.engine.reading(caller.client) as reading:
                    _, scan = await reading.begin(start)
                    page, query.key = scan.take_page()[0], scan.next_key or b""
                await asyncio.to_thread(add_leases, response, page)
        return response


def add_leases(response: LeaseLeasesResponse, page: bytes) -> None:
    """Add the leases whose records are in a page of a scan. Raises ResourceExhausted."""
    records = regatta_pb2.RangeResponse.FromString(page).kvs
    response.leases.extend(LeaseStatus(ID=leases.lease_of(record.key)) for record in records)
    if len(response.leases) > limits.etcd_listed_leases_max:
        raise ResourceExhausted(
            f"there are more than {limits.etcd_listed_leases_max:,} leases, which cannot be listed"
        )
