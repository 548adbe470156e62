"""Opens the location that a method of the client is given. Commands pass one that is open."""

from pathlib import Path

from regatta_client.backup_directory import DirectoryStorage, Rewrite
from regatta_client.backup_reader import BackupReader
from regatta_client.backup_writer import BackupPolicy, BackupWriter
from regatta_client.listener import BackupListener
from regatta_client.snapshot_file import SnapshotStorage, is_snapshot


def writer_at(
    place: str | Path | BackupWriter,
    rewrite: Rewrite | None,
    listener: BackupListener,
    *,
    is_incremental: bool,
) -> BackupWriter:
    """Return the writer for a directory, or *place* itself if it is one already."""
    if isinstance(place, BackupWriter):
        return place
    storage = DirectoryStorage(Path(place), rewrite)
    return BackupWriter(storage, BackupPolicy(is_incremental), listener)


def reader_at(
    place: str | Path | BackupReader, listener: BackupListener | None = None
) -> BackupReader:
    """Return the reader for a directory or a snapshot, or *place* itself if it is one already."""
    if isinstance(place, BackupReader):
        return place
    storage = SnapshotStorage(Path(place)) if is_snapshot(place) else DirectoryStorage(Path(place))
    return BackupReader(storage, listener or BackupListener(), skips_later=False)
