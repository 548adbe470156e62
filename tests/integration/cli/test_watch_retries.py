"""The input of a `regatta watch` command after a failure, and after the state is replaced."""

import asyncio
import json
from collections.abc import AsyncIterator, Callable, Sequence
from itertools import pairwise
from typing import Any

import pytest

from regatta.cli.watching.change_batch import ChangeBatch
from regatta.cli.watching.change_lines import as_text
from regatta.cli.watching.replacing import with_deletes
from regatta.cli.watching.runner import Runner
from regatta_client import Change, Pair, Position, Update
from testing import virtual_time

BEGIN, END = Update("state-begin", Position(0)), Update("state-end", Position(2))


def put(key: str, value: str = "", kind: Any = "changes") -> Update:
    pair = Pair(key.encode(), value.encode(), 2, 2)
    return Update(kind, Position(2), (Change(pair.key, pair.value, 2, pair, None, Position(2)),))


class Recorded(Runner):
    """Records its runs instead of starting processes, which virtual time would not wait for."""

    def __init__(self, succeeds: Callable[[list[str]], bool]) -> None:
        super().__init__([], "users", keys_only=False, fails_fast=False)
        self._succeeds = succeeds
        self.times_s: list[float] = []
        self.inputs: list[list[str]] = []

    async def _run(self, changes: ChangeBatch) -> str:
        with changes.file() as file:
            lines = [json.loads(line) for line in file]
        words = [
            other["key"] + other["value"] if "key" in other else other["event"] for other in lines
        ]
        self.times_s.append(asyncio.get_running_loop().time())
        self.inputs.append(words)
        return "" if self._succeeds(words) else "it failed"


def play(runner: Runner, *steps: Update | float) -> None:
    """Play *steps* (updates, or seconds to wait), then end the watch."""

    async def run() -> None:
        running = asyncio.create_task(runner.run())
        for step in steps:
            await (runner.add(step) if isinstance(step, Update) else asyncio.sleep(step))
        runner.finish()
        await running

    virtual_time.run(run())


def test_backoff_doubles_up_to_limit_and_new_change_shortens_it() -> None:
    runner = Recorded(lambda words: "b" in words)
    play(runner, put("a"), 95, put("b"), 100)
    waits_s = [later - earlier for earlier, later in pairwise(runner.times_s)]
    assert waits_s == pytest.approx([1, 2, 4, 8, 16, 30, 30, 4], abs=0.01)
    assert runner.inputs == [["a"]] * 8 + [["a", "b"]]


def test_retry_never_gets_partial_state() -> None:
    runner = Recorded(lambda words: "state-end" in words)
    play(runner, put("a"), 0.5, put("b"), BEGIN, put("c", kind="state"), 2, END, 100)
    assert runner.inputs == [["a"], ["a"], ["a", "b", "state-begin", "c", "state-end"]]


def test_retries_stop_when_watch_ends() -> None:
    runner = Recorded(lambda _: False)
    play(runner, put("a"), 0.5)
    assert runner.inputs == [["a"], ["a"]]


def test_failed_changes_are_compacted_when_they_fill_a_batch(monkeypatch) -> None:
    monkeypatch.setattr("regatta.cli.watching.change_batch.batch_bytes_max", 1000)
    runner = Recorded(lambda words: words[-1] == "a999")
    play(runner, put("z"), *(put("a", str(number)) for number in range(1000)), 100)
    assert (runner.inputs[-1][0], runner.inputs[-1][-1]) == ("z", "a999")
    assert max(map(len, runner.inputs)) < 25


def test_changes_queue_after_full_batch_and_none_is_lost(monkeypatch) -> None:
    monkeypatch.setattr("regatta.cli.watching.change_batch.batch_bytes_max", 1000)
    runner = Recorded(lambda _: len(runner.inputs) > 5)
    keys = [str(number) for number in range(100)]
    play(runner, *map(put, keys), 100)
    assert [key for words in runner.inputs[5:] for key in words] == keys
    assert max(map(len, runner.inputs)) < 25


A = put("a", "1", "state")


@pytest.mark.parametrize(
    ("range_end", "is_resumed", "updates", "lines"),
    [
        (b"b", False, [BEGIN, A, END], ["put a 1"]),
        (b"b", False, [BEGIN, A, END, BEGIN, END], ["put a 1", "delete-range a b"]),
        (b"b", False, [BEGIN, A, BEGIN, A, END], ["put a 1", "delete-range a b", "put a 1"]),
        (b"\0", True, [BEGIN, A, END], [r"delete-range a \x00", "put a 1"]),
        (b"", False, [BEGIN, END], []),
        (b"", False, [BEGIN, A, END, BEGIN, END], ["put a 1", "delete a"]),
        (b"", True, [BEGIN, A, END], ["put a 1"]),
        (b"", True, [BEGIN, END], ["delete a"]),
    ],
)
def test_new_state_deletes_previous_state(
    range_end: bytes, is_resumed: bool, updates: Sequence[Update], lines: list[str]
) -> None:
    async def source() -> AsyncIterator[Update]:
        for update in updates:
            yield update

    async def printed() -> list[str]:
        return [
            " ".join(line.decode().split())
            async for update in with_deletes(source(), b"a", range_end, is_resumed=is_resumed)
            for line in as_text(update, for_people=False, keys_only=False)
        ]

    assert asyncio.run(printed()) == lines
