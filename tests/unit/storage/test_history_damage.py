"""Damage in the history is found and named. It costs the history, but never a table or a start."""

import asyncio
import random
import struct
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from regatta.base.errors import DataLoss, OutOfRange, StartError
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.storage import ReadSnapshot, StateMachine, offline
from regatta.storage._check import PageCheck
from regatta.storage._env import Environment
from regatta.storage._scrub import Scrub, ScrubFinding
from regatta.storage.crash import report_name
from regatta.storage.scrubber import Scrubber
from regatta.tables.engine import Engine
from regatta.tables.history.holds import NO_HOLD
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import TABLE, engine_in, write
from tests.unit.storage.past import pairs_at
from tests.unit.storage.storage import (
    GROUP,
    Applier,
    check_pages,
    damage,
    delete,
    dump,
    put,
    running,
    settle,
)
from tests.unit.storage.trees import PAGE, Trees, put_bytes

KEYS = [b"%04d" % number for number in range(300)]
FIRST = dict.fromkeys(KEYS, b"first" * 20)
LATEST = dict.fromkeys(KEYS[:100], b"second")
EMPTY = delete(b"\0", b"\0")
SCARS = {
    "zeros": (0, bytes(PAGE)),
    "ones": (0, b"\xff" * PAGE),
    "nodes beyond the page": (16, b"\xf0\xff" * 200),
}


def put_all(pairs: dict[bytes, bytes]) -> Command:
    batch = [KeyValue(key=key, value=value) for key, value in pairs.items()]
    return Command(type=Command.PUT_BATCH, batch=batch)


# They lead from FIRST to LATEST, and leave several pages each of undo records and tombstones.
CHANGES = (put_all(FIRST), put_all(LATEST), delete(KEYS[100], b"z"))


def read(data: Environment, revision: int = 0, name: bytes = TABLE) -> dict[bytes, bytes]:
    with ReadSnapshot(data) as snapshot:
        return pairs_at(snapshot, name, revision)


def is_compacted(data: Environment, revision: int, name: bytes = TABLE) -> bool:
    try:
        read(data, revision, name)
    except DataLoss:
        return False
    except OutOfRange as error:
        return "has been compacted" in str(error)
    return False


def file_of(data: Environment) -> Path:
    return Path(data.path) / "data.mdb"


def scar_history(file: Path, scar: str = "zeros") -> None:
    """Overwrite all leaves of the history."""
    offset, content = SCARS[scar]
    for page in Trees(file).leaves[b"history"]:
        put_bytes(file, page * PAGE + offset, content)


def scar_table(file: Path, table_id: int) -> None:
    """Overwrite a leaf that only has keys of one table id."""
    trees = Trees(file)
    page = [leave for leave in trees.leaves[b"data"] if trees.tables(leave) == [table_id] * 2][2]
    put_bytes(file, page * PAGE, bytes(PAGE))


def scrub_findings(data: Environment) -> list[ScrubFinding]:
    found: list[ScrubFinding] = []
    Scrubber(data, 1 << 40, found.append).run_round(Scrub(data))
    return found


def history_faults(path: Path) -> list[str]:
    """Return what `regatta check` says about the history, and assert that no table is damaged."""
    data = offline.read(path, PageCheck.run)
    tables = offline.tables_of(data)
    assert not any(offline.table_faults(data, tables).values())
    assert not data.faults_in("roots", "records", "free list")
    assert not offline.other_faults(data, tables)
    return offline.history_faults(data, tables)


@pytest.fixture
def applier(tmp_path: Path) -> Iterator[Applier]:
    """A table whose revision 1 is FIRST, and whose revision 3 is LATEST."""
    with running(StateMachine, tmp_path / "data") as machine:
        made = Applier(machine)
        made.apply(*CHANGES)
        assert read(machine.environment, 1) == FIRST
        yield made


# The offline check.


def random_command(chance: random.Random, revision: int) -> Command:
    key = chance.choice(KEYS[:40]) * chance.choice([1, 256])
    changes = [put(key, bytes(chance.choice([0, 100, 1900, 9000]))), delete(key)]
    commands = {
        60: changes[0],
        15: changes[1],
        10: Command(type=Command.SEQUENCE, sequence=chance.choices(changes, k=4)),
        5: delete(key, b"z"),
        2: Command(type=Command.COMPACT_HISTORY, compact_revision=chance.randrange(revision)),
        1: EMPTY,
    }
    return chance.choices(list(commands.values()), list(commands))[0]


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.quick_cases(1)
def test_intact_history_has_no_faults(applier: Applier, seed: int) -> None:
    chance, machine = random.Random(seed), applier.machine
    for _ in range(8):
        applier.apply(*[random_command(chance, applier.next_index) for _ in range(60)])
        machine.trim_history(GROUP, TABLE, 0, NO_HOLD, chance.randrange(30_000))
        settle(machine)
        machine.checkpoint()
        assert history_faults(Path(machine.environment.path)) == []
        assert scrub_findings(machine.environment) == []
    assert offline.read(Path(machine.environment.path), PageCheck.run).history_runs


@pytest.mark.parametrize("scar", SCARS)
def test_check_attributes_damaged_pages_to_history(applier: Applier, scar: str) -> None:
    applier.machine.checkpoint()
    file = file_of(applier.machine.environment)
    leaves = Trees(file).leaves[b"history"]
    scar_history(file, scar)
    assert [int(fault.split()[1]) for fault in history_faults(file.parent)] == leaves


def test_check_verifies_large_undo_record(applier: Applier) -> None:
    applier.apply(put(b"large", bytes(5000) + b"OLD VALUE"), put(b"large"))
    applier.machine.checkpoint()
    path = Path(applier.machine.environment.path)
    damage(path, b"OLD VALUE")
    (fault,) = history_faults(path)
    assert fault.endswith("has a record with a checksum mismatch")


def test_check_attributes_former_keys_to_history(applier: Applier) -> None:
    applier.apply(put_all(FIRST), EMPTY)
    applier.machine.checkpoint()
    file = file_of(applier.machine.environment)
    scar_table(file, 1)
    (fault,) = history_faults(file.parent)
    assert fault.startswith("former keys of table table: page ")


def test_check_compares_history_with_its_size_in_the_catalogue(applier: Applier) -> None:
    applier.machine.checkpoint()
    data = offline.read(Path(applier.machine.environment.path), PageCheck.run)
    (run,) = data.history_runs
    data.history_runs.clear()
    assert offline.history_faults(data, offline.tables_of(data)) == [
        f"table table: found 0 bytes of changes, expected {run.byte_count}"
    ]


@pytest.mark.parametrize("letter", [b"e", b"m", b"n"])
def test_check_verifies_new_metadata_records(tmp_path: Path, letter: bytes) -> None:
    staging = Command(type=Command.STAGE_KEYS, kv=KeyValue(key=b"key"), pairs_max=1)
    staging.restore.id, staging.restore.next = bytes(range(16)), 1
    with running(StateMachine, tmp_path) as machine:
        Applier(machine).apply(put(b"key"), EMPTY, staging)
    assert not offline.read(tmp_path, PageCheck.run).page_faults
    key, value = next(one for one in dump(tmp_path)[1].items() if one[0].startswith(letter))
    environment = Environment(tmp_path, checkpointed=True)
    environment.write_meta({key: value[:-1] + bytes([value[-1] ^ 1])})
    environment.close()
    (fault,) = offline.read(tmp_path, PageCheck.run).faults_in("records")
    assert fault.endswith("has a metadata record with a checksum mismatch")


def test_page_shared_with_a_table_is_a_fault_of_the_history(applier: Applier) -> None:
    applier.machine.checkpoint()
    file = file_of(applier.machine.environment)
    trees = Trees(file)
    (branch,), (stolen, *_) = trees.branches[b"history"], trees.leaves[b"data"]
    (node,) = struct.unpack_from("<H", trees.content, branch * PAGE + 16)
    put_bytes(file, branch * PAGE + node, struct.pack("<I", stolen))
    put_bytes(file, branch * PAGE + 8, bytes(2))  # page checksum 0 means "none"
    assert history_faults(file.parent) == [f"page {stolen} is in use twice"]


# The scrub.


@pytest.mark.long
def test_scrub_finds_every_flipped_bit_and_blocks_no_table(applier: Applier) -> None:
    data, chance = applier.machine.environment, random.Random(5)
    trees = Trees(file := file_of(data))
    for page in 8 * (trees.leaves[b"history"] + trees.branches[b"history"]):
        at = page * PAGE + chance.choice(trees.used(page))
        put_bytes(file, at, bytes([trees.content[at] ^ 1 << chance.randrange(8)]))
        (finding,) = scrub_findings(data)
        assert (finding.page, finding.in_history) == (page, True)
        assert read(data) == LATEST
        put_bytes(file, at, trees.content[at : at + 1])
    assert scrub_findings(data) == []


def test_scrub_verifies_large_undo_record(applier: Applier) -> None:
    applier.apply(put(b"large", bytes(5000) + b"OLD VALUE"), put(b"large"))
    data = applier.machine.environment
    for at in range(0, len(content := file_of(data).read_bytes()), PAGE):
        if (found := content.find(b"OLD VALUE", at, at + PAGE)) >= 0:
            put_bytes(file_of(data), found, b"?")
    (finding,) = scrub_findings(data)
    assert (finding.what, finding.in_history) == ("has a record with a checksum mismatch", True)


def test_damaged_root_page_is_not_mistaken_for_damaged_history(applier: Applier) -> None:
    data = applier.machine.environment
    scrub, trees = Scrub(data), Trees(file_of(data))
    slice_count = 1
    while not scrub.run_slice(2 * PAGE).is_last:
        slice_count += 1
    for _ in range(slice_count - 2):  # up to the last records of the history
        scrub.run_slice(2 * PAGE)
    put_bytes(file_of(data), trees.leaves[b"main"][0] * PAGE + PAGE - 1, b"\xff")
    finding = scrub.run_slice(2 * PAGE).finding or scrub.run_slice(2 * PAGE).finding
    assert (finding.in_history, finding.in_free_list) == (False, False)


async def scrub_round(engine: Engine) -> None:
    await asyncio.to_thread(engine.scrubber.run_round, Scrub(engine.data))


def test_node_gives_up_history_in_which_scrub_finds_damage(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            first, *_, last = await write(engine, *CHANGES)
            scar_history(file_of(engine.data))
            await scrub_round(engine)
            await wait_until_async(lambda: is_compacted(engine.data, first))
            await wait_until_async(lambda: "starts over; no key is lost" in caplog.text)
            assert "it holds history, which this node gives up" in caplog.text
            assert engine.scrubber.figures.findings
            assert not engine.tables.damaged
            await write(engine, put_all(FIRST))
            assert (read(engine.data, last), read(engine.data)) == (LATEST, FIRST)
            assert scrub_findings(engine.data) == []

    asyncio.run(run())
    assert history_faults(tmp_path / "data") == []


def test_damaged_former_table_only_costs_the_history_up_to_it(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            eras = await write(engine, *[put_all(FIRST), EMPTY] * 3)
            await write(engine, put_all(LATEST))
            other, *_ = await write(engine, *CHANGES, table=b"other")
            scar_table(file_of(engine.data), 2)
            await scrub_round(engine)
            await wait_until_async(lambda: is_compacted(engine.data, eras[2]))
            assert f"history of table table up to revision {eras[2]} is damaged" in caplog.text
            assert is_compacted(engine.data, eras[0])
            assert read(engine.data, eras[4]) == read(engine.data, other, b"other") == FIRST
            assert not engine.tables.damaged
            await write(engine, delete(KEYS[0]), put(KEYS[0], b"second"))
            assert read(engine.data) == LATEST

    asyncio.run(run())


# The data thread.


def trim(applier: Applier) -> None:
    applier.machine.trim_history(GROUP, TABLE, NO_HOLD, NO_HOLD, 0)
    settle(applier.machine)


def applying(*commands: Command) -> Callable[[Applier], None]:
    def apply(applier: Applier) -> None:
        assert [code for code, _, _ in applier.apply(*commands)] == [0] * len(commands)

    return apply


def compaction(revision: int) -> Command:
    return Command(type=Command.COMPACT_HISTORY, compact_revision=revision)


MEETINGS = {
    "put": applying(put_all(LATEST)),
    "delete": applying(delete(KEYS[0]), put(KEYS[0], b"second")),
    "compaction": applying(compaction(2)),
    "trimming": trim,
    "discarding": applying(EMPTY, compaction(4), put_all(LATEST)),
}


@pytest.mark.parametrize("scar", SCARS)
@pytest.mark.parametrize("meeting", MEETINGS)
@pytest.mark.quick_cases(3)
def test_write_that_meets_damaged_history_gives_it_up(
    applier: Applier, meeting: str, scar: str
) -> None:
    machine, data = applier.machine, applier.machine.environment
    scar_history(file_of(data), scar)
    with pytest.raises(DataLoss):
        read(data, 1)
    assert read(data) == LATEST
    MEETINGS[meeting](applier)
    assert (machine.failure, machine.abandoned_count, len(data.damage)) == (None, 1, 0)
    assert is_compacted(data, 1)
    applier.apply(put_all(FIRST))
    assert (read(data, applier.next_index - 2), read(data)) == (LATEST, FIRST)
    machine.checkpoint()
    assert history_faults(Path(data.path)) == []


# The start after a crash.


def fill_and_crash(directory: Path, *commands: Command) -> list[int]:
    """Apply commands on a node, stop it, and leave a crash report. Returns their revisions."""

    async def run() -> list[int]:
        async with engine_in(directory) as engine:
            return await write(engine, *commands)

    revisions = asyncio.run(run())
    (directory / "data" / report_name).write_text("crashed\n")
    return revisions


def assert_starts_without(directory: Path, revision: int) -> None:
    """Assert that the node serves LATEST, has lost *revision*, and records new history."""

    async def run() -> None:
        async with engine_in(directory) as engine:
            assert is_compacted(engine.data, revision)
            (changed,) = await write(engine, put_all(FIRST))
            assert (read(engine.data, changed - 1), read(engine.data)) == (LATEST, FIRST)

    asyncio.run(run())


@pytest.mark.parametrize("scar", SCARS)
def test_start_after_crash_gives_up_damaged_history(
    tmp_path: Path, scar: str, caplog: pytest.LogCaptureFixture
) -> None:
    first, *_ = fill_and_crash(tmp_path, *CHANGES)
    scar_history(tmp_path / "data" / "data.mdb", scar)
    assert_starts_without(tmp_path, first)
    assert "no key is lost, but the history of this node starts over" in caplog.text
    check_pages(tmp_path / "data")


def test_start_after_crash_keeps_intact_history(tmp_path: Path) -> None:
    first, *_ = fill_and_crash(tmp_path, *CHANGES)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            assert read(engine.data, first) == FIRST

    asyncio.run(run())


def test_damaged_former_table_blocks_no_start(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    first, *_ = fill_and_crash(tmp_path, put_all(FIRST), EMPTY, put_all(LATEST))
    scar_table(tmp_path / "data" / "data.mdb", 1)
    assert_starts_without(tmp_path, first)
    fill_and_crash(tmp_path, *CHANGES[1:])
    assert_starts_without(tmp_path, first)
    assert "no table uses that page" in caplog.text


def test_damaged_table_blocks_start_although_history_is_damaged_too(tmp_path: Path) -> None:
    fill_and_crash(tmp_path, *CHANGES, put_all(FIRST))
    scar_table(tmp_path / "data" / "data.mdb", 1)
    scar_history(tmp_path / "data" / "data.mdb")
    with pytest.raises(StartError, match=r"data\.mdb is damaged: page"):
        fill_and_crash(tmp_path)
