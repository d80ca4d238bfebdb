from highwater.v1 import queue_pb2 as _queue_pb2
from highwater.v1 import read_pb2 as _read_pb2
from highwater.v1 import routing_pb2 as _routing_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class QueueRole(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    QUEUE_ROLE_UNSPECIFIED: _ClassVar[QueueRole]
    QUEUE_ROLE_DEAD_LETTERS: _ClassVar[QueueRole]
    QUEUE_ROLE_RETRY: _ClassVar[QueueRole]
QUEUE_ROLE_UNSPECIFIED: QueueRole
QUEUE_ROLE_DEAD_LETTERS: QueueRole
QUEUE_ROLE_RETRY: QueueRole

class LookupQueueRequest(_message.Message):
    __slots__ = ("name", "vhost")
    NAME_FIELD_NUMBER: _ClassVar[int]
    VHOST_FIELD_NUMBER: _ClassVar[int]
    name: str
    vhost: str
    def __init__(self, name: _Optional[str] = ..., vhost: _Optional[str] = ...) -> None: ...

class DescribeQueueSetupRequest(_message.Message):
    __slots__ = ("topic", "group")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ...) -> None: ...

class QueueSetup(_message.Message):
    __slots__ = ("queue", "consumers", "bindings", "declaration", "dead_letter_target", "dead_letter_queues", "keeps_history", "history_ms", "role", "silent_nodes")
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    BINDINGS_FIELD_NUMBER: _ClassVar[int]
    DECLARATION_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTER_TARGET_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTER_QUEUES_FIELD_NUMBER: _ClassVar[int]
    KEEPS_HISTORY_FIELD_NUMBER: _ClassVar[int]
    HISTORY_MS_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    SILENT_NODES_FIELD_NUMBER: _ClassVar[int]
    queue: _queue_pb2.QueueListing
    consumers: _containers.RepeatedCompositeFieldContainer[QueueConsumer]
    bindings: _containers.RepeatedCompositeFieldContainer[_routing_pb2.Binding]
    declaration: _routing_pb2.NamedQueue
    dead_letter_target: str
    dead_letter_queues: _containers.RepeatedScalarFieldContainer[str]
    keeps_history: bool
    history_ms: int
    role: QueueRole
    silent_nodes: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, queue: _Optional[_Union[_queue_pb2.QueueListing, _Mapping]] = ..., consumers: _Optional[_Iterable[_Union[QueueConsumer, _Mapping]]] = ..., bindings: _Optional[_Iterable[_Union[_routing_pb2.Binding, _Mapping]]] = ..., declaration: _Optional[_Union[_routing_pb2.NamedQueue, _Mapping]] = ..., dead_letter_target: _Optional[str] = ..., dead_letter_queues: _Optional[_Iterable[str]] = ..., keeps_history: bool = ..., history_ms: _Optional[int] = ..., role: _Optional[_Union[QueueRole, str]] = ..., silent_nodes: _Optional[_Iterable[int]] = ...) -> None: ...

class QueueConsumer(_message.Message):
    __slots__ = ("name", "unacked", "silent_ms", "is_stuck", "connections")
    NAME_FIELD_NUMBER: _ClassVar[int]
    UNACKED_FIELD_NUMBER: _ClassVar[int]
    SILENT_MS_FIELD_NUMBER: _ClassVar[int]
    IS_STUCK_FIELD_NUMBER: _ClassVar[int]
    CONNECTIONS_FIELD_NUMBER: _ClassVar[int]
    name: str
    unacked: int
    silent_ms: int
    is_stuck: bool
    connections: _containers.RepeatedCompositeFieldContainer[ClientConnection]
    def __init__(self, name: _Optional[str] = ..., unacked: _Optional[int] = ..., silent_ms: _Optional[int] = ..., is_stuck: bool = ..., connections: _Optional[_Iterable[_Union[ClientConnection, _Mapping]]] = ...) -> None: ...

class SetQueueHistoryRequest(_message.Message):
    __slots__ = ("topic", "group", "keep_ms")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    KEEP_MS_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    keep_ms: int
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., keep_ms: _Optional[int] = ...) -> None: ...

class SetQueueHistoryResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ReplayRequest(_message.Message):
    __slots__ = ("topic", "group", "partition", "until", "conditions", "endings", "messages_max", "rate", "validate_only", "cursor", "time_ms_max")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    ENDINGS_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_MAX_FIELD_NUMBER: _ClassVar[int]
    RATE_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_MAX_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    partition: int
    until: _read_pb2.Position
    conditions: _containers.RepeatedScalarFieldContainer[str]
    endings: _containers.RepeatedScalarFieldContainer[_queue_pb2.MessageEnding]
    messages_max: int
    rate: int
    validate_only: bool
    cursor: ReplayCursor
    time_ms_max: int
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., partition: _Optional[int] = ..., until: _Optional[_Union[_read_pb2.Position, _Mapping]] = ..., conditions: _Optional[_Iterable[str]] = ..., endings: _Optional[_Iterable[_Union[_queue_pb2.MessageEnding, str]]] = ..., messages_max: _Optional[int] = ..., rate: _Optional[int] = ..., validate_only: bool = ..., cursor: _Optional[_Union[ReplayCursor, _Mapping]] = ..., time_ms_max: _Optional[int] = ..., **kwargs) -> None: ...

class ReplayCursor(_message.Message):
    __slots__ = ("ranges", "from_ms", "until_ms")
    RANGES_FIELD_NUMBER: _ClassVar[int]
    FROM_MS_FIELD_NUMBER: _ClassVar[int]
    UNTIL_MS_FIELD_NUMBER: _ClassVar[int]
    ranges: _containers.RepeatedCompositeFieldContainer[ReplayRange]
    from_ms: int
    until_ms: int
    def __init__(self, ranges: _Optional[_Iterable[_Union[ReplayRange, _Mapping]]] = ..., from_ms: _Optional[int] = ..., until_ms: _Optional[int] = ...) -> None: ...

class ReplayRange(_message.Message):
    __slots__ = ("partition", "start", "end")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    partition: int
    start: int
    end: int
    def __init__(self, partition: _Optional[int] = ..., start: _Optional[int] = ..., end: _Optional[int] = ...) -> None: ...

class ReplayResponse(_message.Message):
    __slots__ = ("messages", "next", "unmatched", "unfinished", "other_endings", "waits_for_workers", "history_starts_at_ms")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    UNMATCHED_FIELD_NUMBER: _ClassVar[int]
    UNFINISHED_FIELD_NUMBER: _ClassVar[int]
    OTHER_ENDINGS_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_WORKERS_FIELD_NUMBER: _ClassVar[int]
    HISTORY_STARTS_AT_MS_FIELD_NUMBER: _ClassVar[int]
    messages: int
    next: ReplayCursor
    unmatched: int
    unfinished: int
    other_endings: int
    waits_for_workers: bool
    history_starts_at_ms: int
    def __init__(self, messages: _Optional[int] = ..., next: _Optional[_Union[ReplayCursor, _Mapping]] = ..., unmatched: _Optional[int] = ..., unfinished: _Optional[int] = ..., other_endings: _Optional[int] = ..., waits_for_workers: bool = ..., history_starts_at_ms: _Optional[int] = ...) -> None: ...

class LocateAnywhereRequest(_message.Message):
    __slots__ = ("message_id", "messages_max", "look_back", "from_topic")
    MESSAGE_ID_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_MAX_FIELD_NUMBER: _ClassVar[int]
    LOOK_BACK_FIELD_NUMBER: _ClassVar[int]
    FROM_TOPIC_FIELD_NUMBER: _ClassVar[int]
    message_id: str
    messages_max: int
    look_back: int
    from_topic: str
    def __init__(self, message_id: _Optional[str] = ..., messages_max: _Optional[int] = ..., look_back: _Optional[int] = ..., from_topic: _Optional[str] = ...) -> None: ...

class LocateAnywhereResponse(_message.Message):
    __slots__ = ("messages", "topics", "records", "longer_topics", "failures", "next_topic")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    LONGER_TOPICS_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    NEXT_TOPIC_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedCompositeFieldContainer[_queue_pb2.LocatedMessage]
    topics: int
    records: int
    longer_topics: _containers.RepeatedScalarFieldContainer[str]
    failures: _containers.RepeatedScalarFieldContainer[str]
    next_topic: str
    def __init__(self, messages: _Optional[_Iterable[_Union[_queue_pb2.LocatedMessage, _Mapping]]] = ..., topics: _Optional[int] = ..., records: _Optional[int] = ..., longer_topics: _Optional[_Iterable[str]] = ..., failures: _Optional[_Iterable[str]] = ..., next_topic: _Optional[str] = ...) -> None: ...

class ListQueueConditionsRequest(_message.Message):
    __slots__ = ("topic", "group", "partition")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    partition: int
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., partition: _Optional[int] = ...) -> None: ...

class ListQueueConditionsResponse(_message.Message):
    __slots__ = ("conditions", "is_incomplete")
    CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    IS_INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    conditions: _containers.RepeatedCompositeFieldContainer[QueueCondition]
    is_incomplete: bool
    def __init__(self, conditions: _Optional[_Iterable[_Union[QueueCondition, _Mapping]]] = ..., is_incomplete: bool = ...) -> None: ...

class QueueCondition(_message.Message):
    __slots__ = ("topic", "group", "partition", "oldest_age_ms", "role", "holders", "is_limited")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    OLDEST_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    IS_LIMITED_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    partition: int
    oldest_age_ms: int
    role: QueueRole
    holders: _containers.RepeatedCompositeFieldContainer[QueueConsumer]
    is_limited: bool
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., partition: _Optional[int] = ..., oldest_age_ms: _Optional[int] = ..., role: _Optional[_Union[QueueRole, str]] = ..., holders: _Optional[_Iterable[_Union[QueueConsumer, _Mapping]]] = ..., is_limited: bool = ...) -> None: ...

class ListClientsRequest(_message.Message):
    __slots__ = ("with_rates", "topic", "group")
    WITH_RATES_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    with_rates: bool
    topic: str
    group: str
    def __init__(self, with_rates: bool = ..., topic: _Optional[str] = ..., group: _Optional[str] = ...) -> None: ...

class ListClientsResponse(_message.Message):
    __slots__ = ("connections", "silent_nodes")
    CONNECTIONS_FIELD_NUMBER: _ClassVar[int]
    SILENT_NODES_FIELD_NUMBER: _ClassVar[int]
    connections: _containers.RepeatedCompositeFieldContainer[ClientConnection]
    silent_nodes: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, connections: _Optional[_Iterable[_Union[ClientConnection, _Mapping]]] = ..., silent_nodes: _Optional[_Iterable[int]] = ...) -> None: ...

class ClientConnection(_message.Message):
    __slots__ = ("id", "node", "protocol", "user", "address", "name", "encrypted", "connected_at_ms", "received_bytes", "sent_bytes", "receive_rate", "send_rate", "workers", "former_workers")
    ID_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    ENCRYPTED_FIELD_NUMBER: _ClassVar[int]
    CONNECTED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    SENT_BYTES_FIELD_NUMBER: _ClassVar[int]
    RECEIVE_RATE_FIELD_NUMBER: _ClassVar[int]
    SEND_RATE_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    FORMER_WORKERS_FIELD_NUMBER: _ClassVar[int]
    id: str
    node: int
    protocol: str
    user: str
    address: str
    name: str
    encrypted: bool
    connected_at_ms: int
    received_bytes: int
    sent_bytes: int
    receive_rate: int
    send_rate: int
    workers: _containers.RepeatedScalarFieldContainer[str]
    former_workers: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, id: _Optional[str] = ..., node: _Optional[int] = ..., protocol: _Optional[str] = ..., user: _Optional[str] = ..., address: _Optional[str] = ..., name: _Optional[str] = ..., encrypted: bool = ..., connected_at_ms: _Optional[int] = ..., received_bytes: _Optional[int] = ..., sent_bytes: _Optional[int] = ..., receive_rate: _Optional[int] = ..., send_rate: _Optional[int] = ..., workers: _Optional[_Iterable[str]] = ..., former_workers: _Optional[_Iterable[str]] = ...) -> None: ...

class CloseClientRequest(_message.Message):
    __slots__ = ("id",)
    ID_FIELD_NUMBER: _ClassVar[int]
    id: str
    def __init__(self, id: _Optional[str] = ...) -> None: ...

class CloseClientResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
