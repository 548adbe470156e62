"""Corrupts pages of an open LMDB file, and runs every integrity check on it."""

import os
from contextlib import suppress
from pathlib import Path
from random import Random

from regatta.base.errors import StartError
from regatta.raft import Entry
from regatta.storage import StateMachine, offline
from regatta.storage._check import PageCheck
from regatta.storage._env import Environment
from regatta.storage._scrub import Scrub, ScrubFinding
from tests.unit.storage.storage import (
    GROUP,
    META_GROUP,
    Command,
    KeyValue,
    check_pages,
    delete,
    put,
    settle,
)

PAGE_BYTES = 4096
TABLES = 3
STEPS_MAX = 1000  # per scrub pass; each corrupt page takes two steps
HEAD_BYTES = 60  # the page header and the start of its node list


def fill(machine: StateMachine) -> None:
    """Create tables with small and large values, and some free pages."""
    for number in range(TABLES):
        made = Command(kv=KeyValue(key=b"t%d" % number)).SerializeToString()
        machine.apply(META_GROUP, [Entry(1, number + 1, data=made)])
    settle(machine)
    for number in range(TABLES):
        commands = [put(b"%03d" % i, bytes(i)) for i in range(200)]
        commands += [put(b"large", bytes(9_000)), delete(b"050", b"090")]
        entries = [
            Entry(1, i, data=command.SerializeToString()) for i, command in enumerate(commands, 1)
        ]
        machine.apply(GROUP + number, entries)
    settle(machine)
    assert not machine.failure


class Wreck:
    """An open environment that each input corrupts and then repairs."""

    def __init__(self, environment: Environment) -> None:
        self._path = Path(environment.path)
        self._file = self._path / "data.mdb"
        self._content = self._file.read_bytes()
        self._scrub = Scrub(environment)

    def check(self, chance: Random) -> None:
        """Corrupt random bytes, run the checks, repair the bytes, and scrub again."""
        descriptor = os.open(self._file, os.O_RDWR)
        places = [self._place(chance) for _ in range(chance.randint(1, 8))]
        try:
            for at in places:
                os.pwrite(descriptor, chance.randbytes(2), at)
            self._round()
            with suppress(StartError):
                check_pages(self._path)
            found = offline.read(self._path, PageCheck.run)
            offline.table_faults(found, offline.tables_of(found))
        finally:
            for at in places:
                os.pwrite(descriptor, self._content[at : at + 2], at)
            os.close(descriptor)
        self._round()  # this pass began while the file was still corrupt
        assert self._round() == []

    def _place(self, chance: Random) -> int:
        page = chance.randrange(2, len(self._content) // PAGE_BYTES)
        within = chance.randrange(chance.choice((HEAD_BYTES, HEAD_BYTES, PAGE_BYTES - 1)))
        return page * PAGE_BYTES + within

    def _round(self) -> list[ScrubFinding]:
        found = []
        for _ in range(STEPS_MAX):
            _, finding, is_last = self._scrub.run_slice(16 << 10)
            if finding is not None:
                found.append(finding)
            if is_last:
                return found
        raise AssertionError("the scrub pass does not finish")
