"""Suggested commands and printed times are each built in one place."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.cli.arguments.hint_line import parser_for
from regatta.cli.registry import COMMANDS, OFFLINE_COMMANDS, module_of

pytestmark = pytest.mark.lint

ROOT = Path(__file__).parents[2]
CLI = ROOT / "regatta/cli"
COMMAND = (
    rf"regatta (?:{'|'.join(command for command in COMMANDS if command not in OFFLINE_COMMANDS)})\b"
)
# These calls complete the commands in backticks, or their text is help.
COMPLETING = {
    "with_connection",
    "CommandError",
    "StartError",
    "UsageError",
    "add_argument",
    "Parser",
}
PRINTING = {"print", "print_text", "print_notice", "write", "is_confirmed", "to_json"}
OWN_COMMANDS = {
    "output/commands.py",
    "arguments/examples.py",  # help
    "arguments/advice.py",  # names parsers
    "subcommands/completion.py",
    "subcommands/demo.py",  # exports the address
    "subcommands/recover.py",  # its node is stopped
}
OWN_TIMES = {
    "times.py",
    "backup_manifest.py",  # a file format
    "rewinding.py",  # a file name
    "report.py",  # a file name
    "cert.py",  # a day in the future
}


def texts(node: ast.AST, calls: tuple[str, ...] = ()) -> Iterator[tuple[ast.AST, tuple[str, ...]]]:
    """Yield all nodes but docstrings, with the names of the calls around them."""
    if isinstance(node, ast.Call):
        calls += (ast.unparse(node.func).rpartition(".")[2],)
    if not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        yield node, calls
        for child in ast.iter_child_nodes(node):
            yield from texts(child, calls)


def bypasses(source: str) -> Iterator[str]:
    """Yield the code that builds or prints a command without regatta.cli.output.commands."""
    nodes = list(texts(ast.parse(source)))
    messages = {
        ast.unparse(node.targets[0])
        for node, _ in nodes
        if isinstance(node, ast.Assign) and re.search(f"`{COMMAND}", ast.unparse(node.value))
    }
    for node, calls in nodes:
        text = str(node.value) if isinstance(node, ast.Constant) else ""
        name = node.id if isinstance(node, ast.Name) else ""
        is_printed = not PRINTING.isdisjoint(calls) and COMPLETING.isdisjoint(calls)
        if (
            name == "shlex"
            or (isinstance(node, ast.List) and ast.unparse(node).startswith("['regatta',"))
            or (re.search(COMMAND, re.sub("[`|][^`]*`", "", text)) and "Parser" not in calls)
            or (is_printed and (name in messages or re.search(COMMAND, text)))
        ):
            yield ast.unparse(node)


@pytest.mark.parametrize(
    "source",
    [
        "undo = f'regatta rollback {table}'",
        "raise CommandError(f'Run `regatta rollback {table}`.')",
        "' '.join(['regatta', command])",
        "print_notice('see `regatta history`')",
        "HINT = 'see `regatta history`'\nprint_notice(HINT)",
    ],
)
def test_bypass_is_detected(source: str) -> None:
    assert list(bypasses(source))


def test_commands_come_from_the_builder() -> None:
    paths = (path for path in CLI.rglob("*.py") if str(path.relative_to(CLI)) not in OWN_COMMANDS)
    assert [(path.name, code) for path in paths for code in bypasses(path.read_text())] == []


def test_builder_knows_which_commands_connect() -> None:
    for name in COMMANDS:
        root = module_of(name).parser()
        parsers = [parser_for(root, [action]) for action in ("list", "status")]
        assert any("--context" in parser.flags for parser in parsers) != (
            name in OFFLINE_COMMANDS
        ), name


def test_messages_suggest_existing_commands() -> None:
    paths = *(ROOT / "regatta").rglob("*.py"), *(ROOT / "ext").rglob("*.pyx")
    named = {name for path in paths for name in re.findall("`regatta ([a-z-]+)", path.read_text())}
    assert named <= {*COMMANDS, "--help", "help", "version", "leader", "follower"}


def test_times_come_from_the_formatter() -> None:
    paths = *CLI.rglob("*.py"), *(ROOT / "clients/python/regatta_client").rglob("*.py")
    formats = re.compile(r"strftime|\.isoformat|\b(?:as)?ctime\(|%Y|%H")
    assert {path.name for path in paths if formats.search(path.read_text())} == OWN_TIMES


def test_console_builds_commands_and_times_in_one_place() -> None:
    pages = {path.name: path.read_text() for path in ROOT.glob("regatta/server/console/pages/*.js")}
    formats = re.compile(r"DateTimeFormat|to(?:Locale)?(?:Time|Date|ISO|UTC)String")
    # The others label an axis, and show the last day of a certificate.
    assert {name for name in pages if formats.search(pages[name])} == {
        "format.js",
        "chart.js",
        "overview.js",
    }
    assert [name for name in pages if re.search(f"[^`]{COMMAND}", pages[name])] == ["commands.js"]
