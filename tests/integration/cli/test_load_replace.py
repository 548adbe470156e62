"""Tests of `regatta load --replace`. The fixture's table has the keys a, ab and b."""

import gzip
import os
import re
import signal
import subprocess

import pytest

from regatta.cli.exits import FAILED, INTERRUPTED, NOT_FOUND, SUCCESS, WRONG_USAGE

pytestmark = pytest.mark.long

OLD = b"a\t1\nab\t2\nb\t3\n"
NEW = b'{"a": "1", "ab": "changed", "c": "4"}'
MANY = b"".join(b'{"key": "%d", "value": "%s"}\n' % (n, b"v" * 100) for n in range(45_000))


@pytest.mark.smoke
def test_printed_command_undoes_the_replacement(user, table):
    done = user.run("load", table, "--replace", typed=NEW)
    counts, undo = done.out.decode().splitlines()
    assert (done.code, done.err) == (SUCCESS, "")
    assert re.fullmatch(
        r"replaced at revision \d+: 1 created, 1 changed, 1 deleted, 1 unc.*", counts
    )
    assert user.run("scan", table).out == b"a\t1\nab\tchanged\nc\t4\n"
    assert user.shell(undo.removeprefix("to undo it: ") + " --yes").code == SUCCESS
    assert user.run("scan", table).out == OLD


def test_large_replacement_of_a_new_table_keeps_last_values_and_ttls(user):
    last = b'{"key": "7", "value": "last", "ttl_ms": 600000}\n'
    done = user.run("load", "new table", "--replace", typed=MANY + last)
    assert b"45,000 created" in done.out
    assert "Duplicate keys (the last value wins): 1 (first on line 45,001)" in done.err
    assert re.search(rb"\n7,last,\d+\n", user.run("dump", "new table", "--format=csv").out)
    assert user.shell(done.out.decode().split("to undo it: ")[1].strip() + " --yes").code == SUCCESS
    assert user.run("scan", "new table", "--count").out == b"0\n"


def test_dry_run_and_equal_input_write_nothing(user, table):
    counts = b"dry run: 1 to create, 1 to change, 1 to delete, 1 unchanged; nothing was written\n"
    assert user.run("load", table, "--replace", "--dry-run", typed=NEW) == (SUCCESS, counts, "")
    done = user.run("load", table, "--replace", typed=b'{"b": "3", "a": "1", "ab": "2"}')
    assert done.out == b"3 keys unchanged; nothing was written\n"
    assert user.run("load", "missing", "--replace", "--dry-run", typed=NEW).code == NOT_FOUND


def test_guard_refuses_empty_input_unless_forced(user, table):
    for typed in (b"", b"key,value\n", b"[]"):
        done = user.run("load", table, "--replace", typed=typed)
        assert (done.code, done.out) == (FAILED, b"")
        assert "would delete 3 of the table's 3 keys, which is more than 50%" in done.err
        assert done.err.endswith("add --force or raise --max-deleted. Nothing was changed.\n")
    assert user.run("load", table, "--replace", "--max-deleted=33%", typed=NEW).code == FAILED
    assert user.run("scan", table).out == OLD
    assert b"3 deleted" in user.run("load", table, "--replace", "--force").out


def test_bad_row_or_truncated_file_changes_nothing(user, table):
    for typed, problem in ((MANY + b"{}", "line 45001"), (gzip.compress(MANY)[:-4], "truncated")):
        done = user.run("load", table, "--replace", "--force", typed=typed)
        assert (done.code, done.out, problem in done.err) == (WRONG_USAGE, b"", True)
        assert done.err.endswith("Nothing was changed.\n")
    assert user.run("scan", table).out == OLD


@pytest.mark.parametrize("is_node_stopped", [False, True], ids=["running", "stopped"])
@pytest.mark.parametrize(
    ("sent", "code"), [(signal.SIGINT, INTERRUPTED), (signal.SIGTERM, -signal.SIGTERM)]
)
def test_signal_changes_nothing(user, node, sent, code, is_node_stopped):
    table, pipe = f"{sent}-{is_node_stopped}", subprocess.PIPE
    assert user.run("put", table, "a", "1").code == SUCCESS
    with user.start("load", table, "--replace", "--force", stdin=pipe, stderr=pipe) as process:
        process.stdin.write(MANY * 2)  # more than the command buffers
        try:
            if is_node_stopped:
                os.kill(node.process_id, signal.SIGSTOP)
            process.send_signal(sent)
            printed = process.stderr.read()
        finally:
            os.kill(node.process_id, signal.SIGCONT)
        assert (process.wait(), printed) == (code, b"regatta: interrupted. Nothing was changed.\n")
    assert user.run("scan", table).out == b"a\t1\n"


def test_conflicting_flags_are_rejected(user, table):
    for flags in (
        ["--force"],
        ["--dry-run"],
        ["--max-deleted=0%"],
        ["--replace", "--skip=1"],
        ["--replace", "--max-deleted=0.5"],
        ["--replace", "--max-deleted=101%"],
        ["--replace", "--force", "--max-deleted=1%"],
        ["--whole-row", "--columns=a,b"],
        ["--columns=a"],
    ):
        done = user.run("load", table, *flags, typed=NEW)
        assert (done.code, flags[-1].partition("=")[0] in done.err) == (WRONG_USAGE, True)
    assert user.run("scan", table).out == OLD
