"""Decodes commands that come from a table's log.

A transaction is logged as its client sent it. The native decoder skips some unknown fields that
protobuf rejects, such as deeply nested groups, so protobuf must not decode logged transactions.
"""

from collections.abc import Callable
from typing import cast

from google.protobuf.descriptor_pb2 import FieldDescriptorProto, FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

from regatta.pb.mvcc_pb2 import DESCRIPTOR, Command


def _make_decoder() -> Callable[[bytes], Command]:
    file = FileDescriptorProto.FromString(DESCRIPTOR.serialized_pb)
    (command,) = (
        message for message in file.message_type if message.name == Command.DESCRIPTOR.name
    )
    (txn,) = (field for field in command.field if field.number == Command.TXN_FIELD_NUMBER)
    txn.type = FieldDescriptorProto.TYPE_BYTES
    txn.ClearField("type_name")
    added = DescriptorPool().AddSerializedFile(file.SerializeToString())
    made = GetMessageClass(added.message_types_by_name[command.name])
    return cast(type[Command], made).FromString


_decode = _make_decoder()


def decode_logged(encoded: bytes) -> Command:
    """Decode a command or a batch of commands. Their fields `txn` remain bytes."""
    return _decode(encoded)
