from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class Renewals(_message.Message):
    __slots__ = ("leases", "ttls_s", "revision")
    LEASES_FIELD_NUMBER: _ClassVar[int]
    TTLS_S_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    leases: _containers.RepeatedScalarFieldContainer[int]
    ttls_s: _containers.RepeatedScalarFieldContainer[int]
    revision: int
    def __init__(self, leases: _Optional[_Iterable[int]] = ..., ttls_s: _Optional[_Iterable[int]] = ..., revision: _Optional[int] = ...) -> None: ...
