"""The file of rights: what it can say, and how it is told what is wrong with it."""

from hashlib import sha256
from pathlib import Path

import pytest

from regatta.config.file_formats import FormatError
from regatta.server.auth.subjects import subjects_in
from regatta.tables.kv._permissions import RIGHTS

READ, WRITE, ADMIN = RIGHTS.values()
HASH = sha256(b"token").hexdigest()

GOOD = f"""
# A comment.
billing:
  cn: billing.example.com
  token-sha256: [{HASH.upper()}, {"0" * 64}]
  grants:
    - rights: [read, write]
      table: orders
    - rights: read
      table-prefix: "1e3"
      key-prefix: eu/
    - rights: read
      table: 010
      key-prefix-base64: /wA=
nobody:
  cn: [one, two]
  grants: []
"""


def test_a_file_says_who_is_known_how_and_what_is_granted() -> None:
    found = subjects_in(GOOD)
    assert found.names.keys() == {b"billing.example.com", b"one", b"two"}
    assert found.tokens.keys() == {sha256(b"token").digest(), bytes(32)}
    billing = found.names[b"billing.example.com"]
    assert billing is found.tokens[bytes(32)]
    assert billing.subject == "billing"
    assert billing.allows(READ | WRITE, b"orders", b"\0", b"\0")
    assert not billing.allows(ADMIN, b"orders", b"\0", b"\0")
    assert billing.allows(READ, b"1e3x", b"eu/1")
    assert not billing.allows(READ, b"1e3x", b"us/1")
    assert billing.allows(READ, b"010", b"\xff\0a")
    assert not billing.allows(READ, b"010", b"\xff")
    assert not found.names[b"one"].concerns(b"orders")


def grant(text: str) -> str:
    return f"a: {{cn: a, grants: [{{{text}}}]}}"


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("", "it names nobody"),
        ("a", "it holds no keys"),
        ("a: [", "(line 1)"),
        ("a: b", "a: there must be a map of cn, token-sha256, grants"),
        ("a: {cn: a}", "a: grants must be a list"),
        ("a: {grants: []}", "a: cn or token-sha256 must say how it is known"),
        ("a: {cn: , grants: []}", "a: cn must not be empty"),
        ("a: {cn: [], grants: []}", "a: cn or token-sha256 must say"),
        ("a: {cn: {}, grants: []}", "a: cn must be a text or a list of texts"),
        (f"a: {{cn: {'a' * 65}, grants: []}}", "a: cn has more than 64 bytes"),
        ("a: {cn: a, grant: []}", 'a: "grant" is unknown: did you mean grants?'),
        ("a: {cn: a, grants: []}\nb: {cn: a, grants: []}", 'cn "a" belongs to a and b'),
        ("a: {cn: a, grants: []}\na: {cn: b, grants: []}", "the key a is there twice"),
        ("a: {token-sha256: secret, grants: []}", "token-sha256 must be 64 hexadecimal digits"),
        (f"a: {{token-sha256: {sha256(b'').hexdigest()}, grants: []}}", "the hash of nothing"),
        ("a: {cn: a, grants: [read]}", "a, grant 1: there must be a map of rights, table"),
        (grant("table: t"), "a, grant 1: rights must be some of read, write, admin"),
        (grant("rights: reads"), "rights must be some of read, write, admin"),
        # What is left empty by accident must not stand for everything.
        (grant("rights: read, table: "), "a, grant 1: table must not be empty"),
        (grant('rights: read, table-prefix: ""'), "table-prefix must not be empty"),
        (grant("rights: read, key-prefix: "), "key-prefix must not be empty"),
        (grant("rights: read, table: [a, b]"), "a, grant 1: table must be a text"),
        (grant("rights: read, table: a, table-prefix: b"), "only one of table and table-prefix"),
        (grant("rights: read, key-prefix: a, key-prefix-base64: YQ=="), "only one of key-prefix"),
        (grant("rights: read, key-prefix-base64: a"), "key-prefix-base64 is not base64"),
        (grant("rights: [read, admin], table: a, key-prefix: a"), "admin is for whole tables"),
        (grant("rights: read, key: a"), '"key" is unknown: there are rights, table'),
        (f"a: {{cn: a, grants: [{'{rights: read}, ' * 101}]}}", "a has more than 100 grants"),
    ],
)
def test_a_wrong_file_is_told_where_and_why(text: str, problem: str) -> None:
    with pytest.raises(FormatError) as caught:
        subjects_in(text)
    assert problem in str(caught.value)
    assert "\n" not in str(caught.value)


def test_the_documented_file_is_a_good_one() -> None:
    page = (Path(__file__).parents[3] / "docs/security.md").read_text()
    found = subjects_in(page.partition("```yaml\n")[2].partition("```")[0])
    assert found.names.keys() == {b"reports.example.com"}
    assert {rights.subject for rights in found.tokens.values()} == {"billing", "operators"}


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        (
            "table: '*'",
            'table "*" stands for that very text, star included: leave out table for all',
        ),
        ("table: app-*", 'table "app-*" stands for that very text, star included: write table-pre'),
        ("table-prefix: app-*", "star included: write table-prefix: app-"),
        ("key-prefix: eu/*", "star included: write key-prefix: eu/"),
        ("key-prefix: '*'", "star included: leave out key-prefix for all"),
        ("table: '*-app'", "star included: name each"),
        ("table: \u201corders\u201d", "has typographic quotes around it"),
        ("table: $TABLE", "has $TABLE in it"),
    ],
)
def test_what_most_people_mean_otherwise_is_warned_of(text: str, warning: str) -> None:
    (found,) = subjects_in(grant(f"rights: read, {text}")).warnings
    assert found.startswith("a, grant 1: ")
    assert warning in found


def test_a_star_for_a_name_is_warned_of() -> None:
    (found,) = subjects_in("a: {cn: '*.example.com', grants: []}").warnings
    assert found.startswith('a: cn "*.example.com" stands for that very text')
    assert subjects_in(GOOD).warnings == []


def test_rights_may_be_one_text_and_hashes_as_they_are_printed() -> None:
    found = subjects_in(f"a:\n  token-sha256: {HASH}  -\n  grants:\n    - rights: read, write\n")
    assert found.tokens[sha256(b"token").digest()].allows(READ | WRITE, b"t", b"k", b"l")


def test_a_colon_without_a_space_is_named() -> None:
    with pytest.raises(FormatError, match="a colon needs a space after it"):
        subjects_in("a:\n  cn:alice\n  grants:[]\n")
