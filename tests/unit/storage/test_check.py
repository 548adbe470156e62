"""The page check accounts for every page of an intact environment, and reports the first bad page.

LMDB never opens a damaged file in this process, since it might crash.
"""

import os
import pickle
import random
import shutil
import struct
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import lmdb
import pytest

from regatta.base.errors import StartError
from tests.unit.storage.storage import check_pages

PAGE = 4096
FLIPS = int(os.environ.get("REGATTA_PAGE_FLIPS", "400"))


def make(path: Path, pairs: dict[bytes, bytes], rounds: int = 1) -> dict[bytes, bytes]:
    """Write *pairs*, then replace or delete some of them at random, round by round."""
    chance = random.Random(7)
    with lmdb.open(str(path), max_dbs=2, map_size=1 << 30) as environment:
        data = environment.open_db(b"data")
        environment.open_db(b"meta")
        for number in range(rounds):
            with environment.begin(write=True, db=data) as transaction:
                for key, value in pairs.items():
                    if number == 0 or chance.random() < 0.1:
                        transaction.put(key, value)
                    elif chance.random() < 0.1:
                        transaction.delete(key)
        with environment.begin(db=data) as transaction:
            return dict(transaction.cursor())


def last_page(path: Path) -> int:
    with lmdb.open(str(path), readonly=True, lock=False) as environment:
        number: int = environment.info()["last_pgno"]
        return number


def fault(path: Path) -> str:
    with pytest.raises(StartError) as caught:
        check_pages(path)
    assert "\n" not in str(caught.value)
    assert "from the same backup" in caught.value.remedy
    return str(caught.value).removeprefix(f"{path}/data.mdb is damaged: ")


@pytest.mark.parametrize("value_size", [0, 100, 3000, 10_000])
@pytest.mark.quick_cases(1)
def test_every_page_of_intact_environment_is_used_or_free(tmp_path: Path, value_size: int) -> None:
    make(tmp_path, {b"%06d" % i * 10: bytes(value_size) for i in range(2000)}, rounds=20)
    assert check_pages(tmp_path) + 2 == last_page(tmp_path) + 1


def test_empty_environment_passes(tmp_path: Path) -> None:
    make(tmp_path, {})
    assert check_pages(tmp_path) + 2 == last_page(tmp_path) + 1


def test_shorter_value_may_reuse_pages_of_longer_one(tmp_path: Path) -> None:
    with lmdb.open(str(tmp_path), max_dbs=2, map_size=1 << 30) as environment:
        data = environment.open_db(b"data")
        with environment.begin(write=True, db=data) as transaction:
            transaction.put(b"key", bytes(30_000))
            transaction.put(b"key", bytes(5_000))
    assert check_pages(tmp_path) + 2 == last_page(tmp_path) + 1


def pages_of(content: bytes, kind: int) -> list[int]:
    """Return the numbers of all pages of a kind: 1 branch, 2 leaf, 4 large value, 8 meta."""
    count = len(content) // PAGE
    return [i for i in range(count) if struct.unpack_from("<H", content, i * PAGE + 10)[0] == kind]


Damage = Callable[[bytearray, int], None]


def patch(offset: int, replacement: bytes) -> Damage:
    def damage(content: bytearray, page: int) -> None:
        start = page * PAGE + offset
        content[start : start + len(replacement)] = replacement

    return damage


def point_to(number: int) -> Damage:
    """Return a damage that points a branch's second child at page *number*."""

    def damage(content: bytearray, page: int) -> None:
        (offset,) = struct.unpack_from("<H", content, page * PAGE + 18)
        struct.pack_into("<HHH", content, page * PAGE + offset, number, 0, 0)

    return damage


def swap_keys(content: bytearray, page: int) -> None:
    first, second = struct.unpack_from("<HH", content, page * PAGE + 16)
    struct.pack_into("<HH", content, page * PAGE + 16, second, first)


@pytest.mark.parametrize(
    ("kind", "damage", "expected"),
    [
        (2, patch(0, b"\xff" * PAGE), "page {page} has a wrong page number"),
        (2, patch(0, bytes(PAGE)), "page {page} has a wrong page number"),
        (2, patch(10, b"\x01\x00"), "page {page} has a wrong page type"),
        (1, patch(10, b"\x02\x00"), "page {page} has a wrong page type"),
        (2, patch(12, b"\xff\xff"), "page {page} has invalid bounds"),
        (2, patch(16, b"\xff\x0f"), "page {page} has a node or key out of bounds"),
        (2, swap_keys, "page {page} has keys out of order"),
        (1, point_to(60_000), "page 60000 is referenced but lies outside the file"),
        (1, point_to(0), "page 0 is referenced but lies outside the file"),
        (4, patch(10, b"\x02\x00"), "page {page} is not the expected overflow page"),
        (8, patch(16, b"\xff" * 4), "page {page} is not a valid meta page"),
    ],
)
def test_page_damage_is_reported(tmp_path: Path, kind: int, damage: Damage, expected: str) -> None:
    small = {b"%06d" % i * 10: b"value" for i in range(2000)}
    make(tmp_path, small | {b"9" * 10: bytes(10_000)})
    file = tmp_path / "data.mdb"
    content = bytearray(file.read_bytes())
    page = pages_of(bytes(content), kind)[-1]
    damage(content, page)
    file.write_bytes(content)
    assert fault(tmp_path) == expected.format(page=page)


def test_page_referenced_twice_is_reported(tmp_path: Path) -> None:
    make(tmp_path, {b"%06d" % i * 10: b"value" for i in range(2000)})
    file = tmp_path / "data.mdb"
    content = bytearray(file.read_bytes())
    (branch, *_) = pages_of(bytes(content), 1)
    (offset,) = struct.unpack_from("<H", content, branch * PAGE + 16)
    (first_child,) = struct.unpack_from("<H", content, branch * PAGE + offset)
    point_to(first_child)(content, branch)
    file.write_bytes(content)
    assert fault(tmp_path) == f"page {first_child} is in use twice"


def test_truncated_file_is_reported(tmp_path: Path) -> None:
    make(tmp_path, {b"%06d" % i * 10: b"value" for i in range(2000)})
    file = tmp_path / "data.mdb"
    file.write_bytes(file.read_bytes()[: 10 * PAGE])
    assert fault(tmp_path).endswith(" is missing")


KEYS = """
import lmdb, pickle, sys
from pathlib import Path
found = []
for path in sorted(Path(sys.argv[1]).iterdir()):
    environment = lmdb.open(str(path), max_dbs=2, readonly=True, lock=False)
    try:
        with environment.begin(environment.open_db(b"data", create=False)) as transaction:
            found.append([key for key, _ in transaction.cursor()])
    except lmdb.NotFoundError:
        found.append(None)
    environment.close()
with open(1, "wb") as out:
    pickle.dump(found, out)
"""


@pytest.mark.long
def test_undetected_bit_flips_lose_no_keys(tmp_path: Path) -> None:
    sound = tmp_path / "sound"
    keys = sorted(make(sound, {b"%06d" % i * 4: b"" for i in range(1500)}))
    content = (sound / "data.mdb").read_bytes()
    chance = random.Random(11)
    passed: list[Path] = []
    for number in range(FLIPS):
        path = tmp_path / "flipped" / f"{number:03}"
        path.mkdir(parents=True)
        flipped = bytearray(content)
        # Favor page headers.
        offset = chance.randrange(2 * PAGE, len(content))
        if chance.random() < 0.5:
            offset = offset // PAGE * PAGE + chance.randrange(64)
        flipped[offset] ^= 1 << chance.randrange(8)
        (path / "data.mdb").write_bytes(flipped)
        try:
            check_pages(path)
            passed.append(path)
        except StartError:
            shutil.rmtree(path)
    assert FLIPS // 10 < len(passed) < FLIPS * 9 // 10
    command = [sys.executable, "-c", KEYS, tmp_path / "flipped"]
    done = subprocess.run(command, stdout=subprocess.PIPE, check=True)
    for path, found in zip(passed, pickle.loads(done.stdout), strict=True):
        if found is None:
            continue  # the database name was hit; opening the environment rejects that
        # A flip that changes a key but keeps the sort order cannot be detected here.
        wrong = [key for key, right in zip(found, keys, strict=True) if key != right]
        assert len(wrong) <= 1, path
