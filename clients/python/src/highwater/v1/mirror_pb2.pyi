from highwater.v1 import admin_pb2 as _admin_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class MirrorAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MIRROR_ACTION_UNSPECIFIED: _ClassVar[MirrorAction]
    MIRROR_ACTION_PAUSE: _ClassVar[MirrorAction]
    MIRROR_ACTION_RESUME: _ClassVar[MirrorAction]
    MIRROR_ACTION_PROMOTE: _ClassVar[MirrorAction]
    MIRROR_ACTION_FAIL_OVER: _ClassVar[MirrorAction]
    MIRROR_ACTION_CANCEL: _ClassVar[MirrorAction]
MIRROR_ACTION_UNSPECIFIED: MirrorAction
MIRROR_ACTION_PAUSE: MirrorAction
MIRROR_ACTION_RESUME: MirrorAction
MIRROR_ACTION_PROMOTE: MirrorAction
MIRROR_ACTION_FAIL_OVER: MirrorAction
MIRROR_ACTION_CANCEL: MirrorAction

class MirrorSettings(_message.Message):
    __slots__ = ("addresses", "login", "topics", "groups", "rate", "skip_acls")
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    LOGIN_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    RATE_FIELD_NUMBER: _ClassVar[int]
    SKIP_ACLS_FIELD_NUMBER: _ClassVar[int]
    addresses: _containers.RepeatedScalarFieldContainer[str]
    login: MirrorLogin
    topics: MirrorPatterns
    groups: MirrorPatterns
    rate: int
    skip_acls: bool
    def __init__(self, addresses: _Optional[_Iterable[str]] = ..., login: _Optional[_Union[MirrorLogin, _Mapping]] = ..., topics: _Optional[_Union[MirrorPatterns, _Mapping]] = ..., groups: _Optional[_Union[MirrorPatterns, _Mapping]] = ..., rate: _Optional[int] = ..., skip_acls: bool = ...) -> None: ...

class MirrorPatterns(_message.Message):
    __slots__ = ("included", "excluded")
    INCLUDED_FIELD_NUMBER: _ClassVar[int]
    EXCLUDED_FIELD_NUMBER: _ClassVar[int]
    included: _containers.RepeatedScalarFieldContainer[str]
    excluded: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, included: _Optional[_Iterable[str]] = ..., excluded: _Optional[_Iterable[str]] = ...) -> None: ...

class MirrorLogin(_message.Message):
    __slots__ = ("tls", "ca_certificates", "certificate", "key", "skip_host_name_check", "mechanism", "user", "password")
    TLS_FIELD_NUMBER: _ClassVar[int]
    CA_CERTIFICATES_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    SKIP_HOST_NAME_CHECK_FIELD_NUMBER: _ClassVar[int]
    MECHANISM_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    PASSWORD_FIELD_NUMBER: _ClassVar[int]
    tls: bool
    ca_certificates: str
    certificate: str
    key: str
    skip_host_name_check: bool
    mechanism: str
    user: str
    password: str
    def __init__(self, tls: bool = ..., ca_certificates: _Optional[str] = ..., certificate: _Optional[str] = ..., key: _Optional[str] = ..., skip_host_name_check: bool = ..., mechanism: _Optional[str] = ..., user: _Optional[str] = ..., password: _Optional[str] = ...) -> None: ...

class CreateMirrorRequest(_message.Message):
    __slots__ = ("name", "settings", "standby", "validate_only")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    name: str
    settings: MirrorSettings
    standby: bool
    validate_only: bool
    def __init__(self, name: _Optional[str] = ..., settings: _Optional[_Union[MirrorSettings, _Mapping]] = ..., standby: bool = ..., validate_only: bool = ...) -> None: ...

class UpdateMirrorRequest(_message.Message):
    __slots__ = ("name", "settings", "validate_only")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    name: str
    settings: MirrorSettings
    validate_only: bool
    def __init__(self, name: _Optional[str] = ..., settings: _Optional[_Union[MirrorSettings, _Mapping]] = ..., validate_only: bool = ...) -> None: ...

class MirrorPlan(_message.Message):
    __slots__ = ("topics", "groups", "acls", "omissions", "share_groups")
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    ACLS_FIELD_NUMBER: _ClassVar[int]
    OMISSIONS_FIELD_NUMBER: _ClassVar[int]
    SHARE_GROUPS_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedCompositeFieldContainer[PlannedTopic]
    groups: _containers.RepeatedScalarFieldContainer[str]
    acls: int
    omissions: _containers.RepeatedCompositeFieldContainer[MirrorOmission]
    share_groups: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, topics: _Optional[_Iterable[_Union[PlannedTopic, _Mapping]]] = ..., groups: _Optional[_Iterable[str]] = ..., acls: _Optional[int] = ..., omissions: _Optional[_Iterable[_Union[MirrorOmission, _Mapping]]] = ..., share_groups: _Optional[_Iterable[str]] = ...) -> None: ...

class PlannedTopic(_message.Message):
    __slots__ = ("name", "partitions", "records", "bytes")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    name: str
    partitions: int
    records: int
    bytes: int
    def __init__(self, name: _Optional[str] = ..., partitions: _Optional[int] = ..., records: _Optional[int] = ..., bytes: _Optional[int] = ...) -> None: ...

class MirrorOmission(_message.Message):
    __slots__ = ("kind", "name", "reason")
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    kind: str
    name: str
    reason: str
    def __init__(self, kind: _Optional[str] = ..., name: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class DeleteMirrorRequest(_message.Message):
    __slots__ = ("name", "delete_topics")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DELETE_TOPICS_FIELD_NUMBER: _ClassVar[int]
    name: str
    delete_topics: bool
    def __init__(self, name: _Optional[str] = ..., delete_topics: bool = ...) -> None: ...

class DeleteMirrorResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SteerMirrorRequest(_message.Message):
    __slots__ = ("name", "action", "topics", "accept_loss", "validate_only")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_LOSS_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    name: str
    action: MirrorAction
    topics: _containers.RepeatedScalarFieldContainer[str]
    accept_loss: bool
    validate_only: bool
    def __init__(self, name: _Optional[str] = ..., action: _Optional[_Union[MirrorAction, str]] = ..., topics: _Optional[_Iterable[str]] = ..., accept_loss: bool = ..., validate_only: bool = ...) -> None: ...

class SteerMirrorResponse(_message.Message):
    __slots__ = ("topics", "waits_for")
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedScalarFieldContainer[str]
    waits_for: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, topics: _Optional[_Iterable[str]] = ..., waits_for: _Optional[_Iterable[str]] = ...) -> None: ...

class ListMirrorsRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class ListMirrorsResponse(_message.Message):
    __slots__ = ("mirrors",)
    MIRRORS_FIELD_NUMBER: _ClassVar[int]
    mirrors: _containers.RepeatedCompositeFieldContainer[Mirror]
    def __init__(self, mirrors: _Optional[_Iterable[_Union[Mirror, _Mapping]]] = ...) -> None: ...

class Mirror(_message.Message):
    __slots__ = ("name", "addresses", "state", "standby", "rate", "lag_records", "lag_ms", "topics", "groups", "groups_age_ms", "omissions", "problems", "waits_for")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    RATE_FIELD_NUMBER: _ClassVar[int]
    LAG_RECORDS_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    GROUPS_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    OMISSIONS_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    name: str
    addresses: _containers.RepeatedScalarFieldContainer[str]
    state: str
    standby: bool
    rate: int
    lag_records: int
    lag_ms: int
    topics: _containers.RepeatedCompositeFieldContainer[MirroredTopic]
    groups: _containers.RepeatedCompositeFieldContainer[MirroredGroup]
    groups_age_ms: int
    omissions: _containers.RepeatedCompositeFieldContainer[MirrorOmission]
    problems: _containers.RepeatedCompositeFieldContainer[_admin_pb2.Problem]
    waits_for: str
    def __init__(self, name: _Optional[str] = ..., addresses: _Optional[_Iterable[str]] = ..., state: _Optional[str] = ..., standby: bool = ..., rate: _Optional[int] = ..., lag_records: _Optional[int] = ..., lag_ms: _Optional[int] = ..., topics: _Optional[_Iterable[_Union[MirroredTopic, _Mapping]]] = ..., groups: _Optional[_Iterable[_Union[MirroredGroup, _Mapping]]] = ..., groups_age_ms: _Optional[int] = ..., omissions: _Optional[_Iterable[_Union[MirrorOmission, _Mapping]]] = ..., problems: _Optional[_Iterable[_Union[_admin_pb2.Problem, _Mapping]]] = ..., waits_for: _Optional[str] = ...) -> None: ...

class MirroredTopic(_message.Message):
    __slots__ = ("name", "state", "lag_records", "lag_ms", "partitions")
    NAME_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    LAG_RECORDS_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    name: str
    state: str
    lag_records: int
    lag_ms: int
    partitions: _containers.RepeatedCompositeFieldContainer[MirroredPartition]
    def __init__(self, name: _Optional[str] = ..., state: _Optional[str] = ..., lag_records: _Optional[int] = ..., lag_ms: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[MirroredPartition, _Mapping]]] = ...) -> None: ...

class MirroredPartition(_message.Message):
    __slots__ = ("partition", "copied", "source_end", "lag_ms", "opens_at", "term", "skips", "lacks_saved_messages")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    COPIED_FIELD_NUMBER: _ClassVar[int]
    SOURCE_END_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    OPENS_AT_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    SKIPS_FIELD_NUMBER: _ClassVar[int]
    LACKS_SAVED_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    partition: int
    copied: int
    source_end: int
    lag_ms: int
    opens_at: int
    term: int
    skips: int
    lacks_saved_messages: bool
    def __init__(self, partition: _Optional[int] = ..., copied: _Optional[int] = ..., source_end: _Optional[int] = ..., lag_ms: _Optional[int] = ..., opens_at: _Optional[int] = ..., term: _Optional[int] = ..., skips: _Optional[int] = ..., lacks_saved_messages: bool = ...) -> None: ...

class MirroredGroup(_message.Message):
    __slots__ = ("name", "state", "age_ms")
    NAME_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    AGE_MS_FIELD_NUMBER: _ClassVar[int]
    name: str
    state: str
    age_ms: int
    def __init__(self, name: _Optional[str] = ..., state: _Optional[str] = ..., age_ms: _Optional[int] = ...) -> None: ...

class ReadMirrorComparisonRequest(_message.Message):
    __slots__ = ("name", "topic", "partition", "until", "positions_in", "queues")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    POSITIONS_IN_FIELD_NUMBER: _ClassVar[int]
    QUEUES_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    partition: int
    until: int
    positions_in: _containers.RepeatedScalarFieldContainer[str]
    queues: bool
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., partition: _Optional[int] = ..., until: _Optional[int] = ..., positions_in: _Optional[_Iterable[str]] = ..., queues: bool = ..., **kwargs) -> None: ...

class MirrorComparison(_message.Message):
    __slots__ = ("next", "until", "equal_records", "removed_records", "difference", "equal_states", "different_states", "skipped_states")
    NEXT_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    EQUAL_RECORDS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_RECORDS_FIELD_NUMBER: _ClassVar[int]
    DIFFERENCE_FIELD_NUMBER: _ClassVar[int]
    EQUAL_STATES_FIELD_NUMBER: _ClassVar[int]
    DIFFERENT_STATES_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_STATES_FIELD_NUMBER: _ClassVar[int]
    next: int
    until: int
    equal_records: int
    removed_records: int
    difference: str
    equal_states: int
    different_states: _containers.RepeatedScalarFieldContainer[str]
    skipped_states: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, next: _Optional[int] = ..., until: _Optional[int] = ..., equal_records: _Optional[int] = ..., removed_records: _Optional[int] = ..., difference: _Optional[str] = ..., equal_states: _Optional[int] = ..., different_states: _Optional[_Iterable[str]] = ..., skipped_states: _Optional[_Iterable[str]] = ...) -> None: ...
