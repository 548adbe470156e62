"""Request fields that older nodes would ignore, and the guards that prevent that."""

from __future__ import annotations

from typing import NamedTuple

from regatta_client import pb
from regatta_client.errors import InvalidArgument, PermissionDenied, RegattaError, Unimplemented
from regatta_client.reasons import Outcome, Reason
from regatta_client.settings import MIB

guarded_bytes_max = 4 * MIB - 2048  # a larger request has no space for a guard with a long key
GUARD_FIELD = "compare.target"


class Feature(NamedTuple):
    """A capability that a request relies on. The request goes only to nodes that support it."""

    name: str  # for error messages
    supported_s: float = 0.0  # how long a successful probe of a node is cached
    missing_s: float = 0.0  # how long a probe that found an old node is cached
    version: str = "0.7"  # the first version that supports it, if its number tells
    refusal: Reason = Reason.UNKNOWN_COMPARISON  # with which an older node rejects it
    is_probed: bool = True  # if not, the response shows whether the node supports it

    def missing_at(self, address: str) -> Unimplemented:
        """Return the error for a node that does not support the feature."""
        text, remedy = f"the node does not support {self.name}", "Upgrade all nodes of the cluster"
        if self.version:
            text += "; nothing was written"
            remedy += f" to version {self.version} or later"
        return Unimplemented(
            text, address, f"{remedy}.", reason=Reason.UPGRADE_REQUIRED, outcome=Outcome.NOT_APPLIED
        )


TTL = Feature("a TTL (ttl_ms)")
KEEP_TTL = Feature("keeping a TTL (keep_ttl)")
REVISIONS = Feature("conditions on revisions (mod_revision, create_revision)")
RESTORED_TTLS = Feature("the TTLs of the keys in this backup")
MAX_AGE_READS = Feature("a maximum age of reads (regatta-max-age)", supported_s=1.0, missing_s=1.0)
# The probe finds the nodes that would ignore the header. Later ones reject its parameter, except in
# a linearizable transaction; but their response to that lacks the revision.
END_TO_END_READS = MAX_AGE_READS._replace(
    name="an end-to-end maximum age (end_to_end)", version="", refusal=Reason.INVALID_MAX_AGE
)
# Older nodes reject these on their own: they lack the method, or find no TTL in the request.
COUNTER_TTL = Feature(
    "a TTL for a counter (ttl_ms)", 60.0, version="0.8", refusal=Reason.UNKNOWN_METHOD
)
ADDED_TTL = Feature("adding a TTL (add_ttl_ms)", 60.0, version="0.8", refusal=Reason.TTL_REQUIRED)
HISTORY = Feature("history", version="", refusal=Reason.UNKNOWN_METHOD, is_probed=False)
# Older nodes ignore these fields, which their responses show.
READS_AT = HISTORY._replace(name="reads at a revision or time (at)")
WATCH_HISTORY = HISTORY._replace(name="history in a watch (previous, every_key)")
REPLACEMENTS = HISTORY._replace(name="replacing a table")
PROTECTION = HISTORY._replace(name="protecting an undo")
QUOTAS = HISTORY._replace(name="quotas")
REFILLS = HISTORY._replace(name="refills of Kafka tables")
SWITCHOVERS = HISTORY._replace(name="switchovers, rewinds and net releases")
ADOPTION = HISTORY._replace(name="adopting a rebuilt leader cluster")


def guarded(feature: Feature) -> Feature:
    """Return *feature* for a request that compares revisions, which needs few probes.

    Version 0.6 rejects such a request on its own. Go Regatta does not.
    """
    return feature._replace(supported_s=60.0)


def compares_revisions(request: pb.TxnRequest) -> bool:
    """Return whether a transaction has a condition on a revision."""
    return any(compare.target for compare in request.compare)


def first_ttl_put(request: pb.TxnRequest) -> pb.RequestOp.Put | None:
    """Return the first put of either branch that sets or keeps a TTL."""
    puts = (
        operation.request_put
        for branch in (request.success, request.failure)
        for operation in branch
    )
    return next((put for put in puts if put.ttl_ms or put.keep_ttl), None)


def with_guard(request: pb.TxnRequest, key: bytes) -> pb.TxnRequest:
    """Return a copy of a transaction with one more condition, which is always true.

    Version 0.6 ignores unknown fields, but rejects a condition on a revision before it writes. So
    the guard also works if a proxy sends the probe and the write to different nodes.
    """
    copy = pb.TxnRequest()
    copy.CopyFrom(request)
    copy.compare.add(key=key, result="NOT_EQUAL", target="MOD_REVISION", mod_revision=-1)
    return copy


def may_be_due_to_guard(error: RegattaError) -> bool:
    """Return whether a node that rejected a guarded write may accept it without the guard.

    The guard needs permission to read its key, and counts as an operation. Clusters that follow Go
    Regatta reject both forms, but their error should name the caller's field, not the guard's.
    """
    return (
        isinstance(error, PermissionDenied)
        or (isinstance(error, InvalidArgument) and error.reason == Reason.TXN_TOO_LARGE)
        or (
            error.reason == Reason.UNSUPPORTED_BY_LEADER
            and error.metadata.get("field") == GUARD_FIELD
        )
    )


def explained(error: RegattaError, feature: Feature | None) -> RegattaError:
    """Return *error*, or Unimplemented if it is an old node's rejection of *feature*."""
    if feature is None or error.reason != feature.refusal:
        return error
    return feature.missing_at(error.address)
