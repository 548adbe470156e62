"""Fuzzes the parser of etcd's JSON gateway."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any

from google.protobuf import json_format, message_factory
from google.protobuf.message import Message

from regatta.base.errors import InvalidArgument
from regatta.etcd.json_form import parse_requests, printed
from regatta.etcd.pb import election_pb2, lock_pb2, rpc_pb2
from tests.fuzz import documents, etcd_messages, messages
from tests.fuzz.mutation import below, mutate_bytes, pick

# The requests and responses of all methods.
CLASSES = [
    message_factory.GetMessageClass(descriptor)
    for module in (rpc_pb2, lock_pb2, election_pb2)
    for service in module.DESCRIPTOR.services_by_name.values()
    for method in service.methods
    for descriptor in (method.input_type, method.output_type)
]


def scalar(chance: Random, field: Any) -> Any:
    """Return a valid value for a field."""
    if field.enum_type is not None:
        return pick(chance, field.enum_type.values).number
    choices: dict[int, tuple[Any, ...]] = {
        field.TYPE_BYTES: (*messages.KEYS[:-1], b"\xfb\xff\xfe", b"ab"),
        field.TYPE_STRING: ("name", "é\0", '"\\', "\U0001f600"),
        field.TYPE_BOOL: (True, False),
        field.TYPE_INT64: messages.NUMBERS,
        field.TYPE_UINT64: (0, 1, messages.MASK),
    }
    return pick(chance, choices[field.type])


def fill(chance: Random, message: Message, depth: int = 4) -> None:
    """Set about half of the fields of a message."""
    message.SetInParent()
    for field in message.DESCRIPTOR.fields:
        for _ in range(below(chance, 3 if field.is_repeated else 2)):
            target = getattr(message, field.name)
            if field.message_type is None and field.is_repeated:
                target.append(scalar(chance, field))
            elif field.message_type is None:
                setattr(message, field.name, scalar(chance, field))
            elif depth:
                fill(chance, target.add() if field.is_repeated else target, depth - 1)


def mutated(chance: Random, value: Any) -> bytes:
    """Return a body that has invalid values, or is not well-formed JSON."""
    for _ in range(below(chance, 4)):
        value = documents.change(chance, value)
    if chance.random() < 0.02:
        for _ in range(pick(chance, (46, 47, 48, 49, 200))):
            value = {"success": [{"request_txn": value}]}
    return documents.damaged(chance, value) if chance.random() < 0.9 else rows(chance, value)


def rows(chance: Random, value: Any) -> bytes:
    """Return a body with several requests, as a stream has."""
    body = pick(chance, (b"", b"\n", b",")).join([json.dumps(value).encode()] * below(chance, 4))
    return mutate_bytes(chance, body) if chance.random() < 0.3 else body


def check(chance: Random) -> None:
    """Check one valid body against the protobuf package, and then one mutation of it."""
    if chance.random() < 0.3:
        message: Message = etcd_messages.txn_request(chance, 9)
    else:
        fill(chance, message := pick(chance, CLASSES)())
    kind = type(message)
    value = json_format.MessageToDict(
        message,
        preserving_proto_field_name=chance.random() < 0.5,
        use_integers_for_enums=chance.random() < 0.5,
    )
    assert parse_requests(kind, json.dumps(value).encode()) == [message]
    assert json_format.Parse(printed(message), kind()) == message
    try:
        requests = parse_requests(kind, mutated(chance, value))
    except InvalidArgument as error:
        message_text = str(error)
    else:
        for request in requests:
            assert kind.FromString(request.SerializeToString()) == request
            assert parse_requests(kind, printed(request)) == [request]
        return
    assert message_text.encode()


@contextmanager
def bodies(directory: Path) -> Iterator[Callable[[Random], None]]:
    """Check that a body is rejected as invalid, or yields requests that survive a round trip."""
    yield check
