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
from regatta.etcd.json_form import parse_request, printed
from regatta.etcd.json_stream import ObjectSplitter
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


def parse_requests(kind: type[Message], body: bytes, chance: Random) -> list[Message]:
    """Parse a body as that of a stream, which arrives in random parts."""
    splitter, requests, at = ObjectSplitter(), [], 0
    while at < len(body):
        size = pick(chance, (1, 7, len(body)))
        splitter.pending += body[at : at + size]
        at += size
        while (text := splitter.take(has_ended=at >= len(body))) is not None:
            requests.append(parse_request(kind, text, len(text)))
    return requests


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
    body = json.dumps(value).encode()
    assert parse_request(kind, body, len(body)) == message
    if len(body) < 2000:  # the requests of a stream are short
        assert parse_requests(kind, b" " + 2 * body, chance) == [message, message]
    assert json_format.Parse(printed(message), kind()) == message
    try:
        body = mutated(chance, value)
        is_stream = chance.random() < 0.5
        requests = (
            parse_requests(kind, body, chance)
            if is_stream
            else [parse_request(kind, body, len(body))]
        )
    except InvalidArgument as error:
        message_text = str(error)
    else:
        for request in requests:
            assert kind.FromString(request.SerializeToString()) == request
            assert parse_request(kind, printed(request), 10**6) == request
        return
    assert message_text.encode()


@contextmanager
def bodies(directory: Path) -> Iterator[Callable[[Random], None]]:
    """Check that a body is rejected as invalid, or yields requests that survive a round trip."""
    yield check
