from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Feature(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NO_FEATURE: _ClassVar[Feature]
    MEMBERS: _ClassVar[Feature]
    ANSWER_BOUNDS: _ClassVar[Feature]
    TOPIC_ENDS: _ClassVar[Feature]
    DEADLINES: _ClassVar[Feature]
    FOLLOWING: _ClassVar[Feature]
    TABLE_META: _ClassVar[Feature]
    ADDED_TTLS: _ClassVar[Feature]
    REVISION_FLOORS: _ClassVar[Feature]
    HISTORY: _ClassVar[Feature]
    KEY_SPACES: _ClassVar[Feature]
    SWITCHOVERS: _ClassVar[Feature]
    DECODED_TOPICS: _ClassVar[Feature]
    QUOTAS: _ClassVar[Feature]
    REPLACEMENTS: _ClassVar[Feature]
    LAST_BACKUP: _ClassVar[Feature]
    COPIED_WRITES: _ClassVar[Feature]
    ROLE_STATES: _ClassVar[Feature]
    STAGING_PURPOSES: _ClassVar[Feature]
    EMPTY_PARTITIONS: _ClassVar[Feature]
    REPLACED_PROMOTIONS: _ClassVar[Feature]
    ORIGIN_CONDITIONS: _ClassVar[Feature]
    DEFAULT_OPTIONS: _ClassVar[Feature]
    HOLD_CONDITIONS: _ClassVar[Feature]
    REWIND_ORIGINS: _ClassVar[Feature]
    SHORT_REVISIONS: _ClassVar[Feature]
    CHECKED_TOPICS: _ClassVar[Feature]
    PENDING_REFILLS: _ClassVar[Feature]
NO_FEATURE: Feature
MEMBERS: Feature
ANSWER_BOUNDS: Feature
TOPIC_ENDS: Feature
DEADLINES: Feature
FOLLOWING: Feature
TABLE_META: Feature
ADDED_TTLS: Feature
REVISION_FLOORS: Feature
HISTORY: Feature
KEY_SPACES: Feature
SWITCHOVERS: Feature
DECODED_TOPICS: Feature
QUOTAS: Feature
REPLACEMENTS: Feature
LAST_BACKUP: Feature
COPIED_WRITES: Feature
ROLE_STATES: Feature
STAGING_PURPOSES: Feature
EMPTY_PARTITIONS: Feature
REPLACED_PROMOTIONS: Feature
ORIGIN_CONDITIONS: Feature
DEFAULT_OPTIONS: Feature
HOLD_CONDITIONS: Feature
REWIND_ORIGINS: Feature
SHORT_REVISIONS: Feature
CHECKED_TOPICS: Feature
PENDING_REFILLS: Feature

class Member(_message.Message):
    __slots__ = ("id", "role", "address", "client_url", "name", "directory_id", "features", "version", "replaces", "is_drained", "etcd_url", "etcd_table")
    class Role(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        VOTER: _ClassVar[Member.Role]
        LEARNER: _ClassVar[Member.Role]
        LEAVING: _ClassVar[Member.Role]
    VOTER: Member.Role
    LEARNER: Member.Role
    LEAVING: Member.Role
    ID_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_URL_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    REPLACES_FIELD_NUMBER: _ClassVar[int]
    IS_DRAINED_FIELD_NUMBER: _ClassVar[int]
    ETCD_URL_FIELD_NUMBER: _ClassVar[int]
    ETCD_TABLE_FIELD_NUMBER: _ClassVar[int]
    id: int
    role: Member.Role
    address: str
    client_url: str
    name: str
    directory_id: bytes
    features: int
    version: str
    replaces: int
    is_drained: bool
    etcd_url: str
    etcd_table: bytes
    def __init__(self, id: _Optional[int] = ..., role: _Optional[_Union[Member.Role, str]] = ..., address: _Optional[str] = ..., client_url: _Optional[str] = ..., name: _Optional[str] = ..., directory_id: _Optional[bytes] = ..., features: _Optional[int] = ..., version: _Optional[str] = ..., replaces: _Optional[int] = ..., is_drained: _Optional[bool] = ..., etcd_url: _Optional[str] = ..., etcd_table: _Optional[bytes] = ...) -> None: ...

class Members(_message.Message):
    __slots__ = ("members", "removed", "features", "lost_revisions")
    class LostRevisions(_message.Message):
        __slots__ = ("origin", "generation", "start", "end", "earlier_end")
        ORIGIN_FIELD_NUMBER: _ClassVar[int]
        GENERATION_FIELD_NUMBER: _ClassVar[int]
        START_FIELD_NUMBER: _ClassVar[int]
        END_FIELD_NUMBER: _ClassVar[int]
        EARLIER_END_FIELD_NUMBER: _ClassVar[int]
        origin: bytes
        generation: int
        start: int
        end: int
        earlier_end: int
        def __init__(self, origin: _Optional[bytes] = ..., generation: _Optional[int] = ..., start: _Optional[int] = ..., end: _Optional[int] = ..., earlier_end: _Optional[int] = ...) -> None: ...
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    LOST_REVISIONS_FIELD_NUMBER: _ClassVar[int]
    members: _containers.RepeatedCompositeFieldContainer[Member]
    removed: _containers.RepeatedScalarFieldContainer[int]
    features: int
    lost_revisions: Members.LostRevisions
    def __init__(self, members: _Optional[_Iterable[_Union[Member, _Mapping]]] = ..., removed: _Optional[_Iterable[int]] = ..., features: _Optional[int] = ..., lost_revisions: _Optional[_Union[Members.LostRevisions, _Mapping]] = ...) -> None: ...

class ClusterRole(_message.Message):
    __slots__ = ("kind", "cluster", "identity", "origin", "successor", "addresses", "local_tables", "is_settled", "state", "cause", "generation", "former_addresses", "lost_deletions", "awaits_table_list", "lost_start", "lost_end")
    class State(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        STATE_UNSPECIFIED: _ClassVar[ClusterRole.State]
        STATE_LEADER: _ClassVar[ClusterRole.State]
        STATE_HANDING_OVER: _ClassVar[ClusterRole.State]
        STATE_FOLLOWER: _ClassVar[ClusterRole.State]
        STATE_TAKING_OVER: _ClassVar[ClusterRole.State]
        STATE_REPLACED: _ClassVar[ClusterRole.State]
    STATE_UNSPECIFIED: ClusterRole.State
    STATE_LEADER: ClusterRole.State
    STATE_HANDING_OVER: ClusterRole.State
    STATE_FOLLOWER: ClusterRole.State
    STATE_TAKING_OVER: ClusterRole.State
    STATE_REPLACED: ClusterRole.State
    class Cause(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        FLAGS: _ClassVar[ClusterRole.Cause]
        SWITCHOVER: _ClassVar[ClusterRole.Cause]
        PROMOTION: _ClassVar[ClusterRole.Cause]
        ADOPTION: _ClassVar[ClusterRole.Cause]
    FLAGS: ClusterRole.Cause
    SWITCHOVER: ClusterRole.Cause
    PROMOTION: ClusterRole.Cause
    ADOPTION: ClusterRole.Cause
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        LEADER: _ClassVar[ClusterRole.Kind]
        FOLLOWER: _ClassVar[ClusterRole.Kind]
        REPLACED: _ClassVar[ClusterRole.Kind]
    LEADER: ClusterRole.Kind
    FOLLOWER: ClusterRole.Kind
    REPLACED: ClusterRole.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    IDENTITY_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    SUCCESSOR_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    LOCAL_TABLES_FIELD_NUMBER: _ClassVar[int]
    IS_SETTLED_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    FORMER_ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    LOST_DELETIONS_FIELD_NUMBER: _ClassVar[int]
    AWAITS_TABLE_LIST_FIELD_NUMBER: _ClassVar[int]
    LOST_START_FIELD_NUMBER: _ClassVar[int]
    LOST_END_FIELD_NUMBER: _ClassVar[int]
    kind: ClusterRole.Kind
    cluster: bytes
    identity: bytes
    origin: bytes
    successor: bytes
    addresses: _containers.RepeatedScalarFieldContainer[str]
    local_tables: _containers.RepeatedScalarFieldContainer[bytes]
    is_settled: bool
    state: ClusterRole.State
    cause: ClusterRole.Cause
    generation: int
    former_addresses: _containers.RepeatedScalarFieldContainer[str]
    lost_deletions: _containers.RepeatedScalarFieldContainer[bytes]
    awaits_table_list: bool
    lost_start: int
    lost_end: int
    def __init__(self, kind: _Optional[_Union[ClusterRole.Kind, str]] = ..., cluster: _Optional[bytes] = ..., identity: _Optional[bytes] = ..., origin: _Optional[bytes] = ..., successor: _Optional[bytes] = ..., addresses: _Optional[_Iterable[str]] = ..., local_tables: _Optional[_Iterable[bytes]] = ..., is_settled: _Optional[bool] = ..., state: _Optional[_Union[ClusterRole.State, str]] = ..., cause: _Optional[_Union[ClusterRole.Cause, str]] = ..., generation: _Optional[int] = ..., former_addresses: _Optional[_Iterable[str]] = ..., lost_deletions: _Optional[_Iterable[bytes]] = ..., awaits_table_list: _Optional[bool] = ..., lost_start: _Optional[int] = ..., lost_end: _Optional[int] = ...) -> None: ...
