"""Reads Protobuf with the schema that it was written with.

confluent-kafka's deserializer resolves a schema and its references once. It cannot read the records
themselves, since it needs a generated class for them.
"""

from collections.abc import Callable, Iterable
from datetime import datetime, timedelta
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
from regatta.kafka.decoding.framing import EVENT_FIELDS

Convert = Callable[[Any], Any]

messages_max = 1_000  # types whose functions are cached, per schema
FLOATS: dict[int, Convert] = {
    FieldDescriptor.TYPE_DOUBLE: scalars.double,
    FieldDescriptor.TYPE_FLOAT: scalars.single,
}
DECIMALS = ("confluent.type.Decimal", scalars.VARIABLE_DECIMAL)
TEXTS = ("google.protobuf.Duration", "google.protobuf.FieldMask")
DYNAMIC = ("google/protobuf/struct.proto", "google/protobuf/any.proto")


class ProtobufReader:
    """Reads the messages of one schema."""

    def __init__(self, client: SchemaRegistryClient, schema: Schema) -> None:
        """Resolve the schema's references, which may ask the registry."""
        self._deserializer = ProtobufDeserializer(Empty, {"use.deprecated.format": False}, client)
        file, self._pool = self._deserializer._get_parsed_schema(schema)
        self._file = self._pool.FindFileByName(file.name)
        self._converters = Converters(self._pool)
        # By message indexes: the parser, and the converters for any message and for an event.
        self._readers: dict[bytes, tuple[Convert, Convert, Convert]] = {}

    def __call__(self, data: bytes, is_event: bool) -> Any:
        """Return the content of what follows the framing: message indexes, and a message."""
        size = data[0] // 2 + 1 if data else 1  # unless an index takes several bytes
        if (found := self._readers.get(data[:size])) is None:
            source = BytesIO(data)
            indexes, size = SchemaId._read_index_array(source), source.tell()
            found = self._readers.get(data[:size]) or self._functions(indexes)
            if len(self._readers) < messages_max:
                self._readers[data[:size]] = found
        parse, convert, convert_event = found
        return (convert_event if is_event else convert)(parse(data[size:]))

    def _functions(self, indexes: list[int]) -> tuple[Convert, Convert, Convert]:
        kind = self._deserializer._get_message_desc(self._pool, self._file, indexes)
        converters = self._converters
        return GetMessageClass(kind).FromString, converters.of(kind), converters.of_event(kind)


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
        if kind.full_name == "google.protobuf.Timestamp":
            return timestamp
        if kind.full_name in TEXTS:
            return methodcaller("ToJsonString")
        if kind.file.name in DYNAMIC:
            return lambda message: MessageToDict(
                message, preserving_proto_field_name=True, descriptor_pool=self._pool
            )
        if kind.file.name == "google/protobuf/wrappers.proto":
            convert = self._of_field(kind.fields_by_name["value"])
            return lambda message: convert(message.value) if convert else message.value
        return self._known.get(kind.full_name) or self._of_fields(kind.full_name, kind.fields)

    def of_event(self, kind: Descriptor) -> Convert:
        """Return a converter for only the fields of a change event that are used."""
        used = [field for field in kind.fields if field.name in EVENT_FIELDS]
        return self._of_fields(f"event {kind.full_name}", used)

    def _of_fields(self, title: str, descriptors: Iterable[Any]) -> Convert:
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

        self._known[title] = convert_fields  # first, since a type may contain itself
        for field in descriptors:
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


def timestamp(message: Any) -> datetime | str:
    """Return a time, as text if it is too precise for a datetime."""
    microseconds, rest = divmod(message.nanos, 1000)
    if rest:
        return str(message.ToJsonString())
    return scalars.EPOCH + timedelta(0, message.seconds, microseconds)


def map_key(key: str | int | bool) -> str:
    """Return the key of a map as the name of a JSON member."""
    return str(key).lower() if isinstance(key, bool) else str(key)
