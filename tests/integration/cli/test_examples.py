"""The examples in the manual print the output shown, and the examples in the help parse."""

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

PAGES = ("changes.md", "command-line.md", "history.md", "importing.md", "quotas.md")
MIGRATION = "\n## Migrate from another store\n"  # test_migrate.py runs the commands of this section
EXAMPLE = re.compile(r"^```sh\n(.*?)^```\n(?:```text\n(.*?)^```$)?", re.MULTILINE | re.DOTALL)
END = re.compile(r"[&|<>)]")  # ends a command in a shell line


@pytest.fixture
def demo(tmp_path: Path) -> Iterator[User]:
    """A user with a running `regatta demo`, which must leave no files behind."""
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
        else:  # the commands would go to the default address
            pytest.fail("the demo has not started")
        yield found
        process.send_signal(signal.SIGINT)
        assert process.wait(TIMEOUT_S) == SUCCESS
    assert list(temporary.iterdir()) == []


def test_manual_examples_print_output_shown(demo: User) -> None:
    texts = [(ROOT / "docs" / page).read_text().partition(MIGRATION)[0] for page in PAGES]
    pages = [EXAMPLE.findall(text) for text in texts]
    assert all(pages)
    for commands, shown in itertools.chain(*pages):
        done = demo.shell(f"set -e\n{commands}")
        # A value written to a pipe has no trailing newline.
        assert (done.out.decode().rstrip("\n"), done.code) == (shown.rstrip("\n"), SUCCESS), (
            done.err
        )


def test_readme_example_prints_output_shown(user: User) -> None:
    chunks = EXAMPLE.findall((ROOT / "README.md").read_text())
    ((commands, shown),) = [chunk for chunk in chunks if "regatta put" in chunk[0]]
    code, seen = user.see_shell(commands)
    notice = "regatta: watching users, with all changes after revision 1\n"  # on standard error
    assert (code, seen.replace(notice, "")) == (SUCCESS, shown)


def commands_in(line: str) -> list[list[str]]:
    """Return the arguments of each `regatta` command in a shell line."""
    return [shlex.split(END.split(part)[0]) for part in line.split("regatta ")[1:]]


def test_every_command_has_three_examples_that_parse() -> None:
    assert EXAMPLES.keys() == COMMANDS.keys() - {"cheat"}
    for name, examples in EXAMPLES.items():
        assert len(examples) == 3
        for _, line in examples:
            found = commands_in(line)
            assert name in [words[0] for words in found], line
            for first, *words in found:
                own = list(itertools.takewhile("--".__ne__, words))  # a command to run may follow
                _, rest = module_of(first).parser().parse_known_args(own)
                assert FLAGS.read(rest)[1] == [], line  # everything else must be a node flag
