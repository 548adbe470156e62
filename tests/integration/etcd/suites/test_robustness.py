"""Checks histories with the model of etcd's robustness tests, while nodes are paused in turn."""

import itertools
import random
import signal
import subprocess
import threading
import time
from collections.abc import Sequence
from pathlib import Path

import pytest

from testing.etcd import etcd_cluster, etcd_url
from testing.faults import under_load
from testing.program import Program
from tests.integration.etcd.suites.programs import needs_go, robustness

pytestmark = [pytest.mark.long, needs_go]

TRAFFIC_S = 20
# Most pauses cause an election, and some outlast the timeout of requests in robustness/record.go.
PAUSE_S = 0.3, 2.5
REST_S = 1.0

# The alterations in robustness/alterations.go that make a history wrong, and the reason to expect.
FAULTS = {
    "header-in-gap": "which has no event",
    "shared-revision": "no request causes the events|linearization: Failure",
    "swapped-revisions": "no request causes the events|linearization: Failure",
    "stale-read": "linearization: Failure",
    "wrong-past": "serializable: Failure",
    "unwatched-write": "which has no event",
    "missed-event": "broke Resumable",
    "early-progress": "broke Bookmarkable",
    "no-previous-value": "has no previous value",
    "needless-error": "failed without a cause",
}


def record(path: Path, traffic: str, urls: Sequence[str], nodes: Sequence[Program]) -> None:
    """Write the history of one kind of *traffic* to *path*, and pause the *nodes* meanwhile."""

    def pause_in_turn(stop: threading.Event) -> None:
        for node in itertools.cycle(nodes):
            if stop.wait(REST_S):
                return
            node.process.send_signal(signal.SIGSTOP)
            time.sleep(random.uniform(*PAUSE_S))
            node.process.send_signal(signal.SIGCONT)

    command = [robustness(), "record", path, traffic, f"{TRAFFIC_S}s", *urls]
    with under_load([pause_in_turn]):
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def verdict(path: Path, *alterations: str) -> str:
    command = [robustness(), "check", path, *alterations]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode in (0, 1), done.stderr
    return done.stdout.splitlines()[-1]


@pytest.fixture(scope="module", params=["kubernetes", "leases"])
def history(request, tmp_path_factory) -> Path:
    directory = tmp_path_factory.mktemp(request.param)
    path = directory / f"{request.param}.json"
    with etcd_cluster(directory) as nodes:
        record(path, request.param, [etcd_url(node) for node in nodes], nodes)
        for node in nodes:
            assert node.is_running(), node.stderr
            assert "Traceback" not in node.stderr, node.stderr
    return path


def test_model_accepts_history(history, record_property):
    text = verdict(history)
    record_property("etcd's robustness model", f"{history.stem}: {text}")
    assert text.startswith("accepted: "), f"{text}\nThe history is in {history}."
    counts = dict(word.split("=") for word in text.split()[1:])
    for name in ("revisions", "past_reads", "compactions", "events", "progress"):
        assert int(counts[name]) > 0, f"the history has no {name}"


def test_width_of_gaps_does_not_change_verdict(history):
    assert verdict(history, "wider-gaps").startswith("accepted: ")


@pytest.mark.parametrize("fault", FAULTS)
def test_model_rejects_wrong_history(history, fault):
    text = verdict(history, fault)
    assert text.startswith("rejected: ")
    assert any(reason in text for reason in FAULTS[fault].split("|")), text
