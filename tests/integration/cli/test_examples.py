"""What pages say to type prints what they show; all other examples can be typed."""

import itertools
import re
import shlex
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.cli.arguments.examples import EXAMPLES
from regatta.cli.exits import SUCCESS
from regatta.cli.registry import COMMANDS, module_of
from regatta.config import FLAGS
from testing.daemon import free_port
from testing.waiting import TIMEOUT_S
from tests.integration.cli.user import ROOT, User

pytestmark = pytest.mark.long

PAGES = ("changes.md", "command-line.md")
PIECE = re.compile(r"^```sh\n(.*?)^```\n(?:```text\n(.*?)^```$)?", re.MULTILINE | re.DOTALL)
END = re.compile(r"[&|<>)]")  # of a command in a line of a shell


@pytest.fixture
def demo(tmp_path: Path) -> Iterator[User]:
    """A user with a node for a demonstration, which is gone with all that it had in the end."""
    temporary = tmp_path / "tmp"
    temporary.mkdir()
    found = User(tmp_path, {"TMPDIR": str(temporary)})
    with found.start("demo", f"--port={free_port()}", stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        for line in process.stdout:
            if b"export " in line:
                name, _, address = line.decode().split()[1].partition("=")
                found.variables[name] = address
                break
        yield found
        process.send_signal(signal.SIGINT)
        assert process.wait(TIMEOUT_S) == SUCCESS
    assert list(temporary.iterdir()) == []


def test_the_pages_show_what_commands_print(demo: User) -> None:
    pages = [PIECE.findall((ROOT / "docs" / page).read_text()) for page in PAGES]
    assert all(pages)
    for commands, shown in itertools.chain(*pages):
        done = demo.shell(f"set -e\n{commands}")
        # A value that goes into a pipe has no line end behind it.
        assert (done.out.decode().rstrip("\n"), done.code) == (shown.rstrip("\n"), SUCCESS), (
            done.err
        )


def test_the_readme_shows_what_a_terminal_shows(user: User) -> None:
    pieces = PIECE.findall((ROOT / "README.md").read_text())
    ((commands, shown),) = [piece for piece in pieces if "/regatta put" in piece[0]]
    assert user.see_shell(commands.replace(".venv/bin/", "")) == (SUCCESS, shown)


def commands_in(line: str) -> list[list[str]]:
    """Return the words behind each `regatta` in a line of a shell."""
    return [shlex.split(END.split(part)[0]) for part in line.split("regatta ")[1:]]


def test_every_command_has_three_examples_that_its_parser_takes() -> None:
    assert EXAMPLES.keys() == COMMANDS.keys() - {"cheat"}
    for name, examples in EXAMPLES.items():
        assert len(examples) == 3
        for _, line in examples:
            found = commands_in(line)
            assert name in [words[0] for words in found], line
            for first, *words in found:
                own = list(itertools.takewhile("--".__ne__, words))  # a command to run may follow
                _, rest = module_of(first).parser().parse_known_args(own)
                assert FLAGS.read(rest)[1] == [], line  # all else is a node's flag
