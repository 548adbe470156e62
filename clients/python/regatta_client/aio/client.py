"""The client object: connection settings, and all operations that are not about one table."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Literal, Self

from regatta_client import credentials, features, pb
from regatta_client.aio.change_list import STATUS
from regatta_client.aio.holders import new_holders
from regatta_client.aio.lock import AsyncElection, AsyncLock
from regatta_client.aio.membership import AsyncMembership
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.aio.session import AsyncSession
from regatta_client.aio.table import AsyncTable
from regatta_client.aio.tables import AsyncTables
from regatta_client.arguments import Text, check_seconds, to_bytes, wrong_type
from regatta_client.cluster import (
    Adoption,
    DivergedTable,
    HeldCount,
    Member,
    ReplicationStatus,
    Status,
    Switchover,
    to_diverged_table,
    to_member,
    to_replication,
    to_status,
)
from regatta_client.history import HistoryStatus, Undeleted, to_history_status
from regatta_client.revisions import Revisions
from regatta_client.settings import Settings, parse_addresses

if TYPE_CHECKING:
    from datetime import datetime

    from regatta_client.backup_reader import BackupReader
    from regatta_client.backup_writer import BackupWriter
    from regatta_client.listener import BackupListener, CopiedTable

hash_timeout_s = 60.0
ttl_s = 15.0  # the default for locks, elections and sessions


class AsyncClient:
    """A client for one node, or for several nodes that are used round-robin."""

    def __init__(
        self,
        address: str | Sequence[str] = "https://localhost:8443",
        *,
        ca: str | Path | None = None,
        cert: str | Path | None = None,
        key: str | Path | None = None,
        token: str | None = None,
        timeout_s: float = 5.0,
        linearizable: bool = True,
        read_your_writes: bool = False,
        compression: Literal["gzip"] | None = None,
        insecure: bool = False,
    ) -> None:
        """Store the settings. The first request opens a connection.

        Addresses are URLs with https, http, unix or unixs; host:port implies https. Several are a
        list, or one string with commas.

        *ca* is a PEM file with the CA certificate used to verify the nodes; by default the system's
        CAs are trusted. *cert* and *key* are the client's certificate and private key. Reads that
        are not *linearizable* may be a few milliseconds stale; with *read_your_writes* they include
        this client's own writes.

        With *insecure*, any certificate that has not expired is accepted. Use it only for testing.

        Raises ValueError for invalid arguments, and OSError if a file cannot be read.
        """
        if (cert is None) != (key is None):
            raise ValueError("`cert` and `key` must be used together")
        check_seconds("timeout_s", timeout_s)
        if token is not None and not isinstance(token, str):
            raise wrong_type("token", "text", token)
        if token and not is_sendable(token):
            remedy = ": remove the newline with token.strip()" if is_sendable(token.strip()) else ""
            raise ValueError(f"`token` must contain only printable ASCII characters{remedy}")
        has_certificate = ca is not None or cert is not None
        self._settings = Settings(
            parse_addresses(address, has_token=bool(token), has_certificate=has_certificate),
            ca=credentials.read(ca, "ca", credentials.CERTIFICATE),
            cert=credentials.read(cert, "cert", credentials.CERTIFICATE),
            key=credentials.read(key, "key", credentials.KEY),
            token=token,
            timeout_s=timeout_s,
            linearizable=linearizable,
            read_your_writes=read_your_writes,
            compression=compression,
            insecure=insecure,
        )
        self._nodes = AsyncNodes(self._settings)
        self._revisions = Revisions()
        self._holders = new_holders()
        self.tables = AsyncTables(self._nodes)
        self.membership = AsyncMembership(self._nodes)

    def table(self, name: Text) -> AsyncTable:
        """Return a handle for a table, which need not exist yet."""
        return AsyncTable(self._nodes, self._settings, to_bytes(name, "name"), self._revisions)

    def session(self, ttl_s: float = ttl_s) -> AsyncSession:
        """Return a session, which keeps keys alive as long as this program runs."""
        return AsyncSession(ttl_s, self._holders)

    def lock(
        self, name: Text, *, table: Text = "locks", ttl_s: float = ttl_s, value: Text | None = None
    ) -> AsyncLock:
        """Return a lock: `async with client.lock("name") as lock:` waits until it is held.

        The lock is a key in *table* whose *value* identifies the holder, by default with the host
        and process ID. If the program fails, others can acquire the lock after *ttl_s* seconds.
        """
        return AsyncLock(self.table(table), name, value, ttl_s, self._holders)

    def election(self, name: Text, *, table: Text = "locks", ttl_s: float = ttl_s) -> AsyncElection:
        """Return an election. *table* and *ttl_s* have the same meaning as in lock()."""
        return AsyncElection(self.table(table), name, ttl_s, self._holders)

    async def status(self) -> Status:
        """Return the status of one node and of its tables."""
        response = await self._nodes.call(
            "/regatta.v1.Cluster/Status", pb.StatusRequest(), pb.StatusResponse, is_read=True
        )
        return to_status(response)

    async def members(self) -> list[Member]:
        """Return all nodes of the cluster."""
        response = await self._nodes.call(
            "/regatta.v1.Cluster/MemberList",
            pb.MemberListRequest(),
            pb.MemberListResponse,
            is_read=True,
        )
        return [to_member(member) for member in response.members]

    async def replication(self) -> ReplicationStatus:
        """Return a node's replication status: its leader cluster, its lag and its followers."""
        response = await self._nodes.call(
            "/regatta.v1.Replication/Status",
            pb.ReplicationStatusRequest(),
            pb.ReplicationStatusResponse,
            is_read=True,
        )
        return to_replication(response)

    async def history_status(self) -> HistoryStatus:
        """Return the history on one node: that of each table, also of deleted ones."""
        response = await self._nodes.call(
            *(STATUS, pb.HistoryStatusRequest(), pb.HistoryStatusResponse),
            is_read=True,
            feature=features.HISTORY,
        )
        return to_history_status(response)

    async def undelete_table(self, name: Text, *, timeout_s: float = math.inf) -> Undeleted:
        """Create a deleted table again, with the keys that it had.

        Raises NotFound if its history is gone, and FailedPrecondition if the name is in use again.
        """
        table = to_bytes(name, "name")
        known = self._revisions.newest(table)
        response = await self._nodes.call(
            "/regatta.v1.Tables/Undelete",
            pb.UndeleteTableRequest(name=table.decode()),
            pb.UndeleteTableResponse,
            feature=features.HISTORY,
            timeout_s=timeout_s,
        )
        self._revisions.note(table, response.revision, known)
        return Undeleted(response.revision, response.key_count)

    async def hold(self, *tables: Text) -> HeldCount:
        """Pause replication of tables in a follower cluster, by default all; return the count."""
        response = await self._hold("Hold", pb.HoldRequest(tables=to_names(tables)))
        count = HeldCount(response.table_count)
        count.ttl_tables = tuple(response.ttl_tables)
        return count

    async def release(self, *tables: Text, net: bool = False) -> int:
        """Resume replication of held tables, by default all; return how many were held.

        With *net*, each table goes to the leader cluster's current contents in one step, instead of
        receiving every change.
        """
        request = pb.HoldRequest(tables=to_names(tables), release=True)
        return (await self._hold("ReleaseNet" if net else "Hold", request)).table_count

    async def switchover(self, *addresses: str) -> Switchover:
        """Move the writes to this follower cluster, and make its leader cluster follow it.

        The leader connects to *addresses*, by default those that this cluster's nodes advertise.
        After an interruption, the same call completes the switchover.
        """
        response = await self._nodes.call(
            "/regatta.v1.Maintenance/Switchover",
            pb.SwitchoverRequest(addresses=addresses),
            pb.SwitchoverResponse,
            feature=features.SWITCHOVERS,
            timeout_s=hash_timeout_s,
        )
        return Switchover(response.former_leader, response.table_count, response.paused_ms / 1000)

    async def divergence(self, *tables: Text) -> list[DivergedTable]:
        """Return those of the tables, by default all, with writes that the leader cluster lacks."""
        response = await self._nodes.call(
            "/regatta.v1.Maintenance/Divergence",
            pb.DivergenceRequest(tables=to_names(tables)),
            pb.DivergenceResponse,
            is_read=True,
            feature=features.SWITCHOVERS,
            timeout_s=hash_timeout_s,
        )
        return list(map(to_diverged_table, response.tables))

    async def rewind(self, table: Text, *tables: Text) -> None:
        """Begin to discard the writes of tables that the leader cluster lacks. Save them first.

        A table is rewound once replication() no longer reports that it has diverged.
        """
        await self._nodes.call(
            "/regatta.v1.Maintenance/Rewind",
            pb.RewindRequest(tables=to_names((table, *tables))),
            pb.RewindResponse,
            is_read=True,  # idempotent
            feature=features.SWITCHOVERS,
            timeout_s=hash_timeout_s,
        )

    async def adopt(self, leader_id: bytes = b"", *, dry_run: bool = False) -> Adoption:
        """Follow a leader cluster that was rebuilt, and begin to replace all followed tables.

        A dry run returns the tables, so that they can be saved, and the *leader_id* to insist on.
        A table is replaced once replication() no longer reports that it has diverged.
        """
        response = await self._nodes.call(
            "/regatta.v1.Maintenance/Adopt",
            pb.AdoptRequest(leader_id=leader_id, dry_run=dry_run),
            pb.AdoptResponse,
            is_read=dry_run,
            feature=features.ADOPTION,
            timeout_s=hash_timeout_s,
        )
        tables = list(map(to_diverged_table, response.tables))
        return Adoption(response.leader_id, response.leader_address, tables)

    async def promote(self, *, force: bool = False) -> dict[str, int]:
        """Make a follower cluster accept writes; return each table's last replicated revision.

        Without *force*, raises FailedPrecondition while the leader cluster is reachable.
        """
        response = await self._nodes.call(
            "/regatta.v1.Maintenance/Promote",
            pb.PromoteRequest(force=force),
            pb.PromoteResponse,
            timeout_s=hash_timeout_s,
        )
        return {table.name: table.revision for table in response.tables}

    async def _hold(self, method: str, request: pb.HoldRequest) -> pb.HoldResponse:
        return await self._nodes.call(
            f"/regatta.v1.Maintenance/{method}",
            request,
            pb.HoldResponse,
            is_read=True,  # idempotent
            feature=features.SWITCHOVERS if method == "ReleaseNet" else None,
            timeout_s=hash_timeout_s,
        )

    async def hash(self, table: Text = b"", *, timeout_s: float = hash_timeout_s) -> int:
        """Return a hash of one table or of all. Nodes with the same data return the same hash."""
        response = await self._nodes.call(
            "/regatta.v1.Maintenance/Hash",
            pb.HashRequest(table=to_bytes(table, "table")),
            pb.HashResponse,
            is_read=True,
            timeout_s=timeout_s,
        )
        return response.hash

    async def backup(
        self,
        directory: str | Path | BackupWriter,
        *,
        tables: Iterable[str] | None = None,
        incremental: bool = False,
        rewrite: Callable[[Path], object] | None = None,
        listener: BackupListener | None = None,
        watcher: BackupListener | None = None,
    ) -> list[CopiedTable]:
        """Back up tables, by default all, to a directory. Each table is a consistent snapshot.

        The cluster's previous backup is replaced once all tables are written; if *tables* is given,
        its other tables are kept. If *incremental*, the changes since that backup are added, and
        nothing is removed. *rewrite* is called with each new file before the file joins the backup,
        and may modify it. `regatta restore` can read the backup, too. *watcher* is the old name of
        *listener*.

        Raises ValueError if the directory cannot take the backup, and OSError if a file cannot be
        written.
        """
        from regatta_client.aio.backup import AsyncBackup  # few programs need it
        from regatta_client.backup_locations import writer_at
        from regatta_client.listener import BackupListener

        listener = listener or watcher or BackupListener()
        writer = writer_at(directory, rewrite, listener, is_incremental=incremental)
        return await AsyncBackup(self._nodes, writer, listener).run(tables)

    async def restore(
        self,
        directory: str | Path | BackupReader,
        *,
        tables: Iterable[str] | None = None,
        to: int | datetime | None = None,
        as_name: str | None = None,
        listener: BackupListener | None = None,
        watcher: BackupListener | None = None,
    ) -> list[CopiedTable]:
        """Restore tables, by default all, from a backup. Each table is replaced atomically.

        *to* stops inside an incremental backup, at a revision of one table or at a time. *as_name*
        restores one table under another name.

        If no node is reachable, the restore is retried for a minute. After an interruption, the
        same call resumes where it stopped. *watcher* is the old name of *listener*.

        Raises LookupError if the backup has no such table, OSError if a file cannot be read, and
        ValueError if a file is damaged or the backup does not cover *to*, in each case before the
        table is changed.
        """
        from regatta_client.aio.restore import AsyncRestore
        from regatta_client.backup_locations import reader_at
        from regatta_client.listener import BackupListener

        listener = listener or watcher or BackupListener()
        restore = AsyncRestore(self._nodes, reader_at(directory, listener), listener)
        return await restore.run(await restore.plan(tables, to, as_name), to)

    async def give_up_restore(
        self,
        directory: str | Path | BackupReader,
        *,
        tables: Iterable[str] | None = None,
        as_name: str | None = None,
    ) -> list[str]:
        """Abandon unfinished restores of a backup's tables to free disk space; return the names.

        Raises the same errors as restore().
        """
        from regatta_client.aio.restore import give_up, restored_names
        from regatta_client.backup_locations import reader_at

        names = restored_names(reader_at(directory).names(tables, None), as_name)
        for name in names:
            await give_up(self._nodes, name)
        return names

    async def close(self) -> None:
        """Close all connections, and end the renewals and waits of locks and sessions.

        Their keys are left to expire, since another thread may still be using what a lock protects.
        """
        await self._close(is_interrupted=False)

    async def _close(self, *, is_interrupted: bool) -> None:
        try:
            await self._holders.reset().close(is_interrupted=is_interrupted)
        finally:
            await self._nodes.close(is_interrupted=is_interrupted)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self._close(is_interrupted=isinstance(error, KeyboardInterrupt))


def to_names(tables: Iterable[Text]) -> list[bytes]:
    """Convert the names of tables."""
    return [to_bytes(table, "table") for table in tables]


def is_sendable(token: str) -> bool:
    """Return whether a token is valid in an HTTP header."""
    return token.isascii() and token.isprintable()
