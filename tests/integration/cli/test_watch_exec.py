"""`regatta watch --exec`: when the command runs, what it receives, and how it is stopped."""

import asyncio
import json
import re
import signal
from pathlib import Path

import pytest

from regatta.cli.exits import FAILED, INTERRUPTED, NOT_FOUND
from regatta.cli.watching.runner import Runner
from regatta_client import Change, Pair, Position, Put, Table, Update
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.integration.cli.user import User
from tests.integration.cli.watching import client_of, watching

pytestmark = pytest.mark.long
SHOW = 'echo "$REGATTA_COUNT $REGATTA_EVENT $REGATTA_KEY=${REGATTA_VALUE-none}"'


def change_of(key: bytes) -> Update:
    """Return the watch update for a put of *key*."""
    position = Position(2)
    change = Change(key, b"", 2, Pair(key, b"", 2, 2), None, position)
    return Update("changes", position, (change,))


def test_changes_during_run_are_batched_for_next_run(user: User, users: Table) -> None:
    """The first change starts the command immediately; later ones wait until it exits."""
    script = f"echo begin; {SHOW}; until test -e go; do sleep 0.02; done; echo end"
    with watching(user, users, "--exec", script) as watch:
        users["a"] = "0"
        assert watch.lines(2) == ["begin", "1 put a=0"]
        for number in range(10):
            users["b"] = str(number)
        users.txn(then=[Put("c", "1"), Put("d", "2")])
        (user.home / "go").touch()
        assert watch.lines(4) == ["end", "begin", "3 put d=2", "end"]
        users.delete("a")
        assert watch.lines(3) == ["begin", "1 delete a=none", "end"]
        assert watch.end() == (INTERRUPTED, b"", b"")


def test_keys_and_values_are_never_executed(user: User, users: Table) -> None:
    text = "$(touch ran) `touch ran`; touch ran \"'\n%s"
    with watching(user, users, "--exec", 'printf "%s\\0" "$REGATTA_KEY" "$REGATTA_VALUE"') as watch:
        users[text] = text
        expected = f"{text}\0{text}\0".encode()
        assert watch.out.read(len(expected)) == expected
    assert not (user.home / "ran").exists()


def test_data_unfit_for_variables_is_on_standard_input(user: User, users: Table) -> None:
    large = "x" * 1_000_000
    script = f"{SHOW}; cat; echo"
    with watching(user, users, "--", "sh", "-c", script) as watch:
        for key, value, shown in (
            ("zero", "a\0b", "1 put zero=none"),
            ("a\0b", "1", "1 put =1"),
            ("large", large, "1 put large=none"),
        ):
            users[key] = value
            first, change, end = watch.lines(3)
            found = json.loads(change)
            assert (first, found["key"], found["value"], end) == (shown, key, value, "")


def test_initial_state_is_passed_in_one_run(user: User, users: Table) -> None:
    users.update({"a": "1", "b": "2"})
    with watching(user, users, "--state", "--exec", SHOW) as watch:
        assert watch.lines(1) == ["2 put b=2"]
        users["a"] = "3"
        assert watch.lines(1) == ["1 put a=3"]


def test_failed_command_is_reported_and_retried(user: User, users: Table) -> None:
    users.update({"a": "1", "b": "2"})
    with watching(user, users, "--state", "--exec", f"test -e go && {SHOW}") as watch:
        assert watch.said() == "the command failed with exit code 1; retrying within 1 s"
        (user.home / "go").touch()
        assert watch.lines(1) == ["2 put b=2"]


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGKILL])
def test_whole_process_tree_is_stopped(user: User, users: Table, number: int) -> None:
    """The output of the watch ends only when all processes that share it have exited."""
    script = "setsid sh -c 'echo begin; exec sleep 600' & timeout 600 sleep 600; echo continued"
    with watching(user, users, "--exec", script) as watch:
        users["a"] = "1"
        assert watch.lines(1) == ["begin"]
        assert watch.end(number)[1] == b""


def test_second_signal_kills_command(user: User, users: Table) -> None:
    script = "trap 'echo ignored' TERM; echo begin; while :; do sleep 0.05; done"
    with watching(user, users, "--exec", script) as watch:
        users["a"] = "1"
        assert watch.lines(1) == ["begin"]
        watch.process.terminate()
        assert watch.lines(1) == ["ignored"]
        assert watch.end(signal.SIGTERM)[:2] == (-signal.SIGTERM, b"")


def test_fail_fast_exits_on_failure(user: User, users: Table) -> None:
    with watching(user, users, "--fail-fast", "--exec", "kill -9 $$") as watch:
        users["a"] = "1"
        assert watch.said() == "the command was killed by signal 9 (Killed)"
        assert watch.process.wait(TIMEOUT_S) == FAILED


def test_table_deletion_ends_watch_after_pending_changes_are_run(
    user: User, users: Table, node: Daemon
) -> None:
    script = f"echo begin; until test -e go; do sleep 0.02; done; {SHOW}"
    with watching(user, users, "--exec", script) as watch, client_of(node) as client:
        users["a"] = "1"
        assert watch.lines(1) == ["begin"]
        users["b"] = "2"
        client.tables.delete(users.name.decode())
        (user.home / "go").touch()
        assert watch.lines(3) == ["1 put a=1", "begin", "1 put b=2"]
        assert watch.said() == f"table not found: {users.name.decode()}"
        assert watch.process.wait(TIMEOUT_S) == NOT_FOUND


def test_long_pending_changes_are_reported(
    monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    async def run() -> str:
        script = "touch begun; until test -e go; do sleep 0.02; done"
        runner = Runner(["sh", "-c", script], "users", keys_only=False, fails_fast=True)
        async with asyncio.TaskGroup() as group:
            group.create_task(runner.run())
            await runner.add(change_of(b"a"))
            await wait_until_async(Path("begun").exists)
            await runner.add(change_of(b"b"))
            notice = await wait_until_async(lambda: capfd.readouterr().err)
            Path("go").touch()
            runner.finish()
        return notice

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("regatta.cli.watching.runner.notice_s", 0.3)
    assert re.fullmatch(
        r"regatta: the command has been running for \d+ s, "
        r"and 1 changed key must wait for it to finish\n",
        asyncio.run(run()),
    )


def test_signals_reach_command(user: User, users: Table) -> None:
    """They also reach the shell's children, which get time to exit."""
    ending = "trap 'sleep 0.2; echo end; exit' TERM; echo begin; while :; do sleep 0.05; done"
    (user.home / "slow").write_text(ending)
    with watching(user, users, "--exec", "sh slow; true") as watch:
        users["a"] = "1"
        assert watch.lines(1) == ["begin"]
        assert watch.end(signal.SIGTERM)[:2] == (-signal.SIGTERM, b"end\n")
