"""Runs scenario files, and reports where their output differs from the expected output."""

import difflib
import traceback
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from tests.unit.raft.conformance.confchange import ConfChangeSuite
from tests.unit.raft.conformance.grammar import BadScenario, Directive, read_directives
from tests.unit.raft.conformance.interaction import InteractionSuite
from tests.unit.raft.conformance.quorum import QuorumSuite


class Suite(Protocol):
    """Carries out the directives of one file."""

    @property
    def commands(self) -> Mapping[str, Callable[..., object]]:
        """The handler of each known command."""

    def run(self, directive: Directive) -> str:
        """Return a directive's output. Raises BadScenario if it cannot be carried out."""


SUITES: dict[str, Callable[[], Suite]] = {
    "interaction": InteractionSuite,
    "generated": InteractionSuite,
    "confchange": ConfChangeSuite,
    "quorum": QuorumSuite,
}


@dataclass(frozen=True)
class Outcome:
    """The result of running one file."""

    path: Path
    directive_count: int
    failed_count: int
    """Number of directives that had the wrong output or could not be carried out."""
    report: str
    """A description of the failures; empty if there are none."""


def scenario_files(folder: Path) -> list[Path]:
    """Return the sorted scenario files under *folder*, or *folder* itself if it is a file."""
    return [folder] if folder.is_file() else sorted(folder.rglob("*.txt"))


def suite_for(path: Path, directives: list[Directive]) -> Suite:
    """Return a new suite, chosen by the file's directory or else by its first command."""
    if path.parent.name in SUITES:
        return SUITES[path.parent.name]()
    for make in SUITES.values():
        suite = make()
        if directives[0].command in suite.commands:
            return suite
    raise BadScenario(f"line {directives[0].line}: unknown command {directives[0].command}")


def run_file(path: Path) -> Outcome:
    """Run one file from a fresh state. Failures are reported in the outcome, never raised."""
    try:
        directives = read_directives(path)
        suite = suite_for(path, directives)
        for directive in directives:
            if directive.command not in suite.commands:
                raise BadScenario(f"line {directive.line}: unknown command {directive.command}")
    except (BadScenario, UnicodeDecodeError) as error:
        return Outcome(path, 0, 1, f"{path}: {error}\n")
    printed: list[list[str]] = []
    fault = ""
    for directive in directives:
        try:
            printed.append(lines_of(suite.run(directive)))
        # Report any exception with its location, so that the other files still run.
        except Exception:
            fault = f"{path}: line {directive.line}: {directive.command} raised\n"
            fault += traceback.format_exc()
            break
    differing = [d for d, lines in zip(directives, printed, strict=False) if d.expected != lines]
    diff = "".join(difference(path, directives[: len(printed)], printed)) if differing else ""
    return Outcome(path, len(directives), len(differing) + bool(fault), diff + fault)


def lines_of(output: str) -> list[str]:
    """Split a directive's output into lines. The final newline is optional."""
    return output.removesuffix("\n").split("\n") if output else []


def difference(path: Path, directives: list[Directive], printed: list[list[str]]) -> Iterator[str]:
    """Yield a unified diff between the expected and the actual output."""
    expected_lines: list[str] = []
    printed_lines: list[str] = []
    for directive, lines in zip(directives, printed, strict=True):
        expected_lines += [*directive.source, *directive.expected, ""]
        printed_lines += [*directive.source, *lines, ""]
    for line in difflib.unified_diff(
        expected_lines, printed_lines, f"{path} (expected)", f"{path} (printed)", n=5, lineterm=""
    ):
        yield f"{line}\n"
