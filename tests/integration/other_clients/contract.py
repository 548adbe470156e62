"""The API contract that clients rely on: a successful request and all errors of each method."""

import struct
from typing import Any, NamedTuple

import cramjam
from google.protobuf.message import Message

from regatta.base.limits import MIB
from regatta.pb import maintenance_pb2, regatta_pb2 as pb
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.replication_pb2 import SnapshotChunk

TABLE = b"present"
TOO_LONG = b"k" * 1025
LONG_END = {"key": b"key", "range_end": TOO_LONG}

BAD, PRECONDITION = "INVALID_ARGUMENT", "FAILED_PRECONDITION"
NO_TABLE_NAME, NO_KEY = (BAD, "table must be set"), (BAD, "key must be set")
NO_TOPIC = ("FAILED_PRECONDITION", "this node does not fill the table from Kafka")
NO_TABLE = "NOT_FOUND", "table not found"
FINE = "OK", ""

TOKEN = "a secret"
KNOWN = (("authorization", f"Bearer {TOKEN}"),)


class Case(NamedTuple):
    """A request and its expected outcome: a status code and the prefix of the message."""

    method: str  # including the service
    what: str  # describes the case
    request: Message
    outcome: tuple[str, str] = FINE
    metadata: tuple[tuple[str, str], ...] = KNOWN
    later: tuple[Message, ...] = ()  # further messages of a stream
    package: str = "regatta.v1"


def too_long(kind: str, field: str, size: int, size_max: int) -> tuple[str, str]:
    """Return the error for a field that is too long. Clients match its prefix."""
    text = f"{kind} length exceeded max allowed value: {field} has {size} bytes, at most {size_max}"
    return PRECONDITION, text


def reads(method: str) -> list[Case]:
    """Return the cases of Range or IterateRange."""

    def case(what: str, outcome: tuple[str, str] = FINE, **fields: Any) -> Case:
        return Case(
            method, what, pb.RangeRequest(**{"table": TABLE, "key": b"key"} | fields), outcome
        )

    filters = "min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision"
    both = "keys_only and count_only must not be set at the same time"
    later = case("a future revision", ("UNAVAILABLE", "this node has revision"))
    recent = case("a maximum age of 5 s")
    no_age = case("a bad maximum age", (BAD, "regatta-max-age must be a number of seconds"))
    return [
        case("a key"),
        case("no such key", key=b"none"),
        case("every key, linearizable", key=b"\0", range_end=b"\0", linearizable=True),
        case("negative limit", (BAD, "limit must be a positive number"), limit=-1),
        case("keys_only, count_only", (BAD, both), keys_only=True, count_only=True),
        *[case(name, **{name: 1}) for name in filters],
        *[case(f"negative {name}", (BAD, f"{name} must not be"), **{name: -1}) for name in filters],
        case("no table", NO_TABLE_NAME, table=b"", key=b""),
        case("no key", NO_KEY, key=b""),
        case("unknown table", NO_TABLE, table=b"none"),
        case("key of 1025 bytes", too_long("key", "key", 1025, 1024), key=TOO_LONG),
        case("range_end of 1025", too_long("key", "range_end", 1025, 1024), range_end=TOO_LONG),
        later._replace(metadata=(*KNOWN, ("regatta-min-revision", "1000000"))),
        recent._replace(metadata=(*KNOWN, ("regatta-max-age", "5"))),
        no_age._replace(metadata=(*KNOWN, ("regatta-max-age", "soon"))),
    ]


def puts() -> list[Case]:
    """Return the cases of Put."""

    def case(what: str, outcome: tuple[str, str] = FINE, **fields: Any) -> Case:
        return Case(
            "KV/Put", what, pb.PutRequest(**{"table": TABLE, "key": b"key"} | fields), outcome
        )

    size = 2 * MIB + 1
    return [
        case("a key", value=b"value", prev_kv=True),
        case("an empty value"),
        case("a TTL", ttl_ms=60_000),
        case("keep_ttl", keep_ttl=True),
        case("ttl_ms and keep_ttl", (BAD, "ttl_ms and keep_ttl must not"), ttl_ms=1, keep_ttl=True),
        case("no table", NO_TABLE_NAME, table=b"", key=b""),
        case("no key", NO_KEY, key=b""),
        case("key of 1025 bytes", too_long("key", "key", 1025, 1024), key=TOO_LONG),
        case("value over 2 MiB", too_long("value", "value", size, size - 1), value=bytes(size)),
        case(
            "request over 4 MiB",
            ("RESOURCE_EXHAUSTED", "grpc: received message larger than max"),
            value=bytes(4 * MIB),
        ),
    ]


def touches() -> list[Case]:
    """Return the cases of Touch."""

    def case(what: str, outcome: tuple[str, str] = FINE, **fields: Any) -> Case:
        request = pb.TouchRequest(**{"table": TABLE, "key": b"key", "ttl_ms": 1000} | fields)
        return Case("KV/Touch", what, request, outcome)

    return [
        case("a key without a TTL"),
        case("a range", key=b"x", range_end=b"z"),
        case("no table", NO_TABLE_NAME, table=b"", key=b""),
        case("no key", NO_KEY, key=b""),
        case("no TTL", (BAD, "ttl_ms must be set"), ttl_ms=0),
        case("more than 100 years", (BAD, "ttl_ms must be at most"), ttl_ms=1 << 50),
        case("a first TTL", key=b"none", ttl_ms=0, add_ttl_ms=1000),
        case("both TTLs", (BAD, "ttl_ms and add_ttl_ms must not be set"), add_ttl_ms=1000),
        case("a long first TTL", (BAD, "ttl_ms must be at most"), ttl_ms=0, add_ttl_ms=1 << 50),
        case("unknown table", table=b"none"),
        case("key of 1025 bytes", too_long("key", "key", 1025, 1024), key=TOO_LONG),
        case("range_end of 1025", too_long("key", "range_end", 1025, 1024), **LONG_END),
    ]


def increments(method: str) -> list[Case]:
    """Return the cases of Increment or IncrementWithTtl."""

    def case(what: str, outcome: tuple[str, str] = FINE, **fields: Any) -> Case:
        request = pb.IncrementRequest(**{"table": TABLE, "key": b"number", "by": 2} | fields)
        return Case(f"KV/{method}", what, request, outcome)

    return [
        case("a number"),
        case("a TTL", key=b"number with a TTL", ttl_ms=3_600_000),
        case("more than 100 years", (BAD, "ttl_ms must be at most"), ttl_ms=1 << 50),
        case("no number", (PRECONDITION, "the value is not a 64-bit integer"), key=b"key"),
        case("no table", NO_TABLE_NAME, table=b"", key=b""),
        case("no key", NO_KEY, key=b""),
        case("key of 1025 bytes", too_long("key", "key", 1025, 1024), key=TOO_LONG),
    ]


def deletes() -> list[Case]:
    """Return the cases of DeleteRange."""

    def case(what: str, outcome: tuple[str, str] = FINE, **fields: Any) -> Case:
        request = pb.DeleteRangeRequest(**{"table": TABLE, "key": b"none"} | fields)
        return Case("KV/DeleteRange", what, request, outcome)

    return [
        case("no such key"),
        case("a range, counted", key=b"x", range_end=b"z", count=True, prev_kv=True),
        case("no table", NO_TABLE_NAME, table=b"", key=b""),
        case("no key", NO_KEY, key=b""),
        case("unknown table", table=b"none"),
        case("key of 1025 bytes", too_long("key", "key", 1025, 1024), key=TOO_LONG),
    ]


def watches() -> list[Case]:
    """Return the cases of Watch. The client ends a successful one."""

    def case(what: str, outcome: tuple[str, str] = FINE, **fields: Any) -> Case:
        return Case("Watch/Watch", what, pb.WatchRequest(**{"table": TABLE} | fields), outcome)

    later = "UNAVAILABLE", "this node has revision"
    other = "OUT_OF_RANGE", "since_revision: the table only has revision"
    replaced = "OUT_OF_RANGE", "the table was restored or reset"
    no_incarnation = BAD, "incarnation must be the 16 bytes from an earlier response"
    return [
        case("from now on"),
        case("state and changes", state=True, newest_only=True, linearizable=True),
        case("from a revision on", key=b"key", since_revision=2, progress_interval_ms=100),
        case("no table", NO_TABLE_NAME, table=b""),
        case("unknown table", NO_TABLE, table=b"none"),
        case("range_end without a key", (BAD, "key must be set if range_end is"), range_end=b"k"),
        case("key of 1025 bytes", too_long("key", "key", 1025, 1024), key=TOO_LONG),
        case("range_end of 1025", too_long("key", "range_end", 1025, 1024), **LONG_END),
        case("a broken incarnation", no_incarnation, incarnation=b"1"),
        case("another incarnation", replaced, incarnation=bytes(16), since_revision=2),
        case("a future revision", later, since_revision=1_000_000),
        case("a revision that no node has", other, since_revision=1_000_000, linearizable=True),
    ]


def transactions() -> list[Case]:
    """Return the cases of Txn."""

    def case(what: str, outcome: tuple[str, str] = FINE, **fields: Any) -> Case:
        return Case("KV/Txn", what, pb.TxnRequest(**{"table": TABLE} | fields), outcome)

    def writing(key: bytes) -> list[dict[str, Any]]:
        return [{"request_put": {"key": key, "value": b"value"}}]

    return [
        case("reads", compare=[{"key": b"key"}], success=[{"request_range": {"key": b"key"}}]),
        case("writes", success=writing(b"key")),
        case("no table", NO_TABLE_NAME, table=b""),
        case("unknown table", NO_TABLE, table=b"none"),
        case("writes without a key", NO_KEY, success=writing(b"")),
        case("writes a key of 1025 bytes", (PRECONDITION, "key length"), success=writing(TOO_LONG)),
    ]


def tables() -> list[Case]:
    """Return the cases of Tables, which delete the tables that they create."""

    def create(what: str, name: str, outcome: tuple[str, str] = FINE) -> Case:
        return Case("Tables/Create", what, pb.CreateTableRequest(name=name), outcome)

    def delete(what: str, name: str, outcome: tuple[str, str] = FINE) -> Case:
        return Case("Tables/Delete", what, pb.DeleteTableRequest(name=name), outcome)

    def raising(what: str, name: str, above: int, outcome: tuple[str, str] = FINE) -> Case:
        request = pb.RaiseRevisionRequest(name=name, above=above)
        return Case("Tables/RaiseRevision", what, request, outcome)

    return [
        create("a table", "made"),
        create("the same again", "made", (BAD, "table already exists")),
        create("no name", "", (BAD, "name must be set")),
        Case("Tables/List", "all", pb.ListTablesRequest()),
        raising("a table", "made", 50),
        raising("no number", "made", 0, (BAD, "above must be between 1 and 5000000000000000")),
        delete("the table", "made"),
        delete("the same again", "made", (BAD, "table not found")),
        delete("no name", "", (BAD, "name must be set")),
    ]


def history() -> list[Case]:
    """Return the cases of History, and of the methods of Tables that concern the history."""
    name, table, put = "past", b"past", pb.PutRequest(table=b"past", key=b"key")
    retention = pb.SetRetentionRequest(name=name, retention_ms=3_600_000)
    rollback = pb.RollbackRequest(table=table, to_revision=2)
    delete = Case("Tables/Delete", "the table", pb.DeleteTableRequest(name=name))
    compact = Case("Tables/Compact", "all revisions", pb.CompactRequest(name=name))
    undelete = pb.UndeleteTableRequest(name=name)
    return [
        *[Case("KV/Put", "a version", put)] * 2,
        Case("Tables/SetRetention", "an hour", retention),
        Case("History/Changes", "all keys", pb.ChangesRequest(table=table)),
        Case("History/Changes", "unknown table", pb.ChangesRequest(table=b"none"), NO_TABLE),
        Case("History/Diff", "all keys", pb.DiffRequest(table=table, from_revision=2)),
        Case("History/Diff", "no start", pb.DiffRequest(table=table), (BAD, "from_revision or")),
        Case("History/Rollback", "all keys", rollback),
        Case("History/Protect", "all keys", pb.ProtectRequest(table=table)),
        Case("History/Protect", "no table", pb.ProtectRequest(), (BAD, "table must be set")),
        Case("History/Status", "all tables", pb.HistoryStatusRequest()),
        compact,
        Case("History/Rollback", "too far", rollback, ("OUT_OF_RANGE", "revision 2 has been")),
        delete,
        Case("Tables/Undelete", "the table", undelete),
        delete,
        compact,
        Case("Tables/Undelete", "without history", undelete, NO_TABLE),
        Case("Tables/Refill", "no topic", pb.RefillTableRequest(name=name), NO_TOPIC),
    ]


def replacements() -> list[Case]:
    """Return the cases of Staging, and of quotas."""
    name, names = "published", {"table": b"published", "id": bytes(16)}
    first = pb.StagingWriteRequest(**names, operations=[{"request_put": {"key": b"key"}}])
    commit = pb.StagingCommitRequest(**names, position=1)
    other = pb.PutRequest(table=b"published", key=b"other")
    return [
        Case("Staging/Write", "a key", first),
        Case("Staging/Commit", "that key", commit),
        Case("Staging/Commit", "again", commit, ("ABORTED", "the staged keys were discarded")),
        Case("Staging/Check", "a table", pb.StagingCheckRequest(table=first.table)),
        Case("Staging/Write", "no id", pb.StagingWriteRequest(table=b"t"), (BAD, "id must be")),
        Case("Staging/Write", "no keys", pb.StagingWriteRequest(**names)),
        Case("Staging/Commit", "no keys", commit, (PRECONDITION, "max_deleted: the replacement")),
        Case("Staging/Cancel", "no keys", pb.StagingCancelRequest(**names)),
        Case("Tables/SetQuota", "one key", pb.SetQuotaRequest(name=name, max_keys=1)),
        Case("Tables/SetQuota", "no limit", pb.SetQuotaRequest(name=name), (BAD, "max_bytes or")),
        Case("Tables/Quotas", "all tables", pb.QuotasRequest()),
        Case("KV/Put", "over a quota", other, ("RESOURCE_EXHAUSTED", "the table would exceed")),
        Case("Tables/Delete", "the published table", pb.DeleteTableRequest(name=name)),
    ]


def backups() -> list[Case]:
    """Return the cases of backups and restores, which leave the table unchanged."""

    def case(name: str, what: str, outcome: tuple[str, str], *messages: Message) -> Case:
        method = f"Maintenance/{name}"
        return Case(method, what, messages[0], outcome, KNOWN, messages[1:], "maintenance.v1")

    def backup(what: str, table: bytes, outcome: tuple[str, str] = FINE) -> Case:
        return case("Backup", what, outcome, maintenance_pb2.BackupRequest(table=table))

    def reset(what: str, outcome: tuple[str, str], **fields: Any) -> Case:
        return case("Reset", what, outcome, maintenance_pb2.ResetRequest(**fields))

    put = Command(table=TABLE, kv={"key": b"key", "value": b"value"}).SerializeToString()
    records = bytes(cramjam.snappy.compress(struct.pack("<Q", len(put)) + put))
    info = maintenance_pb2.RestoreMessage(info={"table": TABLE})
    sound, broken = (
        maintenance_pb2.RestoreMessage(chunk=SnapshotChunk(data=data, len=len(data)))
        for data in (records, records[:-1])
    )
    damaged = BAD, "the backup is damaged"
    return [
        case("PrepareBackup", "all tables", FINE, maintenance_pb2.PrepareBackupRequest()),
        backup("a table", TABLE),
        backup("no table", b"", NO_TABLE),
        backup("unknown table", b"none", NO_TABLE),
        case("RecordBackup", "a backup", FINE, maintenance_pb2.RecordBackupRequest()),
        case("Restore", "a table", FINE, info, sound),
        case("Restore", "a damaged backup", damaged, info, broken),
        case("Restore", "no info", (BAD, "first message should contain info"), sound),
        case("Restore", "info twice", (BAD, "chunk expected"), info, info),
        reset("a standalone node", (PRECONDITION, "there is no other node to copy"), table=TABLE),
        reset("no table", NO_TABLE_NAME),
        reset("unknown table", NO_TABLE, table=b"none"),
    ]


def strangers() -> list[Case]:
    """Return the requests with a missing or wrong token."""
    requests: dict[str, Message] = {
        "Tables/List": pb.ListTablesRequest(),
        "Members/List": pb.ListMembersRequest(),
        "Maintenance/Hash": pb.HashRequest(),
    }
    errors = {
        "": "Request unauthenticated with bearer",
        "Basic a": "Request unauthenticated with bearer",
        "secret": "Bad authorization string",
        "Bearer wrong": "Invalid token",
    }
    return [
        Case(
            *(method, f"authorization: {header}", request, ("UNAUTHENTICATED", text)),
            metadata=(("authorization", header),) if header else (),
        )
        for method, request in requests.items()
        for header, text in errors.items()
    ]


CASES = [
    *puts(),
    *touches(),
    *increments("Increment"),
    *increments("IncrementWithTtl"),
    *reads("KV/Range"),
    *reads("KV/IterateRange"),
    *watches(),
    *transactions(),
    *deletes(),
    *history(),
    *replacements(),
    *tables(),
    Case("Cluster/MemberList", "all", pb.MemberListRequest()),
    Case("Cluster/Status", "with settings", pb.StatusRequest(config=True)),
    Case("Members/List", "all", pb.ListMembersRequest()),
    Case(
        *("Members/Remove", "a standalone node", pb.RemoveMemberRequest(id=1)),
        (PRECONDITION, "this node runs standalone"),
    ),
    Case(
        *("Members/Repair", "no table", pb.RepairRequest(id=1)),
        ("INVALID_ARGUMENT", "table must be set"),
    ),
    Case(
        *("Members/Repair", "unknown node", pb.RepairRequest(id=9, table=b"table")),
        ("NOT_FOUND", "node 9 is not a member of this cluster"),
    ),
    Case(
        *("Members/Repair", "a standalone node", pb.RepairRequest(id=1, table=b"table")),
        (PRECONDITION, "node 1 is the only member"),
    ),
    Case("Maintenance/Hash", "all", pb.HashRequest()),
    Case(
        *("Maintenance/Promote", "not a follower cluster", pb.PromoteRequest()),
        (PRECONDITION, "this cluster has no followed table"),
    ),
    Case(
        *("Maintenance/Hold", "not a follower cluster", pb.HoldRequest()),
        (PRECONDITION, "this cluster has no followed table"),
    ),
    Case(
        *("Maintenance/Switchover", "not a follower cluster", pb.SwitchoverRequest()),
        (PRECONDITION, "this cluster follows no other"),
    ),
    *backups(),
    Case("Maintenance/Reset", "all", pb.ResetRequest()),
    *strangers(),
]
