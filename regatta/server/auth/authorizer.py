"""Checks the token and the permissions of each request before its method runs.

It logs every administrative request, and a limited number of denied ones.
"""

import hmac
import logging
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing
from dataclasses import replace
from typing import Any, NamedTuple

from google.protobuf.message import Message

from regatta.base import limits
from regatta.base.errors import PermissionDenied, RegattaError, Unauthenticated
from regatta.base.paced_log import PacedLog
from regatta.base.printable import client_name, printable, table_name
from regatta.server.api.call_context import Context
from regatta.server.api.service import Method
from regatta.server.api.watch import selected
from regatta.tables.kv._permissions import PERMISSIONS, Access, Permissions

READ, WRITE, ADMIN = PERMISSIONS["read"], PERMISSIONS["write"], PERMISSIONS["admin"]
FAILOVER = PERMISSIONS["failover"]
ALL_KEYS = (b"\0", b"\0")  # key and range_end that select all keys
NO_TOKEN = "Request unauthenticated with bearer"  # clients compare these error texts
open_services = ("grpc.health.v1.Health",)  # open to all, since orchestrators have no token

log = logging.getLogger("regatta.access")


def call_unchanged(method: Method, request: Any, context: Context) -> Any:
    """Call a method whose response reveals nothing beyond the permission that it requires."""
    return method.handler(request, context)


class Rule(NamedTuple):
    """The permissions that a method requires."""

    allows: Callable[[Permissions, Any], bool]  # takes the caller's permissions and the request
    what: str  # what the caller may not do, for the error text
    is_act: bool = False  # administrative, so that each call is logged
    # Calls the method, and withholds what the caller may not learn from the response.
    call: Callable[[Method, Any, Context], Any] = call_unchanged


def may_read(permissions: Permissions, request: Any) -> bool:
    """Check a Range."""
    return permissions.allows(READ, request.table, request.key, request.range_end)


def may_put(permissions: Permissions, request: Any) -> bool:
    """Check a Put, which with prev_kv also returns the previous value."""
    allowed = permissions.allows(WRITE, request.table, request.key)
    return allowed and (not request.prev_kv or permissions.allows(READ, request.table, request.key))


def may_delete(permissions: Permissions, request: Any) -> bool:
    """Check a DeleteRange, which with prev_kv also returns the previous values."""
    allowed = permissions.allows(WRITE, request.table, request.key, request.range_end)
    return allowed and (not request.prev_kv or may_read(permissions, request))


def may_touch(permissions: Permissions, request: Any) -> bool:
    """Check a Touch. Adding a TTL needs the same permission as deleting the keys."""
    return permissions.allows(WRITE, request.table, request.key, request.range_end)


def may_increment(permissions: Permissions, request: Any) -> bool:
    """Check an Increment, which returns the new value."""
    key = request.table, request.key
    return permissions.allows(WRITE, *key) and permissions.allows(READ, *key)


def may_run(permissions: Permissions, request: Any) -> bool:
    """Check a Txn."""
    return permissions.allows_txn(request.table, request.message)


def may_administer(permissions: Permissions, request: Any) -> bool:
    """Check a call that manages a table."""
    return permissions.allows(ADMIN, request.name.encode(), *ALL_KEYS)


def may_watch(permissions: Permissions, request: Any) -> bool:
    """Check a Watch or a read of the history, as a Range over the same keys."""
    return permissions.allows(READ, request.table, *selected(request))


def may_roll_back(permissions: Permissions, request: Any) -> bool:
    """Check a Rollback, which returns the keys that it writes."""
    return may_watch(permissions, request) and permissions.allows(
        WRITE, request.table, *selected(request)
    )


def may_protect(permissions: Permissions, request: Any) -> bool:
    """Check a Protect, which precedes a write to the keys or the deletion of their table."""
    may_write = permissions.allows(WRITE, request.table, *selected(request))
    return may_write or permissions.allows(ADMIN, request.table, *ALL_KEYS)


def may_replace(permissions: Permissions, request: Any) -> bool:
    """Check a replacement of a table, whose counts tell which keys the table has."""
    return may_back_up(permissions, request) and permissions.allows(WRITE, request.table, *ALL_KEYS)


def may_check(permissions: Permissions, request: Any) -> bool:
    """Check a Check, which needs the permissions of the write that it stands for."""
    if not request.keys:
        return may_replace(permissions, request)
    table = request.table
    return all(
        permissions.allows(permission, table, key)
        for key in request.keys
        for permission in (READ, WRITE)
    )


def may_see_table(permissions: Permissions, request: Any) -> bool:
    """Check a request for the history or the quota of one table, or of all visible tables."""
    return not request.name or permissions.concerns(request.name.encode())


def may_back_up(permissions: Permissions, request: Any) -> bool:
    """Check a call that returns a whole table."""
    return permissions.allows(READ, request.table, *ALL_KEYS)


def is_known(permissions: Permissions, request: Any) -> bool:
    """Allow a call that every subject may make."""
    return True


def may_follow(permissions: Permissions, request: Any) -> bool:
    """Check a request that only a follower cluster has a reason to make."""
    return permissions.allows_any_table(READ)


# The count of a range would let a caller without read permission list keys by bisection. The write
# itself is allowed, since clients ask for the count whether or not their caller needs it.


def is_unreadable_range(request: Any, context: Context) -> bool:
    """Return whether a write selects a range of keys that the caller may not read."""
    permissions = context.permissions
    return (
        bool(request.range_end) and permissions is not None and not may_read(permissions, request)
    )


def call_delete(method: Method, request: Any, context: Context) -> Any:
    """Call DeleteRange, without counting an unreadable range."""
    if is_unreadable_range(request, context):
        request.count = False
    return method.handler(request, context)


async def call_touch(method: Method, request: Any, context: Context) -> Any:
    """Call Touch, and withhold the count of an unreadable range."""
    is_withheld = is_unreadable_range(request, context)  # before the handler changes the request
    response = await method.handler(request, context)
    if is_withheld:
        response.touched = 0
    return response


def call_txn(method: Method, request: Any, context: Context) -> Any:
    """Call Txn, without counting the unreadable ranges that it deletes."""
    if context.permissions is not None:
        message = context.permissions.without_unreadable_counts(request.table, request.message)
        if message is not request.message:
            request = method.decode(message)
    return method.handler(request, context)


READS = Rule(may_read, "read these keys")
SELECTED_READS = Rule(may_watch, "read these keys")
INCREMENTS = Rule(may_increment, "read and write this key")
WHOLE_TABLE = Rule(may_back_up, "read the whole table")
ALL_TABLES = Rule(lambda permissions, _: permissions.allows_all(READ), "read all tables")
WHOLE_AT_POSITION = Rule(
    lambda permissions, request: may_back_up(permissions, request.position), "read the whole table"
)
REPLACES = Rule(may_replace, "read and write the whole table")
TABLE_STATUS = Rule(may_see_table, "access this table")
KNOWN = Rule(is_known, "do this")
FOLLOWER = Rule(may_follow, "follow this cluster, which needs read permission on a whole table")
TABLES = Rule(may_administer, "administer this table", is_act=True)
NODE = Rule(
    lambda permissions, _: permissions.allows_all(ADMIN), "administer the node", is_act=True
)

# Rules by method path. All other methods have the rule NODE. docs/security.md lists them all.
RULES = {
    "/regatta.v1.KV/Range": READS,
    "/regatta.v1.KV/IterateRange": READS,
    "/regatta.v1.KV/Put": Rule(may_put, "write this key, or read it with prev_kv"),
    "/regatta.v1.KV/DeleteRange": Rule(
        may_delete, "delete these keys, or read them with prev_kv", call=call_delete
    ),
    "/regatta.v1.KV/Touch": Rule(may_touch, "write these keys", call=call_touch),
    "/regatta.v1.KV/Increment": INCREMENTS,
    "/regatta.v1.KV/IncrementWithTtl": INCREMENTS,
    "/regatta.v1.KV/Txn": Rule(
        may_run, "perform all reads and writes of this transaction", call=call_txn
    ),
    "/regatta.v1.Watch/Watch": SELECTED_READS,
    "/regatta.v1.Tables/Create": TABLES,
    "/regatta.v1.Tables/Delete": TABLES,
    "/regatta.v1.Tables/SetRetention": TABLES,
    "/regatta.v1.Tables/Compact": TABLES,
    "/regatta.v1.Tables/Undelete": TABLES,
    "/regatta.v1.Tables/Refill": TABLES,
    "/regatta.v1.History/Changes": SELECTED_READS,
    "/regatta.v1.History/Diff": SELECTED_READS,
    "/regatta.v1.History/Rollback": Rule(may_roll_back, "read and write these keys"),
    "/regatta.v1.History/Protect": Rule(may_protect, "write these keys"),
    "/regatta.v1.History/Status": TABLE_STATUS,
    "/regatta.v1.Tables/Quotas": TABLE_STATUS,
    "/regatta.v1.Staging/Write": REPLACES,
    "/regatta.v1.Staging/Commit": REPLACES,
    "/regatta.v1.Staging/Cancel": REPLACES,
    "/regatta.v1.Staging/Check": Rule(may_check, "read and write these keys"),
    # Their responses omit tables on which the caller has no permissions.
    "/regatta.v1.Tables/List": KNOWN,
    "/regatta.v1.Cluster/Status": KNOWN,
    "/maintenance.v1.Maintenance/PrepareBackup": KNOWN,
    "/replication.v1.Metadata/Get": KNOWN,
    "/regatta.v1.Replication/Status": KNOWN,
    "/regatta.v1.Cluster/MemberList": KNOWN,
    "/regatta.v1.Members/List": NODE._replace(is_act=False),
    "/regatta.v1.Maintenance/Hash": ALL_TABLES,
    "/maintenance.v1.Maintenance/RecordBackup": ALL_TABLES,
    "/maintenance.v1.Maintenance/Backup": WHOLE_TABLE,
    "/replication.v1.Log/Replicate": WHOLE_TABLE,
    "/replication.v1.Snapshot/Stream": WHOLE_TABLE,
    "/regatta.following.v1.Leader/Follow": FOLLOWER,
    "/regatta.following.v1.Leader/Report": FOLLOWER,
    "/regatta.following.v1.Leader/Identify": KNOWN,
    "/regatta.following.v1.Leader/Locate": WHOLE_TABLE,
    "/regatta.following.v1.Leader/HandOver": Rule(
        lambda permissions, _: permissions.allows_all(FAILOVER | ADMIN),
        "take over from this cluster, which needs the failover permission",
    ),
    "/regatta.following.v1.Leader/Copy": WHOLE_AT_POSITION,
    "/regatta.following.v1.Leader/Digests": WHOLE_AT_POSITION,
    "/regatta.following.v1.Etcd/Forward": WHOLE_TABLE,  # each request is checked as well
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo": KNOWN,
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": KNOWN,
}


class Authorizer:
    """Wraps the methods of a node so that they reject requests without the required permissions."""

    def __init__(self, access: Access | None, tokens: Mapping[str, str]) -> None:
        """*access* holds the permissions of all subjects, or is None if all requests are allowed.

        *tokens* maps service names to their tokens.
        """
        self._access = access
        self._tokens = {service: token for service, token in tokens.items() if token}
        self._denials = PacedLog(log, limits.denied_lines_max, limits.denied_lines_s)

    def guarded(self, methods: Mapping[str, Method]) -> dict[str, Method]:
        """Return *methods* with handlers that check the caller's permissions first."""
        return {path: self._guarded(method) for path, method in methods.items()}

    def _guarded(self, method: Method) -> Method:
        service = method.path.split("/")[1]
        token = self._tokens.get(service)
        if service in open_services or (self._access is None and token is None):
            return method
        rule = RULES.get(method.path, NODE)
        what = method.path[1:]

        def check(request: Any, context: Context) -> None:
            try:
                self._admit(rule, token, request, context)
            except RegattaError as error:
                caller = client_name(context.peer)
                self._denials.info("%s is denied %s%s: %s", caller, what, table_in(request), error)
                raise

        async def checked(responses: Any, request: Any, context: Context) -> AsyncGenerator[Any]:
            """Check the permissions again before each response, since they may be revoked."""
            async with aclosing(responses):
                async for response in responses:
                    check(request, context)
                    yield response

        def handler(request: Any, context: Context) -> Any:
            check(request, context)
            if rule.is_act:
                log.info("%s calls %s%s", context.caller_name, what, request_text(request))
            responses = rule.call(method, request, context)
            return checked(responses, request, context) if method.streams_responses else responses

        return replace(method, handler=handler)

    def _admit(self, rule: Rule, token: str | None, request: Any, context: Context) -> None:
        """Raise Unauthenticated or PermissionDenied if the call is not allowed."""
        if token is not None:
            check_token(token, context)
        if self._access is not None:
            context.permissions = self._authorize(rule, request, context)

    def _authorize(self, rule: Rule, request: Any, context: Context) -> Permissions:
        """Return the caller's permissions; raise an error if they do not allow the request."""
        assert self._access is not None
        header = context.metadata("authorization") or ""
        permissions = self._access.find(context.peer.common_name.encode(), header.encode("latin-1"))
        if permissions is None:
            if context.peer.common_name and not header:
                raise PermissionDenied(
                    f"no permissions are granted to the certificate name {context.peer.common_name}"
                )
            token_in(header)
            raise Unauthenticated("Invalid token")
        if not rule.allows(permissions, request):
            raise PermissionDenied(
                f"{permissions.subject} may not {rule.what}: the node's ACL file does not grant it"
            )
        return permissions


def check_token(token: str, context: Context) -> None:
    """Raise Unauthenticated unless the call has the *token* of its service."""
    found = token_in(context.metadata("authorization") or "")
    if not hmac.compare_digest(found.encode("latin-1"), token.encode()):
        raise Unauthenticated("Invalid token")


def token_in(header: str) -> str:
    """Return the token of an authorization header. Raises Unauthenticated if there is none."""
    scheme, space, token = header.partition(" ")
    if header and not space:
        raise Unauthenticated("Bad authorization string")
    if scheme.lower() != "bearer":
        raise Unauthenticated(NO_TOKEN)
    return token


def table_in(request: Any) -> str:
    """Return the table of a request for the log, which must never contain keys."""
    name = getattr(request, "table", b"") or getattr(request, "name", b"")
    data = name.encode() if isinstance(name, str) else name
    return f" on table {table_name(data[: limits.table_name_bytes_max])}" if data else ""


def request_text(request: Any) -> str:
    """Return the fields of an administrative request for the log."""
    text = " ".join(str(request).split()) if isinstance(request, Message) else ""
    return f" {printable(text)}" if text else ""
