"""Reads key-value pairs from JSON written by Regatta, Consul, etcd, Redis and other programs."""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress

from regatta.base import limits
from regatta.cli.formats._puts import Puts
from regatta.cli.formats.json_lines import to_json
from regatta.cli.importers._json_scanner import JsonScanner
from regatta.cli.importers.fields import (
    NAMES,
    PARTS,
    ObjectConverter,
    as_fields,
    entry_among,
    fields_of,
)
from regatta.cli.importers.json_text import Json
from regatta.cli.importers.load_warnings import AS_JSON, Notes
from regatta.cli.importers.stores import (
    CONSUL_EXPORT,
    DECODED,
    consul_export_max,
    is_response_header,
)
from regatta.cli.importers.text_stream import Text
from regatta.cli.importers.validation import (
    KEY,
    TTL,
    VALUE,
    Ambiguous,
    ImportOptions,
    Pair,
    Records,
    Refused,
    check,
    encoded,
    time_left,
)
from regatta.cli.output.text import counted

OF_ETCD = {"header", "kvs", "count", "more"}
BASE64 = re.compile(r"(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?")
BYTES = b"\\x"
QUOTED = (
    r"Values containing \x that are stored as written (if they come from `redis-cli "
    "--quoted-json`, export with --json instead and load with --format=redis)"
)
QUOTED_OF_REDIS = (
    r"Values containing \x that are stored as written (correct for `redis-cli --json`, but not "
    "for --quoted-json)"
)
AS_RECORDS = (
    "Name the key and value fields, as in --columns=id,name, or use --format=map to load each "
    "field as a key."
)
head_max = 1 << 20  # characters of lookahead for classifying an object
names_max = 1000  # field names of the first object that later objects are compared with
NO_KEYS = (
    "this array has values without keys, like the output of `redis-cli --json mget`: "
    "use `redis-cli --json hgetall`, which prints both"
)
NO_VALUES = "All values are empty. etcdctl's --keys-only and the REST API's keys_only omit values."
LOOKS_ENCODED = (
    "All values look like base64, but are stored as written. If another store encoded them, "
    "load the file again with --format=consul."
)


class JsonPairs:
    """Yields the key-value pairs in JSON text. Raises ValueError with the line number."""

    def __init__(self, text: Text, wanted: ImportOptions, notes: Notes) -> None:
        self._text, self._wanted, self._notes = text, wanted, notes
        self._json = Json(text, as_fields)
        self._scanner = JsonScanner(wanted.is_whole_row)
        self._records = ObjectConverter(self._json, self._scanner, wanted, notes)
        self._is_plain = not wanted.columns and wanted.form in ("", "json")
        self._is_map = wanted.form in ("map", "redis")
        if self._is_plain:
            self._scanner.learn(KEY, is_key=True)
            self._scanner.learn(VALUE, is_value=True)
            self._scanner.learn(TTL, is_ttl=True)

    @property
    def line(self) -> int:
        """The line number of the most recent record."""
        return self._json.line

    def __iter__(self) -> Iterator[Records]:
        first = self._json.peek()
        if first == "{":
            yield from self._objects()
        elif first == "[":
            while self._json.peek():
                yield from self._list()
        elif first:
            self._json.value()
            raise ValueError(f"line {self.line}: found a value without a key")

    def _objects(self) -> Iterator[Records]:
        """Yield the key-value pairs of one or more objects. The first determines the format."""
        form = self._wanted.form
        fields = {} if self._is_map else self._look_ahead()
        kind = "map" if self._is_map else kind_of(fields, form)
        if kind == "response" and not self._wanted.columns:
            while self._json.peek():
                yield from self._etcd_response()
        elif self._is_map:
            while self._json.peek():
                yield from self._map()
        elif kind == "map" and not self._wanted.columns:
            yield from self._guessed_maps()
        else:
            if not (form or self._wanted.columns) and (name := entry_among(fields)):
                yield self._first_of_several(name)
            yield from self._plain() if self._is_plain else self._lines()

    def _first_of_several(self, name: str) -> Pair:
        """Convert an object with an extra field. Raises Ambiguous if it is the only object."""
        pair, line = self._pair(self._json.value()), self.line
        if not self._json.peek():
            raise Ambiguous(
                f"line {line}: the only object has {to_json(name):.100} in addition to key and "
                "value, so it may be one record or a map of keys to values",
                "Add --format=json if the object is one record, or --format=map if it is a map.",
            )
        return pair

    def _look_ahead(self) -> Mapping[str, object]:
        """Return the fields of the next object without consuming it, as far as head_max allows."""
        while True:
            text, found = self._text, dict[str, object]()
            ahead = Json(Text(iter([text.held[text.at :]])), as_fields)
            try:
                for name in ahead.names():
                    found[name] = None
                    found[name] = ahead.value()
                return found
            except ValueError:
                pass  # the object continues past the buffer, or is malformed
            if len(text.held) - text.at > head_max or not text.more():
                return found

    def _guessed_maps(self) -> Iterator[Pair]:
        """Yield the entries of objects that appear to be maps. Raises Ambiguous for records.

        Objects look like records if they have key and value fields, or repeat the first's names.
        """
        first_names: set[bytes] = set()
        is_first = True
        while self._json.peek():
            parts: set[str] = set()
            for pair in self._map():
                name = pair[0].decode()
                if not is_first and pair[0] in first_names:
                    raise Ambiguous(
                        f"line {self.line}: the first object also has {to_json(name):.100}, so "
                        "these may be records without the fields key and value",
                        AS_RECORDS,
                    )
                if name.lower() in PARTS:
                    parts.add(name.lower())
                    if parts & NAMES[KEY] and parts & NAMES[VALUE]:
                        raise Ambiguous(
                            f"line {self.line}: this object has the fields key and value, but the "
                            "preceding fields were read as map entries",
                            "Add --format=map if each field is a key, or --format=json if each "
                            "object is a record.",
                        )
                if is_first and len(first_names) < names_max:
                    first_names.add(pair[0])
                yield pair
            is_first = False

    def _plain(self) -> Iterator[Records]:
        """Yield the pairs of consecutive objects, with a fast path for `regatta dump` output."""
        json, key_max, value_max = self._json, limits.key_bytes_max, limits.value_bytes_max
        scanner = self._scanner
        scanner.looks_encoded = True
        while json.peek():
            if puts := self._scanned():
                yield puts
                continue
            found = json.value()
            if type(found) is not tuple:
                yield self._pair(found)
                continue
            key, value, left = found
            if scanner.looks_encoded:
                scanner.looks_encoded = bool(BASE64.fullmatch(value))
                scanner.is_padded |= value.endswith("=")
            try:
                pair = key.encode(), value.encode(), time_left(left)
            except ValueError:
                pair = self._pair(found)  # raises a detailed error
            if not 0 < len(pair[0]) <= key_max or len(pair[1]) > value_max:
                pair = self._pair(found)  # raises a detailed error
            yield pair
        if scanner.looks_encoded and scanner.is_padded and not self._wanted.form:
            self._notes.say(LOOKS_ENCODED)

    def _lines(self) -> Iterator[Records]:
        while self._json.peek():
            yield self._scanned() or self._pair(self._json.value())

    def _scanned(self) -> Puts | None:
        """Return the next records, as far as the scanner can convert them."""
        self._scanner.may_warn = self._notes.has_counted(AS_JSON)
        if puts := self._json.scanned(self._scanner):
            self._notes.count(AS_JSON, self, self._scanner.warning_count)
        return puts

    def _list(self) -> Iterator[Records]:
        if self._json.peek() != "[":
            self._json.value()
            raise ValueError(f"line {self.line}: expected another array")
        store = ""
        if self._is_plain and not self._wanted.form:
            store = "consul" if self._json.begins_with(CONSUL_EXPORT, consul_export_max) else ""
        if store:
            self._notes.say(DECODED[store])
        self._scanner.is_in_array = True
        for first in self._json.elements():
            while not store and (puts := self._scanned()):
                yield puts
                first = self._json.peek()
            if self._is_map and first == "{":
                yield from self._map()
                continue
            found = self._json.value()
            if first in '"n':
                raise ValueError(f"line {self.line}: {NO_KEYS}")
            yield self._pair(found, store)

    def _etcd_response(self) -> Iterator[Pair]:
        """Yield the pairs of an etcd or REST response, which may be a single line of many GB."""
        count, has_values = 0, False
        for name in self._json.names():
            if name == "kvs":
                for _ in self._json.elements():
                    pair = self._pair(self._json.value(), "etcd")
                    count, has_values = count + 1, has_values or bool(pair[1])
                    yield pair
                continue
            found = self._json.value()
            if name not in OF_ETCD:
                raise Ambiguous(
                    f"line {self.line}: the input looks like an etcd or REST API response, but "
                    f"has the unexpected field {to_json(name):.100}",
                    "Load the files separately, or use --format=map to load each field as a key.",
                )
            if found is True and name == "more":
                pairs = counted(count, "key")
                self._notes.say(f"The response is truncated: its range has more than {pairs}.")
        if count and not has_values:
            self._notes.say(NO_VALUES)

    def _map(self) -> Iterator[Pair]:
        """Yield the entries of an object that maps keys to values."""
        for name in self._json.names():
            found = self._json.value()
            try:
                if not self._wanted.form and has_pairs(found):
                    raise in_list(name)
                pair = self._records.entry(name, found)
                check(pair)
                if BYTES in pair[1]:
                    is_redis = self._wanted.form == "redis"
                    self._notes.count(QUOTED_OF_REDIS if is_redis else QUOTED, self)
            except ValueError as error:
                raise located(error, self.line) from None
            yield pair

    def _pair(self, found: object, store: str = "") -> Pair:
        if type(found) is tuple and self._is_plain and not store:
            with suppress(ValueError):  # the slow path below reports the cause
                pair = encoded(found[0]), encoded(found[1]), time_left(found[2])
                check(pair)
                return pair
        try:
            pair = self._records.pair(found, store)
            check(pair)
        except ValueError as error:
            raise located(error, self.line) from None
        return pair


def kind_of(fields: Mapping[str, object], form: str) -> str:
    """Classify an object by its fields: "response" (of etcd), "record" or "map"."""
    if fields.keys() <= OF_ETCD and (
        is_response_header(fields.get("header")) or (form and "kvs" in fields)
    ):
        return "response"
    return "record" if form or PARTS & {name.lower() for name in fields} else "map"


def in_list(name: str) -> Ambiguous:
    """Return the error for a map field whose value is an array of records."""
    shown = f"{to_json(name):.100}"
    remedy = f"Extract it with `jq '.[{shown}]'`, or store it as a value with --format=map."
    if name == "kvs":
        remedy += " --format=etcd decodes its records from base64; --format=json does not."
    return Ambiguous(f"the records appear to be nested in the array {shown}", remedy)


def has_pairs(found: object) -> bool:
    """Return whether a value is an array of key-value records."""
    fields = fields_of(found[0]) if isinstance(found, list) and found else None
    names = {name.lower() for name in fields or ()}
    return KEY in names and (VALUE in names or "mod_revision" in names)


def located(error: ValueError, line: int) -> Refused:
    """Return the error prefixed with its line number."""
    kind = type(error) if isinstance(error, Refused) else Refused
    return kind(f"line {line}: {error}", getattr(error, "remedy", ""))
