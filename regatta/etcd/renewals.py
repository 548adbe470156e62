"""Renews leases in batches, so that many renewals share one log entry."""

import asyncio
from collections.abc import Sequence

from regatta.base import limits
from regatta.base.errors import RegattaError, Unavailable
from regatta.etcd import errors
from regatta.etcd.key_space import KeySpace
from regatta.etcd.pb.forwarding_pb2 import Renewals
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.storage._leases import read_lease
from regatta.storage.leases import lease_key, ttl_of

# The header's revision, and the TTL of each lease, which is 0 if the lease has ended.
Renewed = tuple[int, dict[int, int]]


class LeaseRenewer:
    """Renews the leases of a key space. One batch is under way at a time."""

    def __init__(self, space: KeySpace) -> None:
        self._space = space
        self._waiting: list[tuple[Sequence[int], asyncio.Future[Renewed]]] = []
        self._task: asyncio.Task[None] | None = None

    def renew(self, leases: Sequence[int]) -> asyncio.Future[Renewed]:
        """Return a future for the result of giving up to 1,000 leases their whole TTL again."""
        loop = asyncio.get_running_loop()
        renewed: asyncio.Future[Renewed] = loop.create_future()
        self._waiting.append((leases, renewed))
        if self._task is None:
            self._task = loop.create_task(self._run())
        return renewed

    def close(self) -> None:
        """Stop renewing."""
        if self._task is not None:
            self._task.cancel()

    async def _run(self) -> None:
        try:
            while self._waiting:
                count = await self._renew_next()
                # A single client that waits for each response would only be slowed down.
                if count > 1 and len(self._waiting) < limits.slice_pairs_max:
                    await asyncio.sleep(limits.renewal_hold_s_max)
        finally:
            self._task = None

    async def _renew_next(self) -> int:
        """Renew the leases of the oldest requests. Returns their number, or 0 if too many."""
        leases: set[int] = set()
        taken = 0
        while taken < len(self._waiting) and len(leases) < limits.slice_pairs_max:
            leases.update(self._waiting[taken][0])
            taken += 1
        batch, self._waiting = self._waiting[:taken], self._waiting[taken:]
        outcome: Renewed | Exception = Unavailable(errors.STOPPED)
        try:
            outcome = await self._renew(sorted(leases))
        except RegattaError as error:
            outcome = error
        finally:
            for _, renewed in batch:
                if renewed.done():
                    continue
                if isinstance(outcome, Exception):
                    renewed.set_exception(outcome)
                else:
                    renewed.set_result(outcome)
        return len(leases) if len(leases) < limits.slice_pairs_max else 0

    async def _renew(self, leases: list[int]) -> Renewed:
        space = self._space
        await space.open()
        if (origin := space.origin) is not None:
            request = Renewals(leases=leases).SerializeToString()
            done = Renewals.FromString(await origin.call("Renew", request, b""))
            return done.revision, dict(zip(leases, done.ttls_s, strict=True))
        revision, records = self._read(leases)
        if len(records) < len(leases):  # another node may have granted them
            await space.catch_up()
            revision, records = self._read(leases)
        if records:
            now_ms, command = space.engine.time_ms(), Command(type=Command.TOUCH_BATCH)
            command.batch.extend(
                KeyValue(
                    key=lease_key(lease), create_revision=created, deadline_ms=now_ms + ttl_s * 1000
                )
                for lease, (ttl_s, created) in records.items()
            )
            if (await space.propose(command, None)).number < len(records):
                revision, left = self._read(list(records))
                records = {lease: one for lease, one in records.items() if left.get(lease) == one}
        return revision, dict.fromkeys(leases, 0) | {one: ttl for one, (ttl, _) in records.items()}

    def _read(self, leases: list[int]) -> tuple[int, dict[int, tuple[int, int]]]:
        """Return the revision, and the TTL and create revision of each lease that exists."""
        with self._space.engine.snapshot() as snapshot:
            table = self._space.state(snapshot)
            found = {lease: read_lease(snapshot, table.table_id, lease) for lease in leases}
        records = {lease: (ttl_of(one[0]), one[2]) for lease, one in found.items() if one}
        return table.meta.key_space.changed, records
