"""`make test` skips the long tests, unless its arguments select them."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from testing.selection import apply_quick_cases, mostly_long
from testing.waiting import TIMEOUT_S

ROOT = Path(__file__).parents[2]
SUITE = """
import pytest
from testing.selection import examples

def test_quick(): print("examples:", examples(100))

@pytest.mark.long
def test_long(): assert False
"""
QUICK = {"test_quick", "examples: 15"}
FULL = {"test_quick", "test_long", "examples: 100"}


def run_quick(folder: Path, arguments: str) -> set[str]:
    """Return the names of the tests that ran, and the number of property examples."""
    (folder / "pytest.ini").write_text("[pytest]\nmarkers = long\n")
    (folder / "test_suite.py").write_text(SUITE)
    (folder / "conftest.py").write_text(
        "from testing.selection import register_profiles\nregister_profiles()\n"
    )
    command = [sys.executable, "-m", "pytest", "-p", "testing.selection", "--quick", "-rA"]
    output = subprocess.run(
        [*command, "--tb=short", *shlex.split(arguments)],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
    ).stdout
    return set(re.findall(r"(?<=py::)test_\w+|examples: \d+", output))


@pytest.mark.parametrize(
    "arguments", mostly_long(["", "-n1", "--ignore tests/other", "-k 'not x'"])
)
def test_long_tests_are_deselected(tmp_path: Path, arguments: str) -> None:
    assert run_quick(tmp_path, arguments) == QUICK


@pytest.mark.long
@pytest.mark.parametrize("arguments", ["./test_suite.py", "-n1 .", "-ksuite", "-k suite"])
def test_selected_tests_run_in_full(tmp_path: Path, arguments: str) -> None:
    assert run_quick(tmp_path, arguments) == FULL


@pytest.mark.long
def test_last_failed_reruns_long_test(tmp_path: Path) -> None:
    assert run_quick(tmp_path, "--lf") == set()
    assert run_quick(tmp_path, "-m long") == {"test_long"}
    assert run_quick(tmp_path, "--lf") == {"test_long"}


class Case:
    """The parts of a collected test that apply_quick_cases() uses."""

    def __init__(self, name: str, *marks: pytest.MarkDecorator) -> None:
        self.name = self.nodeid = name
        self.marks = {mark.name: mark for mark in marks}
        self.get_closest_marker = self.marks.get

    def add_marker(self, name: str) -> None:
        self.marks[name] = getattr(pytest.mark, name)


def test_each_test_keeps_the_same_quick_cases_in_any_order() -> None:
    def quick_names(numbers: range) -> list[str]:
        two = pytest.mark.quick_cases(2)
        cases = [Case(f"{test}[{number}]", two) for test in "ab" for number in numbers]
        cases += [Case(f"a[long {number}]", two, pytest.mark.long) for number in range(100)]
        cases += [Case(f"c[{number}]") for number in numbers]
        apply_quick_cases(cases)
        return sorted(case.name for case in cases if "long" not in case.marks)

    names = quick_names(range(5))
    assert [name[0] for name in names] == list("aabbccccc")
    assert quick_names(range(5)[::-1]) == names
