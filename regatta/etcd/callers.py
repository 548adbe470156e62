"""Identifies the clients of the etcd port, and checks their permissions on its table."""

import logging
from collections.abc import Callable, Hashable, Iterable
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass

from regatta.base import limits
from regatta.base.errors import (
    InvalidArgument,
    PermissionDenied,
    Reason,
    RegattaError,
    Unauthenticated,
)
from regatta.base.paced_log import PacedLog
from regatta.base.printable import client_name
from regatta.base.tokens import token_for
from regatta.etcd import errors
from regatta.etcd.pb.rpc_pb2 import (
    Compare,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    TxnRequest,
)
from regatta.etcd.validation import Request, parts_of
from regatta.server.api.call_context import Context
from regatta.tables.kv._permissions import PERMISSIONS, Access, Permissions

log = logging.getLogger("regatta.etcd")

READ, WRITE = PERMISSIONS["read"], PERMISSIONS["write"]
Reserve = Callable[[int], AbstractAsyncContextManager[None]]


@dataclass(slots=True)
class Caller:
    """The client of one request."""

    context: Context
    table: bytes
    author: bytes
    reserve: Reserve = lambda size: nullcontext()  # waits for memory for a response of that size
    is_cancelled: Callable[[], bool] = bool  # whether the client has given up the request
    # Makes a half-close cancel the request at once, since the client may have left.
    require_presence: Callable[[], None] = lambda: None

    @property
    def client(self) -> Hashable:
        """Requests of the same client share its limits."""
        return self.context.client

    def allows(self, permission: int, key: bytes, range_end: bytes = b"") -> bool:
        """Return whether the client has a permission on a key or a range."""
        permissions = self.context.permissions
        return permissions is None or permissions.allows(permission, self.table, key, range_end)

    def require(self, permission: int, key: bytes, range_end: bytes = b"") -> None:
        """Raise PermissionDenied unless the client has a permission on a key or a range."""
        if not self.allows(permission, key, range_end):
            raise PermissionDenied(errors.PERMISSION_DENIED)

    def require_each(self, permission: int, keys: Iterable[bytes]) -> None:
        """Raise PermissionDenied unless the client has a permission on all of the keys."""
        for key in keys:
            self.require(permission, key)

    def require_writer(self) -> None:
        """Raise PermissionDenied unless the client may write some key of the table."""
        permissions = self.context.permissions
        if permissions is not None and not permissions.writes_any(self.table):
            raise PermissionDenied(errors.PERMISSION_DENIED)

    def check(self, request: Request) -> None:
        """Raise PermissionDenied unless all parts of a valid request are allowed."""
        if self.context.permissions is not None:
            for part in parts_of(request) if isinstance(request, TxnRequest) else [request]:
                self._check_part(part)

    def _check_part(self, part: Compare | RangeRequest | PutRequest | DeleteRangeRequest) -> None:
        range_end = b"" if isinstance(part, PutRequest) else part.range_end
        if isinstance(part, Compare | RangeRequest):
            self.require(READ, part.key, range_end)
            return
        self.require(WRITE, part.key, range_end)
        # The count of a deleted range would let a client list keys by bisection.
        if part.prev_kv or range_end:
            self.require(READ, part.key, range_end)


class Authenticator:
    """Finds the subject of a request, by its token or else by its client's certificate."""

    def __init__(self, access: Access | None, table: bytes) -> None:
        """Without *access*, every client may do everything."""
        self._access, self._table = access, table
        self._denials = PacedLog(log, limits.denied_lines_max, limits.denied_lines_s)

    @property
    def is_enabled(self) -> bool:
        """Whether clients must authenticate."""
        return self._access is not None

    def admit(self, context: Context) -> None:
        """Set the permissions in *context*. Raises an error for a client that has none here."""
        if self._access is None:
            return
        token, name = token_of(context), context.peer.common_name
        context.permissions = self._find(name, token)
        if context.permissions is None and token:
            raise Unauthenticated(errors.INVALID_TOKEN)
        if context.permissions is None and not name:
            raise InvalidArgument(errors.NO_USER, reason=Reason.UNAUTHENTICATED)
        if context.permissions is None or not context.permissions.concerns(self._table):
            raise PermissionDenied(errors.PERMISSION_DENIED)

    def log_in(self, name: str, password: str) -> str:
        """Return the token for a subject's name and secret. Raises InvalidArgument."""
        token = token_for(password.encode())
        permissions = self._find("", token)
        if permissions is None or permissions.subject != name:
            raise InvalidArgument(errors.AUTHENTICATION_FAILED, reason=Reason.UNAUTHENTICATED)
        return token.decode()

    def note(self, error: RegattaError, method: str, context: Context) -> None:
        """Log an error if it says that the client was denied."""
        if error.reason in (Reason.PERMISSION_DENIED, Reason.UNAUTHENTICATED):
            who = context.caller_name if context.permissions else client_name(context.peer)
            self._denials.info("%s is denied %s: %s", who, method, error)

    def _find(self, name: str, token: bytes) -> Permissions | None:
        assert self._access is not None
        return self._access.find(name.encode(), b"Bearer " + token if token else b"")


def token_of(context: Context) -> bytes:
    """Return the token of a request, or b""."""
    token = context.metadata("token") or context.metadata("authorization") or ""
    return token.removeprefix("Bearer ").encode("latin-1")
