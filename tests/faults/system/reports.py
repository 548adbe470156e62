"""What runs have found, and what they have covered."""

from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, fields
from itertools import product

from tests.faults.system.script import Script


@dataclass
class Coverage:
    operator_actions: int = 0
    begun: Counter[str] = field(default_factory=Counter)
    succeeded: Counter[str] = field(default_factory=Counter)
    followed: Counter[tuple[str, str]] = field(default_factory=Counter)  # as the very next step
    overlapped: Counter[tuple[str, str]] = field(default_factory=Counter)  # the first had not ended

    def add(self, other: "Coverage") -> None:
        for one in fields(self):
            setattr(self, one.name, getattr(self, one.name) + getattr(other, one.name))

    def lines(self, names: Collection[str], *, in_full: bool) -> Iterator[str]:
        """Describe the coverage of the operations *names*."""
        yield f"{self.begun.total():,} steps, with {self.operator_actions:,} operator actions"
        count = len(names) ** 2
        for verb, pairs in ("followed", self.followed), ("overlapped", self.overlapped):
            missing = [pair for pair in product(names, names) if not pairs[pair]]
            yield f"{count - len(missing):,} of {count:,} ordered pairs of operations have {verb}"
            for name in names if in_full else ():
                if others := [second for first, second in missing if first == name]:
                    yield f"  {name} was never {verb} by {', '.join(others)}"
        for name in names if in_full else ():
            yield f"{name:18}{self.begun[name]:9,} begun{self.succeeded[name]:9,} succeeded"


@dataclass
class Report:
    """The result of one run."""

    script: Script
    summary: str = ""  # of the violation, if any
    details: str = ""
    step_count: int = 0  # that have begun
    coverage: Coverage = field(default_factory=Coverage)
