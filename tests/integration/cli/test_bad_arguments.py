"""No bad argument, such as one left empty by an unset variable, causes a traceback."""

import os
import subprocess
from collections.abc import Iterator

import pytest

from regatta.cli import main
from regatta.cli.arguments.hint_line import parser_for
from regatta.cli.client import target
from regatta.cli.client.connection import refused_argument
from regatta.cli.exits import WRONG_USAGE
from regatta.cli.registry import COMMANDS, module_of
from testing.daemon import Daemon
from tests.integration.cli import targets
from tests.integration.cli.user import User, failure, variables_of

pytestmark = pytest.mark.long
place = targets.place

BAD = ("", "0", "-1", str(1 << 63), str(1 << 64), "nan", "1e999", "\udcff", "x" * 5000)
# Valid command lines; the tests replace one operand or flag value at a time with a bad value.
LINES = {
    "get": ["t a", "t a b"],
    "put": ["t a 1", "t a 1 --if-absent"],
    "del": ["t b", "t --yes"],
    "scan": ["t", "t --count"],
    "txn": ["t steps"],
    "incr": ["t n 1"],
    "touch": ["t a --ttl=1h", "t --ttl=1h"],
    "load": ["t pairs"],
    "dump": ["t"],
    "sync": ["synced . --delete", "t . --dry-run"],
    "tables": [
        *("create new", "delete new --yes", "undelete new", "raise-revision t --above=5"),
        *("set-retention t --retention=1h", "set-quota t --max-keys=1000", "quotas t", "list"),
    ],
    "history": ["t", "t a"],
    "diff": ["t a --from=1"],
    "rollback": ["t a --to=1 --yes", "t --to=1 --dry-run"],
    "compact": ["t --yes"],
    "status": [""],
    "hash": ["t"],
    "bench": ["read --keys=1 --duration=1ms --connections=1 --streams=1"],
    "members": [
        *("add 2 localhost:1", "replace 1 2 localhost:1", "remove 2", "promote 2", "drain 2"),
        *("undrain 2", "transfer 1", "repair 1 t"),
    ],
    "replication": ["hold t", "release t"],
    "backup": ["--table=t"],
    "restore": ["", "--give-up"],
    "migrate-etcd": ["unixs:///dev/null/etcd"],
    "check": ["directory"],
    "recover": ["--dry-run --raft.node-host-dir=raft --raft.state-machine-dir=data"],
    "replicas": ["scale 3 --timeout=0.1 --raft.address-pattern=127.0.0.1:1{}"],
    "cert": ["ca", "node localhost", "client me localhost"],
    "report": ["--rest.address= --raft.node-host-dir=raft --raft.state-machine-dir=data"],
    "cheat": ["get"],
    "context": ["set a --address=localhost:1", "use a", "remove a"],
    "completion": ["bash"],
    "version": [""],
}
# These commands handle signals or run until stopped, so each needs its own process.
PROCESSES = {"watch": ["t a"], "lock": ["job"], "demo": [""]}


def variations(name: str, line: str, values: tuple[str, ...]) -> Iterator[list[str]]:
    """Yield command lines that put each of *values* in each operand and command-specific flag."""
    words = line.split()
    parser = parser_for(module_of(name).parser(), words)
    shared = {*target.NAMES, "context"} if name != "status" else {"address"}
    flags = [
        flag
        for flag, action in parser.flags.items()
        if action.nargs != 0
        and not action.choices
        and action.dest not in shared
        and flag not in parser.aliases
    ]
    for value in values:
        yield from ([name, *words, f"{flag}={value}"] for flag in flags)
        for index, word in enumerate(words):
            if not word.startswith("-"):
                yield [name, *words[:index], value, *words[index + 1 :]]


def test_all_commands_are_covered() -> None:
    assert {*LINES, *PROCESSES} == COMMANDS.keys()


@pytest.fixture
def _empty_input(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    with open(os.devnull) as file:
        monkeypatch.setattr("sys.stdin", file)
        yield


@pytest.mark.usefixtures("_empty_input")
@pytest.mark.parametrize("name", LINES)
def test_bad_argument_raises_no_exception(
    name: str, node: Daemon, user: User, monkeypatch: pytest.MonkeyPatch
) -> None:
    for variable, value in (variables_of(node) | {"REGATTA_CLIENT_TOKEN": "sesame"}).items():
        monkeypatch.setenv(variable, value)
    (user.home / "steps").write_text("then get a\n")
    (user.home / "pairs").write_text('{"key": "a", "value": "1"}\n')
    assert main.main(["put", "t", "a", "1"]) == 0
    assert main.main(["backup", "--table=t"]) == 0
    raised = []
    for line in LINES[name]:
        main.main([name, *line.split()])
        for arguments in variations(name, line, BAD):
            try:
                main.main(arguments)
            except Exception as error:
                raised.append(f"{[word[:30] for word in arguments]}: {error!r:.100}")
    assert not raised, "\n".join(raised)


@pytest.mark.parametrize("name", PROCESSES)
def test_bad_argument_of_long_running_command_prints_no_traceback(name: str, user: User) -> None:
    assert user.run("put", "t", "a", "1").code == 0
    command = ["--", "true"] if name == "lock" else []
    for line in PROCESSES[name]:
        for arguments in variations(name, line, ("", "9" * 19, "\udcff")):
            with user.start(*arguments, *command, stderr=subprocess.PIPE) as process:
                assert process.stderr is not None
                first_line = process.stderr.readline()
                process.kill()
            assert b"Traceback" not in first_line, arguments


def test_argument_rejected_by_client_is_usage_error(user: User) -> None:
    too_large = 1 << 63
    assert failure(user.run("put", "t", "a", 1, f"--if-revision={too_large}")) == (
        WRONG_USAGE,
        f"argument --if-revision: {too_large} is out of range for a 64-bit integer",
    )
    assert failure(user.run("watch", "t", ""))[0] == WRONG_USAGE
    typed = f"if revision a == {1 << 64}\nthen get a\n".encode()
    assert failure(user.run("txn", "t", typed=typed))[0] == WRONG_USAGE


def test_error_outside_client_is_not_usage_error() -> None:
    with pytest.raises(ValueError, match="invalid literal") as caught:
        int("a")
    assert refused_argument(caught.value) is None
