"""Creates, lists and deletes tables."""

from __future__ import annotations

import builtins
import math

from regatta_client import features, pb
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.cluster import Quota, Refilled, TableInfo, TableSize, to_quota


class AsyncTables:
    """All tables of a cluster, by name."""

    def __init__(self, nodes: AsyncNodes) -> None:
        self._nodes = nodes

    async def create(self, name: str | bytes) -> str:
        """Create an empty table, and return its ID. Raises InvalidArgument if it exists."""
        response = await self._nodes.call(
            "/regatta.v1.Tables/Create",
            pb.CreateTableRequest(name=to_text(name)),
            pb.CreateTableResponse,
        )
        return response.id

    async def delete(self, name: str | bytes) -> bool:
        """Delete a table with all its keys. Raises InvalidArgument if it does not exist.

        Return whether it was only a follower cluster's copy.
        """
        response = await self._nodes.call(
            "/regatta.v1.Tables/Delete",
            pb.DeleteTableRequest(name=to_text(name)),
            pb.DeleteTableResponse,
        )
        return response.was_copy

    async def raise_revision(self, name: str | bytes, above: int) -> int:
        """Make a table's revisions continue above a number, and return its revision."""
        response = await self._nodes.call(
            "/regatta.v1.Tables/RaiseRevision",
            pb.RaiseRevisionRequest(name=to_text(name), above=above),
            pb.RaiseRevisionResponse,
        )
        return response.revision

    async def set_quota(
        self, name: str | bytes, *, max_bytes: int | None = None, max_keys: int | None = None
    ) -> Quota:
        """Limit a table's size or its number of keys. 0 removes a limit, and None keeps it."""
        for argument, limit in ("max_bytes", max_bytes), ("max_keys", max_keys):
            if limit is not None and limit < 0:
                raise ValueError(f"{argument}: must not be negative")
        request = pb.SetQuotaRequest(name=to_text(name), max_bytes=max_bytes, max_keys=max_keys)
        response = await self._nodes.call(
            "/regatta.v1.Tables/SetQuota", request, pb.SetQuotaResponse, feature=features.QUOTAS
        )
        return to_quota(response.quota)

    async def quotas(self, name: str | bytes = "") -> builtins.list[Quota]:
        """Return the quota of one table, or those of all tables that have one."""
        response = await self._nodes.call(
            *("/regatta.v1.Tables/Quotas", pb.QuotasRequest(name=to_text(name)), pb.QuotasResponse),
            is_read=True,
            feature=features.QUOTAS,
        )
        return [to_quota(quota) for quota in response.quotas]

    async def refill(
        self, name: str | bytes, *, force: bool = False, timeout_s: float = math.inf
    ) -> Refilled:
        """Read a table's Kafka topic again with the node's settings, and then replace the table.

        Keys that the topic no longer has are lost. Without *force*, it raises FailedPrecondition
        if records are skipped, and most keys are lost. The refill continues after a timeout.
        """
        response = await self._nodes.call(
            "/regatta.v1.Tables/Refill",
            pb.RefillTableRequest(name=to_text(name), force=force),
            pb.RefillTableResponse,
            feature=features.REFILLS,
            timeout_s=timeout_s,
        )
        return Refilled(response.previous_key_count, response.key_count, response.skipped_count)

    async def sizes(self) -> dict[str, TableSize]:
        """Return the sizes of the tables that the caller may read completely, by name.

        The result is empty if the node is older than version 0.9.
        """
        request = pb.ListTablesRequest(with_sizes=True)
        response = await self._nodes.call(
            "/regatta.v1.Tables/List", request, pb.ListTablesResponse, is_read=True
        )
        return {
            table.name: TableSize(
                table.size.keys, table.size.logical_bytes, table.size.stored_bytes
            )
            for table in response.tables
            if table.HasField("size")
        }

    async def list(self, *, hidden: bool = False) -> list[TableInfo]:
        """Return all tables that the caller may see, sorted by name.

        With *hidden*, return the new tables that are still being filled instead.
        """
        request = pb.ListTablesRequest(with_hidden=hidden)
        response = await self._nodes.call(
            "/regatta.v1.Tables/List", request, pb.ListTablesResponse, is_read=True
        )
        tables = response.hidden if hidden else response.tables
        return [TableInfo(table.name, table.id) for table in tables]


def to_text(name: str | bytes) -> str:
    """Return a name as text. The `name` of a table's handle is bytes."""
    return name.decode() if isinstance(name, bytes) else name
