"""Derives the reason and the outcome from the message of a server that sends no details.

These are the texts of versions up to 0.8, and of Go Regatta. No other module may match Regatta's
messages, and a new error needs no entry here.
"""

import re

from regatta_client.error_details import Details
from regatta_client.reasons import Outcome, Reason

# What follower clusters put before the message of their leader.
FORWARDED = r"^(?:leader error: rpc error: code = \w+ desc = )+"
OLDEST = r"(?:.*the oldest (?:available revision )?is (?P<oldest_revision>[0-9]+))?"

# The patterns of each gRPC code. The first match counts, and its named groups are the metadata.
TEXTS: dict[str, dict[Reason, str]] = {
    "INVALID_ARGUMENT": {
        Reason.TABLE_NOT_FOUND: "^table not found",
        Reason.TABLE_EXISTS: "^table already exists",
        Reason.TABLE_READ_ONLY: "^table is read-only",
        Reason.TXN_TOO_LARGE: r"than --txn\.max-operations allows",
        Reason.UNKNOWN_COMPARISON: r"^compare\.target ",
        Reason.TTL_REQUIRED: "^ttl_ms must be set",
        Reason.INVALID_MAX_AGE: "^regatta-max-age must be",
    },
    "DEADLINE_EXCEEDED": {
        Reason.REPLICATION_TIMEOUT: "^the write has taken effect at the leader",
    },
    "NOT_FOUND": {
        Reason.TABLE_DELETED: "^table not found: it was deleted",
        Reason.TABLE_NOT_IN_HISTORY: "^table not found in the history",
        Reason.TABLE_NOT_FOUND: "^table not found(?:: (?P<table>.+))?",
        Reason.TABLE_GONE: "^the table was deleted",
        Reason.MEMBER_NOT_FOUND: "^(node|member_id) [0-9]+ is no|^there is no node ",
    },
    "PERMISSION_DENIED": {
        Reason.FOLLOWER_DENIED: "lacks this permission at its leader|^the leader cluster denies",
    },
    "UNAUTHENTICATED": {
        Reason.FOLLOWER_DENIED: "lacks this permission at its leader",
    },
    "RESOURCE_EXHAUSTED": {
        Reason.DISK_FULL: "^the disk is |^etcdserver: mvcc: database space exceeded",
        Reason.TOO_MANY_WRITES: "^etcdserver: too many requests",
        Reason.QUOTA_EXCEEDED: "^the table would exceed its quota",
        Reason.TOO_MANY_TABLES: r"--tables\.max",
        Reason.OVERLOADED: "^too many (requests are|long|concurrent)|^the memory for requests",
        Reason.SNAPSHOT_EXPIRED: "^snapshot expired",
        Reason.REQUEST_TOO_LARGE: "^grpc: received message .*larger than max",
        Reason.RESPONSE_TOO_LARGE: "(answer|response|transaction) exceeds|previous (pairs|values)",
        Reason.TXN_TOO_LARGE: "(looks? at|reads?|visits) more than|^the command('s)? changes",
    },
    "FAILED_PRECONDITION": {
        Reason.KEY_TOO_LONG: "^key length exceeded",
        Reason.VALUE_TOO_LONG: "^value length exceeded",
        Reason.NOT_AN_INTEGER: "^the value is not a ",
        Reason.INTEGER_OVERFLOW: "^the sum does not fit",
        Reason.FULL_BACKUP_REQUIRED: "^since_index: (?P<problem>.*): take a (full|whole) backup",
        Reason.TOO_MANY_DELETES: "^max_deleted: (?P<problem>.*?), and nothing was changed",
        Reason.STAGING_DISCARDED: "^another restore of the table|^this restore was cancelled",
        Reason.MEMBER_EXISTS: "^node [0-9]+ (is a member already|was removed)",
        Reason.QUORUM_AT_RISK: "is the only (voter|one that votes)|would (lose quorum|vote then)",
        Reason.WRONG_POSITION: "^position: ",
        Reason.OPERATION_IN_PROGRESS: "^a restore .*is unfinished|^the table is being refilled",
        Reason.TABLE_EXISTS: "^the table exists",
        Reason.HISTORY_OFF: "the table's history is off",
        Reason.UNSUPPORTED_BY_LEADER: (
            r"^(?:(?P<field>\S+): )?the leader (runs Go Regatta|is the Regatta written in Go)"
        ),
        Reason.SUCCESSOR_NOT_READY: (
            "^nothing was changed: table .* is not (ready|followed by the successor)"
        ),
        Reason.TABLE_DELAYED: "^nothing was written: this cluster delays",
        Reason.TABLE_NOT_FOLLOWED: "^nothing was written: (?P<problem>the table .*)",
        Reason.DIVERGED: "^the write has taken effect at the leader, but not here",
        Reason.NOT_LEADER_CLUSTER: (
            "^this (is a follower cluster|cluster follows another)|^the table follows .*write there"
        ),
        Reason.NOT_A_FOLLOWER: "(connect to|call) a follower$",
        Reason.LEADER_CLUSTER_RESPONDS: "^the leader cluster has responded|cluster has answered",
        Reason.LEADER_CLUSTER_UNREACHABLE: "^not following the leader cluster",
        Reason.OTHER_CLUSTER: "its tables (belong to|are of) another cluster",
        Reason.UPGRADE_REQUIRED: "(runs?|has) (a|an older) version|upgrade (it|them|all nodes)",
    },
    "ABORTED": {
        Reason.ROLE_CHANGED: "^another switchover or a promotion|^the cluster's role has changed",
        Reason.STAGING_DISCARDED: "^the staged keys were discarded",
        Reason.CONFLICT: "^the selected keys have changed|^the table has changed",
        Reason.OTHER_CLUSTER: "^cluster: the backup began at another cluster",
    },
    "OUT_OF_RANGE": {
        Reason.REVISION_COMPACTED: "has been compacted" + OLDEST,
        Reason.FUTURE_REVISION: "is in the future|is a future revision",
        Reason.CHANGES_UNAVAILABLE: "no longer known" + OLDEST,
        Reason.DIVERGED: "^since_revision: the table only has revision",
        Reason.TABLE_REPLACED: "^the table was restored or reset",
    },
    "UNIMPLEMENTED": {
        Reason.UNKNOWN_METHOD: "^unknown (method|service) ",
        Reason.NOT_LEADER_CLUSTER: "not implemented for follower",
    },
    "UNAVAILABLE": {
        Reason.SWITCHOVER_UNFINISHED: "the switchover is unfinished",
        Reason.HANDED_OVER: "^a switchover has moved the writes",
        Reason.TOO_MANY_WRITES: "^system is too busy",
        Reason.REVISION_MISSING: "^this node has revision ",
        Reason.STALE_FOLLOWER: "^this follower cluster may be missing writes",
        Reason.STALE_NODE: "^this node may (be missing writes|lack what was written)",
        Reason.LEADER_CLUSTER_UNREACHABLE: (
            "^not following the leader|^the leader's cluster is not followed|not following its lead"
        ),
        Reason.NO_LEADER: "^no node leads|the (table|catalogue) has no leader",
        Reason.LEADER_CHANGED: "^another leader's entry|^the log entry was overwritten",
        Reason.NODE_STOPPING: "^the (node|server) is stopping",
        Reason.NODE_STARTING: "^the node is starting|^this node does not know the cluster.* time",
        Reason.TABLE_GONE: "^the table (is being|was) deleted",
        Reason.TABLE_NOT_READY: "^the table is being copied",
    },
}

# Writes of several steps append this to the message of the step that has failed.
PARTLY_APPLIED = "part of the range (is|was already) |^the table was created, but"
APPLIED = "^((no|out of) memory for the (answer|response): )?the write has taken effect"
IN_DOUBT = "may still (have )?taken? effect"
NOT_APPLIED = "nothing was (written|changed|rolled back)|^system is too busy try again later$"
# Only some replicas may have rejected the write, although the message says that it had no effect.
BY_ONE_REPLICA = "is damaged; |^the command('s)? changes"
# The codes and reasons with which a server rejects a request before it writes.
REJECTIONS = (
    *("INVALID_ARGUMENT", "NOT_FOUND", "PERMISSION_DENIED", "FAILED_PRECONDITION"),
    *("OUT_OF_RANGE", "UNIMPLEMENTED", "UNAUTHENTICATED"),
    *(Reason.DISK_FULL, Reason.REQUEST_TOO_LARGE, Reason.TOO_MANY_TABLES),
    *(Reason.TOO_MANY_WRITES, Reason.REVISION_MISSING),
)


def details_of(code: str, text: str) -> Details:
    """Return the details for the name of a gRPC code and a message."""
    text = re.sub(FORWARDED, "", text)
    for reason, pattern in TEXTS.get(code, {}).items():
        if found := re.search(pattern, text):
            metadata = {key: value for key, value in found.groupdict().items() if value}
            return Details(reason, _outcome_of(code, reason, text), metadata)
    reason = Reason.__members__.get(code, Reason.UNKNOWN)
    return Details(reason, _outcome_of(code, reason, text), {})


def states_outcome(text: str) -> bool:
    """Return whether a message already tells its reader the outcome of a write."""
    return bool(
        re.search("taken? effect|nothing was written|^system is too busy try again later$", text)
    )


def _outcome_of(code: str, reason: Reason, text: str) -> Outcome:
    if re.search(f"{PARTLY_APPLIED}|{IN_DOUBT}|{BY_ONE_REPLICA}", text):
        return Outcome.UNKNOWN
    if reason is Reason.SWITCHOVER_UNFINISHED:  # its message quotes that of a step
        return Outcome.UNKNOWN
    if re.search(APPLIED, text):
        return Outcome.APPLIED
    is_rejected = code in REJECTIONS or reason in REJECTIONS or re.search(NOT_APPLIED, text)
    return Outcome.NOT_APPLIED if is_rejected else Outcome.UNKNOWN
