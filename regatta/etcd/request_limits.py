"""The limits on requests that an operator can raise, as in etcd."""

from typing import NamedTuple

from regatta.base import limits
from regatta.base.http2 import NativeHandler


class RequestLimits(NamedTuple):
    """The values of --etcd.max-txn-ops and --etcd.max-request-bytes."""

    txn_operations: int = limits.etcd_txn_operations_default
    write_bytes: int = limits.etcd_request_bytes_default

    @property
    def txn_parts(self) -> int:
        """The most comparisons and operations in all branches of all levels."""
        return max(3 * self.txn_operations, limits.etcd_txn_nested_max)

    @property
    def message_bytes(self) -> int:
        """The size of the largest request that is decoded."""
        return self.write_bytes + limits.etcd_message_margin_bytes


DEFAULT_LIMITS = RequestLimits()
# For forwarded requests, to which the follower cluster has applied its own.
HIGHEST_LIMITS = RequestLimits(limits.etcd_txn_operations_max, limits.etcd_request_bytes_max)


def allow_forwarded_writes(handler: NativeHandler) -> None:
    """Let the API port of *handler* take the largest writes that a follower cluster forwards."""
    handler.allow_large_messages(b"/regatta.following.v1.Etcd/", HIGHEST_LIMITS.message_bytes)
