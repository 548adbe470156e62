"""Parses the ACL file: subjects, their certificates and tokens, and their grants."""

import re
from base64 import b64decode
from collections.abc import Iterator, Mapping, Sequence
from hashlib import sha256
from typing import Any, NamedTuple

from regatta.base import limits
from regatta.config.file_formats import FormatError, parse
from regatta.config.flags import nearest, quoted, split_list
from regatta.config.stray_characters import slip_in, slip_on
from regatta.tables.kv._permissions import PERMISSIONS, Permissions

name_bytes_max = 64  # of a common name (RFC 5280); reader processes cannot forward longer ones
HASH = re.compile(r"([0-9a-fA-F]{64})(?:\s+\*?-)?")  # sha256sum adds a hyphen
NO_TOKEN = sha256(b"").digest()
SUBJECT_KEYS = ("cn", "token-sha256", "grants")
GRANT_KEYS = ("rights", "table", "table-prefix", "key-prefix", "key-prefix-base64")

Grant = tuple[int, bytes, bool, bytes]  # in the form that Permissions accepts


class Subjects(NamedTuple):
    """The permissions of all subjects, by certificate name and by token."""

    names: dict[bytes, Permissions]  # by the name in their certificates
    tokens: dict[bytes, Permissions]  # by the SHA-256 of their tokens
    warnings: list[str]  # about values that are probably mistakes


def subjects_in(text: str) -> Subjects:
    """Parse the text of an ACL file. Raises FormatError, which names the error and its location."""
    found = Subjects({}, {}, [])
    for subject, entry in parse("yaml", text).items():
        fields = checked(entry, SUBJECT_KEYS, subject)
        names, hashes = texts(fields, "cn", subject), texts(fields, "token-sha256", subject)
        if not names and not hashes:
            raise FormatError(f"{subject}: missing cn or token-sha256 to identify the subject")
        permissions = Permissions(subject, grants_of(fields, subject))
        for name in names:
            add(found.names, name_of(name, subject), permissions, f"cn {quoted(name)}")
        for token_hash in hashes:
            add(
                found.tokens,
                hash_of(token_hash, subject),
                permissions,
                f"token-sha256 {token_hash}",
            )
        found.warnings.extend(warnings_about(fields, subject))
    if not found.names and not found.tokens:
        raise FormatError("it defines no subjects")  # the file may be partially written
    return found


def warnings_about(fields: Mapping[str, Any], subject: str) -> Iterator[str]:
    """Yield a warning for each value that is valid but probably a mistake."""
    for name in texts(fields, "cn", subject):
        if warning := warning_about("cn", name):
            yield f"{subject}: {warning}"
    for number, grant in enumerate(fields["grants"], 1):
        for key in ("table", "table-prefix", "key-prefix"):
            if warning := warning_about(key, grant.get(key, "")):
                yield f"{subject}, grant {number}: {warning}"


def warning_about(key: str, text: str) -> str:
    """Return why the value of *key* is probably a mistake, or "" if it looks right."""
    stem = text.rstrip("*")
    if "*" not in text:
        slip = slip_in(text)
        return f"{key} {quoted(text)} is matched literally, and has {slip}" if slip else ""
    hint = "list each name"
    if key != "cn" and "*" not in stem:
        prefix = key if key.endswith("-prefix") else f"{key}-prefix"
        hint = f"write {prefix}: {stem}" if stem else f"omit {key} to match all"
    return f"{key} {quoted(text)} is matched literally, * is not a wildcard: {hint}"


def checked(entry: Any, known: Sequence[str], where: str) -> Mapping[str, Any]:
    """Return *entry*, which must be a map with only *known* keys, and no empty values."""
    if not isinstance(entry, Mapping):
        reason = slip_on(entry) if isinstance(entry, str) else ""
        problem = f"{where}: expected a map of {', '.join(known)}"
        raise FormatError(f"{problem}: {reason}" if reason else problem)
    for key, value in entry.items():
        if key not in known:
            near = nearest(key, known)
            hint = f"did you mean {near}?" if near else f"valid keys are {', '.join(known)}"
            raise FormatError(f"{where}: unknown key {quoted(key)}: {hint}")
        if value in (None, ""):  # an empty prefix would match everything
            raise FormatError(f"{where}: {key} must not be empty")
    return entry


def texts(fields: Mapping[str, Any], key: str, where: str) -> list[str]:
    """Return the value of *key* as a list; it must be a string, a list of strings, or missing."""
    value = fields.get(key, [])
    found = value if isinstance(value, list) else [value]
    if not all(isinstance(text, str) and text for text in found):
        raise FormatError(f"{where}: {key} must be a string or a list of strings")
    return found


def name_of(name: str, subject: str) -> bytes:
    """Return a certificate's common name as bytes, which must not be too long."""
    if len(name.encode()) > name_bytes_max:
        raise FormatError(f"{subject}: cn is longer than {name_bytes_max} bytes")
    return name.encode()


def hash_of(text: str, subject: str) -> bytes:
    """Decode a SHA-256 in hexadecimal."""
    found = HASH.fullmatch(text)
    if not found:
        raise FormatError(f"{subject}: token-sha256 must be 64 hexadecimal digits")
    if bytes.fromhex(found[1]) == NO_TOKEN:
        raise FormatError(f"{subject}: token-sha256 is the hash of an empty string, not of a token")
    return bytes.fromhex(found[1])


def add(known: dict[bytes, Permissions], key: bytes, permissions: Permissions, what: str) -> None:
    """Store the permissions of a name or hash, which must not belong to another subject."""
    if key in known:
        raise FormatError(f"{what} belongs to both {known[key].subject} and {permissions.subject}")
    known[key] = permissions


def grants_of(fields: Mapping[str, Any], subject: str) -> list[Grant]:
    """Return the grants of a subject."""
    grants = fields.get("grants")
    if not isinstance(grants, list):
        raise FormatError(f"{subject}: grants must be a list")
    if len(grants) > limits.access_grants_max:
        raise FormatError(
            f"{subject} has more than {limits.access_grants_max} grants: "
            "merge some with table-prefix"
        )
    return [grant_of(grant, f"{subject}, grant {number}") for number, grant in enumerate(grants, 1)]


def grant_of(entry: Any, where: str) -> Grant:
    """Parse one grant. With no table it covers all tables; with no key prefix, all keys."""
    fields = checked(entry, GRANT_KEYS, where)
    names = [name for text in texts(fields, "rights", where) for name in split_list(text)]
    if not names or not PERMISSIONS.keys() >= set(names):
        raise FormatError(f"{where}: rights must be one or more of {', '.join(PERMISSIONS)}")
    for one, other in (("table", "table-prefix"), ("key-prefix", "key-prefix-base64")):
        if one in fields and other in fields:
            raise FormatError(f"{where}: {one} and {other} are mutually exclusive")
    key_prefix = key_prefix_of(fields, where)
    if key_prefix and "admin" in names:
        raise FormatError(f"{where}: admin applies to whole tables, and cannot have a key prefix")
    if "failover" in names and (key_prefix or "table" in fields or "table-prefix" in fields):
        raise FormatError(f"{where}: failover applies to the whole cluster: give it its own grant")
    table = text_of(fields, "table", where) or text_of(fields, "table-prefix", where)
    return sum(PERMISSIONS[name] for name in set(names)), table, "table" not in fields, key_prefix


def key_prefix_of(fields: Mapping[str, Any], where: str) -> bytes:
    """Return the key prefix of a grant, "" if it has none."""
    encoded = text_of(fields, "key-prefix-base64", where)
    try:
        return b64decode(encoded, validate=True) or text_of(fields, "key-prefix", where)
    except ValueError:
        raise FormatError(f"{where}: key-prefix-base64 is not valid base64") from None


def text_of(fields: Mapping[str, Any], key: str, where: str) -> bytes:
    """Return the value of *key*, which must be a string, or "" if it is missing."""
    text = fields.get(key, "")
    if not isinstance(text, str):
        raise FormatError(f"{where}: {key} must be a string")
    return text.encode()
