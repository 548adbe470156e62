"""Programs can rely on the reasons of errors, and no code relies on their texts."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.base.errors import Code, Reason

pytestmark = pytest.mark.lint

ROOT = Path(__file__).parents[2]
CLIENT = "clients/python/regatta_client"

MESSAGE = re.compile(
    r"str\((\w+\.)*(error|failure|fault)\)|(\w+\.)*(error|failure|fault)\.(text|details\(\))"
    r"|response\.error"
)
SEARCHES = {
    *("startswith", "endswith", "removeprefix", "removesuffix", "partition", "rpartition"),
    *("find", "match", "fullmatch", "search", "findall"),
}
# The files that may search a message, and why.
EXEMPT = {
    "regatta/etcd/migration/source.py": "etcd's errors have only texts",
    "ext/regatta/base/http2/_coding.pyx": "a library's error",
    "regatta/config/file_formats.py": "a library's error",
    "regatta/cli/subcommands/check.py": "shortens a path for display",
    "regatta/tables/rollback/staging.py": "shortens any message for display",
}
# For Cython and JavaScript.
MATCHING = re.compile(
    r"str\(error\)(\.\w+with| [!=]= | in )| in str\(error\)|payload [!=]= |strcmp\(text"
    r"|\.(message|problem)(\.(startsWith|endsWith|includes|match)\(| [!=]== \"\w)"
    r"|\.test\(\w+\.(message|problem)"
)


def is_fixed(node: ast.expr) -> bool:
    """Return whether an expression has a string literal or a constant."""
    return bool(re.search(r"""['"]|\b[A-Z][A-Z_]+\b""", ast.unparse(node)))


def text_matches(source: str) -> Iterator[int]:
    """Yield the lines that compare an error's message with a fixed text, or search it."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Compare(left, _, others) if any(map(is_fixed, [left, *others])):
                operands = [left, *others]
            case ast.Call(ast.Attribute(value, name), arguments) if name in SEARCHES:
                operands = [value, *arguments]
            case ast.GeneratorExp(ast.Compare(_, [ast.In()], others)):
                operands = others
            case _:
                continue
        if any(MESSAGE.fullmatch(ast.unparse(operand)) for operand in operands):
            yield node.lineno


def sources(*suffixes: str) -> Iterator[tuple[str, str]]:
    for directory in "regatta", "ext", CLIENT:
        for path in (ROOT / directory).rglob("*"):
            if path.suffix in suffixes:
                yield str(path.relative_to(ROOT)), path.read_text()


def test_no_code_matches_error_messages() -> None:
    found = {
        name for name, text in sources(".py") if MESSAGE.search(text) and any(text_matches(text))
    }
    found |= {name for name, text in sources(".pyx", ".pxd", ".js") if MATCHING.search(text)}
    assert found == set(EXEMPT), "compare error.reason instead"


@pytest.mark.parametrize(
    "source",
    [
        "str(error) == HANDED_OVER",
        "'unknown ' in update.error.text",
        "str(error).startswith(prefix)",
        "re.search(pattern, error.text)",
        "any(sign in error.text for sign in signs)",
    ],
)
def test_text_matching_is_recognized(source: str) -> None:
    assert list(text_matches(source)) == [1]


def test_api_reference_lists_every_specific_reason() -> None:
    section = (
        (ROOT / "docs/api.md").read_text().partition("\n### Reasons\n")[2].partition("\n## ")[0]
    )
    listed = re.findall(r"^\| `([A-Z_]+)` \|", section, re.MULTILINE)
    assert listed == [reason for reason in Reason if reason not in Code.__members__]


def test_reasons_are_sent_by_name_and_cover_all_codes() -> None:
    assert list(Reason.__members__) == [reason.value for reason in Reason]
    assert set(Code.__members__) - set(Reason) == {"OK"}
