"""`regatta lock`: the command's process tree never outlives the lock, and gets each signal once."""

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from regatta.cli.exits import FAILED, INTERRUPTED, SUCCESS
from regatta.cli.processes.tree import Process
from regatta.cli.subcommands.lock import FORWARDED, Schedule
from regatta_client import Table
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.cli.terminal import CTRL_BACKSLASH, CTRL_C, CTRL_Z, PROMPT, interactive_shell
from tests.integration.cli.user import User, failure

pytestmark = pytest.mark.long
Popen = subprocess.Popen[bytes]

# Every process of this tree inherits a lock on the file `busy`, which the next holder probes.
TREE = """
exec 9>busy; flock 9
sleep 600 | cat &
setsid sleep 600 &
(setsid sh -c 'sleep 600 &' &)
sh -c 'kill -STOP $$' &
until grep -q stopped /proc/$!/status; do sleep 0.01; done
timeout 600 sh -c 'echo begin; sleep 600'
echo continued
"""
STUBBORN = "(trap '' TERM; exec setsid sleep 600) &"
PROBE = "flock", "--nonblock", "busy", "true"
# The kernel writes a byte for each delivery, so that Python can't merge two of them.
RECORDER = """
import os, signal
reader, writer = os.pipe2(0)
os.set_blocking(writer, False)
signal.set_wakeup_fd(writer)
for number in (1, 2, 3, 10, 12, 14, 15, 28):
    signal.signal(number, lambda *_: None)
print("begin", os.getppid(), flush=True)
while (number := os.read(reader, 1)[0]) != signal.SIGALRM:
    print(f"got {number}.", flush=True)
"""


@contextmanager
def holding(user: User, *words: object) -> Iterator[Popen]:
    """Run `regatta lock` in its own session, and yield once the command prints its first line."""
    pipe = subprocess.PIPE
    with user.start("lock", *words, stdout=pipe, stderr=pipe, start_new_session=True) as holder:
        try:
            assert line_of(holder).startswith("begin")
            yield holder
        finally:
            holder.kill()


def line_of(process: Popen) -> str:
    assert process.stdout is not None
    return process.stdout.readline().decode().strip()


def state_of(pid: int) -> str:
    """Return the state of a process as a letter, or an empty string if it is gone."""
    with suppress(OSError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    return ""


@pytest.mark.parametrize("send", [os.kill, os.killpg])
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGHUP])
def test_signal_stops_whole_tree_before_next_holder_starts(user, send, number) -> None:
    with (
        holding(user, "tree", "--", "sh", "-c", TREE) as holder,
        user.start("lock", "tree", "--", *PROBE) as successor,
    ):
        send(holder.pid, number)
        assert successor.wait(TIMEOUT_S) == SUCCESS
        assert holder.wait(TIMEOUT_S) == -number
        assert line_of(holder) == ""


@pytest.mark.parametrize("send", [os.kill, os.killpg])
@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP])
def test_tree_of_killed_or_paused_holder_is_gone_before_expiry(user, send, number) -> None:
    name = f"{send.__name__}-{number}"
    with holding(user, name, "--ttl=4s", "--", "sh", "-c", TREE.replace("9\n", f"9\n{STUBBORN}")
                 ) as holder:  # fmt: skip
        send(holder.pid, number)
        assert user.run("lock", name, "--", *PROBE).code == SUCCESS
        if number == signal.SIGSTOP:
            holder.send_signal(signal.SIGCONT)
            _, err = holder.communicate(timeout=TIMEOUT_S)
            assert holder.returncode == FAILED
            assert b"not renewed in time: the command was terminated" in err


def test_tree_of_killed_supervisor_is_killed(user: User) -> None:
    with holding(user, "orphans", "--", "sh", "-c", f"echo $PPID >parent; {TREE}") as holder:
        os.kill(int((user.home / "parent").read_text()), signal.SIGKILL)
        assert user.run("lock", "orphans", "--", *PROBE).code == SUCCESS
        assert holder.wait(TIMEOUT_S) == -signal.SIGKILL


def test_deleting_lock_stops_whole_tree(user: User, users: Table) -> None:
    words = "gone", f"--table={users.name.decode()}", "--ttl=6s"
    with holding(user, *words, "--", "sh", "-c", TREE.replace("9\n", f"9\n{STUBBORN}")) as holder:
        users.delete("gone")
        assert holder.wait(TIMEOUT_S) == FAILED
        assert subprocess.run(PROBE, cwd=user.home, check=False).returncode == SUCCESS


def test_lock_is_kept_while_child_cleans_up(user: User) -> None:
    child = "trap 'echo cleaning; cat go; exit' TERM; echo begin; while :; do sleep 0.05; done"
    os.mkfifo(user.home / "go")
    with holding(user, "clean", "--", "sh", "-c", 'sh -c "$0"; true', child) as holder:
        holder.terminate()
        assert line_of(holder) == "cleaning"
        assert " holds the lock" in user.run("lock", "clean", "--wait=0", "--", "true").err
        (user.home / "go").write_text("done\n")
        assert (line_of(holder), holder.wait(TIMEOUT_S)) == ("done", -signal.SIGTERM)


def test_child_that_ignores_signal_is_killed_after_command(user: User) -> None:
    script = "exec 9>busy; flock 9; (trap '' TERM; echo begin; sleep 600); true"
    with holding(user, "stubborn", "--", "sh", "-c", script) as holder:
        holder.terminate()
        assert user.run("lock", "stubborn", "--", *PROBE).code == SUCCESS


def test_background_jobs_finish_under_the_lock(user: User) -> None:
    os.mkfifo(user.home / "go")
    with holding(user, "jobs", "--", "sh", "-c", "cat go & echo begin; exit 7") as holder:
        assert holder.stderr is not None
        assert b"waiting for its background jobs" in holder.stderr.readline()
        assert " holds the lock" in user.run("lock", "jobs", "--wait=0", "--", "true").err
        (user.home / "go").write_text("done\n")
        assert (line_of(holder), holder.wait(TIMEOUT_S)) == ("done", 7)


@pytest.mark.parametrize("starter", ["setsid", "nohup"])
def test_daemon_outlives_command_that_exits_normally(user: User, starter: str) -> None:
    done = user.run("lock", "daemon", "--", "sh", "-c", f"{starter} sleep 600 >&- 2>&- & echo $!")
    daemon = int(done.out)
    assert (done.code, state_of(daemon) in ("R", "S", "D")) == (SUCCESS, True)
    os.kill(daemon, signal.SIGKILL)


@pytest.mark.parametrize("send", [os.kill, os.killpg])
def test_each_signal_arrives_once(user: User, send) -> None:
    with holding(user, "once", "--", sys.executable, "-c", RECORDER) as holder:
        for number in FORWARDED:
            if number != signal.SIGALRM:
                send(holder.pid, number)
                assert line_of(holder) == f"got {number}."
        holder.send_signal(signal.SIGALRM)
        assert holder.communicate(timeout=TIMEOUT_S) == (b"", b"")
        assert holder.returncode == SUCCESS


def test_sighup_and_sigusr1_are_not_sent_to_children(user: User) -> None:
    script = "trap 'echo got' HUP USR1; sleep 600 & echo begin; echo $!; while :; do wait; done"
    with holding(user, "server", "--", "sh", "-c", script) as holder:
        child = int(line_of(holder))
        for number in (signal.SIGHUP, signal.SIGUSR1):
            holder.send_signal(number)
            assert line_of(holder) == "got"
        assert state_of(child) in ("R", "S", "D")
        holder.terminate()
        assert holder.wait(TIMEOUT_S) == -signal.SIGTERM


def test_command_inherits_signal_settings_and_descriptors(user: User) -> None:
    show = "sh -c 'grep -E \"Sig(Ign|Blk)\" /proc/self/status; ls /proc/self/fd; cat <&5' 5<<<five"
    direct = user.shell(f"trap '' HUP INT; {show}")
    assert direct.out.endswith(b"five\n")
    assert user.shell(f"trap '' HUP INT; regatta lock inherit -- {show}") == direct


@pytest.mark.parametrize("setting", ["", "LC_CTYPE=C", "LC_CTYPE=C.UTF-8"])
def test_command_inherits_locale(user: User, setting: str) -> None:
    start = f"unset LANG LC_ALL LC_CTYPE; {setting}"
    direct = user.shell(f"{start} printenv LC_CTYPE")
    assert user.shell(f"{start} regatta lock locale -- printenv LC_CTYPE") == direct


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSEGV, signal.SIGINT, signal.SIGPIPE])
def test_fatal_signal_is_reported_without_core_dump(user: User, number: int) -> None:
    program = "ulimit -c hard; exec regatta lock fatal -- sh -c 'ulimit -c 0; kill -$0 $$' $0"
    pipe, command = subprocess.PIPE, ["bash", "-c", program, str(int(number))]
    with subprocess.Popen(command, cwd=user.home, env=user.variables, stderr=pipe) as holder:
        status = os.waitid(os.P_PID, holder.pid, os.WEXITED | os.WNOWAIT)
        assert status is not None
        assert (status.si_code, status.si_status) == (os.CLD_KILLED, number)
        assert holder.communicate()[1] == b""


def test_exit_codes_of_commands_that_cannot_run(user: User) -> None:
    def run(text: str, mode: int) -> int:
        (user.home / "job").write_text(text)
        (user.home / "job").chmod(mode)
        return user.run("lock", "codes", "--", "./job").code

    assert failure(user.run("lock", "codes", "--", "./job")) == (2, "command not found: ./job")
    assert run("#!/bin/sh\n", 0o644) == 2
    assert failure(user.run("lock", "codes", "--", "./job")) == (2, "./job is not executable")
    assert run("#!/no/such/shell\n", 0o755) == 126
    assert run("exit 7\n", 0o755) == 7


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGQUIT])
def test_signal_cancels_wait_for_lock(user: User, users: Table, number: int) -> None:
    words = "queue", f"--table={users.name.decode()}", "--ttl=1h", "--"
    with holding(user, *words, "sh", "-c", "echo begin; sleep 600") as holder:
        with user.start("lock", *words, "touch", "ran", stderr=subprocess.PIPE) as waiter:
            wait_until(lambda: len(list(users)) > 1, "the waiter's key in the queue")
            waiter.send_signal(number)
            assert waiter.communicate(timeout=TIMEOUT_S)[1] == b""
        assert waiter.returncode == (INTERRUPTED if number == signal.SIGINT else -number)
        holder.terminate()
        holder.wait(TIMEOUT_S)
    assert not (user.home / "ran").exists()
    assert list(users) == []


def test_command_does_not_start_if_lock_is_about_to_expire(user: User) -> None:
    done = user.run("lock", "brief", "--ttl=1ms", "--", "touch", "ran")
    assert done.code != SUCCESS
    assert not (user.home / "ran").exists()


@pytest.mark.parametrize("ttl_s", [1, 4, 15, 3600])
def test_schedule_outlasts_renewal_at_hung_node(ttl_s: float) -> None:
    schedule = Schedule.of(ttl_s)
    term_s = schedule.grace_s + schedule.margin_s
    assert term_s + schedule.poll_s < ttl_s / 3 < schedule.start_s_min < ttl_s * 2 / 3


def test_terminal_keys_send_their_signals_once(user: User) -> None:
    (user.home / "recorder.py").write_text(RECORDER)
    with interactive_shell(user) as terminal:
        terminal.type(f"regatta lock keys -- {sys.executable} recorder.py\n")
        terminal.expect("begin ")
        holder = Process(int(terminal.expect("\n"))).parent
        for key, number in (CTRL_C, 2), (CTRL_BACKSLASH, 3), (CTRL_C, 2):
            terminal.type(key)
            assert "got" not in terminal.expect(f"got {number}.")
            os.kill(holder, signal.SIGUSR1)  # a marker: any duplicate would arrive before it
            assert "got" not in terminal.expect("got 10.")
        os.kill(holder, signal.SIGALRM)
        assert terminal.exit_status() == SUCCESS


def test_command_reads_terminal_and_can_be_suspended(user: User) -> None:
    with interactive_shell(user) as terminal:
        terminal.type("regatta lock suspend --ttl=1h -- sh -c 'exec sed s/^/pid=$$,read:/'\none\n")
        terminal.expect("pid=")
        stat = Path(f"/proc/{terminal.expect(',read:one')}/stat")
        terminal.type(CTRL_Z)
        assert "Stopped" in terminal.expect(PROMPT)
        # Until the command has stopped too, it could read the shell's next line.
        wait_until(lambda: stat.read_text().split()[2] == "T")
        terminal.type("fg\ntwo\n")
        terminal.expect("read:two")
        terminal.type(CTRL_C)
        assert terminal.exit_status() == 128 + signal.SIGINT


@pytest.mark.skipif(shutil.which("less") is None, reason="needs less")
def test_pager_reads_terminal_while_command_runs(user: User) -> None:
    with interactive_shell(user) as terminal:
        terminal.type("regatta lock pager -- seq -f line%.0f. 1000000 | less\n")
        terminal.expect("line1.")
        terminal.type("500g")
        terminal.expect("line500.")
        terminal.type("q")
        assert terminal.exit_status() == SUCCESS
    assert user.run("lock", "pager", "--wait=0", "--", "true").code == SUCCESS
