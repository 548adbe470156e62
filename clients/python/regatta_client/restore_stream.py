"""Builds the messages that upload a table's backup, up to a restore point.

The client ends the stream at that point, so a node of any version restores exactly that much.
"""

from collections.abc import Iterator
from dataclasses import asdict
from itertools import chain

from regatta_client.backup_files import Folder, ReadableFile, chunks, md5, name_of, size_of
from regatta_client.frames import frame_of, place_of, records_size
from regatta_client.listener import BackupListener
from regatta_client.pb.maintenance_pb2 import RestoreInfo, RestoreMessage
from regatta_client.pb.replication_pb2 import SnapshotChunk
from regatta_client.records import blocks_in
from regatta_client.restore_points import RestorePoint


def id_of(point: RestorePoint) -> bytes:
    """Return the ID by which nodes recognize a stream when a restore resumes."""
    text = "".join(file.md5 for file in point.files)
    if point.cut is not None:
        text += f" up to {point.cut}"
    digest: bytes = md5(text.encode()).digest()
    return digest


def messages(
    directory: Folder, name: str, point: RestorePoint, position: int, listener: BackupListener
) -> Iterator[RestoreMessage]:
    """Yield the messages that resume the restore of table *name* at *position* in the records."""
    files = [directory / file.file_name for file in point.files]
    number, begin, reached = place_of(files, position)
    info = RestoreInfo(
        table=name_of(name),
        id=id_of(point),
        key_count=point.key_count,
        position=reached,
        taken_ms=point.time_ms,
        revision_lead=point.revision_lead,
        options=asdict(point.options),
        highest_revision=point.highest_revision,
        highest_ms=point.highest_ms,
    )
    sizes = list(map(size_of, files))
    last_frames: list[bytes] = []
    if point.cut is not None:
        info.end = sum(map(records_size, files[:-1])) + point.cut
        sizes[-1], last_frames = cut_file(files[-1], point.cut)
    yield RestoreMessage(info=info)
    sent, total = sum(sizes[:number]) + begin, sum(sizes) + sum(map(len, last_frames))
    parts = (
        chunks(files[at], begin if at == number else 0, sizes[at])
        for at in range(number, len(files))
    )
    for chunk in chain(*parts, last_frames):
        yield RestoreMessage(chunk=SnapshotChunk(data=chunk, len=len(chunk)))
        sent += len(chunk)
        listener.progress(name, sent, total)


def cut_file(path: ReadableFile, cut: int) -> tuple[int, list[bytes]]:
    """Return the size of the whole frames before the offset *cut*, and frames with the rest."""
    _, begin, reached = place_of([path], cut)
    rest = next(blocks_in(path, begin))[: cut - reached]
    return begin, [frame_of(rest)] if rest else []
