"""Reads the keys of leases. Using a lease requires a permission on all of its keys."""

import asyncio
from collections.abc import Iterable

from regatta.etcd.callers import WRITE, Caller
from regatta.etcd.key_space import KeySpace
from regatta.etcd.validation import NO_END
from regatta.storage._leases import attached_keys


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
