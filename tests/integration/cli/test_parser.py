"""The subcommand parser distinguishes flags, their values, and operands that look like flags."""

from collections.abc import Iterator

import pytest

from regatta.base.errors import StartError
from regatta.cli.arguments.parser import Parser
from regatta.cli.exits import UsageError
from regatta.cli.registry import COMMANDS, module_of


@pytest.fixture
def parser() -> Parser:
    """A parser with a flag of each kind."""
    found = Parser("regatta test")
    found.add_argument("words", nargs="*")
    found.add_argument("--prefix")
    found.add_argument("--limit", type=int)
    found.add_argument("--yes", action="store_true")
    found.add_argument("-o", choices=("text", "json"))
    return found


@pytest.mark.parametrize(
    ("typed", "words", "flags"),
    [
        (["a", "--prefix", "b", "c", "--yes", "d"], ["a", "c", "d"], {"prefix": "b", "yes": True}),
        (["--prefix=--", "--", "--", "--yes", "-o"], ["--", "--yes", "-o"], {"prefix": "--"}),
        (["--prefix=-a", "-1", "-.5", "-"], ["-1", "-.5", "-"], {"prefix": "-a"}),
        (["--limit", "-1", "--prefix="], [], {"limit": -1, "prefix": ""}),
        (["-ojson", "--yes=false"], [], {"o": "json", "yes": False}),
        (["-o=json", "--yes=true"], [], {"o": "json", "yes": True}),
        (["-5 degrees", "\N{EM DASH} Ada", "\N{EM DASH}fin"], None, {}),
    ],
)
def test_flags_may_appear_anywhere_before_double_dash(
    parser: Parser, typed: list[str], words: list[str] | None, flags: dict[str, object]
) -> None:
    found = vars(parser.parse_args(typed))
    expected = {"prefix": None, "limit": None, "yes": False, "o": None, **flags}
    assert found == {"words": typed if words is None else words, **expected}


@pytest.mark.parametrize(
    ("typed", "problem", "remedy"),
    [
        (["--prefix", "-a"], "--prefix needs a value", "If -a is its value, write --prefix=-a."),
        (["--prefix", "--yes"], "--prefix needs a value", "--help"),
        (["--prefix", "--", "a"], "--prefix needs a value", "write --prefix=--."),
        (["--yes=perhaps"], "--yes takes no value", "Use --yes without a value."),
        (["-h", "localhost"], "-h means --help and takes no value", "--help"),
        (["--lmit=5"], "unknown flag: --lmit", "Did you mean --limit?"),
        (["-o json"], "unknown flag: -o json", "--help"),
        (["-a"], "unknown flag: -a", "after --"),
        (["--token=secret"], "unknown flag: --token", "--help"),
    ],
)
def test_parse_error_states_problem_and_remedy(
    parser: Parser, typed: list[str], problem: str, remedy: str
) -> None:
    with pytest.raises(StartError) as caught:
        parser.parse_args(typed)
    assert (str(caught.value), caught.value.usage) == (problem, True)
    assert remedy in caught.value.remedy


def parsers(found: Parser) -> Iterator[Parser]:
    """Yield a parser and those of its actions."""
    yield found
    yield from found.actions.values()


def slips(flag: str) -> tuple[str, ...]:
    """Return common misspellings of a flag."""
    plain = flag.removeprefix("--")
    return flag[:-1], f"{flag}s", f"-{plain}", f"\N{EN DASH}{plain}", f"{flag[:-1]}=a b"


@pytest.mark.parametrize("name", COMMANDS)
@pytest.mark.quick_cases(7)
def test_misspelt_flag_is_never_treated_as_operand(name: str) -> None:
    for found in parsers(module_of(name).parser()):
        for flag in (flag for flag in found.flags if len(flag) > 4 and flag != "--help"):
            for slip in slips(flag):
                shown = slip.partition("=")[0]
                if shown not in found.flags:
                    with pytest.raises(UsageError, match=f"^unknown flag: {shown}$"):
                        found.parse_args([slip])


def test_argparse_suggests_no_action() -> None:
    with pytest.raises(UsageError) as caught:
        module_of("members").parser().parse_args(["demote", "1"])
    assert "maybe" not in str(caught.value)
