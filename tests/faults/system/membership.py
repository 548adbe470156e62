"""What the members of a cluster can be, given the outcomes of the requests to change them."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from regatta_client import MemberStatus, Outcome, RegattaError
from tests.faults.system.invariants import Invariant

ROLE, IS_DRAINED = "role", "is_drained"
VOTER, LEARNER, LEAVING, ABSENT = "voter", "learner", "leaving", "absent"


@dataclass(eq=False)
class Assignment:
    """A value that a request gives to an attribute of a member."""

    node: int
    attribute: str
    value: object
    is_optional: bool = False  # the request can succeed without it
    has_ended: bool = False  # it cannot take effect later

    def overwrites(self, other: "Assignment") -> bool:
        is_same = (self.node, self.attribute) == (other.node, other.attribute)
        return is_same and other.has_ended and not self.is_optional


class Membership:
    def __init__(self) -> None:
        self._possible: list[Assignment] = []
        self.is_known = False  # lost disks can undo any change

    @property
    def is_in_doubt(self) -> bool:
        return not all(candidate.has_ended for candidate in self._possible)

    def assume(self, node: int, role: str = ABSENT, *, is_drained: bool = False) -> None:
        self._possible += [
            Assignment(node, ROLE, role, has_ended=True),
            Assignment(node, IS_DRAINED, is_drained, has_ended=True),
        ]

    @contextmanager
    def attempt(self, *effects: Assignment) -> Iterator[None]:
        """Note the outcome of the request that the block sends."""
        outdated = [
            old for old in self._possible if any(effect.overwrites(old) for effect in effects)
        ]
        self._possible += effects
        try:
            yield
        except RegattaError as error:
            if error.outcome == Outcome.NOT_APPLIED:
                self._exclude(effects)
            raise
        self._exclude(outdated)
        for effect in effects:
            effect.has_ended = True

    def _exclude(self, assignments: Sequence[Assignment]) -> None:
        self._possible = [candidate for candidate in self._possible if candidate not in assignments]

    def check(self, members: Mapping[int, MemberStatus]) -> None:
        """Check the members after all changes have finished, and continue from them."""
        actual = {(candidate.node, ROLE): ABSENT for candidate in self._possible}
        for node, member in members.items():
            actual |= {(node, ROLE): member.role, (node, IS_DRAINED): member.is_drained}
        possible = {
            ((candidate.node, candidate.attribute), candidate.value) for candidate in self._possible
        }
        Invariant.EFFECTS.check(
            not self.is_known or actual.items() <= possible,
            "the members do not match the outcomes of their changes",
            actual.items() - possible,
            *self._possible,
        )
        self._possible, self.is_known = [], True
        for node, member in members.items():
            self.assume(node, member.role, is_drained=member.is_drained)
