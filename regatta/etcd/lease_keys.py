"""Reads leases and their keys. Using a lease requires a permission on all of its keys."""

import asyncio
from collections.abc import Hashable, Iterable, Sequence

from regatta.etcd.callers import WRITE, Caller
from regatta.etcd.key_space import KeySpace
from regatta.etcd.validation import NO_END
from regatta.storage import ReadSnapshot
from regatta.storage._leases import attached_keys, read_lease

LeaseRecords = dict[int, tuple[bytes, int, int]]  # by id, as `read_lease` returns them


async def records_of(
    space: KeySpace, leases: Sequence[int], client: Hashable
) -> tuple[int, LeaseRecords]:
    """Return the revision, and the record of each lease that exists."""

    def read(snapshot: ReadSnapshot) -> tuple[int, LeaseRecords]:
        table = space.state(snapshot)
        found = {lease: read_lease(snapshot, table.table_id, lease) for lease in leases}
        return table.meta.key_space.changed, {
            lease: record for lease, record in found.items() if record
        }

    def read_blocking() -> tuple[int, LeaseRecords]:
        with space.engine.snapshot() as snapshot:
            return read(snapshot)

    found = await space.engine.loader.read(read, client)
    return await asyncio.to_thread(read_blocking) if found is None else found


async def keys_of(space: KeySpace, lease: int, caller: Caller, right: int) -> list[bytes]:
    """Return the keys of a lease. Raises PermissionDenied unless the caller has *right* on all."""

    def read() -> list[bytes]:
        with space.engine.snapshot() as snapshot:
            keys = attached_keys(snapshot, space.state(snapshot).table_id, lease)
        caller.require_each(right, keys)
        return keys

    return await asyncio.to_thread(read)


def may_use_all(caller: Caller) -> bool:
    """Return whether the caller may use every lease."""
    return caller.allows(WRITE, NO_END, NO_END)


async def require_use(space: KeySpace, leases: Iterable[int], caller: Caller) -> None:
    """Raise PermissionDenied unless the caller may renew and revoke the leases, and add keys."""
    if may_use_all(caller):
        return
    caller.require_writer()
    await space.catch_up()
    for lease in set(leases) - {0}:
        await keys_of(space, lease, caller, WRITE)
