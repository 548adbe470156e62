"""The cache of table names: a keyed hash table that is updated incrementally."""

import random
import struct
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

import pytest
from hypothesis import given, strategies as st

from regatta.base import limits
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.raft import Entry
from regatta.storage import BatchReader, ReadSnapshot, StateMachine
from regatta.storage._env import Environment
from regatta.storage._migration import update_catalogue
from testing.compiled import compiled
from tests.unit.storage.storage import GROUP, META_GROUP, running, settle

EMPTY_ALL = Command(
    type=Command.DELETE, kv=KeyValue(key=b"\0"), range_end=b"\0"
).SerializeToString()
WORD = (1 << 64) - 1


@pytest.fixture(scope="module")
def native() -> ModuleType:
    """The compiled names.pyx."""
    return compiled(Path(__file__).with_name("names.pyx"))


class Tables:
    """Creates, empties and deletes tables."""

    def __init__(self, machine: StateMachine) -> None:
        self.machine = machine
        self.environment: Environment = machine.environment
        self._next = {META_GROUP: 1}  # next log index of each group
        self.groups: dict[bytes, int] = {}
        self._made = 0

    def make(self, *names: bytes) -> None:
        """Create the tables that do not exist yet, in one batch."""
        for name in dict.fromkeys(names):
            if name not in self.groups:
                self.groups[name] = GROUP + self._made
                self._made += 1
                self._queue(META_GROUP, Command(kv=KeyValue(key=name)).SerializeToString())
        settle(self.machine)

    def empty(self, *names: bytes) -> None:
        for name in names:
            self._queue(self.groups[name], EMPTY_ALL)
        settle(self.machine)

    def delete(self, *names: bytes) -> None:
        for name in names:
            group = self.groups.pop(name)
            gone = KeyValue(key=name, value=struct.pack(">QQ", group, self._next.get(group, 1) - 1))
            self._queue(META_GROUP, Command(type=Command.DELETE, kv=gone).SerializeToString())
        settle(self.machine)

    def _queue(self, group: int, command: bytes) -> None:
        if group not in self._next:
            for state in ReadSnapshot(self.environment).groups():
                self._next.setdefault(state.group, state.first_index)
        index = self._next[group]
        self._next[group] = index + 1
        self.machine.apply(group, [Entry(1, index, data=command)])

    def stored(self, names: list[bytes]) -> list[tuple[int, int] | None]:
        """Return (group, table id) or None for each name, without any BatchReader."""
        snapshot = ReadSnapshot(self.environment)
        states = [snapshot.find(name) for name in names]
        return [state and (state.group, state.table_id) for state in states]


@pytest.fixture
def tables(tmp_path: Path) -> Iterator[Tables]:
    with running(StateMachine, tmp_path / "data") as machine:
        yield Tables(machine)


# The hash.


def rotate(number: int, bits: int) -> int:
    return (number << bits | number >> (64 - bits)) & WORD


def sip(key: bytes, text: bytes, rounds: int, last_rounds: int) -> int:
    """Return SipHash, implemented directly from its specification."""
    first, second = (int.from_bytes(key[i : i + 8], "little") for i in (0, 8))
    constants = (b"somepseu", b"dorandom", b"lygenera", b"tedbytes")
    a, b, c, d = (
        word ^ int.from_bytes(constant, "big")
        for word, constant in zip((first, second, first, second), constants, strict=True)
    )

    def mix(count: int) -> None:
        nonlocal a, b, c, d
        for _ in range(count):
            a, c = (a + b) & WORD, (c + d) & WORD
            b, d = rotate(b, 13) ^ a, rotate(d, 16) ^ c
            a = rotate(a, 32)
            c, a = (c + b) & WORD, (a + d) & WORD
            b, d = rotate(b, 17) ^ c, rotate(d, 21) ^ a
            c = rotate(c, 32)

    padded = text + bytes(7 - len(text) % 8) + bytes([len(text) & 255])
    for begin in range(0, len(padded), 8):
        word = int.from_bytes(padded[begin : begin + 8], "little")
        d ^= word
        mix(rounds)
        a ^= word
    c ^= 255
    mix(last_rounds)
    return a ^ b ^ c ^ d


def test_reference_siphash_matches_published_vector() -> None:
    assert sip(bytes(range(16)), bytes(range(15)), 2, 4) == 0xA129CA6149BE45E5


@given(key=st.binary(min_size=16, max_size=16), text=st.binary(max_size=255))
def test_names_are_hashed_by_siphash(native: ModuleType, key: bytes, text: bytes) -> None:
    assert native.siphash(key, text) == sip(key, text, 1, 3)


@pytest.mark.long
def test_random_hash_key_per_reader_defeats_colliding_names(
    tables: Tables, native: ModuleType
) -> None:
    names = native.colliding(500, 0xFFFF)
    tables.make(*names)
    orders = []
    for _ in range(2):
        view = BatchReader(tables.environment)
        assert native.taken(view) == len(names)
        places = [native.places_looked_at(view, name) for name in names]
        # At least half the slots are free: 1.5 probes on average, and 200 almost never.
        assert sum(places) < 5 * len(names)
        assert max(places) < 200
        orders.append(places)
    assert orders[0] != orders[1]


# Changes.


numbers = st.lists(st.integers(0, 11), min_size=1, max_size=4)
steps = st.lists(
    st.tuples(st.sampled_from(["make", "empty", "empty all", "delete", "look"]), numbers),
    max_size=20,
)


@pytest.fixture(scope="module")
def shared_tables(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Tables]:
    with running(StateMachine, tmp_path_factory.mktemp("tables") / "data") as machine:
        yield Tables(machine)


@given(steps=steps)
@pytest.mark.long
def test_incrementally_updated_cache_matches_catalogue(
    shared_tables: Tables, native: ModuleType, steps: list[tuple[str, list[int]]]
) -> None:
    tables, before = shared_tables, len(shared_tables.groups)
    every = [b"%d, %d" % (before, i) + b"n" * (60 * (i % 4)) for i in range(12)]
    often, seldom = BatchReader(tables.environment), BatchReader(tables.environment)
    for what, chosen in steps:
        named = [every[i] for i in chosen]
        if what == "make":
            tables.make(*named)
        elif what == "empty":
            tables.empty(*[name for name in named if name in tables.groups])
        elif what == "delete":
            tables.delete(*[name for name in dict.fromkeys(named) if name in tables.groups])
        elif what == "empty all":
            tables.empty(*[name for name in every if name in tables.groups])
        else:
            assert native.find_all(seldom, named) == tables.stored(named)
        assert native.find_all(often, every) == tables.stored(every)
    wanted = tables.stored(every)
    for view in (often, seldom, BatchReader(tables.environment)):
        assert native.find_all(view, every) == wanted
        assert not native.is_behind(view)
        assert native.taken(view) == len(tables.groups)


@pytest.mark.long
def test_many_changes_are_loaded_in_several_steps(tables: Tables, native: ModuleType) -> None:
    count = 2 * limits.view_tables_max + 500
    every = [b"table %d" % i for i in range(count)]
    random.Random(1).shuffle(every)
    view = BatchReader(tables.environment)
    tables.make(*every)
    seen = []
    for asked in (every[:3], every[-3:], [], every):
        assert native.find_all(view, asked) == tables.stored(asked)
        seen.append((native.taken(view), native.is_behind(view)))
    # Tables that were looked up before being loaded are cached too.
    first, second, third, last = (taken for taken, _ in seen)
    assert limits.view_tables_max <= first <= limits.view_tables_max + 3
    assert 2 * limits.view_tables_max <= second <= 2 * limits.view_tables_max + 6
    assert third == last == count
    assert [behind for _, behind in seen] == [True, True, False, False]
    # If the snapshot is newer than the cache, each name still resolves to its current table.
    tables.empty(*every)
    assert native.find_all(view, every[:5]) == tables.stored(every[:5])
    assert native.is_behind(view)
    tables.empty(*every[:5])
    for _ in range(4):
        assert native.find_all(view, every[:10]) == tables.stored(every[:10])
    assert not native.is_behind(view)
    assert native.find_all(view, every) == tables.stored(every)
    assert not native.is_behind(BatchReader(tables.environment))


# Data written by earlier versions.


def crc32c(data: bytes) -> int:
    """Return the CRC-32C of *data*."""
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def forget_index(environment: Environment) -> None:
    """Rewrite the counters record as a version without ``v`` records would."""
    counters = environment.read_meta(b"i")
    assert counters is not None
    content = bytes(4) + counters[8:]
    environment.write_meta({b"i": crc32c(b"i" + content).to_bytes(4, "little") + content})


def test_catalogue_of_earlier_version_is_indexed_at_startup(
    tmp_path: Path, native: ModuleType
) -> None:
    every = [b"a", b"b", b"c", b"d"]
    with running(StateMachine, tmp_path / "data") as machine:
        tables = Tables(machine)
        tables.make(*every[:3])
        tables.empty(b"b")
        environment = machine.environment
        forget_index(environment)
        # Stale records, as if an earlier version had emptied table b repeatedly.
        wrong = {b"v" + n.to_bytes(8, "big"): bytes(6) + b"\x27\x12" for n in (2, 9, 77)}
        environment.write_meta(wrong)
        view = BatchReader(environment)
        for _ in range(2):  # lookups are still correct, but the cache stays incomplete
            assert native.find_all(view, every) == tables.stored(every)
            assert native.is_behind(view)
        update_catalogue(environment)
        for key in wrong:
            assert environment.read_meta(key) is None
        for reader in (view, BatchReader(environment)):
            assert native.find_all(reader, every) == tables.stored(every)
            assert not native.is_behind(reader)
            assert native.taken(reader) == 3
        tables.make(b"d")
        update_catalogue(environment)  # has nothing to do
        assert native.find_all(view, every) == tables.stored(every)
        assert not native.is_behind(view)
        del view, reader


def forget_history(environment: Environment, group: int) -> None:
    """Store the record of a table as versions before format 6 did."""
    key = b"g" + group.to_bytes(8, "big")
    record = environment.read_meta(key)
    assert record is not None
    name_size, membership_size = struct.unpack_from("<HH", record, 4)
    content = record[4:48] + record[-name_size - membership_size :]
    environment.write_meta({key: crc32c(key + content).to_bytes(4, "little") + content})


def test_table_of_earlier_version_gets_stable_incarnation(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "data") as machine:
        tables = Tables(machine)
        tables.make(b"a", b"b")
        environment = machine.environment
        environment.write_meta({b"node": bytes(range(16))})
        before = ReadSnapshot(environment).find(b"a")
        for group in tables.groups.values():
            forget_history(environment, group)
        forget_index(environment)
        found = []
        for _ in range(2):
            update_catalogue(environment)
            states = [ReadSnapshot(environment).find(name) for name in (b"a", b"b")]
            assert states[0] == before._replace(
                incarnation=states[0].incarnation, era=states[0].era
            )
            found.append([state.incarnation for state in states])
    assert found[0] == found[1]
    assert len({*found[0], bytes(16)}) == 3


def test_record_pointing_to_wrong_table_counts_as_damage(
    tables: Tables, native: ModuleType
) -> None:
    tables.make(b"a", b"b")
    view = BatchReader(tables.environment)
    tables.make(b"c")
    (found,) = tables.stored([b"c"])
    assert found is not None
    tables.environment.write_meta({b"v" + found[1].to_bytes(8, "big"): bytes(6) + b"\x27\x11"})
    with pytest.raises(RuntimeError, match="cannot read"):
        native.find_all(view, [b"a"])
