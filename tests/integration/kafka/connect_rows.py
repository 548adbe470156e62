"""Generates schemas and rows of Kafka Connect, and says how a table must store them.

Schemas and rows have the form that JsonConverter reads. What each converter makes of them differs
only in maps, in Debezium's decimals without a schema, and in what Protobuf cannot express.
"""

from base64 import b64decode, b64encode
from datetime import date, datetime, timedelta
from decimal import Context, Decimal
from random import Random

CONNECT = "org.apache.kafka.connect.data."
DECIMAL, DATE, TIME, TIMESTAMP = (CONNECT + one for one in ("Decimal", "Date", "Time", "Timestamp"))
VARIABLE_DECIMAL = "io.debezium.data.VariableScaleDecimal"
BITS = {"int8": 8, "int16": 16, "int32": 32, "int64": 64}
PRIMITIVES = (*BITS, "float", "double", "boolean", "string", "bytes")
TEXTS = ("", "a", "Zoë", 'a "b"\n', "a/b%", "😀", "payload", "0042")
SCALES = (0, 2, 9, 38, -2, 127)
EPOCH = datetime(1970, 1, 1)
# Java's calendar is the Julian one before 1582.
RANGES = {
    DATE: (-141_000, 2_932_896),
    TIME: (0, 86_399_999),
    TIMESTAMP: (-12 * 10**12, 25 * 10**13),
}


def struct_of(name, /, **fields):
    listed = [{**schema, "field": field} for field, schema in fields.items()]
    return {"type": "struct", "name": name, "fields": listed}


def random_schema(chance, logical_types, depth=2):
    """Return a struct with nested columns. Lists are not nested directly, as in Protobuf."""

    def single(depth):
        turn = chance.randrange(10)
        if turn == 0 and depth:
            return random_schema(chance, logical_types, depth - 1)
        if turn == 1:
            scale = str(chance.choice(SCALES))
            return {"type": "bytes", "name": DECIMAL, "version": 1, "parameters": {"scale": scale}}
        if turn < 6:
            return chance.choice([kind for kind in logical_types if kind["type"] != "array"])
        return {"type": chance.choice(PRIMITIVES)}

    def column():
        turn = chance.randrange(8)
        if turn == 0:
            return {"type": "array", "items": single(depth)}
        if turn == 1:
            keys = [{"type": "string"}, {"type": "int32"}, {"type": "int32", "name": DATE}]
            # Without a name, the Avro converters give different maps the same entry type.
            name = f"shop.Map{chance.getrandbits(32)}"
            return {
                "type": "map",
                "name": name,
                "keys": chance.choice(keys),
                "values": single(depth),
            }
        return single(depth) | {"optional": chance.random() < 0.5}

    columns = {f"column_{number}": column() for number in range(chance.randint(1, 8))}
    return struct_of(f"shop.Row{chance.getrandbits(32)}", **columns)


def random_row(chance, schema):
    kind, name = schema["type"], schema.get("name")
    if schema.get("optional") and chance.random() < 0.25:
        return None
    if name == VARIABLE_DECIMAL:
        return {"scale": chance.choice(SCALES), "value": random_digits(chance)}
    if name == DECIMAL:
        return random_digits(chance)
    if kind == "struct":
        return {one["field"]: random_row(chance, one) for one in schema["fields"]}
    if kind == "array":
        return [random_row(chance, schema["items"]) for _ in range(chance.randrange(3))]
    if kind == "map":
        key = random_row(chance, schema["keys"])  # a single one, since Java orders them by hash
        pairs = [[key, random_row(chance, schema["values"])]][: chance.randrange(3)]
        return dict(pairs) if has_text_keys(schema) else pairs
    if kind in BITS:
        low, high = RANGES.get(name, (-(2 ** (BITS[kind] - 1)), 2 ** (BITS[kind] - 1) - 1))
        return chance.choice([low, high, 0, chance.randint(low, high), chance.randint(low, high)])
    return chance.choice(
        {
            "float": [0.0, 0.1, -1.5, 3.4e38, 16_777_216.0, round(chance.random(), 5)],
            "double": [0.0, 0.1, 1e-300, chance.uniform(-1e9, 1e9)],
            "boolean": [False, True],
            "string": TEXTS,
            "bytes": [b64encode(chance.randbytes(chance.randrange(9))).decode()],
        }[kind]
    )


def random_digits(chance):
    number = chance.choice([0, 5, 517, -1, chance.randint(-(10**30), 10**30)])
    size = (number + (number < 0)).bit_length() // 8 + 1
    return b64encode(number.to_bytes(size, signed=True)).decode()


def has_text_keys(schema):
    return schema["keys"]["type"] == "string" and not schema["keys"].get("optional")


def expected(schema, row, entry):
    """Return what a table must store. *entry* makes an item of a map whose keys are no strings."""
    kind, name = schema["type"], schema.get("name")
    if row is None:
        return None
    if name in (DECIMAL, VARIABLE_DECIMAL):
        is_fixed = name == DECIMAL
        digits = int.from_bytes(b64decode(row if is_fixed else row["value"]), signed=True)
        scale = int(schema["parameters"]["scale"]) if is_fixed else row["scale"]
        return f"{Decimal(digits).scaleb(-scale, Context(prec=200)):f}"
    if name == DATE:
        return (date(1970, 1, 1) + timedelta(days=row)).isoformat()
    if name == TIME:
        return (EPOCH + timedelta(milliseconds=row)).time().isoformat()
    if name == TIMESTAMP:
        return (EPOCH + timedelta(milliseconds=row)).isoformat() + "Z"
    if kind == "struct":
        return {one["field"]: expected(one, row[one["field"]], entry) for one in schema["fields"]}
    if kind == "array":
        return [expected(schema["items"], one, entry) for one in row]
    if kind == "map" and has_text_keys(schema):
        return {key: expected(schema["values"], one, entry) for key, one in row.items()}
    if kind == "map":
        keys, values = schema["keys"], schema["values"]
        return [entry(expected(keys, key, entry), expected(values, one, entry)) for key, one in row]
    return row


def as_pair(key, value):
    return [key, value]


def as_object(key, value):
    return {"key": key, "value": value}


def cases(seed, logical_types, count):
    """Yield schemas with a row: each logical type, a struct of all, and *count* random ones."""
    chance = Random(seed)
    columns = {f"column_{number}": kind for number, kind in enumerate(logical_types)}
    schemas = [
        *logical_types,
        *({"type": primitive} for primitive in PRIMITIVES),
        struct_of("All", **columns),
    ]
    schemas += [random_schema(chance, logical_types) for _ in range(count)]
    for schema in schemas:
        for _ in range(3):
            yield schema, random_row(chance, schema | {"optional": False})
