"""Recognizes etcd and Consul records, which use base64 without declaring it.

Many words are valid base64 ("true", "user"), and any program may write a field called "flags".
Neither is enough evidence to decode a value.
"""

import base64
import re
from collections.abc import Mapping

from regatta.cli.importers.load_warnings import Notes
from regatta.cli.importers.validation import KEY, VALUE, Ambiguous, Written

# The fields that each store writes in addition to the key and the value, in lower case.
OWN_FIELDS = {
    "etcd": {"create_revision", "mod_revision", "version", "lease"},
    "consul": {
        *("flags", "lockindex", "createindex", "modifyindex"),
        *("session", "namespace", "partition"),
    },
}
DISTINCTIVE_FIELDS = {"create_revision", "flags", "Flags"}  # those that resembled_by() requires
TITLES = {"etcd": "etcd", "consul": "Consul"}
DECODED = {
    "etcd": "Detected etcd records: keys and values are decoded from base64. --format=json "
    "stores them as written.",
    "consul": "Detected Consul records: values are decoded from base64. --format=json stores "
    "them as written.",
}
# The start of `consul kv export` output, with its exact field order and indentation.
CONSUL_EXPORT = re.compile(
    r'\[\r?\n\t\{\r?\n\t\t"key": "[^\r\n]*",\r?\n\t\t"flags": \d+,\r?\n\t\t"value": "'
)
consul_export_max = 8192  # characters; enough for that prefix with the longest key fully escaped
CONSUL_API = {"LockIndex", "Key", "Flags", "Value", "CreateIndex"}
HEADER_FIELDS = {"cluster_id", "member_id", "shard_id", "replica_id", "revision", "raft_term"}


class StoreDetector:
    """Decides once per file whether records that resemble etcd's or Consul's are in base64."""

    def __init__(self, notes: Notes) -> None:
        self._notes = notes
        self._is_encoded: dict[str, bool] = {}

    def writer_of(self, fields: Mapping[str, object], key_name: str, value_name: str) -> str:
        """Return the store that wrote a record, or "" if it is plain text. Raises Ambiguous."""
        store = resembled_by(fields)
        if not store:
            return ""
        if store not in self._is_encoded:
            names = (key_name, value_name) if store == "etcd" else (value_name,)
            texts = [
                fields[name]
                for name in names
                if name.lower() in (KEY, VALUE) and fields[name] not in ("", None)
            ]
            if not texts:  # nothing to decode, so nothing to decide yet
                return store if is_complete(fields, store) else ""
            self._is_encoded[store] = self._decide(fields, store, texts)
        return store if self._is_encoded[store] else ""

    def _decide(self, fields: Mapping[str, object], store: str, texts: list[object]) -> bool:
        if any(from_base64(text) is None for text in texts):
            return False
        is_certain = fields.keys() >= CONSUL_API or any(map(is_encoded_text, texts))
        if not (is_certain and is_complete(fields, store)):
            raise Ambiguous(
                f"this may be a base64-encoded {TITLES[store]} record, or plain text",
                f"Add --format={store} to decode it, or --format=json to store it as written.",
            )
        self._notes.say(DECODED[store])
        return True


def resembled_by(fields: Mapping[str, object]) -> str:
    """Return the store that may have written a record; empty if there is none."""
    revision = fields.get("create_revision")
    # The REST API prints numbers in quotes. `regatta scan` prints text, and has no "version".
    if is_count(revision) and (type(revision) is str or "version" in fields):
        return "etcd"
    flags = fields.get("flags", fields.get("Flags"))
    return "consul" if type(flags) is Written and is_count(flags) else ""


def is_complete(fields: Mapping[str, object], store: str) -> bool:
    """Return whether a record has all fields that the store writes, and no others."""
    others = {name.lower() for name in fields if not name.lower().startswith((KEY, VALUE))}
    if not others <= OWN_FIELDS[store] | {"deadline_ms"}:
        return False
    if store == "etcd":
        return is_count(fields.get("mod_revision"))
    return list(fields)[:3] == [KEY, "flags", VALUE] or fields.keys() >= CONSUL_API


def is_response_header(found: object) -> bool:
    """Return whether a value is the header of an etcd or REST API response."""
    return (
        isinstance(found, dict)
        and not HEADER_FIELDS.isdisjoint(found)
        and all(map(is_count, found.values()))
    )


def is_count(found: object) -> bool:
    """Return whether a value is an unsigned integer, quoted or not."""
    return isinstance(found, str) and found.isdecimal()


def is_encoded_text(found: object) -> bool:
    """Return whether a value is base64 of readable text, and too long or padded to be a word."""
    data = from_base64(found)
    if data is None or len(data) == 3:
        return False
    try:
        return "".join(data.decode().split()).isprintable()
    except UnicodeDecodeError:
        return False


def from_base64(found: object) -> bytes | None:
    """Return the bytes that a string encodes; None for anything else."""
    try:
        return base64.b64decode(found, validate=True) if type(found) is str else None
    except ValueError:
        return None
