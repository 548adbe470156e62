"""Serves Maintenance/Snapshot: a backup of the table, as one file."""

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing

from regatta.base.errors import FailedPrecondition, PermissionDenied, Unauthenticated
from regatta.base.threads import in_background
from regatta.etcd import errors
from regatta.etcd.callers import Caller, token_of
from regatta.etcd.key_space import KeySpace
from regatta.etcd.pb.rpc_pb2 import SnapshotResponse
from regatta.pb.maintenance_pb2 import BackupRequest, PrepareBackupRequest
from regatta.pb.replication_pb2 import SnapshotChunk
from regatta.server.api.call_context import Context
from regatta.server.api.service import Method

SERVICE = b"/maintenance.v1.Maintenance/"
NO_BACKUPS = "this node takes no backups: start it without --maintenance.enabled=false"
NEEDS_TOKEN = (
    "backups need the token in --maintenance.token: run `regatta backup`, or log in as a subject "
    "of the ACL file that has this token"
)


async def snapshot_of(
    space: KeySpace, api: Mapping[bytes, Method], caller: Caller, version: str
) -> AsyncGenerator[SnapshotResponse]:
    """Yield a snapshot. It calls the methods of the *api* port, whose checks and limits apply."""
    # Imported here, since the client's package is slow to load.
    from regatta_client.backup_files import SavedOptions, SavedTable, shown
    from regatta_client.snapshot_file import HEAD, SnapshotEncoder

    if SERVICE + b"Backup" not in api:
        raise FailedPrecondition(NO_BACKUPS)
    await space.open()
    token = token_of(caller.context)
    headers = [(b"authorization", b"Bearer " + token)] if token else []
    context = Context(headers, caller.context.peer, None, caller.client)
    encoder, last, head = SnapshotEncoder(), SnapshotChunk(), HEAD
    try:
        prepared = await api[SERVICE + b"PrepareBackup"].handler(PrepareBackupRequest(), context)
        request = BackupRequest(table=space.name, cluster=prepared.cluster)
        async with aclosing(api[SERVICE + b"Backup"].handler(request, context)) as chunks:
            async for last in chunks:
                await in_background(encoder.add, last.data)
                yield SnapshotResponse(blob=head + last.data, version=version)
                head = b""
    except PermissionDenied:
        raise PermissionDenied(errors.PERMISSION_DENIED) from None
    except Unauthenticated:
        raise PermissionDenied(NEEDS_TOKEN) from None
    options = last.options
    table = SavedTable(
        name=shown(space.name),
        file_name="",
        md5="",
        index=last.index,
        incarnation=last.incarnation.hex(),
        key_count=last.key_count,
        taken_ms=last.taken_ms,
        is_followed=last.is_followed,
        cluster=prepared.cluster.hex(),
        options=SavedOptions(options.history_retention_ms, options.quota_bytes, options.quota_keys),
        highest_revision=last.highest_revision,
    )
    yield SnapshotResponse(blob=encoder.tail(table, last.revision), version=version)
