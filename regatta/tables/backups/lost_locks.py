"""Revokes the leases of etcd clients from which a restore has taken a lock or an election.

Such a client does not watch its key: it holds the lock for as long as its lease is renewed. If the
backup has the lease but another holder, two clients would hold the lock indefinitely.
"""

import logging
from contextlib import suppress
from typing import NamedTuple

from regatta.base.errors import DataLoss, NotFound, RegattaError
from regatta.base.printable import table_name
from regatta.base.threads import in_background
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.storage import ReadSnapshot
from regatta.storage._history_reads import era_before
from regatta.storage._leases import lock_keys, read_lease
from regatta.storage.eras import Era
from regatta.storage.leases import lease_key
from regatta.tables.backups.retries import change_with_retries
from regatta.tables.staging.staged_table import StagedTable

log = logging.getLogger("regatta.backups")


class HeldLocks(NamedTuple):
    """The locks of the table that a restore replaces."""

    table_id: int
    era: Era
    holders: dict[bytes, int]


def held_locks(staged: StagedTable) -> HeldLocks | None:
    """Return the table's locks, or None if it is damaged or has no key space. Runs in a thread."""
    with suppress(DataLoss), staged.engine.snapshot() as snapshot:
        table = staged.table(snapshot)
        if table and table.meta.key_space.changed:
            return HeldLocks(table.table_id, table.era, holders(snapshot, table.table_id))
    return None


async def revoke_lost_locks(staged: StagedTable, before: HeldLocks, taken_ms: int) -> None:
    """Revoke the leases after the swap to a backup from *taken_ms*. Errors are only logged."""
    try:
        for lease in await in_background(displaced_holders, staged, before, taken_ms):
            command = Command(type=Command.REVOKE_LEASE, kv=KeyValue(key=lease_key(lease)))
            with suppress(NotFound):
                await change_with_retries(staged.engine, staged.replica, command)
                log.warning(
                    "revoked lease %x, which has lost a lock in the restore of table %s",
                    *(lease, table_name(staged.name)),
                )
    except RegattaError as error:
        log.error(
            "cannot revoke the leases of the locks that table %s had before its restore, so "
            "restart their holders: %s",
            *(table_name(staged.name), error),
        )


def displaced_holders(staged: StagedTable, before: HeldLocks, taken_ms: int) -> list[int]:
    """Return the leases that the swap has kept without a lock that they held. Runs in a thread."""
    with staged.engine.snapshot() as snapshot:
        if (table := staged.table(snapshot)) is None:
            return []
        ended = era_before(snapshot, staged.name)
        if ended and ended.table_id == before.table_id:  # it has those of the last moment, too
            before = HeldLocks(ended.table_id, ended.era, holders(snapshot, ended.table_id))
        if max(before.era.changed_ms, before.era.floor_ms) < taken_ms:
            return []  # the table was an older copy, whose holders have released their locks since
        lost = before.holders.items() - holders(snapshot, table.table_id).items()
        return sorted({lease for _, lease in lost if read_lease(snapshot, table.table_id, lease)})


def holders(snapshot: ReadSnapshot, table_id: int) -> dict[bytes, int]:
    """Return the lease of the first key in each queue, by the name of the lock."""
    last_to_first = sorted(lock_keys(snapshot, table_id), reverse=True)
    return {key.rpartition(b"/")[0]: lease for _, key, lease in last_to_first}
