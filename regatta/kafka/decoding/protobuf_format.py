"""Reads Protobuf with the schema that it was written with.

confluent-kafka's deserializer resolves a schema and its references once. It cannot read the records
themselves, since it needs a generated class for them.
"""

from collections.abc import Callable
from io import BytesIO
from operator import methodcaller
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.schema_registry.serde import SchemaId
from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.empty_pb2 import Empty
from google.protobuf.json_format import MessageToDict
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from regatta.kafka.decoding import scalars

Convert = Callable[[Any], Any]

FIRST_MESSAGE = b"\0"  # the short form of the message indexes [0]
FLOATS: dict[int, Convert] = {
    FieldDescriptor.TYPE_DOUBLE: scalars.double,
    FieldDescriptor.TYPE_FLOAT: scalars.single,
}
DECIMALS = ("confluent.type.Decimal", "io.debezium.data.VariableScaleDecimal")
TEXTS = ("google.protobuf.Timestamp", "google.protobuf.Duration", "google.protobuf.FieldMask")
DYNAMIC = ("google/protobuf/struct.proto", "google/protobuf/any.proto")


class ProtobufReader:
    """Reads the messages of one schema."""

    def __init__(self, client: SchemaRegistryClient, schema: Schema) -> None:
        """Resolve the schema's references, which may ask the registry."""
        self._deserializer = ProtobufDeserializer(Empty, {"use.deprecated.format": False}, client)
        file, self._pool = self._deserializer._get_parsed_schema(schema)
        self._file = self._pool.FindFileByName(file.name)
        self._converters = Converters(self._pool)
        self._readers: dict[tuple[int, ...], tuple[Callable[[bytes], Message], Convert]] = {}

    def __call__(self, data: bytes) -> Any:
        """Return the content of what follows the framing: message indexes, and a message."""
        indexes: tuple[int, ...] = (0,)
        size = 1
        if not data.startswith(FIRST_MESSAGE):
            source = BytesIO(data)
            indexes, size = tuple(SchemaId._read_index_array(source)), source.tell()
        if indexes not in self._readers:
            kind = self._deserializer._get_message_desc(self._pool, self._file, list(indexes))
            self._readers[indexes] = GetMessageClass(kind).FromString, self._converters.of(kind)
        parse, convert = self._readers[indexes]
        return convert(parse(data[size:]))


class Converters:
    """Builds functions that convert messages, several times faster than MessageToDict.

    Unlike it, they keep 64-bit integers as numbers and include unset fields, as Avro does.
    """

    def __init__(self, pool: DescriptorPool) -> None:
        self._pool = pool
        self._known: dict[str, Convert] = {}

    def of(self, kind: Descriptor) -> Convert:
        """Return the converter for a type of message."""
        if kind.full_name in DECIMALS:
            return lambda message: scalars.decimal(message.value, message.scale)
        if kind.full_name in TEXTS:
            return methodcaller("ToJsonString")
        if kind.file.name in DYNAMIC:
            return lambda message: MessageToDict(
                message, preserving_proto_field_name=True, descriptor_pool=self._pool
            )
        if kind.file.name == "google/protobuf/wrappers.proto":
            convert = self._of_field(kind.fields_by_name["value"])
            return lambda message: convert(message.value) if convert else message.value
        return self._known.get(kind.full_name) or self._of_fields(kind)

    def _of_fields(self, kind: Descriptor) -> Convert:
        fields: list[tuple[str, bool, Convert | None]] = []

        def convert_fields(message: Message) -> dict[str, Any]:
            found: dict[str, Any] = {}
            for name, may_be_unset, convert in fields:
                if may_be_unset and not message.HasField(name):
                    found[name] = None
                elif convert is None:
                    found[name] = getattr(message, name)
                else:
                    found[name] = convert(getattr(message, name))
            return found

        self._known[kind.full_name] = convert_fields  # first, since a type may contain itself
        for field in kind.fields:
            may_be_unset = field.has_presence and not field.has_default_value
            fields.append((field.name, may_be_unset, self._of_field(field)))
        return convert_fields

    def _of_field(self, field: Any) -> Convert | None:
        """Return the converter for the value of a field, or None if it needs none."""
        if field.message_type and field.message_type.GetOptions().map_entry:
            entry = self._of_item(field.message_type.fields_by_name["value"]) or (lambda one: one)
            # Sorted, since the library's order differs between processes.
            return lambda items: {map_key(key): entry(items[key]) for key in sorted(items)}
        item = self._of_item(field)
        if field.is_repeated:
            return (lambda items: [item(one) for one in items]) if item else list
        return item

    def _of_item(self, field: Any) -> Convert | None:
        if field.message_type:
            return self.of(field.message_type)
        if field.enum_type:
            names = {value.number: value.name for value in reversed(field.enum_type.values)}
            return lambda number: names.get(number, number)
        return FLOATS.get(field.type)


def map_key(key: str | int | bool) -> str:
    """Return the key of a map as the name of a JSON member."""
    return str(key).lower() if isinstance(key, bool) else str(key)
