"""A build step prints one line, unless it fails."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from testing.waiting import TIMEOUT_S

pytestmark = pytest.mark.long
STEP = Path(__file__).parents[2] / ".ci/step"


@pytest.mark.parametrize(
    ("script", "shown"),
    [
        ("echo warning >&2; true", ""),
        ("echo the reason; exit 3", "the reason\n"),
        (
            "echo 'Retrying after connection broken by NewConnectionError'; exit 1",
            "This step needs the network, but cannot reach a server: "
            "try again later, or run make VERBOSE=1 for details.\n",
        ),
    ],
)
def test_step_prints_details_only_on_failure(script: str, shown: str) -> None:
    environment = {"PATH": os.environ["PATH"]}
    done = subprocess.run(
        [STEP, "Compiling", "sh", "-c", script],
        env=environment,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert done.stdout == "Compiling\n"
    assert done.stderr == shown
    assert (done.returncode == 0) is (shown == "")


def test_interrupted_step_prints_no_traceback() -> None:
    process = subprocess.Popen(
        [STEP, "Compiling", "sh", "-c", "echo Traceback; sleep 9"],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        start_new_session=True,
        text=True,
    )
    assert process.stdout is not None
    assert process.stdout.readline() == "Compiling\n"
    os.killpg(process.pid, signal.SIGINT)
    _, said = process.communicate(timeout=TIMEOUT_S)
    assert said == "Interrupted: run make again to continue.\n"
    assert process.returncode == 130
