"""Measures the effect of corrupted page fields: `make wrecks FILES=500`.

Each round overwrites one field of one used page in a copy of the data file. A child process opens
the copy without the page check that follows a crash. It reads everything, counts, writes, deletes
ranges and reads again. It may report damage or return correct results, but it must not crash, hang,
or write outside its pages.
"""

import argparse
import os
import random
import resource
import shutil
import signal
import struct
import sys
import traceback
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from enum import Enum
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from regatta.base.errors import DataLoss, StartError
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.storage import ReadSnapshot, StateMachine
from testing.waiting import TIMEOUT_S
from tests.unit.storage.storage import Applier, delete, put, running, settle

PAGE = 4096
HEAD = 16  # bytes of a page before the offsets of its nodes
BRANCH, LEAF, DIRTY = 0x01, 0x02, 0x10
LARGE, TREE = 0x01, 0x02  # node flags
FREE_LIST, MAIN = 24, 72  # offsets of the tree records in a meta page, after its header
RECORD = "=IHHQQQQQ"  # a tree record: pad, flags, depth, three page counts, entries, root
FILE_GROWS_MAX = 64 << 20
PAIRS = 4_000


class Fate(Enum):
    """The result of a corruption; the values are the exit codes of the child process."""

    RIGHT = 0
    REPORTED = 10
    WRONG = 11
    GREW = 12
    BROKE = 13
    HUNG = 14
    CRASHED = 15


MEANINGS = {
    Fate.RIGHT: "all responses are correct",
    Fate.REPORTED: "a read returns DATA_LOSS, or the storage thread or startup reports the damage",
    Fate.WRONG: "keys are missing or changed: only the full page check can detect this",
    Fate.GREW: "WRITTEN OUTSIDE: the file has grown far beyond what was written",
    Fate.BROKE: "unexpected exception",
    Fate.HUNG: "HANGS",
    Fate.CRASHED: "CRASH: killed by a signal",
}


class Node(NamedTuple):
    """The file offset and fields of a node in a page."""

    at: int
    size: int
    flags: int
    key_size: int

    @property
    def value_at(self) -> int:
        return self.at + 8 + self.key_size


class Pages:
    """The used pages of an intact file, grouped by purpose."""

    def __init__(self, content: bytes) -> None:
        self.content = content
        self.branches: list[int] = []
        self.leaves: list[int] = []  # leaves of ``data`` and ``meta``
        self.large: list[int] = []
        self.free_list: list[int] = []  # leaves of the free list
        self.trees: list[Node] = []  # nodes whose values are the records of named trees
        newest = max((0, PAGE), key=lambda at: struct.unpack_from("=Q", content, at + 144)[0])
        self.last_page: int = struct.unpack_from("=Q", content, newest + 136)[0]
        self._walk(newest + HEAD + MAIN, self.leaves)
        self._walk(newest + HEAD + FREE_LIST, self.free_list)

    def _walk(self, record: int, leaves: list[int]) -> None:
        root = struct.unpack_from(RECORD, self.content, record)[-1]
        if root < self.last_page + 1:
            self._walk_page(root * PAGE, leaves)

    def _walk_page(self, at: int, leaves: list[int]) -> None:
        if struct.unpack_from("=H", self.content, at + 10)[0] & BRANCH:
            self.branches.append(at)
            for node in self.nodes(at):
                self._walk_page((node.flags << 32 | node.size) * PAGE, leaves)
            return
        leaves.append(at)
        for node in self.nodes(at):
            if node.flags & TREE:
                self.trees.append(node)
                self._walk(node.value_at, self.leaves)
            elif node.flags & LARGE:
                self.large.append(struct.unpack_from("=Q", self.content, node.value_at)[0] * PAGE)

    def nodes(self, at: int) -> list[Node]:
        (lower,) = struct.unpack_from("=H", self.content, at + 12)
        offsets = struct.unpack_from(f"={(lower - HEAD) // 2}H", self.content, at + HEAD)
        return [
            Node(at + offset, *struct.unpack_from("=IHH", self.content, at + offset))
            for offset in offsets
        ]


class Damage(NamedTuple):
    """Bytes to write at an offset of the file."""

    at: int
    scar: bytes


def _number(chance: random.Random, size: int) -> bytes:
    """Return a number of *size* bytes: a small one, a boundary value, or a random one."""
    edge = chance.choice([0, 1, 8, 16, PAGE - 8, PAGE, PAGE + 2, 1 << 15, 1 << 31, 1 << 47, -1])
    any_number = chance.getrandbits(8 * size)
    number = chance.choice([edge, any_number, chance.randrange(64)])
    return (number % (1 << 8 * size)).to_bytes(size, "little")


def _flags(pages: Pages, chance: random.Random, at: int) -> Damage:
    (flags,) = struct.unpack_from("=H", pages.content, at)
    return Damage(at, struct.pack("=H", flags ^ 1 << chance.randrange(16)))


def _tree_page(pages: Pages, chance: random.Random) -> int:
    return chance.choice(chance.choice([pages.branches, pages.leaves, pages.free_list]))


def _node(pages: Pages, chance: random.Random, at: int) -> Node:
    return chance.choice(pages.nodes(at))


def _large_node(pages: Pages, chance: random.Random) -> Node:
    found = [node for at in pages.leaves for node in pages.nodes(at) if node.flags & LARGE]
    return chance.choice(found)


def _spoil_bit(pages: Pages, chance: random.Random) -> Damage:
    at = _tree_page(pages, chance) + chance.randrange(PAGE)
    return Damage(at, bytes([pages.content[at] ^ 1 << chance.randrange(8)]))


def _spoil_whole(pages: Pages, chance: random.Random) -> Damage:
    scar = chance.choice([bytes(PAGE), b"\xff" * PAGE, chance.randbytes(PAGE)])
    if chance.random() < 0.3:
        other = chance.choice(pages.branches + pages.leaves + pages.free_list)
        scar = pages.content[other : other + PAGE]
    return Damage(_tree_page(pages, chance), scar)


def _spoil_free_number(pages: Pages, chance: random.Random) -> Damage:
    """Overwrite a free list entry with a random page number, a used page or a duplicate."""
    node = _node(pages, chance, chance.choice(pages.free_list))
    at = node.value_at + 8 * chance.randrange(1, max(2, node.size // 8))
    used = chance.choice([*pages.leaves, *pages.branches, 0, at - 8])
    scar = pages.content[at - 8 : at] if used == at - 8 else struct.pack("=Q", used // PAGE)
    return Damage(at, chance.choice([scar, _number(chance, 8)]))


def _field(offset: int, size: int) -> Callable[[Pages, random.Random], Damage]:
    """Return a function that corrupts a header field of a branch or leaf page."""
    return lambda pages, chance: Damage(_tree_page(pages, chance) + offset, _number(chance, size))


def _of_node(offset: int, size: int) -> Callable[[Pages, random.Random], Damage]:
    return lambda pages, chance: Damage(
        _node(pages, chance, _tree_page(pages, chance)).at + offset, _number(chance, size)
    )


def _of_record(offset: int, size: int) -> Callable[[Pages, random.Random], Damage]:
    return lambda pages, chance: Damage(
        chance.choice(pages.trees).value_at + offset, _number(chance, size)
    )


SPOILERS: dict[str, Callable[[Pages, random.Random], Damage]] = {
    "one bit anywhere": _spoil_bit,
    "a whole page": _spoil_whole,
    "page: its number": _field(0, 8),
    "page: flags": lambda pages, chance: _flags(pages, chance, _tree_page(pages, chance) + 10),
    "page: dirty": lambda pages, chance: Damage(
        (at := _tree_page(pages, chance) + 10), bytes([pages.content[at] | DIRTY])
    ),
    "page: lower": _field(12, 2),
    "page: upper": _field(14, 2),
    "page: lower and upper": _field(12, 4),
    "offset of a node": lambda pages, chance: Damage(
        (at := _tree_page(pages, chance)) + HEAD + 2 * chance.randrange(len(pages.nodes(at))),
        _number(chance, 2),
    ),
    "node: size or child": _of_node(0, 4),
    "node: high half of size": _of_node(2, 2),
    "node: flags": lambda pages, chance: _flags(
        pages, chance, _node(pages, chance, _tree_page(pages, chance)).at + 4
    ),
    "node: size of the key": _of_node(6, 2),
    "large value: its page": lambda pages, chance: Damage(
        _large_node(pages, chance).value_at, _number(chance, 8)
    ),
    "large value: size": lambda pages, chance: Damage(
        _large_node(pages, chance).at, _number(chance, 4)
    ),
    "large value: page count": lambda pages, chance: Damage(
        chance.choice(pages.large) + 12, _number(chance, 4)
    ),
    "large value: flags": lambda pages, chance: _flags(
        pages, chance, chance.choice(pages.large) + 10
    ),
    "tree: pad": _of_record(0, 4),
    "tree: flags": lambda pages, chance: _flags(
        pages, chance, chance.choice(pages.trees).value_at + 4
    ),
    "tree: depth": _of_record(6, 2),
    "tree: page counts": _of_record(8, 8),
    "tree: entries": _of_record(32, 8),
    "tree: root": _of_record(40, 8),
    "free list: count": lambda pages, chance: Damage(
        _node(pages, chance, chance.choice(pages.free_list)).value_at, _number(chance, 8)
    ),
    "free list: page": _spoil_free_number,
}


def _key(number: int) -> bytes:
    # Long keys, so that the tree has several levels of branch pages.
    return b"key-%06d" % number + b"-" * 90


def make_store(path: Path) -> dict[bytes, bytes]:
    """Create a store with small values, large values and free pages; return its contents."""
    chance = random.Random(1)
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        for first in range(0, PAIRS, 400):
            numbers = range(first, first + 400)
            applier.apply(*[put(_key(i), chance.randbytes(80)) for i in numbers])
        numbers = range(0, PAIRS, 90)
        applier.apply(*[put(_key(i) + b"large", chance.randbytes(9_000)) for i in numbers])
        applier.apply(delete(_key(1_000), _key(1_400)))
        machine.environment.checkpoint()
        applier.apply(delete(_key(2_000), _key(2_200)), put(_key(1), b"written again"))
        machine.environment.checkpoint()
        applier.apply(put(_key(1), b"once more"))
        return applier.pairs()


class _ReportedError(Exception):
    """The storage thread has reported an error."""


class User:
    """Reads and writes a possibly damaged store, and tracks the expected contents."""

    def __init__(self, machine: StateMachine, expected: dict[bytes, bytes]) -> None:
        self.machine = machine
        self.expected = dict(expected)
        self.applier = Applier(machine)
        self.table_id = self.applier.state().table_id
        self.wrong = False
        self.reported = False

    @contextmanager
    def _reading(self) -> Iterator[None]:
        try:
            yield
        except DataLoss:
            self.reported = True

    def read(self) -> None:
        with self._reading(), ReadSnapshot(self.machine.environment) as snapshot:
            state = snapshot.find(b"table")
            if state is None:
                self.wrong = True
                return
            self.wrong |= self.applier.pairs() != self.expected
        with self._reading(), ReadSnapshot(self.machine.environment) as snapshot:
            request = RangeRequest(key=b"\0", range_end=b"\0", count_only=True)
            scan = snapshot.scan(self.table_id, request)
            while not scan.exhausted:
                scan.finish_page()
                scan.take_page()
        with self._reading():
            self.machine.environment.state()

    def write(self, *commands: Command) -> None:
        self.applier.queue(*commands)
        settle(self.machine)
        if self.machine.failure is not None:
            raise _ReportedError
        self.machine.take_results()
        self.machine.environment.checkpoint()

    def put(self, numbers: range, size: int, suffix: bytes = b"") -> None:
        pairs = {_key(number) + suffix: bytes([number % 256]) * size for number in numbers}
        self.write(*[put(*pair) for pair in pairs.items()])
        self.expected |= pairs

    def delete(self, first: int, end: int) -> None:
        begin, stop = _key(first), _key(end)
        self.write(delete(begin, stop, count=True))
        self.expected = {k: v for k, v in self.expected.items() if not begin <= k < stop}

    def work(self) -> None:
        self.read()
        self.put(range(0, PAIRS, 7), 70)
        self.put(range(0, PAIRS, 180), 11_000, b"large")
        self.delete(100, 700)
        self.delete(2_500, 2_510)
        self.put(range(1_000, 1_300), 120)
        self.write(*[delete(_key(number)) for number in range(3_000, 3_300)])
        for number in range(3_000, 3_300):
            self.expected.pop(_key(number), None)
        self.put(range(0, PAIRS, 90), 50, b"large")
        self.read()
        self.delete(0, PAIRS)
        self.put(range(0, PAIRS, 11), 400)
        self.read()


def _meet(path: Path, expected: dict[bytes, bytes]) -> Fate:
    """Exercise the store as a node would. The calling process may crash."""
    size = (path / "data.mdb").stat().st_size
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 30, 1 << 30))
    signal.alarm(int(TIMEOUT_S))
    user = None
    try:
        with running(StateMachine, path) as machine:
            user = User(machine, expected)
            user.work()
    except (DataLoss, StartError, _ReportedError, OSError):
        reported = True
    else:
        reported = user is not None and user.reported
    if (path / "data.mdb").stat().st_size > size + FILE_GROWS_MAX:
        return Fate.GREW
    if user is not None and user.wrong:
        return Fate.WRONG
    return Fate.REPORTED if reported else Fate.RIGHT


def fate_of(path: Path, expected: dict[bytes, bytes]) -> tuple[Fate, str]:
    """Exercise the store in *path* in a child process; return the result, and any signal or error.

    This forks, so no other thread may be running.
    """
    child = os.fork()
    if child == 0:
        code = Fate.BROKE.value
        try:
            os.dup2(os.open(path / "stderr", os.O_WRONLY | os.O_CREAT), 2)
            code = _meet(path, expected).value
        except BaseException:
            traceback.print_exc()
        finally:
            sys.stderr.flush()
            os._exit(code)
    _, status = os.waitpid(child, 0)
    code = os.waitstatus_to_exitcode(status)
    said = (path / "stderr").read_text(errors="replace").strip()
    if code >= 0:
        return Fate(code), said[-400:]
    name = signal.Signals(-code).name
    return (Fate.HUNG if name == "SIGALRM" else Fate.CRASHED), f"{name} {said[-200:]}"


def wreck_files(folder: Path, count: int, seed: int, only: str = "") -> dict[str, Counter[Fate]]:
    """Corrupt *count* copies, cycling through the kinds of damage; return the results per kind."""
    source, copy = folder / "source", folder / "copy"
    expected = make_store(source)
    pages = Pages((source / "data.mdb").read_bytes())
    kinds = [kind for kind in SPOILERS if only in kind]
    fates: dict[str, Counter[Fate]] = {kind: Counter() for kind in kinds}
    for number in range(count):
        kind = kinds[number % len(kinds)]
        damage = SPOILERS[kind](pages, random.Random(f"{seed} {kind} {number // len(kinds)}"))
        shutil.rmtree(copy, ignore_errors=True)
        shutil.copytree(source, copy)
        with (copy / "data.mdb").open("r+b") as file:
            file.seek(damage.at)
            file.write(damage.scar)
        fate, said = fate_of(copy, expected)
        if fate in (Fate.GREW, Fate.BROKE, Fate.HUNG, Fate.CRASHED):
            place = f"page {damage.at // PAGE}, byte {damage.at % PAGE}"
            scar = damage.scar[:16].hex()
            print(f"#{number} {kind}: {place}, {scar}: {fate.name} {said}", flush=True)
        fates[kind][fate] += 1
    return fates


def main() -> int:
    """Print the results; the exit code is 1 if a process crashed, hung or wrote out of bounds."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--files", type=int, default=500)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", default="", help="test only damage kinds with this in their name")
    given = parser.parse_args()
    with TemporaryDirectory() as folder:
        fates = wreck_files(Path(folder), given.files, given.seed, given.only)
    print(f"{'':26}" + "".join(f"{fate.name:>9}" for fate in Fate))
    total: Counter[Fate] = Counter()
    for kind, counts in fates.items():
        print(f"{kind:26}" + "".join(f"{counts[fate] or '':>9}" for fate in Fate))
        total += counts
    for fate in Fate:
        print(f"{total[fate]:6,}  {MEANINGS[fate]}")
    return int(any(total[fate] for fate in (Fate.GREW, Fate.BROKE, Fate.HUNG, Fate.CRASHED)))


if __name__ == "__main__":
    sys.exit(main())
