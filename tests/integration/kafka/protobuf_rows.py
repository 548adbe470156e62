"""Generates Protobuf files with nested messages, and rows in Protobuf's JSON mapping."""

from base64 import b64encode
from typing import Any, NamedTuple

from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field, FileDescriptorProto

SIGNED, UNSIGNED = (0, -1, 2**31 - 1, -(2**31)), (0, 1, 2**32 - 1)
# By type: values, of which the first is the default.
SCALARS = {
    **dict.fromkeys(("int32", "sint32", "sfixed32"), SIGNED),
    **dict.fromkeys(("uint32", "fixed32"), UNSIGNED),
    **dict.fromkeys(("int64", "sint64", "sfixed64"), (*SIGNED, 2**63 - 1, -(2**63))),
    **dict.fromkeys(("uint64", "fixed64"), (*UNSIGNED, 2**64 - 1)),
    "bool": (False, True),
    "string": ("", "Zoë 😀"),
    "float": (0.0, 0.1, "NaN", "-Infinity"),
    "double": (0.0, 0.1, 1e300, "Infinity"),
    "bytes": ("", b64encode(b"\xff\0").decode()),
}
KEYS = [name for name in SCALARS if name not in ("float", "double", "bytes")]


class Kind(NamedTuple):
    """A type, and a function that returns a random message: as Java reads it, and as stored."""

    name: str
    indexes: tuple[int, ...]
    value: Any


class ProtobufGenerator:
    """Generates files, each of which imports the earlier ones."""

    def __init__(self, chance):
        self._chance, self._messages, self.files = chance, [], []

    def file(self):
        """Add a file, and return its messages."""
        number, first = len(self.files), len(self._messages)
        file = FileDescriptorProto(name=f"shop/{number}.proto", package=f"shop.v{number}")
        file.syntax = self._chance.choice(["proto2", "proto3"])
        file.dependency.extend(file.name for file in self.files)
        self.files.append(file)
        for _ in range(self._chance.choice([1, 2, 70])):  # the last index takes two bytes
            self._message(file.message_type, f".{file.package}", (), self._chance.randrange(3))
        return self._messages[first:]

    def _message(self, siblings, scope, path, depth):
        chance, path = self._chance, (*path, len(siblings))
        message = siblings.add(name=f"M{len(siblings)}")
        name = f"{scope}.{message.name}"
        for _ in range(chance.randrange(3) if depth else 0):
            self._message(message.nested_type, name, path, depth - 1)
        message.enum_type.add(
            name="Color", value=[{"name": "NONE", "number": 0}, {"name": "RED", "number": 7}]
        )
        fields = {
            f"field_{number}": self._field(message, name, number)
            for number in range(1, chance.randint(1, 6))
        }

        def value(depth=2):
            values = {field: other(depth) for field, other in fields.items()}
            return tuple({field: both[side] for field, both in values.items()} for side in (0, 1))

        self._messages.append(Kind(name, path, value))

    def _field(self, message, scope, number):
        chance, shape = (
            self._chance,
            self._chance.choice(["single", "single", "list", "map", "oneof"]),
        )
        field = message.field.add(
            name=f"field_{number}", number=number * 20, label=Field.LABEL_OPTIONAL
        )
        if shape == "map":
            entry = message.nested_type.add(name=f"Field{number}Entry", options={"map_entry": True})
            field.label, field.type, field.type_name = (
                Field.LABEL_REPEATED,
                Field.TYPE_MESSAGE,
                f"{scope}.{entry.name}",
            )
            key = chance.choice(KEYS)
            entry.field.add(
                name="key", number=1, label=Field.LABEL_OPTIONAL, type=f"TYPE_{key.upper()}"
            )
            item, _ = self._item(
                entry.field.add(name="value", number=2, label=Field.LABEL_OPTIONAL), scope
            )

            def entries(depth):
                values = {
                    str(scalar).lower(): item(depth)
                    for scalar in SCALARS[key][: chance.randrange(3)]
                    if depth
                }
                return tuple({one: both[side] for one, both in values.items()} for side in (0, 1))

            return entries
        item, default = self._item(field, scope)
        if shape == "list":
            field.label = Field.LABEL_REPEATED

            def items(depth):
                values = [item(depth) for _ in range(chance.randrange(3) if depth else 0)]
                return tuple([both[side] for both in values] for side in (0, 1))

            return items
        if shape == "oneof":
            field.oneof_index = len(message.oneof_decl)
            message.oneof_decl.add(name=f"choice_{number}")
        unset = default if shape == "single" and self.files[-1].syntax == "proto3" else None
        return lambda depth: item(depth) if depth and chance.random() < 0.7 else (None, unset)

    def _item(self, field, scope):
        """Give a field a type, and return a function for its values, and its default."""
        chance, turn = self._chance, self._chance.randrange(6)
        if turn == 0 and self._messages:
            kind = chance.choice(self._messages)
            field.type, field.type_name = Field.TYPE_MESSAGE, kind.name
            return lambda depth: kind.value(depth - 1), None
        name = chance.choice(list(SCALARS))
        values = ("NONE", "RED") if turn == 1 else SCALARS[name]
        if turn == 1:
            field.type, field.type_name = Field.TYPE_ENUM, f"{scope}.Color"
        else:
            field.type = Field.Type.Value(f"TYPE_{name.upper()}")
        return lambda _: (chance.choice(values),) * 2, values[0]
