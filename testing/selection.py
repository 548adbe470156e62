"""Divides the cases of a test between `make test` and `make test-long`."""

from collections.abc import Iterable

import pytest
from hypothesis import settings

FULL_EXAMPLES = 100  # Hypothesis's default
QUICK_EXAMPLES = 15


def register_profiles() -> None:
    """Make property tests run the same examples each time; `make test` selects "quick"."""
    settings.register_profile("full", deadline=None, derandomize=True, max_examples=FULL_EXAMPLES)
    settings.register_profile("quick", settings.get_profile("full"), max_examples=QUICK_EXAMPLES)
    settings.load_profile("full")


def examples(full_count: int) -> int:
    """Return how many examples a property test runs: all, or a share of them in `make test`."""
    return max(full_count * settings().max_examples // FULL_EXAMPLES, 1)


def mostly_long(values: Iterable[object], quick_count: int = 1) -> list[object]:
    """Return parameters, such as seeds, of which only the first run in `make test`."""
    return [
        value if number < quick_count else pytest.param(value, marks=pytest.mark.long)
        for number, value in enumerate(values)
    ]
