"""Shell completion."""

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
    (["rollback", "pict"], ["pictures"]),
    (["tables", "und"], ["undelete"]),
    (["get", "pictures", "--addr"], ["--address"]),
    (["get", "pictures", "ada", "-o", "js"], ["json", "jsonl"]),
    (["load", "pictures", "som"], ["some-file"]),
]
# Simulates the tab key in bash, and prints the completions.
TAB = """
source <(regatta completion bash)
COMP_WORDS=(regatta {words}) COMP_CWORD={last}
_shtab_regatta regatta "${{COMP_WORDS[-1]}}"
printf '%s\\n' "${{COMPREPLY[@]}}"
"""


def in_bash(user: User, words: list[str]) -> list[str]:
    """Return bash's completions for the last word."""
    done = user.shell(TAB.format(words=shlex.join(words), last=len(words)))
    assert done.err == ""
    return done.out.decode().split()


def in_fish(user: User, words: list[str]) -> list[str]:
    """Return fish's completions for the last word, without their descriptions."""
    line = shlex.quote(f"regatta {shlex.join(words)}")
    done = user.shell(f"fish -c 'regatta completion fish | source; complete -C \"$argv\"' {line}")
    return [offer.split("\t")[0] for offer in done.out.decode().splitlines()]


@pytest.mark.parametrize(("words", "offers"), CASES, ids=lambda words: "-".join(words))
@pytest.mark.parametrize("offered", [in_bash, in_fish])
def test_last_word_is_completed(
    user: User,
    offered: Callable[[User, list[str]], list[str]],
    words: list[str],
    offers: list[str],
) -> None:
    if offered is in_fish and shutil.which("fish") is None:
        pytest.skip("needs fish")
    assert user.run("tables", "create", "pictures").code in (SUCCESS, 1)  # it may already exist
    (user.home / "some-file").touch()
    assert offered(user, words) == offers


def test_table_names_are_never_executed(user: User) -> None:
    """Otherwise anyone who can create a table could run commands in other users' shells."""
    assert user.run("tables", "create", "run $(touch ran)").code == SUCCESS
    done = user.shell(TAB.format(words="get run", last=2))
    assert done == (SUCCESS, rb"run\ \$\(touch\ ran\)" + b"\n", "")
    assert not (user.home / "ran").exists()


@pytest.mark.parametrize("shell", SHELLS)
def test_completion_script_has_valid_syntax(user: User, shell: str) -> None:
    if shutil.which(shell) is None:
        pytest.skip(f"needs {shell}")
    assert user.shell(f"regatta completion {shell} >script && {shell} -n script") == (0, b"", "")
