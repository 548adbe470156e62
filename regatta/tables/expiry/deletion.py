"""Deletes the expired keys of one table through its log."""

from collections.abc import Iterator
from itertools import pairwise
from typing import Protocol

from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.storage import leases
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

    async def propose(self, *commands: Command) -> None:
        """Propose commands in order, and wait until they are applied."""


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
        await log.propose(*deletions(due))
    return True


def deletions(due: Due) -> Iterator[Command]:
    """Yield the commands that delete keys. As in etcd, each lease ends in a revision of its own."""
    for (time_ms, key), (_, following) in pairwise([*due, (0, leases.PREFIX)]):
        if key.startswith(leases.PREFIX) or following.startswith(leases.PREFIX):
            yield Command(type=Command.EXPIRE, time_ms=time_ms, kv=KeyValue(key=key))


def renewal(due: Due, outage: Outage) -> Command:
    """Return the command that extends the expiry times of keys after an outage."""
    batch = [KeyValue(key=key, deadline_ms=outage.moved(time_ms)) for time_ms, key in due]
    return Command(type=Command.TOUCH_BATCH, batch=batch)
