"""Reads the state of a node's tables from its storage. It runs in the node's process."""

from collections.abc import Callable

from regatta.base import clock
from regatta.pb.mvcc_pb2 import Command, StoredKeyValue
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.storage._read_snapshot import ReadSnapshot
from tests.faults.system.machines import PARTITIONS
from tests.faults.system.states import GONE, Options, Record, Sighting, State

ALL_KEYS = RangeRequest(key=b"\0", range_end=b"\0")
BATCH_FIELD = Command.DESCRIPTOR.fields_by_name["batch"].number


class Observer:
    """Reports the tables that have changed since its last look."""

    def __init__(self, environment, report: Callable[[Sighting], None]) -> None:
        self._environment, self._report = environment, report
        self._tables = {}  # by group

    @property
    def only_follows(self) -> bool:
        """Whether all tables are followed, so that their states have been seen elsewhere."""
        return bool(self._tables) and not self.accepts_writes

    @property
    def accepts_writes(self) -> bool:
        return not all(table.meta.upstream for table in self._tables.values())

    def look(self) -> None:
        now_ms = int(clock.unix_time() * 1000)
        with ReadSnapshot(self._environment) as snapshot:
            before, self._tables = (
                self._tables,
                {group.group: group for group in snapshot.groups() if group.name},
            )
            for group, table in before.items():
                if group not in self._tables:
                    self._report(Sighting(table.name.decode(), group, GONE, State(), now_ms))
            for group, table in self._tables.items():
                if table != before.get(group):
                    state = state_of(snapshot, table)
                    applied = table.applied_index * (table.applied_index >= table.first_index)
                    self._report(Sighting(table.name.decode(), group, applied, state, now_ms))


def state_of(snapshot: ReadSnapshot, table) -> State:
    upstream = table.meta.upstream
    if table.meta.is_awaited:
        return State(is_followed=True, is_held=upstream.is_held)
    return State(
        exists=True,
        records=records_of(snapshot, table),
        options=Options(*table.meta.options),
        revision=upstream.revision if upstream and not upstream.was_own else table.local_revision,
        incarnation=table.incarnation,
        offsets={
            position.partition: position.next
            for position in snapshot.positions(table.group)
            if position.partition < PARTITIONS  # librdkafka's mock broker has further, empty ones
        },
        is_closed=bool(table.closed_index),
        is_followed=bool(upstream),
        is_held=bool(upstream and upstream.is_held),
        has_diverged=bool(upstream and upstream.has_diverged),
    )


def records_of(snapshot: ReadSnapshot, table) -> dict[bytes, Record]:
    scan, records = snapshot.scan(table.table_id, ALL_KEYS, BATCH_FIELD, 0, True), {}
    while not scan.exhausted:
        scan.finish_page()
        for pair in Command.FromString(scan.take_page()[0]).batch:
            one = StoredKeyValue.FromString(pair.SerializeToString())
            records[one.key] = Record(
                one.value, one.create_revision, one.mod_revision, one.deadline_ms, one.lease
            )
    return records


def observe_recoveries(report: Callable[[Sighting], None]) -> None:
    """Make `regatta recover` report the states through which it takes the tables."""
    from regatta.cluster.members import recovery

    run_machine, force_new_cluster = recovery.run_machine, recovery.force_new_cluster

    def recover(stores, node):
        def run(machine) -> None:
            machine.take_input()
            while machine.has_work and not machine.failure:
                machine.write_batch(True)
                observer.look()
            run_machine(machine)

        observer = Observer(stores.data, report)
        observer.look()
        recovery.run_machine = run
        try:
            return force_new_cluster(stores, node)
        finally:
            recovery.run_machine = run_machine

    recovery.force_new_cluster = recover
