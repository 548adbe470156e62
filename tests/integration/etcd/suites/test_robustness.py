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
from tests.integration.etcd.situations import SITUATIONS, bring_about, flags_of
from tests.integration.etcd.suites.programs import needs_go, robustness

pytestmark = [pytest.mark.long, needs_go]

TRAFFIC = "kubernetes", "leases"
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


def history_of(directory: Path, traffic: str, situation: str) -> Path:
    path = directory / f"{traffic}-{situation}.json"
    with etcd_cluster(directory, 3, *flags_of(situation)) as nodes:
        bring_about(situation, nodes[0], directory)
        record(path, traffic, [etcd_url(node) for node in nodes], nodes)
        for node in nodes:
            assert node.is_running(), node.stderr
            assert "Traceback" not in node.stderr, node.stderr
    return path


@pytest.fixture(scope="module", params=TRAFFIC)
def history(request, tmp_path_factory) -> Path:
    return history_of(tmp_path_factory.mktemp(request.param), request.param, "new")


def assert_accepted(history: Path, record_property, *, has_compactions: bool = True) -> None:
    text = verdict(history)
    record_property("etcd's robustness model", f"{history.stem}: {text}")
    assert text.startswith("accepted: "), f"{text}\nThe history is in {history}."
    counts = dict(word.split("=") for word in text.split()[1:])
    for name in "revisions", "past_reads", "events", "progress", *["compactions"] * has_compactions:
        assert int(counts[name]) > 0, f"the history has no {name}"


def test_model_accepts_history(history, record_property):
    assert_accepted(history, record_property)


@pytest.mark.parametrize("traffic", TRAFFIC)
@pytest.mark.parametrize("situation", [name for name in SITUATIONS if name != "new"])
def test_model_accepts_history_in_situation(tmp_path, traffic, situation, record_property):
    # This traffic compacts at any revision from 1 on, so it never finds a restored table's few.
    has_compactions = (traffic, situation) != ("leases", "restored")
    history = history_of(tmp_path, traffic, situation)
    assert_accepted(history, record_property, has_compactions=has_compactions)


def test_width_of_gaps_does_not_change_verdict(history):
    assert verdict(history, "wider-gaps").startswith("accepted: ")


@pytest.mark.parametrize("fault", FAULTS)
def test_model_rejects_wrong_history(history, fault):
    text = verdict(history, fault)
    assert text.startswith("rejected: ")
    assert any(reason in text for reason in FAULTS[fault].split("|")), text
