"""Every command that a message suggests has all its arguments, parses, and has documented flags."""

import ast
import re
import shlex
from collections.abc import Iterator
from contextvars import Context
from pathlib import Path

import pytest

from regatta.base.errors import StartError
from regatta.cli.output.commands import with_connection
from regatta.cli.registry import COMMANDS, module_of
from tests.integration.cli.grammar import LEAVES, hidden_flags

pytestmark = pytest.mark.lint

ROOT = Path(__file__).parents[2]
HELP = re.compile(r"DESCRIPTION|USAGE|OVERVIEW|\w+_HELP")  # which may just name a command
PLACEHOLDER = re.compile(r"<[a-z: ]+>|\b[A-Z][A-Z:-]*\b")


def messages(node: ast.AST) -> Iterator[str]:
    """Yield the strings that are neither docstrings nor help, with 1 for each inserted value."""
    match node:
        case ast.Expr(value=ast.Constant()) | ast.keyword(arg="help"):
            pass
        case ast.Assign(targets=[ast.Name(id=name)]) if HELP.fullmatch(name):
            pass
        case ast.Constant(value=str(text)):
            yield text
        case ast.JoinedStr(values=parts):
            yield "".join(
                str(part.value) if isinstance(part, ast.Constant) else "1" for part in parts
            )
        case _:
            for child in ast.iter_child_nodes(node):
                yield from messages(child)


def script_messages(source: str) -> Iterator[str]:
    """Yield the commands in the console's JavaScript, with 1 for each inserted value."""
    text = re.sub(r"\$\{[^}]*\}", "1", source).replace("\\`", "`")
    yield from re.findall(r"`regatta [a-z][^`\n]*`", text)


def problems(message: str) -> Iterator[str]:
    """Yield what is wrong with the commands in a message, as the command line prints it."""
    for line in re.findall(r"`regatta ([^`]+)`", Context().run(with_connection, message)):
        filled = PLACEHOLDER.sub("1", line.replace("DURATION", "1h"))
        command, *words = shlex.split(filled)
        if command in COMMANDS and "--help" not in words:
            try:
                module_of(command).parser().parse_known_args(words)
            except StartError as error:
                yield f"regatta {line}: {error}"
            leaf = command if command in LEAVES else " ".join([command, *words[:1]])
            hidden = hidden_flags(leaf) if leaf in LEAVES else set()
            for flag in sorted(hidden & {word.partition("=")[0] for word in words}):
                yield f"regatta {line}: the help does not list {flag}"


def test_incomplete_command_is_detected() -> None:
    (message,) = messages(ast.parse('advice = f"run `regatta members replace {node}`"'))
    assert list(problems(message))
    assert not list(problems("run `regatta members replace 2 NEW-ID HOST:PORT`"))


def test_hidden_spelling_in_a_script_is_detected() -> None:
    source = r"const command = `\`regatta tables set-retention ${operand(table)} --to=1d\``;"
    (message,) = script_messages(source)
    assert list(problems(message))
    assert not list(problems(message.replace("--to", "--retention")))


def test_commands_that_the_console_suggests_parse() -> None:
    scripts = (ROOT / "regatta/server/console").rglob("*.js")
    texts = [text for path in scripts for text in script_messages(path.read_text())]
    assert texts
    assert [problem for text in texts for problem in problems(text)] == []


def test_suggested_commands_parse() -> None:
    found = {}
    for folder in "regatta", "ext", "clients/python/regatta_client":
        for path in (ROOT / folder).rglob("*.py*"):
            if path.suffix in (".py", ".pyx") and "`regatta " in (source := path.read_text()):
                texts = (
                    messages(ast.parse(source))
                    if path.suffix == ".py"
                    else re.findall('b"(.*)"', source)
                )
                if wrong := [problem for text in texts for problem in problems(text)]:
                    found[str(path.relative_to(ROOT))] = wrong
    assert not found, "\n".join(f"{path}: {wrong}" for path, wrong in found.items())
