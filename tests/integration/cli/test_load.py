"""Tests of `regatta load`, including round trips through `regatta dump`."""

import json
import os
import re
import signal
import subprocess
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.cli.exits import FAILED, INTERRUPTED, NO_RESPONSE, SUCCESS, WRONG_USAGE
from regatta_client import Table
from testing.daemon import Certificate, Daemon
from tests.integration.cli.user import User, variables_of

pytestmark = pytest.mark.long


@pytest.mark.smoke
def test_dump_and_load_reproduce_table(user: User, table: str) -> None:
    assert user.run("put", table, "--in=escaped", r"\x00\xff\n", r"\xfe").code == SUCCESS
    dumped = user.run("dump", table)
    assert (dumped.code, dumped.err) == (SUCCESS, "")
    assert user.run("load", f"{table}-2", typed=dumped.out).out == b"4 keys stored\n"
    assert user.run("dump", f"{table}-2") == dumped


def test_maximum_size_and_binary_records_survive_dump_and_load(user: User, users: Table) -> None:
    pairs = {
        bytes(limits.key_bytes_max): bytes(limits.value_bytes_max),
        b"\xef\xbb\xbfkey": b"a\r\nb\r\x1a",
        b"value_base64": b"YQ==",
        bytes(range(256)): b"\xed\xb2\x80",
    }
    for key, value in pairs.items():
        users.put(key, value)
    name = users.name.decode()
    assert user.shell(f"regatta dump {name} | gzip >dump").code == SUCCESS
    assert user.run("del", name, "--all", "--yes").code == SUCCESS
    assert user.shell(f"cat dump | regatta load {name}") == (SUCCESS, b"4 keys stored\n", "")
    assert {pair.key: pair.value for pair in users.scan()} == pairs


def test_last_value_of_duplicate_key_wins(user: User, table: str) -> None:
    numbers = range(20_000)
    lines = "".join(f'{{"key": "{number % 1700}", "value": "{number}"}}\n' for number in numbers)
    assert user.run("load", table, typed=lines.encode()).out == b"20,000 keys stored\n"
    found = dict(line.split(b"\t") for line in user.run("scan", table).out.splitlines())
    expected = {str(number % 1700).encode(): str(number).encode() for number in numbers}
    assert expected.items() <= found.items()


def test_load_stops_at_invalid_line_and_reports_its_number(user: User, table: str) -> None:
    lines = b'{"key":"c","value":"4"}\n\n{"key":"d"}\n{"key":"e","value":""}\n'
    done = user.run("load", table, typed=lines)
    assert (done.code, done.out) == (WRONG_USAGE, b"")
    assert done.err.startswith('regatta: line 3: missing field "value"')
    assert done.err.endswith(
        "All earlier keys were stored. Fix the input, and resume with --skip=1.\n"
    )
    assert user.run("scan", table, "--from=c").out == b"c\t4\n"
    large = json.dumps({"key": "f", "value": "v" * (limits.value_bytes_max + 1)}).encode()
    for wrong in (b"[" * 100_000, b'{"key":"","value":""}', large):
        done = user.run("load", table, typed=b'{"key":"f","value":"5"}\n' + wrong)
        assert (done.code, done.err.startswith("regatta: line 2: ")) == (WRONG_USAGE, True)
        assert user.run("get", table, "f").out == b"5"


def test_load_shows_progress_bar_when_output_is_redirected(user: User, table: str) -> None:
    (user.home / "many").write_text("".join(f'{{"key":"{n}","value":""}}\n' for n in range(9999)))
    seen = user.shell(f"script -qc 'regatta load {table} many >done' /dev/null").out.decode()
    assert (user.home / "done").read_text() == "9,999 keys stored\n"
    assert re.search("loading .*keys", seen)


def line_of(key: object) -> bytes:
    return b'{"key": "%s", "value": ""}\n' % str(key).encode()


def test_file_is_validated_before_any_key_is_stored(user: User, table: str) -> None:
    (user.home / "file").write_bytes(b"".join(map(line_of, range(5000))) + b"{}")
    done = user.run("load", table, "file")
    assert (done.code, done.out) == (WRONG_USAGE, b"")
    assert done.err.startswith("regatta: line 5001: ")
    assert done.err.endswith("Nothing was stored.\n")
    assert user.run("scan", table, "--count").out == b"3\n"
    with (user.home / "file").open("rb") as file:
        file.seek(len(line_of(0)))  # as if a shell's `read` had consumed the first line
        with user.start("load", table, stdin=file, stderr=subprocess.PIPE) as process:
            assert b"line 5000: " in process.communicate()[1]


def test_load_reports_detected_layout_and_empty_file(user: User, table: str) -> None:
    (user.home / "file.csv").write_bytes("Users;\r\nKey;Value\r\nzoë;1,5\r\n".encode("utf-16"))
    done = user.run("load", table, "file.csv")
    assert (done.code, done.out) == (SUCCESS, b"1 key stored\n")
    expected = "regatta: Reading a table separated by semicolons; the header is line 2.\n"
    assert done.err == expected
    assert user.run("get", table, "zoë").out == b"1,5"
    (user.home / "file.csv").write_bytes(b"")
    expected = "regatta: The file is empty.\n"
    assert user.run("load", table, "file.csv") == (SUCCESS, b"0 keys stored\n", expected)


def test_ambiguous_piped_input_is_rejected_before_rows_are_stored(user: User, table: str) -> None:
    rows = b'key\tvalue\nc\t4\nd\t"5"\n'
    done = user.run("load", table, typed=rows)
    assert (done.code, done.out) == (WRONG_USAGE, b"")
    assert done.err.endswith("--quotes=none if they are data. Nothing was stored.\n")
    assert user.run("scan", table, "--count").out == b"3\n"
    assert user.run("load", table, "--quotes=none", typed=rows).code == SUCCESS
    assert user.run("get", table, "d").out == b'"5"'


def test_late_format_mismatch_in_pipe_requires_full_reload(user: User, table: str) -> None:
    rows = b"".join(b"%d,1\n" % number for number in range(6000)) + b"last;1\n"
    done = user.run("load", table, "--columns=1,2", typed=rows)
    assert (done.code, done.err.startswith("regatta: line 6001: ")) == (WRONG_USAGE, True)
    assert done.err.endswith("may have been misread: load everything again, without --skip.\n")


def test_conflicting_or_invalid_flags_are_rejected(user: User, table: str) -> None:
    for flags in (("--format=json", "--quotes=none"), ("--format=map", "--columns=a,b")):
        done = user.run("load", table, *flags, typed=b'{"a": "1", "b": "2"}')
        assert (done.code, "Omit --format" in done.err) == (WRONG_USAGE, True)
    for flag in ("--separator=ab", "--encoding=base64"):
        done = user.run("load", table, flag)
        assert (done.code, flag.partition("=")[0] in done.err) == (WRONG_USAGE, True)


@pytest.mark.parametrize(
    ("sent", "code"), [(signal.SIGINT, INTERRUPTED), (signal.SIGTERM, -signal.SIGTERM)]
)
def test_interrupted_load_resumes_with_skip(user: User, table: str, sent: int, code: int) -> None:
    pipe = subprocess.PIPE
    with user.start("load", table, stdin=pipe, stderr=pipe) as process:
        assert process.stdin
        assert process.stderr
        process.stdin.write(b"".join(map(line_of, range(1000, 3500))))
        process.stdin.flush()
        while user.run("scan", table, "--count").out != b"2003\n":
            pass
        process.send_signal(sent)
        printed = process.stderr.read().decode()
        assert process.wait() == code
    assert printed == ("regatta: interrupted. 2,000 keys stored so far. Resume with --skip=2000.\n")
    rest = b"".join(map(line_of, range(1000, 3500)))
    assert user.run("load", table, "--skip=2000", typed=rest).out == b"500 keys stored\n"
    assert user.run("scan", table, "--count").out == b"2503\n"


def test_load_reports_stored_count_when_node_stops_responding(
    user: User, table: str, node: Daemon
) -> None:
    pipe = subprocess.PIPE
    with user.start("load", table, "--timeout=1", stdin=pipe, stderr=pipe) as process:
        assert process.stdin
        process.stdin.write(b"".join(map(line_of, range(1000, 2000))))
        process.stdin.flush()
        while user.run("scan", table, "--count").out != b"1003\n":
            pass
        os.kill(node.process_id, signal.SIGSTOP)
        try:
            printed = process.communicate(b"".join(map(line_of, range(2000, 4000))))[1].decode()
        finally:
            os.kill(node.process_id, signal.SIGCONT)
    assert process.returncode == NO_RESPONSE
    assert printed.endswith("1,000 keys stored so far. Resume with --skip=1000.\n")


def test_interactive_load_prints_instructions(user: User, table: str) -> None:
    code, seen = user.see("load", table, typed='{"key": "typed", "value": "1"}\n\x04')
    assert (code, "finish with Ctrl-D" in seen, "1 key stored" in seen) == (SUCCESS, True, True)
    (user.home / "users.jsonl").write_bytes(line_of("a"))
    code, seen = user.see("load", "users.jsonl")
    assert (code, "regatta load TABLE users.jsonl" in seen) == (WRONG_USAGE, True)


def test_csv_dump_is_loaded_again_and_refuses_binary_data(user: User, table: str) -> None:
    assert user.run("put", table, "c", 'x,"y"\n').code == SUCCESS
    dumped = user.run("dump", table, "--format=csv").out
    assert dumped == b'key,value,ttl_ms\na,1,\nab,2,\nb,3,\nc,"x,""y""\n",\n'
    assert user.run("load", f"{table}-2", typed=dumped).code == SUCCESS
    assert user.run("dump", f"{table}-2") == user.run("dump", table)
    assert user.run("put", table, "--in=hex", "64", "ff").code == SUCCESS
    done = user.run("dump", table, "--format=csv")
    assert (done.code, "the key d or its value is binary data" in done.err) == (FAILED, True)


def test_dump_shows_progress_bar_when_output_is_redirected(user: User, table: str) -> None:
    seen = user.shell(f"script -qc 'regatta dump {table} >done' /dev/null").out.decode()
    assert (user.home / "done").read_text().count("\n") == 3
    assert re.search("dumping .*3 keys", seen)


def test_large_unsorted_load_respects_a_low_limit_of_operations(
    tmp_path: Path, certificate: Certificate
) -> None:
    pairs = [(b"%d" % (number * 7919 % 50_000), b"%d" % number) for number in range(60_000)]
    rows = b"key,value\n" + b"".join(b"%s,%s\n" % pair for pair in pairs)
    with Daemon(tmp_path, certificate, "--txn.max-operations=1000") as node:
        user = User(tmp_path, variables_of(node))
        assert user.run("load", "t", typed=rows).out == b"60,000 keys stored\n"
        expected = b"".join(b"%s\t%s\n" % pair for pair in sorted(dict(pairs).items()))
        assert user.run("scan", "t").out == expected


def test_load_over_a_quota_reports_what_was_stored(user: User, users: Table) -> None:
    name = users.name.decode()
    user.run("tables", "set-quota", name, "--max-keys=1500")
    rows = b"".join(b"k%04d,1\n" % number for number in range(3000))
    done = user.run("load", name, typed=b"key,value\n" + rows)
    assert "exceed its quota" in done.err
    assert f"regatta tables quotas {name}" in done.err
    assert "nothing was" not in done.err
    assert (users.count(), "1,000" in done.err) == (1000, True)
