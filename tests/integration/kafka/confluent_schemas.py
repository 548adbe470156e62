"""Derives schemas from those of Kafka Connect, by the rules of Confluent's converters.

Maven Central does not have these converters. Their Avro is that of Apicurio's, except for bytes.
"""

from datetime import timedelta
from importlib import import_module

from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    FieldDescriptorProto as Field,
    FileDescriptorProto,
)

from tests.integration.kafka.connect_rows import (
    BITS,
    DATE,
    DECIMAL,
    EPOCH,
    TIME,
    TIMESTAMP,
    VARIABLE_DECIMAL,
    as_object,
    expected,
    has_text_keys,
)

JSON_TYPES = dict.fromkeys(BITS, "integer") | {
    "float": "number",
    "double": "number",
    "bytes": "string",
}
SCALARS = {"int8": "int32", "int16": "int32", "boolean": "bool"}
MESSAGES = {
    DECIMAL: "confluent.type.Decimal",
    DATE: "google.type.Date",
    TIME: "google.type.TimeOfDay",
    TIMESTAMP: "google.protobuf.Timestamp",
}
IMPORTS = [
    FileDescriptorProto.FromString(import_module(f"{name}_pb2").DESCRIPTOR.serialized_pb)
    for name in (
        *("google.protobuf.timestamp", "google.type.date", "google.type.timeofday"),
        "confluent_kafka.schema_registry.confluent.type.decimal",
    )
]


def json_schema(schema):
    """Return the schema that JsonSchemaConverter registers."""
    kind = schema["type"]
    if kind == "struct":
        found = {
            "type": "object",
            "properties": {one["field"]: json_schema(one) for one in schema["fields"]},
        }
    elif kind == "array":
        found = {"type": "array", "items": json_schema(schema["items"])}
    elif kind == "map" and has_text_keys(schema):
        found = {"type": "object", "additionalProperties": json_schema(schema["values"])}
    elif kind == "map":
        entry = as_object(json_schema(schema["keys"]), json_schema(schema["values"]))
        found = {"type": "array", "items": {"type": "object", "properties": entry}}
    else:
        found = {"type": JSON_TYPES.get(kind, kind), "connect.type": kind}
    names = {"name": "title", "parameters": "connect.parameters"}
    found |= {theirs: schema[ours] for ours, theirs in names.items() if ours in schema}
    return {"oneOf": [{"type": "null"}, found]} if schema.get("optional") else found


def json_row(schema, row):
    """Return the JSON that JsonSchemaConverter writes."""
    kind = schema["type"]
    if row is None or kind not in ("struct", "array", "map"):
        return row
    if kind == "struct":
        return {one["field"]: json_row(one, row[one["field"]]) for one in schema["fields"]}
    if kind == "array":
        return [json_row(schema["items"], one) for one in row]
    if has_text_keys(schema):
        return {key: json_row(schema["values"], one) for key, one in row.items()}
    return [as_object(key, json_row(schema["values"], one)) for key, one in row]


def protobuf_file(schema):
    """Return the file that ProtobufConverter registers with optional.for.nullables=true.

    As there, type names are relative, nested messages lose their package, and a map is a list.
    """
    package, _, name = schema["name"].rpartition(".")
    return FileDescriptorProto(
        name="default",
        package=package or None,
        syntax="proto3",
        dependency=[one.name for one in IMPORTS],
        message_type=[message_of(name, schema["fields"])],
    )


def message_of(name, fields):
    message = DescriptorProto(name=name)
    for number, schema in enumerate(fields, 1):
        field = message.field.add(name=schema["field"], number=number, label=Field.LABEL_OPTIONAL)
        item = schema.get("items") or (entry_of(schema) if schema["type"] == "map" else schema)
        if item is not schema:
            field.label = Field.LABEL_REPEATED
        elif schema.get("optional"):
            field.proto3_optional, field.oneof_index = True, len(message.oneof_decl)
            message.oneof_decl.add(name=f"_{field.name}")
        if item.get("name") in MESSAGES:
            field.type_name = MESSAGES[item["name"]]
        elif item["type"] == "struct":
            field.type_name = item.get("name", f"ConnectDefault{number}").rpartition(".")[2]
            if all(one.name != field.type_name for one in message.nested_type):
                message.nested_type.append(message_of(field.type_name, item["fields"]))
        else:
            field.type = Field.Type.Value(f"TYPE_{SCALARS.get(item['type'], item['type']).upper()}")
    return message


def entry_of(schema):
    fields = [schema["keys"] | {"field": "key"}, schema["values"] | {"field": "value"}]
    return {"type": "struct", "name": f"{schema['field']}Entry", "fields": fields}


def with_lists(schema):
    """Return a schema in which maps are lists."""
    if schema["type"] == "map":
        schema = {"type": "array", "items": entry_of(schema), "field": schema["field"]}
    if schema["type"] == "array":
        return schema | {"items": with_lists(schema["items"])}
    if schema["type"] == "struct":
        return schema | {"fields": [with_lists(one) for one in schema["fields"]]}
    return schema


def row_with_lists(schema, row):
    """Return a row in which maps are lists, and neither lists nor their items are null."""
    if schema["type"] == "map":
        pairs = row.items() if isinstance(row, dict) else row or ()
        return [row_with_lists(entry_of(schema), as_object(*pair)) for pair in pairs]
    if schema["type"] == "array":
        return [row_with_lists(schema["items"], one) for one in row or () if one is not None]
    if schema["type"] == "struct" and row is not None:
        return {one["field"]: row_with_lists(one, row[one["field"]]) for one in schema["fields"]}
    return row


def protobuf_row(schema, row):
    """Return the message of a row without maps, in Protobuf's JSON mapping."""
    kind, name = schema["type"], schema.get("name")
    if row is None or name == VARIABLE_DECIMAL:
        return row
    if name == DECIMAL:
        return {"value": row, "scale": int(schema["parameters"]["scale"])}
    if name == DATE:
        day = EPOCH + timedelta(days=row)
        return {"year": day.year, "month": day.month, "day": day.day}
    if name == TIME:
        at = EPOCH + timedelta(milliseconds=row)
        return {
            "hours": at.hour,
            "minutes": at.minute,
            "seconds": at.second,
            "nanos": at.microsecond * 1000,
        }
    if name == TIMESTAMP:
        return expected(schema, row, as_object)
    if kind == "struct":
        return {one["field"]: protobuf_row(one, row[one["field"]]) for one in schema["fields"]}
    return [protobuf_row(schema["items"], one) for one in row] if kind == "array" else row
