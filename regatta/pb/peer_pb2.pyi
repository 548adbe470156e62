from regatta.pb import members_pb2 as _members_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Refusal(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NOT_TALKED_TO: _ClassVar[Refusal]
    NO_MEMBER: _ClassVar[Refusal]
    HAS_FORGOTTEN: _ClassVar[Refusal]
NOT_TALKED_TO: Refusal
NO_MEMBER: Refusal
HAS_FORGOTTEN: Refusal

class Handshake(_message.Message):
    __slots__ = ("version", "cluster_id", "node_id", "to_node_id", "directory_id", "boot_id", "epoch", "refusal", "asks", "features", "address", "client_url", "name", "release", "etcd_url", "etcd_table", "is_removed", "refusal_kind", "asks_permission", "run", "earlier_runs", "has_begun", "members_as_of", "members", "request")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    BOOT_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    REFUSAL_FIELD_NUMBER: _ClassVar[int]
    ASKS_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_URL_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    ETCD_URL_FIELD_NUMBER: _ClassVar[int]
    ETCD_TABLE_FIELD_NUMBER: _ClassVar[int]
    IS_REMOVED_FIELD_NUMBER: _ClassVar[int]
    REFUSAL_KIND_FIELD_NUMBER: _ClassVar[int]
    ASKS_PERMISSION_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    EARLIER_RUNS_FIELD_NUMBER: _ClassVar[int]
    HAS_BEGUN_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_AS_OF_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    version: int
    cluster_id: int
    node_id: int
    to_node_id: int
    directory_id: bytes
    boot_id: bytes
    epoch: int
    refusal: str
    asks: bool
    features: int
    address: str
    client_url: str
    name: str
    release: str
    etcd_url: str
    etcd_table: bytes
    is_removed: bool
    refusal_kind: Refusal
    asks_permission: bool
    run: int
    earlier_runs: bytes
    has_begun: bool
    members_as_of: int
    members: _members_pb2.Members
    request: ReplicaSetRequest
    def __init__(self, version: _Optional[int] = ..., cluster_id: _Optional[int] = ..., node_id: _Optional[int] = ..., to_node_id: _Optional[int] = ..., directory_id: _Optional[bytes] = ..., boot_id: _Optional[bytes] = ..., epoch: _Optional[int] = ..., refusal: _Optional[str] = ..., asks: _Optional[bool] = ..., features: _Optional[int] = ..., address: _Optional[str] = ..., client_url: _Optional[str] = ..., name: _Optional[str] = ..., release: _Optional[str] = ..., etcd_url: _Optional[str] = ..., etcd_table: _Optional[bytes] = ..., is_removed: _Optional[bool] = ..., refusal_kind: _Optional[_Union[Refusal, str]] = ..., asks_permission: _Optional[bool] = ..., run: _Optional[int] = ..., earlier_runs: _Optional[bytes] = ..., has_begun: _Optional[bool] = ..., members_as_of: _Optional[int] = ..., members: _Optional[_Union[_members_pb2.Members, _Mapping]] = ..., request: _Optional[_Union[ReplicaSetRequest, _Mapping]] = ...) -> None: ...

class ReplicaSetRequest(_message.Message):
    __slots__ = ("kind", "cluster_name", "process_id", "node_id", "address", "replicas", "blocks_joins")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        STATUS: _ClassVar[ReplicaSetRequest.Kind]
        INIT: _ClassVar[ReplicaSetRequest.Kind]
        JOIN: _ClassVar[ReplicaSetRequest.Kind]
        SCALE: _ClassVar[ReplicaSetRequest.Kind]
    STATUS: ReplicaSetRequest.Kind
    INIT: ReplicaSetRequest.Kind
    JOIN: ReplicaSetRequest.Kind
    SCALE: ReplicaSetRequest.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_NAME_FIELD_NUMBER: _ClassVar[int]
    PROCESS_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    BLOCKS_JOINS_FIELD_NUMBER: _ClassVar[int]
    kind: ReplicaSetRequest.Kind
    cluster_name: str
    process_id: bytes
    node_id: int
    address: str
    replicas: int
    blocks_joins: bool
    def __init__(self, kind: _Optional[_Union[ReplicaSetRequest.Kind, str]] = ..., cluster_name: _Optional[str] = ..., process_id: _Optional[bytes] = ..., node_id: _Optional[int] = ..., address: _Optional[str] = ..., replicas: _Optional[int] = ..., blocks_joins: _Optional[bool] = ...) -> None: ...

class ReplicaSetResponse(_message.Message):
    __slots__ = ("state", "problem", "process_id", "members_as_of", "members", "replicas")
    class State(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        UNKNOWN: _ClassVar[ReplicaSetResponse.State]
        EMPTY: _ClassVar[ReplicaSetResponse.State]
        WAITING: _ClassVar[ReplicaSetResponse.State]
        RUNNING: _ClassVar[ReplicaSetResponse.State]
    UNKNOWN: ReplicaSetResponse.State
    EMPTY: ReplicaSetResponse.State
    WAITING: ReplicaSetResponse.State
    RUNNING: ReplicaSetResponse.State
    STATE_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    PROCESS_ID_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_AS_OF_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    state: ReplicaSetResponse.State
    problem: str
    process_id: bytes
    members_as_of: int
    members: _members_pb2.Members
    replicas: int
    def __init__(self, state: _Optional[_Union[ReplicaSetResponse.State, str]] = ..., problem: _Optional[str] = ..., process_id: _Optional[bytes] = ..., members_as_of: _Optional[int] = ..., members: _Optional[_Union[_members_pb2.Members, _Mapping]] = ..., replicas: _Optional[int] = ...) -> None: ...

class Condition(_message.Message):
    __slots__ = ("trouble", "unheard", "behind", "serves", "releases", "time_ms", "made_up_ms")
    TROUBLE_FIELD_NUMBER: _ClassVar[int]
    UNHEARD_FIELD_NUMBER: _ClassVar[int]
    BEHIND_FIELD_NUMBER: _ClassVar[int]
    SERVES_FIELD_NUMBER: _ClassVar[int]
    RELEASES_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    MADE_UP_MS_FIELD_NUMBER: _ClassVar[int]
    trouble: str
    unheard: _containers.RepeatedScalarFieldContainer[int]
    behind: _containers.RepeatedScalarFieldContainer[int]
    serves: bool
    releases: _containers.RepeatedScalarFieldContainer[int]
    time_ms: int
    made_up_ms: int
    def __init__(self, trouble: _Optional[str] = ..., unheard: _Optional[_Iterable[int]] = ..., behind: _Optional[_Iterable[int]] = ..., serves: _Optional[bool] = ..., releases: _Optional[_Iterable[int]] = ..., time_ms: _Optional[int] = ..., made_up_ms: _Optional[int] = ...) -> None: ...

class ChunkRequest(_message.Message):
    __slots__ = ("group", "table", "index", "last_key", "incarnation", "for_backup", "reads_table_meta", "for_reports", "reads_staged_table", "for_staged_table", "for_node_state", "node", "repair")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    LAST_KEY_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    FOR_BACKUP_FIELD_NUMBER: _ClassVar[int]
    READS_TABLE_META_FIELD_NUMBER: _ClassVar[int]
    FOR_REPORTS_FIELD_NUMBER: _ClassVar[int]
    READS_STAGED_TABLE_FIELD_NUMBER: _ClassVar[int]
    FOR_STAGED_TABLE_FIELD_NUMBER: _ClassVar[int]
    FOR_NODE_STATE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    REPAIR_FIELD_NUMBER: _ClassVar[int]
    group: int
    table: bytes
    index: int
    last_key: bytes
    incarnation: bytes
    for_backup: bool
    reads_table_meta: bool
    for_reports: bool
    reads_staged_table: bool
    for_staged_table: bool
    for_node_state: bool
    node: int
    repair: RepairQuery
    def __init__(self, group: _Optional[int] = ..., table: _Optional[bytes] = ..., index: _Optional[int] = ..., last_key: _Optional[bytes] = ..., incarnation: _Optional[bytes] = ..., for_backup: _Optional[bool] = ..., reads_table_meta: _Optional[bool] = ..., for_reports: _Optional[bool] = ..., reads_staged_table: _Optional[bool] = ..., for_staged_table: _Optional[bool] = ..., for_node_state: _Optional[bool] = ..., node: _Optional[int] = ..., repair: _Optional[_Union[RepairQuery, _Mapping]] = ...) -> None: ...

class RepairQuery(_message.Message):
    __slots__ = ("table", "id", "client")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    table: bytes
    id: bytes
    client: str
    def __init__(self, table: _Optional[bytes] = ..., id: _Optional[bytes] = ..., client: _Optional[str] = ...) -> None: ...

class RepairState(_message.Message):
    __slots__ = ("id", "result", "failure")
    class Result(_message.Message):
        __slots__ = ("is_replaced", "equal_to")
        IS_REPLACED_FIELD_NUMBER: _ClassVar[int]
        EQUAL_TO_FIELD_NUMBER: _ClassVar[int]
        is_replaced: bool
        equal_to: _containers.RepeatedScalarFieldContainer[int]
        def __init__(self, is_replaced: _Optional[bool] = ..., equal_to: _Optional[_Iterable[int]] = ...) -> None: ...
    class Failure(_message.Message):
        __slots__ = ("code", "text", "reason", "outcome", "metadata")
        class MetadataEntry(_message.Message):
            __slots__ = ("key", "value")
            KEY_FIELD_NUMBER: _ClassVar[int]
            VALUE_FIELD_NUMBER: _ClassVar[int]
            key: str
            value: str
            def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
        CODE_FIELD_NUMBER: _ClassVar[int]
        TEXT_FIELD_NUMBER: _ClassVar[int]
        REASON_FIELD_NUMBER: _ClassVar[int]
        OUTCOME_FIELD_NUMBER: _ClassVar[int]
        METADATA_FIELD_NUMBER: _ClassVar[int]
        code: int
        text: str
        reason: str
        outcome: str
        metadata: _containers.ScalarMap[str, str]
        def __init__(self, code: _Optional[int] = ..., text: _Optional[str] = ..., reason: _Optional[str] = ..., outcome: _Optional[str] = ..., metadata: _Optional[_Mapping[str, str]] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    id: bytes
    result: RepairState.Result
    failure: RepairState.Failure
    def __init__(self, id: _Optional[bytes] = ..., result: _Optional[_Union[RepairState.Result, _Mapping]] = ..., failure: _Optional[_Union[RepairState.Failure, _Mapping]] = ...) -> None: ...

class ChunkResponse(_message.Message):
    __slots__ = ("problem", "is_too_old", "chunk", "is_last", "index", "term", "membership", "sources", "reports", "is_restoring", "node_state", "repair")
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    IS_TOO_OLD_FIELD_NUMBER: _ClassVar[int]
    CHUNK_FIELD_NUMBER: _ClassVar[int]
    IS_LAST_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    MEMBERSHIP_FIELD_NUMBER: _ClassVar[int]
    SOURCES_FIELD_NUMBER: _ClassVar[int]
    REPORTS_FIELD_NUMBER: _ClassVar[int]
    IS_RESTORING_FIELD_NUMBER: _ClassVar[int]
    NODE_STATE_FIELD_NUMBER: _ClassVar[int]
    REPAIR_FIELD_NUMBER: _ClassVar[int]
    problem: str
    is_too_old: bool
    chunk: bytes
    is_last: bool
    index: int
    term: int
    membership: bytes
    sources: bytes
    reports: bytes
    is_restoring: bool
    node_state: NodeState
    repair: RepairState
    def __init__(self, problem: _Optional[str] = ..., is_too_old: _Optional[bool] = ..., chunk: _Optional[bytes] = ..., is_last: _Optional[bool] = ..., index: _Optional[int] = ..., term: _Optional[int] = ..., membership: _Optional[bytes] = ..., sources: _Optional[bytes] = ..., reports: _Optional[bytes] = ..., is_restoring: _Optional[bool] = ..., node_state: _Optional[_Union[NodeState, _Mapping]] = ..., repair: _Optional[_Union[RepairState, _Mapping]] = ...) -> None: ...

class NodeState(_message.Message):
    __slots__ = ("heard_revisions", "topic_tables", "spare_bytes")
    class HeardRevisionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: int
        value: int
        def __init__(self, key: _Optional[int] = ..., value: _Optional[int] = ...) -> None: ...
    HEARD_REVISIONS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_TABLES_FIELD_NUMBER: _ClassVar[int]
    SPARE_BYTES_FIELD_NUMBER: _ClassVar[int]
    heard_revisions: _containers.ScalarMap[int, int]
    topic_tables: _containers.RepeatedScalarFieldContainer[bytes]
    spare_bytes: int
    def __init__(self, heard_revisions: _Optional[_Mapping[int, int]] = ..., topic_tables: _Optional[_Iterable[bytes]] = ..., spare_bytes: _Optional[int] = ...) -> None: ...
