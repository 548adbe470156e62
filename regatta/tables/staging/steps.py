"""The steps that fill a staged table."""

from typing import NamedTuple


class StagingStep(NamedTuple):
    """An encoded command that advances a staged table from one position to the next."""

    previous: int
    next: int
    command: bytes
    # Other requests stage the same keys at the same positions, so any later position includes it.
    is_shared: bool = False


def unapplied(steps: list[StagingStep], position: int) -> list[StagingStep] | None:
    """Return the steps after a stored position, or None if they cannot follow it."""
    if steps[0].is_shared and position >= steps[0].previous:
        return [step for step in steps if step.next > position]
    positions = [steps[0].previous, *(step.next for step in steps)]
    return steps[positions.index(position) :] if position in positions else None
