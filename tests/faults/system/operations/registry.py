"""The list of operations, and the values that their arguments can have."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Any

from tests.faults.system.script import Value
from tests.faults.system.tree import Cluster
from tests.faults.system.world import World

# The first value is the default. Repeated values are more likely.
ANYWHERE = "leader", "leader", "hub", "region", "edge"
LEADER = *["leader"] * 10, "hub", "region", "edge"
FOLLOWER = "follower", "follower", "hub", "region", "edge"
TABLE = ("t",)  # each seed has its own
KEYS = [f"{prefix}{number}".encode() for prefix in "ab" for number in range(10)]
KEY = "a0", "a0", "a1", "a9", "b0", "b5"
KEY_SPAN = "a0-a1", "a0-a4", "a0-b9", "a0-b9", "a3-b2", "b0-b9"
PREFIX = "", "", "a", "b"
TTL = 0, 0, 0, 0, 1, 5, 600
YES_OR_NO, RARELY = (0, 1), (0, 0, 0, 1)
DURATION = 0.1, 0.005, 1, 3, 3, 12


class Actor(Enum):
    APPLICATION, OPERATOR, FAULT = range(3)


@dataclass
class Place:
    """Where a step acts, from its arguments `at`, `node` and `table`."""

    world: World
    cluster: Cluster
    node: int  # 0 stands for all nodes
    table: str

    def client(self) -> Any:
        return self.world.client(self.cluster, self.node)

    def attempt(self, name: str, *arguments: Any, **options: Any) -> Any:
        return self.world.attempt(name, self.table, *arguments, **options)

    def command(self, *arguments: object) -> Any:
        return self.world.command(*arguments, at=self.cluster, node=self.node)

    def head(self) -> Any:
        return self.world.ledger.head(self.cluster.name, self.table)

    def earlier_revision(self, back: int) -> int:
        """Return the revision before the last *back* changes, or as many as there are."""
        versions = [
            ancestor
            for ancestor in self.head().version.lineage()
            if ancestor.causes and ancestor.before.exists
        ]
        return (
            versions[:back][-1].before.revision if versions[:back] else self.head().state.revision
        )


@dataclass(frozen=True)
class Operation:
    run: Callable[..., Awaitable[None]]
    actor: Actor
    choices: Mapping[str, Sequence[Value]]
    needs: str  # a field of Setup
    weight: float
    can_be_abandoned: bool


OPERATIONS: dict[str, Operation] = {}


def operation(
    actor: Actor,
    *,
    needs: str = "",
    weight: float = 1,
    is_procedure: bool = False,
    **choices: Sequence[Value],
) -> Callable:
    """Register a coroutine function, which gets a Place and its other arguments.

    A fault, or a procedure that stops nodes, always runs to its end.
    """

    def register(run: Callable) -> Callable:
        all_choices = {"at": ANYWHERE, "node": (0, 1, 2, 3), **choices}
        can_be_abandoned = actor is not Actor.FAULT and not is_procedure
        OPERATIONS[run.__name__] = Operation(
            run, actor, all_choices, needs, weight, can_be_abandoned
        )
        return run

    return register


def keys_in(span: str) -> list[bytes]:
    first, _, last = span.encode().partition(b"-")
    return [key for key in KEYS if first <= key <= last]
