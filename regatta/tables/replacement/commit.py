"""Makes a table equal to its staged table, in one log entry.

If the differences fit into that entry, it contains them, so that watchers and follower clusters
receive nothing else. Otherwise it swaps the two tables, and they read the table again.
"""

from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass, field

from regatta.base import limits
from regatta.base.errors import Aborted, FailedPrecondition, InvalidArgument, Reason
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.regatta_pb2 import StagingCommitResponse
from regatta.storage import ReadSnapshot, TableState
from regatta.storage._quotas import check_quota
from regatta.tables.engine import DiffScan
from regatta.tables.engine.undo_protection import WHOLE_TABLE, ChangedKeys, protect_undo
from regatta.tables.staging.policy import Purpose
from regatta.tables.staging.staged_table import StagedTable, limited_to

COUNTS = ("created", "changed", "deleted", "unchanged")
comparisons_max = 3  # then the table is written too often to send its differences
proposals_max = 10  # for one comparison, while entries that change no keys come first


@dataclass(slots=True)
class Differences:
    """The differences between a table and its staged table."""

    table: TableState  # as of the start of the comparison
    response: StagingCommitResponse = field(default_factory=StagingCommitResponse)
    # The field `batch` of two commands; incomplete if the response says is_swapped.
    puts: bytes = b""
    deletes: bytes = b""
    changed: tuple[bytes, bytes] | None = None  # the first and the last key that differ
    added_bytes: int = 0

    @property
    def change_count(self) -> int:
        """The number of keys that differ."""
        return self.response.created + self.response.changed + self.response.deleted

    def is_current(self, table: TableState) -> bool:
        """Return whether no key of the table has changed since the comparison began."""
        return (table.table_id, table.era.changed) == (self.table.table_id, self.table.era.changed)


async def commit(
    staged: StagedTable,
    client: Hashable,
    max_deleted: float,
    *,
    dry_run: bool,
    require_undo: bool = False,
) -> StagingCommitResponse:
    """Replace the table. The header of the response has only the revision."""

    async def protect(keys: ChangedKeys, *, only_checks: bool = dry_run) -> bool:
        return await protect_undo(
            *(staged.engine, client, staged.name, keys, staged.author),
            is_required=require_undo,
            dry_run=only_checks,
        )

    await staged.engine.catch_up(staged.name)
    staged.attach()
    if staged.purpose == Purpose.DRY_RUN and not dry_run:
        raise InvalidArgument("dry_run must be set, since the keys were staged for a dry run")
    for left in reversed(range(comparisons_max)):
        found = await compare(staged, client, lambda: protect(WHOLE_TABLE, only_checks=True))
        response = found.response
        check_deleted(response, max_deleted)
        if dry_run:  # otherwise the replicas do
            check_quota(found.table, response.created - response.deleted, found.added_bytes)
        if found.change_count:
            keys = WHOLE_TABLE if response.is_swapped else found.deletes + found.puts
            response.drops_history = not await protect(keys)
        revision = 0 if dry_run else await write_differences(staged, found)
        if revision is None and (response.is_swapped or not left):
            if not response.is_swapped:
                response.is_swapped, response.drops_history = True, not await protect(WHOLE_TABLE)
            revision = await swap(staged, found)
        if revision is not None:
            break
    response.header.revision = revision or 0
    response.previous_revision = revision - 1 if revision else found.table.local_revision
    return response


async def compare(
    staged: StagedTable, client: Hashable, check_swap: Callable[[], Awaitable[object]]
) -> Differences:
    """Count the differences, and collect them for as long as they fit into one entry."""
    with staged.engine.snapshot() as snapshot:
        found = Differences(staged.find(snapshot)[0])
    response = found.response
    key: bytes | None = b"\0"

    def start(snapshot: ReadSnapshot) -> tuple[None, DiffScan]:
        table, record = staged.find(snapshot)
        return None, DiffScan(
            *(snapshot, (table.table_id, 0), (record.table_id, 0), key or b"\0", b"\0"),
            number=0,
            listed_max=0,
            changes_max=limits.scan_visits_max,
            is_exact=True,
            with_writes=not response.is_swapped,
        )

    while key is not None:
        async with staged.engine.reading(client) as reading:
            _, scan = await reading.begin(start)
            _, puts, deletes, key = scan.take()
            if changed := scan.changed_range():
                found.changed = (found.changed or changed)[0], changed[1]
        found.added_bytes += scan.added_bytes
        for name in COUNTS:
            setattr(response, name, getattr(response, name) + getattr(scan, name))
        found.puts += puts
        found.deletes += deletes
        if not response.is_swapped and (
            found.change_count > limits.replacement_changes_max
            or len(found.puts) + len(found.deletes) > limits.replacement_changes_bytes_max
        ):
            response.is_swapped = True
            await check_swap()  # a refusal must not cost a whole comparison
    return found


def check_deleted(counts: StagingCommitResponse, max_deleted: float) -> None:
    """Raise FailedPrecondition if the replacement deletes more than that share of the keys."""
    key_count = counts.changed + counts.deleted + counts.unchanged
    if counts.deleted and counts.deleted / key_count > max_deleted:
        problem = (
            f"the replacement would delete {counts.deleted:,} of the table's {key_count:,} keys, "
            f"which is more than {max_deleted * 100:g}%"
        )
        raise FailedPrecondition(
            f"max_deleted: {problem}, and nothing was changed: check that the input is complete, "
            "or force the replacement",
            reason=Reason.TOO_MANY_DELETES,
            metadata={"problem": problem},
        )


async def write_differences(staged: StagedTable, found: Differences) -> int | None:
    """Return the revision of the write, or 0 if there is nothing to write.

    Returns None if the differences are too large, or the table has changed since they were found.
    """
    if found.response.is_swapped:
        return None
    for _ in range(proposals_max):
        with staged.engine.snapshot() as snapshot:
            table, _ = staged.find(snapshot)
        if not found.is_current(table):
            break
        if not (found.change_count or table.meta.is_hidden):
            await staged.cancel()
            return 0
        try:
            return await staged.write_instead(sequence_of(found, table.local_revision))
        except Aborted:
            continue
    return None


async def swap(staged: StagedTable, found: Differences) -> int:
    """Swap the tables, and return the revision of that."""

    def fields_for(table: TableState, attempt: int) -> Command:
        fields = limited_to(found.changed)
        if staged.purpose == Purpose.SYNC:  # other writes reach a copy, too
            return fields
        fields.previous_revision = table.local_revision
        return fields if attempt < proposals_max and found.is_current(table) else limited_to(None)

    return await staged.finish_write(fields_for)


def sequence_of(found: Differences, revision: int) -> bytes:
    """Return the command that writes the differences, if the table is at *revision*."""
    command = Command(type=Command.SEQUENCE, is_replacement=True, previous_revision=revision)
    for kind, batch in (Command.DELETE_BATCH, found.deletes), (Command.PUT_BATCH, found.puts):
        if batch:
            command.sequence.add(type=kind).MergeFromString(batch)
    return command.SerializeToString()
