"""`regatta lock`, and the TTL and revision flags of `put`."""

import signal
import subprocess

import pytest

from regatta.cli.exits import CONDITION_FALSE, FAILED, SUCCESS, WRONG_USAGE
from regatta_client import Table
from testing.waiting import TIMEOUT_S
from tests.integration.cli.locking import take_over_lock
from tests.integration.cli.user import User, failure

pytestmark = pytest.mark.long


def test_command_runs_under_lock_and_its_exit_code_is_returned(user: User) -> None:
    done = user.run("lock", "code", "--", "sh", "-c", 'echo "$REGATTA_LOCK_TOKEN"; exit 7')
    assert (done.code, done.err) == (7, "")
    assert int(done.out) > 0


def test_standard_input_is_passed_to_command(user: User) -> None:
    assert user.run("lock", "input", "--", "cat", typed=b"typed").out == b"typed"


def test_lock_passes_to_next_waiter(user: User) -> None:
    """The second command gets the lock when the TTL of the killed first one expires."""
    take_over_lock(user)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_signals_are_forwarded_to_command(user: User, number: int) -> None:
    pipe = subprocess.PIPE
    script = "echo begin; exec sleep 600"
    with user.start("lock", "signals", "--", "sh", "-c", script, stdout=pipe) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"begin\n"
        process.send_signal(number)
        assert process.wait(TIMEOUT_S) == -number


def test_command_is_terminated_when_lock_is_lost(user: User, users: Table) -> None:
    pipe = subprocess.PIPE
    words = "lock", "lost", f"--table={users.name.decode()}", "--ttl=4s"
    with user.start(*words, "--", "sh", "-c", "echo begin; exec sleep 600",
                    stdout=pipe, stderr=pipe) as process:  # fmt: skip
        assert process.stdout is not None
        assert process.stdout.readline() == b"begin\n"
        users.delete("lost")
        _, err = process.communicate(timeout=TIMEOUT_S)
    assert process.returncode == FAILED
    assert err == b"regatta: the lock lost was lost: the command was terminated\n"


@pytest.mark.parametrize("words", [("name",), ("name", "--"), ("", "--", "true")])
def test_name_and_command_are_required(user: User, words: tuple[str, ...]) -> None:
    assert user.run("lock", *words).code == WRONG_USAGE


@pytest.mark.parametrize("text", ["0", "-1s", "soon", "1e9d", "nan", ""])
def test_invalid_ttl_is_rejected(user: User, text: str) -> None:
    assert user.run("put", "table", "key", "value", f"--ttl={text}").code == WRONG_USAGE


def test_put_can_require_revision(user: User, table: str) -> None:
    assert user.run("put", table, "new", "1", "--if-revision=0").code == SUCCESS
    assert failure(user.run("put", table, "new", "2", "--if-revision=0")) == (
        CONDITION_FALSE,
        "new has a different revision: nothing was written",
    )
    steps = b"if revision none == 0\nif revision new > 0\nthen get new\n"
    assert user.run("txn", table, typed=steps) == (SUCCESS, b"new\t1\n", "")
