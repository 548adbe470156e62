"""Every command that reports something runs with -o json, and prints nothing but JSON."""

import json
import re
import shlex
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from regatta import __version__
from regatta.cli import main
from regatta.cli.exits import CONDITION_FALSE, FAILED, SUCCESS
from regatta_client import Table
from testing.daemon import Certificate, Daemon
from testing.etcd import etcd_daemon, etcd_url
from testing.nodes import cluster
from testing.waiting import wait_until
from tests.integration.cli import targets
from tests.integration.cli.grammar import LEAVES, WITHOUT_JSON
from tests.integration.cli.user import User, variables_of
from tests.integration.cli.watching import client_of, watching
from tests.integration.daemon.replica_sets import Replicas
from tests.integration.replication.clusters import (
    Site,
    sites,
    start_chain,
    wait_for_error,
    wait_until_followed,
)
from tests.integration.replication.directories import put_back

pytestmark = pytest.mark.long
place = targets.place

ELSEWHERE = {
    "members repair": "test_repair.py",
    "tables refill": "tests/integration/kafka, since it needs a broker",
    "watch": "test_watch_since_a_time, since it does not end",
}
COVERED: set[str] = set()


class Shell:
    """Runs commands in this process."""

    def __init__(self, capfd: pytest.CaptureFixture[str], patch: pytest.MonkeyPatch) -> None:
        self._capfd, self._patch = capfd, patch
        self.unused: set[str] = set()  # the commands that the test has yet to run as JSON
        self.err = ""

    def use(self, node: Daemon) -> None:
        """Send the following commands to a node."""
        for name, value in (variables_of(node) | {"REGATTA_CLIENT_TOKEN": "sesame"}).items():
            self._patch.setenv(name, value)

    def text(self, line: str, code: int = SUCCESS) -> str:
        """Run a command, and return its standard output."""
        found = main.main(shlex.split(line))
        out, self.err = self._capfd.readouterr()
        assert found == code, self.err
        return out

    def __call__(self, line: str, code: int = SUCCESS) -> Any:
        """Run a command with -o json, and return its parsed standard output."""
        self.unused -= {words for words in LEAVES if f"{line} ".startswith(f"{words} ")}
        return json.loads(self.text(f"{line} -o json", code))


def covers(*commands: str) -> Callable[[Any], Any]:
    """Mark a test that must run these commands, or all their actions, with -o json."""
    covered = {
        leave for leave in LEAVES if {leave, leave.split()[0]} & set(commands)
    } - ELSEWHERE.keys()
    COVERED.update(covered)
    return pytest.mark.parametrize("run", [covered], ids=["json"], indirect=True)


@pytest.fixture
def run(
    request: pytest.FixtureRequest,
    capfd: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> Iterator[Shell]:
    shell = Shell(capfd, monkeypatch)
    shell.unused = set(getattr(request, "param", ()))
    yield shell
    assert not shell.unused


@pytest.fixture
def site(tmp_path: Path, certificate: Certificate) -> Iterator[Site]:
    yield from sites(tmp_path, certificate)


def test_all_commands_are_covered() -> None:
    assert LEAVES.keys() - COVERED == {*WITHOUT_JSON, *ELSEWHERE}


@covers("put", "del", "incr", "touch", "txn", "load", "sync", "rollback")
def test_every_write_gives_its_revision(
    run: Shell, node: Daemon, users: Table, place: Path
) -> None:
    run.use(node)
    name = shlex.quote(users.name.decode())

    def newest() -> int:
        return next(iter(users.history(limit=1))).revision

    assert run(f"put {name} a 1") == {"revision": newest()}
    assert run(f"put {name} a 2 --if-absent", CONDITION_FALSE) == {"revision": 0}
    previous = {"value": "1", "create_revision": newest(), "mod_revision": newest()}
    assert run(f"put {name} a 2 --if-value=1 --previous") == {
        "revision": newest(),
        "previous": previous,
    }
    assert run(f"put {name} b 1 --ttl=1h --previous") == {"revision": newest(), "previous": None}
    assert run(f"incr {name} n 5") == {"value": 5, "revision": newest()}
    assert run(f"touch {name} a n --ttl=1h --add-ttl") == {"renewed": 2, "revision": newest()}
    assert run(f"del {name} a n") == {"deleted": 2, "revision": newest()}
    assert run(f"del {name} --prefix=b --yes") == {"deleted": 1, "revision": newest()}
    (place / "steps").write_text("then put a 3\n")
    assert run(f"txn {name} steps") == [{"revision": newest()}]
    (place / "steps").write_text("then put b 4\nthen get a\n")
    (item,) = run(f"txn {name} steps")
    assert (item["value"], item["revision"]) == ("3", newest())
    assert run(f"touch {name} --prefix=a --ttl=1h --add-ttl") == {
        "renewed": 1,
        "revision": newest(),
    }
    (place / "rows").write_text("key,value\n" + "".join(f"{n},1\n" for n in range(3500)))
    assert run(f"load {name} rows") == {"key_count": 3500, "revision": newest()}
    replaced = run(f"load {name} rows --replace")
    assert (replaced["revision"], replaced["deleted"]) == (newest(), 2)
    assert replaced["undo"].startswith("regatta rollback ")
    assert run(f"rollback {name} --yes")["written_revision"] == newest()
    (place / "files").mkdir()
    (place / "files/a").write_text("5")
    assert run(f"sync {name} files")["written_revision"] == newest()


@covers("get", "scan", "dump", "history", "diff", "compact", "hash", "status", "bench")
def test_reads(run: Shell, node: Daemon, users: Table) -> None:
    run.use(node)
    name, first = shlex.quote(users.name.decode()), users.put("a", "1\n").revision
    last = users.put_many({"ab": "2", "b": "3"})
    assert run(f"get {name} a")["value"] == "1\n"
    assert [item["key"] for item in run(f"scan {name} --start=ab --end=b")] == ["ab"]
    assert run(f"scan {name} --count") == 3
    assert run(f"dump {name} --prefix=a") == [
        {"key": "a", "value": "1\n"},
        {"key": "ab", "value": "2"},
    ]
    assert run(f"dump {name} --prefix=none") == []
    assert run.text(f"dump {name} --start=62 --in=hex -o csv") == "key,value,ttl_ms\nb,3,\n"
    assert len(run(f"history {name} --since={first} --until={last}")) == 2
    assert [item["event"] for item in run(f"diff {name} --since={first}")] == ["created"] * 2
    assert run(f"compact {name} --yes")["oldest_revision"] >= last
    assert run("hash") == {"hash": run.text("hash").strip()}
    assert run("status")["version"] == __version__
    assert run("bench read --key-count=1 --value-bytes=1KiB --duration=10ms")["failures"] == {}


@covers("tables")
def test_tables(run: Shell, node: Daemon) -> None:
    run.use(node)
    (created,) = run("tables create made")
    assert created in [{"name": item["name"], "id": item["id"]} for item in run("tables list")]
    assert run("tables set-retention made --retention=2h") == [
        {"name": "made", "retention_ms": 7_200_000, "is_default_retention": False}
    ]
    assert run("tables set-quota made --max-bytes=1MiB")[0]["max_bytes"] == 1 << 20
    assert run("tables quotas made")[0]["max_bytes"] == 1 << 20
    assert run("tables raise-revision made --above=5000") == [{"name": "made", "revision": 5000}]
    run("put made a 1")
    assert run("tables delete made --yes") == [{"name": "made", "was_copy": False}]
    assert run("tables undelete made")[0]["key_count"] == 1


@covers("backup", "restore")
def test_backups(run: Shell, node: Daemon, place: Path) -> None:
    run.use(node)
    revision = run("put saved a 1")["revision"]
    taken = run("backup files --table=saved")
    assert taken == {
        "location": "files",
        "deleted": [],
        "tables": [{"name": "saved", "key_count": 1, "revision": revision}],
    }
    assert [item["table_count"] for item in run("backup files --list")] == [1]
    (verified,) = run("backup files --verify")["tables"]
    (continued,) = run("backup files --table=saved --incremental --verify")["tables"]
    assert continued["hash"] == verified["hash"]
    (restored,) = run("restore files")["tables"]
    assert restored["hash"] == verified["hash"]
    assert restored["revision"] > revision
    assert run("restore files --give-up") == {"tables": [{"name": "saved"}]}
    events = map(json.loads, run.text("restore files --json").splitlines())
    assert [list(event) for event in events] == [
        ["event", "table", "pairs", "hash", "index"],
        ["event", "tables"],
    ]
    max((place / "files").rglob("*.bak")).write_text("damaged")
    assert run("backup files --verify", FAILED)["tables"][0]["problem"]


def test_released_output_is_unchanged(run: Shell, node: Daemon, place: Path) -> None:
    run.use(node)
    revision = run("put released a 1")["revision"]
    pair = {"key": "a", "value": "1", "create_revision": revision, "mod_revision": revision}
    (place / "steps").write_text("then get a\n")
    assert run("txn released steps") == [pair]
    assert run("put released a 2 --show-previous") == pair
    assert run.text("put released b 2 --show-previous -o json") == ""
    lines = '{"key": "a", "value": "2"}\n{"key": "b", "value": "2"}\n'
    assert run.text("dump released") == run.text("dump released --format=json") == lines
    (place / "array").write_text(run.text("dump released -o json"))
    assert run("load released array")["key_count"] == 2


@pytest.mark.parametrize("form", ["json", "jsonl"])
@pytest.mark.parametrize(
    ("steps", "code", "keys"),
    [
        ("then put b 1; else get a", SUCCESS, []),
        ("then del b; then get none", SUCCESS, []),
        ("then put b 1; then get a", SUCCESS, ["a"]),
        ("if exists none; then get a; else put b 1", CONDITION_FALSE, []),
        ("if exists none; then put b 1; else get a", CONDITION_FALSE, ["a"]),
        ("if exists none; then put b 1", CONDITION_FALSE, []),
        ("if exists none; else put b 1", CONDITION_FALSE, [None]),
        ("then put b 1; else del b", SUCCESS, [None]),
    ],
)
def test_every_item_of_a_transaction_with_a_get_is_a_key(
    run: Shell, node: Daemon, place: Path, form: str, steps: str, code: int, keys: list[str | None]
) -> None:
    run.use(node)
    run("put branches a 1")
    (place / "steps").write_text(steps.replace("; ", "\n"))
    out = run.text(f"txn branches steps -o {form}", code)
    items = json.loads(out) if form == "json" else map(json.loads, out.splitlines())
    assert [item.get("key") for item in items] == keys


@pytest.mark.parametrize(
    ("flag", "is_time"),
    [("'--from=10m ago'", True), ("--end=yesterday", True), ("--start=2020-01-01", False)],
)
def test_time_in_place_of_a_key_is_reported(
    run: Shell, node: Daemon, flag: str, is_time: bool
) -> None:
    run.use(node)
    run("put timed a 1")
    assert run.text(f"scan timed {flag}") == "a\t1\n"
    assert ("is taken as a key" in run.err) == is_time


def test_watch_since_a_time(user: User, users: Table) -> None:
    users.put("a", "1")
    (line,) = user.run("history", users.name.decode()).out.decode().splitlines()
    moment = line.split("\t")[2]
    revision = users.put("b", "2").revision
    with watching(user, users, f"--since={moment}", "-o", "json") as watch:
        events = (json.loads(line) for line in watch.out)
        change = next(event for event in events if event["event"] == "put")
    assert (change["key"], change["revision"]) == ("b", revision)
    too_early = user.run("watch", users.name.decode(), "--since=yesterday")
    assert (too_early.code, "can be read from" in too_early.err) == (FAILED, True)
    with watching(user, users, "--since=yesterday", "--state") as watch:
        assert watch.lines(3) == ["delete-range\t\\x00\t\\x00", "put\ta\t1", "put\tb\t2"]


@covers("version", "cert", "context", "report")
def test_commands_that_need_no_node(run: Shell, place: Path) -> None:
    assert run("version")["version"] == __version__
    for line in "cert ca", "cert node localhost", "cert client me":
        created = run(f"{line} --dir=tls")
        files = Path(created["directory"]).glob("*.*")
        assert sorted(created["files"]) == sorted(path.name for path in files)
    saved = {"name": "a", "is_current": True, "address": "a:1", "token": "***", "timeout_ms": 2000}
    assert run("context set a --address=a:1 --token=secret --timeout=2s") == [saved]
    assert run("context use a") == run("context list") == run("context") == [saved]
    assert run("context remove a") == []
    directories = "--raft.node-host-dir=raft --raft.state-machine-dir=data"
    report = run(
        f"report --save=report.tgz --address=unix://{place}/none --rest.address= {directories}"
    )
    assert report["bytes"] == Path(report["file"]).stat().st_size


@covers("members", "check", "recover")
def test_members_and_stopped_nodes(run: Shell, tmp_path: Path) -> None:
    def members(line: str) -> dict[int, Any]:
        return {item["id"]: item for item in run(f"members {line}")}

    with cluster(tmp_path, 3, short_elections=False) as nodes:
        run.use(nodes[0])
        run("put table a 1")
        wait_until(
            lambda: all(member["is_there"] for member in members("list").values()), "all nodes"
        )
        assert members("drain 2")[2]["is_drained"]
        assert not members("undrain 2")[2]["is_drained"]
        assert run("members transfer 1").keys() == {"id", "table_count"}
        assert members("add 4 127.0.0.1:1 --learner")[4]["role"] == "learner"
        assert "Start node 4" in run.err
        assert members("promote 4")[4]["role"] == "voter"
        assert members("remove 4 --wait").keys() == {1, 2, 3}
        assert members("replace 3 5 127.0.0.1:1")[5]["replaces"] == 3
    flags = shlex.join(word for word in nodes[0].command() if word.startswith("--raft."))
    checked = run(f"check {flags}")
    assert checked["is_sound"]
    assert run(f"check {shlex.join(one['directory'] for one in checked['directories'])}") == checked
    inspected = run(f"recover --dry-run {flags}")
    assert ([one["name"] for one in inspected["tables"]], inspected["is_recovered"]) == (
        ["", "table"],
        False,
    )
    recovered = run(f"recover --force-new-cluster --raft.cluster-id=2 {flags}")
    assert recovered["flags"][0] == "--raft.cluster-id=2"


@covers("replicas")
def test_replicas(run: Shell, tmp_path: Path, certificate: Certificate) -> None:
    with Replicas(tmp_path, certificate) as replicas:
        replicas.launch(0)
        assert run(f"replicas init 1 {replicas.flag}") == {"outcome": "created", "replica_count": 1}
        assert run(f"replicas scale 1 {replicas.flag}") == {"outcome": "scaled", "replica_count": 1}


@covers("migrate-etcd")
def test_migration(run: Shell, tmp_path: Path) -> None:
    with etcd_daemon(tmp_path) as node, client_of(node) as client:
        run.use(node)
        run("put etcd a 1")
        line = f"migrate-etcd {etcd_url(node)} --table=copy"
        assert run(f"{line} --dry-run")["revision"] == 0
        copied = run(line)
        assert copied["key_count"] == 1
        assert copied["revision"] == client.table("copy").history_status().revision


@covers("replication")
def test_replication(run: Shell, site: Site) -> None:
    (hub, eu), (there, here) = start_chain(site, (), ())
    run.use(eu)
    assert [item["name"] for item in run("replication status")["tables"]] == ["table"]
    assert run("replication hold") == {"table_count": 1, "ttl_tables": []}
    assert run("replication release") == {"table_count": 1}
    assert run("replication rewind --yes") == {"tables": [], "file": None, "is_done": True}
    put_back(hub, None)
    (there := site.client(hub)).table("table").put("new", "1")
    wait_for_error(here, "regatta replication adopt")
    adopted = run("replication adopt --yes --save=saved")
    assert (adopted["tables"][0]["name"], adopted["file"]) == ("table", "saved")
    assert re.search("^saved 1 line", run.err, re.MULTILINE)
    wait_until_followed(here, "table")
    assert run("replication switchover")["former_leader"] == "hub"
    wait_until_followed(there, "table")
    eu.kill_9()
    run.use(hub)
    assert [item["name"] for item in run("replication promote --yes --force")["tables"]] == [
        "table"
    ]
