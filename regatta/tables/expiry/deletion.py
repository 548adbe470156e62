"""Deletes the expired keys of one table through its log."""

from collections.abc import Iterator
from typing import Protocol

from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.tables.expiry.decisions import Decisions, ExpiryJob
from regatta.tables.expiry.outages import Outage

Due = list[tuple[int, bytes]]  # expiry times with their keys, sorted


class LedTable(Protocol):
    """A table as seen by its leader."""

    @property
    def leads(self) -> bool:
        """Whether this node is still the leader, as far as it knows."""

    async def confirm(self) -> None:
        """Wait until a majority confirms the leader, and all acknowledged writes are applied."""

    def due(self, until_ms: int) -> Due:
        """Return the earliest keys that expire by *until_ms*, as many as one entry may delete."""

    def steps(self, outage: Outage) -> Iterator[Due]:
        """Yield, in batches, the keys that an outage extends, with their current expiry times."""

    async def propose(self, command: Command) -> None:
        """Propose a command, and wait until it is applied."""


async def expire(log: LedTable, decisions: Decisions, job: ExpiryJob) -> bool:
    """Run a job; return False if the decision is outdated and must be made again."""
    # Confirming may take a long time, during which the table may change or lose its leader.
    await log.confirm()
    if not (log.leads and decisions.holds(job)):
        return False
    if job.outage is not None:
        for due in log.steps(job.outage):
            await log.propose(renewal(due, job.outage))
    while due := log.due(job.until_ms):
        time_ms, key = due[-1]
        await log.propose(Command(type=Command.EXPIRE, time_ms=time_ms, kv=KeyValue(key=key)))
    return True


def renewal(due: Due, outage: Outage) -> Command:
    """Return the command that extends the expiry times of keys after an outage."""
    batch = [KeyValue(key=key, deadline_ms=outage.moved(time_ms)) for time_ms, key in due]
    return Command(type=Command.TOUCH_BATCH, batch=batch)
