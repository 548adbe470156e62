"""A scenario as text: a setup, and a step on each line. README.md describes the format."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple, Self

Value = int | float | str
SECTIONS = "setup", "limits", "flags"


class Step(NamedTuple):
    """An operation, with the arguments that differ from its defaults.

    Two arguments apply to all operations: the following step begins after `next` seconds instead
    of at the end of this one, and the client is killed after `abandon` seconds.
    """

    name: str
    arguments: Mapping[str, Value] = {}

    def __str__(self) -> str:
        return " ".join([self.name, *(f"{name}={value}" for name, value in self.arguments.items())])

    @classmethod
    def parse(cls, line: str) -> Self:
        name, *words = line.split()
        pairs = [word.partition("=") for word in words]
        if not all(sign for _, sign, _ in pairs):
            raise ValueError(f"expected NAME=VALUE after the first word: {line}")
        return cls(name, {key: value_of(text) for key, _, text in pairs})


SETTLE = Step("settle")  # waits for all steps, lets the clusters heal, and checks them


def value_of(text: str) -> Value:
    for kind in int, float:
        try:
            return kind(text)
        except ValueError:
            continue
    return text


@dataclass(frozen=True)
class Script:
    setup: Mapping[str, Value] = field(default_factory=dict)  # see tree.Setup
    limits: Mapping[str, Value] = field(default_factory=dict)  # of regatta.base.limits
    flags: Mapping[str, Value] = field(default_factory=dict)  # of all nodes
    steps: tuple[Step, ...] = ()

    def __str__(self) -> str:
        head = [Step(name, getattr(self, name)) for name in SECTIONS if getattr(self, name)]
        return "".join(f"{line}\n" for line in (*head, *self.steps))

    def with_seed(self, seed: int) -> Self:
        """Return the same scenario with other latencies and random numbers."""
        return replace(self, setup={**self.setup, "seed": seed})

    @classmethod
    def parse(cls, text: str) -> Self:
        lines = (line.partition("#")[0].strip() for line in text.splitlines())
        steps = [Step.parse(line) for line in lines if line]
        sections = {step.name: step.arguments for step in steps if step.name in SECTIONS}
        return cls(**sections, steps=tuple(step for step in steps if step.name not in SECTIONS))
