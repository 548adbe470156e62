"""Compares the replicas of each table, one part (key range) at a time.

The leader of a table proposes an entry that requests a comparison. Each node computes the digest of
the part as of that entry, and proposes an entry with the digest, so every node learns all digests.
Versions that do not support comparisons ignore these entries.
"""

import asyncio
import logging
import os
import re
import zlib
from collections.abc import Callable, Collection, Coroutine, Iterable
from contextlib import suppress

from google.protobuf.message import DecodeError

from regatta.base import limits
from regatta.base.errors import DataLoss, Outcome, Reason, RegattaError, Unavailable
from regatta.base.printable import listed, table_name
from regatta.base.threads import background_pool
from regatta.base.waiting import poll_until
from regatta.cluster.replica.driver import Driver
from regatta.cluster.replica.opening import nodes_in
from regatta.cluster.replica.replica import Replica
from regatta.cluster.replica.table_commands import Encode
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import ReadSnapshot
from regatta.storage._digest import digest_part
from regatta.tables.consistency.rounds import ComparisonProgress, Rounds
from regatta.tables.consistency.suspects import ComparedRange, PartDigest

logger = logging.getLogger("regatta.copies")

digests_poll_s = 0.005


class Comparer:
    """Compares this node's replicas of tables with those of other nodes."""

    def __init__(
        self, driver: Driver, node: int, name_of: Callable[[int], bytes], encode: Encode
    ) -> None:
        """*name_of* returns the name of a group's table."""
        self._driver, self._node, self._name_of = driver, node, name_of
        self._encode = encode
        self._loop: asyncio.AbstractEventLoop | None = None  # set between `begin` and `close`
        self._progress: dict[int, ComparisonProgress] = {}  # by group
        self._parts: dict[tuple[int, int], ComparedRange] = {}  # by group and index, oldest first
        self._wake = -1  # an eventfd, signalled by the data thread
        self._tasks: set[asyncio.Task[None]] = set()
        self._snapshots: set[ReadSnapshot] = set()  # being read, or queued for reading
        self._reader = background_pool(1, "regatta-compare")
        self.compared_count = 0  # parts that this node has read
        self.missed_count = 0  # parts that it could not read
        self.differences: dict[int, str] = {}  # how this node's replica differs, by group
        self._outvoted_by: dict[int, set[int]] = {}  # by group: the majority that it differs from

    def begin(self, interval_s: float) -> None:
        """Start participating in comparisons.

        This node also starts a comparison of each table that it leads every *interval_s*, unless
        *interval_s* is 0.
        """
        self._loop = asyncio.get_running_loop()
        self._wake = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        self._loop.add_reader(self._wake, self._on_entries)
        self._driver.storage.machine.comparisons.open(self._wake)
        if interval_s:
            self._start(
                Rounds(self._driver, self._progress, self._request_digests, interval_s).run()
            )

    async def close(self) -> None:
        """Stop, and wait for reads to end."""
        self._driver.storage.machine.comparisons.close()
        if self._loop is not None:
            self._loop.remove_reader(self._wake)
            os.close(self._wake)
            self._loop = None
        for snapshot in self._snapshots:
            snapshot.cancel()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await asyncio.to_thread(self._reader.shutdown)

    def _start(self, work: Coroutine[None, None, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _request_digests(self, replica: Replica, behind: bytes) -> None:
        """Ask all nodes, through the log, for the digest of the part after the key *behind*."""
        size = limits.compared_part_bytes
        await self._propose(replica, Command.Comparison(behind=behind, size=size))

    async def _propose(self, replica: Replica, comparison: Command.Comparison) -> None:
        """Propose an entry; drop it if there is no leader or too many writes are pending."""
        command = self._encode(Command(type=Command.COMPARE, comparison=comparison))
        with suppress(RegattaError, TimeoutError):
            async with asyncio.timeout(limits.write_timeout_s):
                await self._driver.propose(replica, command, work_us=0)

    async def compare_part(
        self, replica: Replica, behind: bytes, awaited: Collection[int]
    ) -> ComparedRange:
        """Compare the part after the key *behind* now, and return the digests that arrive in time.

        Wait only for those of the *awaited* nodes that are reachable. Raises RegattaError or
        TimeoutError if the table accepts no entry.
        """
        comparison = Command.Comparison(behind=behind, size=limits.compared_part_bytes)
        command = self._encode(Command(type=Command.COMPARE, comparison=comparison))
        async with asyncio.timeout(limits.compare_wait_s):
            index = (await self._driver.propose(replica, command, work_us=0)).index
        unknown = ComparedRange(index, behind, replica.core.conf_state.voters)

        def part() -> ComparedRange:
            return self._parts.get((replica.id, index), unknown)

        def is_complete() -> bool:
            missing = set(awaited) - part().found.keys()
            return self._node not in missing and not any(map(self._driver.is_reachable, missing))

        await poll_until(is_complete, digests_poll_s, limits.compare_wait_s)
        return part()

    def trust(self, replica: Replica, equal: Collection[int], index: int) -> None:
        """Clear the reports about nodes whose whole replicas match from the log entry *index*."""
        if progress := self._progress.get(replica.id):
            for node in equal:
                progress.suspects.trust(node, index)
        if self._node in equal:
            self._clear_report(replica.id)

    def better_sources(self, replica: Replica) -> set[int]:
        """Return the members of the majority that this node's replica is known to differ from."""
        return self._outvoted_by.get(replica.id, set()) & set(nodes_in(replica.core.conf_state))

    def check_source(self, group: int) -> None:
        """Raise Unavailable if a replica must not be copied, since it is known to be wrong."""
        replica = self._driver.handler.by_group.get(group)
        if replica is not None and (better := self.better_sources(replica)):
            name = self._name_of(group)
            raise Unavailable(
                f"the replica of table {table_name(name)} on node {self._node} differs from that "
                f"of {nodes(better)}: use another node, or {repair_advice(self._node, name)}",
                reason=Reason.REPLICA_FAILED,
                outcome=Outcome.NOT_APPLIED,
            )

    # Log entries.

    def _on_entries(self) -> None:
        """Handle the comparison entries that were applied."""
        os.eventfd_read(self._wake)
        for group, index, content, snapshot in self._driver.storage.machine.comparisons.take():
            replica = self._driver.handler.by_group.get(group)
            try:
                comparison = Command.Comparison.FromString(content)
            except DecodeError:
                continue
            if (
                replica is None
                or max(len(comparison.behind), len(comparison.end)) > limits.key_bytes_max
            ):
                continue
            if not comparison.index:
                new = ComparedRange(index, comparison.behind, replica.core.conf_state.voters)
                self._begin_part(replica, new, comparison.size, snapshot)
            elif part := self._parts.get((group, comparison.index)):
                self._add_digest(
                    replica, part, comparison.node, PartDigest(comparison.digest, comparison.end)
                )

    def _begin_part(
        self, replica: Replica, part: ComparedRange, size: int, snapshot: ReadSnapshot | None
    ) -> None:
        assert self._loop is not None
        self._parts[replica.id, part.index] = part
        if len(self._parts) > limits.compared_parts_max:
            del self._parts[next(iter(self._parts))]
        self._progress.setdefault(replica.id, ComparisonProgress()).begin(part)
        self._loop.call_later(limits.compare_wait_s, self._evaluate, replica, part)
        if snapshot is not None and len(self._snapshots) < limits.compared_at_once_max:
            self._snapshots.add(snapshot)
            self._start(self._read(replica, part, size, snapshot))
        else:
            self.missed_count += 1

    async def _read(
        self, replica: Replica, part: ComparedRange, size: int, snapshot: ReadSnapshot
    ) -> None:
        """Compute the digest of a part, and propose it."""
        loop = asyncio.get_running_loop()
        end = loop.call_later(limits.compare_read_s_max, snapshot.cancel)
        try:
            finding = await loop.run_in_executor(
                self._reader, read_part, snapshot, replica.id, part, size
            )
        finally:
            self._snapshots.discard(snapshot)
            end.cancel()
        if finding is None or loop.time() > end.when():
            self.missed_count += 1
            return
        self.compared_count += 1
        self._add_digest(replica, part, self._node, finding)
        found = Command.Comparison(
            index=part.index, node=self._node, digest=finding.digest, end=finding.end
        )
        await self._propose(replica, found)

    # Evaluation.

    def _add_digest(
        self, replica: Replica, part: ComparedRange, node: int, finding: PartDigest
    ) -> None:
        members = nodes_in(replica.core.conf_state)
        if node in members and replica.id in self._progress:
            part.found[node] = finding
            self._progress[replica.id].advance(part, finding)
            if part.is_evaluated or len(part.found) == len(members):
                self._evaluate(replica, part)

    def _evaluate(self, replica: Replica, part: ComparedRange) -> None:
        """Compare the digests of a part that have arrived so far."""
        progress = self._progress.get(replica.id)
        if progress is None or self._loop is None:
            return
        name = self._name_of(replica.id)
        if progress.suspects.evaluate(part, nodes_in(replica.core.conf_state)):
            logger.error(
                "replicas of table %s differ as of log entry %d: %s",
                *(table_name(name), part.index, advice(part, name)),
            )
        if self._node not in progress.suspects.ends:
            self._clear_report(replica.id)
        elif self._node in part.outliers():
            text = f"the replica differs from that of {nodes(part.unlike(self._node))}"
            if right := part.found.keys() - part.outliers():
                text += f": {repair_advice(self._node, name)}"
                if part.found[self._node].digest:  # damage is repaired, and never sent
                    self._outvoted_by[replica.id] = right
            self.differences[replica.id] = text

    def remove_table(self, group: int) -> None:
        """Drop the state of a deleted table."""
        self._progress.pop(group, None)
        self._clear_report(group)

    def _clear_report(self, group: int) -> None:
        self.differences.pop(group, None)
        self._outvoted_by.pop(group, None)


def read_part(
    snapshot: ReadSnapshot, group: int, part: ComparedRange, size: int
) -> PartDigest | None:
    """Return the digest of a part, or None if the snapshot is not at the part's log index.

    Runs in a thread.
    """
    with snapshot:
        try:
            positions = [
                f"{position.topic} {position.partition} {position.next}"
                for position in snapshot.positions(group)
            ]
            start = zlib.crc32("\n".join(positions).encode())
            index, digest, end = digest_part(snapshot, group, part.behind, size, start)
        except DataLoss:
            return PartDigest(0, b"")
    return PartDigest(digest or 1, end) if index == part.index else None


def advice(part: ComparedRange, table: bytes) -> str:
    """Return which nodes differ, and what the operator should do."""
    outliers = part.outliers()
    if right := part.found.keys() - outliers:
        return (
            f"the data of {nodes(outliers)} differs from that of {nodes(right)}: "
            f"{repair_advice(min(outliers), table)}"
        )
    return (
        f"{nodes(outliers)} have different data, and no majority agrees: start any nodes that are "
        "down, or inspect the data yourself and replace the node that is wrong"
    )


def repair_advice(node: int, table: bytes) -> str:
    """Return how to repair a replica. A name that would need quotes is left to the operator."""
    operand = table.decode() if re.fullmatch(rb"\w[\w./-]*", table) else "TABLE"
    return f"repair it with `regatta members repair {node} {operand}`"


def nodes(ids: Iterable[int]) -> str:
    """Return node ids as a phrase for messages."""
    found = sorted(ids)
    return f"{'nodes' if len(found) > 1 else 'node'} {listed(found)}"
