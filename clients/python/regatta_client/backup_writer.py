"""Adds a full or an incremental backup to a location, and deletes the backups that it displaces.

No file is written twice, and only a full backup or `keep` makes a manifest drop one. So a run that
fails or is killed cannot damage what an earlier one has stored.
"""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace

from regatta_client import backup_retention
from regatta_client.backup_files import SavedTable, check_files, files_of, listing, now_ms
from regatta_client.backup_manifest import (
    EndedTable,
    StoredBackup,
    added_files_max,
    begun_s,
    decode,
    in_folder,
    manifest_bytes_max,
    new_name,
    now,
)
from regatta_client.backup_reader import with_folder
from regatta_client.backup_retention import Ownership
from regatta_client.backup_storage import (
    NewFile,
    Storage,
    StoredFile,
    Upload,
    location_of,
    read_backup,
)
from regatta_client.listener import BackupListener

UNVERIFIABLE = "cannot be verified, since a version before 0.9 took it"
UNIDENTIFIED = "a node before version 0.9 cannot be matched with all earlier backups"
due_share = 0.99  # a run that starts a little earlier than the last period's is still on time


@dataclass(frozen=True)
class BackupPolicy:
    """When a run begins a new backup, and how many are kept."""

    is_incremental: bool = False
    full_every_s: float | None = None  # begin a new backup once the newest has this age
    keep: int | None = None  # delete all but this many backups of the cluster


class BackupWriter:
    """One run. Its methods raise OSError or ValueError."""

    _upload: Upload  # set by `writing`

    def __init__(
        self,
        storage: Storage,
        policy: BackupPolicy,
        listener: BackupListener,
        verify: Callable[[StoredBackup], None] | None = None,
    ) -> None:
        """*verify* is called with the stored backup. If it raises, no other backup is deleted."""
        self.storage, self.policy = storage, policy
        self._listener, self._verify = listener, verify
        self.location = ""  # of the backup, once the run has begun
        self.deleted: list[str] = []  # the locations of the backups that the run has deleted
        self._started, self._cluster = now(), ""
        self._read: dict[str, StoredBackup | None] = {}  # by folder
        self._newest_chains: dict[str, SavedTable] | None = None  # by name
        self._base = StoredBackup("", "")  # the backup before this run
        self._files: dict[str, StoredFile] = {}  # its files
        self._stamps: dict[str, str] = {}
        self._is_partial = False  # the backup also has tables that the run does not cover
        self._unverified: StoredBackup | None = None  # the backup after this run
        self._displaced: list[str] = []  # folders

    @property
    def _replaces(self) -> bool:
        """Whether the run takes the place of the previous one."""
        policy = self.policy
        return not (policy.is_incremental or policy.keep or self.storage.keeps_all_by_default)

    @contextmanager
    def prepared(self, cluster: str) -> Iterator[set[str]]:
        """Prepare the location, and yield the cluster's tables in its newest backup.

        *cluster* is the cluster's id, or empty if the node does not tell it.
        """
        self._cluster = cluster
        with self.storage.prepared(self._listener.note):
            newest = next(self._backups(), self._base)
            yield {table.name for table in newest.tables.values() if table.may_be_from(cluster)}

    def displaceable_names(self) -> set[str]:
        """Return the cluster's tables in all backups that the run may delete."""
        backups = self._backups() if self.policy.keep or self._replaces else ()
        chains = (table for backup in backups for table in backup.chains)
        return {table.name for table in chains if table.may_be_from(self._cluster)}

    @contextmanager
    def writing(self, names: list[str] | None) -> Iterator[dict[str, SavedTable]]:
        """Begin a backup of some or all tables, and yield those that it may continue.

        Unless `commit` is called inside the context, the prepared location is left unchanged.
        """
        storage, continued = self.storage, self._continued(names)
        name = continued.name if continued else self._new_name()
        with storage.upload(name, is_new=continued is None) as self._upload:
            folder, manifest = storage.folder_for(name), self._upload.manifest
            self.location = location_of(storage, folder)
            self._base = StoredBackup(name, folder)
            if manifest is not None:
                self._base = decode(manifest, folder, storage)
                self._files = storage.stat(folder, self._base.file_names)
            self._stamps = dict(self._base.stamps)
            yield {
                name: table
                for name, table in self._base.tables.items()
                if self.policy.is_incremental
                and not (self._is_partial and self._is_due(table.first_ms / 1000))
            }
        if self._verify is not None and self._unverified is not None:
            self._verify(self._unverified)
        self._delete_displaced()

    def _backups(self) -> Iterator[StoredBackup]:
        """Yield the readable backups, newest first."""
        for folder in self.storage.folders():
            if folder not in self._read:
                self._read[folder] = None
                try:
                    self._read[folder] = read_backup(self.storage, folder)
                except ValueError as error:
                    self._listener.note(f"{error}: that backup is ignored")
            if backup := self._read[folder]:
                yield backup

    def _new_name(self) -> str:
        folders = self.storage.folders()[:2]
        return new_name(folder or next(self._backups()).name for folder in folders)

    def _continued(self, names: list[str] | None) -> StoredBackup | None:
        """Return the backup to add to, or None if the run begins a new one."""
        policy = self.policy
        if names is None and not policy.is_incremental:
            return None
        newest = next(self._backups(), None)
        if newest is None:
            return None
        clusters = {table.cluster for table in newest.chains} - {self._cluster}
        location = location_of(self.storage, newest.folder)
        if newest.folder != self.storage.folder_for(newest.name):
            if names is not None and (others := newest.tables.keys() - {*names}):
                self._listener.note(
                    f"the backup in {location} cannot be added to: "
                    f"the new one lacks {listing(others)}"
                )
            return None
        if names is not None and newest.table_names - {*names}:
            if self._cluster and any(clusters):
                self._listener.note(f"the backup in {location} also has tables of another cluster")
            self._is_partial = True
            return newest  # a new backup without the other tables would displace theirs
        if not policy.is_incremental:
            return None
        if self._cluster and clusters:
            reason = "is from another cluster" if any(clusters) else UNVERIFIABLE
            self._listener.note(f"the backup in {location} {reason}: taking a full backup")
            return None
        is_full = len(newest.sizes) - len(newest.tables) >= added_files_max
        first_s = begun_s(newest.name)
        if first_s * 1000 > now_ms():  # names inherit the time of a clock that was ahead
            first_s = min((chain.first_ms / 1000 for chain in newest.chains), default=first_s)
        return None if is_full or self._is_due(first_s) else newest

    def _is_due(self, first_s: float) -> bool:
        """Return whether a full backup of that Unix time is too old to be continued."""
        period_s = self.policy.full_every_s
        return period_s is not None and abs(now_ms() / 1000 - first_s) >= period_s * due_share

    def check(self, table: SavedTable) -> None:
        """Raise unless a table's files are intact. Only those that may have changed are read."""
        table.check_entry()
        if table.is_rewritten and not self.storage.rewrites:
            raise ValueError(f"table '{table.name}' was saved for another program")
        files = with_folder(self._base.folder, table).files
        for file, located in zip(table.files, files, strict=True):
            name = file.file_name
            stored, problem = self._files.get(name), ""
            if stored is None:
                problem = "is missing"
            elif stored.is_archived:
                problem = "is in an archive storage class"
            elif stored.size != self._base.sizes.get(name, stored.size):
                problem = "has the wrong size"
            elif stored.stamp != self._stamps.get(name):
                check_files(self.storage, table.name, [located])
                self._stamps[name] = stored.stamp
            if problem:
                raise ValueError(f"table '{table.name}' file '{name}' {problem}")

    def newest_chain(self, name: str) -> SavedTable | None:
        """Return the last chain of a table in the newest backup, if it may be the cluster's."""
        if self._newest_chains is None:
            chains = next(self._backups(), self._base).chains
            own = (table for table in reversed(chains) if table.may_be_from(self._cluster))
            self._newest_chains = {table.name: table for table in own}
        return self._newest_chains.get(name)

    def check_restoring(self, name: str, incarnation: str = "") -> None:
        """Raise ValueError if a new table whose restore is unfinished would hide its own backup."""
        chains = [
            chain for backup in self._backups() for chain in backup.chains if chain.name == name
        ]
        identity = incarnation[: backup_retention.incarnation_digits]
        is_new = not (identity and any(chain.incarnation.startswith(identity) for chain in chains))
        if is_new and any(chain.has_keys for chain in chains):
            raise ValueError(
                f"table '{name}' is incomplete, since its restore is unfinished: "
                "complete it, or run `regatta restore --give-up` with --table"
            )

    def new_file(
        self, table: str, kind: str, expected_bytes: int
    ) -> AbstractContextManager[NewFile]:
        """Begin a file of a table. *kind* is the suffix of its name."""
        return self._upload.new_file(table, kind, expected_bytes)

    def commit(self, taken: dict[str, SavedTable], covered: set[str], *, is_complete: bool) -> None:
        """Store the tables that were *taken*, which are all that are listed if *is_complete*.

        Only backups of the *covered* tables are displaced. The cluster lacks those not taken.
        """
        taken = {name: replace(table, cluster=self._cluster) for name, table in taken.items()}
        self._check_is_not_empty(taken)
        backup = self._with_sizes(self._merged(taken, covered, is_complete))
        manifest = backup.encode(self._started)
        if len(manifest) > manifest_bytes_max:
            raise ValueError(f"the manifest in {self.location} would be too large: use a new path")
        displaced = {
            displaced.folder: displaced.name
            for displaced in self._displaced_by(backup, taken)
            if displaced.table_names <= covered
        }
        keeps_top = self._verify is not None or "" not in displaced
        drops_files = bool(self._base.file_names - backup.file_names)
        if self._verify is not None and drops_files:
            self._verify(backup)  # before the manifest drops a chain
        else:
            self._unverified = backup
        self._upload.commit(manifest, keeps_top=keeps_top, drops_files=drops_files)
        self._displaced = [name for folder, name in displaced.items() if folder or keeps_top]
        if self.policy.keep and not keeps_top:
            self.deleted.append(location_of(self.storage, displaced[""]))

    def _check_is_not_empty(self, taken: dict[str, SavedTable]) -> None:
        """Raise ValueError if an empty node would hide the newest backup of a lost cluster."""
        if any(table.has_keys for table in taken.values()):
            return
        newest = next((backup for backup in self._backups() if backup.has_keys), None)
        if newest is None:
            return
        ownership = Ownership(self._cluster, taken.values(), [newest])
        if not any(ownership.has_chain(newest, table) for table in newest.chains):
            raise ValueError(
                f"the node has no keys, and {self.storage} has the backup of another cluster: "
                "restore that backup first, or back up to another location"
            )

    def _merged(
        self, taken: dict[str, SavedTable], covered: set[str], is_complete: bool
    ) -> StoredBackup:
        """Return the backup with the new tables. Those that they replace stay, as ended ones."""
        base, ended_ms = self._base, now_ms()
        others = {name: table for name, table in base.tables.items() if name not in covered}
        tables = dict(sorted((taken if is_complete else others | taken).items()))
        listed = files_of(tables.values())
        ended = base.ended + [
            EndedTable(old, ended_ms) for old in base.tables.values() if old.file_name not in listed
        ]
        # A run that cannot begin a new backup rotates the chains of its tables instead.
        if keep := 1 if self._replaces else self._is_partial and self.policy.keep:
            ownership = Ownership(self._cluster, taken.values(), [base])
            own = [
                chain.table for chain in reversed(ended) if ownership.has_chain(base, chain.table)
            ]
            dropped: set[str] = set()
            for name, new in taken.items():
                older = (table for table in own if table.name == name)
                dropped |= files_of(backup_retention.expired(new, older, keep, self._has_files))
            deleted, kept_ms = covered - taken.keys(), self._kept_since_ms(taken, own, keep)
            dropped |= files_of(
                table for table in own if table.name in deleted and table.taken_ms < kept_ms
            )
            ended = [chain for chain in ended if chain.table.file_name not in dropped]
        return replace(base, tables=tables, ended=ended)

    def _kept_since_ms(
        self, taken: dict[str, SavedTable], ended: list[SavedTable], keep: int
    ) -> float:
        """Return when the oldest of *keep* backups would have begun, if runs could begin any."""
        begun_ms = {name: [table.first_ms] for name, table in taken.items() if table.has_keys}
        if self.policy.is_incremental:
            period_s = self.policy.full_every_s
            return now_ms() - keep * period_s * 1000 if period_s and begun_ms else 0
        for table in ended:  # newest first
            if table.has_keys and table.name in begun_ms:
                begun_ms[table.name].append(table.first_ms)
        return min(
            (times[keep - 1] for times in begun_ms.values() if len(times) >= keep), default=0
        )

    def _has_files(self, table: SavedTable) -> bool:
        """Return whether the files of a chain exist in the backup that the run adds to."""
        return files_of([table]) <= self._files.keys()

    def _is_whole(self, backup: StoredBackup) -> bool:
        """Return whether the files of a backup's current tables exist, and have their sizes."""
        names = files_of(backup.tables.values())
        found = self.storage.stat(backup.folder, names)
        if all(
            name in found and backup.sizes.get(name) in (None, found[name].size) for name in names
        ):
            return True
        self._listener.note(f"the backup {backup.name} is damaged, and does not count for --keep")
        return False

    def _with_sizes(self, backup: StoredBackup) -> StoredBackup:
        """Return the backup with the sizes and stamps of its new files."""
        names = backup.file_names
        new_names = names - self._base.file_names
        new = self.storage.stat(backup.folder, new_names)
        if missing := new_names - new.keys():
            name = in_folder(backup.folder, min(missing))
            raise ValueError(f"{self.storage}/{name} was deleted during the backup: run it again")
        sizes = {name: file.size for name, file in (self._files | new).items()} | self._base.sizes
        stamps = self._stamps | {name: manifest.stamp for name, manifest in new.items()}
        return replace(
            backup,
            sizes={name: sizes[name] for name in sorted(names & sizes.keys())},
            stamps={name: stamps[name] for name in sorted(names & stamps.keys())},
        )

    def _displaced_by(
        self, backup: StoredBackup, taken: dict[str, SavedTable]
    ) -> list[StoredBackup]:
        """Return the backups that are no longer needed."""
        keep, is_new = self.policy.keep, self._upload.manifest is None
        if not (keep or (self._replaces and is_new)):
            return []
        older = [
            other
            for other in self._backups()
            if other.name < backup.name or (is_new and not other.folder)
        ]
        ownership = Ownership(self._cluster, taken.values(), [backup, *older])
        own = list(filter(ownership.has_backup, older))
        if keep:
            if not self._cluster and len(own) < len(older):
                self._listener.note(f"{UNIDENTIFIED}: {len(older) - len(own)} are kept; see --list")
            if len(own) < keep:
                return []
            return backup_retention.expired(backup, own, keep, self._is_whole)
        if older and older[0].folder:  # the previous one is lost, and the others were to be kept
            return []
        found = backup_retention.replaced(backup, own)
        if older and older[0] not in found:
            verb = "is" if self._cluster and older[0].clusters else "may be"
            is_own = older[0] in own
            reason = "the new one has no keys" if is_own else f"it {verb} from another cluster"
            self._listener.note(f"the previous backup is kept, since {reason}: see --list")
        return found

    def _delete_displaced(self) -> None:
        for folder in sorted(self._displaced):
            location = location_of(self.storage, folder)
            try:
                if self.storage.remove(folder):
                    self.deleted.append(location)
                else:
                    self._listener.note(f"{location} is kept, since another run may be using it")
            except (OSError, ValueError) as error:
                self._listener.note(f"the backup is complete, but the cleanup is not: {error}")
