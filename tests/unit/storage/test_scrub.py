"""The scrub finds damaged pages in a live environment, and reports no false positives."""

import random
import re
import struct
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import Code, DataLoss
from regatta.raft import Entry
from regatta.storage import HashScan, ReadSnapshot, StateMachine
from regatta.storage._damage import SHARED_WORDS, Damage
from regatta.storage._env import Environment
from regatta.storage._scrub import Scrub, ScrubFinding
from regatta.storage.scrubber import Scrubber
from tests.unit.storage.storage import (
    GROUP,
    META_GROUP,
    Command,
    KeyValue,
    delete,
    keep_no_history,
    put,
    running,
    settle,
)
from tests.unit.storage.trees import LAST, PAGE, Trees, put_bytes

TABLES = 6
SLICE = 64 << 10


class Filler:
    """Writes to tables at random."""

    def __init__(self, machine: StateMachine) -> None:
        self.machine = machine
        self._chance = random.Random(3)
        self._indices = [0] * TABLES
        for number in range(TABLES):
            made = Command(kv=KeyValue(key=b"t%d" % number)).SerializeToString()
            machine.apply(META_GROUP, [Entry(1, number + 1, data=made)])
        settle(machine)

    def write(self, count: int) -> None:
        """Apply *count* random commands."""
        for _ in range(count):
            self.apply(self._chance.randrange(TABLES), self._command())
        settle(self.machine)
        self.machine.take_results()

    def fill(self, count: int) -> None:
        """Put *count* keys into each table."""
        for table in range(TABLES):
            for number in range(count):
                self.apply(table, put(b"%06d" % number, bytes(200)))
        settle(self.machine)

    def apply(self, table: int, command: Command) -> None:
        """Queue a command."""
        self._indices[table] += 1
        entry = Entry(1, self._indices[table], data=command.SerializeToString())
        self.machine.apply(GROUP + table, [entry])

    def _command(self) -> Command:
        chance = self._chance
        key, kind = b"%06d" % chance.randrange(3000), chance.random()
        if kind < 0.8:
            return put(key, chance.randbytes(chance.randrange(200)))
        if kind < 0.85:
            return put(key, chance.randbytes(chance.randrange(20_000)))
        if kind < 0.95:
            return delete(key)
        if kind < 0.999:
            return delete(key, b"%06d" % (int(key) + 50))
        return delete(b"\0", b"\0")


def findings_of_round(scrub: Scrub) -> list[ScrubFinding]:
    """Run the scrub to the end of its round, and return the findings."""
    found, is_last = [], False
    while not is_last:
        _, finding, is_last = scrub.run_slice(SLICE)
        found += [finding] if finding is not None else []
    return found


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[StateMachine]:
    with running(StateMachine, tmp_path / "data") as made:
        yield made


def test_intact_data_has_no_findings(machine: StateMachine) -> None:
    Filler(machine).write(10_000)
    scrub = Scrub(machine.environment)
    pages, is_last = 0, False
    while not is_last:
        looked, finding, is_last = scrub.run_slice(SLICE)
        assert finding is None
        pages += looked
    state = machine.environment.state()
    assert state.page_count - state.free_page_count < pages < 2 * state.page_count


def test_empty_environment_has_no_findings(machine: StateMachine) -> None:
    assert findings_of_round(Scrub(machine.environment)) == []


@pytest.mark.long
def test_concurrent_writes_are_not_reported_as_damage(machine: StateMachine) -> None:
    filler = Filler(machine)
    filler.write(5_000)
    scrub = Scrub(machine.environment)
    rounds: list[list[ScrubFinding]] = []
    writer = threading.Thread(target=lambda: [filler.write(100) for _ in range(100)])
    writer.start()
    while writer.is_alive():
        rounds.append(findings_of_round(scrub))
    writer.join()
    assert not any(rounds)
    assert rounds


def test_concurrent_table_deletion_is_not_reported_as_damage(machine: StateMachine) -> None:
    Filler(machine).fill(2000)
    scrub = Scrub(machine.environment)
    found: list[ScrubFinding | None] = []
    deleted, is_last = 0, False
    while not is_last:
        _, finding, is_last = scrub.run_slice(SLICE)
        found.append(finding)
        if len(found) % 8 == 4 and deleted < TABLES:
            last = struct.pack(">QQ", GROUP + deleted, 2000)
            gone = Command(type=Command.DELETE, kv=KeyValue(key=b"t%d" % deleted, value=last))
            deleted += 1
            entry = Entry(1, TABLES + deleted, data=gone.SerializeToString())
            machine.apply(META_GROUP, [entry])
            settle(machine)
    assert deleted == TABLES
    assert not any(found)


def test_damaged_root_page_ends_round(machine: StateMachine) -> None:
    Filler(machine).fill(10)
    file = Path(machine.environment.path) / "data.mdb"
    (main,) = Trees(file).leaves[b"main"]
    put_bytes(file, main * PAGE + PAGE - 1, b"\xff")
    (finding,) = findings_of_round(Scrub(machine.environment))
    assert (finding.page, finding.tables) == (main, (0, LAST))


@pytest.mark.long
def test_every_flipped_bit_is_found_in_open_environment(machine: StateMachine) -> None:
    Filler(machine).write(5_000)
    file = Path(machine.environment.path) / "data.mdb"
    trees = Trees(file)
    scrub = Scrub(machine.environment)
    chance = random.Random(5)
    kinds = [
        *[(trees.leaves[b"data"], 60), (trees.branches[b"data"], 20), (trees.leaves[b"free"], 10)]
    ]
    for pages, count in kinds:
        for _ in range(count):
            page = chance.choice(pages)
            at = page * PAGE + chance.choice(trees.used(page))
            flipped = bytes([trees.content[at] ^ 1 << chance.randrange(8)])
            put_bytes(file, at, flipped)
            first, *_ = findings_of_round(scrub)
            assert first.page == page
            if pages is trees.leaves[b"data"]:
                before, after = trees.tables(page)
                assert first.tables[0] <= before <= after <= first.tables[1]
                is_last = page == pages[-1]
                assert is_last or first.tables[1] - first.tables[0] <= after - before + 2
            put_bytes(file, at, trees.content[at : at + 1])
            assert findings_of_round(scrub) == []


def test_flipped_bit_in_large_value_is_found(machine: StateMachine) -> None:
    filler = Filler(machine)
    filler.apply(2, put(b"large", b"LARGE" * 2000))
    settle(machine)
    file = Path(machine.environment.path) / "data.mdb"
    at = file.read_bytes().index(b"LARGE" * 100) + 5000
    put_bytes(file, at, b"?")
    (finding,) = findings_of_round(Scrub(machine.environment))
    assert finding.what == "has a record with a checksum mismatch"
    assert finding.tables == (3, 3)


WITHOUT_A_PAIR = """
import lmdb, sys
with lmdb.open(sys.argv[1], max_dbs=2, map_size=1 << 40) as environment:
    with environment.begin(write=True, db=environment.open_db(b"data")) as transaction:
        cursor = transaction.cursor()
        # Of the third table.
        assert cursor.set_range(bytes(7) + b"\\3")
        while bytes(cursor.key()[:8]) == bytes(7) + b"\\3":
            cursor.delete()
            if len(sys.argv) < 3:
                break
"""


@pytest.mark.parametrize("extent", [(), ("all",)])
@pytest.mark.quick_cases(1)
def test_missing_keys_are_found_by_table_counters(tmp_path: Path, extent: tuple[str, ...]) -> None:
    path = tmp_path / "data"
    with running(StateMachine, path) as machine:
        Filler(machine).fill(500)
    # Stock LMDB does not update page checksums, so clear them; also skip the checkpoint rollback.
    (path / "checkpoint").unlink()
    file = path / "data.mdb"
    trees = Trees(file)
    for pages in (*trees.leaves.values(), *trees.branches.values()):
        for page in pages:
            put_bytes(file, page * PAGE + 8, bytes(2))
    subprocess.run([sys.executable, "-c", WITHOUT_A_PAIR, path, *extent], check=True)
    environment = Environment(path)
    try:
        (finding,) = findings_of_round(Scrub(environment))
    finally:
        environment.close()
    assert finding.what == "is the root of a tree with missing or extra keys in a table"
    assert finding.tables == (3, 3)


def test_only_damaged_tables_are_blocked(machine: StateMachine) -> None:
    filler = Filler(machine)
    filler.fill(100)
    environment = machine.environment
    file = Path(environment.path) / "data.mdb"
    trees = Trees(file)
    inner = [page for page in trees.leaves[b"data"] if trees.tables(page) == [3, 3]][1]
    put_bytes(file, inner * PAGE + PAGE - 1, b"\xff")
    heard: list[int] = []
    shared = memoryview(bytearray(8 * SHARED_WORDS)).cast("Q")
    environment.damage.share(shared)
    scrubber = Scrubber(environment, limits.scrub_bytes_per_second, lambda _: heard.append(1))
    scrubber.run_round(Scrub(environment))
    assert (heard, scrubber.figures.findings, scrubber.figures.rounds) == ([1], 1, 1)
    for damage in (environment.damage, Damage(shared)):
        assert [damage.covers(table) for table in range(1, TABLES + 1)] == [
            table == 3 for table in range(1, TABLES + 1)
        ]
    snapshot = ReadSnapshot(environment)
    with pytest.raises(DataLoss, match="pages of this table are damaged"):
        snapshot.find(b"t2")
    with pytest.raises(DataLoss, match="pages of this table are damaged"):
        HashScan(snapshot).work(1 << 40)
    assert snapshot.find(b"t1") is not None
    # The damage is reported once, however often it is seen.
    scrubber.run_round(Scrub(environment))
    assert (heard, scrubber.figures.findings, scrubber.figures.rounds) == ([1], 1, 2)
    # After emptying, the old records stay in place but no longer belong to the table.
    filler.apply(2, delete(b"\0", b"\0"))
    filler.apply(2, put(b"new", b"pair"))
    settle(machine)
    found = ReadSnapshot(environment).find(b"t2")
    assert found is not None
    assert found.key_count == 1
    assert not machine.failure


def table_id_of(environment: Environment) -> int:
    """Return the id of the last table."""
    with ReadSnapshot(environment) as snapshot:
        return snapshot.find(b"t%d" % (TABLES - 1)).table_id


@pytest.mark.parametrize("ttl_count", [0, 300])  # the expiry index follows the last table
def test_damage_in_last_page_does_not_affect_later_table_ids(
    machine: StateMachine, ttl_count: int
) -> None:
    filler = Filler(machine)
    for number in range(ttl_count):
        pair = KeyValue(key=b"ttl-%060d" % number, value=b"1", deadline_ms=1 << 42)
        filler.apply(0, Command(kv=pair))
    filler.fill(100)
    environment = machine.environment
    file = Path(environment.path) / "data.mdb"
    content, last_key = file.read_bytes(), struct.pack(">Q", table_id_of(environment)) + b"000099"
    leaves = Trees(file).leaves[b"data"]
    (last,) = (page for page in leaves if last_key in content[page * PAGE : (page + 1) * PAGE])
    put_bytes(file, last * PAGE + PAGE - 1, b"\xff")
    Scrubber(environment, limits.scrub_bytes_per_second).run_round(Scrub(environment))
    with pytest.raises(DataLoss):
        ReadSnapshot(environment).find(b"t%d" % (TABLES - 1))
    # Empty a damaged table and an intact one: both get new ids.
    for table in (TABLES - 1, 0):
        filler.apply(table, delete(b"\0", b"\0"))
        filler.apply(table, put(b"new", b"pair"))
        settle(machine)
        found = ReadSnapshot(environment).find(b"t%d" % table)
        assert found is not None
        assert found.key_count == 1


def test_write_to_damaged_page_is_rejected_and_other_writes_continue(machine: StateMachine) -> None:
    filler = Filler(machine)
    filler.fill(100)
    machine.take_results()
    environment = machine.environment
    file = Path(environment.path) / "data.mdb"
    trees = Trees(file)
    inner = [page for page in trees.leaves[b"data"] if trees.tables(page) == [3, 3]][1]
    # Point its node offsets out of bounds.
    count = len(list(trees.nodes(inner)))
    put_bytes(file, inner * PAGE + 16, b"\xf0\xff" * count)
    for table in range(TABLES):
        for number in range(100):
            filler.apply(table, put(b"%06d" % number, b"again"))
    settle(machine)
    assert not machine.failure
    codes: dict[int, set[int]] = {}
    for group, results in machine.take_group_results():
        codes.setdefault(group, set()).update(code for code, _, _ in results)
    assert codes.pop(GROUP + 2) == {Code.OK, Code.DATA_LOSS}
    assert all(found == {Code.OK} for found in codes.values())
    covered = [table for table in range(1, TABLES + 1) if environment.damage.covers(table)]
    assert covered == [3]


@pytest.mark.parametrize("has_history", [True, False], ids=["key by key", "whole leaves"])
def test_delete_of_more_records_than_the_tree_has_is_rejected(
    machine: StateMachine, has_history: bool
) -> None:
    """This ends a delete in a tree that uses a page twice, where it would find keys forever."""
    if not has_history:
        keep_no_history(machine)
    filler = Filler(machine)
    filler.fill(300)
    machine.take_results()
    file = Path(machine.environment.path) / "data.mdb"
    trees = Trees(file)
    (page,) = trees.leaves[b"main"]
    (record,) = (value for _, name, value in trees.nodes(page) if name == b"data")
    put_bytes(file, trees.content.index(record, page * PAGE) + 32, struct.pack("<Q", 100))
    filler.apply(2, delete(b"0", b"1"))
    settle(machine)
    assert [code for code, _, _ in machine.take_results()] == [Code.DATA_LOSS]


def test_same_page_damaged_under_another_table_is_reported_again(
    machine: StateMachine,
) -> None:
    environment = machine.environment
    heard: list[ScrubFinding] = []
    scrubber = Scrubber(environment, 0, heard.append)
    for table in (3, 3, 9):
        scrubber._report(ScrubFinding(44, "is damaged", (table, table), in_free_list=False))
    assert [finding.tables for finding in heard] == [(3, 3), (9, 9)]
    assert environment.damage.covers(9)


def test_damaged_name_record_never_resolves_to_another_table(machine: StateMachine) -> None:
    Filler(machine).fill(1)
    environment = machine.environment
    file = Path(environment.path) / "data.mdb"
    record = b"tt1" + (GROUP + 1).to_bytes(8, "big")
    for found in re.finditer(re.escape(record), file.read_bytes()):
        put_bytes(file, found.end() - 1, (GROUP + 2).to_bytes(8, "big")[-1:])
    with pytest.raises(DataLoss, match="a stored record is damaged"):
        ReadSnapshot(environment).find(b"t1")


def test_missing_table_raises_data_loss_while_catalogue_is_damaged(
    machine: StateMachine,
) -> None:
    Filler(machine).fill(1)
    assert ReadSnapshot(machine.environment).find(b"none") is None
    machine.environment.damage.add(0, LAST)
    with pytest.raises(DataLoss):
        ReadSnapshot(machine.environment).find(b"none")


def test_excess_damage_ranges_are_merged() -> None:
    damage = Damage()
    for table in range(100):
        damage.add(10 * table, 10 * table)
    assert len(damage) == 63
    assert damage.covers(0)
    assert not damage.covers(5)
    assert all(damage.covers(10 * table) for table in range(100))
    with pytest.raises(TypeError):
        Damage(memoryview(bytearray(8 * SHARED_WORDS)).cast("Q")).add(1, 1)
    with pytest.raises(ValueError, match="damage memory has 8 words"):
        Damage(memoryview(bytearray(64)).cast("Q"))
