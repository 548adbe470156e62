"""The stages of `make release-check` run every test, and each allowed skip has a reason."""

import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
STAGES = re.findall(r"^[\w.-]+ +\d+ +(.+)", (ROOT / ".ci/release-stages").read_text(), re.MULTILINE)


def output_of(script: str) -> str:
    variables = os.environ | {"MAKEFLAGS": "", "ARGS": ""}
    return subprocess.check_output(script, shell=True, cwd=ROOT, env=variables, text=True)


def pytest_arguments(stage: str) -> list[str]:
    """Return the arguments of each run of pytest in a stage, except for other builds."""
    calls = re.findall(r"\bmake (?!test-python)([^&]+)", stage)
    recipes = "".join(output_of(f"make --dry-run {call}") for call in calls)
    return re.findall(r"^(?:REGATTA_\w+=\w+ )*\S+ -m pytest (.*)", recipes, re.MULTILINE)


def collected(arguments: str) -> set[str]:
    output = output_of(f"{sys.executable} -m pytest {arguments} --collect-only --quiet")
    return set(re.findall(r"^\S+\.py::.*", output, re.MULTILINE))


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_stages_run_every_test_and_every_property_test_in_full() -> None:
    quick, full = set(), set()
    for stage in STAGES:
        for arguments in pytest_arguments(stage):
            tests = collected(arguments)
            # Otherwise tests/conftest.py would not be loaded, and would not report the skips.
            assert any(test.startswith("tests/") for test in tests), stage
            (quick if "--quick" in arguments else full).update(tests)
    assert collected("") == quick | full
    assert collected("-m hypothesis") <= full


def test_stages_include_the_other_checks() -> None:
    targets = ("lint", "types", "long-checks", "upgrades", "mutants", "system-test")
    assert {f"make {target}" for target in targets} <= set(STAGES)


def test_each_stage_runs_through_make_which_installs_what_it_needs() -> None:
    assert [stage for stage in STAGES if not re.match(r"(\w+=\w+ )*make ", stage)] == []


@pytest.mark.parametrize("package", [".", "clients/python"])
def test_stages_test_every_python_that_a_package_claims(package: str) -> None:
    project = tomllib.loads((ROOT / package / "pyproject.toml").read_text())["project"]
    claimed = re.findall(r"Python :: (3\.\d+)", str(project["classifiers"]))
    assert re.findall(r"make test-python VERSION=([\d.]+)", str(STAGES)) == claimed
    assert project["requires-python"] == f">={claimed[0]}"


def test_allowed_skips_have_a_reason_and_still_exist() -> None:
    paths = [
        *ROOT.glob("test*/**/*.py"),
        *ROOT.glob("bench/tests/*.py"),
        *ROOT.glob("tools/make/*"),
    ]
    source = "".join(path.read_text() for path in paths)
    for paragraph in (ROOT / ".ci/allowed-skips").read_text().split("\n\n"):
        assert paragraph.startswith("# ")
        skips = [line for line in paragraph.splitlines() if not line.startswith("#")]
        assert [skip for skip in skips if skip not in source] == []
