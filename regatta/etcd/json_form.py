"""Converts the messages of etcd's API from and to the JSON of its gateway."""

import base64
import binascii
import json
import re
from functools import cache
from typing import Any

from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.message import Message

from regatta.base.errors import InvalidArgument
from regatta.base.wire._json import etcd_pairs_encode, has_field, without_field
from regatta.etcd import errors
from regatta.etcd.pb.rpc_pb2 import RangeResponse

KVS = RangeResponse.KVS_FIELD_NUMBER
INTEGER = re.compile(r"-?[0-9]{1,20}")
URL_SAFE = str.maketrans("-_", "+/", "\r\n")
depth_max = 96  # of messages; protobuf decodes 100 levels


def parse_request(message_class: type[Message], body: bytes, values_max: int) -> Message:
    """Return the request in a body, which may be empty. Raises InvalidArgument.

    The parser holds the GIL until it is done, so *values_max* limits the number of JSON values.
    """
    if sum(map(body.count, b"{[,")) > values_max:
        raise InvalidArgument(errors.REQUEST_TOO_LARGE)
    request = message_class()
    try:
        if text := body.decode("utf-8-sig").strip(" \t\r\n"):
            value, end = json.JSONDecoder().raw_decode(text)
            _fill(request, value, "the request", 0)
            if end < len(text):
                raise InvalidArgument("the body must have one JSON object")
    except (ValueError, RecursionError) as error:
        cause = error if isinstance(error, ValueError) else "it is nested too deeply"
        raise InvalidArgument(f"the body is not valid JSON: {cause}") from None
    return request


def _fill(message: Message, value: Any, place: str, depth: int) -> None:
    if not isinstance(value, dict):
        raise InvalidArgument(f"{place} must be a JSON object")
    if depth > depth_max:
        raise InvalidArgument(errors.TOO_MANY_OPERATIONS)
    message.SetInParent()
    fields = _fields_of(message.DESCRIPTOR)
    for name, member in value.items():
        if (field := fields.get(name)) is None or member is None:
            continue
        oneof = field.containing_oneof
        if oneof is not None and (other := message.WhichOneof(oneof.name)):
            raise InvalidArgument(f"{name} and {other} must not be set at the same time")
        target = getattr(message, field.name)
        if field.is_repeated and not isinstance(member, list):
            raise InvalidArgument(f"{name} must be a JSON array")
        for item in member if field.is_repeated else [member]:
            if field.message_type is not None:
                _fill(target.add() if field.is_repeated else target, item, name, depth + 1)
                continue
            try:
                if field.is_repeated:
                    target.append(_scalar(field, item))
                else:
                    setattr(message, field.name, _scalar(field, item))
            except (ValueError, KeyError, TypeError):
                raise InvalidArgument(f"{name} must be {_expected(field)}") from None


@cache
def _fields_of(descriptor: Descriptor) -> dict[str, Any]:
    return {name: field for field in descriptor.fields for name in (field.name, field.json_name)}


def _scalar(field: Any, value: Any) -> Any:
    """Convert the value of a field. Raises ValueError, KeyError or TypeError."""
    if field.type == FieldDescriptor.TYPE_BYTES and isinstance(value, str):
        text = value.translate(URL_SAFE).rstrip("=")
        return binascii.a2b_base64(text + "=" * (-len(text) % 4), strict_mode=True)
    if field.type in (FieldDescriptor.TYPE_BOOL, FieldDescriptor.TYPE_STRING):
        if type(value) is not (bool if field.type == FieldDescriptor.TYPE_BOOL else str):
            raise TypeError(value)
        return value
    if field.enum_type is not None and isinstance(value, str):
        return field.enum_type.values_by_name[value].number
    is_whole = type(value) is int or (isinstance(value, float) and value.is_integer())
    if is_whole or (isinstance(value, str) and INTEGER.fullmatch(value)):
        return int(value)
    raise TypeError(value)


def _expected(field: Any) -> str:
    if field.enum_type is not None:
        return f"one of {', '.join(field.enum_type.values_by_name)}"
    return {
        FieldDescriptor.TYPE_BYTES: "a string in base64",
        FieldDescriptor.TYPE_BOOL: "true or false",
        FieldDescriptor.TYPE_STRING: "a string",
    }.get(field.type, "a 64-bit integer")


def printed(message: Message) -> bytes:
    """Return a message as JSON, without the fields that are 0, false or empty."""
    return dumped(_object_of(message))


def printed_range(encoded: bytes) -> bytes:
    """Return an encoded RangeResponse as JSON. Its keys are converted without the GIL."""
    response = RangeResponse.FromString(without_field(encoded, KVS))
    if not has_field(encoded, KVS):
        return printed(response)
    response.kvs.add()
    head, _, tail = printed(response).partition(b"[{}]")
    return etcd_pairs_encode(head + b"[", encoded, KVS, b"]" + tail)


def dumped(value: Any) -> bytes:
    """Return a value as compact JSON."""
    return json.dumps(value, separators=(",", ":")).encode()


def _object_of(message: Message) -> dict[str, Any]:
    return {
        field.name: [_value_of(field, item) for item in value]
        if field.is_repeated
        else _value_of(field, value)
        for field, value in message.ListFields()
    }


def _value_of(field: Any, value: Any) -> Any:
    if field.message_type is not None:
        return _object_of(value)
    if field.enum_type is not None:
        known = field.enum_type.values_by_number.get(value)
        return known.name if known else value
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    return value if isinstance(value, bool) else str(value)
