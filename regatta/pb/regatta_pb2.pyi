from google.protobuf import struct_pb2 as _struct_pb2
from regatta.pb import mvcc_pb2 as _mvcc_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ResponseHeader(_message.Message):
    __slots__ = ("shard_id", "replica_id", "revision", "raft_term", "raft_leader_id")
    SHARD_ID_FIELD_NUMBER: _ClassVar[int]
    REPLICA_ID_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    RAFT_TERM_FIELD_NUMBER: _ClassVar[int]
    RAFT_LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    shard_id: int
    replica_id: int
    revision: int
    raft_term: int
    raft_leader_id: int
    def __init__(self, shard_id: _Optional[int] = ..., replica_id: _Optional[int] = ..., revision: _Optional[int] = ..., raft_term: _Optional[int] = ..., raft_leader_id: _Optional[int] = ...) -> None: ...

class RangeRequest(_message.Message):
    __slots__ = ("table", "key", "range_end", "limit", "linearizable", "keys_only", "count_only", "min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision", "revision", "time_ms", "hold")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    RANGE_END_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    LINEARIZABLE_FIELD_NUMBER: _ClassVar[int]
    KEYS_ONLY_FIELD_NUMBER: _ClassVar[int]
    COUNT_ONLY_FIELD_NUMBER: _ClassVar[int]
    MIN_MOD_REVISION_FIELD_NUMBER: _ClassVar[int]
    MAX_MOD_REVISION_FIELD_NUMBER: _ClassVar[int]
    MIN_CREATE_REVISION_FIELD_NUMBER: _ClassVar[int]
    MAX_CREATE_REVISION_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    HOLD_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    key: bytes
    range_end: bytes
    limit: int
    linearizable: bool
    keys_only: bool
    count_only: bool
    min_mod_revision: int
    max_mod_revision: int
    min_create_revision: int
    max_create_revision: int
    revision: int
    time_ms: int
    hold: bool
    def __init__(self, table: _Optional[bytes] = ..., key: _Optional[bytes] = ..., range_end: _Optional[bytes] = ..., limit: _Optional[int] = ..., linearizable: _Optional[bool] = ..., keys_only: _Optional[bool] = ..., count_only: _Optional[bool] = ..., min_mod_revision: _Optional[int] = ..., max_mod_revision: _Optional[int] = ..., min_create_revision: _Optional[int] = ..., max_create_revision: _Optional[int] = ..., revision: _Optional[int] = ..., time_ms: _Optional[int] = ..., hold: _Optional[bool] = ...) -> None: ...

class RangeResponse(_message.Message):
    __slots__ = ("header", "kvs", "more", "count", "revision")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    KVS_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    kvs: _containers.RepeatedCompositeFieldContainer[_mvcc_pb2.KeyValue]
    more: bool
    count: int
    revision: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., kvs: _Optional[_Iterable[_Union[_mvcc_pb2.KeyValue, _Mapping]]] = ..., more: _Optional[bool] = ..., count: _Optional[int] = ..., revision: _Optional[int] = ...) -> None: ...

class PutRequest(_message.Message):
    __slots__ = ("table", "key", "value", "prev_kv", "ttl_ms", "keep_ttl", "forwarded_for", "forwarded_by")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    PREV_KV_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    KEEP_TTL_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_FOR_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_BY_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    key: bytes
    value: bytes
    prev_kv: bool
    ttl_ms: int
    keep_ttl: bool
    forwarded_for: bytes
    forwarded_by: bytes
    def __init__(self, table: _Optional[bytes] = ..., key: _Optional[bytes] = ..., value: _Optional[bytes] = ..., prev_kv: _Optional[bool] = ..., ttl_ms: _Optional[int] = ..., keep_ttl: _Optional[bool] = ..., forwarded_for: _Optional[bytes] = ..., forwarded_by: _Optional[bytes] = ...) -> None: ...

class PutResponse(_message.Message):
    __slots__ = ("header", "prev_kv")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PREV_KV_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    prev_kv: _mvcc_pb2.KeyValue
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., prev_kv: _Optional[_Union[_mvcc_pb2.KeyValue, _Mapping]] = ...) -> None: ...

class DeleteRangeRequest(_message.Message):
    __slots__ = ("table", "key", "range_end", "prev_kv", "count", "forwarded_for", "forwarded_by", "change_id")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    RANGE_END_FIELD_NUMBER: _ClassVar[int]
    PREV_KV_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_FOR_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_BY_FIELD_NUMBER: _ClassVar[int]
    CHANGE_ID_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    key: bytes
    range_end: bytes
    prev_kv: bool
    count: bool
    forwarded_for: bytes
    forwarded_by: bytes
    change_id: int
    def __init__(self, table: _Optional[bytes] = ..., key: _Optional[bytes] = ..., range_end: _Optional[bytes] = ..., prev_kv: _Optional[bool] = ..., count: _Optional[bool] = ..., forwarded_for: _Optional[bytes] = ..., forwarded_by: _Optional[bytes] = ..., change_id: _Optional[int] = ...) -> None: ...

class DeleteRangeResponse(_message.Message):
    __slots__ = ("header", "deleted", "prev_kvs")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    PREV_KVS_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    deleted: int
    prev_kvs: _containers.RepeatedCompositeFieldContainer[_mvcc_pb2.KeyValue]
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., deleted: _Optional[int] = ..., prev_kvs: _Optional[_Iterable[_Union[_mvcc_pb2.KeyValue, _Mapping]]] = ...) -> None: ...

class TxnRequest(_message.Message):
    __slots__ = ("table", "compare", "success", "failure", "serializable", "revision", "time_ms", "forwarded_for", "forwarded_by", "change_id")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    COMPARE_FIELD_NUMBER: _ClassVar[int]
    SUCCESS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    SERIALIZABLE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_FOR_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_BY_FIELD_NUMBER: _ClassVar[int]
    CHANGE_ID_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    compare: _containers.RepeatedCompositeFieldContainer[_mvcc_pb2.Compare]
    success: _containers.RepeatedCompositeFieldContainer[_mvcc_pb2.RequestOp]
    failure: _containers.RepeatedCompositeFieldContainer[_mvcc_pb2.RequestOp]
    serializable: bool
    revision: int
    time_ms: int
    forwarded_for: bytes
    forwarded_by: bytes
    change_id: int
    def __init__(self, table: _Optional[bytes] = ..., compare: _Optional[_Iterable[_Union[_mvcc_pb2.Compare, _Mapping]]] = ..., success: _Optional[_Iterable[_Union[_mvcc_pb2.RequestOp, _Mapping]]] = ..., failure: _Optional[_Iterable[_Union[_mvcc_pb2.RequestOp, _Mapping]]] = ..., serializable: _Optional[bool] = ..., revision: _Optional[int] = ..., time_ms: _Optional[int] = ..., forwarded_for: _Optional[bytes] = ..., forwarded_by: _Optional[bytes] = ..., change_id: _Optional[int] = ...) -> None: ...

class TxnResponse(_message.Message):
    __slots__ = ("header", "succeeded", "responses", "revision")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    SUCCEEDED_FIELD_NUMBER: _ClassVar[int]
    RESPONSES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    succeeded: bool
    responses: _containers.RepeatedCompositeFieldContainer[_mvcc_pb2.ResponseOp]
    revision: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., succeeded: _Optional[bool] = ..., responses: _Optional[_Iterable[_Union[_mvcc_pb2.ResponseOp, _Mapping]]] = ..., revision: _Optional[int] = ...) -> None: ...

class TouchRequest(_message.Message):
    __slots__ = ("table", "key", "range_end", "ttl_ms", "create_revision", "add_ttl_ms", "forwarded_for", "forwarded_by", "change_id")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    RANGE_END_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    CREATE_REVISION_FIELD_NUMBER: _ClassVar[int]
    ADD_TTL_MS_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_FOR_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_BY_FIELD_NUMBER: _ClassVar[int]
    CHANGE_ID_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    key: bytes
    range_end: bytes
    ttl_ms: int
    create_revision: int
    add_ttl_ms: int
    forwarded_for: bytes
    forwarded_by: bytes
    change_id: int
    def __init__(self, table: _Optional[bytes] = ..., key: _Optional[bytes] = ..., range_end: _Optional[bytes] = ..., ttl_ms: _Optional[int] = ..., create_revision: _Optional[int] = ..., add_ttl_ms: _Optional[int] = ..., forwarded_for: _Optional[bytes] = ..., forwarded_by: _Optional[bytes] = ..., change_id: _Optional[int] = ...) -> None: ...

class TouchResponse(_message.Message):
    __slots__ = ("header", "touched")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    TOUCHED_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    touched: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., touched: _Optional[int] = ...) -> None: ...

class IncrementRequest(_message.Message):
    __slots__ = ("table", "key", "by", "ttl_ms", "forwarded_for", "forwarded_by")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_FOR_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_BY_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    key: bytes
    by: int
    ttl_ms: int
    forwarded_for: bytes
    forwarded_by: bytes
    def __init__(self, table: _Optional[bytes] = ..., key: _Optional[bytes] = ..., by: _Optional[int] = ..., ttl_ms: _Optional[int] = ..., forwarded_for: _Optional[bytes] = ..., forwarded_by: _Optional[bytes] = ...) -> None: ...

class IncrementResponse(_message.Message):
    __slots__ = ("header", "value")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    value: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., value: _Optional[int] = ...) -> None: ...

class WatchRequest(_message.Message):
    __slots__ = ("table", "key", "range_end", "linearizable", "keys_only", "since_revision", "incarnation", "state", "newest_only", "progress_interval_ms", "resume_token", "prev_kv", "every_key", "written_revision", "written_ms", "verify_written")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    RANGE_END_FIELD_NUMBER: _ClassVar[int]
    LINEARIZABLE_FIELD_NUMBER: _ClassVar[int]
    KEYS_ONLY_FIELD_NUMBER: _ClassVar[int]
    SINCE_REVISION_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    NEWEST_ONLY_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    RESUME_TOKEN_FIELD_NUMBER: _ClassVar[int]
    PREV_KV_FIELD_NUMBER: _ClassVar[int]
    EVERY_KEY_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_REVISION_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_MS_FIELD_NUMBER: _ClassVar[int]
    VERIFY_WRITTEN_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    key: bytes
    range_end: bytes
    linearizable: bool
    keys_only: bool
    since_revision: int
    incarnation: bytes
    state: bool
    newest_only: bool
    progress_interval_ms: int
    resume_token: str
    prev_kv: bool
    every_key: bool
    written_revision: int
    written_ms: int
    verify_written: bool
    def __init__(self, table: _Optional[bytes] = ..., key: _Optional[bytes] = ..., range_end: _Optional[bytes] = ..., linearizable: _Optional[bool] = ..., keys_only: _Optional[bool] = ..., since_revision: _Optional[int] = ..., incarnation: _Optional[bytes] = ..., state: _Optional[bool] = ..., newest_only: _Optional[bool] = ..., progress_interval_ms: _Optional[int] = ..., resume_token: _Optional[str] = ..., prev_kv: _Optional[bool] = ..., every_key: _Optional[bool] = ..., written_revision: _Optional[int] = ..., written_ms: _Optional[int] = ..., verify_written: _Optional[bool] = ...) -> None: ...

class WatchResponse(_message.Message):
    __slots__ = ("revision", "changes", "more", "state_begin", "state_end", "pairs", "incarnation", "lag_ms", "resume_token", "clock_ms", "uses_history", "origin_lag_ms", "written_ms")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    STATE_BEGIN_FIELD_NUMBER: _ClassVar[int]
    STATE_END_FIELD_NUMBER: _ClassVar[int]
    PAIRS_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    RESUME_TOKEN_FIELD_NUMBER: _ClassVar[int]
    CLOCK_MS_FIELD_NUMBER: _ClassVar[int]
    USES_HISTORY_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_LAG_MS_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_MS_FIELD_NUMBER: _ClassVar[int]
    revision: int
    changes: _containers.RepeatedCompositeFieldContainer[Change]
    more: bool
    state_begin: bool
    state_end: bool
    pairs: _containers.RepeatedCompositeFieldContainer[_mvcc_pb2.KeyValue]
    incarnation: bytes
    lag_ms: int
    resume_token: str
    clock_ms: int
    uses_history: bool
    origin_lag_ms: int
    written_ms: int
    def __init__(self, revision: _Optional[int] = ..., changes: _Optional[_Iterable[_Union[Change, _Mapping]]] = ..., more: _Optional[bool] = ..., state_begin: _Optional[bool] = ..., state_end: _Optional[bool] = ..., pairs: _Optional[_Iterable[_Union[_mvcc_pb2.KeyValue, _Mapping]]] = ..., incarnation: _Optional[bytes] = ..., lag_ms: _Optional[int] = ..., resume_token: _Optional[str] = ..., clock_ms: _Optional[int] = ..., uses_history: _Optional[bool] = ..., origin_lag_ms: _Optional[int] = ..., written_ms: _Optional[int] = ...) -> None: ...

class Change(_message.Message):
    __slots__ = ("put", "deleted", "range_end", "revision", "expired", "prev_kv")
    PUT_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    RANGE_END_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    PREV_KV_FIELD_NUMBER: _ClassVar[int]
    put: _mvcc_pb2.KeyValue
    deleted: bytes
    range_end: bytes
    revision: int
    expired: bool
    prev_kv: _mvcc_pb2.KeyValue
    def __init__(self, put: _Optional[_Union[_mvcc_pb2.KeyValue, _Mapping]] = ..., deleted: _Optional[bytes] = ..., range_end: _Optional[bytes] = ..., revision: _Optional[int] = ..., expired: _Optional[bool] = ..., prev_kv: _Optional[_Union[_mvcc_pb2.KeyValue, _Mapping]] = ...) -> None: ...

class ChangesRequest(_message.Message):
    __slots__ = ("table", "key", "range_end", "limit", "keys_only", "from_revision", "from_time_ms", "to_revision", "to_time_ms", "page_token")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    RANGE_END_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    KEYS_ONLY_FIELD_NUMBER: _ClassVar[int]
    FROM_REVISION_FIELD_NUMBER: _ClassVar[int]
    FROM_TIME_MS_FIELD_NUMBER: _ClassVar[int]
    TO_REVISION_FIELD_NUMBER: _ClassVar[int]
    TO_TIME_MS_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    key: bytes
    range_end: bytes
    limit: int
    keys_only: bool
    from_revision: int
    from_time_ms: int
    to_revision: int
    to_time_ms: int
    page_token: str
    def __init__(self, table: _Optional[bytes] = ..., key: _Optional[bytes] = ..., range_end: _Optional[bytes] = ..., limit: _Optional[int] = ..., keys_only: _Optional[bool] = ..., from_revision: _Optional[int] = ..., from_time_ms: _Optional[int] = ..., to_revision: _Optional[int] = ..., to_time_ms: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ChangesResponse(_message.Message):
    __slots__ = ("header", "changes", "next_page_token", "revision", "oldest_revision", "oldest_rollback_revision")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    OLDEST_REVISION_FIELD_NUMBER: _ClassVar[int]
    OLDEST_ROLLBACK_REVISION_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    changes: _containers.RepeatedCompositeFieldContainer[HistoryChange]
    next_page_token: str
    revision: int
    oldest_revision: int
    oldest_rollback_revision: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., changes: _Optional[_Iterable[_Union[HistoryChange, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., revision: _Optional[int] = ..., oldest_revision: _Optional[int] = ..., oldest_rollback_revision: _Optional[int] = ...) -> None: ...

class HistoryChange(_message.Message):
    __slots__ = ("revision", "time_ms", "author", "kind", "key", "before", "after", "first_revision")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        PUT: _ClassVar[HistoryChange.Kind]
        DELETE: _ClassVar[HistoryChange.Kind]
        EXPIRE: _ClassVar[HistoryChange.Kind]
        TTL_ADDED: _ClassVar[HistoryChange.Kind]
        TABLE_EMPTIED: _ClassVar[HistoryChange.Kind]
        TABLE_RESTORED: _ClassVar[HistoryChange.Kind]
        TABLE_ROLLED_BACK: _ClassVar[HistoryChange.Kind]
        TABLE_DELETED: _ClassVar[HistoryChange.Kind]
        TABLE_COPIED: _ClassVar[HistoryChange.Kind]
        TABLE_REPLACED: _ClassVar[HistoryChange.Kind]
    PUT: HistoryChange.Kind
    DELETE: HistoryChange.Kind
    EXPIRE: HistoryChange.Kind
    TTL_ADDED: HistoryChange.Kind
    TABLE_EMPTIED: HistoryChange.Kind
    TABLE_RESTORED: HistoryChange.Kind
    TABLE_ROLLED_BACK: HistoryChange.Kind
    TABLE_DELETED: HistoryChange.Kind
    TABLE_COPIED: HistoryChange.Kind
    TABLE_REPLACED: HistoryChange.Kind
    REVISION_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    AUTHOR_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    FIRST_REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    time_ms: int
    author: str
    kind: HistoryChange.Kind
    key: bytes
    before: _mvcc_pb2.KeyValue
    after: _mvcc_pb2.KeyValue
    first_revision: int
    def __init__(self, revision: _Optional[int] = ..., time_ms: _Optional[int] = ..., author: _Optional[str] = ..., kind: _Optional[_Union[HistoryChange.Kind, str]] = ..., key: _Optional[bytes] = ..., before: _Optional[_Union[_mvcc_pb2.KeyValue, _Mapping]] = ..., after: _Optional[_Union[_mvcc_pb2.KeyValue, _Mapping]] = ..., first_revision: _Optional[int] = ...) -> None: ...

class DiffRequest(_message.Message):
    __slots__ = ("table", "key", "range_end", "limit", "keys_only", "from_revision", "from_time_ms", "to_revision", "to_time_ms", "page_token")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    RANGE_END_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    KEYS_ONLY_FIELD_NUMBER: _ClassVar[int]
    FROM_REVISION_FIELD_NUMBER: _ClassVar[int]
    FROM_TIME_MS_FIELD_NUMBER: _ClassVar[int]
    TO_REVISION_FIELD_NUMBER: _ClassVar[int]
    TO_TIME_MS_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    key: bytes
    range_end: bytes
    limit: int
    keys_only: bool
    from_revision: int
    from_time_ms: int
    to_revision: int
    to_time_ms: int
    page_token: str
    def __init__(self, table: _Optional[bytes] = ..., key: _Optional[bytes] = ..., range_end: _Optional[bytes] = ..., limit: _Optional[int] = ..., keys_only: _Optional[bool] = ..., from_revision: _Optional[int] = ..., from_time_ms: _Optional[int] = ..., to_revision: _Optional[int] = ..., to_time_ms: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class DiffResponse(_message.Message):
    __slots__ = ("header", "differences", "next_page_token", "from_revision", "to_revision")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    DIFFERENCES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    FROM_REVISION_FIELD_NUMBER: _ClassVar[int]
    TO_REVISION_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    differences: _containers.RepeatedCompositeFieldContainer[Difference]
    next_page_token: str
    from_revision: int
    to_revision: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., differences: _Optional[_Iterable[_Union[Difference, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., from_revision: _Optional[int] = ..., to_revision: _Optional[int] = ...) -> None: ...

class Difference(_message.Message):
    __slots__ = ("key", "before", "after")
    KEY_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    before: _mvcc_pb2.KeyValue
    after: _mvcc_pb2.KeyValue
    def __init__(self, key: _Optional[bytes] = ..., before: _Optional[_Union[_mvcc_pb2.KeyValue, _Mapping]] = ..., after: _Optional[_Union[_mvcc_pb2.KeyValue, _Mapping]] = ...) -> None: ...

class RollbackRequest(_message.Message):
    __slots__ = ("table", "key", "range_end", "to_revision", "to_time_ms", "dry_run", "unchanged_since", "refuse_staging", "last_change", "force", "require_undo", "forwarded_for", "forwarded_by")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    RANGE_END_FIELD_NUMBER: _ClassVar[int]
    TO_REVISION_FIELD_NUMBER: _ClassVar[int]
    TO_TIME_MS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    UNCHANGED_SINCE_FIELD_NUMBER: _ClassVar[int]
    REFUSE_STAGING_FIELD_NUMBER: _ClassVar[int]
    LAST_CHANGE_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    REQUIRE_UNDO_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_FOR_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_BY_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    key: bytes
    range_end: bytes
    to_revision: int
    to_time_ms: int
    dry_run: bool
    unchanged_since: int
    refuse_staging: bool
    last_change: bool
    force: bool
    require_undo: bool
    forwarded_for: bytes
    forwarded_by: bytes
    def __init__(self, table: _Optional[bytes] = ..., key: _Optional[bytes] = ..., range_end: _Optional[bytes] = ..., to_revision: _Optional[int] = ..., to_time_ms: _Optional[int] = ..., dry_run: _Optional[bool] = ..., unchanged_since: _Optional[int] = ..., refuse_staging: _Optional[bool] = ..., last_change: _Optional[bool] = ..., force: _Optional[bool] = ..., require_undo: _Optional[bool] = ..., forwarded_for: _Optional[bytes] = ..., forwarded_by: _Optional[bytes] = ...) -> None: ...

class RollbackResponse(_message.Message):
    __slots__ = ("header", "to_revision", "revision", "created", "changed", "deleted", "expired", "differences", "is_staged", "drops_history", "locks")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    TO_REVISION_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    DIFFERENCES_FIELD_NUMBER: _ClassVar[int]
    IS_STAGED_FIELD_NUMBER: _ClassVar[int]
    DROPS_HISTORY_FIELD_NUMBER: _ClassVar[int]
    LOCKS_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    to_revision: int
    revision: int
    created: int
    changed: int
    deleted: int
    expired: int
    differences: _containers.RepeatedCompositeFieldContainer[Difference]
    is_staged: bool
    drops_history: bool
    locks: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., to_revision: _Optional[int] = ..., revision: _Optional[int] = ..., created: _Optional[int] = ..., changed: _Optional[int] = ..., deleted: _Optional[int] = ..., expired: _Optional[int] = ..., differences: _Optional[_Iterable[_Union[Difference, _Mapping]]] = ..., is_staged: _Optional[bool] = ..., drops_history: _Optional[bool] = ..., locks: _Optional[int] = ...) -> None: ...

class ProtectRequest(_message.Message):
    __slots__ = ("table", "key", "range_end", "keys", "dry_run", "refuse_staging", "forwarded_for", "forwarded_by")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    RANGE_END_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    REFUSE_STAGING_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_FOR_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_BY_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    key: bytes
    range_end: bytes
    keys: _containers.RepeatedScalarFieldContainer[bytes]
    dry_run: bool
    refuse_staging: bool
    forwarded_for: bytes
    forwarded_by: bytes
    def __init__(self, table: _Optional[bytes] = ..., key: _Optional[bytes] = ..., range_end: _Optional[bytes] = ..., keys: _Optional[_Iterable[bytes]] = ..., dry_run: _Optional[bool] = ..., refuse_staging: _Optional[bool] = ..., forwarded_for: _Optional[bytes] = ..., forwarded_by: _Optional[bytes] = ...) -> None: ...

class ProtectResponse(_message.Message):
    __slots__ = ("header", "duration_ms")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    DURATION_MS_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    duration_ms: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., duration_ms: _Optional[int] = ...) -> None: ...

class HistoryStatusRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class HistoryStatusResponse(_message.Message):
    __slots__ = ("tables", "bytes", "bytes_max")
    TABLES_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    tables: _containers.RepeatedCompositeFieldContainer[TableHistory]
    bytes: int
    bytes_max: int
    def __init__(self, tables: _Optional[_Iterable[_Union[TableHistory, _Mapping]]] = ..., bytes: _Optional[int] = ..., bytes_max: _Optional[int] = ...) -> None: ...

class TableHistory(_message.Message):
    __slots__ = ("name", "retention_ms", "is_default", "oldest_revision", "oldest_time_ms", "revision", "bytes", "deleted_time_ms", "rollback_progress")
    NAME_FIELD_NUMBER: _ClassVar[int]
    RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
    IS_DEFAULT_FIELD_NUMBER: _ClassVar[int]
    OLDEST_REVISION_FIELD_NUMBER: _ClassVar[int]
    OLDEST_TIME_MS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    DELETED_TIME_MS_FIELD_NUMBER: _ClassVar[int]
    ROLLBACK_PROGRESS_FIELD_NUMBER: _ClassVar[int]
    name: str
    retention_ms: int
    is_default: bool
    oldest_revision: int
    oldest_time_ms: int
    revision: int
    bytes: int
    deleted_time_ms: int
    rollback_progress: float
    def __init__(self, name: _Optional[str] = ..., retention_ms: _Optional[int] = ..., is_default: _Optional[bool] = ..., oldest_revision: _Optional[int] = ..., oldest_time_ms: _Optional[int] = ..., revision: _Optional[int] = ..., bytes: _Optional[int] = ..., deleted_time_ms: _Optional[int] = ..., rollback_progress: _Optional[float] = ...) -> None: ...

class ReplicationStatusRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ReplicationStatusResponse(_message.Message):
    __slots__ = ("leader", "problem", "lag_ms", "tables", "followers", "is_promoted", "name", "ancestors", "is_replaced", "unreachable_nodes", "delay_ms", "role", "role_cause", "errors", "local_tables", "hiding_tables", "is_partial")
    class Table(_message.Message):
        __slots__ = ("name", "revision", "leader_revision", "lag_ms", "waits_for", "is_held", "has_diverged", "delay_ms")
        NAME_FIELD_NUMBER: _ClassVar[int]
        REVISION_FIELD_NUMBER: _ClassVar[int]
        LEADER_REVISION_FIELD_NUMBER: _ClassVar[int]
        LAG_MS_FIELD_NUMBER: _ClassVar[int]
        WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
        IS_HELD_FIELD_NUMBER: _ClassVar[int]
        HAS_DIVERGED_FIELD_NUMBER: _ClassVar[int]
        DELAY_MS_FIELD_NUMBER: _ClassVar[int]
        name: str
        revision: int
        leader_revision: int
        lag_ms: int
        waits_for: str
        is_held: bool
        has_diverged: bool
        delay_ms: int
        def __init__(self, name: _Optional[str] = ..., revision: _Optional[int] = ..., leader_revision: _Optional[int] = ..., lag_ms: _Optional[int] = ..., waits_for: _Optional[str] = ..., is_held: _Optional[bool] = ..., has_diverged: _Optional[bool] = ..., delay_ms: _Optional[int] = ...) -> None: ...
    class Follower(_message.Message):
        __slots__ = ("client", "table_count", "cluster", "depth", "lag_ms", "stopped_count", "silent_ms", "name", "node", "role", "delay_ms", "held_count", "stalled_count", "is_partial")
        CLIENT_FIELD_NUMBER: _ClassVar[int]
        TABLE_COUNT_FIELD_NUMBER: _ClassVar[int]
        CLUSTER_FIELD_NUMBER: _ClassVar[int]
        DEPTH_FIELD_NUMBER: _ClassVar[int]
        LAG_MS_FIELD_NUMBER: _ClassVar[int]
        STOPPED_COUNT_FIELD_NUMBER: _ClassVar[int]
        SILENT_MS_FIELD_NUMBER: _ClassVar[int]
        NAME_FIELD_NUMBER: _ClassVar[int]
        NODE_FIELD_NUMBER: _ClassVar[int]
        ROLE_FIELD_NUMBER: _ClassVar[int]
        DELAY_MS_FIELD_NUMBER: _ClassVar[int]
        HELD_COUNT_FIELD_NUMBER: _ClassVar[int]
        STALLED_COUNT_FIELD_NUMBER: _ClassVar[int]
        IS_PARTIAL_FIELD_NUMBER: _ClassVar[int]
        client: str
        table_count: int
        cluster: str
        depth: int
        lag_ms: int
        stopped_count: int
        silent_ms: int
        name: str
        node: int
        role: str
        delay_ms: int
        held_count: int
        stalled_count: int
        is_partial: bool
        def __init__(self, client: _Optional[str] = ..., table_count: _Optional[int] = ..., cluster: _Optional[str] = ..., depth: _Optional[int] = ..., lag_ms: _Optional[int] = ..., stopped_count: _Optional[int] = ..., silent_ms: _Optional[int] = ..., name: _Optional[str] = ..., node: _Optional[int] = ..., role: _Optional[str] = ..., delay_ms: _Optional[int] = ..., held_count: _Optional[int] = ..., stalled_count: _Optional[int] = ..., is_partial: _Optional[bool] = ...) -> None: ...
    LEADER_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    FOLLOWERS_FIELD_NUMBER: _ClassVar[int]
    IS_PROMOTED_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    ANCESTORS_FIELD_NUMBER: _ClassVar[int]
    IS_REPLACED_FIELD_NUMBER: _ClassVar[int]
    UNREACHABLE_NODES_FIELD_NUMBER: _ClassVar[int]
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    ROLE_CAUSE_FIELD_NUMBER: _ClassVar[int]
    ERRORS_FIELD_NUMBER: _ClassVar[int]
    LOCAL_TABLES_FIELD_NUMBER: _ClassVar[int]
    HIDING_TABLES_FIELD_NUMBER: _ClassVar[int]
    IS_PARTIAL_FIELD_NUMBER: _ClassVar[int]
    leader: str
    problem: str
    lag_ms: int
    tables: _containers.RepeatedCompositeFieldContainer[ReplicationStatusResponse.Table]
    followers: _containers.RepeatedCompositeFieldContainer[ReplicationStatusResponse.Follower]
    is_promoted: bool
    name: str
    ancestors: _containers.RepeatedScalarFieldContainer[str]
    is_replaced: bool
    unreachable_nodes: _containers.RepeatedScalarFieldContainer[int]
    delay_ms: int
    role: str
    role_cause: str
    errors: _containers.RepeatedScalarFieldContainer[str]
    local_tables: _containers.RepeatedScalarFieldContainer[str]
    hiding_tables: _containers.RepeatedScalarFieldContainer[str]
    is_partial: bool
    def __init__(self, leader: _Optional[str] = ..., problem: _Optional[str] = ..., lag_ms: _Optional[int] = ..., tables: _Optional[_Iterable[_Union[ReplicationStatusResponse.Table, _Mapping]]] = ..., followers: _Optional[_Iterable[_Union[ReplicationStatusResponse.Follower, _Mapping]]] = ..., is_promoted: _Optional[bool] = ..., name: _Optional[str] = ..., ancestors: _Optional[_Iterable[str]] = ..., is_replaced: _Optional[bool] = ..., unreachable_nodes: _Optional[_Iterable[int]] = ..., delay_ms: _Optional[int] = ..., role: _Optional[str] = ..., role_cause: _Optional[str] = ..., errors: _Optional[_Iterable[str]] = ..., local_tables: _Optional[_Iterable[str]] = ..., hiding_tables: _Optional[_Iterable[str]] = ..., is_partial: _Optional[bool] = ...) -> None: ...

class CreateTableRequest(_message.Message):
    __slots__ = ("name", "config")
    NAME_FIELD_NUMBER: _ClassVar[int]
    CONFIG_FIELD_NUMBER: _ClassVar[int]
    name: str
    config: _struct_pb2.Struct
    def __init__(self, name: _Optional[str] = ..., config: _Optional[_Union[_struct_pb2.Struct, _Mapping]] = ...) -> None: ...

class CreateTableResponse(_message.Message):
    __slots__ = ("id",)
    ID_FIELD_NUMBER: _ClassVar[int]
    id: str
    def __init__(self, id: _Optional[str] = ...) -> None: ...

class DeleteTableRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class DeleteTableResponse(_message.Message):
    __slots__ = ("was_copy",)
    WAS_COPY_FIELD_NUMBER: _ClassVar[int]
    was_copy: bool
    def __init__(self, was_copy: _Optional[bool] = ...) -> None: ...

class RaiseRevisionRequest(_message.Message):
    __slots__ = ("name", "above")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ABOVE_FIELD_NUMBER: _ClassVar[int]
    name: str
    above: int
    def __init__(self, name: _Optional[str] = ..., above: _Optional[int] = ...) -> None: ...

class RaiseRevisionResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class SetRetentionRequest(_message.Message):
    __slots__ = ("name", "retention_ms", "off", "use_default")
    NAME_FIELD_NUMBER: _ClassVar[int]
    RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
    OFF_FIELD_NUMBER: _ClassVar[int]
    USE_DEFAULT_FIELD_NUMBER: _ClassVar[int]
    name: str
    retention_ms: int
    off: bool
    use_default: bool
    def __init__(self, name: _Optional[str] = ..., retention_ms: _Optional[int] = ..., off: _Optional[bool] = ..., use_default: _Optional[bool] = ...) -> None: ...

class SetRetentionResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CompactRequest(_message.Message):
    __slots__ = ("name", "revision", "time_ms")
    NAME_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    name: str
    revision: int
    time_ms: int
    def __init__(self, name: _Optional[str] = ..., revision: _Optional[int] = ..., time_ms: _Optional[int] = ...) -> None: ...

class CompactResponse(_message.Message):
    __slots__ = ("oldest_revision",)
    OLDEST_REVISION_FIELD_NUMBER: _ClassVar[int]
    oldest_revision: int
    def __init__(self, oldest_revision: _Optional[int] = ...) -> None: ...

class UndeleteTableRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class UndeleteTableResponse(_message.Message):
    __slots__ = ("revision", "key_count")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    KEY_COUNT_FIELD_NUMBER: _ClassVar[int]
    revision: int
    key_count: int
    def __init__(self, revision: _Optional[int] = ..., key_count: _Optional[int] = ...) -> None: ...

class RefillTableRequest(_message.Message):
    __slots__ = ("name", "force")
    NAME_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    name: str
    force: bool
    def __init__(self, name: _Optional[str] = ..., force: _Optional[bool] = ...) -> None: ...

class RefillTableResponse(_message.Message):
    __slots__ = ("previous_key_count", "key_count", "skipped_count")
    PREVIOUS_KEY_COUNT_FIELD_NUMBER: _ClassVar[int]
    KEY_COUNT_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_COUNT_FIELD_NUMBER: _ClassVar[int]
    previous_key_count: int
    key_count: int
    skipped_count: int
    def __init__(self, previous_key_count: _Optional[int] = ..., key_count: _Optional[int] = ..., skipped_count: _Optional[int] = ...) -> None: ...

class SetQuotaRequest(_message.Message):
    __slots__ = ("name", "max_bytes", "max_keys")
    NAME_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    MAX_KEYS_FIELD_NUMBER: _ClassVar[int]
    name: str
    max_bytes: int
    max_keys: int
    def __init__(self, name: _Optional[str] = ..., max_bytes: _Optional[int] = ..., max_keys: _Optional[int] = ...) -> None: ...

class SetQuotaResponse(_message.Message):
    __slots__ = ("quota",)
    QUOTA_FIELD_NUMBER: _ClassVar[int]
    quota: TableQuota
    def __init__(self, quota: _Optional[_Union[TableQuota, _Mapping]] = ...) -> None: ...

class QuotasRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class QuotasResponse(_message.Message):
    __slots__ = ("quotas",)
    QUOTAS_FIELD_NUMBER: _ClassVar[int]
    quotas: _containers.RepeatedCompositeFieldContainer[TableQuota]
    def __init__(self, quotas: _Optional[_Iterable[_Union[TableQuota, _Mapping]]] = ...) -> None: ...

class TableQuota(_message.Message):
    __slots__ = ("name", "max_bytes", "max_keys", "bytes", "keys")
    NAME_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    MAX_KEYS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    name: str
    max_bytes: int
    max_keys: int
    bytes: int
    keys: int
    def __init__(self, name: _Optional[str] = ..., max_bytes: _Optional[int] = ..., max_keys: _Optional[int] = ..., bytes: _Optional[int] = ..., keys: _Optional[int] = ...) -> None: ...

class StagingWriteRequest(_message.Message):
    __slots__ = ("table", "operations", "id", "position", "copy", "must_exist", "dry_run", "forwarded_for", "forwarded_by")
    class Copy(_message.Message):
        __slots__ = ("key", "range_end", "unchanged_since", "hides_new_table")
        KEY_FIELD_NUMBER: _ClassVar[int]
        RANGE_END_FIELD_NUMBER: _ClassVar[int]
        UNCHANGED_SINCE_FIELD_NUMBER: _ClassVar[int]
        HIDES_NEW_TABLE_FIELD_NUMBER: _ClassVar[int]
        key: bytes
        range_end: bytes
        unchanged_since: int
        hides_new_table: bool
        def __init__(self, key: _Optional[bytes] = ..., range_end: _Optional[bytes] = ..., unchanged_since: _Optional[int] = ..., hides_new_table: _Optional[bool] = ...) -> None: ...
    TABLE_FIELD_NUMBER: _ClassVar[int]
    OPERATIONS_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    COPY_FIELD_NUMBER: _ClassVar[int]
    MUST_EXIST_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_FOR_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_BY_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    operations: _containers.RepeatedCompositeFieldContainer[_mvcc_pb2.RequestOp]
    id: bytes
    position: int
    copy: StagingWriteRequest.Copy
    must_exist: bool
    dry_run: bool
    forwarded_for: bytes
    forwarded_by: bytes
    def __init__(self, table: _Optional[bytes] = ..., operations: _Optional[_Iterable[_Union[_mvcc_pb2.RequestOp, _Mapping]]] = ..., id: _Optional[bytes] = ..., position: _Optional[int] = ..., copy: _Optional[_Union[StagingWriteRequest.Copy, _Mapping]] = ..., must_exist: _Optional[bool] = ..., dry_run: _Optional[bool] = ..., forwarded_for: _Optional[bytes] = ..., forwarded_by: _Optional[bytes] = ...) -> None: ...

class StagingWriteResponse(_message.Message):
    __slots__ = ("header", "position")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    position: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., position: _Optional[int] = ...) -> None: ...

class StagingCommitRequest(_message.Message):
    __slots__ = ("table", "id", "position", "max_deleted", "dry_run", "require_undo", "forwarded_for", "forwarded_by")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    MAX_DELETED_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    REQUIRE_UNDO_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_FOR_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_BY_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    id: bytes
    position: int
    max_deleted: float
    dry_run: bool
    require_undo: bool
    forwarded_for: bytes
    forwarded_by: bytes
    def __init__(self, table: _Optional[bytes] = ..., id: _Optional[bytes] = ..., position: _Optional[int] = ..., max_deleted: _Optional[float] = ..., dry_run: _Optional[bool] = ..., require_undo: _Optional[bool] = ..., forwarded_for: _Optional[bytes] = ..., forwarded_by: _Optional[bytes] = ...) -> None: ...

class StagingCommitResponse(_message.Message):
    __slots__ = ("header", "previous_revision", "created", "changed", "deleted", "unchanged", "is_swapped", "drops_history")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_REVISION_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    UNCHANGED_FIELD_NUMBER: _ClassVar[int]
    IS_SWAPPED_FIELD_NUMBER: _ClassVar[int]
    DROPS_HISTORY_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    previous_revision: int
    created: int
    changed: int
    deleted: int
    unchanged: int
    is_swapped: bool
    drops_history: bool
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., previous_revision: _Optional[int] = ..., created: _Optional[int] = ..., changed: _Optional[int] = ..., deleted: _Optional[int] = ..., unchanged: _Optional[int] = ..., is_swapped: _Optional[bool] = ..., drops_history: _Optional[bool] = ...) -> None: ...

class StagingCancelRequest(_message.Message):
    __slots__ = ("table", "id", "forwarded_for", "forwarded_by")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_FOR_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_BY_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    id: bytes
    forwarded_for: bytes
    forwarded_by: bytes
    def __init__(self, table: _Optional[bytes] = ..., id: _Optional[bytes] = ..., forwarded_for: _Optional[bytes] = ..., forwarded_by: _Optional[bytes] = ...) -> None: ...

class StagingCancelResponse(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ...) -> None: ...

class StagingCheckRequest(_message.Message):
    __slots__ = ("table", "keys", "forwarded_for", "forwarded_by")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_FOR_FIELD_NUMBER: _ClassVar[int]
    FORWARDED_BY_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    keys: _containers.RepeatedScalarFieldContainer[bytes]
    forwarded_for: bytes
    forwarded_by: bytes
    def __init__(self, table: _Optional[bytes] = ..., keys: _Optional[_Iterable[bytes]] = ..., forwarded_for: _Optional[bytes] = ..., forwarded_by: _Optional[bytes] = ...) -> None: ...

class StagingCheckResponse(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ...) -> None: ...

class ListTablesRequest(_message.Message):
    __slots__ = ("with_hidden", "with_sizes")
    WITH_HIDDEN_FIELD_NUMBER: _ClassVar[int]
    WITH_SIZES_FIELD_NUMBER: _ClassVar[int]
    with_hidden: bool
    with_sizes: bool
    def __init__(self, with_hidden: _Optional[bool] = ..., with_sizes: _Optional[bool] = ...) -> None: ...

class TableInfo(_message.Message):
    __slots__ = ("name", "id", "config", "size")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    CONFIG_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    name: str
    id: str
    config: _struct_pb2.Struct
    size: TableSize
    def __init__(self, name: _Optional[str] = ..., id: _Optional[str] = ..., config: _Optional[_Union[_struct_pb2.Struct, _Mapping]] = ..., size: _Optional[_Union[TableSize, _Mapping]] = ...) -> None: ...

class TableSize(_message.Message):
    __slots__ = ("keys", "logical_bytes", "stored_bytes")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    LOGICAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    STORED_BYTES_FIELD_NUMBER: _ClassVar[int]
    keys: int
    logical_bytes: int
    stored_bytes: int
    def __init__(self, keys: _Optional[int] = ..., logical_bytes: _Optional[int] = ..., stored_bytes: _Optional[int] = ...) -> None: ...

class ListTablesResponse(_message.Message):
    __slots__ = ("tables", "hidden")
    TABLES_FIELD_NUMBER: _ClassVar[int]
    HIDDEN_FIELD_NUMBER: _ClassVar[int]
    tables: _containers.RepeatedCompositeFieldContainer[TableInfo]
    hidden: _containers.RepeatedCompositeFieldContainer[TableInfo]
    def __init__(self, tables: _Optional[_Iterable[_Union[TableInfo, _Mapping]]] = ..., hidden: _Optional[_Iterable[_Union[TableInfo, _Mapping]]] = ...) -> None: ...

class PromoteRequest(_message.Message):
    __slots__ = ("force",)
    FORCE_FIELD_NUMBER: _ClassVar[int]
    force: bool
    def __init__(self, force: _Optional[bool] = ...) -> None: ...

class PromoteResponse(_message.Message):
    __slots__ = ("tables",)
    class Table(_message.Message):
        __slots__ = ("name", "revision")
        NAME_FIELD_NUMBER: _ClassVar[int]
        REVISION_FIELD_NUMBER: _ClassVar[int]
        name: str
        revision: int
        def __init__(self, name: _Optional[str] = ..., revision: _Optional[int] = ...) -> None: ...
    TABLES_FIELD_NUMBER: _ClassVar[int]
    tables: _containers.RepeatedCompositeFieldContainer[PromoteResponse.Table]
    def __init__(self, tables: _Optional[_Iterable[_Union[PromoteResponse.Table, _Mapping]]] = ...) -> None: ...

class HoldRequest(_message.Message):
    __slots__ = ("tables", "release")
    TABLES_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    tables: _containers.RepeatedScalarFieldContainer[bytes]
    release: bool
    def __init__(self, tables: _Optional[_Iterable[bytes]] = ..., release: _Optional[bool] = ...) -> None: ...

class HoldResponse(_message.Message):
    __slots__ = ("table_count", "ttl_tables")
    TABLE_COUNT_FIELD_NUMBER: _ClassVar[int]
    TTL_TABLES_FIELD_NUMBER: _ClassVar[int]
    table_count: int
    ttl_tables: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, table_count: _Optional[int] = ..., ttl_tables: _Optional[_Iterable[str]] = ...) -> None: ...

class SwitchoverRequest(_message.Message):
    __slots__ = ("addresses",)
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    addresses: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, addresses: _Optional[_Iterable[str]] = ...) -> None: ...

class SwitchoverResponse(_message.Message):
    __slots__ = ("former_leader", "table_count", "paused_ms")
    FORMER_LEADER_FIELD_NUMBER: _ClassVar[int]
    TABLE_COUNT_FIELD_NUMBER: _ClassVar[int]
    PAUSED_MS_FIELD_NUMBER: _ClassVar[int]
    former_leader: str
    table_count: int
    paused_ms: int
    def __init__(self, former_leader: _Optional[str] = ..., table_count: _Optional[int] = ..., paused_ms: _Optional[int] = ...) -> None: ...

class DivergenceRequest(_message.Message):
    __slots__ = ("tables",)
    TABLES_FIELD_NUMBER: _ClassVar[int]
    tables: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, tables: _Optional[_Iterable[bytes]] = ...) -> None: ...

class DivergedTable(_message.Message):
    __slots__ = ("name", "revision", "shared_revision", "is_missing", "was_deleted", "lost_options")
    class LostOptionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    NAME_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    SHARED_REVISION_FIELD_NUMBER: _ClassVar[int]
    IS_MISSING_FIELD_NUMBER: _ClassVar[int]
    WAS_DELETED_FIELD_NUMBER: _ClassVar[int]
    LOST_OPTIONS_FIELD_NUMBER: _ClassVar[int]
    name: bytes
    revision: int
    shared_revision: int
    is_missing: bool
    was_deleted: bool
    lost_options: _containers.ScalarMap[str, int]
    def __init__(self, name: _Optional[bytes] = ..., revision: _Optional[int] = ..., shared_revision: _Optional[int] = ..., is_missing: _Optional[bool] = ..., was_deleted: _Optional[bool] = ..., lost_options: _Optional[_Mapping[str, int]] = ...) -> None: ...

class DivergenceResponse(_message.Message):
    __slots__ = ("tables",)
    TABLES_FIELD_NUMBER: _ClassVar[int]
    tables: _containers.RepeatedCompositeFieldContainer[DivergedTable]
    def __init__(self, tables: _Optional[_Iterable[_Union[DivergedTable, _Mapping]]] = ...) -> None: ...

class RewindRequest(_message.Message):
    __slots__ = ("tables",)
    TABLES_FIELD_NUMBER: _ClassVar[int]
    tables: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, tables: _Optional[_Iterable[bytes]] = ...) -> None: ...

class RewindResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class AdoptRequest(_message.Message):
    __slots__ = ("dry_run", "leader_id")
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    leader_id: bytes
    def __init__(self, dry_run: _Optional[bool] = ..., leader_id: _Optional[bytes] = ...) -> None: ...

class AdoptResponse(_message.Message):
    __slots__ = ("leader_id", "leader_address", "tables")
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    LEADER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    leader_id: bytes
    leader_address: str
    tables: _containers.RepeatedCompositeFieldContainer[DivergedTable]
    def __init__(self, leader_id: _Optional[bytes] = ..., leader_address: _Optional[str] = ..., tables: _Optional[_Iterable[_Union[DivergedTable, _Mapping]]] = ...) -> None: ...

class HashRequest(_message.Message):
    __slots__ = ("table",)
    TABLE_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    def __init__(self, table: _Optional[bytes] = ...) -> None: ...

class HashResponse(_message.Message):
    __slots__ = ("header", "hash")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    HASH_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    hash: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., hash: _Optional[int] = ...) -> None: ...

class ResetRequest(_message.Message):
    __slots__ = ("operation", "member_id", "table")
    class Operation(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        NODE: _ClassVar[ResetRequest.Operation]
        CLUSTER: _ClassVar[ResetRequest.Operation]
    NODE: ResetRequest.Operation
    CLUSTER: ResetRequest.Operation
    OPERATION_FIELD_NUMBER: _ClassVar[int]
    MEMBER_ID_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    operation: ResetRequest.Operation
    member_id: int
    table: bytes
    def __init__(self, operation: _Optional[_Union[ResetRequest.Operation, str]] = ..., member_id: _Optional[int] = ..., table: _Optional[bytes] = ...) -> None: ...

class ResetResponse(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ...) -> None: ...

class MemberListRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class MemberListResponse(_message.Message):
    __slots__ = ("cluster", "members")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    cluster: str
    members: _containers.RepeatedCompositeFieldContainer[Member]
    def __init__(self, cluster: _Optional[str] = ..., members: _Optional[_Iterable[_Union[Member, _Mapping]]] = ...) -> None: ...

class Member(_message.Message):
    __slots__ = ("id", "name", "peerURLs", "clientURLs")
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PEERURLS_FIELD_NUMBER: _ClassVar[int]
    CLIENTURLS_FIELD_NUMBER: _ClassVar[int]
    id: str
    name: str
    peerURLs: _containers.RepeatedScalarFieldContainer[str]
    clientURLs: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, id: _Optional[str] = ..., name: _Optional[str] = ..., peerURLs: _Optional[_Iterable[str]] = ..., clientURLs: _Optional[_Iterable[str]] = ...) -> None: ...

class StatusRequest(_message.Message):
    __slots__ = ("config",)
    CONFIG_FIELD_NUMBER: _ClassVar[int]
    config: bool
    def __init__(self, config: _Optional[bool] = ...) -> None: ...

class StatusResponse(_message.Message):
    __slots__ = ("id", "version", "info", "tables", "config", "errors", "topic_problems", "table_errors")
    class TablesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: TableStatus
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[TableStatus, _Mapping]] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    INFO_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    CONFIG_FIELD_NUMBER: _ClassVar[int]
    ERRORS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    TABLE_ERRORS_FIELD_NUMBER: _ClassVar[int]
    id: str
    version: str
    info: str
    tables: _containers.MessageMap[str, TableStatus]
    config: _struct_pb2.Struct
    errors: _containers.RepeatedScalarFieldContainer[str]
    topic_problems: _containers.RepeatedCompositeFieldContainer[TopicProblem]
    table_errors: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, id: _Optional[str] = ..., version: _Optional[str] = ..., info: _Optional[str] = ..., tables: _Optional[_Mapping[str, TableStatus]] = ..., config: _Optional[_Union[_struct_pb2.Struct, _Mapping]] = ..., errors: _Optional[_Iterable[str]] = ..., topic_problems: _Optional[_Iterable[_Union[TopicProblem, _Mapping]]] = ..., table_errors: _Optional[_Iterable[str]] = ...) -> None: ...

class TopicProblem(_message.Message):
    __slots__ = ("topic", "table", "reason", "message", "is_blocked")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    IS_BLOCKED_FIELD_NUMBER: _ClassVar[int]
    topic: str
    table: str
    reason: str
    message: str
    is_blocked: bool
    def __init__(self, topic: _Optional[str] = ..., table: _Optional[str] = ..., reason: _Optional[str] = ..., message: _Optional[str] = ..., is_blocked: _Optional[bool] = ...) -> None: ...

class TableStatus(_message.Message):
    __slots__ = ("logSize", "dbSize", "leader", "raftIndex", "raftTerm", "raftAppliedIndex")
    LOGSIZE_FIELD_NUMBER: _ClassVar[int]
    DBSIZE_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    RAFTINDEX_FIELD_NUMBER: _ClassVar[int]
    RAFTTERM_FIELD_NUMBER: _ClassVar[int]
    RAFTAPPLIEDINDEX_FIELD_NUMBER: _ClassVar[int]
    logSize: int
    dbSize: int
    leader: str
    raftIndex: int
    raftTerm: int
    raftAppliedIndex: int
    def __init__(self, logSize: _Optional[int] = ..., dbSize: _Optional[int] = ..., leader: _Optional[str] = ..., raftIndex: _Optional[int] = ..., raftTerm: _Optional[int] = ..., raftAppliedIndex: _Optional[int] = ...) -> None: ...

class ListMembersRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class AddMemberRequest(_message.Message):
    __slots__ = ("id", "address", "learner")
    ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    LEARNER_FIELD_NUMBER: _ClassVar[int]
    id: int
    address: str
    learner: bool
    def __init__(self, id: _Optional[int] = ..., address: _Optional[str] = ..., learner: _Optional[bool] = ...) -> None: ...

class RemoveMemberRequest(_message.Message):
    __slots__ = ("id",)
    ID_FIELD_NUMBER: _ClassVar[int]
    id: int
    def __init__(self, id: _Optional[int] = ...) -> None: ...

class ReplaceMemberRequest(_message.Message):
    __slots__ = ("id", "new_id", "new_address")
    ID_FIELD_NUMBER: _ClassVar[int]
    NEW_ID_FIELD_NUMBER: _ClassVar[int]
    NEW_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    id: int
    new_id: int
    new_address: str
    def __init__(self, id: _Optional[int] = ..., new_id: _Optional[int] = ..., new_address: _Optional[str] = ...) -> None: ...

class PromoteMemberRequest(_message.Message):
    __slots__ = ("id",)
    ID_FIELD_NUMBER: _ClassVar[int]
    id: int
    def __init__(self, id: _Optional[int] = ...) -> None: ...

class DrainMemberRequest(_message.Message):
    __slots__ = ("id", "undo")
    ID_FIELD_NUMBER: _ClassVar[int]
    UNDO_FIELD_NUMBER: _ClassVar[int]
    id: int
    undo: bool
    def __init__(self, id: _Optional[int] = ..., undo: _Optional[bool] = ...) -> None: ...

class MembersResponse(_message.Message):
    __slots__ = ("members",)
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    members: _containers.RepeatedCompositeFieldContainer[MemberStatus]
    def __init__(self, members: _Optional[_Iterable[_Union[MemberStatus, _Mapping]]] = ...) -> None: ...

class MemberStatus(_message.Message):
    __slots__ = ("id", "address", "client_url", "name", "version", "role", "replaces", "is_there", "table_count", "unfinished_count", "unfinished", "waits_for", "led_count", "copied_bytes", "copying_bytes", "problem", "disk_free_bytes", "disk_bytes", "is_drained")
    ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_URL_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    REPLACES_FIELD_NUMBER: _ClassVar[int]
    IS_THERE_FIELD_NUMBER: _ClassVar[int]
    TABLE_COUNT_FIELD_NUMBER: _ClassVar[int]
    UNFINISHED_COUNT_FIELD_NUMBER: _ClassVar[int]
    UNFINISHED_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    LED_COUNT_FIELD_NUMBER: _ClassVar[int]
    COPIED_BYTES_FIELD_NUMBER: _ClassVar[int]
    COPYING_BYTES_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    DISK_FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    DISK_BYTES_FIELD_NUMBER: _ClassVar[int]
    IS_DRAINED_FIELD_NUMBER: _ClassVar[int]
    id: int
    address: str
    client_url: str
    name: str
    version: str
    role: str
    replaces: int
    is_there: bool
    table_count: int
    unfinished_count: int
    unfinished: _containers.RepeatedScalarFieldContainer[str]
    waits_for: str
    led_count: int
    copied_bytes: int
    copying_bytes: int
    problem: str
    disk_free_bytes: int
    disk_bytes: int
    is_drained: bool
    def __init__(self, id: _Optional[int] = ..., address: _Optional[str] = ..., client_url: _Optional[str] = ..., name: _Optional[str] = ..., version: _Optional[str] = ..., role: _Optional[str] = ..., replaces: _Optional[int] = ..., is_there: _Optional[bool] = ..., table_count: _Optional[int] = ..., unfinished_count: _Optional[int] = ..., unfinished: _Optional[_Iterable[str]] = ..., waits_for: _Optional[str] = ..., led_count: _Optional[int] = ..., copied_bytes: _Optional[int] = ..., copying_bytes: _Optional[int] = ..., problem: _Optional[str] = ..., disk_free_bytes: _Optional[int] = ..., disk_bytes: _Optional[int] = ..., is_drained: _Optional[bool] = ...) -> None: ...

class TransferRequest(_message.Message):
    __slots__ = ("table", "id")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    table: str
    id: int
    def __init__(self, table: _Optional[str] = ..., id: _Optional[int] = ...) -> None: ...

class TransferResponse(_message.Message):
    __slots__ = ("table_count",)
    TABLE_COUNT_FIELD_NUMBER: _ClassVar[int]
    table_count: int
    def __init__(self, table_count: _Optional[int] = ...) -> None: ...

class RepairRequest(_message.Message):
    __slots__ = ("table", "id")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    id: int
    def __init__(self, table: _Optional[bytes] = ..., id: _Optional[int] = ...) -> None: ...

class RepairResponse(_message.Message):
    __slots__ = ("is_replaced", "equal_to")
    IS_REPLACED_FIELD_NUMBER: _ClassVar[int]
    EQUAL_TO_FIELD_NUMBER: _ClassVar[int]
    is_replaced: bool
    equal_to: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, is_replaced: _Optional[bool] = ..., equal_to: _Optional[_Iterable[int]] = ...) -> None: ...
