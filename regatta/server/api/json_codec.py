"""Protobuf messages as JSON, as lenient on input as the clients of the REST routes expect.

The mapping is protobuf's JSON mapping with these differences. Output uses the field names of the
schema, except for PRINTED_NAMES; input may use either. Base64 may be URL-safe or unpadded. Unknown
fields are skipped, unless one looks like a misspelling of a missing field or `field_hints` lists
it. Every bytes field has a text variant: `key_text` for `key`.

Only what the REST routes need is supported: no maps, no floating point and no well-known types
except google.protobuf.Struct, an object whose content is ignored.
"""

import base64
import functools
import json
import re
from collections import Counter
from collections.abc import Callable, Container, Mapping, Sequence
from decimal import Decimal, InvalidOperation
from operator import attrgetter
from typing import Any, NamedTuple
from urllib.parse import parse_qsl

from google.protobuf.descriptor import Descriptor, EnumDescriptor, FieldDescriptor, MethodDescriptor
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass
from google.protobuf.struct_pb2 import Struct

from regatta.base import limits
from regatta.base.errors import InvalidArgument
from regatta.base.suggestions import closest
from regatta.base.wire._flat_json import FlatSchema, MemberKind
from regatta.base.wire._json import (
    base64_decode,
    changes_encode,
    fields_in,
    has_field,
    is_text,
    measure,
    pairs_encode,
    without_field,
)
from regatta.pb.mvcc_pb2 import KeyValue, ResponseOp
from regatta.pb.regatta_pb2 import Change, TxnResponse
from regatta.server.api import field_hints
from regatta.server.api.rest_urls import CACHE_BUSTER

# Maps a full field name to its name in output; input accepts both.
PRINTED_NAMES = {
    "regatta.v1.ResponseHeader.shard_id": "cluster_id",
    "regatta.v1.ResponseHeader.replica_id": "member_id",
}

# Fields that only follower clusters set, over gRPC. In JSON, these names are unknown.
GRPC_ONLY = ("forwarded_for", "forwarded_by")

# Maps an integer type to its smallest and largest value.
INTEGERS = {
    FieldDescriptor.CPPTYPE_INT32: (-(2**31), 2**31 - 1),
    FieldDescriptor.CPPTYPE_INT64: (-(2**63), 2**63 - 1),
    FieldDescriptor.CPPTYPE_UINT32: (0, 2**32 - 1),
    FieldDescriptor.CPPTYPE_UINT64: (0, 2**64 - 1),
}
WIDE = {FieldDescriptor.CPPTYPE_INT64, FieldDescriptor.CPPTYPE_UINT64}
FLAT_KINDS = {
    FieldDescriptor.TYPE_BYTES: MemberKind.BASE64,
    FieldDescriptor.TYPE_BOOL: MemberKind.BOOLEAN,
    FieldDescriptor.TYPE_INT64: MemberKind.SIGNED,
    FieldDescriptor.TYPE_UINT64: MemberKind.UNSIGNED,
    FieldDescriptor.TYPE_MESSAGE: MemberKind.OBJECT,
}

shown_characters_max = 100  # of client input quoted in an error message
TEXT = "_text"  # suffix of the text variant of a bytes field

# Typo detection: `val` is a typo for `value`, but `lease` is not. Checking a name takes up to
# 0.3 ms, so only the first two unknown names are checked.
typo_similarity = 0.7  # from 0 for any name to 1 for the exact name
typo_names_max = 2
typo_characters_max = 24
query_names_max = 100  # number of URL parameters of a POST that are checked

TABLE_NAMES = ("table", "table_text", "tableText")
FORM_OPTIONS = ("text", "defaults")  # URL parameters that select a Form
BOOLEANS = {"true": True, "1": True, "false": False, "0": False}  # in a URL

NUMBER = re.compile(r"-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?")


class Form(NamedTuple):
    """The client's formatting options for JSON responses."""

    as_text: bool = False  # print bytes that are text as text, in fields with the suffix _text
    defaults: bool = False  # also print fields with default values, such as 0 or false


PLAIN = Form()


def encode(message: Message, encoded: bytes = b"", form: Form = PLAIN) -> bytes:
    """Return *message* as compact JSON, with fields in the order of their numbers.

    If *encoded*, the serialized message, is given, its list of key-value pairs or changes is
    converted directly from those bytes.
    """
    listed = list_in(type(message), encoded)
    if listed is None:
        return _dumped(_object_of(message, form))
    head = tail = b""
    for field, value in _printed_fields(message, form):
        member = _dumped(dict([_member(field, value, form)]))[1:-1]
        if field.number < listed.number:
            head += member + b","
        elif field.number > listed.number:
            tail += b"," + member
    head = b"{" + head + f'"{_printed_name(listed)}":['.encode()
    convert = pairs_encode if listed.message_type is KeyValue.DESCRIPTOR else changes_encode
    return convert(head, encoded, listed.number, b"]" + tail + b"}", *form)


def encode_txn(encoded: bytes, form: Form) -> bytes:
    """Return a TxnResponse as JSON, without decoding the key-value pairs of its operations."""
    number = TxnResponse.RESPONSES_FIELD_NUMBER
    shell = _object_of(TxnResponse.FromString(without_field(encoded, number)), form)
    operations = [_encode_operation(operation, form) for operation in fields_in(encoded, number)]
    if not operations:
        return _dumped(shell)
    last = {"revision": shell.pop("revision")} if "revision" in shell else {}
    head, _, tail = _dumped(shell | {"responses": []} | last).rpartition(b"]")
    return b"".join([head, b",".join(operations), b"]", tail])


def _encode_operation(operation: bytes, form: Form) -> bytes:
    fields: Sequence[Any] = ResponseOp.DESCRIPTOR.fields
    for field in fields:
        for encoded in fields_in(operation, field.number):
            shell = without_list(GetMessageClass(field.message_type), encoded)
            return b'{"%s":%s}' % (field.name.encode(), encode(shell, encoded, form))
    return b"{}"


def flat_schemas(method: MethodDescriptor) -> tuple[FlatSchema, FlatSchema]:
    """Return the mappings of a method's request and response for the native handler."""
    request = FlatSchema(
        (name.encode(), field.number, MemberKind.TEXT if as_text else _kind_of(field), None)
        for name, (field, as_text) in _names(method.input_type).items()
    )
    return request, _flat_response(method.output_type)


def _flat_response(descriptor: Any) -> FlatSchema:
    members = []
    for field in sorted(descriptor.fields, key=attrgetter("number")):
        kind = _kind_of(field)
        # Native responses never have a single KeyValue, such as prev_kv.
        if kind is not MemberKind.OBJECT or field.message_type is not KeyValue.DESCRIPTOR:
            schema = _flat_response(field.message_type) if kind is MemberKind.OBJECT else None
            members.append((_printed_name(field).encode(), field.number, kind, schema))
    return FlatSchema(members)


def _kind_of(field: Any) -> MemberKind:
    """Return the kind of a field. Raises KeyError if the native handler does not support it."""
    if field.is_repeated:
        return {KeyValue.DESCRIPTOR: MemberKind.PAIRS}[field.message_type]
    return FLAT_KINDS[field.type]


def without_list(message_class: type[Message], encoded: bytes) -> Any:
    """Decode a message without its list of key-value pairs or changes, which may be long."""
    listed = list_in(message_class, encoded)
    return message_class.FromString(
        encoded if listed is None else without_field(encoded, listed.number)
    )


def list_in(message_class: type[Message], encoded: bytes) -> FieldDescriptor | None:
    """Return the field that lists key-value pairs or changes in an encoded message, or None."""
    found = (
        field for field in _lists_of(message_class.DESCRIPTOR) if has_field(encoded, field.number)
    )
    return next(found, None)


@functools.cache
def _lists_of(descriptor: Descriptor) -> tuple[FieldDescriptor, ...]:
    """Return the fields that list key-value pairs or changes; a message sets at most one."""
    listed = (KeyValue.DESCRIPTOR, Change.DESCRIPTOR)
    return tuple(
        field for field in descriptor.fields if field.is_repeated and field.message_type in listed
    )


def decode(message: Message, body: bytes) -> str:
    """Fill the empty *message* from JSON; an empty *body* is an empty message.

    Returns a hint to append to a "table not found" error, or "" if the table name is UTF-8. The
    hint is for clients that sent text instead of base64: many words are also valid base64.
    Raises InvalidArgument, which names the invalid field.
    """
    value = _parsed(body)
    return "" if value is None else _decode(message, value)


def fields_of(query: str) -> dict[str, str]:
    """Return the parameters of a URL query, except for the Form options."""
    pairs = parse_qsl(query, keep_blank_values=True, errors="surrogateescape")
    try:
        return _object([pair for pair in pairs if pair[0] not in FORM_OPTIONS])
    except ValueError as error:
        raise InvalidArgument(f"invalid query: {error}") from None


def decode_texts(message: Message, fields: dict[str, str]) -> str:
    """Decode URL parameters, whose values are all strings, in the same way as decode()."""
    names = _names(message.DESCRIPTOR)
    value: dict[str, Any] = dict(fields)
    for name, text in fields.items():
        if name not in names or names[name].as_text:
            continue
        if names[name].field.type == FieldDescriptor.TYPE_BOOL:
            value[name] = BOOLEANS.get(text, text)
        elif names[name].field.type == FieldDescriptor.TYPE_BYTES:
            value[name] = text.replace(" ", "+")  # an unescaped + is parsed as a space
    return _decode(message, value)


def check_query(message: Message, query: str) -> None:
    """Raise InvalidArgument if the URL of a POST has a field that its body, *message*, lacks."""
    names = _names(message.DESCRIPTOR)
    given = {field.name: value for field, value in message.ListFields()}
    first = "&".join(query.split("&")[:query_names_max])
    for name, written in parse_qsl(first, keep_blank_values=True, errors="replace"):
        text = written or "true"  # as in ?recurse
        if name in (*FORM_OPTIONS, CACHE_BUSTER):
            continue
        if name not in names:
            problem = _problem_with(message.DESCRIPTOR, name, text, given)
            problem = problem or _resemblance(message.DESCRIPTOR, name, text, given)
            problem = problem or _lost_condition(message.DESCRIPTOR, name, text, given)
        else:
            is_lost = names[name].field.name not in given and text not in field_hints.UNSET
            problem = f"{name} is in the URL" if is_lost else ""
        if problem:
            raise InvalidArgument(f"the fields of a POST belong in its JSON body; {problem}")


def _decode(message: Message, value: Any) -> str:
    _fill(message, value, "")
    try:
        getattr(message, "table", b"").decode()
    except UnicodeDecodeError:
        return _advice("table", value["table"])
    return ""


def _parsed(body: bytes) -> Any:
    _check_measures(body)
    try:
        # json is slow with long whitespace at both ends.
        text = body.strip().decode()
    except UnicodeDecodeError as error:
        position = len(body) - len(body.lstrip()) + error.start
        raise _illegal(f"not UTF-8 at byte {position}") from None
    if not text:
        return None
    try:
        value = json.loads(
            text,
            parse_float=Decimal,
            parse_constant=_refuse_constant,
            object_pairs_hook=_object,
        )
    except (ValueError, InvalidOperation) as error:
        raise InvalidArgument(f"invalid JSON: {error}") from None
    return value


def _check_measures(body: bytes) -> None:
    """Raise InvalidArgument if the body would be slow to parse, since parsing holds the GIL."""
    values, depth, converted, number_bytes = measure(body)
    if depth > limits.json_depth_max:
        raise _illegal(f"nested deeper than {limits.json_depth_max} levels")
    if values > limits.json_values_max:
        raise _illegal(f"more than {limits.json_values_max} values")
    if number_bytes > limits.json_number_bytes_max:
        raise _illegal(f"a number of more than {limits.json_number_bytes_max} characters")
    if converted > limits.json_converted_max:
        raise _illegal(
            f"more than {limits.json_converted_max} escapes and non-ASCII bytes; "
            "send long text as base64"
        )


def _illegal(what: str) -> InvalidArgument:
    return InvalidArgument(f"invalid JSON: {what}")


def _refuse_constant(name: str) -> None:
    raise ValueError(f"{name} is not a number")


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Build an object, rejecting duplicate names: parsers disagree on which value wins."""
    found = dict(pairs)
    if len(found) < len(pairs):
        counts = Counter(name for name, _ in pairs)
        raise ValueError(f"{_quoted(counts.most_common(1)[0][0])} is given twice")
    return found


class Named(NamedTuple):
    """The field that a name in JSON refers to."""

    field: FieldDescriptor
    as_text: bool  # bytes given as text


def json_fields(descriptor: Descriptor) -> list[FieldDescriptor]:
    """Return the fields that a message has in JSON."""
    return [field for field in descriptor.fields if field.name not in GRPC_ONLY]


@functools.cache
def _names(descriptor: Descriptor) -> dict[str, Named]:
    """Return all accepted names, in snake case and camel case, with their fields."""
    names = {}
    for field in json_fields(descriptor):
        for name in (field.name, _printed_name(field)):
            names[name] = names[_camel_case(name)] = Named(field, as_text=False)
            if field.type == FieldDescriptor.TYPE_BYTES:
                text = name + TEXT
                names[text] = names[_camel_case(text)] = Named(field, as_text=True)
    return names


def _printed_name(field: FieldDescriptor) -> str:
    return PRINTED_NAMES.get(field.full_name, field.name)


def _camel_case(name: str) -> str:
    return re.sub(r"_([a-z])", lambda match: match[1].upper(), name)


# Output


def _dumped(value: Any) -> bytes:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode()


def _object_of(message: Message, form: Form) -> dict[str, Any]:
    return dict(_member(field, value, form) for field, value in _printed_fields(message, form))


def _printed_fields(message: Message, form: Form) -> Sequence[tuple[FieldDescriptor, Any]]:
    """Return the fields to print. Absent optional fields are omitted, even with `defaults`."""
    if not form.defaults:
        return message.ListFields()
    fields: list[Any] = sorted(message.DESCRIPTOR.fields, key=attrgetter("number"))
    return [
        (field, getattr(message, field.name))
        for field in fields
        if not field.has_presence or message.HasField(field.name)
    ]


def _member(field: FieldDescriptor, value: Any, form: Form) -> tuple[str, Any]:
    """Return the name and value of a field in output."""
    name, convert = _printed_name(field), _converter(field, form)
    if field.is_repeated:
        return name, [convert(item) for item in value]
    if form.as_text and field.type == FieldDescriptor.TYPE_BYTES and is_text(value):
        return name + TEXT, value.decode()
    return name, convert(value)


@functools.cache
def _converter(field: FieldDescriptor, form: Form) -> Callable[[Any], Any]:
    if field.type == FieldDescriptor.TYPE_MESSAGE:
        return functools.partial(_object_of, form=form)
    if field.type == FieldDescriptor.TYPE_BYTES:
        return lambda value: base64.b64encode(value).decode()
    if field.cpp_type in WIDE:
        return str
    if field.enum_type is not None:
        return functools.partial(_enum_name, field.enum_type)
    return lambda value: value


def _enum_name(enum: EnumDescriptor, number: int) -> str | int:
    value = enum.values_by_number.get(number)
    return number if value is None else value.name


# Input


def _fill(message: Message, value: Any, where: str) -> None:
    """Set the fields of *message* from *value*; *where* is its path, for errors."""
    if not isinstance(value, dict):
        raise _wrong(where, "not an object")
    names = _names(message.DESCRIPTOR)
    seen: dict[str, str] = {}  # field name to the name in the request
    unknown = []
    for name, item in value.items():
        named = names.get(name)
        if item in (None, "") and named and named.field.full_name in field_hints.NEVER_EMPTY:
            raise _wrong(name, "must not be empty: omit it to select the whole table")
        if item is None:
            continue
        if named is None:
            unknown.append(name)
            continue
        field = named.field
        path = f"{where}.{field.name}" if where else field.name
        if field.name in seen:
            raise _wrong(path, f"given twice, as {seen[field.name]} and {name}")
        seen[field.name] = name
        _set(message, field, _text(item, path + TEXT) if named.as_text else item, path)
    if unknown:
        given = {field: value[name] for field, name in seen.items()}
        _check_unknown(message.DESCRIPTOR, {name: value[name] for name in unknown}, given, where)


def _check_unknown(
    descriptor: Any, unknown: dict[str, Any], given: Mapping[str, Any], where: str
) -> None:
    """Raise InvalidArgument if an unknown field must not be ignored, with the best advice."""
    if where and (name := next((name for name in TABLE_NAMES if name in unknown), None)):
        raise _wrong(where, f"unknown field {name}: a transaction has one table, set at its top")
    for check in (_problem_with, _resemblance, _lost_value, _lost_condition):
        for name, item in unknown.items():
            if problem := check(descriptor, name, item, given):
                raise InvalidArgument(f"{where}: {problem}" if where else problem)
        if check is _problem_with and not where:
            guessed = {field.name for _, field in _worded(descriptor)} - given.keys()
            names = _names(descriptor)
            left_out = [name for name, named in names.items() if named.field.name in guessed]
            _refuse_typos(list(unknown), [name for name in left_out if name.islower()])


def _problem_with(descriptor: Any, name: str, item: Any, given: Mapping[str, Any]) -> str:
    """Return why an unknown name must not be ignored alongside the *given* fields, or ""."""
    if len(name) > field_hints.name_characters_max:
        return ""
    hint = field_hints.hint_for(descriptor.full_name, name, item)
    if hint is None:
        # A field in another spelling, such as TTL-MS.
        field = _spellings(descriptor).get(name.lower().replace("-", "").replace("_", ""))
        if field is None or item in field_hints.UNSET:
            return ""
        hint = field_hints.Hint(name, field)
    if hint.field in given:
        if hint.is_bound and "range_end" in given and item != given[hint.field]:
            return f"unknown field {_shown(name)}: a range is selected only by key and range_end"
        return ""
    return _no_field(descriptor, name, hint)


def _resemblance(descriptor: Any, name: str, item: Any, given: Container[str]) -> str:
    """Return an error if an unknown name contains that of a missing field, as value_json does."""
    if len(name) > field_hints.name_characters_max:
        return ""
    words = _spaced(name)
    for part, field in _worded(descriptor):
        if part in words and field.name not in given and _could_set(field, item):
            if field_hints.is_listed(descriptor.full_name, name):
                break
            return _no_field(descriptor, name, field_hints.Hint(name, field.name))
    return ""


def _lost_value(descriptor: Any, name: str, item: Any, given: Container[str]) -> str:
    """Return an error if a put has no value, since any unknown field may be meant as its value."""
    request = descriptor.full_name
    if field_hints.HINTS.get(request) is not field_hints.PUT or "value" in given:
        return ""
    if item in field_hints.EMPTY or field_hints.is_listed(request, name):
        return ""
    advice = 'the put has no value; set value (base64) or value_text, using "" for an empty value'
    return f"unknown field {_shown(name)}: {advice}"


def _lost_condition(descriptor: Any, name: str, item: Any, given: Container[str]) -> str:
    """Return an error for a destructive request, which any unknown field may be meant to limit."""
    if descriptor.full_name not in field_hints.STRICT or field_hints.is_harmless(name):
        return ""
    known = ", ".join(field.name for field in json_fields(descriptor))
    return f"unknown field {_shown(name)}: the fields of this request are {known}"


def _spaced(name: str) -> str:
    return f" {' '.join(field_hints.words_of(name))} "


@functools.cache
def _worded(descriptor: Descriptor) -> tuple[tuple[str, FieldDescriptor], ...]:
    """Return the fields that an unknown name may mean, with their words, most specific first."""
    fields = sorted(json_fields(descriptor), key=lambda field: -len(field.name))
    common = field_hints.COMMON_WORDS.get(descriptor.full_name, ())
    return tuple((_spaced(field.name), field) for field in fields if field.name not in common)


def _could_set(field: FieldDescriptor, item: Any) -> bool:
    """Return whether *item* would change a field; `retry_count: 3` is not meant for a bool."""
    if field.type == FieldDescriptor.TYPE_BOOL:
        return item in (True, "true", "1")
    if field.cpp_type in INTEGERS:
        is_number = isinstance(item, int | Decimal) or (
            isinstance(item, str) and NUMBER.fullmatch(item[: limits.json_number_bytes_max])
        )
        return bool(is_number) and item not in field_hints.UNSET
    if field.type == FieldDescriptor.TYPE_BYTES:
        return bool(item != "")
    return item not in field_hints.EMPTY


def _shown(name: str) -> str:
    is_plain = name.isprintable() and 0 < len(name) <= shown_characters_max
    return name if is_plain else _quoted(name)


def _no_field(descriptor: Any, name: str, hint: field_hints.Hint) -> str:
    """Return the error message for an unknown name."""
    shown = _shown(name)
    if hint.field and hint.field not in descriptor.fields_by_name:
        return f"unknown field {shown}: transaction operations do not support {hint.field}"
    as_text = f" (base64) or {hint.field}{TEXT}" if hint.field + TEXT in _names(descriptor) else ""
    return f"unknown field {shown}: {hint.advice or f'did you mean {hint.field}{as_text}?'}"


@functools.cache
def _spellings(descriptor: Descriptor) -> dict[str, str]:
    """Map each accepted name, in lower case and without underscores, to its field."""
    names = _names(descriptor)
    return {name.lower().replace("_", ""): named.field.name for name, named in names.items()}


def _refuse_typos(unknown: list[str], left_out: list[str]) -> None:
    """Raise InvalidArgument if an unknown name is probably a typo for one in *left_out*."""
    for name in unknown[:typo_names_max]:
        if len(name) <= typo_characters_max:
            near = closest(name.lower(), left_out, typo_similarity)
            if near:
                as_text = f" (base64) or {near}{TEXT}" if near + TEXT in left_out else ""
                raise InvalidArgument(f"unknown field {name}: did you mean {near}{as_text}?")


def _set(message: Message, field: FieldDescriptor, item: Any, where: str) -> None:
    oneof = field.containing_oneof
    if oneof is not None and message.WhichOneof(oneof.name) not in (None, field.name):
        raise _wrong(where, f"another field of {oneof.name} is set")
    if field.is_repeated:
        if not isinstance(item, list):
            raise _wrong(where, "not an array")
        target = getattr(message, field.name)
        for index, element in enumerate(item):
            path = f"{where}[{index}]"
            if field.message_type is not None:
                _fill(target.add(), element, path)
            else:
                target.append(_scalar(field, element, path))
    elif field.message_type is Struct.DESCRIPTOR:
        if not isinstance(item, dict):
            raise _wrong(where, "not an object")
    elif field.message_type is not None:
        target = getattr(message, field.name)
        target.SetInParent()
        _fill(target, item, where)
    else:
        setattr(message, field.name, _scalar(field, item, where))


def _scalar(field: FieldDescriptor, item: Any, where: str) -> Any:
    if field.type == FieldDescriptor.TYPE_BYTES:
        return item if isinstance(item, bytes) else _bytes(item, where)
    if field.enum_type is not None:
        return _enum(field.enum_type, item, where)
    if field.cpp_type in INTEGERS:
        return _integer(item, *INTEGERS[field.cpp_type], where)
    if field.type == FieldDescriptor.TYPE_BOOL and isinstance(item, bool):
        return item
    if field.type == FieldDescriptor.TYPE_STRING and isinstance(item, str):
        return _string(item, where)
    wanted = "true or false" if field.type == FieldDescriptor.TYPE_BOOL else "a string"
    raise _wrong(where, f"not {wanted}")


def _integer(item: Any, smallest: int, largest: int, where: str) -> int:
    """Return an integer from a number or a string; 1.0 and 1e3 are integers, too."""
    if isinstance(item, str) and NUMBER.fullmatch(item[: limits.json_number_bytes_max]):
        if len(item) > limits.json_number_bytes_max:
            raise _wrong(where, "out of range")
        item = Decimal(item)
    if isinstance(item, bool) or not isinstance(item, int | Decimal):
        raise _wrong(where, "not an integer")
    # The magnitude is checked first, since int() of 1e999999 would have a million digits.
    if isinstance(item, Decimal) and item.adjusted() > 20:
        raise _wrong(where, "out of range")
    number = int(item)
    if number != item:
        raise _wrong(where, "not an integer")
    if not smallest <= number <= largest:
        raise _wrong(where, "out of range")
    return number


def _enum(enum: EnumDescriptor, item: Any, where: str) -> int:
    """Return the number of an enum value. Unknown numbers are accepted, for newer clients."""
    if not isinstance(item, str):
        return _integer(item, *INTEGERS[FieldDescriptor.CPPTYPE_INT32], where)
    # protobuf's lookup fails for text that cannot be encoded as UTF-8.
    value = enum.values_by_name.get(_string(item, where))
    if value is None:
        raise _wrong(where, f"unknown value {_quoted(item)}")
    return int(value.number)


def _bytes(item: Any, where: str) -> bytes:
    """Decode base64: standard or URL-safe, with or without padding and line breaks."""
    if not isinstance(item, str):
        raise _wrong(where, "not a base64 string")
    found, letters = base64_decode(item)
    if found is None:
        advice = _advice(where.rpartition(".")[2], item)
        raise _wrong(where, f"illegal base64 data at input byte {letters}: {advice}")
    return found


def _advice(name: str, sent: str) -> str:
    """Return advice for a client that *sent* text in the base64 field *name*."""
    example = ""
    if len(sent) <= shown_characters_max and sent.isprintable():
        example = f" ({base64.b64encode(sent.encode()).decode()} for {sent})"
    return f"JSON carries bytes as base64{example}, and text as {name}{TEXT}"


def _text(item: Any, where: str) -> bytes:
    if not isinstance(item, str):
        raise _wrong(where, "not a string")
    return _string(item, where).encode()


def _string(item: str, where: str) -> str:
    try:
        item.encode()
    except UnicodeEncodeError:
        raise _wrong(where, "contains an unpaired surrogate") from None
    return item


def _quoted(item: str) -> str:
    """Quote client input for an error message, truncated to shown_characters_max."""
    if len(item) > shown_characters_max:
        item = f"{item[:shown_characters_max]}..."
    return json.dumps(item)


def _wrong(where: str, what: str) -> InvalidArgument:
    return InvalidArgument(f"{where}: {what}" if where else f"the body is {what}")
