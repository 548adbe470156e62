"""Reduces a failing script to the steps and settings that the failure needs."""

import time
from dataclasses import replace

from tests.faults.system.player import check_script
from tests.faults.system.reports import Report
from tests.faults.system.running import Runner
from tests.faults.system.script import Step


class Shrinker:
    def __init__(self, runner: Runner, failure: Report, seconds: float) -> None:
        self._runner, self._until_s = runner, time.monotonic() + seconds
        self._tried: set[str] = set()
        self._accept(failure)

    def shrink(self) -> Report:
        """Return the smallest failure with the same summary that was found in the time."""
        for seeds in 1, 1, 3, 3:  # a change shifts all latencies, so a race may need other ones
            self._seeds = seeds
            self._simplify_setup()
            for section in "steps", "limits", "flags":
                self._remove_items(section)
            self._remove_arguments()
        return self._best

    def _accept(self, report: Report) -> None:
        self._script = replace(report.script, steps=report.script.steps[: report.step_count])
        self._best = report

    def _fails(self, **changes: object) -> bool:
        try:
            check_script(replace(self._script, **changes))
        except ValueError:
            return False
        first = self._script.setup.get("seed", 0)
        for seed in range(first, first + self._seeds):
            script = replace(self._script, **changes).with_seed(seed)
            if time.monotonic() < self._until_s and str(script) not in self._tried:
                self._tried.add(str(script))
                if (report := self._runner.run(script)).summary == self._best.summary:
                    self._accept(report)
                    return True
        return False

    def _simplify_setup(self) -> None:
        for name in reversed([name for name in self._script.setup if name != "seed"]):
            others = {key: value for key, value in self._script.setup.items() if key != name}
            if not self._fails(setup=others) and self._script.setup[name] == 3:
                self._fails(setup={**self._script.setup, name: 1})

    def _remove_items(self, section: str) -> None:
        """Remove all steps of one kind, and then ever smaller runs of items."""
        kind = type(getattr(self._script, section))

        def items() -> list:
            found = getattr(self._script, section)
            return list(found.items() if kind is dict else found)

        for name in dict.fromkeys(step.name for step in self._script.steps if section == "steps"):
            self._fails(steps=tuple(step for step in self._script.steps if step.name != name))
        size = len(items())
        while size:
            start = 0
            while start < len(items()):
                if not self._fails(**{section: kind(items()[:start] + items()[start + size :])}):
                    start += size
            size //= 2

    def _remove_arguments(self) -> None:
        for index, name in [
            (index, name)
            for index, step in enumerate(self._script.steps)
            for name in step.arguments
        ]:
            steps = list(self._script.steps)
            if index < len(steps):
                steps[index] = Step(
                    steps[index].name,
                    {
                        key: argument
                        for key, argument in steps[index].arguments.items()
                        if key != name
                    },
                )
                self._fails(steps=tuple(steps))
