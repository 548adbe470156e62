"""Deletes what is due in one table, through its log."""

from collections.abc import Iterator
from typing import Protocol

from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.tables.expiry.decisions import Decisions, ExpiryJob
from regatta.tables.expiry.outages import Outage

Due = list[tuple[int, bytes]]  # deadlines with their keys, in this order


class LedTable(Protocol):
    """A table, as the node that leads it sees it."""

    @property
    def leads(self) -> bool:
        """Whether this node still leads it, as far as it knows."""

    async def confirm(self) -> None:
        """Return once a majority follows the leader, and this node has all that it answered."""

    def due(self, until_ms: int) -> Due:
        """Return the first deadlines up to a time, as many as one entry may delete."""

    def steps(self, outage: Outage) -> Iterator[Due]:
        """Yield the deadlines that an outage moves, as they are now, some at a time."""

    async def propose(self, command: Command) -> None:
        """Return once a command is applied."""


async def expire(log: LedTable, decisions: Decisions, job: ExpiryJob) -> bool:
    """Do a job; return False if it has to be decided anew."""
    # This may take long, and others may lead meanwhile, or nobody.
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
    """Return the command that gives pairs their deadlines after an outage."""
    batch = [KeyValue(key=key, deadline_ms=outage.moved(time_ms)) for time_ms, key in due]
    return Command(type=Command.TOUCH_BATCH, batch=batch)
