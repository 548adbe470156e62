"""Shells complete what is typed."""

import shlex
import shutil
from collections.abc import Callable

import pytest

from regatta.cli.exits import SUCCESS
from regatta.cli.subcommands.completion import SHELLS
from tests.integration.cli.user import User

pytestmark = pytest.mark.long
CASES = [
    (["ge"], ["get"]),
    (["--kafka.bro"], ["--kafka.brokers"]),
    (["members", "l"], ["list"]),
    (["get", "pict"], ["pictures"]),
    (["get", "pictures", "--addr"], ["--address"]),
    (["get", "pictures", "ada", "-o", "js"], ["json", "jsonl"]),
    (["load", "pictures", "som"], ["some-file"]),
]
# Does in bash what the tab key does, and prints what could stand there.
TAB = """
source <(regatta completion bash)
COMP_WORDS=(regatta {words}) COMP_CWORD={last}
_shtab_regatta regatta "${{COMP_WORDS[-1]}}"
printf '%s\\n' "${{COMPREPLY[@]}}"
"""


def in_bash(user: User, words: list[str]) -> list[str]:
    """Return what bash offers for the last word."""
    done = user.shell(TAB.format(words=shlex.join(words), last=len(words)))
    assert done.err == ""
    return done.out.decode().split()


def in_fish(user: User, words: list[str]) -> list[str]:
    """Return what fish offers, which shows what each is as well."""
    line = shlex.quote(f"regatta {shlex.join(words)}")
    done = user.shell(f"fish -c 'regatta completion fish | source; complete -C \"$argv\"' {line}")
    return [offer.split("\t")[0] for offer in done.out.decode().splitlines()]


@pytest.mark.parametrize(("words", "offers"), CASES, ids=lambda words: "-".join(words))
@pytest.mark.parametrize("offered", [in_bash, in_fish])
def test_the_last_word_is_completed(
    user: User,
    offered: Callable[[User, list[str]], list[str]],
    words: list[str],
    offers: list[str],
) -> None:
    if offered is in_fish and shutil.which("fish") is None:
        pytest.skip("needs fish")
    assert user.run("tables", "create", "pictures").code in (SUCCESS, 1)  # it may be there
    (user.home / "some-file").touch()
    assert offered(user, words) == offers


def test_no_name_of_a_table_is_run(user: User) -> None:
    """Whoever may make a table could else have others run what he likes."""
    assert user.run("tables", "create", "run $(touch ran)").code == SUCCESS
    done = user.shell(TAB.format(words="get run", last=2))
    assert done == (SUCCESS, rb"run\ \$\(touch\ ran\)" + b"\n", "")
    assert not (user.home / "ran").exists()


@pytest.mark.parametrize("shell", SHELLS)
def test_a_shell_understands_its_script(user: User, shell: str) -> None:
    if shutil.which(shell) is None:
        pytest.skip(f"needs {shell}")
    assert user.shell(f"regatta completion {shell} >script && {shell} -n script") == (0, b"", "")
