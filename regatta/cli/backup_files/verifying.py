"""Verifies backups for --verify: replays each chain, and compares it with its table."""

from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import zip_longest
from typing import TYPE_CHECKING

from regatta.base import limits
from regatta.base.printable import table_name
from regatta.cli.backup_files.common import ResultPrinter
from regatta.cli.backup_files.replaying import Record, replayed
from regatta.cli.output.progress_bar import shown
from regatta.cli.output.text import counted
from regatta.storage import leases
from regatta.storage._reads import extend_hash
from regatta.storage.revision_floors import is_jump
from regatta.tables.engine import is_table_name
from regatta_client import NotFound, OutOfRange, PermissionDenied, Unavailable, Unimplemented
from regatta_client.backup_files import Folder, SavedTable, name_of
from regatta_client.backup_manifest import StoredBackup
from regatta_client.backup_reader import with_folder
from regatta_client.backup_storage import Storage, StorageError, location_of
from regatta_client.blocking.backup import prepare

if TYPE_CHECKING:
    from regatta_client import Client

EQUAL = "equal to the table"
watch_wait_s = 10.0  # for the first response
hashed_bytes = 1 << 20  # of records at once


@dataclass
class Replay:
    """The progress and the result of one chain."""

    key_count: int = 0
    hash: int = field(default_factory=lambda: extend_hash(b""))
    read_bytes: int = 0


class Verifier:
    """Verifies the backups at one location, and prints a line for each chain."""

    def __init__(
        self,
        storage: Storage,
        folder: Folder,
        names: list[str] | None,
        client: "Client | None",
        report: ResultPrinter,
    ) -> None:
        """*folder* opens the storage's files, and *names* selects tables.

        The current ones are compared with those of *client*.
        """
        self._folder = folder
        self._storage, self._names, self._client, self._report = storage, names, client, report
        self.verified_count = self.failed_count = 0  # chains

    def verify(self, backup: StoredBackup, *, is_newest: bool) -> None:
        """Verify the chains of a backup. Raises an error if that cannot be done."""
        for table in sorted(reversed(backup.chains), key=lambda chain: chain.name):
            if self._names is None or table.name in self._names:
                # The revisions of a chain that has ended may belong to other writes by now.
                is_current = is_newest and table is backup.tables.get(table.name)
                self._verify_chain(backup, table, is_current)

    def _verify_chain(self, backup: StoredBackup, table: SavedTable, is_current: bool) -> None:
        location = location_of(self._storage, backup.folder)
        revision = revision_of(table)
        facts = {"table": table.name, "location": location, "revision": revision}
        label = table.name if is_current else f"{table.name} (earlier, in {location})"
        try:
            replay, comparison = self._replay(backup, table, self._client if is_current else None)
        except (ValueError, OSError) as error:
            if isinstance(error, StorageError) and error.is_transient:
                raise
            problem = str(error)
            if isinstance(error, OSError) and error.filename:
                problem = f"cannot read {error.filename}: {error.strerror}"
            self.failed_count += 1
            self._report.result("failed", f"{label}: FAILED: {problem}", **facts, problem=problem)
            return
        self.verified_count += 1
        as_of = f" as of revision {revision}" if revision else ""
        text = f"{label}: {counted(replay.key_count, 'key')}{as_of}, hash {replay.hash:016x}"
        self._report.result(
            "verified",
            f"{text}, {comparison}" if comparison else text,
            **facts,
            pairs=replay.key_count,
            hash=f"{replay.hash:016x}",
            compared=comparison == EQUAL,
        )

    def _replay(
        self, backup: StoredBackup, table: SavedTable, client: "Client | None"
    ) -> tuple[Replay, str]:
        """Return what a chain restores, and how it compares. Raises ValueError or OSError."""
        replay, name = Replay(), name_of(table.name)
        table.check_entry()
        if not is_table_name(name):
            raise ValueError("that is not a valid name for a table")
        sizes = [backup.sizes.get(file.file_name, 0) for file in table.files]
        files = with_folder(backup.folder, table).files
        with shown(f"verifying {table_name(name)}", sizes[0] + sum(sizes) or None) as progress:

            def on_read(size: int) -> None:
                replay.read_bytes += size
                progress(replay.key_count, replay.read_bytes)

            with replayed(self._folder, files, on_read) as records:
                counted_records = hashed(name, records, replay)
                comparison = compare(client, table, counted_records) if client else ""
                deque(counted_records, maxlen=0)
        if table.key_count not in (None, replay.key_count):
            raise ValueError(
                f"it should have {table.key_count:,} keys, but has {replay.key_count:,}"
            )
        return replay, comparison


def revision_of(table: SavedTable) -> int:
    """Return the revision at the end of a chain, or 0 if an older version has not recorded it."""
    ends = [end for end in table.ends if end.file_name == table.files[-1].file_name]
    return ends[0].revision if ends else 0


def hashed(name: bytes, records: Iterable[Record], replay: Replay) -> Iterator[Record]:
    """Yield records, and add them to the count and the hash, as Maintenance/Hash does."""
    waiting = bytearray()
    for record in records:
        replay.key_count += 1
        waiting += name + record[0]
        waiting += record[1]
        if len(waiting) >= hashed_bytes:
            replay.hash = extend_hash(waiting, replay.hash)
            waiting.clear()
        yield record
    replay.hash = extend_hash(waiting, replay.hash)


def compare(client: "Client", table: SavedTable, records: Iterator[Record]) -> str:
    """Compare records with the table at the chain's revision. Raises ValueError if they differ.

    Returns the outcome as a phrase. Leases are left out, since they have no history.
    """
    if not (revision := revision_of(table)):
        return "not compared: the backup has no revision"
    name = name_of(table.name)
    saved = (record for record in records if not record[0].startswith(leases.PREFIX))
    try:
        stored = ((pair.key, pair.value) for pair in client.table(name).scan(at=revision))
        for ours, theirs in zip_longest(saved, stored):
            if ours != theirs:
                if is_unrelated(client, table, revision):
                    return "not compared: the table has not continued from that revision"
                key = min(record[0] for record in (ours, theirs) if record)
                raise ValueError(
                    f"the key {table_name(key[:100])} differs from the table's at revision "
                    f"{revision}: check the address, or take a full backup"
                )
    except (NotFound, OutOfRange, Unimplemented):
        return "not compared: the cluster's history does not have that revision"
    except (PermissionDenied, Unavailable) as error:
        return f"not compared: {error.text}"
    return EQUAL


def is_unrelated(client: "Client", table: SavedTable, revision: int) -> bool:
    """Return whether a promotion has lost a revision, or another cluster has restored the table."""
    try:
        with client.table(name_of(table.name)).watch(since=revision) as watch:
            watch.next_update(watch_wait_s)
    except OutOfRange as error:
        cluster = prepare(client._nodes).cluster.hex()
        if error.oldest is None or table.cluster not in ("", cluster):
            return True
        has_jumped = is_jump(revision, error.oldest)
        return has_jumped and not has_changed_before_jump(client, table, revision)
    return False


def has_changed_before_jump(client: "Client", table: SavedTable, revision: int) -> bool:
    """Return whether a table's history has a change from a revision on, before the next jump."""
    until = revision + limits.lost_writes_max - 1
    last = client.table(name_of(table.name)).history(until=until, limit=1, keys_only=True)
    return any(change.revision >= revision for change in last)
