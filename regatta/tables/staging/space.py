"""Checks that a staged table fits on the disk, without displacing history that an undo needs.

A node trims its history before it rejects writes. So without this check, a rollback that does not
fit would destroy the very keys that it is about to bring back.
"""

from collections.abc import Sequence
from contextlib import AbstractContextManager
from typing import NamedTuple

from regatta.base import limits
from regatta.cluster.replica.admission import no_space_for_copy
from regatta.storage import TableState
from regatta.storage._read_snapshot import RestoreState
from regatta.storage._state_machine import step_key_bytes
from regatta.tables.engine import Engine
from regatta.tables.staging.policy import POLICIES, Purpose
from regatta.tables.staging.steps import StagingStep

growth_bytes = 16 * limits.MIB  # that the two files may preallocate at once
checked_bytes_min = 4 * limits.MIB  # a smaller copy fits into the reserve of any node


class SpaceNeed(NamedTuple):
    """The disk space that a staged table still needs."""

    next_bytes: int  # for records that the admission of the next entries does not cover
    total_bytes: int  # including those


def for_copy(table: TableState | None, record: RestoreState | None, step_count: int) -> SpaceNeed:
    """Return the space for the rest of a table's copy, if *step_count* steps are next."""
    if table is None:
        return SpaceNeed(0, 0)
    left_bytes = max(table.byte_count - (record.byte_count if record else 0), 0)
    # The records are not compressed at first, and may leave half of their pages empty.
    next_bytes = 2 * min(left_bytes, step_count * limits.staging_step_keys * step_key_bytes)
    stored_share = table.stored_bytes / max(table.byte_count, 1)
    return SpaceNeed(next_bytes, max(next_bytes, round(left_bytes * stored_share)))


def for_steps(record: RestoreState | None, steps: Sequence[StagingStep]) -> SpaceNeed:
    """Return the space for steps that carry their records."""
    step_bytes = 4 * sum(len(step.command) for step in steps)  # in half-empty pages of both files
    return SpaceNeed(0, step_bytes + min(record.byte_count if record else 0, growth_bytes))


def setting_aside(
    engine: Engine, purpose: Purpose, need: SpaceNeed
) -> AbstractContextManager[None]:
    """Keep this node's space for the next steps. Raises ResourceExhausted unless all fits."""
    kept_bytes = engine.history.bytes_to_keep(is_all_needed=POLICIES[purpose].reads_history)
    return engine.setting_aside(need.next_bytes, need.total_bytes and need.total_bytes + kept_bytes)


async def check_other_nodes(engine: Engine, need: SpaceNeed) -> None:
    """Raise ResourceExhausted if another node has no space for a copy: it cannot reject one."""
    if need.total_bytes < checked_bytes_min:
        return
    for node, spare_bytes in (await engine.peers.spare_bytes_of_others()).items():
        if spare_bytes < need.total_bytes:
            raise no_space_for_copy(need.total_bytes - spare_bytes, f"the disk of node {node}")
