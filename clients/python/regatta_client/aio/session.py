"""Sessions: keys that exist as long as the program runs."""

import asyncio
import math
from contextlib import suppress
from types import TracebackType
from typing import Literal, Self

from regatta_client import clock
from regatta_client.aio.holders import AsyncHolders, new_holders
from regatta_client.aio.key_watch import PAUSE_S, AsyncKeyWatch
from regatta_client.aio.leases import AsyncLease, AsyncLeases
from regatta_client.aio.table import AsyncTable
from regatta_client.arguments import Text, check_seconds, to_bytes, to_ttl_ms
from regatta_client.errors import FailedPrecondition, RegattaError
from regatta_client.failure_log import FailureLog, describe
from regatta_client.operations import Delete, Key, Put, TxnResult
from regatta_client.per_process import PerProcess
from regatta_client.tries import PASSING

look_s = 5.0  # between two attempts of a waiting put, if its watch reports no change


class SessionState:
    """The state of a session in one process."""

    def __init__(self, leases: AsyncLeases, parent: "SessionState | None") -> None:
        self.leases = leases
        self.own: dict[tuple[object, bytes, bytes], AsyncLease] = {}  # by client, table and key
        self._is_forked: bool = parent is not None and bool(parent.own or parent._is_forked)

    @property
    def is_inherited(self) -> bool:
        """Whether the session has keys, but all of them belong to an ancestor of this process."""
        return self._is_forked and not self.own


class AsyncSession:
    """Renews keys until it is closed, which deletes them, or until the program ends.

    It keeps trying through an outage, and ends only when one of its keys turns out to be gone.
    """

    def __init__(self, ttl_s: float, holders: PerProcess[AsyncHolders] | None = None) -> None:
        to_ttl_ms(ttl_s)
        self.ttl_s = ttl_s
        self._holders = current = holders or new_holders()
        self._states: PerProcess[SessionState] = PerProcess(
            lambda parent: SessionState(AsyncLeases(ttl_s, current.get()), parent)
        )

    @property
    def is_lost(self) -> bool:
        """Whether a key is gone, or may be. It is false again once all keys have been renewed."""
        state = self._states.get()
        return state.is_inherited or state.leases.is_lost

    @property
    def is_gone(self) -> bool:
        """Whether the session is permanently lost: a key is gone, or the client was closed."""
        state = self._states.get()
        return state.is_inherited or state.leases.is_given_up

    @property
    def remaining_s(self) -> float:
        """How many more seconds all keys are guaranteed to exist; 0 if none, or if one is lost."""
        return self._states.get().leases.remaining_s

    @property
    def revision(self) -> int:
        """The revision that created its newest key, 0 without one."""
        return self._states.get().leases.revision

    async def put(
        self,
        table: AsyncTable,
        key: Text,
        value: Text,
        *,
        if_exists: Literal["skip", "wait", "replace"] = "skip",
        timeout_s: float = math.inf,
    ) -> bool:
        """Create a key and keep it alive, or update a key of this session; return whether it did.

        *if_exists* applies if another owner has the key: "skip" returns false, "wait" waits up to
        *timeout_s* until the key is gone, and "replace" takes the key from its owner.

        Raises FailedPrecondition if the session is closed or gone.
        """
        if if_exists not in ("skip", "wait", "replace"):
            raise ValueError(f'`if_exists` must be "skip", "wait" or "replace", not {if_exists!r}')
        check_seconds("timeout_s", timeout_s)
        key, until_s = to_bytes(key, "key"), clock.monotonic() + timeout_s
        if await self._write(table, key, value, replaces=if_exists == "replace") == 0:
            return True
        return if_exists == "wait" and await self._put_when_free(table, key, value, until_s)

    async def take(self, table: AsyncTable, key: Text, value: Text) -> int:
        """Like put() without options, but return 0, or the revision at which it was rejected."""
        return await self._write(table, to_bytes(key, "key"), value)

    async def _put_when_free(
        self, table: AsyncTable, key: bytes, value: Text, until_s: float
    ) -> bool:
        leases = self._states.get().leases
        log = FailureLog(describe("wait for a key", table.name, key))
        while (left_s := until_s - clock.monotonic()) > 0:
            leases.holders.check()
            watch = AsyncKeyWatch(table, key)
            try:
                self._check_usable(leases)
                await watch.wait_for(lambda revision: revision == 0, min(left_s, look_s))
                leases.holders.check()
                is_written = await self._write(table, key, value) == 0
                log.note_success()
                if is_written:
                    return True
            except PASSING as error:
                if leases.holders.is_active:
                    log.note_failure(error)
                await asyncio.sleep(PAUSE_S)
            finally:
                watch.close()
        return False

    async def _write(
        self, table: AsyncTable, key: bytes, value: Text, *, replaces: bool = False
    ) -> int:
        """Write a key; return 0, or a revision at which the key is not this session's."""
        state = self._states.get()
        leases = state.leases
        self._check_usable(leases)
        if not (state.own or leases.holders.is_active):  # a closed client may be used again
            leases.holders = self._holders.get()
            leases.holders.add(leases)
        # If the caller is cancelled, the write may still succeed: the session must know its key.
        done = await asyncio.shield(self._store(state, table, key, value, replaces))
        if not done.succeeded:
            return done.revision
        await table._wait_for_mirrors(key, done.revision)
        return 0

    async def _store(
        self, state: SessionState, table: AsyncTable, key: bytes, value: Text, replaces: bool
    ) -> TxnResult:
        """Send the transaction of _write(), and renew a key that it has created."""
        leases = state.leases
        name, put = (table._nodes, table.name, key), Put(key, value, ttl_s=self.ttl_s)
        own, begun_s = state.own.get(name), clock.monotonic()
        if replaces and own is None:
            # The key gets a new create_revision, so that its old owner cannot renew or delete it.
            done = await table._without_mirrors().txn(then=[Delete(key), put])
        else:
            is_expected = Key(key).create_revision == (own.revision if own else 0)
            done = await table._without_mirrors().txn(when=is_expected, then=put)
        if not done.succeeded:
            if own is not None:
                leases.give_up(own)
            elif name in state.own:  # another thread or task has just created it
                return await self._store(state, table, key, value, replaces)
        elif own is None:
            lease = AsyncLease(table, key, done.revision, self.ttl_s, begun_s)
            if (first := state.own.setdefault(name, lease)) is lease:
                await self._keep(leases, lease)
            else:  # two threads or tasks have replaced the key at the same time
                first.revision = max(first.revision, lease.revision)
        return done

    async def _keep(self, leases: AsyncLeases, lease: AsyncLease) -> None:
        try:
            if clock.monotonic() > lease.due_s:  # the write was slow
                with suppress(RegattaError):
                    lease.until_s = await lease.renew()
        finally:
            is_added = leases.add(lease)
        if not is_added:
            await lease.delete()
            self._check_usable(leases)

    def _check_usable(self, leases: AsyncLeases) -> None:
        if leases.is_closed or leases.is_given_up:
            raise FailedPrecondition(
                f"the session is {'closed' if leases.is_closed else 'lost'}, and renews no keys",
                remedy="Create a new one with session().",
            )

    async def wait_until_lost(self, timeout_s: float = math.inf) -> bool:
        """Return true once is_lost is true, or false after *timeout_s* or close()."""
        return await self._states.get().leases.wait_for(lambda: self.is_lost, timeout_s)

    async def wait_until_gone(self, timeout_s: float = math.inf) -> bool:
        """Like wait_until_lost(), but for is_gone, so it keeps waiting through an outage."""
        return await self._states.get().leases.wait_for(lambda: self.is_gone, timeout_s)

    async def close(self) -> None:
        """Delete the keys that this session still owns. Try all of them before raising an error."""
        await self._states.get().leases.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            await self.close()
        except RegattaError:
            if error is None:
                raise
