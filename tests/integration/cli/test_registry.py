"""Rules for all commands and actions: JSON output, help, and one spelling for each idea."""

import argparse
import re
from collections.abc import Iterator

import pytest

from regatta.cli import installation, main
from regatta.cli.arguments import moments, sizes, times
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import quotas
from regatta.cli.exits import WRONG_USAGE
from regatta.cli.registry import COMMANDS, module_of
from regatta.cli.subcommands import backup, tables, watch
from regatta.cli.subcommands.completion import SHELLS, script_for
from tests.integration.cli.grammar import LEAVES, WITHOUT_JSON

MOMENT = moments.METAVAR
# Every documented flag, with its value and its one meaning. Before you add a flag, look here for
# its idea.
FLAGS = {
    # Connections.
    "--address URL": "the nodes",
    "--ca FILE": "the CA of the server",
    "--insecure": "accept any server",
    "--cert FILE": "the client certificate",
    "--key FILE": "its private key",
    "--token TOKEN": "the token",
    "--token-file FILE": "a file with the token",
    "--context NAME": "saved connection flags",
    "--timeout DURATION": "how long a node may take",
    "--serializable": "read locally",
    "--max-age DURATION": "how stale a read may be",
    "--end-to-end": "count the age from the leader cluster",
    # Selections.
    "--table TABLE": "a table that is no operand",
    "--prefix P": "the keys with a prefix",
    "--start KEY": "the first key",
    "--end KEY": "the key after the last",
    "--all": "everything that the command can act on",
    "--keys-from FILE": "a list of keys",
    "--limit N": "the most items to print",
    "--exclude PATTERN": "files to leave out",
    "--deleted": "deleted tables",
    "--hidden": "hidden tables",
    # History.
    f"--at {MOMENT}": "the state to read",
    f"--since {MOMENT}": "the start of a period",
    f"--until {MOMENT}": "the end of a period",
    f"--to {MOMENT}": "the state to go back to",
    f"--before {MOMENT}": "the oldest state to keep",
    "--unchanged-since REVISION": "fail after a later change",
    "--above REVISION": "the floor of new revisions",
    "--retention DURATION": "how long the history is kept",
    # Input and output.
    "-o": "the output format",
    "--in": "the encoding of keys and values in arguments",
    "--format": "the format of an input file",
    "--keys": "omit the values",
    "--count": "print only the number of keys",
    "--previous": "add the previous value",
    "--revision-file FILE": "record the revision that was read",
    "--save FILE": "a new file for the command's product",
    "--dir DIRECTORY": "the directory of the command's files",
    "--list": "list backups",
    "--watch": "refresh continuously",
    "--exit-code": "fail if there is a difference",
    # Safety and waiting.
    "--yes": "do not ask",
    "--dry-run": "change nothing",
    "--force": "override the command's only safety check",
    "--max-deleted PERCENT": "the share of keys that may be deleted",
    "--wait": "return only once a change is complete",
    "--max-wait DURATION": "how long to wait for other clients",
    # Writes.
    "--ttl DURATION": "the TTL",
    "--keep-ttl": "keep the expiry time",
    "--add-ttl": "give a TTL to keys without one",
    "--if-absent": "write only a new key",
    "--if-value V": "write only over this value",
    "--if-revision REVISION": "write only over this revision",
    "--max-bytes SIZE": "the quota of bytes",
    "--max-keys N": "the quota of keys",
}
# Flags for an idea that only one command has.
OWN_FLAGS = {
    "watch": "--state --every-key --exec --fail-fast",
    "load": "--columns --whole-row --encoding --separator --header --quotes --spaces --line-end "
    "--drop-extra-cells --skip --replace",
    "sync": "--delete",
    "bench": "--connections --streams --key-count --value-bytes --duration",
    "members": "--learner",
    "replicas": "--if-running",
    "replication": "--net --advertise",
    "backup": "--incremental --for-regatta --full-every --keep --verify",
    "restore": "--as --give-up",
    "migrate-etcd": "--allow-writes --etcd-ca --etcd-cert --etcd-key --etcd-user "
    "--etcd-password-file",
    "recover": "--force-new-cluster --even-if-others-answer --accept-missing-tables",
    "report": "--log",
    "cert": "--days",
    "demo": "--port",
}
KEY_RANGE, PERIOD = {"--from": "--start", "--to": "--end"}, {"--from": "--since", "--to": "--until"}
# Released spellings, which must keep working. This list does not grow.
ALIASES = {
    **dict.fromkeys(("scan", "del", "touch", "watch"), KEY_RANGE),
    **dict.fromkeys(("history", "diff"), PERIOD),
    **{f"cert {kind}": {"--directory": "--dir"} for kind in ("ca", "node", "client")},
    **{f"replication {name}": {"-y": "--yes"} for name in ("promote", "rewind", "adopt")},
    "tables set-retention": {"--to": "--retention"},
    "lock": {"--wait": "--max-wait"},
    "bench": {"--keys": "--key-count"},
    "report": {"--output": "--save"},
}
# Released flags that have their own output, or no effect.
HIDDEN = {
    "put": {"--show-previous"},
    "dump": {"--format"},
    "backup": {"--json"},
    "restore": {"--json"},
    "replicas init": {"--if-running"},
    **{
        f"tables {name}": {"--yes"}
        for name in ("list", "create", "undelete", "set-quota", "quotas", "raise-revision")
    },
}
# The parsers for each kind of value. Those of commands add words such as off to a shared one.
PARSERS = {
    "DURATION": {times.seconds, times.waiting_time, times.ttl, tables.retention, backup.period_s},
    "SIZE": {sizes.byte_count, quotas.byte_limit},
    MOMENT: {moments.past_moment, moments.parse_moment, watch.position},
}
QUANTITY = re.compile(
    r"\b(timeout|ttl|age|wait|duration|every|interval|delay|retention|seconds|ms|minutes|hours|days"
    r"|bytes|size|time)\b"
)
WHOLE_DAYS = "--days"  # as in openssl


def documented(parser: Parser) -> Iterator[tuple[str, argparse.Action]]:
    """Yield the flags that the help shows, except for --help."""
    for flag in parser._actions:
        if flag.option_strings and flag.help != argparse.SUPPRESS and flag.dest != "help":
            (name,) = flag.option_strings
            yield name, flag


def help_of(words: list[str], capsys: pytest.CaptureFixture[str]) -> str:
    """Return what a request for help prints."""
    with pytest.raises(SystemExit) as exited:
        main.main(words)
    assert exited.value.code == 0
    return capsys.readouterr().out


def test_every_command_prints_json() -> None:
    having = {
        name
        for name, parser in LEAVES.items()
        if "-o" in parser.flags and {"json", "jsonl"} <= set(parser.flags["-o"].choices or ())
    }
    assert LEAVES.keys() - having == WITHOUT_JSON.keys()


def test_every_flag_has_one_spelling_and_one_meaning() -> None:
    shared, own = set(), set()
    for words, parser in LEAVES.items():
        command = words.split()[0]
        for name, flag in documented(parser):
            if name in OWN_FLAGS.get(command, "").split():
                own.add(name)
            else:
                assert flag.nargs == 0 or flag.choices or flag.metavar, (words, name)
                shared.add(f"{name} {flag.metavar}" if flag.metavar else name)
    assert shared == FLAGS.keys()
    assert sorted(own) == sorted(" ".join(OWN_FLAGS.values()).split())
    names = [*own, *(flag.split()[0] for flag in FLAGS)]
    assert len(set(names)) == len(names)
    assert len(set(FLAGS.values())) == len(FLAGS)


def test_only_released_spellings_are_hidden() -> None:
    assert {name: leave.aliases for name, leave in LEAVES.items() if leave.aliases} == ALIASES
    hidden = {
        name: {flag for flag in parser.flags if parser.flags[flag].help == argparse.SUPPRESS}
        for name, parser in LEAVES.items()
    }
    assert {name: flags for name, flags in hidden.items() if flags} == HIDDEN


@pytest.mark.parametrize(
    ("released", "current"),
    [
        ("scan t --from a --to=b", "scan t --start=a --end=b"),
        ("diff t --from=1 --to 2", "diff t --since=1 --until=2"),
        ("lock a --wait 0", "lock a --max-wait=0"),
        ("replication promote -y", "replication promote --yes"),
        ("tables --to 7d set-retention t", "tables set-retention t --retention=7d"),
        ("tables -o json --yes -- delete -a b", "tables delete --yes -o json -- -a b"),
        ("tables --context list create list", "tables create list --context=list"),
        ("tables --deleted -ojson", "tables list --deleted -o json"),
        ("tables --deleted=false create t --force=0", "tables create t"),
        ("bench read --keys 1 --value-bytes 0100", "bench read --key-count=1 --value-bytes=100"),
        ("replicas --timeout 1 scale 3", "replicas scale 3 --timeout=1s"),
        ("context", "context list"),
    ],
)
def test_released_command_line_keeps_its_meaning(released: str, current: str) -> None:
    command, *words = released.split()
    parser = module_of(command).parser()
    assert parser.parse_args(words) == parser.parse_args(current.split()[1:])


def test_switch_after_two_dashes_is_an_operand() -> None:
    assert tables.parser().parse_args(["create", "--", "--force=0"]).names == ["--force=0"]


@pytest.mark.parametrize(
    "typed",
    ["--version", "version --version", "version -v", "version -V", "version --log-level=INFO"],
)
def test_released_requests_for_the_version(typed: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main.main(typed.split()) == 0
    assert capsys.readouterr().out == f"{installation.version()}\n"


def test_durations_sizes_and_times_use_the_shared_parsers() -> None:
    for words, parser in LEAVES.items():
        for name, flag in documented(parser):
            kind, parse = str(flag.metavar), getattr(flag.type, "func", flag.type)
            is_quantity = QUANTITY.search(f"{name} {kind.lower()}") or kind in PARSERS
            if flag.nargs != 0 and name != WHOLE_DAYS and is_quantity:
                assert parse in PARSERS.get(kind, ()), (words, name)


@pytest.mark.parametrize(
    ("kind", "text", "meant"),
    [("DURATION", "1h30m", 5400), ("DURATION", "1500ms", 1.5), ("SIZE", "1.5KiB", 1536)],
)
def test_flags_of_one_kind_agree(kind: str, text: str, meant: float) -> None:
    flags = [flag for parser in LEAVES.values() for _, flag in documented(parser)]
    assert {flag.type(text) for flag in flags if flag.metavar == kind} == {meant}


def test_overview_fits_on_one_screen(capsys: pytest.CaptureFixture[str]) -> None:
    assert main.main(["help"]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert len(lines) <= 40
    assert max(map(len, lines)) <= 80
    assert [line[9:].split()[0] for line in lines[2:-3]] == list(COMMANDS)
    assert "`regatta --help` lists the node's flags" in lines[-1]


@pytest.mark.parametrize("words", LEAVES)
@pytest.mark.quick_cases(7)
def test_help_shows_exactly_its_own_flags(words: str, capsys: pytest.CaptureFixture[str]) -> None:
    parser, text = LEAVES[words], help_of(["help", *words.split()], capsys)
    assert text == help_of([*words.split(), "--help"], capsys)
    assert text.startswith(f"usage: regatta {words} ")
    assert parser.description
    assert "%%" not in text
    shown = re.findall(r"^  (--?[a-z-]+)(?:[ ,]|$)", text.partition("\noptions:")[2], re.MULTILINE)
    assert sorted(shown) == sorted(["-h", *(name for name, _ in documented(parser))])


def test_actions_are_not_choices_of_an_operand() -> None:
    """They would share one help page."""
    operands = {
        (words, action.dest)
        for words, parser in LEAVES.items()
        for action in parser._actions
        if action.choices and not action.option_strings
    }
    assert operands == {("bench", "load"), ("cheat", "command"), ("completion", "shell")}


@pytest.mark.long
@pytest.mark.parametrize("shell", SHELLS)
def test_completion_offers_only_documented_flags(shell: str) -> None:
    script = script_for(shell)
    assert "max-wait" in script
    assert "show-previous" not in script


@pytest.mark.parametrize(
    ("typed", "problem"),
    [
        ("gte users --address=a:1", 'unknown command: "gte"'),
        ("quotas users --address a:1", 'unknown command: "quotas"'),
        ("--address a:1 quotas users -o json", 'unknown command: "quotas"'),
        ("--address=a:1 gte users", 'unknown command: "gte"'),
        ("help gte --address=a:1", 'unknown command: "gte"'),
        ("--address=a:1 get users ada", "--address comes before the command get"),
        ("members demote 1 --address=a:1", 'unknown action: "demote"'),
        ("tables --address a:1 users", 'unknown action: "users"'),
        ("help members demote", 'unknown action: "demote"'),
        ("members --address=a:1", "missing action"),
        ("tables --adress a:1", "unknown flag: --adress"),
        ("tables create t --above=1", "unknown flag: --above"),
        ("leader --address=a:1", "unknown flag: --address"),
        ("--address a:1", "unknown flag: --address"),
    ],
)
def test_error_names_the_word_that_is_wrong(
    typed: str, problem: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main.main(typed.split()) == WRONG_USAGE
    assert capsys.readouterr().err.splitlines()[0] == f"regatta: {problem}"
