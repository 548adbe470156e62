"""Runs the requests that follower clusters forward. Every node does so, on its API port.

A forwarded request never waits for an earlier one. During a switchover, it can return to a node
that it has passed, where it would wait for itself.
"""

from typing import TYPE_CHECKING, NamedTuple

from google.protobuf.message import DecodeError, Message

from regatta.base import limits
from regatta.base.error_encoding import encode_details
from regatta.base.errors import InvalidArgument, RegattaError
from regatta.etcd import errors
from regatta.etcd.callers import Caller
from regatta.etcd.key_space import KeySpace
from regatta.etcd.kv import EtcdKV, decode_txn
from regatta.etcd.lease_keys import require_use
from regatta.etcd.leases import EtcdLease
from regatta.etcd.origin import LeaderCluster
from regatta.etcd.pb.forwarding_pb2 import Renewals
from regatta.etcd.pb.rpc_pb2 import CompactionRequest, LeaseGrantRequest, LeaseRevokeRequest
from regatta.etcd.request_limits import HIGHEST_LIMITS
from regatta.etcd.validation import decoded
from regatta.pb.following_pb2 import ForwardRequest, ForwardResponse
from regatta.server.api.call_context import Context
from regatta.server.api.responses import explain
from regatta.tables.engine import Engine, check_table_name, newest_revision

if TYPE_CHECKING:
    from regatta.replication.follower_node import Follower

tables_kept_max = 64


class ServedTable(NamedTuple):
    """A key space, and the services that change it."""

    space: KeySpace
    kv: EtcdKV
    lease: EtcdLease


class ForwardedRequests:
    """Handles regatta.following.v1.Etcd/Forward, for any table."""

    def __init__(
        self, engine: Engine, follower: "Follower | None", topics: frozenset[bytes]
    ) -> None:
        """With a *follower*, the requests for followed tables are forwarded further."""
        self._engine, self._follower, self._topics = engine, follower, topics
        self._tables: dict[bytes, ServedTable] = {}

    async def forward(self, request: ForwardRequest, context: Context) -> ForwardResponse:
        """Run a request with the permissions of the follower cluster."""
        check_table_name(request.table)
        table = self._table(request.table)
        caller = Caller(context, request.table, context.author(request))
        try:
            if not table.space.has_begun:
                await self._engine.catch_up(request.table)
            if not table.space.has_begun:
                caller.require_writer()  # opening it changes the table
            return await run(table, request, caller)
        except RegattaError as error:
            sent = errors.translated(explain(error, request.operation))
            return ForwardResponse(code=sent.code, error=str(sent), details=encode_details(sent))

    def _table(self, name: bytes) -> ServedTable:
        if name not in self._tables:
            if len(self._tables) == tables_kept_max:
                del self._tables[next(iter(self._tables))]
            engine, follower = self._engine, self._follower
            origin = (
                None
                if follower is None
                else LeaderCluster(engine, follower, name, batches_reads=False)
            )
            space = KeySpace(
                engine, name, origin, is_topic=name in self._topics, request_limits=HIGHEST_LIMITS
            )
            self._tables[name] = ServedTable(space, EtcdKV(space), EtcdLease(space))
        return self._tables[name]


async def run(table: ServedTable, request: ForwardRequest, caller: Caller) -> ForwardResponse:
    """Run one of the operations."""
    space, message = table.space, request.request
    response: Message
    match request.operation:
        case "CatchUp":
            await space.catch_up()
            return ForwardResponse(revision=newest_revision(space.state()))
        case "Renew":
            leases = decoded(Renewals, message).leases[: 2 * limits.slice_pairs_max]
            if not leases:
                raise InvalidArgument("request: it names no lease")
            await require_use(space, leases, caller)
            revision, ttls_s = await table.lease.renewer.renew_now(sorted(set(leases)))
            response = Renewals(ttls_s=[ttls_s[lease] for lease in leases], revision=revision)
            return ForwardResponse(response=response.SerializeToString())
        case "Txn":
            try:
                txn = decode_txn(HIGHEST_LIMITS, message)
            except DecodeError:
                raise InvalidArgument("request: cannot decode the transaction") from None
            response = await table.kv.txn(txn, caller)
        case "Compact":
            response = await table.kv.compact(decoded(CompactionRequest, message), caller)
        case "LeaseGrant":
            response = await table.lease.lease_grant(decoded(LeaseGrantRequest, message), caller)
        case "LeaseRevoke":
            response = await table.lease.lease_revoke(decoded(LeaseRevokeRequest, message), caller)
        case _:
            raise InvalidArgument("operation is unknown to the leader cluster: upgrade it")
    revision = newest_revision(space.state())
    return ForwardResponse(response=response.SerializeToString(), revision=revision)
