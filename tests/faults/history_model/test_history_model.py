"""Reads of the past, changes, diffs, rollbacks and watch events agree with the reference."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.faults.history_model.nodes import SETUPS, Node, started
from tests.faults.history_model.scenario import play


@pytest.fixture(scope="module")
def shared_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Node]]:
    with started("single", tmp_path_factory.mktemp("history")) as nodes:
        yield nodes


def test_history_matches_reference(shared_node: list[Node]) -> None:
    play(shared_node, "quick", seed=0, rounds=1)


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("setup", SETUPS)
def test_history_matches_reference_across_expiry_trimming_and_failures(
    tmp_path: Path, setup: str
) -> None:
    with started(setup, tmp_path) as nodes:
        play(nodes, setup, seed=1, rounds=1 if setup == "cluster" else 2)
