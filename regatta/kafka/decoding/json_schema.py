"""Finds Connect's logical types in a JSON Schema, whose titles name them."""

from typing import Any
from urllib.parse import unquote

from regatta.kafka.decoding import corrections, scalars
from regatta.kafka.decoding.connect_types import (
    CONNECT,
    VARIANT,
    array_converter,
    logical_converter,
    object_converter,
)
from regatta.kafka.decoding.framing import Convert
from regatta.kafka.decoding.keys import from_json

# The Python types of the values that may need a conversion, by the names of their JSON types.
KINDS = {"string": str, "integer": int, "number": int, "array": list, "object": dict}


def schema_converter(text: str) -> Convert | None:
    """Return a function that converts the logical types in a value, or None if it has none."""
    if CONNECT not in text and scalars.VARIABLE_DECIMAL not in text:
        return None
    root = from_json(text)
    return SchemaConverters(root).of(root)


class SchemaConverters:
    """Builds the converters for the parts of one schema."""

    def __init__(self, root: Any) -> None:
        self._root = root
        self._identified: dict[str, Any] = {}  # the parts that have an $id
        self._referred: dict[str, Convert | None] = {}  # by reference

    def of(self, schema: Any) -> Convert | None:
        """Return the converter for a part of the schema, or None if it needs none."""
        if not isinstance(schema, dict):
            return None
        if isinstance(name := schema.get("$id", schema.get("id")), str):
            self._identified[name] = schema
        if isinstance(reference := schema.get("$ref"), str):
            return self._of_reference(reference)
        title = schema.get("title")  # the converter writes a variant as plain JSON
        if title != VARIANT and (
            convert := logical_converter(title, schema.get("connect.parameters"))
        ):
            return lambda datum: changed(datum, convert(datum))
        if members := schema.get("oneOf") or schema.get("anyOf"):
            return self._of_union(members)
        if "items" in schema:
            return array_converter(self.of(schema["items"]))
        fields = {
            name: self.of(property_schema)
            for name, property_schema in schema.get("properties", {}).items()
        }
        return object_converter(fields, self.of(schema.get("additionalProperties")))

    def _of_reference(self, reference: str) -> Convert:
        if reference not in self._referred:
            self._referred[reference] = None  # first, since a part may contain itself
            self._referred[reference] = self.of(self._target(reference))
        return lambda datum: convert(datum) if (convert := self._referred[reference]) else datum

    def _target(self, reference: str) -> Any:
        """Return the part that a reference names, or None if it is in another schema."""
        if reference != "#" and not reference.startswith("#/"):
            return self._identified.get(reference)
        part = self._root
        for step in reference.split("/")[1:]:
            name = unquote(step).replace("~1", "/").replace("~0", "~")
            part = part.get(name) if isinstance(part, dict) else None
        return part

    def _of_union(self, members: list[Any]) -> Convert | None:
        """Return a converter for the values that fit only one member."""
        members = [
            member
            for member in members
            if isinstance(member, dict) and member.get("type") != "null"
        ]
        if len(members) == 1:
            return self.of(members[0])
        kinds = [KINDS.get(str(member.get("type"))) for member in members]
        by_kind = {
            kind: convert
            for kind, member in zip(kinds, members, strict=True)
            if kinds.count(kind) == 1 and (convert := self.of(member))
        }
        return lambda datum: by_kind[type(datum)](datum) if type(datum) in by_kind else datum


def changed(old: Any, new: Any) -> Any:
    """Return a converted value, and note if it differs."""
    if new is not old:
        corrections.note("decimals, dates and times in JSON Schema")
    return new
