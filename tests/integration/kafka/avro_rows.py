"""Generates Avro schemas that refer to each other, and rows in Avro's JSON encoding."""

from base64 import b64encode
from datetime import datetime, timedelta
from decimal import Context, Decimal
from typing import Any, NamedTuple
from uuid import UUID

NAMESPACES = ("", "a", "a.b")
EPOCH = datetime(1970, 1, 1)
UNITS_US = {"millis": 1000, "micros": 1}


class Kind(NamedTuple):
    """A type, and a function that returns a random value: as Java reads it, and as it is stored."""

    schema: Any
    label: str  # in a union
    value: Any


class AvroGenerator:
    """Generates schemas, each of which may use the named types of the earlier ones."""

    def __init__(self, chance):
        self._chance, self._named, self._count = chance, [], 0

    def record(self, namespace="", depth=2):
        name, attributes = self._name(namespace)
        inner = name.rpartition(".")[0]
        fields = {
            f"f{number}": self.any(inner, depth - 1) for number in range(self._chance.randint(0, 5))
        }
        # Registries accept defaults that do not fit.
        listed = [
            {"name": field, "type": other.schema, "default": None}
            for field, other in fields.items()
        ]

        def value():
            values = {field: other.value() for field, other in fields.items()}
            return tuple({field: both[side] for field, both in values.items()} for side in (0, 1))

        return self._defined(Kind({"type": "record", **attributes, "fields": listed}, name, value))

    def any(self, namespace, depth):
        chance = self._chance
        turn = chance.randrange(10 if depth >= 0 else 6)
        if turn < 3:
            return self._primitive()
        if turn == 3 and self._named:
            return self._reference(chance.choice(self._named), namespace)
        if turn < 6:
            return self._enum(namespace) if turn == 4 else self._fixed(namespace)
        if turn == 6:
            return self.record(namespace, depth)
        return self._union(namespace, depth) if turn == 7 else self._collection(namespace, depth)

    def _name(self, namespace):
        """Return a new full name, and one of the ways to write it."""
        self._count += 1
        name, own = f"T{self._count}", self._chance.choice(NAMESPACES)
        full = f"{own}.{name}".lstrip(".")
        ways = [{"name": name, "namespace": own}]
        ways += [{"name": full, "namespace": "ignored"}] if own else []
        ways += [{"name": name}] if own == namespace else []
        return full, self._chance.choice(ways)

    def _defined(self, kind):
        self._named.append(kind)
        return kind

    def _reference(self, kind, namespace):
        own, _, name = kind.label.rpartition(".")
        text = name if own == namespace and self._chance.random() < 0.5 else kind.label
        return kind._replace(schema=text)

    def _enum(self, namespace):
        name, attributes = self._name(namespace)
        schema = {"type": "enum", **attributes, "symbols": ["op", "after", "B"]}
        return self._defined(
            Kind(schema, name, lambda: (self._chance.choice(schema["symbols"]),) * 2)
        )

    def _fixed(self, namespace):
        name, attributes = self._name(namespace)
        size, logical, stored = self._chance.choice(
            [
                (3, {}, base64),
                (5, {"logicalType": "uuid"}, base64),
                (16, {"logicalType": "uuid"}, lambda data: str(UUID(bytes=data))),
                (
                    9,
                    {"logicalType": "decimal", "precision": 20, "scale": 3},
                    lambda data: digits(data, 3),
                ),
            ]
        )
        schema = {"type": "fixed", **attributes, "size": size, **logical}
        return self._defined(Kind(schema, name, lambda: self._bytes(size, stored)))

    def _bytes(self, size, stored):
        data = self._chance.randbytes(size)
        return data.decode("latin-1"), stored(data)

    def _union(self, namespace, depth):
        members = {"null": Kind("null", "null", lambda: (None, None))}
        for _ in range(self._chance.randint(1, 3)):
            named = list(self._named)
            one = self.any(namespace, -1 if self._chance.random() < 0.7 else depth - 1)
            if one.label in members or not one.label:
                self._named = named  # its definition is dropped
            else:
                members[one.label] = one

        def value():
            one = self._chance.choice(list(members.values()))
            written, stored = one.value()
            return (None if one.label == "null" else {one.label: written}), stored

        return Kind([member.schema for member in members.values()], "", value)

    def _collection(self, namespace, depth):
        item, is_map = self.any(namespace, depth - 1), self._chance.random() < 0.5

        def value():
            values = [
                item.value()
                for _ in range(self._chance.choice([0, 1, 2, 20] if depth < 1 else [0, 2]))
            ]
            sides = ([both[side] for both in values] for side in (0, 1))
            return tuple(
                {f"é{n}": one for n, one in enumerate(side)} if is_map else side for side in sides
            )

        label, part = ("map", "values") if is_map else ("array", "items")
        return Kind({"type": label, part: item.schema}, label, value)

    def _primitive(self):
        chance = self._chance

        def plain(name, *values):
            return Kind(
                chance.choice([name, {"type": name}]), name, lambda: (chance.choice(values),) * 2
            )

        def timestamp(unit, zone):
            def value():
                count = chance.randint(-(10**13), 10**14)
                return count, (
                    EPOCH + timedelta(microseconds=count * UNITS_US[unit])
                ).isoformat() + zone

            name = f"{'' if zone else 'local-'}timestamp-{unit}"
            return Kind({"type": "long", "logicalType": name}, "long", value)

        scale = chance.choice([0, 2, -2, 127])
        decimal = {"type": "bytes", "logicalType": "decimal", "precision": 64, "scale": scale}
        return chance.choice(
            [
                plain("boolean", True, False),
                plain("int", 0, -1, 2**31 - 1, -(2**31)),
                plain("long", 0, 64, 2**63 - 1, -(2**63)),
                plain("float", 0.0, 0.1, -3.4e38),
                plain("double", 0.1, 1e-300),
                plain("string", "", "Zoë 😀", "x" * 200),
                plain("int", 7)._replace(schema={"type": "int", "logicalType": "timestamp-millis"}),
                Kind("bytes", "bytes", lambda: self._bytes(chance.randrange(70), base64)),
                Kind(decimal, "bytes", lambda: self._bytes(7, lambda data: digits(data, scale))),
                timestamp(chance.choice(list(UNITS_US)), chance.choice(["", "Z"])),
            ]
        )


def base64(data):
    return b64encode(data).decode()


def digits(data, scale):
    return f"{Decimal(int.from_bytes(data, signed=True)).scaleb(-scale, Context(prec=200)):f}"
