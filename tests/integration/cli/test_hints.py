"""Runs the command line of each hint against a node, and checks that it has the expected effect.

The expected effects of Redis's commands are checked against Redis itself.
"""

import json
import math
import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from regatta.cli import main
from regatta.cli.arguments import other_stores, translation
from regatta.cli.arguments.suggestion import suggested
from regatta.cli.exits import CONDITION_FALSE, NOT_FOUND, SUCCESS, WRONG_USAGE
from regatta_client import Client, Table
from testing.daemon import Daemon
from testing.program import Program
from testing.waiting import wait_until
from tests.integration.cli import targets
from tests.integration.cli.user import User, variables_of
from tests.integration.cli.watching import client_of

pytestmark = pytest.mark.long
place = targets.place

# The table t before each command. "+2h" after a value is its TTL, rounded up to hours.
BEFORE = {"a": "1", "a.b": "2", "b": "3 +2h", "c": "4"}
ALL = "a\t1\na.b\t2\nb\t3\nc\t4\n"
NONE_LEFT = dict.fromkeys(BEFORE)
UNDER_A = {"a": None, "a.b": None}


class Case(NamedTuple):
    typed: str
    changes: dict[str, str | None] = {}  # noqa: RUF012
    printed: str | re.Pattern[str] | None = None  # None if the output is not compared


JSON_A = re.compile(r'\{"key": "a", "value": "1", "create_revision"')
REDIS = [
    Case("GET a", printed="1"),
    Case("mget a c", printed="a\t1\nc\t4\n"),
    Case("set b x", {"b": "x"}),
    Case("set a x NX"),
    Case("set n x nx EX 3600", {"n": "x +1h"}),
    Case("set a x PX 3600000 GET", {"a": "x +1h"}, "1"),
    Case("set b x KEEPTTL", {"b": "x +2h"}),
    Case("set a NX", {"a": "NX"}),
    Case("set -k --v", {"-k": "--v"}),
    Case("setnx a x"),
    Case("setnx n x", {"n": "x"}),
    Case("setex a 3600 x", {"a": "x +1h"}),
    Case("psetex b 3600000 x", {"b": "x +1h"}),
    Case("getset b x", {"b": "x"}, "3"),
    Case("unlink a", {"a": None}, "1\n"),
    Case("incr b", {"b": "4 +2h"}, "4\n"),
    Case("incrby a -5", {"a": "-4"}, "-4\n"),
    Case("decr n", {"n": "-1"}, "-1\n"),
    Case("decrby c 5", {"c": "-1"}, "-1\n"),
    Case("decrby c -5", {"c": "9"}, "9\n"),
    Case("expire b 10800 GT", {"b": "3 +3h"}),
    Case("expire b 3600 GT"),
    Case("expire a 3600 GT"),
    Case("pexpire b 10800000 gt", {"b": "3 +3h"}),
    Case("keys *", printed="a\na.b\nb\nc\n"),
    Case("keys a*", printed="a\na.b\n"),
    Case("--scan --pattern a.*", printed="a.b\n"),
    Case("dbsize", printed="4\n"),
    Case("flushdb", NONE_LEFT),
]
CASES = [
    *(case._replace(typed=f"redis-cli {case.typed}") for case in REDIS),
    Case("hget t a", printed="1"),
    Case("hmget t a c", printed="a\t1\nc\t4\n"),
    Case("hset t a x", {"a": "x"}),
    Case("hsetnx t a x"),
    Case("hdel t a", {"a": None}),
    Case("hincrby t a 5", {"a": "6"}),
    Case("hgetall t", printed=ALL),
    Case("hkeys t", printed="a\na.b\nb\nc\n"),
    Case("hlen t", printed="4\n"),
    Case("etcdctl get a --print-value-only --consistency=l", printed="1"),
    Case("etcdctl get a -w json --consistency s", printed=JSON_A),
    Case("etcdctl get a --write-out=json", printed=JSON_A),
    Case("etcdctl get a b", printed="a\t1\na.b\t2\n"),
    Case("get a --prefix --keys-only --limit=1", printed="a\n"),
    Case("get a --prefix --count-only", printed="2\n"),
    Case("get --from-key b", printed="b\t3\nc\t4\n"),
    Case("get '' --prefix", printed=ALL),
    Case("get '' --from-key", printed=ALL),
    Case("put b x --prev-kv", {"b": "x"}, "3"),
    Case("etcdctl del a", {"a": None}),
    Case("etcdctl del a b", UNDER_A),
    Case("del a --prefix", UNDER_A),
    Case("del b --from-key", {"b": None, "c": None}),
    Case("del '' --prefix", NONE_LEFT),
    Case("del '' --from-key", NONE_LEFT),
    Case("etcdctl member list", printed=re.compile("ID +ROLE")),
    Case("endpoint status", printed=re.compile("node 1, ")),
    Case("endpoint health --cluster", printed=re.compile("NODE +STATE")),
    Case("kv get -stale a", printed="1"),
    Case("kv get -detailed a", printed=JSON_A),
    Case("kv get -recurse a", printed="a\t1\na.b\t2\n"),
    Case("kv get -recurse", printed=ALL),
    Case("consul kv put a @file", {"a": "content"}),
    Case("kv put -cas -modify-index=REVISION a x", {"a": "x"}),
    Case("kv put -cas -modify-index 0 a x"),
    Case("kv delete a", {"a": None}),
    Case("kv delete -recurse a", UNDER_A),
    Case("kv get t a --raw", printed="1"),
    Case("kv put t a x", {"a": "x"}),
    Case("nats kv put t a", {"a": "content"}),
    Case("kv create t n x", {"n": "x"}),
    Case("kv create t a x"),
    Case("kv update t a x REVISION", {"a": "x"}),
    Case("kv update t c x REVISION"),
    Case("kv del t a -f", {"a": None}),
    Case("kv ls", printed=re.compile("t$", re.MULTILINE)),
    Case("kv ls t", printed="a\na.b\nb\nc\n"),
    # Lines that start with a table name, and shell habits.
    Case("set t a x", {"a": "x"}),
    Case("set a x NX"),
    Case("put t a x EX 3600", {"a": "x +1h"}),
    Case("setex t a 3600 x", {"a": "x +1h"}),
    Case("decrby t c 5", {"c": "-1"}),
    Case("put t a x -cas -modify-index=REVISION", {"a": "x"}),
    Case("get t a --prefix", printed="a\t1\na.b\t2\n"),
    Case("get t --prefix=a", printed="a\t1\na.b\t2\n"),
    Case("scan t a*", printed="a\t1\na.b\t2\n"),
    Case("ls", printed=re.compile("t$", re.MULTILINE)),
    Case("show tables", printed=re.compile("t$", re.MULTILINE)),
    Case("list members", printed=re.compile("ID +ROLE")),
    Case("ls t", printed="a\na.b\nb\nc\n"),
    Case("count t", printed="4\n"),
    Case("truncate t", NONE_LEFT),
    Case("quotas", printed=""),
    Case("quotas t", printed=re.compile("NAME +SIZE.*\nt ")),
    Case("members", printed=re.compile("ID +ROLE")),
]
# A line, and whether the table `made` exists afterwards.
TABLE_CASES = [
    *(("kv add made", True), ("kv del made --force", False)),
    *(("create table made", True), ("drop table made", False)),
    *(("undelete made", True), ("drop table made", False)),
]
# A line, and a part of its output after a has been overwritten. REVISION is that of the old value.
HISTORY_CASES = [
    ("etcdctl get a b --rev=REVISION", "a\t1\n"),
    ("kv history t a", "changed\ta\t1\tnew\n"),
    ("etcdctl compaction REVISION", "it now begins at revision REVISION\n"),
]
# A line, and the first key that it prints when c, b, a.b and a are written in this order.
WATCH_CASES = [
    *(("etcdctl watch a", "a"), ("etcdctl watch a c", "b"), ("watch a --prefix", "a.b")),
    *(("watch '' --prefix", "c"), ("kv watch t", "a"), ("kv watch t b", "b")),
    ("kv watch t a.>", "a.b"),
]


@pytest.fixture
def client(node: Daemon, monkeypatch: pytest.MonkeyPatch) -> Iterator[Client]:
    """A client of the node. Commands run in this process use the same node."""
    for name, value in variables_of(node).items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("REGATTA_CLIENT_TOKEN", "sesame")
    with client_of(node) as found:
        yield found


@pytest.fixture
def filled(client: Client) -> Table:
    table = client.table("t")
    table.delete_range(everything=True)
    for key, text in BEFORE.items():
        value, _, ttl = text.partition(" ")
        table.put(key, value, ttl_s=7200 if ttl else None)
    return table


def described(value: str, left_ms: float) -> str:
    return f"{value} +{math.ceil((left_ms - 1000) / 3_600_000)}h" if left_ms > 0 else value


def after(case: Case) -> dict[str, str]:
    return {key: value for key, value in (BEFORE | case.changes).items() if value is not None}


def hint_for(typed: str, capfd: pytest.CaptureFixture[str]) -> list[str]:
    """Return the arguments of the single suggested command line, applied to the table t."""
    assert main.main(shlex.split(typed)) == WRONG_USAGE
    (line,) = re.findall("`regatta ([^`]*)`", capfd.readouterr().err)
    words = ["t" if word == "TABLE" else word for word in shlex.split(line)]
    is_deletion = words[0] in ("del", "compact") or words[:2] == ["tables", "delete"]
    return [*words, "--yes"] if is_deletion else words  # skips the confirmation prompt


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.typed)
def test_hint_has_effect_of_typed_command(
    case: Case, filled: Table, capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    pair = filled.get("a")
    assert pair is not None
    Path("file").write_text("content")
    words = hint_for(case.typed.replace("REVISION", str(pair.mod_revision)), capfd)
    with open("file") as file:
        monkeypatch.setattr("sys.stdin", file)
        code = main.main(words)
    out, err = capfd.readouterr()
    is_refusal = not case.changes and case.printed is None
    assert code in ((SUCCESS, CONDITION_FALSE, NOT_FOUND) if is_refusal else (SUCCESS,)), err
    now_ms = time.time() * 1000
    assert after(case) == {
        pair.key.decode(): described(pair.value.decode(), pair.deadline_ms - now_ms)
        for pair in filled.scan()
    }
    if isinstance(case.printed, re.Pattern):
        assert case.printed.search(out)
    elif case.printed is not None:
        assert out == case.printed


def test_hints_create_and_delete_tables(client: Client, capfd: pytest.CaptureFixture[str]) -> None:
    for typed, exists in TABLE_CASES:
        assert main.main(hint_for(typed, capfd)) == SUCCESS
        assert ("made" in [table.name for table in client.tables.list()]) == exists


@pytest.mark.parametrize(("typed", "printed"), HISTORY_CASES)
def test_history_hint_uses_same_revision(
    typed: str, printed: str, filled: Table, capfd: pytest.CaptureFixture[str]
) -> None:
    revision = str(filled.put("a", "1").revision)
    filled.put("a", "new")
    assert main.main(hint_for(typed.replace("REVISION", revision), capfd)) == SUCCESS
    assert printed.replace("REVISION", revision) in capfd.readouterr().out


@pytest.mark.parametrize(("typed", "first"), WATCH_CASES)
def test_watch_hint_covers_same_keys(
    typed: str, first: str, filled: Table, user: User, capfd: pytest.CaptureFixture[str]
) -> None:
    words, pipe = hint_for(typed, capfd), subprocess.PIPE
    with user.start(*words, "-ojsonl", stdout=pipe, stderr=pipe) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        try:
            if not typed.startswith("kv"):  # NATS begins with the current keys
                process.stderr.readline()
                for key in reversed(BEFORE):
                    filled.put(key, "new")
            events = map(json.loads, process.stdout)
            assert next(event["key"] for event in events if event.get("key")) == first
        finally:
            process.kill()


def test_cases_cover_every_rule_and_option(monkeypatch: pytest.MonkeyPatch) -> None:
    run, options, hint = [], set(), translation.Match.hint

    def recorded(match: translation.Match) -> translation.Hint:
        run.append(match.rule)
        options.update(match.used_options)
        return hint(match)

    monkeypatch.setattr(translation.Match, "hint", recorded)
    for typed, *_ in (*CASES, *TABLE_CASES, *HISTORY_CASES, *WATCH_CASES):
        suggested(shlex.split(typed.replace("REVISION", "1")))
    stores = (*other_stores.UNNAMED, other_stores.NATS, other_stores.GENERAL)
    rules = [rule for store in stores for rule in store.rules if not rule.result.endswith(".")]
    assert [rule.pattern for rule in rules if rule not in run] == []
    assert {option for rule in rules for option in rule.options} <= options


@pytest.mark.parametrize(
    "text", ["a b", "$(touch x)", "it's", '"', "; touch x", "*", "~", "=ls", "!!", "a\\nb", "{key}"]
)
def test_hint_is_safe_to_paste_into_shell(text: str, filled: Table, user: User) -> None:
    (line,) = re.findall("`(regatta [^`]*)`", suggested(["hset", "t", text, text]))
    assert user.shell(line).code == SUCCESS
    assert filled[text] == text.encode()
    assert not (user.home / "x").exists()


@pytest.mark.skipif(not shutil.which("redis-server"), reason="needs redis-server and redis-cli")
def test_expected_effects_match_real_redis(tmp_path: Path) -> None:
    def redis(*words: str, typed: str = "") -> list[str]:
        command = ["redis-cli", "-s", "socket", *words]
        done = subprocess.run(command, cwd=tmp_path, input=typed, capture_output=True, text=True)
        return done.stdout.splitlines()

    server = Program(tmp_path)
    server.run(["redis-server", "--port", "0", "--unixsocket", "socket", "--save", ""], tmp_path)
    try:
        wait_until(lambda: redis("ping") == ["PONG"], lambda: server.stderr)
        for case in REDIS:
            redis(typed="flushdb\nmset a 1 a.b 2 c 4\nsetex b 7200 3\n")
            printed = redis(*shlex.split(case.typed))
            if isinstance(case.printed, str):
                expected = [line.split("\t")[-1] for line in case.printed.splitlines()]
                assert sorted(printed) == sorted(expected), case
            keys = list(filter(None, redis("keys", "*")))
            facts = redis(typed="".join(f"get {key}\npttl {key}\n" for key in keys))
            values = map(described, facts[::2], map(int, facts[1::2]))
            assert dict(zip(keys, values, strict=True)) == after(case), case
    finally:
        server.kill_9()
