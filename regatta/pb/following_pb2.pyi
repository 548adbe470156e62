from regatta.pb import mvcc_pb2 as _mvcc_pb2
from regatta.pb import regatta_pb2 as _regatta_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ForwardRequest(_message.Message):
    __slots__ = ("table", "operation", "request", "forwarded_for", "forwarded_by")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    OPERATION_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_FOR_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_BY_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    operation: str
    request: bytes
    forwarded_for: bytes
    forwarded_by: bytes
    def __init__(self, table: _Optional[bytes] = ..., operation: _Optional[str] = ..., request: _Optional[bytes] = ..., forwarded_for: _Optional[bytes] = ..., forwarded_by: _Optional[bytes] = ...) -> None: ...

class ForwardResponse(_message.Message):
    __slots__ = ("response", "revision", "code", "error", "details")
    RESPONSE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    CODE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    DETAILS_FIELD_NUMBER: _ClassVar[int]
    response: bytes
    revision: int
    code: int
    error: str
    details: bytes
    def __init__(self, response: _Optional[bytes] = ..., revision: _Optional[int] = ..., code: _Optional[int] = ..., error: _Optional[str] = ..., details: _Optional[bytes] = ...) -> None: ...

class TablePosition(_message.Message):
    __slots__ = ("table", "incarnation", "revision", "checksum", "last_write", "last_change", "options", "earlier_incarnations", "is_lost")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    CHECKSUM_FIELD_NUMBER: _ClassVar[int]
    LAST_WRITE_FIELD_NUMBER: _ClassVar[int]
    LAST_CHANGE_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    EARLIER_INCARNATIONS_FIELD_NUMBER: _ClassVar[int]
    IS_LOST_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    incarnation: bytes
    revision: int
    checksum: int
    last_write: LastWrite
    last_change: LastChange
    options: _mvcc_pb2.TableMeta.Options
    earlier_incarnations: _containers.RepeatedScalarFieldContainer[bytes]
    is_lost: bool
    def __init__(self, table: _Optional[bytes] = ..., incarnation: _Optional[bytes] = ..., revision: _Optional[int] = ..., checksum: _Optional[int] = ..., last_write: _Optional[_Union[LastWrite, _Mapping]] = ..., last_change: _Optional[_Union[LastChange, _Mapping]] = ..., options: _Optional[_Union[_mvcc_pb2.TableMeta.Options, _Mapping]] = ..., earlier_incarnations: _Optional[_Iterable[bytes]] = ..., is_lost: _Optional[bool] = ...) -> None: ...

class LastChange(_message.Message):
    __slots__ = ("revision", "earliest_ms", "latest_ms")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    EARLIEST_MS_FIELD_NUMBER: _ClassVar[int]
    LATEST_MS_FIELD_NUMBER: _ClassVar[int]
    revision: int
    earliest_ms: int
    latest_ms: int
    def __init__(self, revision: _Optional[int] = ..., earliest_ms: _Optional[int] = ..., latest_ms: _Optional[int] = ...) -> None: ...

class LastWrite(_message.Message):
    __slots__ = ("revision", "written_ms")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_MS_FIELD_NUMBER: _ClassVar[int]
    revision: int
    written_ms: int
    def __init__(self, revision: _Optional[int] = ..., written_ms: _Optional[int] = ...) -> None: ...

class FollowRequest(_message.Message):
    __slots__ = ("cluster", "positions", "origin", "knows_added_ttls", "knows_key_spaces", "tables", "delay_ms", "undelayed_tables", "successor", "addresses", "generation")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    POSITIONS_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    KNOWS_ADDED_TTLS_FIELD_NUMBER: _ClassVar[int]
    KNOWS_KEY_SPACES_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    UNDELAYED_TABLES_FIELD_NUMBER: _ClassVar[int]
    SUCCESSOR_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    cluster: bytes
    positions: _containers.RepeatedCompositeFieldContainer[TablePosition]
    origin: bytes
    knows_added_ttls: bool
    knows_key_spaces: bool
    tables: _containers.RepeatedScalarFieldContainer[bytes]
    delay_ms: int
    undelayed_tables: _containers.RepeatedScalarFieldContainer[bytes]
    successor: bytes
    addresses: _containers.RepeatedScalarFieldContainer[str]
    generation: int
    def __init__(self, cluster: _Optional[bytes] = ..., positions: _Optional[_Iterable[_Union[TablePosition, _Mapping]]] = ..., origin: _Optional[bytes] = ..., knows_added_ttls: _Optional[bool] = ..., knows_key_spaces: _Optional[bool] = ..., tables: _Optional[_Iterable[bytes]] = ..., delay_ms: _Optional[int] = ..., undelayed_tables: _Optional[_Iterable[bytes]] = ..., successor: _Optional[bytes] = ..., addresses: _Optional[_Iterable[str]] = ..., generation: _Optional[int] = ...) -> None: ...

class FollowResponse(_message.Message):
    __slots__ = ("path", "tables", "as_of_ms", "batches", "ends", "listed_ms", "origin_time_ms", "names", "generation", "undo_points", "lost_start", "lost_end")
    class Table(_message.Message):
        __slots__ = ("name", "revision", "is_deleted", "promoted_revision", "history_retention_ms", "as_of_ms", "problem", "delay_ms", "quota_bytes", "quota_keys", "oldest_revision", "is_empty")
        NAME_FIELD_NUMBER: _ClassVar[int]
        REVISION_FIELD_NUMBER: _ClassVar[int]
        IS_DELETED_FIELD_NUMBER: _ClassVar[int]
        PROMOTED_REVISION_FIELD_NUMBER: _ClassVar[int]
        HISTORY_RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
        AS_OF_MS_FIELD_NUMBER: _ClassVar[int]
        PROBLEM_FIELD_NUMBER: _ClassVar[int]
        DELAY_MS_FIELD_NUMBER: _ClassVar[int]
        QUOTA_BYTES_FIELD_NUMBER: _ClassVar[int]
        QUOTA_KEYS_FIELD_NUMBER: _ClassVar[int]
        OLDEST_REVISION_FIELD_NUMBER: _ClassVar[int]
        IS_EMPTY_FIELD_NUMBER: _ClassVar[int]
        name: bytes
        revision: int
        is_deleted: bool
        promoted_revision: int
        history_retention_ms: int
        as_of_ms: int
        problem: str
        delay_ms: int
        quota_bytes: int
        quota_keys: int
        oldest_revision: int
        is_empty: bool
        def __init__(self, name: _Optional[bytes] = ..., revision: _Optional[int] = ..., is_deleted: _Optional[bool] = ..., promoted_revision: _Optional[int] = ..., history_retention_ms: _Optional[int] = ..., as_of_ms: _Optional[int] = ..., problem: _Optional[str] = ..., delay_ms: _Optional[int] = ..., quota_bytes: _Optional[int] = ..., quota_keys: _Optional[int] = ..., oldest_revision: _Optional[int] = ..., is_empty: _Optional[bool] = ...) -> None: ...
    class Batch(_message.Message):
        __slots__ = ("table", "previous", "revision", "checksum", "entries", "origin")
        TABLE_FIELD_NUMBER: _ClassVar[int]
        PREVIOUS_FIELD_NUMBER: _ClassVar[int]
        REVISION_FIELD_NUMBER: _ClassVar[int]
        CHECKSUM_FIELD_NUMBER: _ClassVar[int]
        ENTRIES_FIELD_NUMBER: _ClassVar[int]
        ORIGIN_FIELD_NUMBER: _ClassVar[int]
        table: bytes
        previous: int
        revision: int
        checksum: int
        entries: bytes
        origin: bytes
        def __init__(self, table: _Optional[bytes] = ..., previous: _Optional[int] = ..., revision: _Optional[int] = ..., checksum: _Optional[int] = ..., entries: _Optional[bytes] = ..., origin: _Optional[bytes] = ...) -> None: ...
    class End(_message.Message):
        __slots__ = ("table", "has_diverged", "reason")
        TABLE_FIELD_NUMBER: _ClassVar[int]
        HAS_DIVERGED_FIELD_NUMBER: _ClassVar[int]
        REASON_FIELD_NUMBER: _ClassVar[int]
        table: bytes
        has_diverged: bool
        reason: str
        def __init__(self, table: _Optional[bytes] = ..., has_diverged: _Optional[bool] = ..., reason: _Optional[str] = ...) -> None: ...
    class UndoPoint(_message.Message):
        __slots__ = ("name", "revision", "until_ms", "byte_count")
        NAME_FIELD_NUMBER: _ClassVar[int]
        REVISION_FIELD_NUMBER: _ClassVar[int]
        UNTIL_MS_FIELD_NUMBER: _ClassVar[int]
        BYTE_COUNT_FIELD_NUMBER: _ClassVar[int]
        name: bytes
        revision: int
        until_ms: int
        byte_count: int
        def __init__(self, name: _Optional[bytes] = ..., revision: _Optional[int] = ..., until_ms: _Optional[int] = ..., byte_count: _Optional[int] = ...) -> None: ...
    PATH_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    AS_OF_MS_FIELD_NUMBER: _ClassVar[int]
    BATCHES_FIELD_NUMBER: _ClassVar[int]
    ENDS_FIELD_NUMBER: _ClassVar[int]
    LISTED_MS_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_TIME_MS_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    UNDO_POINTS_FIELD_NUMBER: _ClassVar[int]
    LOST_START_FIELD_NUMBER: _ClassVar[int]
    LOST_END_FIELD_NUMBER: _ClassVar[int]
    path: _containers.RepeatedScalarFieldContainer[bytes]
    tables: _containers.RepeatedCompositeFieldContainer[FollowResponse.Table]
    as_of_ms: int
    batches: _containers.RepeatedCompositeFieldContainer[FollowResponse.Batch]
    ends: _containers.RepeatedCompositeFieldContainer[FollowResponse.End]
    listed_ms: int
    origin_time_ms: int
    names: _containers.RepeatedScalarFieldContainer[str]
    generation: int
    undo_points: _containers.RepeatedCompositeFieldContainer[FollowResponse.UndoPoint]
    lost_start: int
    lost_end: int
    def __init__(self, path: _Optional[_Iterable[bytes]] = ..., tables: _Optional[_Iterable[_Union[FollowResponse.Table, _Mapping]]] = ..., as_of_ms: _Optional[int] = ..., batches: _Optional[_Iterable[_Union[FollowResponse.Batch, _Mapping]]] = ..., ends: _Optional[_Iterable[_Union[FollowResponse.End, _Mapping]]] = ..., listed_ms: _Optional[int] = ..., origin_time_ms: _Optional[int] = ..., names: _Optional[_Iterable[str]] = ..., generation: _Optional[int] = ..., undo_points: _Optional[_Iterable[_Union[FollowResponse.UndoPoint, _Mapping]]] = ..., lost_start: _Optional[int] = ..., lost_end: _Optional[int] = ...) -> None: ...

class CopyRequest(_message.Message):
    __slots__ = ("position", "last_key", "origin", "known", "knows_added_ttls", "knows_key_spaces", "stops_at_swap")
    POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_KEY_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    KNOWN_FIELD_NUMBER: _ClassVar[int]
    KNOWS_ADDED_TTLS_FIELD_NUMBER: _ClassVar[int]
    KNOWS_KEY_SPACES_FIELD_NUMBER: _ClassVar[int]
    STOPS_AT_SWAP_FIELD_NUMBER: _ClassVar[int]
    position: TablePosition
    last_key: bytes
    origin: bytes
    known: TablePosition
    knows_added_ttls: bool
    knows_key_spaces: bool
    stops_at_swap: bool
    def __init__(self, position: _Optional[_Union[TablePosition, _Mapping]] = ..., last_key: _Optional[bytes] = ..., origin: _Optional[bytes] = ..., known: _Optional[_Union[TablePosition, _Mapping]] = ..., knows_added_ttls: _Optional[bool] = ..., knows_key_spaces: _Optional[bool] = ..., stops_at_swap: _Optional[bool] = ...) -> None: ...

class CopyResponse(_message.Message):
    __slots__ = ("position", "entries", "pairs", "last_key", "is_last", "key_count", "known_revision", "known_checksum", "oldest_revision", "key_space", "unchanged_ms", "changed", "gap", "is_as_of_swap")
    POSITION_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    PAIRS_FIELD_NUMBER: _ClassVar[int]
    LAST_KEY_FIELD_NUMBER: _ClassVar[int]
    IS_LAST_FIELD_NUMBER: _ClassVar[int]
    KEY_COUNT_FIELD_NUMBER: _ClassVar[int]
    KNOWN_REVISION_FIELD_NUMBER: _ClassVar[int]
    KNOWN_CHECKSUM_FIELD_NUMBER: _ClassVar[int]
    OLDEST_REVISION_FIELD_NUMBER: _ClassVar[int]
    KEY_SPACE_FIELD_NUMBER: _ClassVar[int]
    UNCHANGED_MS_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    GAP_FIELD_NUMBER: _ClassVar[int]
    IS_AS_OF_SWAP_FIELD_NUMBER: _ClassVar[int]
    position: TablePosition
    entries: bytes
    pairs: bytes
    last_key: bytes
    is_last: bool
    key_count: int
    known_revision: int
    known_checksum: int
    oldest_revision: int
    key_space: _mvcc_pb2.TableMeta.KeySpace
    unchanged_ms: int
    changed: _containers.RepeatedCompositeFieldContainer[_mvcc_pb2.KeyRange]
    gap: _mvcc_pb2.CopyGap
    is_as_of_swap: bool
    def __init__(self, position: _Optional[_Union[TablePosition, _Mapping]] = ..., entries: _Optional[bytes] = ..., pairs: _Optional[bytes] = ..., last_key: _Optional[bytes] = ..., is_last: _Optional[bool] = ..., key_count: _Optional[int] = ..., known_revision: _Optional[int] = ..., known_checksum: _Optional[int] = ..., oldest_revision: _Optional[int] = ..., key_space: _Optional[_Union[_mvcc_pb2.TableMeta.KeySpace, _Mapping]] = ..., unchanged_ms: _Optional[int] = ..., changed: _Optional[_Iterable[_Union[_mvcc_pb2.KeyRange, _Mapping]]] = ..., gap: _Optional[_Union[_mvcc_pb2.CopyGap, _Mapping]] = ..., is_as_of_swap: _Optional[bool] = ...) -> None: ...

class DigestsRequest(_message.Message):
    __slots__ = ("position", "last_key")
    POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_KEY_FIELD_NUMBER: _ClassVar[int]
    position: TablePosition
    last_key: bytes
    def __init__(self, position: _Optional[_Union[TablePosition, _Mapping]] = ..., last_key: _Optional[bytes] = ...) -> None: ...

class DigestsResponse(_message.Message):
    __slots__ = ("revision", "digests", "last_key")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    DIGESTS_FIELD_NUMBER: _ClassVar[int]
    LAST_KEY_FIELD_NUMBER: _ClassVar[int]
    revision: int
    digests: _containers.RepeatedScalarFieldContainer[int]
    last_key: bytes
    def __init__(self, revision: _Optional[int] = ..., digests: _Optional[_Iterable[int]] = ..., last_key: _Optional[bytes] = ...) -> None: ...

class ReportRequest(_message.Message):
    __slots__ = ("node", "own", "below", "has_left", "successor", "origin", "origin_time_ms")
    NODE_FIELD_NUMBER: _ClassVar[int]
    OWN_FIELD_NUMBER: _ClassVar[int]
    BELOW_FIELD_NUMBER: _ClassVar[int]
    HAS_LEFT_FIELD_NUMBER: _ClassVar[int]
    SUCCESSOR_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_TIME_MS_FIELD_NUMBER: _ClassVar[int]
    node: int
    own: _regatta_pb2.ReplicationStatusResponse.Follower
    below: _containers.RepeatedCompositeFieldContainer[_regatta_pb2.ReplicationStatusResponse.Follower]
    has_left: bool
    successor: Successor
    origin: bytes
    origin_time_ms: int
    def __init__(self, node: _Optional[int] = ..., own: _Optional[_Union[_regatta_pb2.ReplicationStatusResponse.Follower, _Mapping]] = ..., below: _Optional[_Iterable[_Union[_regatta_pb2.ReplicationStatusResponse.Follower, _Mapping]]] = ..., has_left: _Optional[bool] = ..., successor: _Optional[_Union[Successor, _Mapping]] = ..., origin: _Optional[bytes] = ..., origin_time_ms: _Optional[int] = ...) -> None: ...

class ReportResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Successor(_message.Message):
    __slots__ = ("cluster", "addresses", "is_trusted", "generation")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    IS_TRUSTED_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    cluster: bytes
    addresses: _containers.RepeatedScalarFieldContainer[str]
    is_trusted: bool
    generation: int
    def __init__(self, cluster: _Optional[bytes] = ..., addresses: _Optional[_Iterable[str]] = ..., is_trusted: _Optional[bool] = ..., generation: _Optional[int] = ...) -> None: ...

class IdentifyRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class IdentifyResponse(_message.Message):
    __slots__ = ("cluster", "may_read", "may_write", "accepts_writes", "generation")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    MAY_READ_FIELD_NUMBER: _ClassVar[int]
    MAY_WRITE_FIELD_NUMBER: _ClassVar[int]
    ACCEPTS_WRITES_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    cluster: bytes
    may_read: bool
    may_write: bool
    accepts_writes: bool
    generation: int
    def __init__(self, cluster: _Optional[bytes] = ..., may_read: _Optional[bool] = ..., may_write: _Optional[bool] = ..., accepts_writes: _Optional[bool] = ..., generation: _Optional[int] = ...) -> None: ...

class HandOverRequest(_message.Message):
    __slots__ = ("cluster", "addresses", "tables", "resumes")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    RESUMES_FIELD_NUMBER: _ClassVar[int]
    cluster: bytes
    addresses: _containers.RepeatedScalarFieldContainer[str]
    tables: _containers.RepeatedScalarFieldContainer[bytes]
    resumes: bool
    def __init__(self, cluster: _Optional[bytes] = ..., addresses: _Optional[_Iterable[str]] = ..., tables: _Optional[_Iterable[bytes]] = ..., resumes: _Optional[bool] = ...) -> None: ...

class HandOverResponse(_message.Message):
    __slots__ = ("origin", "positions", "revision_floor", "name", "paused_ms", "generation", "lost_start", "lost_end")
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    POSITIONS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FLOOR_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PAUSED_MS_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    LOST_START_FIELD_NUMBER: _ClassVar[int]
    LOST_END_FIELD_NUMBER: _ClassVar[int]
    origin: bytes
    positions: _containers.RepeatedCompositeFieldContainer[TablePosition]
    revision_floor: int
    name: str
    paused_ms: int
    generation: int
    lost_start: int
    lost_end: int
    def __init__(self, origin: _Optional[bytes] = ..., positions: _Optional[_Iterable[_Union[TablePosition, _Mapping]]] = ..., revision_floor: _Optional[int] = ..., name: _Optional[str] = ..., paused_ms: _Optional[int] = ..., generation: _Optional[int] = ..., lost_start: _Optional[int] = ..., lost_end: _Optional[int] = ...) -> None: ...
