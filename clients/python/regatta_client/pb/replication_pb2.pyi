from regatta_client.pb import mvcc_pb2 as _mvcc_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ReplicateError(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    USE_SNAPSHOT: _ClassVar[ReplicateError]
    LEADER_BEHIND: _ClassVar[ReplicateError]
USE_SNAPSHOT: ReplicateError
LEADER_BEHIND: ReplicateError

class MetadataRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class MetadataResponse(_message.Message):
    __slots__ = ("tables",)
    TABLES_FIELD_NUMBER: _ClassVar[int]
    tables: _containers.RepeatedCompositeFieldContainer[Table]
    def __init__(self, tables: _Optional[_Iterable[_Union[Table, _Mapping]]] = ...) -> None: ...

class Table(_message.Message):
    __slots__ = ("name", "type")
    class Type(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        REPLICATED: _ClassVar[Table.Type]
        LOCAL: _ClassVar[Table.Type]
    REPLICATED: Table.Type
    LOCAL: Table.Type
    NAME_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    name: str
    type: Table.Type
    def __init__(self, name: _Optional[str] = ..., type: _Optional[_Union[Table.Type, str]] = ...) -> None: ...

class SnapshotRequest(_message.Message):
    __slots__ = ("table",)
    TABLE_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    def __init__(self, table: _Optional[bytes] = ...) -> None: ...

class ReplicateRequest(_message.Message):
    __slots__ = ("table", "leader_index")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    LEADER_INDEX_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    leader_index: int
    def __init__(self, table: _Optional[bytes] = ..., leader_index: _Optional[int] = ...) -> None: ...

class ReplicateResponse(_message.Message):
    __slots__ = ("commands_response", "error_response", "leader_index")
    COMMANDS_RESPONSE_FIELD_NUMBER: _ClassVar[int]
    ERROR_RESPONSE_FIELD_NUMBER: _ClassVar[int]
    LEADER_INDEX_FIELD_NUMBER: _ClassVar[int]
    commands_response: ReplicateCommandsResponse
    error_response: ReplicateErrResponse
    leader_index: int
    def __init__(self, commands_response: _Optional[_Union[ReplicateCommandsResponse, _Mapping]] = ..., error_response: _Optional[_Union[ReplicateErrResponse, _Mapping]] = ..., leader_index: _Optional[int] = ...) -> None: ...

class ReplicateCommandsResponse(_message.Message):
    __slots__ = ("commands",)
    COMMANDS_FIELD_NUMBER: _ClassVar[int]
    commands: _containers.RepeatedCompositeFieldContainer[ReplicateCommand]
    def __init__(self, commands: _Optional[_Iterable[_Union[ReplicateCommand, _Mapping]]] = ...) -> None: ...

class ReplicateCommand(_message.Message):
    __slots__ = ("leader_index", "command")
    LEADER_INDEX_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    leader_index: int
    command: _mvcc_pb2.Command
    def __init__(self, leader_index: _Optional[int] = ..., command: _Optional[_Union[_mvcc_pb2.Command, _Mapping]] = ...) -> None: ...

class ReplicateErrResponse(_message.Message):
    __slots__ = ("error",)
    ERROR_FIELD_NUMBER: _ClassVar[int]
    error: ReplicateError
    def __init__(self, error: _Optional[_Union[ReplicateError, str]] = ...) -> None: ...

class SnapshotChunk(_message.Message):
    __slots__ = ("data", "len", "index", "incarnation", "key_count", "taken_ms", "revision", "is_followed", "options", "is_continuation_verified", "awaits_restore", "undo_revision", "highest_revision")
    DATA_FIELD_NUMBER: _ClassVar[int]
    LEN_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    KEY_COUNT_FIELD_NUMBER: _ClassVar[int]
    TAKEN_MS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    IS_FOLLOWED_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    IS_CONTINUATION_VERIFIED_FIELD_NUMBER: _ClassVar[int]
    AWAITS_RESTORE_FIELD_NUMBER: _ClassVar[int]
    UNDO_REVISION_FIELD_NUMBER: _ClassVar[int]
    HIGHEST_REVISION_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    len: int
    index: int
    incarnation: bytes
    key_count: int
    taken_ms: int
    revision: int
    is_followed: bool
    options: _mvcc_pb2.TableMeta.Options
    is_continuation_verified: bool
    awaits_restore: bool
    undo_revision: int
    highest_revision: int
    def __init__(self, data: _Optional[bytes] = ..., len: _Optional[int] = ..., index: _Optional[int] = ..., incarnation: _Optional[bytes] = ..., key_count: _Optional[int] = ..., taken_ms: _Optional[int] = ..., revision: _Optional[int] = ..., is_followed: _Optional[bool] = ..., options: _Optional[_Union[_mvcc_pb2.TableMeta.Options, _Mapping]] = ..., is_continuation_verified: _Optional[bool] = ..., awaits_restore: _Optional[bool] = ..., undo_revision: _Optional[int] = ..., highest_revision: _Optional[int] = ...) -> None: ...
