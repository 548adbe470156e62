"""Reads Protobuf with the schema that it was written with."""

from collections.abc import Sequence
from datetime import date, datetime, time, timedelta
from functools import partial
from operator import methodcaller
from typing import Any

from google.protobuf.descriptor import Descriptor, FieldDescriptor, FileDescriptor
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.json_format import Error as JsonError, MessageToDict
from google.protobuf.message import DecodeError, Message
from google.protobuf.message_factory import GetMessageClass
from google.protobuf.unknown_fields import UnknownFieldSet

from regatta.kafka.decoding import corrections, scalars
from regatta.kafka.decoding._avro import AvroType
from regatta.kafka.decoding.errors import Unreadable
from regatta.kafka.decoding.framing import EVENT_FIELDS, SOURCE_FIELDS, Convert
from regatta.kafka.decoding.keys import Unordered
from regatta.kafka.decoding.variants import variant

messages_max = 1_000  # types whose functions are cached, per schema
nesting_max = 100  # of the definitions of messages
FLOATS: dict[int, Convert] = {
    FieldDescriptor.TYPE_DOUBLE: scalars.double,
    FieldDescriptor.TYPE_FLOAT: scalars.single,
}
WRAPPERS = {
    f"google.protobuf.{name}Value"
    for name in ("Double", "Float", "Int64", "UInt64", "Int32", "UInt32", "Bool", "String", "Bytes")
}
DYNAMIC = {f"google.protobuf.{name}" for name in ("Struct", "Value", "ListValue", "Any")}
VARIABLE_DECIMAL_FIELDS = {"scale": FieldDescriptor.TYPE_INT32, "value": FieldDescriptor.TYPE_BYTES}
# What the libraries raise for a value that has no usual form, such as the 13th month.
UNUSUAL = (ValueError, OverflowError, JsonError, DecodeError)


class ProtobufReader:
    """Reads the messages of one schema."""

    def __init__(self, file: FileDescriptor) -> None:
        self._file, self._converters = file, Converters(file.pool)
        # By message indexes: the parser, and the converters for any message and for an event.
        self._readers: dict[bytes, tuple[Convert, Convert, Convert]] = {}

    def __call__(self, data: bytes, is_event: bool) -> Any:
        """Return the content of what follows the framing: message indexes, and a message."""
        size = data[0] // 2 + 1 if data else 1  # unless an index takes several bytes
        if (found := self._readers.get(data[:size])) is None:
            indexes, size = indexes_of(data)
            found = self._readers.get(data[:size]) or self._functions(indexes)
            if len(self._readers) < messages_max:
                self._readers[data[:size]] = found
        parse, convert, convert_event = found
        try:
            message = parse(data[size:])
        except DecodeError as error:
            raise Unreadable(str(error)) from None
        return (convert_event if is_event else convert)(message)

    def _functions(self, indexes: list[int]) -> tuple[Convert, Convert, Convert]:
        kinds = list(self._file.message_types_by_name.values())
        for index in indexes:
            kind = message_at(kinds, index)
            kinds = list(kind.nested_types)
        parse, converters = GetMessageClass(kind).FromString, self._converters
        if kind.full_name in WRAPPERS:
            parse = partial(parse_wrapper, parse)
        return parse, converters.of(kind), converters.of_event(kind)


def parse_wrapper(parse: Convert, data: bytes) -> Any:
    """Parse a single value. Confluent's converter names a wrapper for logical types, too."""
    message = parse(data)
    if len(UnknownFieldSet(message)):
        raise Unreadable(f"it has other fields than a {message.DESCRIPTOR.name}")
    return message


def indexes_of(data: bytes) -> tuple[list[int], int]:
    """Return the path to a message's definition, and its size in *data*. Raises Unreadable."""
    numbers: list[int] = []  # the first is the count of the others
    begin = 0
    for end, byte in enumerate(data[: 5 * nesting_max], 1):
        if byte < 0x80:
            numbers.append(AvroType("int").read(data[begin:end]))  # the encoding is the same
            begin = end
            if len(numbers) == numbers[0] + 1:
                return numbers[1:] or [0], end
    raise Unreadable("the indexes of its message are missing")


def message_at(kinds: Sequence[Descriptor], index: int) -> Descriptor:
    """Return one of the messages that a file or a message defines. Raises Unreadable."""
    if 0 <= index < len(kinds) and kinds[index].GetOptions().map_entry:
        # The producer has counted in the file's text, where maps define no messages.
        kinds = [kind for kind in kinds if not kind.GetOptions().map_entry]
    if not 0 <= index < len(kinds):
        raise Unreadable(f"the index {index} of its message is out of range")
    return kinds[index]


class Converters:
    """Builds functions that convert messages, several times faster than MessageToDict.

    Unlike it, they keep 64-bit integers as numbers and include unset fields, as Avro does.
    """

    def __init__(self, pool: DescriptorPool) -> None:
        self._pool = pool
        self._known: dict[str, Convert] = {}

    def of(self, kind: Descriptor) -> Convert:
        """Return the converter for a type of message."""
        name = kind.full_name
        if name in ("confluent.type.Decimal", scalars.VARIABLE_DECIMAL):
            return decimal
        if is_variable_decimal(kind):
            return corrections.noting("Debezium's decimals in Protobuf", decimal)
        if name == "confluent.type.Variant":
            return lambda message: variant(message.value, message.metadata)
        if name in WRAPPERS:
            convert = self._of_field(kind.fields_by_name["value"])
            return lambda message: convert(message.value) if convert else message.value
        plain = self._known.get(name) or self._of_fields(name, kind.fields)
        if name in DYNAMIC:
            return usual_or_plain(self._dynamic, any_fields if kind.name == "Any" else plain)
        return usual_or_plain(TEXTS[name], plain) if name in TEXTS else plain

    def of_event(self, kind: Descriptor) -> Convert:
        """Return a converter for only the fields of a change event that are used."""
        source, parts = kind.fields_by_name.get("source"), {}
        if source and source.message_type and not source.is_repeated:
            used = [field for field in source.message_type.fields if field.name in SOURCE_FIELDS]
            parts["source"] = self._of_fields(f"source of {kind.full_name}", used)
        used = [descriptor for descriptor in kind.fields if descriptor.name in EVENT_FIELDS]
        return self._of_fields(f"event {kind.full_name}", used, **parts)

    def _dynamic(self, message: Message) -> Any:
        try:
            content = MessageToDict(
                message, preserving_proto_field_name=True, descriptor_pool=self._pool
            )
        except TypeError:
            raise ValueError("an Any has a type that the schema does not import") from None
        return unordered(content)

    def _of_fields(self, title: str, descriptors: Sequence[Any], **given: Convert) -> Convert:
        fields: list[tuple[str, bool, Convert | None]] = []

        def convert_fields(message: Message) -> dict[str, Any]:
            found: dict[str, Any] = {}
            for name, may_be_unset, convert in fields:
                # A field hides the method of the same name.
                if may_be_unset and not type(message).HasField(message, name):
                    found[name] = None
                elif convert is None:
                    found[name] = getattr(message, name)
                else:
                    found[name] = convert(getattr(message, name))
            return found

        converter: Convert = convert_fields
        if any(field.has_default_value and field.containing_oneof for field in descriptors):
            converter = corrections.noting("defaults in a oneof of Protobuf", converter)
        self._known[title] = converter  # first, since a type may contain itself
        for field in descriptors:
            has_default = field.has_default_value and not field.containing_oneof
            may_be_unset = field.has_presence and not has_default
            fields.append(
                (field.name, may_be_unset, given.get(field.name) or self._of_field(field))
            )
        return converter

    def _of_field(self, field: Any) -> Convert | None:
        """Return the converter for the value of a field, or None if it needs none."""
        if field.message_type and field.message_type.GetOptions().map_entry:
            entry = self._of_item(field.message_type.fields_by_name["value"]) or (
                lambda datum: datum
            )
            # Sorted, since the library's order differs between processes.
            return lambda items: {map_key(key): entry(items[key]) for key in sorted(items)}
        item = self._of_item(field)
        if field.is_repeated:
            return (lambda items: [item(element) for element in items]) if item else list
        return item

    def _of_item(self, field: Any) -> Convert | None:
        if field.message_type:
            return self.of(field.message_type)
        if field.enum_type:
            names = {value.number: value.name for value in reversed(field.enum_type.values)}
            return lambda number: names.get(number, number)
        return FLOATS.get(field.type)


def is_variable_decimal(kind: Descriptor) -> bool:
    """Return whether a message is Debezium's decimal. Confluent's converter drops its package."""
    is_named = kind.name in ("VariableScaleDecimal", "VariableScaleDecimalMessage")
    fields = {field.name: field.type for field in kind.fields if not field.is_repeated}
    return is_named and len(kind.fields) == 2 and fields == VARIABLE_DECIMAL_FIELDS


def usual_or_plain(usual: Convert, plain: Convert) -> Convert:
    """Return a converter that keeps the fields of a message that lacks its type's usual form."""

    def convert(message: Message) -> Any:
        try:
            return usual(message)
        except UNUSUAL:
            return plain(message)

    return convert


def unordered(content: Any) -> Any:
    """Mark the objects in a result of MessageToDict, which keeps the library's order of maps."""
    if isinstance(content, dict):
        return Unordered({name: unordered(value) for name, value in content.items()})
    return list(map(unordered, content)) if isinstance(content, list) else content


def decimal(message: Any) -> str:
    """Return a decimal as text."""
    return scalars.decimal(message.value, message.scale)


def any_fields(message: Any) -> dict[str, Any]:
    """Return an Any whose content cannot be converted."""
    return {"@type": message.type_url, "value": message.value}


def timestamp(message: Any) -> datetime | str:
    """Return a time, as text if it is too precise for a datetime."""
    microseconds, rest = divmod(message.nanos, 1000)
    if rest:
        return str(message.ToJsonString())
    return scalars.EPOCH + timedelta(0, message.seconds, microseconds)


def day(message: Any) -> date:
    """Return a date. Raises ValueError for a part of one, such as an anniversary."""
    found = date(message.year, message.month, message.day)
    corrections.note("dates and times in Protobuf")
    return found


def time_of_day(message: Any) -> time | str:
    """Return a time, as text if it is too precise. Raises ValueError for 24:00."""
    microseconds, rest = divmod(message.nanos, 1000)
    found = time(message.hours, message.minutes, message.seconds, microseconds)
    corrections.note("dates and times in Protobuf")
    return f"{found.isoformat('microseconds')}{rest:03}" if rest else found


def map_key(key: str | int | bool) -> str:
    """Return the key of a map as the name of a JSON member."""
    return str(key).lower() if isinstance(key, bool) else str(key)


# The types that become strings.
TEXTS: dict[str, Convert] = {
    "google.protobuf.Timestamp": timestamp,
    "google.protobuf.Duration": methodcaller("ToJsonString"),
    "google.protobuf.FieldMask": methodcaller("ToJsonString"),
    "google.type.Date": day,
    "google.type.TimeOfDay": time_of_day,
}
