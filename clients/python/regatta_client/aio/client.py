"""The client: where the nodes are, and everything that is not about one table."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Literal, Self

from regatta_client import credentials, pb
from regatta_client.aio.holders import new_holders
from regatta_client.aio.lock import AsyncElection, AsyncLock
from regatta_client.aio.membership import AsyncMembership
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.aio.session import AsyncSession
from regatta_client.aio.table import AsyncTable
from regatta_client.aio.tables import AsyncTables
from regatta_client.arguments import Text, check_seconds, to_bytes, wrong_type
from regatta_client.cluster import (
    Member,
    ReplicationStatus,
    Status,
    to_member,
    to_replication,
    to_status,
)
from regatta_client.revisions import Revisions
from regatta_client.settings import Settings, parse_addresses

if TYPE_CHECKING:
    from regatta_client.listener import BackupListener, CopiedTable

hash_timeout_s = 60.0
ttl_s = 15.0  # of what a program holds


class AsyncClient:
    """A client of one node or of several, which are asked by turns."""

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
        """Take note of the nodes; the first call connects.

        Addresses are URLs with https, http, unix or unixs; host:port stands for https. *ca* is a
        PEM file with the authority that has signed the nodes' certificates; without it, those are
        trusted that the system trusts. *cert* and *key* are those of the client. Reads that are not
        *linearizable* may be some milliseconds behind; with *read_your_writes* they have what this
        client has written.

        With *insecure*, whatever certificate a node shows is fine unless it has expired: that is
        for trying things out.

        Raises ValueError for what can't be, and OSError if a file can't be read.
        """
        if (cert is None) != (key is None):
            raise ValueError("`cert` and `key` go together")
        check_seconds("timeout_s", timeout_s)
        if token is not None and not isinstance(token, str):
            raise wrong_type("token", "text", token)
        if token and not is_sendable(token):
            remedy = ": token.strip() takes the line end off" if is_sendable(token.strip()) else ""
            raise ValueError(f"`token` has more than letters, digits and signs of ASCII{remedy}")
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
        """Return a table, which need not be there yet."""
        return AsyncTable(self._nodes, self._settings, to_bytes(name, "name"), self._revisions)

    def session(self, ttl_s: float = ttl_s) -> AsyncSession:
        """Return a session, which keeps pairs alive as long as this program runs."""
        return AsyncSession(ttl_s, self._holders)

    def lock(
        self, name: Text, *, table: Text = "locks", ttl_s: float = ttl_s, value: Text | None = None
    ) -> AsyncLock:
        """Return a lock: `async with client.lock("name") as lock:` waits until it is held.

        It is a key of *table* with a *value* that shows who holds it, by default the host and the
        process ID. If the program fails, others can acquire it after *ttl_s* seconds.
        """
        return AsyncLock(self.table(table), name, value, ttl_s, self._holders)

    def election(self, name: Text, *, table: Text = "locks", ttl_s: float = ttl_s) -> AsyncElection:
        """Return an election, for which *table* and *ttl_s* are as those of a lock."""
        return AsyncElection(self.table(table), name, ttl_s, self._holders)

    async def status(self) -> Status:
        """Return how a node is, and every table there."""
        answer = await self._nodes.call(
            "/regatta.v1.Cluster/Status", pb.StatusRequest(), pb.StatusResponse, is_read=True
        )
        return to_status(answer)

    async def members(self) -> list[Member]:
        """Return all nodes of the cluster."""
        answer = await self._nodes.call(
            "/regatta.v1.Cluster/MemberList",
            pb.MemberListRequest(),
            pb.MemberListResponse,
            is_read=True,
        )
        return [to_member(member) for member in answer.members]

    async def replication(self) -> ReplicationStatus:
        """Return whom a node follows, how far behind it is, and who follows it."""
        answer = await self._nodes.call(
            "/regatta.v1.Replication/Status",
            pb.ReplicationStatusRequest(),
            pb.ReplicationStatusResponse,
            is_read=True,
        )
        return to_replication(answer)

    async def hold(self, *tables: Text) -> int:
        """Keep tables of a follower as they are, all without names; return how many."""
        return await self._hold(tables, release=False)

    async def release(self, *tables: Text) -> int:
        """Let held tables follow their leader again, all without names; return how many."""
        return await self._hold(tables, release=True)

    async def promote(self, *, force: bool = False) -> dict[str, int]:
        """Have a follower take the writes; return the last revision that each table has followed.

        Without *force* it raises FailedPrecondition while the leader answers.
        """
        answer = await self._nodes.call(
            "/regatta.v1.Maintenance/Promote",
            pb.PromoteRequest(force=force),
            pb.PromoteResponse,
            timeout_s=hash_timeout_s,
        )
        return {table.name: table.revision for table in answer.tables}

    async def _hold(self, tables: tuple[Text, ...], *, release: bool) -> int:
        request = pb.HoldRequest(tables=[to_bytes(one, "table") for one in tables], release=release)
        answer = await self._nodes.call(
            "/regatta.v1.Maintenance/Hold",
            request,
            pb.HoldResponse,
            is_read=True,  # it can be repeated
            timeout_s=hash_timeout_s,
        )
        return answer.table_count

    async def hash(self, table: Text = b"", *, timeout_s: float = hash_timeout_s) -> int:
        """Return a hash of a table, or of all; nodes with the same pairs have the same."""
        answer = await self._nodes.call(
            "/regatta.v1.Maintenance/Hash",
            pb.HashRequest(table=to_bytes(table, "table")),
            pb.HashResponse,
            is_read=True,
            timeout_s=timeout_s,
        )
        return answer.hash

    async def backup(
        self,
        directory: str | Path,
        *,
        tables: Iterable[str] | None = None,
        incremental: bool = False,
        rewrite: Callable[[Path], None] | None = None,
        listener: BackupListener | None = None,
        watcher: BackupListener | None = None,
    ) -> list[CopiedTable]:
        """Write tables to a directory, or all of them, each as it is at one moment.

        They take the place of the backup that is there once all are written; if some are named, it
        keeps the others. If *incremental*, only what has changed since is added to it. *rewrite* is
        given each new file before it belongs to the backup, and may change it. `regatta restore`
        puts the tables back, too. *watcher* is the old name of *listener*.

        Raises ValueError if there is no backup to add to, and OSError if a file can't be written.
        """
        from regatta_client.aio.backup import AsyncBackup  # few programs need it
        from regatta_client.listener import BackupListener

        backup = AsyncBackup(self._nodes, Path(directory), listener or watcher or BackupListener())
        backup.is_incremental, backup.rewrite = incremental, rewrite
        return await backup.run(tables)

    async def restore(
        self,
        directory: str | Path,
        *,
        tables: Iterable[str] | None = None,
        listener: BackupListener | None = None,
        watcher: BackupListener | None = None,
    ) -> list[CopiedTable]:
        """Put tables back as a backup has them, or all of them; each changes in one moment.

        Where no node can be reached, it is tried again for a minute. After an interruption the same
        call goes on where it was. *watcher* is the old name of *listener*.

        Raises LookupError if the backup has no such table, OSError if a file can't be read, and
        ValueError if one is damaged, before it changes anything of the table.
        """
        from regatta_client.aio.restore import AsyncRestore
        from regatta_client.backup_files import chosen_tables
        from regatta_client.listener import BackupListener

        chosen = chosen_tables(Path(directory), tables)
        restore = AsyncRestore(
            self._nodes, Path(directory), listener or watcher or BackupListener()
        )
        return [await restore.run(table) for table in chosen]

    async def give_up_restore(
        self, directory: str | Path, *, tables: Iterable[str] | None = None
    ) -> list[str]:
        """Free what unfinished restores of a backup's tables take on the disks; return their names.

        Raises what restore() does.
        """
        from regatta_client.aio.restore import give_up
        from regatta_client.backup_files import chosen_tables

        names = [table.name for table in chosen_tables(Path(directory), tables)]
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


def is_sendable(token: str) -> bool:
    """Tell whether a token may stand in a header."""
    return token.isascii() and token.isprintable()
