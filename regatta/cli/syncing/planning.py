"""Compares the files of a directory with the keys of a table."""

import pickle
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from tempfile import SpooledTemporaryFile
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import Reason
from regatta.cli.exits import NO_RESPONSE, CommandError
from regatta.cli.syncing.directory import Directory
from regatta.cli.syncing.exclusions import Exclusions
from regatta_client import Difference, NotFound, Pair, Snapshot, Table, Unavailable, Unimplemented
from regatta_client.values import ZERO, behind, key_range

memory_bytes_max = 16 * limits.MIB  # of a difference; a larger one goes to a temporary file
quota_overhead_bytes = 16  # what a node counts for each key, besides the key and its value


class Scope(NamedTuple):
    """The keys that a sync is responsible for."""

    prefix: bytes
    exclusions: Exclusions
    deletes: bool  # keys without a file are selected, too


class SyncPlan:
    """The difference between the keys at one revision and the files at one moment.

    It stores the values, so what is shown and written is what was compared.
    """

    def __init__(self, scope: Scope, directory: Directory, *, keeps_old_values: bool) -> None:
        self.scope, self.directory = scope, directory
        self.created = self.changed = self.deleted = self.unchanged = 0
        self.revision = 0  # that was compared; 0 if the table is missing or was never written
        self.has_table = True
        self.start, self.end = compared_range(scope, directory)
        # The mod_revision of each stored key in that range, None for one that is not selected.
        # The whole is None if a transaction cannot compare that many keys.
        self.revisions: dict[bytes, int | None] | None = {}
        self.written_bytes = 0  # of keys and values
        # As a quota counts them: all stored keys in the range, and the growth of the table.
        self.compared_count = self.compared_bytes = self.added_bytes = 0
        self._keeps_old_values = keeps_old_values
        self._spool = SpooledTemporaryFile(memory_bytes_max)  # noqa: SIM115, closed by close()

    def close(self) -> None:
        """Discard the differences."""
        with suppress(OSError):  # a full disk has been reported already
            self._spool.close()

    @property
    def write_count(self) -> int:
        """The number of keys to write or delete."""
        return self.created + self.changed + self.deleted

    def selects(self, key: bytes) -> bool:
        """Return whether the sync is responsible for a key that has the prefix."""
        path = key.removeprefix(self.scope.prefix)
        return path in self.directory or (
            self.scope.deletes and not self.scope.exclusions.has_file(path)
        )

    def differences(self) -> Iterator[Difference]:
        """Yield the differences in key order. The new versions have no revisions yet."""
        self._spool.seek(0)
        for _ in range(self.write_count):
            yield pickle.load(self._spool)

    def compare(self, table: Table) -> None:
        """Find the differences. Raises DirectoryChanged, CommandError or RegattaError."""
        prefix, paths = self.scope.prefix, iter(self.directory.paths)
        path = next(paths, None)
        for pair in self._stored(table):
            self.compared_count += 1
            self.compared_bytes += quota_bytes(pair)
            while path is not None and prefix + path < pair.key:
                self._add(prefix + path, None, self.directory.read(path))
                path = next(paths, None)
            is_selected = True
            if path is not None and prefix + path == pair.key:
                self._add(pair.key, pair, self.directory.read(path))
                path = next(paths, None)
            elif is_selected := self.selects(pair.key):
                self._add(pair.key, pair, None)
            self._note_revision(pair.key, pair.mod_revision if is_selected else None)
        while path is not None:
            self._add(prefix + path, None, self.directory.read(path))
            path = next(paths, None)
        with spool_errors_explained():
            self._spool.flush()
        self.directory.check_unchanged()

    def _stored(self, table: Table) -> Iterator[Pair]:
        snapshot, end = Snapshot(), None if self.end == ZERO else self.end
        try:
            catch_up(table, self.start)
            yield from table.scan(start=self.start, end=end, at=snapshot, linearizable=True)
        except NotFound:
            if snapshot.revision:  # it was deleted during the scan
                raise
            self.has_table = False
        self.revision = snapshot.revision

    def _add(self, key: bytes, before: Pair | None, value: bytes | None) -> None:
        if before is None:
            self.created += 1
        elif value is None:
            self.deleted += 1
        elif before.value != value or before.deadline_ms:  # a file does not expire
            self.changed += 1
        else:
            self.unchanged += 1
            return
        self.written_bytes += len(key) + len(value or b"")
        after = None if value is None else Pair(key, value, 0, 0)
        self.added_bytes += quota_bytes(after) - quota_bytes(before)
        if before is not None and not self._keeps_old_values:
            deadline_ms, before = before.deadline_ms, before._replace(value=b"")
            before.deadline_ms = deadline_ms
        with spool_errors_explained():
            pickle.dump(Difference(key, before, after), self._spool)

    def _note_revision(self, key: bytes, revision: int | None) -> None:
        if self.revisions is not None and len(self.revisions) < limits.txn_compare_pairs_max:
            self.revisions[key] = revision
        else:
            self.revisions = None


def quota_bytes(pair: Pair | None) -> int:
    """Return how much a key counts against its table's quota."""
    if pair is None:
        return 0
    size = len(pair.value)
    field_bytes = size and 1 + (size.bit_length() + 6) // 7 + size  # with a tag and a length
    return quota_overhead_bytes + len(pair.key) + field_bytes


def compared_range(scope: Scope, directory: Directory) -> tuple[bytes, bytes]:
    """Return the start and the end of the smallest range that has all selected keys."""
    if scope.deletes:
        return key_range(scope.prefix)
    first, last = (directory.paths[0], directory.paths[-1]) if directory.paths else (b"", b"")
    return scope.prefix + first or ZERO, behind(scope.prefix + last or ZERO)


def catch_up(table: Table, key: bytes) -> None:
    """Wait until a follower cluster has all writes that its leader cluster has acknowledged."""
    try:
        table.get(key, linearizable=True, max_age_s=0, end_to_end=True)
    except Unimplemented:
        return  # an older node; the comparisons of the write still detect a stale read
    except Unavailable as error:
        if error.reason != Reason.STALE_FOLLOWER:
            raise
        raise CommandError(
            "this follower cluster has not caught up with its leader, so nothing was compared",
            "See `regatta replication status`, or sync at the leader cluster.",
            exit_code=NO_RESPONSE,
        ) from None


@contextmanager
def spool_errors_explained() -> Iterator[None]:
    """Raise CommandError if the temporary file cannot be written."""
    try:
        yield
    except OSError as error:
        problem = f"cannot store the difference in a temporary file: {error.strerror}"
        remedy = "Nothing was written. Set TMPDIR to a directory with enough free space."
        raise CommandError(problem, remedy) from None
