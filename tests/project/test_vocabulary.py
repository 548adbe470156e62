"""Identifiers use the words of the manual."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

pytestmark = pytest.mark.lint

ROOT = Path(__file__).parents[2]
PRODUCT = ("regatta", "ext", "clients/python/regatta_client")
DIRECTORIES = (*PRODUCT, "proto", "tests", "testing", "bench", "tools")
SUFFIXES = {".py", ".pyx", ".pxd", ".pyi", ".js", ".proto"}

# Patterns for whole words of an identifier in snake case, and what to write instead.
RETIRED = {
    "(un)?answer(s|ed|ing)?": "response, respond, serve or acknowledge",
    "pieces?": "chunk or part",
    "rights": "permissions",
    "room": "scratch, capacity or space",
    "told|tell(s|ing)?": "report or notify",
    "copy_(state|progress|writer)": "transfer",
    "operators_(port|settings)": "admin_port",
    "second_api": "etcd_port",
    "(follows|for)_original|original_(leader|follower)": "go_regatta",
    "surrendered": "handing_over",
    "hurry": "now",
    "is_there": "exists or is_reachable",
    "(has|first)_deadlines|keeps_deadline|deadline_(of|add|key|field)": "expiry",
}
# Names that programs or stored data depend on, and those of Python's library.
RELEASED = {
    "ANSWER_BOUNDS",  # a feature in members.proto
    "COMMAND_ANSWER_BYTES_MAX_FIELD",
    "answer_bytes_max",  # a field of mvcc.v1.Command
    "even_if_others_answer",  # a flag of `regatta recover`
    "is_there",  # a field of regatta.v1.MemberStatus and regatta_client.Member
    "tell",  # a method of files
}

STRINGS = r'''"""(?:\\.|[^\\])*?"""|\'\'\'.*?\'\'\'|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*\''''
PYTHON_PROSE = re.compile(rf"#[^\n]*|{STRINGS}", re.DOTALL)
SLASHES_PROSE = re.compile(rf"//[^\n]*|/\*.*?\*/|`[^`]*`|{STRINGS}", re.DOTALL)
CAPITAL = re.compile(r"(?<=[a-z0-9])(?=[A-Z])")
ANY_RETIRED = re.compile(rf"(?<![a-z])({'|'.join(RETIRED)})(?![a-z])")
UNNAMED_ELEMENT = re.compile(r"\bfor one in\b")


def code_of(text: str, suffix: str) -> str:
    """Return source text without its comments and strings."""
    return (SLASHES_PROSE if suffix in (".js", ".proto") else PYTHON_PROSE).sub(" ", text)


def sources(directories: tuple[str, ...]) -> Iterator[tuple[Path, str]]:
    """Yield the path and the code of each source file that is not generated from proto/."""
    for directory in directories:
        for path in (ROOT / directory).rglob("*"):
            if path.suffix in SUFFIXES and "_pb2" not in path.name:
                yield path.relative_to(ROOT), code_of(path.read_text(), path.suffix)


def retired_names(code: str) -> Iterator[str]:
    """Yield each identifier with a retired word, and advice. Names of tests are sentences."""
    for name in sorted(set(re.findall(r"\w+", code)) - RELEASED):
        found = not name.startswith("test_") and ANY_RETIRED.search(CAPITAL.sub("_", name).lower())
        if found:
            advice = next(new for old, new in RETIRED.items() if re.fullmatch(old, found[0]))
            yield f"{name}: write {advice}"


def test_identifiers_have_no_retired_words() -> None:
    found = [
        f"{path}: {name}" for path, code in sources(DIRECTORIES) for name in retired_names(code)
    ]
    assert found == []


def test_loops_name_their_element() -> None:
    paths = [
        path
        for path, code in sources(PRODUCT)
        if path.suffix != ".js" and UNNAMED_ELEMENT.search(code)
    ]
    assert paths == []


@pytest.mark.parametrize("name", ["_answer", "NO_ANSWER", "PieceRequest", "CopyState", "tellNews"])
def test_retired_word_is_found_in_every_spelling(name: str) -> None:
    assert len(list(retired_names(code_of(f"x = {name}(1)", ".py")))) == 1


def test_comments_strings_and_longer_words_are_ignored() -> None:
    text = '"""An answer."""\nheadroom = grant["rights"] + file.tell()  # a piece\n'
    assert list(retired_names(code_of(text, ".py"))) == []
