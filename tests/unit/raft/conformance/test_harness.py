"""Tests of the harness itself: mismatches fail, and their location is reported."""

import textwrap
from pathlib import Path

import pytest

from regatta.raft import committed_index
from tests.unit.raft.conformance import quorum
from tests.unit.raft.conformance.__main__ import main
from tests.unit.raft.conformance.describe import quoted
from tests.unit.raft.conformance.grammar import (
    Argument,
    BadScenario,
    parse_command,
    read_directives,
)
from tests.unit.raft.conformance.scenarios import run_file

RIGHT = """
    # Two of three have 5.
    committed cfg=(1,2,3) idx=(5,5,_)
    ----
           idx
    x>       5    (id=1)
    x>       5    (id=2)
    ?        0    (id=3)
    5

    vote cfg=(1) votes=(y)
    ----
    VoteWon
"""
WRONG = RIGHT.replace("VoteWon", "VoteLost")


@pytest.fixture
def scenario(tmp_path):
    """Return a function that writes a scenario file and returns its path."""

    def write(text, name="one.txt"):
        path = tmp_path / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(textwrap.dedent(text))
        return path

    return write


def test_matching_output_passes(scenario, capsys):
    path = scenario(RIGHT)
    outcome = run_file(path)
    assert (outcome.report, outcome.directive_count, outcome.failed_count) == ("", 2, 0)
    assert main([str(path.parent)]) == 0
    assert capsys.readouterr().out.endswith("1 passed, 0 failed\n")


def test_wrong_expectation_fails_with_diff(scenario, capsys):
    scenario(RIGHT, "right.txt")
    path = scenario(WRONG, "wrong.txt")
    assert main([str(path.parent)]) == 1
    printed = capsys.readouterr().out
    assert "\n-VoteLost\n+VoteWon\n" in printed
    assert printed.endswith("1 passed, 1 failed\n")


@pytest.mark.parametrize("expected", ["", "VoteWon\nVoteWon", "voteWon", "VoteWon ", " VoteWon"])
def test_output_is_compared_byte_for_byte(scenario, expected):
    path = scenario("vote cfg=(1) votes=(y)\n----\n")
    path.write_text(path.read_text() + expected)
    assert "VoteWon" in run_file(path).report


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("vote\n----\n----\nVoteWon\n----\n----\n", "line 1: output between pairs"),
        ("vote\n----\nVoteWon\n\nfly 1\n----\nok\n", "line 5: unknown command fly"),
        ("fly 1\n----\nok\n", "line 1: unknown command fly"),
        ("campaign 1\n----\nok\n\nvote\n----\nVoteWon\n", "unknown command vote"),
        ("vote cfg=(1\n----\n", "line 1: a parenthesis is not closed"),
        ("vote cfg=(1)2\n----\n", "missing space between a list and"),
        ("\n\nvote =1\n----\n", "line 3: missing key before ="),
        ("vote=1\n----\n", "does not begin with a command"),
        ("vote cfg=(1)\n", "no ---- follows"),
        ("vote \\", "ends in a continued line"),
        ("# nothing\n", "no directive"),
        ("vote cfg=(a) votes=(y)\n----\nVoteWon\n", "'a' is not a number"),
        ("vote cfg=(1) cfg=(2) votes=(y)\n----\nVoteWon\n", "cfg is given twice"),
        ("vote fig=(1) votes=(y)\n----\nVoteWon\n", "only cfg, cfgj and votes are known"),
        ("campaign 1\n----\nok\n", "there is no node 1"),
        ("add-nodes 1\n----\n\npropose 1\n----\nok\n", "propose raised"),
        ("add-nodes 1 prevote=yes\n----\n", "neither true nor false"),
        ("simple sideways=true\n----\n", "simple has no argument sideways"),
    ],
)
def test_invalid_scenario_fails(scenario, text, complaint):
    outcome = run_file(scenario(text))
    assert outcome.failed_count
    assert complaint in outcome.report


def test_directory_without_scenarios_fails(tmp_path, capsys):
    assert main([str(tmp_path)]) == 1
    assert "no scenario" in capsys.readouterr().err


def test_suite_is_chosen_by_directory_or_first_command(scenario):
    vote = "vote cfg=(1) votes=(y)\n----\nVoteWon\n"
    assert not run_file(scenario(vote, "quorum/a.txt")).report
    assert not run_file(scenario(vote, "anything/a.txt")).report
    assert "unknown command vote" in run_file(scenario(vote, "generated/a.txt")).report
    simple = "simple\nv1\n----\nvoters=(1)\n1: StateProbe match=0 next=1\n"
    assert not run_file(scenario(simple, "anything/b.txt")).report


def test_each_file_starts_from_fresh_state(scenario):
    path = scenario("simple\nv1\n----\nvoters=(1)\n1: StateProbe match=0 next=1\n")
    assert not run_file(path).report
    assert not run_file(path).report


def test_wrong_quorum_computation_is_reported(scenario, monkeypatch):
    def lopsided(incoming, outgoing, acknowledged):
        return committed_index(incoming, [], acknowledged)

    monkeypatch.setattr(quorum, "committed_index", lopsided)
    path = scenario("committed cfg=(1) cfgj=(2) idx=(7,3)\n----\n")
    report = run_file(path).report
    assert "+3 <-- via symmetry\n" in report
    assert "+3 <-- via alternative computation\n" in report


def test_input_and_output_boundaries_are_parsed(scenario):
    path = scenario(
        "one a\n  first\n  second \n\n----\nout\n# out, too\n \n# comment\ntwo \\\nb\n----\n"
    )
    one, two = read_directives(Path(path))
    assert (one.line, one.input, one.expected) == (1, "first\n  second", ["out", "# out, too"])
    assert (two.line, two.command, two.words(), two.expected) == (10, "two", ["b"], [])


def test_all_argument_forms_are_parsed():
    assert parse_command('a b "c" d=e f= g=(h, i j,(k,l)) m=()') == (
        "a",
        [
            Argument("b"),
            Argument('"c"'),
            Argument("d", ("e",)),
            Argument("f", ("",)),
            Argument("g", ("h", "i j", "(k,l)")),
            Argument("m", ()),
        ],
    )


def test_list_is_rejected_where_one_value_is_required():
    with pytest.raises(BadScenario, match="takes one value"):
        Argument("index", ("1", "2")).value  # noqa: B018


@pytest.mark.parametrize(
    ("data", "text"),
    [
        (b"", '""'),
        (b'say "a\\b"\n\t', '"say \\"a\\\\b\\"\\n\\t"'),
        (b"\x00\x1f\x7f\xff", '"\\x00\\x1f\\x7f\\xff"'),
        ("\a\b\f\r\väß∞".encode(), '"\\a\\b\\f\\r\\väß∞"'),
        ("\u0085\U000e0001".encode(), '"\\u0085\\U000e0001"'),
    ],
)
def test_quoting_escapes_unprintable_data(data, text):
    assert quoted(data) == text
