"""Describes the storage format by example: every logged command and every stored record.

`python -m tests.unit.storage.golden` writes the description of a new format number to formats/. It
never replaces a file, since data directories in that format may already exist.
"""

import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from google.protobuf.descriptor import Descriptor

from regatta.cluster.members import backup_record, members_record as members, role_record
from regatta.cluster.peer import state_file
from regatta.cluster.replica.table_commands import (
    quota_command,
    sources_of,
    upstream_command,
    while_following,
)
from regatta.config.topic_settings import TopicSettings
from regatta.etcd.pb import rpc_pb2 as rpc
from regatta.kafka._topic_batch import Cursor, encode
from regatta.kafka.decoding.debezium import table_of
from regatta.pb import regatta_pb2 as pb
from regatta.pb.members_pb2 import ClusterRole, Member, Members
from regatta.pb.mvcc_pb2 import Command, KeyValue, StoredKeyValue
from regatta.raft import (
    ConfChange,
    ConfState,
    Entry,
    HardState,
    encode_conf_change,
    encode_conf_state,
)
from regatta.storage import (
    META_GROUP,
    Position,
    RaftLog,
    ReadSnapshot,
    StateMachine,
    checkpoint,
    journal,
)
from regatta.storage._compression_reads import compression_of
from regatta.storage.opening import format_version
from regatta.storage.table_meta import Upstream
from regatta.tables.backups import snappy_frames
from regatta.tables.backups.backup_stream import RecordReader, Support
from regatta.tables.engine.local_tables import Deletion, cluster_id_key, table_creation
from regatta.tables.expiry import heartbeat_file
from regatta.tables.expiry.deletion import renewal
from regatta.tables.expiry.outages import Outage
from regatta.tables.history import undo_points
from regatta.tables.history._entry_batches import encode_batches
from regatta.tables.kv._txn_request import TxnBytes
from regatta.tables.kv._write_request import SingleWrite
from regatta.tables.snapshots.chunks import encode_head
from tests.integration.kafka.batch_model import cursors_of, record
from tests.unit.storage import key_spaces
from tests.unit.storage.replicated import CLUSTER, COPIED, batch, copy_end, followed_creation
from tests.unit.storage.storage import GROUP, dump, running, settle

PATH = Path(__file__).parent / "formats" / f"{format_version}.txt"
NOW_MS, ID = 1_700_000_000_000, bytes(range(16))
LONG_VALUE = 20 * b"dictionary"
FLOOR = 9  # the revisions of the last two tables start above this
HIDDEN = Command(meta={"is_hidden": True}).SerializeToString()
Log = dict[str, Command | bytes]  # commands by their descriptions


def schema(message: Descriptor, seen: set[str]) -> Iterator[str]:
    """Yield the numbers and types of all fields and enum values of a message, recursively."""
    seen.add(message.full_name)
    for field in message.fields:
        yield f"field {field.full_name} = {field.number}, type {field.type}"
        for value in field.enum_type.values if field.enum_type else ():
            yield f"value {field.full_name}.{value.name} = {value.number}"
        if field.message_type and field.message_type.full_name not in seen:
            yield from schema(field.message_type, seen)


def single(kind: str, **fields: object) -> bytes:
    request = getattr(pb, f"{kind}Request")(table=b"own", **fields)
    return SingleWrite(kind, request.SerializeToString()).command(NOW_MS)


def transaction() -> bytes:
    request = pb.TxnRequest(
        table=b"own",
        compare=[{"key": b"plain", "target": "MOD_REVISION", "mod_revision": 99}],
        success=[{"request_range": {"key": b"plain"}}],
        failure=[
            {"request_put": {"key": b"txn", "value": b"1", "ttl_ms": 9000}},
            {"request_delete_range": {"key": b"missing", "count": True}},
        ],
    )
    txn = TxnBytes(request.SerializeToString())
    txn.limit_response(4 << 20)
    return txn.command(NOW_MS)


def topic_batch() -> bytes:
    cursor = Cursor("orders", 0, topic_id=ID)
    cursor.complete_ms, cursor.ttl_ms = NOW_MS, 100 * 365 * 86_400_000
    records = [
        record(b"a", b"1", 0, leader_epoch=3, time_ms=NOW_MS),
        record(b"b", None, 1, leader_epoch=3, time_ms=NOW_MS),
    ]
    (found,) = encode(records, cursors_of(cursor), 1 << 20).batches
    return found.command


def decoded_batch() -> bytes:
    cursor = Cursor("orders", 2, topic_id=ID)
    cursor.table = b"topic"
    cursor.settings = TopicSettings("orders", "topic", "avro", "json", ("id",)).fingerprint
    records = [record(b"42", b'{"id":42}', 0, partition=2)]
    (found,) = encode(records, cursors_of(cursor), 1 << 20).batches
    return found.command


def checked_batch() -> bytes:
    cursor = Cursor("orders", 3, topic_id=ID)
    cursor.table = b"topic"
    cursor.settings = TopicSettings("orders", "topic", "json", "json", is_debezium=True).fingerprint
    cursor.decoding, cursor.gap_end, cursor.loss_revision = Command.Source.KEEP, 9, 5
    cursor.source_table = table_of({"name": "shop", "db": "shop", "table": "orders"})
    records = [record(b"43", b'{"id":43}', 0, partition=3)]
    (found,) = encode(records, cursors_of(cursor), 1 << 20).batches
    return found.command


def restore_part() -> bytes:
    pair = Command(kv=KeyValue(key=b"saved", value=b"1", deadline_ms=NOW_MS)).SerializeToString()
    records = RecordReader(0, 0, Support(revision_floors=False))  # floors depend on the clock
    records.add(snappy_frames.stream_identifier)
    for packed in snappy_frames.pack(len(pair).to_bytes(8, "little") + pair, 1 << 20):
        records.add(packed)
    (part,) = records.take()
    head = Command(restore={"id": ID, "next": part.next}, revision_floor=NOW_MS * 1000)
    return part.command + head.SerializeToString()


def catalogue_log() -> Log:
    log: Log = {f"create {name}": table_creation(name.encode(), ID) for name in ("own", "topic")}
    for name in "followed", "promoted":
        log[f"create {name}"] = creation = followed_creation(name.encode())
        creation.revision_floor = 10**13
    record_of_members = Members(members=[Member(id=1, address="host:5012")], features=31)
    record_of_members.members[0].etcd_url = "http://host:2379"
    record_of_members.members[0].etcd_table = b"etcd"
    deleted = KeyValue(key=b"gone", value=Deletion.pack(GROUP + 4, 7))
    return log | {
        "create gone": table_creation(b"gone", ID),
        "create staged": table_creation(b"staged", ID),
        "delete gone": Command(type=Command.DELETE, kv=deleted),
        "compact the history of gone": Command(
            type=Command.COMPACT_HISTORY, kv=KeyValue(key=b"gone"), compact_revision=1
        ),
        "raise the revisions of new tables": Command(
            type=Command.RAISE_REVISION, revision_floor=FLOOR
        ),
        "members": members.replace_command(members.Record(), record_of_members),
        "cluster id": Command(kv=KeyValue(key=cluster_id_key, value=bytes(16) + CLUSTER)),
        "create etcd": table_creation(b"etcd", ID),
        "create etcd copy": followed_creation(b"etcd copy"),
        "create replaced": table_creation(b"replaced", ID),
        "create hidden": table_creation(b"hidden", ID).SerializeToString() + HIDDEN,
        "create undeleted": table_creation(b"undeleted", ID).SerializeToString() + HIDDEN,
    }


def own_log() -> Log:
    return {
        "put": single("Put", key=b"plain", value=b"value", prev_kv=True),
        "put with a TTL": single("Put", key=b"short", value=b"value", ttl_ms=1000),
        "put that keeps the TTL": single("Put", key=b"short", value=b"other", keep_ttl=True),
        "touch": single("Touch", key=b"short", ttl_ms=2000, create_revision=2),
        "touch a range": single("Touch", key=b"a", range_end=b"z", ttl_ms=3000),
        "renew after an outage": renewal([(NOW_MS + 3000, b"short")], Outage(NOW_MS, NOW_MS + 9)),
        "increment": single("Increment", key=b"counter", by=-5),
        "increment with a TTL": single("Increment", key=b"window", by=2, ttl_ms=60_000),
        "add a TTL": single("Touch", key=b"plain", add_ttl_ms=60_000),
        "add no TTL": single("Touch", key=b"w", range_end=b"x", add_ttl_ms=70_000),
        "transaction": transaction(),
        "expire": Command(type=Command.EXPIRE, time_ms=NOW_MS + 5000),
        "delete": single("DeleteRange", key=b"missing", count=True),
        "delete a range": single("DeleteRange", key=b"c", range_end=b"d"),
        "put a deleted key": single("Put", key=b"counter", value=b"again"),
        "delete it again": single("DeleteRange", key=b"counter"),
        "compact the history": Command(type=Command.COMPACT_HISTORY, compact_revision=2),
        "compare": Command(type=Command.COMPARE, comparison={"size": 4096}),
        "nothing": Command(type=Command.DUMMY),
    }


def topic_log() -> Log:
    restore = Command.Restore(id=ID, incarnation=ID)
    positions = sources_of([Position("orders", 1, 5, 4, 1, ID, 3, NOW_MS)])
    options = {"history_retention_ms": 60_000}
    return {
        "cancel a restore": Command(type=Command.CANCEL_RESTORE),
        "finish a restore": Command(
            type=Command.FINISH_RESTORE,
            restore=restore,
            positions=positions,
            revision_floor=1000,
            compares_all_positions=True,
        ),
        "raise the revision": Command(type=Command.RAISE_REVISION, revision_floor=5000),
        "set options": Command(type=Command.SET_OPTIONS, meta={"options": options}),
        "set quotas": quota_command(1 << 30, 1000),
        "set default quotas": Command(
            type=Command.SET_QUOTA, meta={"options": {"quota_keys": 1}}, is_default=True
        ),
        "batch of a topic": topic_batch(),
        "batch of a decoded topic": decoded_batch(),
        "batch of change events": checked_batch(),
        "position that needs a refill": Command(
            type=Command.SEQUENCE,
            source=Command.Source(topic="orders", partition=4, next=7, needs_refill=True),
        ),
        "part of a restore": restore_part(),
        "close": Command(type=Command.CLOSE_TABLE),
    }


def timed_copy_end() -> Command:
    command = copy_end()
    command.restore.last_write_ms = NOW_MS - 1000
    return command


def followed_log(upstream_entries: bytes) -> Log:
    diverged = Upstream(CLUSTER, COPIED + 20, 7, has_diverged=True, was_own=True)
    return {
        "finish a copy": timed_copy_end(),
        "upstream entries": batch(COPIED, COPIED + 20, upstream_entries),
        "set the upstream position": upstream_command(Command.SET_UPSTREAM, diverged, COPIED + 20),
        "set options unless held": Command(type=Command.SET_OPTIONS, unless_held=True),
        "hold": Command(type=Command.HOLD),
        "copy the quotas": while_following(quota_command(0, 1000), diverged),
    }


def promoted_log() -> Log:
    fenced = upstream_command(Command.HAND_OVER, Upstream(CLUSTER, 0))
    fenced.revision_floor = 10**14 + 3
    own = Upstream(CLUSTER, 1, has_diverged=True, was_own=True)
    compared = upstream_command(Command.REQUIRE_COPY, Upstream(CLUSTER, 0), 10**14 + 3)
    compared.sets_origin = True
    return {
        "finish its copy": timed_copy_end(),
        "hold it": Command(type=Command.HOLD),
        "release": Command(type=Command.RELEASE),
        "promote": Command(type=Command.PROMOTE, previous_revision=COPIED, revision_floor=10**14),
        "hand over": upstream_command(Command.HAND_OVER, Upstream(CLUSTER, 0)),
        "take over": Command(
            type=Command.TAKE_OVER, previous_revision=10**14 + 1, drops_positions=True
        ),
        "hand over again": fenced,
        "require a copy": Command(type=Command.REQUIRE_COPY, previous_revision=10**14 + 3),
        "require a copy from an origin": compared,
        "step down": upstream_command(Command.SET_UPSTREAM, own, 10**14 + 3),
        "end its own revisions": upstream_command(Command.HAND_OVER, own),
    }


def role_log(index: int) -> Log:
    role = ClusterRole(kind=ClusterRole.FOLLOWER, cluster=CLUSTER, identity=ID, origin=CLUSTER)
    role.successor, role.is_settled = ID, True
    role.addresses.append("https://eu.example.com:8443")
    role.local_tables.append(b"local")
    stored = role_record.RoleRecord(index)
    explicit = ClusterRole(state=ClusterRole.STATE_REPLACED, cause=ClusterRole.PROMOTION)
    explicit.generation, explicit.awaits_table_list = 2, True
    explicit.former_addresses.append("https://hub.example.com:8443")
    explicit.lost_deletions.append(b"deleted")
    second = role_record.replace_command(stored, explicit)
    second.previous_revision = 2 * GROUP
    return {
        "set the role": role_record.replace_command(role_record.RoleRecord(), role),
        "protect an undo": undo_points.replace_command(
            b"", [undo_points.UndoPoint(b"table", 2, NOW_MS, 100)]
        ),
        "record a backup": backup_record.replace_command(b"", NOW_MS),
        "set a role with a state": second,
    }


def staged_log() -> Log:
    def part(kind: int, previous: int, **fields: object) -> Command:
        restore = Command.Restore(id=ID, previous=previous, next=previous + 1)
        restore.incarnation = ID if kind == Command.FINISH_RESTORE else b""
        return Command(type=kind, restore=restore, **fields)

    selected = {"kv": KeyValue(key=b"a"), "range_end": b"b", "pairs_max": 1}
    return {
        "put before emptying": single("Put", key=b"a", value=b"emptied"),
        "empty": single("DeleteRange", key=b"\0", range_end=b"\0"),
        "put before a rollback": single("Put", key=b"a", value=b"rolled back"),
        "stage all keys": part(Command.STAGE_KEYS, 0, **selected),
        "part of a rollback": part(Command.PUT_BATCH, 1, batch=[KeyValue(key=b"a", value=b"1")]),
        "finish a rollback": part(Command.FINISH_RESTORE, 2),
        "put after it": single("Put", key=b"c", value=b"not copied yet"),
        "stage some keys": part(Command.STAGE_KEYS, 0, **selected),
    }


def with_purpose(command: Command, **fields: object) -> bytes:
    stated = Command(restore={"displaces": 0b1100_0001, **fields})
    return command.SerializeToString() + stated.SerializeToString()


def replacement_log() -> Log:
    staged = Command(type=Command.TXN, restore={"id": ID, "next": 1}, is_replacement=True)
    staged.txn.success.add(request_put={"key": b"b", "value": b"staged"})
    finish = Command.Restore(id=ID, previous=1, next=2, incarnation=ID)
    differences = [Command(type=Command.PUT_BATCH, batch=[KeyValue(key=b"b", value=b"differs")])]
    return {
        "write differences": Command(
            type=Command.SEQUENCE,
            sequence=differences,
            is_replacement=True,
            previous_revision=FLOOR,
        ),
        "roll back unless another entry came first": Command(
            type=Command.TXN, txn=staged.txn, is_replacement=True, previous_revision=FLOOR + 1
        ),
        "stage a replacement": staged,
        "cancel another replacement": Command(
            type=Command.CANCEL_RESTORE, restore={"id": CLUSTER}, is_replacement=True
        ),
        "finish a replacement": Command(
            type=Command.FINISH_RESTORE, restore=finish, is_replacement=True
        ),
        "stage an unchanged key with a purpose": with_purpose(staged, purpose="REPLACEMENT"),
        "stage a dry run": with_purpose(staged, purpose="DRY_RUN", slot=1),
    }


def undeleted_log() -> Log:
    def part(kind: int, purpose: str, **fields: object) -> bytes:
        restore = {"id": ID, "incarnation": ID if kind == Command.FINISH_RESTORE else b""}
        return with_purpose(Command(type=kind, restore=restore, **fields), purpose=purpose)

    record = KeyValue(key=b"a", value=b"1", create_revision=2, mod_revision=3)
    selected = {"kv": KeyValue(key=b"a"), "range_end": b"b"}
    options = {"options": {"history_retention_ms": 60_000, "quota_keys": 5}}
    return {
        "part of an undelete": part(Command.PUT_BATCH, "UNDELETE", batch=[record]),
        "finish an undelete": part(Command.FINISH_RESTORE, "UNDELETE", meta=options),
        "begin a change": Command(kv=KeyValue(key=b"b")),
        "continue a change": Command(kv=KeyValue(key=b"c"), change_id=FLOOR + 3),
        "copy for a rollback": part(Command.STAGE_KEYS, "ROLLBACK", pairs_max=9, **selected),
        "swap a range": part(Command.FINISH_RESTORE, "ROLLBACK", **selected),
    }


def key_space_log() -> Log:
    txn, put, grant = key_spaces.etcd_txn, key_spaces.etcd_put, key_spaces.grant
    is_missing = rpc.Compare(key=b"held", target=rpc.Compare.CREATE, create_revision=0)
    operations = [
        {"request_range": {"key": b"a", "range_end": b"z"}},
        {"request_delete_range": {"key": b"n", "range_end": b"o", "prev_kv": True}},
        {"request_delete_range": {"key": b"missing"}},
    ]
    nested = txn(
        success=[{"request_txn": {"compare": [is_missing], "failure": operations}}],
    )
    nested.pairs_max, nested.answer_bytes_max = 150_000, 1 << 16
    guarded = put(b"held", b"1", ignore_lease=True)
    guarded.batch.add(key=b"held", mod_revision=FLOOR + 6)
    saved = StoredKeyValue(key=b"saved", create_revision=1, mod_revision=2, version=9, lease=-1)
    rolled_back = Command(type=Command.TXN, has_leases=True)
    rolled_back.txn.success.add(request_put=key_spaces.put_with_lease(b"rolled back", -1))
    return {
        "put before the key space": single("Put", key=b"older", value=b"no version"),
        "begin the key space": txn(),
        "grant a lease": grant(-1, NOW_MS + 60_000),
        "grant a lease to revoke": grant(2, NOW_MS + 60_000),
        "grant a lease that expires": grant(3, NOW_MS + 2000),
        "put with a lease": put(b"held", b"1", lease=-1),
        "put that keeps the value and the lease": guarded,
        "put a key to revoke": put(b"revoked", b"1", lease=2),
        "put a key that expires": put(b"expired", b"1", lease=3),
        "native put in a key space": single("Put", key=b"native", value=b"1", ttl_ms=9000),
        "native put that keeps the TTL": single("Put", key=b"native", value=b"2", keep_ttl=True),
        "failure branch": txn(compare=[is_missing], failure=[{"request_put": {"key": b"other"}}]),
        "nested transaction": nested,
        "put with a version": Command(kv=key_spaces.as_key_value(saved)),
        "transaction with leases": rolled_back,
        "revoke a lease": key_spaces.revoke(2),
        "expire a lease": Command(type=Command.EXPIRE, time_ms=NOW_MS + 5000),
        "compact the key space": key_spaces.compact(FLOOR + 7),
    }


def key_space_copy_log(upstream_entries: bytes) -> Log:
    end = copy_end()
    end.meta.key_space.changed, end.meta.key_space.compacted = COPIED - 1, COPIED - 2
    return {
        "finish a copy with a key space": end,
        "upstream entries of a key space": batch(COPIED, COPIED + 40, upstream_entries),
    }


def as_sent(machine: StateMachine, group: int, entries: list[Entry]) -> bytes:
    """Return applied entries as a follower cluster receives them."""
    with ReadSnapshot(machine.environment) as snapshot:
        sent, _, _ = encode_batches(
            snapshot, group, entries, 0, is_followed=False, revision_offset=COPIED
        )
    return b"".join(one[0] for one in sent)


def apply(machine: StateMachine, group: int, log: Log, lines: list[str]) -> list[Entry]:
    """Apply the next entries of a group, and add a line for each.

    Each entry has a batch of its own, since the notes on the puts of one batch share a record.
    """
    with ReadSnapshot(machine.environment) as snapshot:
        last = max(
            (one.applied_index for one in snapshot.groups() if one.group == group), default=0
        )
    entries = []
    for index, (name, command) in enumerate(log.items(), last + 1):
        encoded = command if isinstance(command, bytes) else command.SerializeToString()
        encoded += Command(author=b"alice", written_ms=NOW_MS + len(lines)).SerializeToString()
        entries.append(Entry(1, index, data=encoded))
        lines.append(f"command {name}: {encoded.hex()}")
        machine.apply(group, entries[-1:])
        settle(machine)
    failed = [result for result in machine.take_results() if result[0]]
    assert not failed, failed
    return entries


def data_lines(path: Path) -> list[str]:
    """Return the commands of all logs, and the records that they produce."""
    lines: list[str] = []
    with running(StateMachine, path) as machine:
        machine.set_membership(
            META_GROUP, encode_conf_state(ConfState(voters=(1, 2), learners=(3,)))
        )
        apply(machine, META_GROUP, catalogue_log(), lines)
        sent = as_sent(machine, GROUP, apply(machine, GROUP, own_log(), lines))
        with ReadSnapshot(machine.environment) as snapshot:
            table = snapshot.find(b"own")
        apply(machine, GROUP + 1, topic_log(), lines)
        apply(machine, GROUP + 2, followed_log(sent), lines)
        apply(machine, GROUP + 3, promoted_log(), lines)
        apply(machine, GROUP + 5, staged_log(), lines)
        sent = as_sent(machine, GROUP + 6, apply(machine, GROUP + 6, key_space_log(), lines))
        apply(machine, GROUP + 7, key_space_copy_log(sent), lines)
        apply(machine, GROUP + 8, replacement_log(), lines)
        close = Command(type=Command.CLOSE_TABLE).SerializeToString() + HIDDEN
        apply(machine, GROUP + 9, {"close a hidden table": close}, lines)
        apply(machine, GROUP + 10, undeleted_log(), lines)
        apply(machine, META_GROUP, role_log(len(catalogue_log()) + 1), lines)
        machine.add_chunk(GROUP, encode_head(0, table, 0, b""))
        settle(machine)
        compress(machine, lines)
    return lines + record_lines("data", path, ("data", "meta", "history"))


def compress(machine: StateMachine, lines: list[str]) -> None:
    """Begin to compress a table, a staged table and a snapshot transfer; write a value."""
    with ReadSnapshot(machine.environment) as snapshot:
        table, staged = snapshot.find(b"etcd"), snapshot.restoring(GROUP + 1)
        transferred = max(table_id for table_id in range(100) if compression_of(snapshot, table_id))
    for table_id in table.table_id, staged.table_id, transferred:
        machine.switch_compression(table_id, True, b"a dictionary")
    long_value = Command(kv=KeyValue(key=b"long", value=LONG_VALUE))
    settle(machine)
    apply(machine, table.group, {"put a long value": long_value}, lines)


def log_lines(path: Path) -> list[str]:
    """Return the journal's first batch, and the records of a log."""
    kind, change = encode_conf_change(ConfChange([(0, 2)], context=b"context"))
    with running(RaftLog, path) as log:
        group = log.group(GROUP)
        group.append([Entry(7, 1, data=b"command"), Entry(7, 2, kind=kind, data=change)])
        group.set_hard_state(HardState(7, 1, 2))
        settle(log)
    with (path / journal.file_name).open("rb") as file:
        file.seek(journal.page_bytes)
        block = file.read(512)
    return [
        f"journal head: {journal.encode(ID, 2047).rstrip(bytes(1)).hex()}",
        f"journal block: {block[4:].rstrip(bytes(1)).hex()}",
        *record_lines("log", path, ("data", "meta")),
    ]


def record_lines(name: str, path: Path, databases: tuple[str, ...]) -> list[str]:
    lines = []
    for database, records in zip(databases, dump(path, databases), strict=True):
        for key, value in records.items():
            # Mask the start of the journal record: a checksum and the journal's random id.
            shown = bytes(24) + value[24:] if key == b"journal" else value
            lines.append(f"record {name}/{database} {key.hex()}: {shown.hex()}")
    return lines


def file_lines(path: Path) -> list[str]:
    """Return the contents of the small files next to the environments."""
    heartbeat_file.AliveFile(str(path)).write(heartbeat_file.Alive(NOW_MS, -5, 1000))
    alive = (path / heartbeat_file.file_name).read_text().rpartition(" ")[0]  # without the boot id
    return [
        f"file checkpoint: {checkpoint.head.format} {checkpoint.note.format}",
        f"file {heartbeat_file.file_name}: {alive}",
        f"file of peers: {state_file.line_of([b'2', ID.hex().encode()]).decode().strip()}",
    ]


def description() -> list[str]:
    """Return the lines that describe what this version stores."""
    with TemporaryDirectory() as folder:
        path = Path(folder)
        return [
            *schema(Command.DESCRIPTOR, set()),
            *schema(StoredKeyValue.DESCRIPTOR, set()),
            *schema(rpc.TxnRequest.DESCRIPTOR, set()),
            *schema(Members.DESCRIPTOR, set()),
            *schema(ClusterRole.DESCRIPTOR, set()),
            *data_lines(path / "data"),
            *log_lines(path / "log"),
            *file_lines(path),
        ]


if __name__ == "__main__":
    if PATH.exists():
        sys.exit(f"{PATH.name} exists: raise format_version in regatta/storage/opening.py first")
    PATH.write_text("".join(f"{line}\n" for line in description()))
