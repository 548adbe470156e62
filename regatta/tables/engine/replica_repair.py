"""Replaces this node's replica of a table if it differs from that of a majority of the voters.

The node's own comparisons decide, before and after the snapshot transfer. It may lead the table
throughout: the leader only orders the entries, and any replica can send a snapshot.
"""

import asyncio
import logging

from regatta.base import limits
from regatta.base.errors import (
    DataLoss,
    FailedPrecondition,
    Outcome,
    Reason,
    RegattaError,
    Unavailable,
    table_not_found,
)
from regatta.base.printable import client_name, table_name
from regatta.base.waiting import poll_until
from regatta.cluster.replica.replica import Replica
from regatta.pb.peer_pb2 import RepairState
from regatta.storage import ReadSnapshot
from regatta.storage._env import Environment
from regatta.tables.consistency.agreement import Agreement, find_agreement
from regatta.tables.consistency.comparer import Comparer, nodes, repair_advice
from regatta.tables.engine.local_tables import Tables
from regatta.tables.snapshots import Fetcher

log = logging.getLogger("regatta.copies")

transfer_poll_s = 0.1
RETRY = "start any nodes that are down (see `regatta status --all`), and repeat the repair"


class Repairer:
    """Repairs this node's replicas. Each error has the outcome of the whole repair."""

    def __init__(
        self, data: Environment, tables: Tables, comparer: Comparer, fetcher: Fetcher, node: int
    ) -> None:
        self._data, self._tables, self._node = data, tables, node
        self._comparer, self._fetcher = comparer, fetcher

    async def repair(self, name: bytes, client: str) -> RepairState.Result:
        """Repair the replica of a table, unless it is healthy. *client* is logged."""
        log.info("%s requested a repair of table %s", client_name(client), table_name(name))
        await self._tables.look_up(name, limits.read_timeout_s)
        replica = self._tables.intact.get(name) or self._tables.damaged.get(name)
        if replica is None:
            raise table_not_found()
        await self._wait_for_transfer(replica, name)
        before = await self._compare(replica, name)
        others = sorted(before.equal - {self._node})
        self._fetcher.discard_unfinished(replica)
        if not self._needs_snapshot(before, name):
            return RepairState.Result(equal_to=others)
        await self._fetch(replica, name, others)
        after = await find_agreement(self._comparer, replica)
        self._verify(after, name)
        log.info("repaired table %s; its history on this node starts over", table_name(name))
        return RepairState.Result(is_replaced=True, equal_to=sorted(after.equal - {self._node}))

    async def _compare(self, replica: Replica, name: bytes) -> Agreement:
        self._check_running(replica, name)
        agreement = await find_agreement(self._comparer, replica)
        self._check_running(replica, name)
        return agreement

    def _check_running(self, replica: Replica, name: bytes) -> None:
        """Raise an error if the replica applies no entries, and so could install no snapshot."""
        if replica.is_deleted:
            raise table_not_found()
        if replica.failure:
            raise FailedPrecondition(
                f"node {self._node} cannot repair table {table_name(name)} ({replica.failure}): "
                "restart the node and repeat the repair, or replace the node if it does not start",
                reason=Reason.REPLICA_FAILED,
            )

    def _check_not_restoring(self, replica: Replica, name: bytes) -> None:
        """Raise an error during a restore: the sources would wait for it, and then cancel it."""
        with ReadSnapshot(self._data) as snapshot:
            if snapshot.restoring(replica.id) is None:
                return
        raise FailedPrecondition(
            f"table {table_name(name)} is being restored or copied, so nothing was changed: repeat "
            "the repair when that has ended, or after `regatta restore --give-up`",
            reason=Reason.OPERATION_IN_PROGRESS,
        )

    def _needs_snapshot(self, found: Agreement, name: bytes) -> bool:
        """Return whether the replica is wrong. Raises an error unless it is clear what is right."""
        node, table = self._node, table_name(name)
        if not found.equal:
            raise no_majority(found, name)
        if node in found.differing:
            return True
        if node not in found.equal:
            raise Unavailable(
                f"node {node} could not read table {table} in time, so nothing was changed: repeat "
                "the repair when the node is less busy",
                outcome=Outcome.NOT_APPLIED,
            )
        if found.differing:
            other = min(found.differing)
            raise FailedPrecondition(
                f"node {node} agrees with the majority on table {table}, so nothing was changed, "
                f"but node {other} differs: {repair_advice(other, name)}",
                reason=Reason.OTHER_REPLICA_DIFFERS,
                metadata={"node": str(other)},
            )
        return False

    async def _wait_for_transfer(self, replica: Replica, name: bytes) -> None:
        """Wait for a transfer that is not a repair, such as that of a damaged table."""
        most_bytes = -1

        def has_advanced() -> bool:
            progress = self._fetcher.progress_of(replica)
            return progress is None or progress.transferred_bytes > most_bytes

        while progress := self._fetcher.progress_of(replica):
            most_bytes = progress.transferred_bytes
            if not await poll_until(has_advanced, transfer_poll_s, limits.repair_stall_s_max):
                raise Unavailable(
                    f"node {self._node} is already waiting for a snapshot of table "
                    f"{table_name(name)}, and its log says why: {RETRY}",
                    outcome=Outcome.NOT_APPLIED,
                )

    async def _fetch(self, replica: Replica, name: bytes, sources: list[int]) -> None:
        """Replace the replica with a snapshot from *sources*."""
        await self._wait_for_transfer(replica, name)
        self._check_not_restoring(replica, name)
        log.info("replacing table %s with a snapshot from %s", table_name(name), nodes(sources))
        try:
            await asyncio.shield(self._fetcher.start_transfer_from(replica, sources))
        except Unavailable as error:
            self._check_running(replica, name)
            # Damage that was found meanwhile has relied on this transfer.
            if name in self._tables.damaged and self._tables.on_damaged is not None:
                self._tables.on_damaged(replica)
            raise Unavailable(
                f"the snapshot of table {table_name(name)} from {nodes(sources)} has stalled "
                f"({error}), so nothing was changed: {RETRY}",
                outcome=Outcome.NOT_APPLIED,
            ) from None
        self._tables.recheck(replica)

    def _verify(self, found: Agreement, name: bytes) -> None:
        """Raise an error unless the new replica agrees with the majority."""
        node, table = self._node, table_name(name)
        if node in found.equal:
            return
        if found.equal and node in found.differing:
            raise DataLoss(
                f"node {node} has a new snapshot of table {table}, but differs from "
                f"{nodes(found.equal)} again, so its disk may be at fault: replace the node with "
                f"`regatta members replace {node} NEW-ID HOST:PORT`",
                outcome=Outcome.APPLIED,
            )
        raise FailedPrecondition(
            f"node {node} has a new snapshot of table {table}, and its history starts over, but no "
            f"majority has confirmed the result: {RETRY}",
            reason=Reason.NO_MAJORITY,
            outcome=Outcome.APPLIED,
        )


def no_majority(found: Agreement, name: bytes) -> RegattaError:
    """Return the error for a comparison in which no majority of the voters agrees."""
    problem = f"no majority agrees on table {table_name(name)}, so nothing was changed"
    if found.silent:
        return Unavailable(
            f"{problem}; {nodes(found.silent)} did not take part in the comparison: {RETRY}",
            reason=Reason.NO_MAJORITY,
            outcome=Outcome.NOT_APPLIED,
        )
    return FailedPrecondition(
        f"{problem}: inspect the data of each node yourself, then replace the table on all of "
        "them, such as with `regatta restore --table=TABLE`",
        reason=Reason.NO_MAJORITY,
    )
