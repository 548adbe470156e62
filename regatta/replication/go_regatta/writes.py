"""Rejects writes that Go Regatta would partly ignore."""

from collections.abc import Iterator

from google.protobuf.message import DecodeError, Message
from google.protobuf.message_factory import GetMessageClass

from regatta.base.errors import FailedPrecondition, InvalidArgument, Reason
from regatta.pb.regatta_pb2 import DESCRIPTOR

FIRST_OWN = 100  # fields and enum values that Go Regatta lacks are numbered from here


def check_known(path: str, request: bytes) -> None:
    """Raise FailedPrecondition if a regatta.v1.KV request has a field that Go Regatta lacks."""
    name = path.rpartition("/")[2]
    method = DESCRIPTOR.services_by_name["KV"].methods_by_name.get(name)
    if method is None:
        raise FailedPrecondition(
            f"the leader runs Go Regatta, which has no {name}", reason=Reason.UNSUPPORTED_BY_LEADER
        )
    try:
        message = GetMessageClass(method.input_type).FromString(request)
    except DecodeError:
        raise InvalidArgument(f"cannot decode {method.input_type.full_name}") from None
    if name := next(own_fields(message), ""):
        raise FailedPrecondition(
            f"{name}: the leader runs Go Regatta, which would ignore this field; "
            "nothing was written",
            reason=Reason.UNSUPPORTED_BY_LEADER,
            metadata={"field": name},
        )


def own_fields(message: Message) -> Iterator[str]:
    """Yield the paths of the fields that Go Regatta does not know."""
    for field, value in message.ListFields():
        if field.number >= FIRST_OWN or (field.enum_type and value >= FIRST_OWN):
            yield field.name
        elif field.message_type:
            for item in [value] if isinstance(value, Message) else value:
                yield from (f"{field.name}.{name}" for name in own_fields(item))
