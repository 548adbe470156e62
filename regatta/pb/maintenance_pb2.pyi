from regatta.pb import mvcc_pb2 as _mvcc_pb2
from regatta.pb import replication_pb2 as _replication_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PrepareBackupRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class PrepareBackupResponse(_message.Message):
    __slots__ = ("cluster", "tables", "lack", "restoring")
    class Table(_message.Message):
        __slots__ = ("name", "data_bytes")
        NAME_FIELD_NUMBER: _ClassVar[int]
        DATA_BYTES_FIELD_NUMBER: _ClassVar[int]
        name: bytes
        data_bytes: int
        def __init__(self, name: _Optional[bytes] = ..., data_bytes: _Optional[int] = ...) -> None: ...
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    LACK_FIELD_NUMBER: _ClassVar[int]
    RESTORING_FIELD_NUMBER: _ClassVar[int]
    cluster: bytes
    tables: _containers.RepeatedCompositeFieldContainer[PrepareBackupResponse.Table]
    lack: str
    restoring: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, cluster: _Optional[bytes] = ..., tables: _Optional[_Iterable[_Union[PrepareBackupResponse.Table, _Mapping]]] = ..., lack: _Optional[str] = ..., restoring: _Optional[_Iterable[bytes]] = ...) -> None: ...

class BackupRequest(_message.Message):
    __slots__ = ("table", "since_index", "incarnation", "cluster", "earlier_revision")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    SINCE_INDEX_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    EARLIER_REVISION_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    since_index: int
    incarnation: bytes
    cluster: bytes
    earlier_revision: int
    def __init__(self, table: _Optional[bytes] = ..., since_index: _Optional[int] = ..., incarnation: _Optional[bytes] = ..., cluster: _Optional[bytes] = ..., earlier_revision: _Optional[int] = ...) -> None: ...

class RecordBackupRequest(_message.Message):
    __slots__ = ("cluster",)
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    cluster: bytes
    def __init__(self, cluster: _Optional[bytes] = ...) -> None: ...

class RecordBackupResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RestoreMessage(_message.Message):
    __slots__ = ("info", "chunk")
    INFO_FIELD_NUMBER: _ClassVar[int]
    CHUNK_FIELD_NUMBER: _ClassVar[int]
    info: RestoreInfo
    chunk: _replication_pb2.SnapshotChunk
    def __init__(self, info: _Optional[_Union[RestoreInfo, _Mapping]] = ..., chunk: _Optional[_Union[_replication_pb2.SnapshotChunk, _Mapping]] = ...) -> None: ...

class RestoreInfo(_message.Message):
    __slots__ = ("table", "id", "position", "asks", "key_count", "gives_up", "taken_ms", "end", "revision_lead", "options", "dry_run", "highest_revision", "highest_ms", "source_revision")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    ASKS_FIELD_NUMBER: _ClassVar[int]
    KEY_COUNT_FIELD_NUMBER: _ClassVar[int]
    GIVES_UP_FIELD_NUMBER: _ClassVar[int]
    TAKEN_MS_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    REVISION_LEAD_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    HIGHEST_REVISION_FIELD_NUMBER: _ClassVar[int]
    HIGHEST_MS_FIELD_NUMBER: _ClassVar[int]
    SOURCE_REVISION_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    id: bytes
    position: int
    asks: bool
    key_count: int
    gives_up: bool
    taken_ms: int
    end: int
    revision_lead: int
    options: _mvcc_pb2.TableMeta.Options
    dry_run: bool
    highest_revision: int
    highest_ms: int
    source_revision: int
    def __init__(self, table: _Optional[bytes] = ..., id: _Optional[bytes] = ..., position: _Optional[int] = ..., asks: _Optional[bool] = ..., key_count: _Optional[int] = ..., gives_up: _Optional[bool] = ..., taken_ms: _Optional[int] = ..., end: _Optional[int] = ..., revision_lead: _Optional[int] = ..., options: _Optional[_Union[_mvcc_pb2.TableMeta.Options, _Mapping]] = ..., dry_run: _Optional[bool] = ..., highest_revision: _Optional[int] = ..., highest_ms: _Optional[int] = ..., source_revision: _Optional[int] = ...) -> None: ...

class RestoreResponse(_message.Message):
    __slots__ = ("position", "index", "key_count", "supports_options", "drops_history")
    POSITION_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    KEY_COUNT_FIELD_NUMBER: _ClassVar[int]
    SUPPORTS_OPTIONS_FIELD_NUMBER: _ClassVar[int]
    DROPS_HISTORY_FIELD_NUMBER: _ClassVar[int]
    position: int
    index: int
    key_count: int
    supports_options: bool
    drops_history: bool
    def __init__(self, position: _Optional[int] = ..., index: _Optional[int] = ..., key_count: _Optional[int] = ..., supports_options: _Optional[bool] = ..., drops_history: _Optional[bool] = ...) -> None: ...

class ResetRequest(_message.Message):
    __slots__ = ("table", "reset_all")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    RESET_ALL_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    reset_all: bool
    def __init__(self, table: _Optional[bytes] = ..., reset_all: _Optional[bool] = ...) -> None: ...

class ResetResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
