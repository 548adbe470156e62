"""The ACL file: its syntax, and the errors and warnings for mistakes in it."""

from hashlib import sha256
from pathlib import Path

import pytest

from regatta.config.file_formats import FormatError
from regatta.server.auth.subjects import subjects_in
from regatta.tables.kv._permissions import PERMISSIONS

READ, WRITE, ADMIN = (PERMISSIONS[name] for name in ("read", "write", "admin"))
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


def test_acl_file_defines_subjects_and_grants() -> None:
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
        ("", "it defines no subjects"),
        ("a", "it contains no keys"),
        ("a: [", "(line 1)"),
        ("a: b", "a: expected a map of cn, token-sha256, grants"),
        ("a: {cn: a}", "a: grants must be a list"),
        ("a: {grants: []}", "a: missing cn or token-sha256 to identify the subject"),
        ("a: {cn: , grants: []}", "a: cn must not be empty"),
        ("a: {cn: [], grants: []}", "a: missing cn or token-sha256"),
        ("a: {cn: {}, grants: []}", "a: cn must be a string or a list of strings"),
        (f"a: {{cn: {'a' * 65}, grants: []}}", "a: cn is longer than 64 bytes"),
        ("a: {cn: a, grant: []}", 'a: unknown key "grant": did you mean grants?'),
        ("a: {cn: a, grants: []}\nb: {cn: a, grants: []}", 'cn "a" belongs to both a and b'),
        ("a: {cn: a, grants: []}\na: {cn: b, grants: []}", "duplicate key a"),
        ("a: {token-sha256: secret, grants: []}", "token-sha256 must be 64 hexadecimal digits"),
        (f"a: {{token-sha256: {sha256(b'').hexdigest()}, grants: []}}", "hash of an empty string"),
        ("a: {cn: a, grants: [read]}", "a, grant 1: expected a map of rights, table"),
        (grant("table: t"), "a, grant 1: rights must be one or more of read, write, admin"),
        (grant("rights: reads"), "rights must be one or more of read, write, admin"),
        # A value that is left empty by accident must not match everything.
        (grant("rights: read, table: "), "a, grant 1: table must not be empty"),
        (grant('rights: read, table-prefix: ""'), "table-prefix must not be empty"),
        (grant("rights: read, key-prefix: "), "key-prefix must not be empty"),
        (grant("rights: read, table: [a, b]"), "a, grant 1: table must be a string"),
        (grant("rights: read, table: a, table-prefix: b"), "table and table-prefix are mutually"),
        (grant("rights: read, key-prefix: a, key-prefix-base64: YQ=="), "base64 are mutually"),
        (grant("rights: read, key-prefix-base64: a"), "key-prefix-base64 is not valid base64"),
        (grant("rights: [read, admin], table: a, key-prefix: a"), "admin applies to whole tables"),
        (grant("rights: read, key: a"), 'unknown key "key": valid keys are rights, table'),
        (f"a: {{cn: a, grants: [{'{rights: read}, ' * 101}]}}", "a has more than 100 grants"),
    ],
)
def test_invalid_acl_file_error_names_location_and_cause(text: str, problem: str) -> None:
    with pytest.raises(FormatError) as caught:
        subjects_in(text)
    assert problem in str(caught.value)
    assert "\n" not in str(caught.value)


def test_documented_acl_file_is_valid() -> None:
    page = (Path(__file__).parents[3] / "docs/security.md").read_text()
    found = subjects_in(page.partition("```yaml\n")[2].partition("```")[0])
    assert found.names.keys() == {b"reports.example.com"}
    assert {permissions.subject for permissions in found.tokens.values()} == {
        "billing",
        "operators",
    }


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        (
            "table: '*'",
            'table "*" is matched literally, * is not a wildcard: omit table to match all',
        ),
        ("table: app-*", 'table "app-*" is matched literally, * is not a wildcard: write table-pr'),
        ("table-prefix: app-*", "not a wildcard: write table-prefix: app-"),
        ("key-prefix: eu/*", "not a wildcard: write key-prefix: eu/"),
        ("key-prefix: '*'", "not a wildcard: omit key-prefix to match all"),
        ("table: '*-app'", "not a wildcard: list each name"),
        ("table: \u201corders\u201d", "has enclosing typographic quotes"),
        ("table: $TABLE", "has $TABLE, which is not expanded"),
    ],
)
def test_likely_mistake_in_grant_causes_warning(text: str, warning: str) -> None:
    (found,) = subjects_in(grant(f"rights: read, {text}")).warnings
    assert found.startswith("a, grant 1: ")
    assert warning in found


def test_wildcard_in_common_name_causes_warning() -> None:
    (found,) = subjects_in("a: {cn: '*.example.com', grants: []}").warnings
    assert found.startswith('a: cn "*.example.com" is matched literally')
    assert subjects_in(GOOD).warnings == []


def test_comma_separated_permissions_and_sha256sum_output_are_accepted() -> None:
    found = subjects_in(f"a:\n  token-sha256: {HASH}  -\n  grants:\n    - rights: read, write\n")
    assert found.tokens[sha256(b"token").digest()].allows(READ | WRITE, b"t", b"k", b"l")


def test_missing_space_after_colon_is_reported() -> None:
    with pytest.raises(FormatError, match="a colon needs a space after it"):
        subjects_in("a:\n  cn:alice\n  grants:[]\n")
