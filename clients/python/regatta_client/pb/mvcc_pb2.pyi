from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class KeyValue(_message.Message):
    __slots__ = ("key", "create_revision", "mod_revision", "value", "deadline_ms")
    KEY_FIELD_NUMBER: _ClassVar[int]
    CREATE_REVISION_FIELD_NUMBER: _ClassVar[int]
    MOD_REVISION_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    DEADLINE_MS_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    create_revision: int
    mod_revision: int
    value: bytes
    deadline_ms: int
    def __init__(self, key: _Optional[bytes] = ..., create_revision: _Optional[int] = ..., mod_revision: _Optional[int] = ..., value: _Optional[bytes] = ..., deadline_ms: _Optional[int] = ...) -> None: ...

class StoredKeyValue(_message.Message):
    __slots__ = ("key", "create_revision", "mod_revision", "value", "deadline_ms", "version", "lease")
    KEY_FIELD_NUMBER: _ClassVar[int]
    CREATE_REVISION_FIELD_NUMBER: _ClassVar[int]
    MOD_REVISION_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    DEADLINE_MS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    create_revision: int
    mod_revision: int
    value: bytes
    deadline_ms: int
    version: int
    lease: int
    def __init__(self, key: _Optional[bytes] = ..., create_revision: _Optional[int] = ..., mod_revision: _Optional[int] = ..., value: _Optional[bytes] = ..., deadline_ms: _Optional[int] = ..., version: _Optional[int] = ..., lease: _Optional[int] = ...) -> None: ...

class TableMeta(_message.Message):
    __slots__ = ("role", "upstream", "promotion", "revision_offset", "options", "key_space", "is_hidden", "has_logical_quota")
    class Role(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        ORDINARY: _ClassVar[TableMeta.Role]
        KAFKA: _ClassVar[TableMeta.Role]
        FOLLOWED: _ClassVar[TableMeta.Role]
    ORDINARY: TableMeta.Role
    KAFKA: TableMeta.Role
    FOLLOWED: TableMeta.Role
    class Upstream(_message.Message):
        __slots__ = ("cluster", "revision", "checksum", "has_diverged", "was_own", "is_held", "needs_copy")
        CLUSTER_FIELD_NUMBER: _ClassVar[int]
        REVISION_FIELD_NUMBER: _ClassVar[int]
        CHECKSUM_FIELD_NUMBER: _ClassVar[int]
        HAS_DIVERGED_FIELD_NUMBER: _ClassVar[int]
        WAS_OWN_FIELD_NUMBER: _ClassVar[int]
        IS_HELD_FIELD_NUMBER: _ClassVar[int]
        NEEDS_COPY_FIELD_NUMBER: _ClassVar[int]
        cluster: bytes
        revision: int
        checksum: int
        has_diverged: bool
        was_own: bool
        is_held: bool
        needs_copy: bool
        def __init__(self, cluster: _Optional[bytes] = ..., revision: _Optional[int] = ..., checksum: _Optional[int] = ..., has_diverged: _Optional[bool] = ..., was_own: _Optional[bool] = ..., is_held: _Optional[bool] = ..., needs_copy: _Optional[bool] = ...) -> None: ...
    class Promotion(_message.Message):
        __slots__ = ("revision", "last_index", "floor")
        REVISION_FIELD_NUMBER: _ClassVar[int]
        LAST_INDEX_FIELD_NUMBER: _ClassVar[int]
        FLOOR_FIELD_NUMBER: _ClassVar[int]
        revision: int
        last_index: int
        floor: int
        def __init__(self, revision: _Optional[int] = ..., last_index: _Optional[int] = ..., floor: _Optional[int] = ...) -> None: ...
    class Options(_message.Message):
        __slots__ = ("history_retention_ms", "quota_bytes", "quota_keys")
        HISTORY_RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
        QUOTA_BYTES_FIELD_NUMBER: _ClassVar[int]
        QUOTA_KEYS_FIELD_NUMBER: _ClassVar[int]
        history_retention_ms: int
        quota_bytes: int
        quota_keys: int
        def __init__(self, history_retention_ms: _Optional[int] = ..., quota_bytes: _Optional[int] = ..., quota_keys: _Optional[int] = ...) -> None: ...
    class KeySpace(_message.Message):
        __slots__ = ("changed", "compacted")
        CHANGED_FIELD_NUMBER: _ClassVar[int]
        COMPACTED_FIELD_NUMBER: _ClassVar[int]
        changed: int
        compacted: int
        def __init__(self, changed: _Optional[int] = ..., compacted: _Optional[int] = ...) -> None: ...
    ROLE_FIELD_NUMBER: _ClassVar[int]
    UPSTREAM_FIELD_NUMBER: _ClassVar[int]
    PROMOTION_FIELD_NUMBER: _ClassVar[int]
    REVISION_OFFSET_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    KEY_SPACE_FIELD_NUMBER: _ClassVar[int]
    IS_HIDDEN_FIELD_NUMBER: _ClassVar[int]
    HAS_LOGICAL_QUOTA_FIELD_NUMBER: _ClassVar[int]
    role: TableMeta.Role
    upstream: TableMeta.Upstream
    promotion: TableMeta.Promotion
    revision_offset: int
    options: TableMeta.Options
    key_space: TableMeta.KeySpace
    is_hidden: bool
    has_logical_quota: bool
    def __init__(self, role: _Optional[_Union[TableMeta.Role, str]] = ..., upstream: _Optional[_Union[TableMeta.Upstream, _Mapping]] = ..., promotion: _Optional[_Union[TableMeta.Promotion, _Mapping]] = ..., revision_offset: _Optional[int] = ..., options: _Optional[_Union[TableMeta.Options, _Mapping]] = ..., key_space: _Optional[_Union[TableMeta.KeySpace, _Mapping]] = ..., is_hidden: _Optional[bool] = ..., has_logical_quota: _Optional[bool] = ...) -> None: ...

class KeyRange(_message.Message):
    __slots__ = ("key", "range_end")
    KEY_FIELD_NUMBER: _ClassVar[int]
    RANGE_END_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    range_end: bytes
    def __init__(self, key: _Optional[bytes] = ..., range_end: _Optional[bytes] = ...) -> None: ...

class CopyGap(_message.Message):
    __slots__ = ("old_until", "old_until_ms", "new_since", "new_since_ms")
    OLD_UNTIL_FIELD_NUMBER: _ClassVar[int]
    OLD_UNTIL_MS_FIELD_NUMBER: _ClassVar[int]
    NEW_SINCE_FIELD_NUMBER: _ClassVar[int]
    NEW_SINCE_MS_FIELD_NUMBER: _ClassVar[int]
    old_until: int
    old_until_ms: int
    new_since: int
    new_since_ms: int
    def __init__(self, old_until: _Optional[int] = ..., old_until_ms: _Optional[int] = ..., new_since: _Optional[int] = ..., new_since_ms: _Optional[int] = ...) -> None: ...

class Command(_message.Message):
    __slots__ = ("table", "type", "kv", "leader_index", "batch", "txn", "range_end", "prev_kvs", "sequence", "count", "source", "pairs_max", "closes_table", "waiter", "restore", "answer_bytes_max", "comparison", "time_ms", "by", "marks", "deleted_keys", "checksum", "meta", "previous_revision", "revision_floor", "positions", "author", "written_ms", "compact_revision", "etcd_txn", "has_leases", "is_replacement", "drops_positions", "change_id", "compares_all_positions", "is_default", "unless_held", "sets_origin", "gap", "staged_state", "inherited_write_ms")
    class CommandType(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        PUT: _ClassVar[Command.CommandType]
        DELETE: _ClassVar[Command.CommandType]
        DUMMY: _ClassVar[Command.CommandType]
        PUT_BATCH: _ClassVar[Command.CommandType]
        DELETE_BATCH: _ClassVar[Command.CommandType]
        TXN: _ClassVar[Command.CommandType]
        SEQUENCE: _ClassVar[Command.CommandType]
        TOUCH: _ClassVar[Command.CommandType]
        TOUCH_BATCH: _ClassVar[Command.CommandType]
        EXPIRE: _ClassVar[Command.CommandType]
        INCREMENT: _ClassVar[Command.CommandType]
        REPLICATED: _ClassVar[Command.CommandType]
        CLOSE_TABLE: _ClassVar[Command.CommandType]
        COMPARE: _ClassVar[Command.CommandType]
        CANCEL_RESTORE: _ClassVar[Command.CommandType]
        FINISH_RESTORE: _ClassVar[Command.CommandType]
        SET_UPSTREAM: _ClassVar[Command.CommandType]
        HOLD: _ClassVar[Command.CommandType]
        RELEASE: _ClassVar[Command.CommandType]
        PROMOTE: _ClassVar[Command.CommandType]
        RAISE_REVISION: _ClassVar[Command.CommandType]
        SET_OPTIONS: _ClassVar[Command.CommandType]
        CREATE_TABLE: _ClassVar[Command.CommandType]
        INCREMENT_WITH_TTL: _ClassVar[Command.CommandType]
        ADD_TTL: _ClassVar[Command.CommandType]
        COMPACT_HISTORY: _ClassVar[Command.CommandType]
        STAGE_KEYS: _ClassVar[Command.CommandType]
        ETCD_TXN: _ClassVar[Command.CommandType]
        GRANT_LEASE: _ClassVar[Command.CommandType]
        REVOKE_LEASE: _ClassVar[Command.CommandType]
        COMPACT_KEY_SPACE: _ClassVar[Command.CommandType]
        HAND_OVER: _ClassVar[Command.CommandType]
        TAKE_OVER: _ClassVar[Command.CommandType]
        REQUIRE_COPY: _ClassVar[Command.CommandType]
        SET_ROLE: _ClassVar[Command.CommandType]
        SET_QUOTA: _ClassVar[Command.CommandType]
    PUT: Command.CommandType
    DELETE: Command.CommandType
    DUMMY: Command.CommandType
    PUT_BATCH: Command.CommandType
    DELETE_BATCH: Command.CommandType
    TXN: Command.CommandType
    SEQUENCE: Command.CommandType
    TOUCH: Command.CommandType
    TOUCH_BATCH: Command.CommandType
    EXPIRE: Command.CommandType
    INCREMENT: Command.CommandType
    REPLICATED: Command.CommandType
    CLOSE_TABLE: Command.CommandType
    COMPARE: Command.CommandType
    CANCEL_RESTORE: Command.CommandType
    FINISH_RESTORE: Command.CommandType
    SET_UPSTREAM: Command.CommandType
    HOLD: Command.CommandType
    RELEASE: Command.CommandType
    PROMOTE: Command.CommandType
    RAISE_REVISION: Command.CommandType
    SET_OPTIONS: Command.CommandType
    CREATE_TABLE: Command.CommandType
    INCREMENT_WITH_TTL: Command.CommandType
    ADD_TTL: Command.CommandType
    COMPACT_HISTORY: Command.CommandType
    STAGE_KEYS: Command.CommandType
    ETCD_TXN: Command.CommandType
    GRANT_LEASE: Command.CommandType
    REVOKE_LEASE: Command.CommandType
    COMPACT_KEY_SPACE: Command.CommandType
    HAND_OVER: Command.CommandType
    TAKE_OVER: Command.CommandType
    REQUIRE_COPY: Command.CommandType
    SET_ROLE: Command.CommandType
    SET_QUOTA: Command.CommandType
    class Source(_message.Message):
        __slots__ = ("topic", "partition", "previous", "next", "skipped", "topic_id", "leader_epoch", "complete_ms", "ttl_ms", "applied", "settings", "decoding", "source_table", "gap_revision", "gap_end", "loss_revision", "needs_refill")
        class Decoding(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
            __slots__ = ()
            UNCHECKED: _ClassVar[Command.Source.Decoding]
            CURRENT: _ClassVar[Command.Source.Decoding]
            OUTDATED: _ClassVar[Command.Source.Decoding]
            KEEP: _ClassVar[Command.Source.Decoding]
        UNCHECKED: Command.Source.Decoding
        CURRENT: Command.Source.Decoding
        OUTDATED: Command.Source.Decoding
        KEEP: Command.Source.Decoding
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        PREVIOUS_FIELD_NUMBER: _ClassVar[int]
        NEXT_FIELD_NUMBER: _ClassVar[int]
        SKIPPED_FIELD_NUMBER: _ClassVar[int]
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        COMPLETE_MS_FIELD_NUMBER: _ClassVar[int]
        TTL_MS_FIELD_NUMBER: _ClassVar[int]
        APPLIED_FIELD_NUMBER: _ClassVar[int]
        SETTINGS_FIELD_NUMBER: _ClassVar[int]
        DECODING_FIELD_NUMBER: _ClassVar[int]
        SOURCE_TABLE_FIELD_NUMBER: _ClassVar[int]
        GAP_REVISION_FIELD_NUMBER: _ClassVar[int]
        GAP_END_FIELD_NUMBER: _ClassVar[int]
        LOSS_REVISION_FIELD_NUMBER: _ClassVar[int]
        NEEDS_REFILL_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        previous: int
        next: int
        skipped: int
        topic_id: bytes
        leader_epoch: int
        complete_ms: int
        ttl_ms: int
        applied: int
        settings: int
        decoding: Command.Source.Decoding
        source_table: int
        gap_revision: int
        gap_end: int
        loss_revision: int
        needs_refill: bool
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., previous: _Optional[int] = ..., next: _Optional[int] = ..., skipped: _Optional[int] = ..., topic_id: _Optional[bytes] = ..., leader_epoch: _Optional[int] = ..., complete_ms: _Optional[int] = ..., ttl_ms: _Optional[int] = ..., applied: _Optional[int] = ..., settings: _Optional[int] = ..., decoding: _Optional[_Union[Command.Source.Decoding, str]] = ..., source_table: _Optional[int] = ..., gap_revision: _Optional[int] = ..., gap_end: _Optional[int] = ..., loss_revision: _Optional[int] = ..., needs_refill: _Optional[bool] = ...) -> None: ...
    class Restore(_message.Message):
        __slots__ = ("id", "previous", "next", "incarnation", "last_write_ms", "purpose", "displaces", "slot", "ignores_conflicts", "changed")
        class Purpose(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
            __slots__ = ()
            UNSTATED: _ClassVar[Command.Restore.Purpose]
            RESTORE: _ClassVar[Command.Restore.Purpose]
            REFILL: _ClassVar[Command.Restore.Purpose]
            FOLLOWER_COPY: _ClassVar[Command.Restore.Purpose]
            UNDELETE: _ClassVar[Command.Restore.Purpose]
            ROLLBACK: _ClassVar[Command.Restore.Purpose]
            SYNC: _ClassVar[Command.Restore.Purpose]
            REPLACEMENT: _ClassVar[Command.Restore.Purpose]
            DRY_RUN: _ClassVar[Command.Restore.Purpose]
        UNSTATED: Command.Restore.Purpose
        RESTORE: Command.Restore.Purpose
        REFILL: Command.Restore.Purpose
        FOLLOWER_COPY: Command.Restore.Purpose
        UNDELETE: Command.Restore.Purpose
        ROLLBACK: Command.Restore.Purpose
        SYNC: Command.Restore.Purpose
        REPLACEMENT: Command.Restore.Purpose
        DRY_RUN: Command.Restore.Purpose
        ID_FIELD_NUMBER: _ClassVar[int]
        PREVIOUS_FIELD_NUMBER: _ClassVar[int]
        NEXT_FIELD_NUMBER: _ClassVar[int]
        INCARNATION_FIELD_NUMBER: _ClassVar[int]
        LAST_WRITE_MS_FIELD_NUMBER: _ClassVar[int]
        PURPOSE_FIELD_NUMBER: _ClassVar[int]
        DISPLACES_FIELD_NUMBER: _ClassVar[int]
        SLOT_FIELD_NUMBER: _ClassVar[int]
        IGNORES_CONFLICTS_FIELD_NUMBER: _ClassVar[int]
        CHANGED_FIELD_NUMBER: _ClassVar[int]
        id: bytes
        previous: int
        next: int
        incarnation: bytes
        last_write_ms: int
        purpose: Command.Restore.Purpose
        displaces: int
        slot: int
        ignores_conflicts: bool
        changed: _containers.RepeatedCompositeFieldContainer[KeyRange]
        def __init__(self, id: _Optional[bytes] = ..., previous: _Optional[int] = ..., next: _Optional[int] = ..., incarnation: _Optional[bytes] = ..., last_write_ms: _Optional[int] = ..., purpose: _Optional[_Union[Command.Restore.Purpose, str]] = ..., displaces: _Optional[int] = ..., slot: _Optional[int] = ..., ignores_conflicts: _Optional[bool] = ..., changed: _Optional[_Iterable[_Union[KeyRange, _Mapping]]] = ...) -> None: ...
    class Comparison(_message.Message):
        __slots__ = ("behind", "size", "index", "node", "digest", "end")
        BEHIND_FIELD_NUMBER: _ClassVar[int]
        SIZE_FIELD_NUMBER: _ClassVar[int]
        INDEX_FIELD_NUMBER: _ClassVar[int]
        NODE_FIELD_NUMBER: _ClassVar[int]
        DIGEST_FIELD_NUMBER: _ClassVar[int]
        END_FIELD_NUMBER: _ClassVar[int]
        behind: bytes
        size: int
        index: int
        node: int
        digest: int
        end: bytes
        def __init__(self, behind: _Optional[bytes] = ..., size: _Optional[int] = ..., index: _Optional[int] = ..., node: _Optional[int] = ..., digest: _Optional[int] = ..., end: _Optional[bytes] = ...) -> None: ...
    TABLE_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    KV_FIELD_NUMBER: _ClassVar[int]
    LEADER_INDEX_FIELD_NUMBER: _ClassVar[int]
    BATCH_FIELD_NUMBER: _ClassVar[int]
    TXN_FIELD_NUMBER: _ClassVar[int]
    RANGE_END_FIELD_NUMBER: _ClassVar[int]
    PREV_KVS_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    PAIRS_MAX_FIELD_NUMBER: _ClassVar[int]
    CLOSES_TABLE_FIELD_NUMBER: _ClassVar[int]
    WAITER_FIELD_NUMBER: _ClassVar[int]
    RESTORE_FIELD_NUMBER: _ClassVar[int]
    ANSWER_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    COMPARISON_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    MARKS_FIELD_NUMBER: _ClassVar[int]
    DELETED_KEYS_FIELD_NUMBER: _ClassVar[int]
    CHECKSUM_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_REVISION_FIELD_NUMBER: _ClassVar[int]
    REVISION_FLOOR_FIELD_NUMBER: _ClassVar[int]
    POSITIONS_FIELD_NUMBER: _ClassVar[int]
    AUTHOR_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_MS_FIELD_NUMBER: _ClassVar[int]
    COMPACT_REVISION_FIELD_NUMBER: _ClassVar[int]
    ETCD_TXN_FIELD_NUMBER: _ClassVar[int]
    HAS_LEASES_FIELD_NUMBER: _ClassVar[int]
    IS_REPLACEMENT_FIELD_NUMBER: _ClassVar[int]
    DROPS_POSITIONS_FIELD_NUMBER: _ClassVar[int]
    CHANGE_ID_FIELD_NUMBER: _ClassVar[int]
    COMPARES_ALL_POSITIONS_FIELD_NUMBER: _ClassVar[int]
    IS_DEFAULT_FIELD_NUMBER: _ClassVar[int]
    UNLESS_HELD_FIELD_NUMBER: _ClassVar[int]
    SETS_ORIGIN_FIELD_NUMBER: _ClassVar[int]
    GAP_FIELD_NUMBER: _ClassVar[int]
    STAGED_STATE_FIELD_NUMBER: _ClassVar[int]
    INHERITED_WRITE_MS_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    type: Command.CommandType
    kv: KeyValue
    leader_index: int
    batch: _containers.RepeatedCompositeFieldContainer[KeyValue]
    txn: Txn
    range_end: bytes
    prev_kvs: bool
    sequence: _containers.RepeatedCompositeFieldContainer[Command]
    count: bool
    source: Command.Source
    pairs_max: int
    closes_table: bool
    waiter: bytes
    restore: Command.Restore
    answer_bytes_max: int
    comparison: Command.Comparison
    time_ms: int
    by: int
    marks: bytes
    deleted_keys: bytes
    checksum: int
    meta: TableMeta
    previous_revision: int
    revision_floor: int
    positions: _containers.RepeatedCompositeFieldContainer[Command.Source]
    author: bytes
    written_ms: int
    compact_revision: int
    etcd_txn: bytes
    has_leases: bool
    is_replacement: bool
    drops_positions: bool
    change_id: int
    compares_all_positions: bool
    is_default: bool
    unless_held: bool
    sets_origin: bool
    gap: CopyGap
    staged_state: bytes
    inherited_write_ms: int
    def __init__(self, table: _Optional[bytes] = ..., type: _Optional[_Union[Command.CommandType, str]] = ..., kv: _Optional[_Union[KeyValue, _Mapping]] = ..., leader_index: _Optional[int] = ..., batch: _Optional[_Iterable[_Union[KeyValue, _Mapping]]] = ..., txn: _Optional[_Union[Txn, _Mapping]] = ..., range_end: _Optional[bytes] = ..., prev_kvs: _Optional[bool] = ..., sequence: _Optional[_Iterable[_Union[Command, _Mapping]]] = ..., count: _Optional[bool] = ..., source: _Optional[_Union[Command.Source, _Mapping]] = ..., pairs_max: _Optional[int] = ..., closes_table: _Optional[bool] = ..., waiter: _Optional[bytes] = ..., restore: _Optional[_Union[Command.Restore, _Mapping]] = ..., answer_bytes_max: _Optional[int] = ..., comparison: _Optional[_Union[Command.Comparison, _Mapping]] = ..., time_ms: _Optional[int] = ..., by: _Optional[int] = ..., marks: _Optional[bytes] = ..., deleted_keys: _Optional[bytes] = ..., checksum: _Optional[int] = ..., meta: _Optional[_Union[TableMeta, _Mapping]] = ..., previous_revision: _Optional[int] = ..., revision_floor: _Optional[int] = ..., positions: _Optional[_Iterable[_Union[Command.Source, _Mapping]]] = ..., author: _Optional[bytes] = ..., written_ms: _Optional[int] = ..., compact_revision: _Optional[int] = ..., etcd_txn: _Optional[bytes] = ..., has_leases: _Optional[bool] = ..., is_replacement: _Optional[bool] = ..., drops_positions: _Optional[bool] = ..., change_id: _Optional[int] = ..., compares_all_positions: _Optional[bool] = ..., is_default: _Optional[bool] = ..., unless_held: _Optional[bool] = ..., sets_origin: _Optional[bool] = ..., gap: _Optional[_Union[CopyGap, _Mapping]] = ..., staged_state: _Optional[bytes] = ..., inherited_write_ms: _Optional[int] = ...) -> None: ...

class CommandResult(_message.Message):
    __slots__ = ("responses", "revision", "more", "number", "rest", "etcd_response")
    RESPONSES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    REST_FIELD_NUMBER: _ClassVar[int]
    ETCD_RESPONSE_FIELD_NUMBER: _ClassVar[int]
    responses: _containers.RepeatedCompositeFieldContainer[ResponseOp]
    revision: int
    more: bool
    number: int
    rest: bytes
    etcd_response: bytes
    def __init__(self, responses: _Optional[_Iterable[_Union[ResponseOp, _Mapping]]] = ..., revision: _Optional[int] = ..., more: _Optional[bool] = ..., number: _Optional[int] = ..., rest: _Optional[bytes] = ..., etcd_response: _Optional[bytes] = ...) -> None: ...

class Txn(_message.Message):
    __slots__ = ("compare", "success", "failure")
    COMPARE_FIELD_NUMBER: _ClassVar[int]
    SUCCESS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    compare: _containers.RepeatedCompositeFieldContainer[Compare]
    success: _containers.RepeatedCompositeFieldContainer[RequestOp]
    failure: _containers.RepeatedCompositeFieldContainer[RequestOp]
    def __init__(self, compare: _Optional[_Iterable[_Union[Compare, _Mapping]]] = ..., success: _Optional[_Iterable[_Union[RequestOp, _Mapping]]] = ..., failure: _Optional[_Iterable[_Union[RequestOp, _Mapping]]] = ...) -> None: ...

class RequestOp(_message.Message):
    __slots__ = ("request_range", "request_put", "request_delete_range")
    class Range(_message.Message):
        __slots__ = ("key", "range_end", "limit", "keys_only", "count_only")
        KEY_FIELD_NUMBER: _ClassVar[int]
        RANGE_END_FIELD_NUMBER: _ClassVar[int]
        LIMIT_FIELD_NUMBER: _ClassVar[int]
        KEYS_ONLY_FIELD_NUMBER: _ClassVar[int]
        COUNT_ONLY_FIELD_NUMBER: _ClassVar[int]
        key: bytes
        range_end: bytes
        limit: int
        keys_only: bool
        count_only: bool
        def __init__(self, key: _Optional[bytes] = ..., range_end: _Optional[bytes] = ..., limit: _Optional[int] = ..., keys_only: _Optional[bool] = ..., count_only: _Optional[bool] = ...) -> None: ...
    class Put(_message.Message):
        __slots__ = ("key", "value", "prev_kv", "ttl_ms", "keep_ttl")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        PREV_KV_FIELD_NUMBER: _ClassVar[int]
        TTL_MS_FIELD_NUMBER: _ClassVar[int]
        KEEP_TTL_FIELD_NUMBER: _ClassVar[int]
        key: bytes
        value: bytes
        prev_kv: bool
        ttl_ms: int
        keep_ttl: bool
        def __init__(self, key: _Optional[bytes] = ..., value: _Optional[bytes] = ..., prev_kv: _Optional[bool] = ..., ttl_ms: _Optional[int] = ..., keep_ttl: _Optional[bool] = ...) -> None: ...
    class DeleteRange(_message.Message):
        __slots__ = ("key", "range_end", "prev_kv", "count")
        KEY_FIELD_NUMBER: _ClassVar[int]
        RANGE_END_FIELD_NUMBER: _ClassVar[int]
        PREV_KV_FIELD_NUMBER: _ClassVar[int]
        COUNT_FIELD_NUMBER: _ClassVar[int]
        key: bytes
        range_end: bytes
        prev_kv: bool
        count: bool
        def __init__(self, key: _Optional[bytes] = ..., range_end: _Optional[bytes] = ..., prev_kv: _Optional[bool] = ..., count: _Optional[bool] = ...) -> None: ...
    REQUEST_RANGE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_PUT_FIELD_NUMBER: _ClassVar[int]
    REQUEST_DELETE_RANGE_FIELD_NUMBER: _ClassVar[int]
    request_range: RequestOp.Range
    request_put: RequestOp.Put
    request_delete_range: RequestOp.DeleteRange
    def __init__(self, request_range: _Optional[_Union[RequestOp.Range, _Mapping]] = ..., request_put: _Optional[_Union[RequestOp.Put, _Mapping]] = ..., request_delete_range: _Optional[_Union[RequestOp.DeleteRange, _Mapping]] = ...) -> None: ...

class ResponseOp(_message.Message):
    __slots__ = ("response_range", "response_put", "response_delete_range")
    class Range(_message.Message):
        __slots__ = ("kvs", "more", "count")
        KVS_FIELD_NUMBER: _ClassVar[int]
        MORE_FIELD_NUMBER: _ClassVar[int]
        COUNT_FIELD_NUMBER: _ClassVar[int]
        kvs: _containers.RepeatedCompositeFieldContainer[KeyValue]
        more: bool
        count: int
        def __init__(self, kvs: _Optional[_Iterable[_Union[KeyValue, _Mapping]]] = ..., more: _Optional[bool] = ..., count: _Optional[int] = ...) -> None: ...
    class Put(_message.Message):
        __slots__ = ("prev_kv",)
        PREV_KV_FIELD_NUMBER: _ClassVar[int]
        prev_kv: KeyValue
        def __init__(self, prev_kv: _Optional[_Union[KeyValue, _Mapping]] = ...) -> None: ...
    class DeleteRange(_message.Message):
        __slots__ = ("deleted", "prev_kvs")
        DELETED_FIELD_NUMBER: _ClassVar[int]
        PREV_KVS_FIELD_NUMBER: _ClassVar[int]
        deleted: int
        prev_kvs: _containers.RepeatedCompositeFieldContainer[KeyValue]
        def __init__(self, deleted: _Optional[int] = ..., prev_kvs: _Optional[_Iterable[_Union[KeyValue, _Mapping]]] = ...) -> None: ...
    RESPONSE_RANGE_FIELD_NUMBER: _ClassVar[int]
    RESPONSE_PUT_FIELD_NUMBER: _ClassVar[int]
    RESPONSE_DELETE_RANGE_FIELD_NUMBER: _ClassVar[int]
    response_range: ResponseOp.Range
    response_put: ResponseOp.Put
    response_delete_range: ResponseOp.DeleteRange
    def __init__(self, response_range: _Optional[_Union[ResponseOp.Range, _Mapping]] = ..., response_put: _Optional[_Union[ResponseOp.Put, _Mapping]] = ..., response_delete_range: _Optional[_Union[ResponseOp.DeleteRange, _Mapping]] = ...) -> None: ...

class Compare(_message.Message):
    __slots__ = ("result", "target", "key", "value", "create_revision", "mod_revision", "range_end")
    class CompareResult(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        EQUAL: _ClassVar[Compare.CompareResult]
        GREATER: _ClassVar[Compare.CompareResult]
        LESS: _ClassVar[Compare.CompareResult]
        NOT_EQUAL: _ClassVar[Compare.CompareResult]
    EQUAL: Compare.CompareResult
    GREATER: Compare.CompareResult
    LESS: Compare.CompareResult
    NOT_EQUAL: Compare.CompareResult
    class CompareTarget(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        VALUE: _ClassVar[Compare.CompareTarget]
        CREATE_REVISION: _ClassVar[Compare.CompareTarget]
        MOD_REVISION: _ClassVar[Compare.CompareTarget]
    VALUE: Compare.CompareTarget
    CREATE_REVISION: Compare.CompareTarget
    MOD_REVISION: Compare.CompareTarget
    RESULT_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    CREATE_REVISION_FIELD_NUMBER: _ClassVar[int]
    MOD_REVISION_FIELD_NUMBER: _ClassVar[int]
    RANGE_END_FIELD_NUMBER: _ClassVar[int]
    result: Compare.CompareResult
    target: Compare.CompareTarget
    key: bytes
    value: bytes
    create_revision: int
    mod_revision: int
    range_end: bytes
    def __init__(self, result: _Optional[_Union[Compare.CompareResult, str]] = ..., target: _Optional[_Union[Compare.CompareTarget, str]] = ..., key: _Optional[bytes] = ..., value: _Optional[bytes] = ..., create_revision: _Optional[int] = ..., mod_revision: _Optional[int] = ..., range_end: _Optional[bytes] = ...) -> None: ...
