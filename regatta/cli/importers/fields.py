"""Converts JSON objects from Regatta and other programs to key-value pairs."""

from collections import Counter
from collections.abc import Collection

from regatta.cli.formats.json_lines import to_json
from regatta.cli.importers._json_scanner import JsonScanner
from regatta.cli.importers.json_text import Json
from regatta.cli.importers.load_warnings import AS_JSON, Notes
from regatta.cli.importers.stores import DISTINCTIVE_FIELDS, OWN_FIELDS, StoreDetector, from_base64
from regatta.cli.importers.text_stream import Text
from regatta.cli.importers.validation import (
    KEY,
    TTL,
    VALUE,
    Ambiguous,
    ImportOptions,
    Pair,
    Refused,
    Written,
    encoded,
    time_left,
)

ENDS = ("", "_base64", "_text")  # suffixes of the key and value field names
NAMES = {part: {f"{part}{end}" for end in ENDS} for part in (KEY, VALUE)}
PARTS = NAMES[KEY] | NAMES[VALUE]
BASE64_PARTS = {"key_base64", "value_base64"}
REVISIONS = {"create_revision", "mod_revision"}  # tables assign their own
# Metadata fields of a record, in lower case and without underscores.
METADATA = {
    *(name.replace("_", "") for names in OWN_FIELDS.values() for name in names),
    *("ttl", "ttlms", "deadlinems", "revision", "table", "type"),
}
AS_OBJECTS = "If each array is [key, value], convert with `jq -c '.[] | {key: .[0], value: .[1]}'`."
LEASED = "Keys that have an etcd lease and are stored without a TTL"
REPLACED = "Keys containing U+FFFD, which Consul exports in place of invalid UTF-8"
FLAGGED = "Keys whose Consul flags are ignored"


class Fields(dict[str, object]):
    """The fields of a JSON object by name. *repeated* is a duplicate field name, if any."""

    repeated = ""


def as_fields(pairs: list[tuple[str, object]]) -> object:
    """Return an object as Fields or, for a plain record, as a tuple, which is faster.

    The tuple holds the key string, the value string, and the remaining TTL or None.
    """
    if len(pairs) == 2 or (len(pairs) == 3 and pairs[2][0] == TTL):
        (first, key), (second, value), *last = pairs
        if first == KEY and second == VALUE and type(key) is str and type(value) is str:
            return key, value, last[0][1] if last else None
    found = Fields(pairs)
    if len(found) != len(pairs):
        found.repeated = Counter(name for name, _ in pairs).most_common(1)[0][0]
    return found


def fields_of(found: object) -> Fields | None:
    """Return the fields of a result of as_fields(); None for any other value."""
    if type(found) is tuple:
        fields = Fields(zip((KEY, VALUE, TTL), found, strict=True))
        if fields[TTL] is None:
            del fields[TTL]
        return fields
    return found if isinstance(found, Fields) else None


class ObjectConverter:
    """Converts JSON objects to key-value pairs, and teaches a scanner to convert similar ones."""

    def __init__(
        self, json: Json, scanner: JsonScanner, wanted: ImportOptions, notes: Notes
    ) -> None:
        self._json, self._scanner, self._wanted, self._notes = json, scanner, wanted, notes
        self._stores = StoreDetector(notes)
        self._errors = "surrogateescape" if wanted.form == "redis" else "strict"

    def pair(self, found: object, store: str = "") -> Pair:
        """Convert the most recently read object to a key-value pair. Raises ValueError.

        *store* is "etcd" or "consul" if the surrounding text identifies the source.
        """
        fields = fields_of(found)
        if fields is None:
            problem = 'each record must be an object, such as {"key": "ada", "value": "1"}'
            raise Refused(problem, AS_OBJECTS if isinstance(found, list) else "")
        if fields.repeated:
            raise ValueError(f"duplicate field {quoted(fields.repeated)}")
        if self._wanted.is_whole_row:
            return self._whole(fields)
        key_name, value_name = self._name(KEY, fields), self._name(VALUE, fields)
        if self._wanted.form:
            store = self._wanted.form if self._wanted.form in OWN_FIELDS else ""
        elif not store and key_name.lower() in PARTS and value_name.lower() in {*PARTS, ""}:
            store = self._stores.writer_of(fields, key_name, value_name)
        if not value_name and store == "etcd" and self._may_omit_value(fields, key_name):
            fields[VALUE], value_name = "", VALUE
        if store == "consul" and fields.get(value_name, "") is None:
            fields[value_name] = ""
        if not (key_name and value_name):
            raise self._incomplete(fields, VALUE if key_name else KEY)
        ttl_name = name_in(fields, TTL)
        left_ms = 0 if ttl_name in ("", key_name, value_name) else time_left(fields[ttl_name])
        self._report_other_fields(fields, {key_name, value_name, ttl_name or key_name}, store)
        if not isinstance(fields[key_name], str):
            raise unusable_key_error(key_name, fields[key_name])
        key = self._part(fields[key_name], key_name, is_encoded=store == "etcd")
        if store == "consul" and "\ufffd".encode() in key:
            self._notes.count(REPLACED, self._json)
        value = self._part(fields[value_name], value_name, is_encoded=bool(store))
        if not store and (self._wanted.form or DISTINCTIVE_FIELDS.isdisjoint(fields)):
            self._teach(fields, key_name, value_name, ttl_name)
        return key, value, left_ms

    def _whole(self, fields: Fields) -> Pair:
        """Return the pair whose value is the source text of the object. Raises ValueError."""
        key_name, ttl_name = self._name(KEY, fields), name_in(fields, TTL)
        if not key_name:
            raise self._incomplete(fields, KEY)
        found = fields[key_name]
        if not isinstance(found, str):
            raise unusable_key_error(key_name, found)
        is_number = type(found) is Written and key_name.lower() not in BASE64_PARTS
        key = encoded(found) if is_number else self._part(found, key_name, is_encoded=False)
        left_ms = 0 if ttl_name in ("", key_name) else time_left(fields[ttl_name])
        self._teach(fields, key_name, None, ttl_name)
        return key, encoded(self._json.written), left_ms

    def _teach(self, fields: Fields, key_name: str, value_name: str | None, ttl_name: str) -> None:
        """Declare the fields of a converted object, unless their use depends on other fields."""
        used = [name for name in (key_name, value_name, ttl_name) if name]
        columns = self._wanted.columns
        if TTL in map(str.lower, columns) or len({*map(str.lower, columns)}) < len({*columns}):
            return
        lowered = {name.lower() for name in used}
        for name in fields:
            if name in used or name.lower() not in lowered:
                self._scanner.learn(
                    name,
                    is_key=name == key_name,
                    is_value=name == value_name,
                    is_ttl=bool(name) and name == ttl_name,
                    is_base64=name.lower() in BASE64_PARTS,
                )

    def entry(self, name: str, found: object) -> Pair:
        """Convert the most recently read map entry to a key-value pair. Raises ValueError.

        The field name is the key, so it does not affect how the value is decoded.
        """
        if type(found) is not str:
            self._accept_as_written(found, name)
            found = self._json.written
        return encoded(name, self._errors), encoded(found, self._errors), 0

    def _may_omit_value(self, fields: Fields, key_name: str) -> bool:
        """Return whether a missing value is an empty one that etcd omitted, not a misnamed one."""
        others = {name.lower() for name in fields if name != key_name}
        return others <= OWN_FIELDS["etcd"] | {TTL, "deadline_ms"} or bool(others & REVISIONS)

    def _report_other_fields(self, fields: Fields, used: set[str], store: str) -> None:
        expected = OWN_FIELDS.get(store, REVISIONS)
        for name, found in fields.items():
            if name in used:
                continue
            if name.lower() not in expected:
                self._notes.say(f"The field {quoted(name)} is ignored.")
            elif name.lower() in ("lease", "flags") and found != "0":
                self._notes.count(LEASED if store == "etcd" else FLAGGED, self._json)

    def _name(self, part: str, fields: Fields) -> str:
        """Return the name of the key field or the value field; empty if there is none."""
        if self._wanted.columns:
            return name_in(fields, self._wanted.columns[part == VALUE])
        names = [name for name in fields if name.lower() in NAMES[part]]
        if len(names) > 1:
            raise Refused(
                f'the fields "{names[0]}" and "{names[1]}" conflict',
                "Remove one of them, or choose with --columns.",
            )
        return names[0] if names else ""

    def _incomplete(self, fields: Fields, part: str) -> ValueError:
        shown = ", ".join(map(to_json, fields)) or "no fields"
        if self._wanted.columns:
            missing = to_json(self._wanted.columns[part == VALUE])
            return ValueError(f"missing field {missing}; found {shown:.200}")
        return Refused(
            f'missing field "{part}" or "{part}_base64"; found {shown:.200}',
            "Name the key and value fields, as in --columns=id,name, or use --format=map to load "
            "each field as a key.",
        )

    def _part(self, found: object, name: str, *, is_encoded: bool) -> bytes:
        """Return the bytes of a field, decoding base64 where needed. Raises ValueError."""
        is_declared = name.lower() in BASE64_PARTS
        is_base64 = is_declared or (is_encoded and name.lower() not in ("key_text", "value_text"))
        if not is_base64 or found is None:
            if type(found) is str:
                if name.lower().endswith("_base64"):
                    self._notes.say(f"The field {quoted(name)} is stored as written, not decoded.")
                return encoded(found)
            self._accept_as_written(found, name)
            return encoded(found if type(found) is Written else written(self._json.written, name))
        data = from_base64(found)
        if data is not None:
            return data
        problem = "is not valid base64" if type(found) is str else "must be a base64 string"
        if is_declared or self._wanted.form:
            remedy = "" if is_declared else "Use --format=json to store it as written."
            raise Refused(f"{quoted(name)} {problem}", remedy)
        raise Ambiguous(
            f"{quoted(name)} {problem}, although this looks like the output of etcd or Consul",
            "Add --format=json to store all keys and values as written.",
        )

    def _accept_as_written(self, found: object, name: str) -> None:
        """Note a value that is not a string. Raises ValueError if it is null."""
        if found is None:
            raise ValueError(
                f'{quoted(name)} is null: use "" for an empty value, or remove the record'
            )
        self._notes.count(AS_JSON, self._json)


def entry_among(names: Collection[str]) -> str:
    """Return a field other than key and value that may itself be a key; empty if there is none."""
    if not {KEY, VALUE} <= {name.lower() for name in names}:
        return ""
    known = METADATA | {KEY, VALUE}
    return next((name for name in names if name.lower().replace("_", "") not in known), "")


def unusable_key_error(name: str, found: object) -> Refused:
    """Return the error for a field that cannot be a key, such as MongoDB's {"$oid": "5f"}."""
    remedy = "Choose another field with --columns."
    if inner := fields_of(found):
        field, part = f".[{quoted(name)}]", f".[{quoted(next(iter(inner)))}]"
        remedy = (
            f"{quoted(name)} is an object: extract one field, as in `jq -c '{field} |= {part}'`."
        )
    return Refused("a key must be a string or a number", remedy)


def name_in(fields: Fields, wanted: str) -> str:
    """Return the field with this name, ignoring case if necessary; empty if there is none.

    Raises ValueError if several fields match equally well.
    """
    if wanted in fields:
        return wanted
    names = [name for name in fields if name.lower() == wanted.lower()]
    if len(names) > 1:
        raise ValueError(f"the fields {quoted(names[0])} and {quoted(names[1])} conflict")
    return names[0] if names else ""


def quoted(name: str) -> str:
    """Return the name of a field for a message."""
    return f"{to_json(name):.100}"


def written(text: str, name: str) -> str:
    """Return the source text of a field's value in the JSON object *text*."""
    json = Json(Text(iter([text])), as_fields)
    for each in json.names():
        json.value()
        if each == name:
            break
    return json.written
