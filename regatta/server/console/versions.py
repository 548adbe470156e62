"""Converts the responses of regatta.v1.History to what the console's pages show."""

from regatta.base import limits
from regatta.pb.mvcc_pb2 import KeyValue
from regatta.pb.regatta_pb2 import HistoryChange, RollbackResponse
from regatta.server.console.fields import Json, encoded

value_bytes_max = 256 * limits.KIB  # the most that is shown, and the largest editable value
changes_max = 50  # per page
change_reads_max = 20  # per page, since a page of the History service may be empty
EXPIRED = "its expiry time has passed"
LOCK = "it is the key of an etcd lock or election"
SAME = "the key already has this value"


def describe_change(change: HistoryChange) -> Json:
    """Return a change without its values."""
    return {
        "revision": change.revision,
        "time_ms": change.time_ms,
        "author": change.author,
        "kind": HistoryChange.Kind.Name(change.kind),
        "key": encoded(change.key),
        "before": change.before.mod_revision if change.HasField("before") else None,
        "exists": change.HasField("after"),
    }


def describe_pair(pair: KeyValue, offset: int = 0) -> Json:
    """Return a key's value, or for a long value the chunk at *offset*, with its metadata."""
    return {
        "value": encoded(pair.value[offset : offset + value_bytes_max]),
        "size": len(pair.value),
        "create_revision": pair.create_revision,
        "mod_revision": pair.mod_revision,
        "deadline_ms": pair.deadline_ms,
    }


def describe_preview(dry_run: RollbackResponse) -> Json:
    """Return what the rollback of one key would do, or why it would not restore a version."""
    if dry_run.expired:
        return {"obstacle": EXPIRED}
    if not dry_run.differences:
        return {"obstacle": LOCK if dry_run.locks else SAME}
    (one,) = dry_run.differences
    if not one.HasField("after"):
        return {"obstacle": "the key did not exist at this revision"}
    return {
        "obstacle": "",
        "revision": dry_run.revision,
        "current": describe_pair(one.before) if one.HasField("before") else None,
        "restored": describe_pair(one.after),
    }
