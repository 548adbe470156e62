"""The metadata of a table: its commands, their format 6 forms, its transfer and its migration."""

import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.base.errors import Code, FailedPrecondition
from regatta.base.wire._command import revision_of_result
from regatta.cluster.members import role_record
from regatta.cluster.replica import format6
from regatta.cluster.replica.table_commands import (
    quota_command,
    retention_command,
    upstream_command,
)
from regatta.pb.members_pb2 import ClusterRole
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.peer_pb2 import ChunkRequest
from regatta.raft import Entry
from regatta.storage import META_GROUP, ReadSnapshot, StateMachine
from regatta.storage._env import Environment
from regatta.storage._migration import update_catalogue
from regatta.storage.table_meta import Promotion, TableMeta, TableOptions, TableRole, Upstream
from regatta.tables.engine.local_tables import table_creation
from regatta.tables.snapshots.chunks import encode_head, encode_state
from tests.unit.storage.replicated import (
    CLUSTER,
    COPIED,
    INCARNATION,
    batch,
    copy_end,
    created,
    followed,
    followed_creation,
)
from tests.unit.storage.storage import GROUP, Applier, delete, put, running, settle

HOLD, RELEASE = Command(type=Command.HOLD), Command(type=Command.RELEASE)
TOPIC_BATCH = Command(type=Command.SEQUENCE, source={"topic": "orders", "next": 5})
EMPTYING = delete(b"\0", b"\0")
BLOCK = 10**13


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[StateMachine]:
    with running(StateMachine, tmp_path / "data") as machine:
        yield machine


def codes(applier: Applier, *commands: Command) -> list[int]:
    return [code for code, _, _ in applier.apply(*commands)]


def promotion(revision: int = COPIED, floor: int = BLOCK) -> Command:
    return Command(type=Command.PROMOTE, previous_revision=revision, revision_floor=floor)


def raising(floor: int) -> Command:
    return Command(type=Command.RAISE_REVISION, revision_floor=floor)


def revision_of_put(applier: Applier) -> int:
    """Put a key, check that the result names its revision, and return that."""
    ((code, _, result),) = applier.apply(put(b"probe"))
    (pair,) = [value for value in applier.key_values() if value.key == b"probe"]
    assert (code, revision_of_result(result, applier.next_index - 1)) == (0, pair.mod_revision)
    return pair.mod_revision


@pytest.mark.parametrize(("compares_all", "code"), [(False, 0), (True, Code.ABORTED)])
def test_refill_can_compare_an_empty_partition(machine, compares_all, code) -> None:
    applier = created(machine, table_creation(b"table", INCARNATION))
    first_record = Command(type=Command.SEQUENCE, source={"topic": "orders", "next": 1})
    end = Command(type=Command.FINISH_RESTORE, positions=[{"topic": "orders"}])
    end.restore.id = end.restore.incarnation = INCARNATION
    end.compares_all_positions = compares_all
    assert codes(applier, first_record, end) == [0, code]


def written(command: Command, time_ms: int) -> Command:
    stamped = Command(written_ms=time_ms)
    stamped.MergeFrom(command)
    return stamped


def test_table_records_its_last_write(machine: StateMachine) -> None:
    applier = created(machine, table_creation(b"table", INCARNATION))
    applier.apply(written(put(b"a"), 11), written(retention_command(5), 12), written(HOLD, 13))
    assert applier.state().last_write == (applier.next_index - 3, 11)
    applier.apply(written(raising(1000), 14), written(raising(10), 15))
    assert applier.state().last_write == (1000, 14)


def test_followed_table_records_the_last_write_of_its_leader(machine: StateMachine) -> None:
    applier, end = created(machine, followed_creation()), copy_end()
    end.restore.last_write_ms = 11
    applier.apply(written(end, 99))
    assert applier.state().last_write == (COPIED, 11)
    entries = [written(put(b"a"), 12), written(put(b"b"), 13), Command(type=Command.DUMMY)]
    for revision, entry in enumerate(entries, COPIED + 1):
        entry.leader_index = revision
    applier.apply(batch(COPIED, COPIED + 3, Command(sequence=entries).SerializeToString()))
    assert applier.state().last_write == (COPIED + 2, 13)


def test_followed_table_is_awaited_until_its_copy_is_complete(machine: StateMachine) -> None:
    applier = created(machine, followed_creation())
    assert applier.state().meta.is_awaited
    refused = [Code.FAILED_PRECONDITION, Code.ABORTED, Code.ABORTED]
    assert codes(applier, put(b"a"), HOLD, promotion(0)) == refused
    assert codes(applier, copy_end()) == [0]
    assert applier.state().meta == TableMeta(TableRole.FOLLOWED, Upstream(CLUSTER, COPIED))
    assert ReadSnapshot(machine.environment).positions(GROUP) == []


def test_older_copy_does_not_replace_a_followed_table(machine: StateMachine) -> None:
    applier = followed(machine)
    assert codes(applier, copy_end(COPIED - 1), copy_end(COPIED + 1)) == [Code.ABORTED, 0]


def test_role_is_kafka_while_the_table_has_positions(machine: StateMachine) -> None:
    applier = Applier(machine)
    applier.apply(TOPIC_BATCH)
    assert applier.state().meta.role == TableRole.KAFKA
    applier.apply(EMPTYING)
    assert applier.state().meta == TableMeta()


def test_promotion_releases_the_hold_and_raises_the_revision(machine: StateMachine) -> None:
    applier = followed(machine)
    assert codes(applier, HOLD, promotion(COPIED - 1), promotion()) == [0, Code.ABORTED, 0]
    expected = TableMeta(promotion=Promotion(COPIED, 3, BLOCK), revision_offset=BLOCK - 3)
    assert applier.state().meta == expected
    assert revision_of_put(applier) == BLOCK + 2


def test_emptying_a_promoted_table_rewinds_its_topics(machine: StateMachine) -> None:
    applier = followed(machine)
    assert codes(applier, promotion(), TOPIC_BATCH, EMPTYING, TOPIC_BATCH) == [0] * 4
    assert applier.state().meta.promotion == Promotion(COPIED, 1, BLOCK)


def test_revisions_continue_above_a_raised_revision(machine: StateMachine) -> None:
    applier = Applier(machine)
    applier.apply(put(b"old"), raising(5000))
    assert revision_of_put(applier) == 5001
    assert applier.key_values()[0].mod_revision == 1
    assert ReadSnapshot(machine.environment).history(GROUP) == (2, 2)
    applier.apply(raising(4000))
    assert ReadSnapshot(machine.environment).history(GROUP) == (2, 2)
    assert revision_of_put(applier) == 5003


def test_raised_revision_and_options_survive_emptying_and_restore(machine: StateMachine) -> None:
    applier, options = Applier(machine), TableOptions(60_000, 1 << 30, 1000)
    settings = quota_command(1 << 30, 1000), retention_command(60_000)
    restore = Command.Restore(id=INCARNATION, incarnation=INCARNATION)
    finish = Command(type=Command.FINISH_RESTORE, restore=restore)
    assert codes(applier, raising(5000), *settings, EMPTYING, finish) == [0] * 5
    assert applier.state().meta == TableMeta(revision_offset=4999, options=options)


def test_raising_the_revision_cancels_a_restore(machine: StateMachine) -> None:
    applier = Applier(machine)
    applier.apply(
        Command(type=Command.PUT_BATCH, restore={"id": INCARNATION, "next": 1}), raising(1)
    )
    assert ReadSnapshot(machine.environment).restoring(GROUP) is not None
    applier.apply(raising(5000))
    assert ReadSnapshot(machine.environment).restoring(GROUP) is None


def test_revision_of_a_followed_table_cannot_be_raised(machine: StateMachine) -> None:
    assert codes(followed(machine), raising(5000)) == [Code.FAILED_PRECONDITION]


# Format 6.


def random_command(draw: random.Random, applier: Applier) -> Command:
    upstream = applier.state().meta.upstream
    revision = (upstream.revision if upstream else 0) + (draw.random() < 0.1)
    moved = Upstream(CLUSTER, revision + 1, draw.getrandbits(32), draw.random() < 0.2)
    restore = Command.Restore(id=INCARNATION, incarnation=draw.randbytes(16))
    position = Command.Source(topic="orders", next=draw.randrange(9), applied=draw.randrange(9))
    return draw.choice(
        [
            *(HOLD, RELEASE, TOPIC_BATCH, EMPTYING, put(b"a")),
            copy_end(max(revision + draw.randrange(-1, 2), 1)),
            upstream_command(Command.REPLICATED, moved, revision),
            upstream_command(Command.SET_UPSTREAM, moved._replace(was_own=True), revision),
            Command(type=Command.FINISH_RESTORE, restore=restore, positions=[position]),
            Command(type=Command.CANCEL_RESTORE),
            Command(type=Command.PUT_BATCH, restore={"id": INCARNATION}),
            Command(type=Command.COMPARE, comparison={"size": 1}),
            Command(type=Command.CLOSE_TABLE if draw.random() < 0.1 else Command.DUMMY),
        ]
    )


def everything_of(applier: Applier) -> tuple[object, ...]:
    snapshot = ReadSnapshot(applier.machine.environment)
    return applier.state(), snapshot.positions(GROUP), snapshot.restoring(GROUP)


@pytest.mark.usefixtures("frozen_time")  # the history has the times of the commands
@pytest.mark.parametrize("seed", range(8))
@pytest.mark.quick_cases(2)
def test_format6_commands_have_the_same_effects(tmp_path: Path, seed: int) -> None:
    draw = random.Random(seed)
    creation = followed_creation() if seed % 2 else table_creation(b"table", INCARNATION)
    creation.revision_floor = seed * BLOCK
    with running(StateMachine, tmp_path / "7") as one, running(StateMachine, tmp_path / "6") as two:
        new, old = created(one, creation), created(two, format6.downgrade(creation))
        for _ in range(60):
            command = random_command(draw, new)
            downgraded = format6.downgrade(command)
            assert downgraded.type <= Command.REPLICATED
            assert not downgraded.HasField("meta")
            assert new.apply(command) == old.apply(downgraded), command
            assert everything_of(new) == everything_of(old), command


def test_format6_promotes_a_held_table_in_steps(machine: StateMachine) -> None:
    applier = followed(machine)
    applier.apply(HOLD)
    steps = map(format6.downgrade, format6.promotion_steps(applier.state()))
    assert codes(applier, *steps, put(b"a")) == [0] * 5
    assert applier.state().meta == TableMeta(promotion=Promotion(COPIED, 2))


@pytest.mark.parametrize("command", [promotion(), raising(5), Command(type=Command.SET_OPTIONS)])
def test_command_without_format6_form_is_rejected(command: Command) -> None:
    with pytest.raises(FailedPrecondition, match="upgrade all nodes"):
        format6.downgrade(command)


STATES = {
    "awaited": [],
    "following": [copy_end()],
    "held": [copy_end(), HOLD],
    "promoted, then fed from Kafka": [
        copy_end(),
        format6.setting(format6.promotion_source(COPIED, 1)),
        format6.setting(Command.Source(topic=format6.UPSTREAM_TOPIC, previous=COPIED)),
        TOPIC_BATCH,
    ],
    "promoted with a raised revision": [copy_end(), promotion()],
}


@pytest.mark.parametrize(
    ("state", "reads_table_meta"),
    [(state, True) for state in STATES] + [(state, False) for state in list(STATES)[:-1]],
)
def test_snapshot_transfer_carries_the_metadata(
    machine: StateMachine, tmp_path: Path, state: str, reads_table_meta: bool
) -> None:
    source = created(machine, followed_creation())
    assert not any(codes(source, Command(type=Command.DUMMY), *STATES[state]))
    table, request = source.state(), ChunkRequest(reads_table_meta=reads_table_meta)
    sent = table if reads_table_meta else format6.marked(table)
    encoded = encode_state(ReadSnapshot(machine.environment), table, request)
    with running(StateMachine, tmp_path / "target") as receiver:
        target = Applier(receiver)
        receiver.add_chunk(GROUP, encode_head(request.index, sent, 1, b""))
        settle(receiver)
        receiver.install(GROUP, table.applied_index, 1, b"members", encoded)
        settle(receiver)
        assert not any(code for code, _, _ in receiver.take_results())
        assert (target.state().meta, target.state().incarnation) == (table.meta, table.incarnation)
        assert everything_of(target)[1] == everything_of(source)[1]


def format6_records() -> dict[bytes, bytes]:
    lines = (Path(__file__).parent / "formats/6-tables.txt").read_text().splitlines()[1:]
    return {
        bytes.fromhex(key): bytes.fromhex(value)
        for key, _, value in (line.partition(" ") for line in lines)
    }


def migrated(path: Path, records: dict[bytes, bytes]) -> Environment:
    environment = Environment(path, checkpointed=True)
    environment.write_meta(records)
    update_catalogue(environment)
    update_catalogue(environment)  # finds nothing left to do
    return environment


def test_migration_keeps_the_state_of_every_table(tmp_path: Path) -> None:
    environment = migrated(tmp_path, format6_records())
    with ReadSnapshot(environment) as snapshot:
        tables = {group.name.decode(): group for group in snapshot.groups() if group.name}
        topics = {
            name: [position.topic for position in snapshot.positions(table.group)]
            for name, table in tables.items()
        }
        copy = snapshot.restoring(tables["copying"].group)
        history = snapshot.history(tables["following"].group)
    environment.close()
    upstream, promoted = Upstream(CLUSTER, COPIED, 7), Promotion(COPIED, BLOCK + 1)
    assert {name: table.meta for name, table in tables.items()} == {
        "ordinary": TableMeta(),
        "kafka": TableMeta(TableRole.KAFKA),
        "awaited": TableMeta(TableRole.FOLLOWED, Upstream(b"", 0)),
        "copying": TableMeta(TableRole.FOLLOWED, Upstream(b"", 0)),
        "following": TableMeta(TableRole.FOLLOWED, upstream),
        "held": TableMeta(TableRole.FOLLOWED, upstream._replace(is_held=True)),
        "diverged": TableMeta(TableRole.FOLLOWED, upstream._replace(has_diverged=True)),
        "promoting": TableMeta(TableRole.FOLLOWED, upstream, promoted),
        "promoted": TableMeta(promotion=promoted),
        "stepped down": TableMeta(TableRole.FOLLOWED, Upstream(CLUSTER, 90, 0, True, True)),
    }
    assert {name: found for name, found in topics.items() if found} == {
        "kafka": ["orders"],
        "stepped down": ["orders"],
    }
    assert {table.incarnation for table in tables.values()} == {INCARNATION, bytes(16)}
    assert (copy.id, copy.position) == (INCARNATION, COPIED * 1024 + 1)
    assert history.changes_after == BLOCK + 1  # the end of its initial copy, not the migration


def test_migration_stops_a_table_whose_upstream_position_is_damaged(tmp_path: Path) -> None:
    records = format6_records()
    for key in [key for key in records if key.endswith(b"(leader)")]:
        records[key] = records[key][:-1] + b"\x55"
    environment = migrated(tmp_path, records)
    with ReadSnapshot(environment) as snapshot:
        assert snapshot.find(b"following").meta.upstream.has_diverged
    environment.close()


@pytest.mark.parametrize("kind", [Command.HAND_OVER, Command.SET_UPSTREAM])
def test_command_of_an_earlier_role_does_not_stop_a_table(machine, kind):
    def stop(kind, seen):
        command = upstream_command(kind, Upstream(CLUSTER, 1))
        command.revision_floor = seen
        return command

    applier = created(machine, table_creation(b"table", INCARNATION))
    seen = revision_of_put(applier)
    back = Command(type=Command.TAKE_OVER, previous_revision=seen)
    assert codes(applier, stop(Command.HAND_OVER, seen), back) == [0, 0]
    assert codes(applier, stop(kind, seen)) == [Code.ABORTED]
    assert codes(applier, stop(kind, revision_of_put(applier))) == [0]
    assert applier.state().meta.role == TableRole.FOLLOWED


def test_hand_over_of_own_revisions_applies_only_after_stepping_down(machine):
    applier = created(machine, table_creation(b"table", INCARNATION))
    ending = upstream_command(Command.HAND_OVER, Upstream(CLUSTER, 0, was_own=True))
    stepping_down = upstream_command(Command.SET_UPSTREAM, Upstream(CLUSTER, 1, was_own=True))
    assert codes(applier, ending, stepping_down) == [Code.ABORTED, 0]
    last = applier.state().local_revision
    assert codes(applier, ending, ending) == [0, Code.ABORTED]
    assert applier.state().meta.upstream == Upstream(CLUSTER, last)


def test_role_is_not_changed_if_a_table_was_created_meanwhile(machine):
    def change(next_group):
        command = role_record.replace_command(role_record.RoleRecord(), ClusterRole())
        command.previous_revision = next_group
        return command

    creation = table_creation(b"table", INCARNATION)
    commands = creation, change(GROUP), change(GROUP + 1)
    entries = [
        Entry(1, at, data=command.SerializeToString()) for at, command in enumerate(commands, 1)
    ]
    machine.apply(META_GROUP, entries)
    settle(machine)
    assert [code for code, _, _ in machine.take_results()] == [0, Code.ABORTED, 0]
