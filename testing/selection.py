"""Divides the tests between `make test` and `make test-long`. It is also a pytest plugin."""

import hashlib
import re
from collections import defaultdict
from collections.abc import Iterable

import pytest
from hypothesis import settings

FULL_EXAMPLES = 100  # Hypothesis's default
QUICK_EXAMPLES = 15
QUICK_MARKS = "smoke or not (long or lint)"


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option of `make test`."""
    text = "skip long tests and most property examples, unless other arguments select tests"
    parser.addoption("--quick", action="store_true", help=text)


@pytest.hookimpl(tryfirst=True)  # before Hypothesis loads its profile
def pytest_configure(config: pytest.Config) -> None:
    """Apply --quick."""
    options = config.option
    if not options.quick:
        return
    options.last_failed_no_failures = "none"  # or --lf would start all long tests
    if not _are_tests_chosen(config):
        excluded = f" and ({options.markexpr})" if options.markexpr else ""
        options.markexpr = f"({QUICK_MARKS}){excluded}"
        options.hypothesis_profile = options.hypothesis_profile or "quick"


def has_only_quick_tests(config: pytest.Config) -> bool:
    """Return whether this is a run of `make test` that chooses no tests."""
    return QUICK_MARKS in config.option.markexpr


def _are_tests_chosen(config: pytest.Config) -> bool:
    """Return whether the arguments select specific tests. Exclusions do not count."""
    expressions = (config.option.keyword, config.option.markexpr)
    return (
        config.args_source is pytest.Config.ArgsSource.ARGS
        or config.option.lf
        or any(each and not re.match(r"[\s(]*not\b", each) for each in expressions)
    )


def register_profiles() -> None:
    """Make property tests run the same examples each time; `make test` selects "quick"."""
    settings.register_profile("full", deadline=None, derandomize=True, max_examples=FULL_EXAMPLES)
    settings.register_profile("quick", settings.get_profile("full"), max_examples=QUICK_EXAMPLES)
    settings.load_profile("full")


def examples(full_count: int) -> int:
    """Return how many examples a property test runs: all, or a share of them in `make test`."""
    return max(full_count * settings().max_examples // FULL_EXAMPLES, 1)


def mostly_long(values: Iterable[object], quick_count: int = 1) -> list[object]:
    """Return parameters, such as seeds, of which `make test` runs the first *quick_count*."""
    return [
        value if number < quick_count else pytest.param(value, marks=pytest.mark.long)
        for number, value in enumerate(values)
    ]


def apply_quick_cases(items: Iterable[pytest.Item]) -> None:
    """Mark the cases of each test with the mark `quick_cases(count)` as long, except for *count*.

    A hash of their names chooses these, since the first cases differ in only one parameter.
    """
    tests: dict[tuple[str, int], list[pytest.Item]] = defaultdict(list)
    for item in items:
        mark = item.get_closest_marker("quick_cases")
        if mark and not item.get_closest_marker("long"):
            tests[item.nodeid.partition("[")[0], mark.args[0]].append(item)
    for (_, count), cases in tests.items():
        cases.sort(key=lambda case: hashlib.sha256(case.name.encode()).digest())
        for case in cases[count:]:
            case.add_marker("long")
