"""Each CI stage has a time limit, and the last lines of the output say why it failed."""

import signal
import subprocess
from pathlib import Path

import pytest

from testing.waiting import TIMEOUT_S

pytestmark = pytest.mark.long
STAGES = Path(__file__).parents[2] / ".ci/stages"
SCRIPT = """set -euo pipefail
finally() { echo cleaned up; }
. "$0"
stage 60 echo first
stage "$@"
echo "${#times[@]} stages"
"""


def start(limit_s: int, script: str) -> "subprocess.Popen[str]":
    """Run a script as the second stage."""
    command = ["bash", "-c", SCRIPT, STAGES, str(limit_s), "bash", "-c", script]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("echo all; echo that; exit 3", "\nall\nthat\n"),
        (
            "echo ENDED b: Timeout; echo F; echo FAILED a; echo FAILED b; exit 1",
            "\nFAILED b\nFAILED a\nENDED b: Timeout\n",
        ),
        ("echo begun; sleep 600", " (timed out after 5 s)\nbegun\n"),
    ],
)
def test_last_lines_report_failure(script: str, expected: str) -> None:
    process = start(5 if "sleep" in script else 600, script)
    output, errors = process.communicate(timeout=TIMEOUT_S)
    assert errors == f"=== FAILED: bash -c {script}{expected}"
    assert output.endswith("\ncleaned up\n")
    assert process.returncode == 1


def test_terminated_run_names_current_stage() -> None:
    process = start(600, "echo begun; sleep 600")
    assert process.stdout is not None
    while process.stdout.readline() != "begun\n":
        pass
    process.send_signal(signal.SIGTERM)
    output, errors = process.communicate(timeout=TIMEOUT_S)
    assert errors == "=== FAILED: bash -c echo begun; sleep 600\nbegun\n"
    assert output == "cleaned up\n"


@pytest.mark.parametrize("status", [0, 3])
def test_background_stage_runs_concurrently_and_is_reported_last(tmp_path, status) -> None:
    script = f"""set -euo pipefail
        finally() {{ :; }}
        . "$0"
        mkfifo pipe
        start_stage 600 sh -c 'echo one >pipe; echo two; exit {status}'
        stage 600 cat pipe
        end_stage"""
    command = ["bash", "-c", script, STAGES]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=TIMEOUT_S)
    name = f"sh -c echo one >pipe; echo two; exit {status}"
    assert done.stdout == f"=== cat pipe\none\n=== {name}\ntwo\n"
    assert done.stderr == (f"=== FAILED: {name}\ntwo\n" if status else "")
    assert done.returncode == bool(status)


def test_completed_stages_are_counted() -> None:
    output, errors = start(600, "echo second").communicate(timeout=TIMEOUT_S)
    assert output.endswith("second\n2 stages\ncleaned up\n")
    assert errors == ""
