"""Renews leases in batches, so that many renewals share one log entry."""

import asyncio
from collections.abc import Sequence
from functools import partial
from itertools import islice
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import Unavailable
from regatta.etcd import errors
from regatta.etcd.callers import Caller
from regatta.etcd.duplex import Duplex
from regatta.etcd.key_space import KeySpace
from regatta.etcd.lease_keys import may_use_all, records_of, require_use
from regatta.etcd.pb.forwarding_pb2 import Renewals
from regatta.etcd.pb.rpc_pb2 import LeaseKeepAliveRequest, LeaseKeepAliveResponse
from regatta.etcd.validation import decoded
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.storage.leases import lease_key, ttl_of


class Renewed(NamedTuple):
    """The result of a batch."""

    revision: int
    ttls_s: dict[int, int]  # by lease; 0 if it has ended
    header: bytes  # an encoded response that has only its header


class Renewal:
    """A request to renew up to 1,000 leases."""

    def __init__(self, leases: Sequence[int]) -> None:
        self.leases = leases
        self.done: asyncio.Future[Renewed | None] = asyncio.get_running_loop().create_future()

    def take(self) -> Sequence[int]:
        """Return the leases for the next batch."""
        return self.leases

    def respond(self, renewed: Renewed) -> None:
        """Pass on the result of that batch."""
        self.done.set_result(renewed)


class RenewalStream(Renewal):
    """A keep-alive stream. The renewer reads it, which is much cheaper than waking a task."""

    def __init__(self, duplex: Duplex, caller: Caller) -> None:
        super().__init__([])
        self._duplex, self._caller = duplex, caller
        self.is_restricted = False  # each lease must be checked, starting with `leases`

    def take(self) -> Sequence[int]:
        """Return the leases that the client has asked for. Raises the stream's error."""
        duplex, leases = self._duplex, list[int]()
        self.leases = leases
        if duplex.is_full:
            return leases
        while len(leases) < limits.slice_pairs_max and (message := duplex.take()) is not None:
            leases.append(decoded(LeaseKeepAliveRequest, message).ID)
        if leases and not (self.is_restricted or may_use_all(self._caller)):
            self.is_restricted = True
            self.done.set_result(None)
            return []
        if not leases and duplex.has_ended and not self.is_restricted:
            self.done.set_result(None)
        return leases

    def respond(self, renewed: Renewed) -> None:
        """Send a response to each request."""
        _, ttls_s, header = renewed
        self._duplex.send_encoded(
            [
                header + LeaseKeepAliveResponse(ID=lease, TTL=ttls_s[lease]).SerializeToString()
                for lease in self.leases
            ]
        )
        if len(self.leases) == limits.slice_pairs_max or self._duplex.has_ended:
            self._duplex.wake()


class LeaseRenewer:
    """Renews the leases of a key space. One batch is under way at a time."""

    def __init__(self, space: KeySpace) -> None:
        self._space = space
        self._waiting: dict[Renewal, None] = {}  # in the order of their arrival
        self._task: asyncio.Task[None] | None = None

    async def renew(self, leases: Sequence[int]) -> Renewed:
        """Give up to 1,000 leases their whole TTL again."""
        self._queue(renewal := Renewal(leases))
        renewed = await renewal.done
        assert renewed is not None
        return renewed

    async def serve(self, duplex: Duplex, caller: Caller) -> None:
        """Renew the leases that a stream names, until the client has closed its side."""
        stream = RenewalStream(duplex, caller)
        duplex.on_wake = partial(self._queue, stream)
        try:
            self._queue(stream)
            await stream.done
        finally:
            duplex.on_wake = None
        while stream.is_restricted:
            if stream.leases:
                await require_use(self._space, stream.leases, caller)
                stream.respond(await self.renew(stream.leases))
            elif duplex.has_ended:
                return
            else:
                await duplex.wait()
            stream.take()

    def close(self) -> None:
        """Stop renewing."""
        if self._task is not None:
            self._task.cancel()

    def _queue(self, renewal: Renewal) -> None:
        self._waiting[renewal] = None
        if self._task is None:
            self._task = asyncio.get_running_loop().create_task(self._run())

    async def _run(self) -> None:
        try:
            while self._waiting:
                count = await self._renew_next()
                # A single client that waits for each response would only be slowed down.
                if 1 < count < limits.slice_pairs_max:
                    await asyncio.sleep(limits.renewal_hold_s_max)
                elif not count:
                    await asyncio.sleep(0)
        finally:
            self._task = None

    async def _renew_next(self) -> int:
        """Renew the leases of the oldest requests, and return their number."""
        leases: set[int] = set()
        batch: list[Renewal] = []
        for renewal in list(islice(self._waiting, limits.slice_pairs_max)):
            if len(leases) >= limits.slice_pairs_max:
                break
            del self._waiting[renewal]
            try:
                if not renewal.done.done() and (asked := renewal.take()):
                    leases.update(asked)
                    batch.append(renewal)
            except Exception as error:
                renewal.done.set_exception(error)
        if not batch:
            return 0
        outcome: Renewed | Exception = Unavailable(errors.STOPPED)
        try:
            revision, ttls_s = await self.renew_now(sorted(leases))
            header = LeaseKeepAliveResponse(header=self._space.header(revision))
            outcome = Renewed(revision, ttls_s, header.SerializeToString())
        except Exception as error:
            outcome = error
        finally:
            for renewal in batch:
                if renewal.done.done():
                    continue
                if isinstance(outcome, Exception):
                    renewal.done.set_exception(outcome)
                else:
                    renewal.respond(outcome)
        return len(leases)

    async def renew_now(self, leases: list[int]) -> tuple[int, dict[int, int]]:
        """Renew distinct leases without queueing. Return the revision, and the TTL of each."""
        local = partial(self._renew_here, leases)
        done = await self._space.route("Renew", Renewals(leases=leases), Renewals, b"", local)
        return done.revision, dict(zip(leases, done.ttls_s, strict=True))

    async def _renew_here(self, leases: list[int]) -> Renewals:
        space = self._space
        revision, records = await self._read(leases)
        if len(records) < len(leases):  # another node may have granted them
            await space.catch_up()
            revision, records = await self._read(leases)
        if records:
            now_ms, command = space.engine.time_ms(), Command(type=Command.TOUCH_BATCH)
            command.batch.extend(
                KeyValue(
                    key=lease_key(lease), create_revision=created, deadline_ms=now_ms + ttl_s * 1000
                )
                for lease, (ttl_s, created) in records.items()
            )
            if (await space.propose(command, None)).number < len(records):
                revision, left = await self._read(list(records))
                records = {
                    lease: record for lease, record in records.items() if left.get(lease) == record
                }
        ttls_s = [records[lease][0] if lease in records else 0 for lease in leases]
        return Renewals(revision=revision, ttls_s=ttls_s)

    async def _read(self, leases: list[int]) -> tuple[int, dict[int, tuple[int, int]]]:
        """Return the revision, and the TTL and create revision of each lease that exists."""
        revision, records = await records_of(self._space, leases, self)
        return revision, {
            lease: (ttl_of(record[0]), record[2]) for lease, record in records.items()
        }
