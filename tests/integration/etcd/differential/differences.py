"""Lists everything that the differential test does not compare exactly, and why.

The code that tolerates a difference calls tolerate(), and the code that leaves a call out calls
leave_out(). Both only accept the names below, and a run prints how often each has applied.
"""

from collections import Counter

TOLERATED = {
    "revision numbers": (
        "Regatta's revisions have gaps. The n-th revision of a server stands for the n-th revision "
        "of the model. Any other number in a response is a difference."
    ),
    "identity": (
        "Each cluster has its own cluster_id, member_id and raft_term. They must not be 0 in the "
        "header of a response, and must be 0 in the headers inside a transaction."
    ),
    "chosen lease ID": "A server may choose any positive ID that it has not used before.",
    "remaining TTL": "It depends on the time: the granted TTL, less the length of the run at most.",
    "order of leases": "etcd lists leases by expiry time, and their keys in no particular order.",
    "ties in a sort": "etcd's sort is not stable, so a limit may also keep any of the tied pairs.",
    "chunks": "A RangeStream may be cut anywhere. Only its last chunk may have more than pairs.",
    "grouping of events": (
        "A response may hold several revisions of a watch, and watches may take turns in any "
        "order. Its header may be ahead of its last event, but not of an event that is still due."
    ),
    "fragments": "A watch that asks for fragments may be cut between any two events.",
    "future start": (
        "Nobody knows which number Regatta will give to the revision after the next. A watch from "
        "there may begin earlier than the model's, but not before the number that it was sent."
    ),
    "late progress": (
        "etcd drops a progress request while a watch is catching up; Regatta may answer it later. "
        "The request is repeated, and no answer may overtake an event."
    ),
}

# The generator also keeps within these bounds, without counting:
# - Keys have at most 1,024 bytes, and bounds of ranges one more. Regatta refuses longer ones.
# - Requests are not within 1 KiB of the size limit, which etcd applies to its own log entry, nor
#   above 2 MiB, where the error comes from its gRPC library.
# - Leases do not expire: one with a short TTL is revoked at once. No progress_notify becomes due.
# - No watch has the ID -1, which also marks progress, or starts over 900 revisions ago: etcd sends
#   1,000 at a time, under a header that is ahead of the rest.
# - Watches have received their events before they are canceled, and before a compaction.
LEFT_OUT = {
    "order of chosen lease IDs": "The result of the comparison depends on the server's choice.",
    "keeping part of a deleted pair": (
        "etcd cannot apply a put with ignore_value or ignore_lease after a delete of the key in "
        "the same transaction."
    ),
    "compaction at a key's double change": (
        "etcd keeps only one of two changes that a key has in the compacted revision."
    ),
    "open-ended delete in a nested transaction": (
        "Whether etcd still finds duplicate keys then depends on the shape of its interval tree."
    ),
    "limit with a sort target but no order": (
        "etcd reads one pair more than the limit, and sorts only those. Regatta sorts the range."
    ),
    "negative revision in a transaction": (
        "etcd reports it as compacted, although Range takes it for the newest, as Regatta does."
    ),
    "RangeStream with a sort target but no order": (
        "etcd sorts each chunk and continues after its last pair, so it repeats and skips keys."
    ),
}

applied: Counter[str] = Counter()


class Difference(Exception):
    """A server has not behaved as the model has."""


class LeftOut(Exception):
    """The call must not be sent. The model has not changed."""


def tolerate(name: str) -> None:
    """Count one use of an entry of TOLERATED."""
    assert name in TOLERATED
    applied[f"tolerated: {name}"] += 1


def leave_out(name: str) -> None:
    """Abandon the current call because of an entry of LEFT_OUT."""
    assert name in LEFT_OUT
    applied[f"left out: {name}"] += 1
    raise LeftOut(name)
