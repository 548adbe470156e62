"""The console's JSON API. A caller has the same permissions as on the API port."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from typing import Any, TypeVar

from google.protobuf.message import Message

from regatta.base import clock, limits
from regatta.base.errors import (
    Aborted,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    PermissionDenied,
    Reason,
    RegattaError,
    Unauthenticated,
    Unavailable,
    table_not_found,
)
from regatta.base.http2 import memory_state
from regatta.base.measure.call_counters import call_bounds_s
from regatta.config import FLAGS, Settings
from regatta.kafka.catch_up import unknown
from regatta.kafka.metrics import TopicMetrics
from regatta.pb.mvcc_pb2 import Compare, KeyValue, RequestOp
from regatta.pb.regatta_pb2 import (
    ChangesRequest,
    ChangesResponse,
    HistoryStatusRequest,
    HistoryStatusResponse,
    ListMembersRequest,
    MemberListRequest,
    RangeRequest,
    RangeResponse,
    ReplicationStatusRequest,
    RollbackRequest,
    RollbackResponse,
    TableHistory,
    TxnRequest,
    TxnResponse,
    WatchRequest,
)
from regatta.server.admin import NodeParts, NodeStatus
from regatta.server.admin.disk_waits import uncached_reads
from regatta.server.admin.rates import Counts, count_calls, kind_of
from regatta.server.api import event_stream
from regatta.server.api.call_context import Context
from regatta.server.api.cluster import visible_tables
from regatta.server.api.event_stream import end_of_prefix
from regatta.server.api.json_codec import PLAIN
from regatta.server.console import (
    following,
    health,
    key_browser as keys,
    quotas,
    revision_groups,
    versions,
)
from regatta.server.console.fields import Fields, Json, bytes_in, encoded, number_in, revision_in
from regatta.tables.engine import TableFigures, newest_revision

tables_max = 1_000  # per response
partitions_max = 1_000  # per topic
CHANGED = "this key was changed by another client: reload it"
EXISTS = "this key already exists: select it in the list to edit it"
READ_ONLY = "the console is read-only: start the node with --console.write to change data here"

Events = AsyncGenerator[bytes]
Decoded = TypeVar("Decoded", bound=Message)

# The sort orders for tables.
ORDERS: dict[str, Callable[[TableFigures], Any]] = {
    "name": lambda table: table.name,
    "size": lambda table: (-table.data_bytes, table.name),
    "trouble": lambda table: (
        not table.failure,
        table.leader != 0,
        table.applied - table.committed,
        table.name,
    ),
}


class Endpoints:
    """Handles the routes below /console/api, each with the method of the same name."""

    routes = (
        *("health", "overview", "rates", "tables", "revision", "table"),
        *("keys", "search", "pair", "changes", "members", "topics", "replication", "settings"),
        *("put", "delete", "history", "revisions", "version", "preview", "restore"),
    )

    def __init__(self, status: NodeStatus, settings: Settings) -> None:
        self._status = status
        self._settings = settings
        self._all_tables = asyncio.Lock()  # one listing at a time, so as not to slow down clients
        self._quotas = quotas.QuotaReading()

    async def identify(self, context: Context) -> None:
        """Authenticate the caller. Raises Unauthenticated, PermissionDenied or Unavailable."""
        await self._call("Cluster/MemberList", MemberListRequest(), context)

    async def serve(self, route: str, fields: Fields, context: Context) -> Json | Events:
        """Handle the request of an authenticated caller. Raises RegattaError."""
        if route not in self.routes:
            raise NotFound(f"no such path; valid paths are {', '.join(self.routes)}")
        handler: Callable[[Fields, Context], Awaitable[Json | Events]] = getattr(self, route)
        return await handler(fields, context)

    # The node.

    async def health(self, fields: Fields, context: Context) -> Json:
        """Return this node's identity and role, and any problems with it or with other members."""
        arguments = self._status, self._node, self._settings, self._quotas, context
        client = self._client(self._node)
        return await asyncio.to_thread(health.describe, *arguments) | {"client": client}

    async def overview(self, fields: Fields, context: Context) -> Json:
        """Return the node's resource usage and request counts."""
        return await asyncio.to_thread(self._describe, self._node)

    def _describe(self, node: NodeParts) -> Json:
        engine, writers = node.engine, node.engine.status.writers
        pending_count, _ = engine.status.pending
        memory, rates = memory_state(), self._status.rates
        free_bytes, disk_bytes = writers["data"].environment.disk_bytes()
        return {
            "connection_count": node.listener.connection_count,
            "pending_write_count": pending_count,
            "memory_bytes": sum(memory[kind] for kind in ("received", "making", "unsent")),
            "memory_bytes_max": memory["max"],
            "stored_bytes": {
                name: used_bytes(writer.environment) for name, writer in writers.items()
            },
            "disk_free_bytes": free_bytes,
            "disk_bytes": disk_bytes,
            "uncached_reads": {
                "minute": rates.uncached_last_minute() if rates else 0,
                "start": uncached_reads(node).total_count,
            },
            "calls": self._calls_by_period(node),
            "bounds_s": call_bounds_s,
            "client": self._client(node),
            "can_write": self._settings.console.write,
            "writes_make_tables": self._settings.tables.auto_create,
        }

    def _calls_by_period(self, node: NodeParts) -> Json:
        now, rates = count_calls(node), self._status.rates
        found = {"start": period(clock.monotonic() - self._status.begun_s, now)}
        return found | {"minute": period(*rates.last_minute(now))} if rates else found

    async def rates(self, fields: Fields, context: Context) -> Json:
        """Return the request rates of the last hour, oldest first."""
        now_s, rates = clock.monotonic(), self._status.rates
        looks = rates.hour if rates else ()
        return {"looks": [look._asdict() | {"age_s": now_s - look.at_s} for look in looks]}

    def _client(self, node: NodeParts) -> Json:
        """Return the details that example commands need to connect to the API port."""
        api = self._settings.api
        addresses = node.listener.addresses
        return {
            "address": str(api.address),
            "port": addresses[0][1] if addresses else 0,
            "is_self_signed": self._settings.dev_mode,
            "wants_certificate": api.ca_filename is not None,
            "wants_token": api.access_filename is not None,
            "has_reflection": api.reflection_api,
        }

    async def settings(self, fields: Fields, context: Context) -> Json:
        """Return every flag with its value and the value's source, without secrets."""
        if not context.is_administrator:
            raise PermissionDenied("viewing the settings requires admin permission on all tables")
        given, shown = self._settings.given, self._settings.shown
        return {
            "groups": [
                {
                    "title": FLAGS.titles[group],
                    "flags": [
                        {
                            "name": flag.name,
                            "value": shown[flag.name],
                            "default": flag.default,
                            "place": given.get(flag.name, ""),
                            "help": flag.help,
                        }
                        for flag in flags
                    ],
                }
                for group, flags in FLAGS.groups().items()
            ]
        }

    async def members(self, fields: Fields, context: Context) -> Json:
        """Return the members. Non-administrators get only their names and addresses."""
        found = await self._call("Cluster/MemberList", MemberListRequest(), context)
        if context.is_administrator:
            with suppress(Unauthenticated):  # --maintenance.token may require a different token
                found = await self._call("Members/List", ListMembersRequest(), context)
        own = self._node.engine.node
        return {"own": own, "members": [as_json(member) for member in found.members]}

    async def topics(self, fields: Fields, context: Context) -> Json:
        """Return this node's progress in consuming its Kafka topics."""
        consumer = self._node.consumer
        if consumer is None:
            return {"topics": []}
        known = {topic.topic: topic for topic in consumer.metrics.topics}
        found = []
        for name, table in consumer.tables.items():
            if not context.may_see(table):
                continue
            stored = await asyncio.to_thread(self._node.engine.positions, table)
            partitions = [
                {
                    "partition": position.partition,
                    "position": position.next,
                    "applied_count": position.applied,
                    "skipped_count": position.skipped,
                }
                for position in stored[:partitions_max]
            ]
            metrics = known.get(name) or TopicMetrics(name, 0, 0, 0, 0, 0, unknown, 0)
            found.append({**asdict(metrics), "table": table.decode(), "partitions": partitions})
        is_connected = consumer.metrics.broker_count > 0
        return {"group": consumer.group_id, "is_connected": is_connected, "topics": found}

    async def replication(self, fields: Fields, context: Context) -> Json:
        """Return the clusters above and below this one, and the tables that lag the most."""
        found = await self._call("Replication/Status", ReplicationStatusRequest(), context)
        tables = sorted(
            found.tables, key=lambda table: (not table.waits_for, -(table.lag_ms // 5000))
        )
        states = following.states_of(self._node.replication, found)
        return {
            "name": found.name,
            "leader": found.leader,
            "ancestors": list(found.ancestors),
            "problem": found.problem,
            "is_promoted": found.is_promoted,
            "is_replaced": found.is_replaced,
            "lag_ms": max([found.lag_ms, *(other.lag_ms for other in tables)]),
            "delay_ms": max([found.delay_ms, *(table.delay_ms for table in tables)]),
            **following.count_states(states),
            "count": len(tables),
            "tables": [
                as_json(table) | {"state": states.get(table.name, "")}
                for table in tables[:tables_max]
            ],
            "followers": [as_json(follower) for follower in found.followers],
            "may_see_followers": context.is_administrator,
            "unreachable_nodes": list(found.unreachable_nodes),
        }

    # Tables.

    async def tables(self, fields: Fields, context: Context) -> Json:
        """Return the local state of the first *limit* tables in *order*, or after a given name.

        With *text*, return only tables whose names contain it.
        """
        engine, limit = self._node.engine, number_in(fields, "limit", tables_max)
        after, order = bytes_in(fields, "after"), str(fields.get("order", "name"))
        if order not in ORDERS:
            raise InvalidArgument(f"order must be one of {', '.join(ORDERS)}")

        text = keys.folded(str(fields.get("text", "")))

        def is_wanted(name: bytes) -> bool:
            return name > after and text in keys.folded(name.decode(errors="replace"))

        def find() -> list[TableFigures]:
            seen = visible_tables(engine.status.tables(), context)
            return sorted((table for table in seen if is_wanted(table.name)), key=ORDERS[order])

        async with self._all_tables:
            found = await asyncio.to_thread(find)
            limited = await asyncio.to_thread(self._quotas.by_table, engine)
        rows = []
        for number, entry in enumerate(found[:limit], 1):
            row = self._describe_table(entry) | {"has_sizes": context.may_measure(entry.name)}
            row["quotas"] = quotas.describe_limits(entry.name, limited.get(entry.name, []), context)
            rows.append(row)
            if number % limits.metrics_slice_tables == 0:
                await asyncio.sleep(0)
        return {"count": len(found), "tables": rows}

    def _describe_table(self, table: TableFigures) -> Json:
        return {
            "name": encoded(table.name),
            "key_count": table.key_count,
            "data_bytes": table.data_bytes,
            "logical_bytes": table.logical_bytes,
            "stored_bytes": table.stored_bytes,
            "log_bytes": table.log_bytes,
            "leader": table.leader,
            "term": table.term,
            "committed": table.committed,
            "applied": table.applied,
            "failure": table.failure,
            "is_read_only": table.name.decode(errors="replace") in self._settings.kafka.tables,
            "behind": self._node.engine.status.followers(table.name),
            "following": following.describe_table(self._node.replication, table.name),
        }

    async def table(self, fields: Fields, context: Context) -> Json:
        """Return what a table's page shows besides its keys. The table may be a deleted one."""
        name, node = bytes_in(fields, "table"), self._node
        if not context.may_see(name):
            raise table_not_found()
        found: Json = {"prefixes": list(map(encoded, context.readable_prefixes(name)))}
        if name not in node.engine.tables:
            return found | {"deletion": await self._deletion(name, context)}
        limited = []
        if name in node.engine.tables.intact:
            with node.engine.snapshot() as snapshot:
                limited = quotas.limits_of(table) if (table := snapshot.find(name)) else []
        return found | {
            "following": following.describe_table(node.replication, name),
            "quotas": quotas.describe_limits(name, limited, context),
        }

    async def _deletion(self, name: bytes, context: Context) -> Json:
        """Return when a table was deleted, and if this node can undelete it. Raises NotFound."""
        history = await self._history_of(name, context)
        if history is None or not history.deleted_time_ms:
            raise table_not_found()
        follower = self._node.replication.follower
        is_own = follower.is_local(name) or name in follower.roles.local_names
        return {
            "time_ms": history.deleted_time_ms,
            "can_undelete": is_own and history.name not in self._settings.kafka.tables,
        }

    async def keys(self, fields: Fields, context: Context) -> Json:
        """Return a page of the keys and folders directly below a prefix."""
        found = await keys.page(
            partial(self._range, context=context),
            bytes_in(fields, "table"),
            bytes_in(fields, "prefix"),
            bytes_in(fields, "separator"),
            bytes_in(fields, "after"),
            number_in(fields, "limit", keys.entries_max),
        )
        return {
            "entries": [
                [encoded(entry.name), entry.revision, entry.key_count, entry.has_more]
                for entry in found.entries
            ],
            "after": encoded(found.after),
        }

    async def search(self, fields: Fields, context: Context) -> Json:
        """Return a page of the keys that contain a text, and how many keys were searched."""
        text = fields.get("text")
        if not isinstance(text, str) or not text:
            raise InvalidArgument("text must be a non-empty string")
        found = await keys.search(
            partial(self._range, context=context),
            bytes_in(fields, "table"),
            bytes_in(fields, "prefix"),
            text,
            bytes_in(fields, "after"),
        )
        return {
            "keys": list(map(encoded, found.keys)),
            "searched_count": found.searched_count,
            "after": encoded(found.after),
        }

    async def revision(self, fields: Fields, context: Context) -> Json:
        """Return a table's revision, and its applied index, from which the pages detect changes."""
        revision, applied = self._position(bytes_in(fields, "table"), context)
        return {"revision": revision, "applied": applied}

    def _position(self, name: bytes, context: Context) -> tuple[int, int]:
        """Return a table's revision and applied index, which differ if it was ever followed."""
        engine = self._node.engine
        if context.may_see(name) and name in engine.tables.intact:
            with engine.snapshot() as snapshot:
                if (table := snapshot.find(name)) is not None:
                    return newest_revision(table), table.applied_index
        raise table_not_found()

    async def pair(self, fields: Fields, context: Context) -> Json:
        """Return one key and its value; for a long value, one chunk starting at *offset*."""
        offset = number_in({"offset": 0} | dict(fields), "offset", limits.value_bytes_max, 0)
        request = RangeRequest(table=bytes_in(fields, "table"), key=bytes_in(fields, "key"))
        response = await self._range(request, context)
        if not response.kvs:
            raise NotFound("key not found", reason=Reason.KEY_NOT_FOUND)
        (pair,) = response.kvs
        revision, _ = self._position(request.table, context)
        return versions.describe_pair(pair, offset) | {"table_revision": revision}

    async def changes(self, fields: Fields, context: Context) -> Events:
        """Stream the changes of keys with a prefix as server-sent events."""
        if self._status.phase:
            raise Unavailable(self._status.phase)
        prefix = bytes_in(fields, "prefix")
        request = WatchRequest(
            table=bytes_in(fields, "table"),
            key=prefix,
            range_end=end_of_prefix(prefix) if prefix else b"",
            keys_only=True,
            newest_only=True,
            progress_interval_ms=event_stream.quiet_ms_max,
        )
        if after := fields.get("after"):
            event_stream.continue_after(request, str(after))
        responses = self._node.router.methods[b"/regatta.v1.Watch/Watch"].handler(request, context)
        return event_stream.events(responses, await anext(responses), PLAIN)

    async def put(self, fields: Fields, context: Context) -> Json:
        """Store a value if the key still has the given *revision* (0 if it must not exist).

        The key keeps its expiry time.
        """
        put = RequestOp.Put(key=bytes_in(fields, "key"), value=bytes_in(fields, "value"))
        response = await self._change(RequestOp(request_put=put), fields, context)
        return {"revision": response.header.revision}

    async def delete(self, fields: Fields, context: Context) -> Json:
        """Delete a key if it still has the given *revision*."""
        deletion = RequestOp.DeleteRange(key=bytes_in(fields, "key"))
        await self._change(RequestOp(request_delete_range=deletion), fields, context)
        return {}

    async def _change(self, operation: RequestOp, fields: Fields, context: Context) -> TxnResponse:
        """Run *operation* if the key is unchanged since the caller read it. Raises Aborted."""
        if not self._settings.console.write:
            raise PermissionDenied(READ_ONLY)
        table, key = bytes_in(fields, "table"), bytes_in(fields, "key")
        known = fields.get("revision")
        old: KeyValue | None = None
        with suppress(NotFound):  # a put will create the table
            current = await self._range(RangeRequest(table=table, key=key), context)
            old = next(iter(current.kvs), None)
        if old is None and operation.HasField("request_delete_range"):
            raise NotFound("key not found", reason=Reason.KEY_NOT_FOUND)
        if known != (old.mod_revision if old else 0):
            raise Aborted(EXISTS if known == 0 else CHANGED, reason=Reason.CONFLICT)
        # Without a value, the comparison is true if the key exists.
        request = TxnRequest(table=table, compare=[Compare(key=key)])
        if old is not None:
            request.compare[0].value = old.value
            if old.deadline_ms and operation.HasField("request_put"):
                operation.request_put.keep_ttl = True
        (request.failure if old is None else request.success).append(operation)
        response = TxnResponse.FromString(await self._call("KV/Txn", request, context))
        if response.succeeded != (old is not None):
            raise Aborted(EXISTS if known == 0 else CHANGED, reason=Reason.CONFLICT)
        return response

    # History.

    async def history(self, fields: Fields, context: Context) -> Json:
        """Return a page of the changes of a key, or else of a prefix, newest first.

        With *at*, return only the changes of that revision.
        """
        request = changes_in(fields)
        request.limit = number_in(fields, "limit", versions.changes_max)
        if "at" in fields:
            request.to_revision = revision_in(fields, "at")
            request.from_revision = request.to_revision - 1
        for _ in range(versions.change_reads_max):
            page = await self._call_for(ChangesResponse, "History/Changes", request, context)
            if page.changes or not page.next_page_token:
                break
            request.page_token = page.next_page_token
            await asyncio.sleep(0)
        found = {
            "changes": list(map(versions.describe_change, page.changes)),
            "after": page.next_page_token,
            "oldest_revision": page.oldest_revision,
        }
        return found | await self._retention(request.table, context)

    async def revisions(self, fields: Fields, context: Context) -> Json:
        """Return a page of the revisions that have changed keys with a prefix, newest first."""
        request = changes_in(fields)
        read = partial(self._call_for, ChangesResponse, "History/Changes", context=context)
        found = await revision_groups.page(read, request)
        return found | await self._retention(request.table, context)

    async def _retention(self, table: bytes, context: Context) -> Json:
        """Return the retention and the start of a table's history, if they are known."""
        if (history := await self._history_of(table, context)) is None:
            return {}
        return {"retention_ms": history.retention_ms, "oldest_time_ms": history.oldest_time_ms}

    async def _history_of(self, table: bytes, context: Context) -> TableHistory | None:
        """Return the extent of a table's history, or None if the API cannot tell it."""
        if not table:  # which would select all tables
            return None
        with suppress(UnicodeDecodeError, NotFound, FailedPrecondition):
            request = HistoryStatusRequest(name=table.decode())
            status = await self._call_for(HistoryStatusResponse, "History/Status", request, context)
            return status.tables[0]
        return None

    async def version(self, fields: Fields, context: Context) -> Json:
        """Return a key's value at a revision; for a long value, its first chunk."""
        request = RangeRequest(table=bytes_in(fields, "table"), key=bytes_in(fields, "key"))
        request.revision = revision_in(fields, "at")
        response = await self._range(request, context)
        if not response.kvs:
            raise NotFound("key not found", reason=Reason.KEY_NOT_FOUND)
        return versions.describe_pair(response.kvs[0])

    async def preview(self, fields: Fields, context: Context) -> Json:
        """Return what restoring a key's version would change, or why it cannot be restored."""
        request = rollback_in(fields)
        if not self._settings.console.write:
            return {"obstacle": "the console is read-only without --console.write"}
        # The dry run checks this too, but would log a denial for each version that is viewed.
        if not context.may_write(request.table, request.key, b""):
            return {"obstacle": f"{context.subject} may not write this key"}
        request.dry_run = True
        try:
            dry_run = await self._call_for(RollbackResponse, "History/Rollback", request, context)
        except RegattaError as error:
            return {"obstacle": str(error)}
        return versions.describe_preview(dry_run)

    async def restore(self, fields: Fields, context: Context) -> Json:
        """Roll a key back to its version *at* a revision, if it is unchanged since *revision*."""
        if not self._settings.console.write:
            raise PermissionDenied(READ_ONLY)
        request = rollback_in(fields)
        request.unchanged_since = revision_in(fields, "revision")
        try:
            done = await self._call_for(RollbackResponse, "History/Rollback", request, context)
        except Aborted:
            raise Aborted(CHANGED, reason=Reason.CONFLICT) from None
        if done.expired:
            raise Aborted(f"this version was not restored: {versions.EXPIRED}")
        return {"revision": done.header.revision}

    # Helpers.

    @property
    def _node(self) -> NodeParts:
        if self._status.node is None:
            raise Unavailable(self._status.phase or "the node is stopping")
        return self._status.node

    async def _range(self, request: RangeRequest, context: Context) -> RangeResponse:
        return await self._call_for(RangeResponse, "KV/Range", request, context)

    async def _call_for(
        self, kind: type[Decoded], name: str, request: Message, context: Context
    ) -> Decoded:
        """Call a gRPC method, and decode its response if that is encoded."""
        response = await self._call(name, request, context)
        return response if isinstance(response, kind) else kind.FromString(response)

    async def _call(self, name: str, request: Message, context: Context) -> Any:
        """Call a gRPC method on the caller's behalf; the method checks the permissions."""
        method = self._node.router.methods[f"/regatta.v1.{name}".encode()]
        return await method.handler(method.decode(request.SerializeToString()), context)


def changes_in(fields: Fields) -> ChangesRequest:
    """Return the request for the changes of a key, or else of a prefix. Raises InvalidArgument."""
    table, key, prefix = (bytes_in(fields, name) for name in ("table", "key", "prefix"))
    after = fields.get("after", "")
    if not isinstance(after, str) or not after.isascii():
        raise InvalidArgument("after must come from the previous page")
    request = ChangesRequest(table=table, key=key or prefix, keys_only=True, page_token=after)
    if prefix and not key:
        request.range_end = end_of_prefix(prefix)
    return request


def rollback_in(fields: Fields) -> RollbackRequest:
    """Return the rollback of one key. Raises InvalidArgument."""
    table, key = bytes_in(fields, "table"), bytes_in(fields, "key")
    if not key:  # which would select the whole table
        raise InvalidArgument("key must be set")
    return RollbackRequest(table=table, key=key, to_revision=revision_in(fields, "at"))


def period(elapsed_s: float, calls: Counts) -> Json:
    """Return the request statistics for a period."""
    named = [{"name": name, "kind": kind_of(name), **asdict(call)} for name, call in calls.items()]
    return {"elapsed_s": elapsed_s, "calls": named}


def used_bytes(environment: Any) -> int:
    """Return the number of bytes in use in an environment's file."""
    state = environment.state()
    return int((state.page_count - state.free_page_count) * state.page_bytes)


def as_json(message: Message) -> Json:
    """Return the fields of a message that has no nested messages."""
    return {
        field.name: list(value) if field.is_repeated else value
        for field in message.DESCRIPTOR.fields
        for value in [getattr(message, field.name)]
    }
