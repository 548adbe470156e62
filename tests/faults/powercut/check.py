"""Starts a node on the files left by a power cut, and verifies all acknowledged writes."""

import asyncio
import os
from dataclasses import dataclass
from pathlib import Path

from lmdb.verify import verify

from regatta.cluster.replica.opening import log_before
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.raft import ConfState, StableLog, decode_conf_state
from regatta.storage import Position, RaftLog, ReadSnapshot, TableState, offline
from regatta.storage._check import PageCheck
from regatta.storage.checkpoint import restore
from regatta.storage.opening import Stores, open_stores
from regatta.tables.engine import META_GROUP, Engine
from tests.faults.powercut import feeding, remaking, rewinding
from tests.integration.daemon.history import History
from tests.unit.cluster.replica.nodes import propose

NODE = 1
NEW_KEY = b"after the cut"


@dataclass(frozen=True, slots=True)
class Expectation:
    """What a node's clients know at the time of the power cut."""

    histories: list[History]
    tables: list[bytes]  # names of the tables that may exist
    fed: dict[int, int]  # minimum applied offset of each partition of the fed table
    remade: tuple[str, int]  # last reported state of the repeatedly recreated table
    past: rewinding.KnownPast


def check_node(log_dir: Path, data_dir: Path, expected: Expectation) -> None:
    """Assert that a node starts on these directories and has all acknowledged writes.

    A process may open an environment only once, so call this in a separate process.
    """
    for directory in (log_dir, data_dir):
        if (directory / "data.mdb").exists():
            restore(directory)  # before the rollback, the file may contain anything
    verify_environments(log_dir, data_dir)
    asyncio.run(start_and_check(log_dir, data_dir, expected))
    verify_environments(log_dir, data_dir)
    data = offline.read(data_dir, PageCheck.run)
    faults = data.page_faults or offline.history_faults(data, offline.tables_of(data))
    assert not faults, faults


def verify_environments(*directories: Path) -> None:
    """Verify every page with the lmdb package. Missing files are left to other checks."""
    for directory in directories:
        if (directory / "data.mdb").exists():
            problems = verify(str(directory))  # type: ignore[no-untyped-call]
            assert not problems, f"{directory} is damaged: {problems[:5]}"


async def start_and_check(log_dir: Path, data_dir: Path, expected: Expectation) -> None:
    """Start a node without its sockets, check it, write to it, and stop it."""
    stores = open_stores(log_dir, data_dir)
    failures: list[str] = []
    states = check_logs(stores)
    engine = Engine(stores, NODE, failures.append)
    try:
        engine.attach(asyncio.get_running_loop())
        tables = engine.snapshot().groups()
        for table in tables:
            made = log_before(table)  # the replay created it, if it is not in *states*
            term, last = states.get(table.group, (made.term, made.commit))
            # Startup adds the leader's entry for the new term.
            assert table.applied_index == last + 1, f"{table} after the replay of {last} entries"
            assert table.applied_term == term + 1, f"{table} after term {term}"
            assert engine.leaders.get(table.group) == (term + 1, NODE)
        check_pairs(engine.snapshot(), expected)
        rewinding.check_past(engine.snapshot(), expected.past)
        for table in tables:
            if table.group != META_GROUP:
                await check_write(engine, table)
        assert not failures, failures
    finally:
        await engine.close()
        stores.close()


def check_logs(stores: Stores) -> dict[int, tuple[int, int]]:
    """Return group -> (term, last index); assert that each log continues at the applied index."""
    wake = os.eventfd(0, os.EFD_CLOEXEC)
    log = RaftLog(stores.log, wake)
    promised = log.states()
    snapshot = ReadSnapshot(stores.data)
    applied = {table.group: table for table in snapshot.groups()}
    found = {}
    for group in promised.keys() | applied.keys():
        state = promised.get(group)
        if group not in applied and snapshot.was_created(group):
            continue  # the table was deleted, but its log not yet
        # A table that the replay will create starts where its log does.
        begin = (state.compacted_index, state.compacted_term) if state else (0, 0)
        table = applied.get(group, TableState(b"", group, *begin, 0, 0, 0))
        members = decode_conf_state(table.membership)
        assert members in (ConfState(voters=(NODE,)), ConfState()), f"{table} has other members"
        # Rejects gaps, decreasing terms, and a log that lacks applied or committed entries.
        stable = StableLog(
            log.group(group, state or log_before(table)),
            members,
            table.applied_index,
            table.applied_term,
        )
        entries = log.read(group, stable.first_index(), 1 << 62, 1 << 62)
        terms = [stable.compacted_term, *[entry.term for entry in entries]]
        assert terms == sorted(terms), f"the terms of group {group} decrease"
        assert stable.first_index() + len(entries) == stable.last_index() + 1
        last = stable.last_index()
        assert state or last == table.first_index - 1, f"group {group} has no hard state"
        if state:
            assert terms[-1] <= state.term, f"group {group} ends beyond {state}"
            assert state.commit <= last, f"group {group} ends at {last}, before {state}"
            assert state.vote == NODE, f"group {group} of one voter has {state}"
        found[group] = (state.term if state else log_before(table).term, last)
    os.close(wake)
    return found


def check_pairs(snapshot: ReadSnapshot, expected: Expectation) -> None:
    """Assert that exactly the acknowledged keys are present."""
    found: dict[bytes, bytes] = {}
    fed: dict[bytes, bytes] = {}
    fed_positions: list[Position] = []
    remade: TableState | None = None
    revisions: list[int] = []
    for table in snapshot.groups():
        pairs = read_table(snapshot, table)
        assert len(pairs) == table.key_count, f"{table} has {len(pairs)} keys"
        for pair in pairs:
            assert 1 <= pair.create_revision <= pair.mod_revision <= table.local_revision
        if table.name == feeding.TABLE:
            fed = {pair.key: pair.value for pair in pairs}
            fed_positions = snapshot.positions(table.group)
        elif table.name == remaking.TABLE:
            remade, revisions = table, [pair.mod_revision for pair in pairs]
        elif table.name != rewinding.TABLE:
            found |= {pair.key: pair.value for pair in pairs}
    check_found(found, expected.histories)
    feeding.check_fed(fed_positions, fed, expected.fed)
    remaking.check_remade(remade, revisions, expected.remade)


def check_found(found: dict[bytes, bytes], histories: list[History]) -> None:
    """Assert that *found*, the contents of all tables, matches the clients' histories."""
    for history in histories:
        history.settle({k: v for k, v in found.items() if k.startswith(history.prefix)})
    assert len(found) == sum(len(history.acknowledged) for history in histories)


def read_table(snapshot: ReadSnapshot, table: TableState) -> list[KeyValue]:
    """Return all keys of a table."""
    if table.group == META_GROUP:
        return []
    scan = snapshot.scan(table.table_id, RangeRequest(key=b"\0", range_end=b"\0"))
    pairs: list[KeyValue] = []
    while not scan.exhausted:
        scan.finish_page()
        pairs += RangeResponse.FromString(scan.take_page()[0]).kvs
    return pairs


async def check_write(engine: Engine, table: TableState) -> None:
    """Assert that the table accepts a write at the next index."""
    if table.closed_index:  # its deletion was in progress
        await engine.tables.delete(table.name)
        return
    group = await engine.tables.for_write(table.name)
    command = Command(type=Command.PUT, kv=KeyValue(key=NEW_KEY, value=table.name))
    applied = await propose(engine, group, command)
    assert applied.index == table.applied_index + 1
    after = engine.snapshot().find(table.name)
    assert after is not None
    assert (after.applied_index, after.key_count) == (applied.index, table.key_count + 1)
