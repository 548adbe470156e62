"""Proposes the leader cluster's entries in a pipeline, up to a limit on pending bytes."""

import asyncio
from collections.abc import Callable
from functools import partial

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, RegattaError
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.engine import Applied, Engine, Replica
from regatta.tables.history._entry_batches import is_complete, unknown_type


class Proposals:
    """The pending commands. Each takes effect only if the previous one did."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._bytes = 0  # of the commands that are not applied yet
        self._ended = asyncio.Event()

    def add(
        self, replica: Replica, head: Command, rest: bytes, on_error: Callable[[RegattaError], None]
    ) -> asyncio.Future[Applied] | None:
        """Propose a command made of the fields of *head* and the encoded fields in *rest*.

        Returns the pending result, unless the command was rejected at once.
        """
        command = rest + self._engine.encode(head)  # if both have a field, the last one wins
        try:
            applied = self._engine.propose(replica, command, adds_data=True)
        except RegattaError as error:
            on_error(error)
            return None
        self._bytes += len(command)
        applied.add_done_callback(partial(self._end, len(command), on_error))
        return applied

    def _end(
        self, size: int, on_error: Callable[[RegattaError], None], applied: asyncio.Future[Applied]
    ) -> None:
        self._bytes -= size
        self._ended.set()
        if isinstance(error := applied.exception(), RegattaError):
            on_error(error)

    async def wait(self, bytes_max: int = limits.follower_pending_bytes_max) -> None:
        """Wait until at most *bytes_max* bytes are pending."""
        while self._bytes > bytes_max:
            self._ended.clear()
            await self._ended.wait()


def check_entries(entries: bytes) -> None:
    """Raise FailedPrecondition unless this version can apply a batch of upstream entries."""
    if not is_complete(entries):  # its last field would change the command that follows it
        raise FailedPrecondition("the leader sent a malformed batch: check its log")
    if (kind := unknown_type(entries)) is not None:
        raise FailedPrecondition(
            f"the leader has logged a command of type {kind}, which this version of Regatta does "
            "not know: upgrade this cluster"
        )
