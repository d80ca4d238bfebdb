from highwater.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SettledState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SETTLED_STATE_UNSPECIFIED: _ClassVar[SettledState]
    SETTLED_STATE_ACKED: _ClassVar[SettledState]
    SETTLED_STATE_ALREADY_DONE: _ClassVar[SettledState]
    SETTLED_STATE_RELEASED: _ClassVar[SettledState]
    SETTLED_STATE_WILL_RETRY: _ClassVar[SettledState]
    SETTLED_STATE_DEAD: _ClassVar[SettledState]
    SETTLED_STATE_EXTENDED: _ClassVar[SettledState]

class QueueOrder(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    QUEUE_ORDER_UNSPECIFIED: _ClassVar[QueueOrder]
    QUEUE_ORDER_NONE: _ClassVar[QueueOrder]
    QUEUE_ORDER_KEY: _ClassVar[QueueOrder]
    QUEUE_ORDER_PARTITION: _ClassVar[QueueOrder]

class OnExpiry(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ON_EXPIRY_UNSPECIFIED: _ClassVar[OnExpiry]
    ON_EXPIRY_DEAD: _ClassVar[OnExpiry]
    ON_EXPIRY_DROP: _ClassVar[OnExpiry]

class QueueLimit(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    QUEUE_LIMIT_UNSPECIFIED: _ClassVar[QueueLimit]
    QUEUE_LIMIT_RATE: _ClassVar[QueueLimit]
    QUEUE_LIMIT_CONCURRENCY: _ClassVar[QueueLimit]
    QUEUE_LIMIT_TENANTS: _ClassVar[QueueLimit]

class PausedBy(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PAUSED_BY_UNSPECIFIED: _ClassVar[PausedBy]
    PAUSED_BY_OPERATOR: _ClassVar[PausedBy]
    PAUSED_BY_BREAKER: _ClassVar[PausedBy]

class MessageState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MESSAGE_STATE_UNSPECIFIED: _ClassVar[MessageState]
    MESSAGE_STATE_DONE: _ClassVar[MessageState]
    MESSAGE_STATE_DEAD: _ClassVar[MessageState]
    MESSAGE_STATE_UNSEEN: _ClassVar[MessageState]
    MESSAGE_STATE_READY: _ClassVar[MessageState]
    MESSAGE_STATE_WAITS_FOR_KEY: _ClassVar[MessageState]
    MESSAGE_STATE_DELAYED: _ClassVar[MessageState]
    MESSAGE_STATE_RESTING: _ClassVar[MessageState]
    MESSAGE_STATE_LEASED: _ClassVar[MessageState]
    MESSAGE_STATE_SETTLING: _ClassVar[MessageState]

class MessageEnding(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MESSAGE_ENDING_UNSPECIFIED: _ClassVar[MessageEnding]
    MESSAGE_ENDING_ACKED: _ClassVar[MessageEnding]
    MESSAGE_ENDING_DROPPED: _ClassVar[MessageEnding]
    MESSAGE_ENDING_CANCELLED: _ClassVar[MessageEnding]
    MESSAGE_ENDING_EXPIRED: _ClassVar[MessageEnding]
    MESSAGE_ENDING_TRIMMED: _ClassVar[MessageEnding]
    MESSAGE_ENDING_SKIPPED: _ClassVar[MessageEnding]
    MESSAGE_ENDING_FORGOTTEN: _ClassVar[MessageEnding]

class DeathCause(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    DEATH_CAUSE_UNSPECIFIED: _ClassVar[DeathCause]
    DEATH_CAUSE_ATTEMPTS: _ClassVar[DeathCause]
    DEATH_CAUSE_REJECTED: _ClassVar[DeathCause]
    DEATH_CAUSE_EXPIRED: _ClassVar[DeathCause]
SETTLED_STATE_UNSPECIFIED: SettledState
SETTLED_STATE_ACKED: SettledState
SETTLED_STATE_ALREADY_DONE: SettledState
SETTLED_STATE_RELEASED: SettledState
SETTLED_STATE_WILL_RETRY: SettledState
SETTLED_STATE_DEAD: SettledState
SETTLED_STATE_EXTENDED: SettledState
QUEUE_ORDER_UNSPECIFIED: QueueOrder
QUEUE_ORDER_NONE: QueueOrder
QUEUE_ORDER_KEY: QueueOrder
QUEUE_ORDER_PARTITION: QueueOrder
ON_EXPIRY_UNSPECIFIED: OnExpiry
ON_EXPIRY_DEAD: OnExpiry
ON_EXPIRY_DROP: OnExpiry
QUEUE_LIMIT_UNSPECIFIED: QueueLimit
QUEUE_LIMIT_RATE: QueueLimit
QUEUE_LIMIT_CONCURRENCY: QueueLimit
QUEUE_LIMIT_TENANTS: QueueLimit
PAUSED_BY_UNSPECIFIED: PausedBy
PAUSED_BY_OPERATOR: PausedBy
PAUSED_BY_BREAKER: PausedBy
MESSAGE_STATE_UNSPECIFIED: MessageState
MESSAGE_STATE_DONE: MessageState
MESSAGE_STATE_DEAD: MessageState
MESSAGE_STATE_UNSEEN: MessageState
MESSAGE_STATE_READY: MessageState
MESSAGE_STATE_WAITS_FOR_KEY: MessageState
MESSAGE_STATE_DELAYED: MessageState
MESSAGE_STATE_RESTING: MessageState
MESSAGE_STATE_LEASED: MessageState
MESSAGE_STATE_SETTLING: MessageState
MESSAGE_ENDING_UNSPECIFIED: MessageEnding
MESSAGE_ENDING_ACKED: MessageEnding
MESSAGE_ENDING_DROPPED: MessageEnding
MESSAGE_ENDING_CANCELLED: MessageEnding
MESSAGE_ENDING_EXPIRED: MessageEnding
MESSAGE_ENDING_TRIMMED: MessageEnding
MESSAGE_ENDING_SKIPPED: MessageEnding
MESSAGE_ENDING_FORGOTTEN: MessageEnding
DEATH_CAUSE_UNSPECIFIED: DeathCause
DEATH_CAUSE_ATTEMPTS: DeathCause
DEATH_CAUSE_REJECTED: DeathCause
DEATH_CAUSE_EXPIRED: DeathCause

class WorkRequest(_message.Message):
    __slots__ = ("open", "credit", "settle", "drain", "keep")
    OPEN_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    SETTLE_FIELD_NUMBER: _ClassVar[int]
    DRAIN_FIELD_NUMBER: _ClassVar[int]
    KEEP_FIELD_NUMBER: _ClassVar[int]
    open: WorkOpen
    credit: MessageCredit
    settle: SettleBatch
    drain: WorkDrain
    keep: WorkKeep
    def __init__(self, open: _Optional[_Union[WorkOpen, _Mapping]] = ..., credit: _Optional[_Union[MessageCredit, _Mapping]] = ..., settle: _Optional[_Union[SettleBatch, _Mapping]] = ..., drain: _Optional[_Union[WorkDrain, _Mapping]] = ..., keep: _Optional[_Union[WorkKeep, _Mapping]] = ...) -> None: ...

class WorkOpen(_message.Message):
    __slots__ = ("topic", "group", "worker", "credit", "partition", "credit_lapses", "keeps_messages", "is_pinned", "is_polling")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    WORKER_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    CREDIT_LAPSES_FIELD_NUMBER: _ClassVar[int]
    KEEPS_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    IS_PINNED_FIELD_NUMBER: _ClassVar[int]
    IS_POLLING_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    worker: str
    credit: int
    partition: int
    credit_lapses: bool
    keeps_messages: bool
    is_pinned: bool
    is_polling: bool
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., worker: _Optional[str] = ..., credit: _Optional[int] = ..., partition: _Optional[int] = ..., credit_lapses: bool = ..., keeps_messages: bool = ..., is_pinned: bool = ..., is_polling: bool = ...) -> None: ...

class MessageCredit(_message.Message):
    __slots__ = ("messages", "bytes_max")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    messages: int
    bytes_max: int
    def __init__(self, messages: _Optional[int] = ..., bytes_max: _Optional[int] = ...) -> None: ...

class WorkDrain(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class WorkKeep(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SettleBatch(_message.Message):
    __slots__ = ("request", "outcomes")
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    OUTCOMES_FIELD_NUMBER: _ClassVar[int]
    request: int
    outcomes: _containers.RepeatedCompositeFieldContainer[Outcome]
    def __init__(self, request: _Optional[int] = ..., outcomes: _Optional[_Iterable[_Union[Outcome, _Mapping]]] = ...) -> None: ...

class Outcome(_message.Message):
    __slots__ = ("token", "ack", "release", "fail", "reject", "extend", "ack_and_publish")
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    ACK_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    FAIL_FIELD_NUMBER: _ClassVar[int]
    REJECT_FIELD_NUMBER: _ClassVar[int]
    EXTEND_FIELD_NUMBER: _ClassVar[int]
    ACK_AND_PUBLISH_FIELD_NUMBER: _ClassVar[int]
    token: bytes
    ack: Ack
    release: Release
    fail: Fail
    reject: Reject
    extend: Extend
    ack_and_publish: AckAndPublish
    def __init__(self, token: _Optional[bytes] = ..., ack: _Optional[_Union[Ack, _Mapping]] = ..., release: _Optional[_Union[Release, _Mapping]] = ..., fail: _Optional[_Union[Fail, _Mapping]] = ..., reject: _Optional[_Union[Reject, _Mapping]] = ..., extend: _Optional[_Union[Extend, _Mapping]] = ..., ack_and_publish: _Optional[_Union[AckAndPublish, _Mapping]] = ...) -> None: ...

class AckAndPublish(_message.Message):
    __slots__ = ("publications",)
    PUBLICATIONS_FIELD_NUMBER: _ClassVar[int]
    publications: _containers.RepeatedCompositeFieldContainer[Publication]
    def __init__(self, publications: _Optional[_Iterable[_Union[Publication, _Mapping]]] = ...) -> None: ...

class Publication(_message.Message):
    __slots__ = ("topic", "partition", "record")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    record: _common_pb2.Record
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., record: _Optional[_Union[_common_pb2.Record, _Mapping]] = ...) -> None: ...

class Ack(_message.Message):
    __slots__ = ("result",)
    RESULT_FIELD_NUMBER: _ClassVar[int]
    result: MessageResult
    def __init__(self, result: _Optional[_Union[MessageResult, _Mapping]] = ...) -> None: ...

class MessageResult(_message.Message):
    __slots__ = ("value", "content_type", "keep_ms")
    VALUE_FIELD_NUMBER: _ClassVar[int]
    CONTENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    KEEP_MS_FIELD_NUMBER: _ClassVar[int]
    value: bytes
    content_type: str
    keep_ms: int
    def __init__(self, value: _Optional[bytes] = ..., content_type: _Optional[str] = ..., keep_ms: _Optional[int] = ...) -> None: ...

class Release(_message.Message):
    __slots__ = ("unsent",)
    UNSENT_FIELD_NUMBER: _ClassVar[int]
    unsent: bool
    def __init__(self, unsent: bool = ...) -> None: ...

class Fail(_message.Message):
    __slots__ = ("reason", "retry_after_ms")
    REASON_FIELD_NUMBER: _ClassVar[int]
    RETRY_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    reason: str
    retry_after_ms: int
    def __init__(self, reason: _Optional[str] = ..., retry_after_ms: _Optional[int] = ...) -> None: ...

class Reject(_message.Message):
    __slots__ = ("reason",)
    REASON_FIELD_NUMBER: _ClassVar[int]
    reason: str
    def __init__(self, reason: _Optional[str] = ...) -> None: ...

class Extend(_message.Message):
    __slots__ = ("lease_ms",)
    LEASE_MS_FIELD_NUMBER: _ClassVar[int]
    lease_ms: int
    def __init__(self, lease_ms: _Optional[int] = ...) -> None: ...

class WorkResponse(_message.Message):
    __slots__ = ("messages", "settled", "available", "opened")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    SETTLED_FIELD_NUMBER: _ClassVar[int]
    AVAILABLE_FIELD_NUMBER: _ClassVar[int]
    OPENED_FIELD_NUMBER: _ClassVar[int]
    messages: WorkMessages
    settled: SettledBatch
    available: WorkAvailable
    opened: WorkOpened
    def __init__(self, messages: _Optional[_Union[WorkMessages, _Mapping]] = ..., settled: _Optional[_Union[SettledBatch, _Mapping]] = ..., available: _Optional[_Union[WorkAvailable, _Mapping]] = ..., opened: _Optional[_Union[WorkOpened, _Mapping]] = ...) -> None: ...

class WorkOpened(_message.Message):
    __slots__ = ("worker", "partitions", "lease_ms")
    WORKER_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    LEASE_MS_FIELD_NUMBER: _ClassVar[int]
    worker: str
    partitions: int
    lease_ms: int
    def __init__(self, worker: _Optional[str] = ..., partitions: _Optional[int] = ..., lease_ms: _Optional[int] = ...) -> None: ...

class WorkMessages(_message.Message):
    __slots__ = ("messages",)
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedCompositeFieldContainer[QueueMessage]
    def __init__(self, messages: _Optional[_Iterable[_Union[QueueMessage, _Mapping]]] = ...) -> None: ...

class WorkAvailable(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class QueueMessage(_message.Message):
    __slots__ = ("topic", "partition", "record", "attempt", "token", "lease_ms")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    LEASE_MS_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    record: _common_pb2.Record
    attempt: int
    token: bytes
    lease_ms: int
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., record: _Optional[_Union[_common_pb2.Record, _Mapping]] = ..., attempt: _Optional[int] = ..., token: _Optional[bytes] = ..., lease_ms: _Optional[int] = ...) -> None: ...

class SettledBatch(_message.Message):
    __slots__ = ("request", "results")
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    request: int
    results: _containers.RepeatedCompositeFieldContainer[Settled]
    def __init__(self, request: _Optional[int] = ..., results: _Optional[_Iterable[_Union[Settled, _Mapping]]] = ...) -> None: ...

class Settled(_message.Message):
    __slots__ = ("state", "attempts", "retry_after_ms", "lease_ms", "error")
    STATE_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    RETRY_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    LEASE_MS_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    state: SettledState
    attempts: int
    retry_after_ms: int
    lease_ms: int
    error: _common_pb2.Error
    def __init__(self, state: _Optional[_Union[SettledState, str]] = ..., attempts: _Optional[int] = ..., retry_after_ms: _Optional[int] = ..., lease_ms: _Optional[int] = ..., error: _Optional[_Union[_common_pb2.Error, _Mapping]] = ...) -> None: ...

class ReceiveRequest(_message.Message):
    __slots__ = ("topic", "group", "worker", "messages_max", "wait_ms_max", "partition")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    WORKER_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_MAX_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_MAX_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    worker: str
    messages_max: int
    wait_ms_max: int
    partition: int
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., worker: _Optional[str] = ..., messages_max: _Optional[int] = ..., wait_ms_max: _Optional[int] = ..., partition: _Optional[int] = ...) -> None: ...

class ReceiveResponse(_message.Message):
    __slots__ = ("messages",)
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedCompositeFieldContainer[QueueMessage]
    def __init__(self, messages: _Optional[_Iterable[_Union[QueueMessage, _Mapping]]] = ...) -> None: ...

class SettleRequest(_message.Message):
    __slots__ = ("topic", "group", "worker", "outcomes")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    WORKER_FIELD_NUMBER: _ClassVar[int]
    OUTCOMES_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    worker: str
    outcomes: _containers.RepeatedCompositeFieldContainer[Outcome]
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., worker: _Optional[str] = ..., outcomes: _Optional[_Iterable[_Union[Outcome, _Mapping]]] = ...) -> None: ...

class SettleResponse(_message.Message):
    __slots__ = ("results",)
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[Settled]
    def __init__(self, results: _Optional[_Iterable[_Union[Settled, _Mapping]]] = ...) -> None: ...

class QueueBackoff(_message.Message):
    __slots__ = ("none", "fixed", "linear", "exponential")
    NONE_FIELD_NUMBER: _ClassVar[int]
    FIXED_FIELD_NUMBER: _ClassVar[int]
    LINEAR_FIELD_NUMBER: _ClassVar[int]
    EXPONENTIAL_FIELD_NUMBER: _ClassVar[int]
    none: BackoffNone
    fixed: BackoffFixed
    linear: BackoffLinear
    exponential: BackoffExponential
    def __init__(self, none: _Optional[_Union[BackoffNone, _Mapping]] = ..., fixed: _Optional[_Union[BackoffFixed, _Mapping]] = ..., linear: _Optional[_Union[BackoffLinear, _Mapping]] = ..., exponential: _Optional[_Union[BackoffExponential, _Mapping]] = ...) -> None: ...

class BackoffNone(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class BackoffFixed(_message.Message):
    __slots__ = ("pause_ms",)
    PAUSE_MS_FIELD_NUMBER: _ClassVar[int]
    pause_ms: int
    def __init__(self, pause_ms: _Optional[int] = ...) -> None: ...

class BackoffLinear(_message.Message):
    __slots__ = ("step_ms", "cap_ms")
    STEP_MS_FIELD_NUMBER: _ClassVar[int]
    CAP_MS_FIELD_NUMBER: _ClassVar[int]
    step_ms: int
    cap_ms: int
    def __init__(self, step_ms: _Optional[int] = ..., cap_ms: _Optional[int] = ...) -> None: ...

class BackoffExponential(_message.Message):
    __slots__ = ("first_ms", "cap_ms")
    FIRST_MS_FIELD_NUMBER: _ClassVar[int]
    CAP_MS_FIELD_NUMBER: _ClassVar[int]
    first_ms: int
    cap_ms: int
    def __init__(self, first_ms: _Optional[int] = ..., cap_ms: _Optional[int] = ...) -> None: ...

class QueueBreaker(_message.Message):
    __slots__ = ("is_off", "failures_percent", "outcomes_min", "window_ms", "probe_after_ms")
    IS_OFF_FIELD_NUMBER: _ClassVar[int]
    FAILURES_PERCENT_FIELD_NUMBER: _ClassVar[int]
    OUTCOMES_MIN_FIELD_NUMBER: _ClassVar[int]
    WINDOW_MS_FIELD_NUMBER: _ClassVar[int]
    PROBE_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    is_off: bool
    failures_percent: int
    outcomes_min: int
    window_ms: int
    probe_after_ms: int
    def __init__(self, is_off: bool = ..., failures_percent: _Optional[int] = ..., outcomes_min: _Optional[int] = ..., window_ms: _Optional[int] = ..., probe_after_ms: _Optional[int] = ...) -> None: ...

class QueueSettings(_message.Message):
    __slots__ = ("lease_ms", "lease_total_ms_max", "attempts_max", "backoff", "order", "in_flight_max", "worker_in_flight_max", "oldest_every", "look_ahead", "entries_max", "dead_max", "on_expiry", "breaker", "rate", "concurrency", "tenant_header", "tenant_rate", "tenant_concurrency", "replace_within_ms")
    LEASE_MS_FIELD_NUMBER: _ClassVar[int]
    LEASE_TOTAL_MS_MAX_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_MAX_FIELD_NUMBER: _ClassVar[int]
    BACKOFF_FIELD_NUMBER: _ClassVar[int]
    ORDER_FIELD_NUMBER: _ClassVar[int]
    IN_FLIGHT_MAX_FIELD_NUMBER: _ClassVar[int]
    WORKER_IN_FLIGHT_MAX_FIELD_NUMBER: _ClassVar[int]
    OLDEST_EVERY_FIELD_NUMBER: _ClassVar[int]
    LOOK_AHEAD_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_MAX_FIELD_NUMBER: _ClassVar[int]
    DEAD_MAX_FIELD_NUMBER: _ClassVar[int]
    ON_EXPIRY_FIELD_NUMBER: _ClassVar[int]
    BREAKER_FIELD_NUMBER: _ClassVar[int]
    RATE_FIELD_NUMBER: _ClassVar[int]
    CONCURRENCY_FIELD_NUMBER: _ClassVar[int]
    TENANT_HEADER_FIELD_NUMBER: _ClassVar[int]
    TENANT_RATE_FIELD_NUMBER: _ClassVar[int]
    TENANT_CONCURRENCY_FIELD_NUMBER: _ClassVar[int]
    REPLACE_WITHIN_MS_FIELD_NUMBER: _ClassVar[int]
    lease_ms: int
    lease_total_ms_max: int
    attempts_max: int
    backoff: QueueBackoff
    order: QueueOrder
    in_flight_max: int
    worker_in_flight_max: int
    oldest_every: int
    look_ahead: int
    entries_max: int
    dead_max: int
    on_expiry: OnExpiry
    breaker: QueueBreaker
    rate: str
    concurrency: int
    tenant_header: str
    tenant_rate: str
    tenant_concurrency: int
    replace_within_ms: int
    def __init__(self, lease_ms: _Optional[int] = ..., lease_total_ms_max: _Optional[int] = ..., attempts_max: _Optional[int] = ..., backoff: _Optional[_Union[QueueBackoff, _Mapping]] = ..., order: _Optional[_Union[QueueOrder, str]] = ..., in_flight_max: _Optional[int] = ..., worker_in_flight_max: _Optional[int] = ..., oldest_every: _Optional[int] = ..., look_ahead: _Optional[int] = ..., entries_max: _Optional[int] = ..., dead_max: _Optional[int] = ..., on_expiry: _Optional[_Union[OnExpiry, str]] = ..., breaker: _Optional[_Union[QueueBreaker, _Mapping]] = ..., rate: _Optional[str] = ..., concurrency: _Optional[int] = ..., tenant_header: _Optional[str] = ..., tenant_rate: _Optional[str] = ..., tenant_concurrency: _Optional[int] = ..., replace_within_ms: _Optional[int] = ...) -> None: ...

class TenantLimits(_message.Message):
    __slots__ = ("tenant", "rate", "concurrency")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    RATE_FIELD_NUMBER: _ClassVar[int]
    CONCURRENCY_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    rate: str
    concurrency: int
    def __init__(self, tenant: _Optional[str] = ..., rate: _Optional[str] = ..., concurrency: _Optional[int] = ...) -> None: ...

class SetTenantLimitsRequest(_message.Message):
    __slots__ = ("topic", "group", "partition", "tenant", "rate", "concurrency", "remove")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    RATE_FIELD_NUMBER: _ClassVar[int]
    CONCURRENCY_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    partition: int
    tenant: str
    rate: str
    concurrency: int
    remove: bool
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., partition: _Optional[int] = ..., tenant: _Optional[str] = ..., rate: _Optional[str] = ..., concurrency: _Optional[int] = ..., remove: bool = ...) -> None: ...

class SetTenantLimitsResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SetQueueRequest(_message.Message):
    __slots__ = ("topic", "group", "settings", "from_end", "partition", "if_missing", "share_start_offset", "share_start_is_copied", "tenant_limits")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    FROM_END_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    IF_MISSING_FIELD_NUMBER: _ClassVar[int]
    SHARE_START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    SHARE_START_IS_COPIED_FIELD_NUMBER: _ClassVar[int]
    TENANT_LIMITS_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    settings: QueueSettings
    from_end: bool
    partition: int
    if_missing: bool
    share_start_offset: int
    share_start_is_copied: bool
    tenant_limits: _containers.RepeatedCompositeFieldContainer[TenantLimits]
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., settings: _Optional[_Union[QueueSettings, _Mapping]] = ..., from_end: bool = ..., partition: _Optional[int] = ..., if_missing: bool = ..., share_start_offset: _Optional[int] = ..., share_start_is_copied: bool = ..., tenant_limits: _Optional[_Iterable[_Union[TenantLimits, _Mapping]]] = ...) -> None: ...

class SetQueueResponse(_message.Message):
    __slots__ = ("settings", "is_new")
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    IS_NEW_FIELD_NUMBER: _ClassVar[int]
    settings: QueueSettings
    is_new: bool
    def __init__(self, settings: _Optional[_Union[QueueSettings, _Mapping]] = ..., is_new: bool = ...) -> None: ...

class DeleteQueueRequest(_message.Message):
    __slots__ = ("topic", "group", "partition")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    partition: int
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., partition: _Optional[int] = ...) -> None: ...

class DeleteQueueResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class PurgeQueueRequest(_message.Message):
    __slots__ = ("topic", "group", "partition", "validate_only")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    partition: int
    validate_only: bool
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., partition: _Optional[int] = ..., validate_only: bool = ...) -> None: ...

class PurgeQueueResponse(_message.Message):
    __slots__ = ("purged",)
    PURGED_FIELD_NUMBER: _ClassVar[int]
    purged: int
    def __init__(self, purged: _Optional[int] = ...) -> None: ...

class ListQueuesRequest(_message.Message):
    __slots__ = ("topic", "partition", "with_counts")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    WITH_COUNTS_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    with_counts: bool
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., with_counts: bool = ...) -> None: ...

class ListQueuesResponse(_message.Message):
    __slots__ = ("queues", "omissions")
    QUEUES_FIELD_NUMBER: _ClassVar[int]
    OMISSIONS_FIELD_NUMBER: _ClassVar[int]
    queues: _containers.RepeatedCompositeFieldContainer[QueueListing]
    omissions: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, queues: _Optional[_Iterable[_Union[QueueListing, _Mapping]]] = ..., omissions: _Optional[_Iterable[str]] = ...) -> None: ...

class QueueListing(_message.Message):
    __slots__ = ("topic", "group", "name", "kind", "vhost", "ttl_ms", "counts", "stream")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    VHOST_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    COUNTS_FIELD_NUMBER: _ClassVar[int]
    STREAM_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    name: str
    kind: str
    vhost: str
    ttl_ms: int
    counts: QueueOverview
    stream: str
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., name: _Optional[str] = ..., kind: _Optional[str] = ..., vhost: _Optional[str] = ..., ttl_ms: _Optional[int] = ..., counts: _Optional[_Union[QueueOverview, _Mapping]] = ..., stream: _Optional[str] = ...) -> None: ...

class QueueOverview(_message.Message):
    __slots__ = ("due", "delayed", "leased", "dead", "workers", "state", "oldest_age_ms", "attention")
    DUE_FIELD_NUMBER: _ClassVar[int]
    DELAYED_FIELD_NUMBER: _ClassVar[int]
    LEASED_FIELD_NUMBER: _ClassVar[int]
    DEAD_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    OLDEST_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    ATTENTION_FIELD_NUMBER: _ClassVar[int]
    due: int
    delayed: int
    leased: int
    dead: int
    workers: int
    state: str
    oldest_age_ms: int
    attention: str
    def __init__(self, due: _Optional[int] = ..., delayed: _Optional[int] = ..., leased: _Optional[int] = ..., dead: _Optional[int] = ..., workers: _Optional[int] = ..., state: _Optional[str] = ..., oldest_age_ms: _Optional[int] = ..., attention: _Optional[str] = ...) -> None: ...

class DescribeQueueRequest(_message.Message):
    __slots__ = ("topic", "group", "partition")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    partition: int
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., partition: _Optional[int] = ...) -> None: ...

class DescribeQueueResponse(_message.Message):
    __slots__ = ("topic", "group", "settings", "partitions", "workers", "share_first_partitions", "tenant_limits")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    SHARE_FIRST_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    TENANT_LIMITS_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    settings: QueueSettings
    partitions: _containers.RepeatedCompositeFieldContainer[QueuePartition]
    workers: int
    share_first_partitions: int
    tenant_limits: _containers.RepeatedCompositeFieldContainer[TenantLimits]
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., settings: _Optional[_Union[QueueSettings, _Mapping]] = ..., partitions: _Optional[_Iterable[_Union[QueuePartition, _Mapping]]] = ..., workers: _Optional[int] = ..., share_first_partitions: _Optional[int] = ..., tenant_limits: _Optional[_Iterable[_Union[TenantLimits, _Mapping]]] = ...) -> None: ...

class QueuePause(_message.Message):
    __slots__ = ("by", "at_ms", "reason")
    BY_FIELD_NUMBER: _ClassVar[int]
    AT_MS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    by: PausedBy
    at_ms: int
    reason: str
    def __init__(self, by: _Optional[_Union[PausedBy, str]] = ..., at_ms: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

class QueuePartition(_message.Message):
    __slots__ = ("partition", "waiting", "ready", "blocked", "delayed", "resting", "leased", "dead", "unseen", "acked", "dropped", "trimmed", "workers", "connected_workers", "pinned_workers", "is_full", "pause", "oldest_offset", "oldest_age_ms", "done_ranges", "log_end", "limit")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    BLOCKED_FIELD_NUMBER: _ClassVar[int]
    DELAYED_FIELD_NUMBER: _ClassVar[int]
    RESTING_FIELD_NUMBER: _ClassVar[int]
    LEASED_FIELD_NUMBER: _ClassVar[int]
    DEAD_FIELD_NUMBER: _ClassVar[int]
    UNSEEN_FIELD_NUMBER: _ClassVar[int]
    ACKED_FIELD_NUMBER: _ClassVar[int]
    DROPPED_FIELD_NUMBER: _ClassVar[int]
    TRIMMED_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    CONNECTED_WORKERS_FIELD_NUMBER: _ClassVar[int]
    PINNED_WORKERS_FIELD_NUMBER: _ClassVar[int]
    IS_FULL_FIELD_NUMBER: _ClassVar[int]
    PAUSE_FIELD_NUMBER: _ClassVar[int]
    OLDEST_OFFSET_FIELD_NUMBER: _ClassVar[int]
    OLDEST_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    DONE_RANGES_FIELD_NUMBER: _ClassVar[int]
    LOG_END_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    partition: int
    waiting: int
    ready: int
    blocked: int
    delayed: int
    resting: int
    leased: int
    dead: int
    unseen: int
    acked: int
    dropped: int
    trimmed: int
    workers: int
    connected_workers: int
    pinned_workers: int
    is_full: bool
    pause: QueuePause
    oldest_offset: int
    oldest_age_ms: int
    done_ranges: int
    log_end: int
    limit: QueueLimit
    def __init__(self, partition: _Optional[int] = ..., waiting: _Optional[int] = ..., ready: _Optional[int] = ..., blocked: _Optional[int] = ..., delayed: _Optional[int] = ..., resting: _Optional[int] = ..., leased: _Optional[int] = ..., dead: _Optional[int] = ..., unseen: _Optional[int] = ..., acked: _Optional[int] = ..., dropped: _Optional[int] = ..., trimmed: _Optional[int] = ..., workers: _Optional[int] = ..., connected_workers: _Optional[int] = ..., pinned_workers: _Optional[int] = ..., is_full: bool = ..., pause: _Optional[_Union[QueuePause, _Mapping]] = ..., oldest_offset: _Optional[int] = ..., oldest_age_ms: _Optional[int] = ..., done_ranges: _Optional[int] = ..., log_end: _Optional[int] = ..., limit: _Optional[_Union[QueueLimit, str]] = ...) -> None: ...

class MessageStatus(_message.Message):
    __slots__ = ("state", "attempts", "worker", "held_ms", "left_ms", "deliver_at_ms", "death", "journal", "ending", "died_in", "replaced_by")
    STATE_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    WORKER_FIELD_NUMBER: _ClassVar[int]
    HELD_MS_FIELD_NUMBER: _ClassVar[int]
    LEFT_MS_FIELD_NUMBER: _ClassVar[int]
    DELIVER_AT_MS_FIELD_NUMBER: _ClassVar[int]
    DEATH_FIELD_NUMBER: _ClassVar[int]
    JOURNAL_FIELD_NUMBER: _ClassVar[int]
    ENDING_FIELD_NUMBER: _ClassVar[int]
    DIED_IN_FIELD_NUMBER: _ClassVar[int]
    REPLACED_BY_FIELD_NUMBER: _ClassVar[int]
    state: MessageState
    attempts: int
    worker: str
    held_ms: int
    left_ms: int
    deliver_at_ms: int
    death: Death
    journal: _containers.RepeatedCompositeFieldContainer[QueueAttempt]
    ending: MessageEnding
    died_in: str
    replaced_by: int
    def __init__(self, state: _Optional[_Union[MessageState, str]] = ..., attempts: _Optional[int] = ..., worker: _Optional[str] = ..., held_ms: _Optional[int] = ..., left_ms: _Optional[int] = ..., deliver_at_ms: _Optional[int] = ..., death: _Optional[_Union[Death, _Mapping]] = ..., journal: _Optional[_Iterable[_Union[QueueAttempt, _Mapping]]] = ..., ending: _Optional[_Union[MessageEnding, str]] = ..., died_in: _Optional[str] = ..., replaced_by: _Optional[int] = ...) -> None: ...

class Death(_message.Message):
    __slots__ = ("cause", "at_ms")
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    AT_MS_FIELD_NUMBER: _ClassVar[int]
    cause: DeathCause
    at_ms: int
    def __init__(self, cause: _Optional[_Union[DeathCause, str]] = ..., at_ms: _Optional[int] = ...) -> None: ...

class QueueAttempt(_message.Message):
    __slots__ = ("worker", "at_ms", "duration_ms", "reason", "number")
    WORKER_FIELD_NUMBER: _ClassVar[int]
    AT_MS_FIELD_NUMBER: _ClassVar[int]
    DURATION_MS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    worker: str
    at_ms: int
    duration_ms: int
    reason: str
    number: int
    def __init__(self, worker: _Optional[str] = ..., at_ms: _Optional[int] = ..., duration_ms: _Optional[int] = ..., reason: _Optional[str] = ..., number: _Optional[int] = ...) -> None: ...

class PeekQueueRequest(_message.Message):
    __slots__ = ("topic", "group", "partition", "messages_max", "with_records", "delayed")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_MAX_FIELD_NUMBER: _ClassVar[int]
    WITH_RECORDS_FIELD_NUMBER: _ClassVar[int]
    DELAYED_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    partition: int
    messages_max: int
    with_records: bool
    delayed: bool
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., partition: _Optional[int] = ..., messages_max: _Optional[int] = ..., with_records: bool = ..., delayed: bool = ..., **kwargs) -> None: ...

class PeekQueueResponse(_message.Message):
    __slots__ = ("messages", "has_more")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedCompositeFieldContainer[PeekedMessage]
    has_more: bool
    def __init__(self, messages: _Optional[_Iterable[_Union[PeekedMessage, _Mapping]]] = ..., has_more: bool = ...) -> None: ...

class PeekedMessage(_message.Message):
    __slots__ = ("partition", "offset", "priority", "status", "record")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    partition: int
    offset: int
    priority: int
    status: MessageStatus
    record: _common_pb2.Record
    def __init__(self, partition: _Optional[int] = ..., offset: _Optional[int] = ..., priority: _Optional[int] = ..., status: _Optional[_Union[MessageStatus, _Mapping]] = ..., record: _Optional[_Union[_common_pb2.Record, _Mapping]] = ...) -> None: ...

class PauseQueueRequest(_message.Message):
    __slots__ = ("topic", "group", "reason", "partition")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    reason: str
    partition: int
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., reason: _Optional[str] = ..., partition: _Optional[int] = ...) -> None: ...

class PauseQueueResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ResumeQueueRequest(_message.Message):
    __slots__ = ("topic", "group", "partition")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    partition: int
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., partition: _Optional[int] = ...) -> None: ...

class ResumeQueueResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RescheduleRequest(_message.Message):
    __slots__ = ("topic", "group", "partition", "offset", "deliver_at_ms", "topic_id")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    DELIVER_AT_MS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    partition: int
    offset: int
    deliver_at_ms: int
    topic_id: str
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., partition: _Optional[int] = ..., offset: _Optional[int] = ..., deliver_at_ms: _Optional[int] = ..., topic_id: _Optional[str] = ...) -> None: ...

class RescheduleResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CancelRequest(_message.Message):
    __slots__ = ("topic", "group", "partition", "offset", "running", "topic_id")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    partition: int
    offset: int
    running: bool
    topic_id: str
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., partition: _Optional[int] = ..., offset: _Optional[int] = ..., running: bool = ..., topic_id: _Optional[str] = ...) -> None: ...

class CancelResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DeadFilter(_message.Message):
    __slots__ = ("partition", "start", "end", "reason", "reason_is_pattern", "key", "dead_for_ms_min", "dead_for_ms_max", "cause", "died_in", "offsets", "conditions")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    REASON_IS_PATTERN_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    DEAD_FOR_MS_MIN_FIELD_NUMBER: _ClassVar[int]
    DEAD_FOR_MS_MAX_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    DIED_IN_FIELD_NUMBER: _ClassVar[int]
    OFFSETS_FIELD_NUMBER: _ClassVar[int]
    CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    partition: int
    start: int
    end: int
    reason: str
    reason_is_pattern: bool
    key: bytes
    dead_for_ms_min: int
    dead_for_ms_max: int
    cause: DeathCause
    died_in: str
    offsets: _containers.RepeatedScalarFieldContainer[int]
    conditions: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, partition: _Optional[int] = ..., start: _Optional[int] = ..., end: _Optional[int] = ..., reason: _Optional[str] = ..., reason_is_pattern: bool = ..., key: _Optional[bytes] = ..., dead_for_ms_min: _Optional[int] = ..., dead_for_ms_max: _Optional[int] = ..., cause: _Optional[_Union[DeathCause, str]] = ..., died_in: _Optional[str] = ..., offsets: _Optional[_Iterable[int]] = ..., conditions: _Optional[_Iterable[str]] = ...) -> None: ...

class ListDeadRequest(_message.Message):
    __slots__ = ("topic", "group", "filter", "messages_max", "with_records")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_MAX_FIELD_NUMBER: _ClassVar[int]
    WITH_RECORDS_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    filter: DeadFilter
    messages_max: int
    with_records: bool
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., filter: _Optional[_Union[DeadFilter, _Mapping]] = ..., messages_max: _Optional[int] = ..., with_records: bool = ..., **kwargs) -> None: ...

class ListDeadResponse(_message.Message):
    __slots__ = ("messages", "has_more", "next")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_FIELD_NUMBER: _ClassVar[int]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedCompositeFieldContainer[DeadMessage]
    has_more: bool
    next: DeadCursor
    def __init__(self, messages: _Optional[_Iterable[_Union[DeadMessage, _Mapping]]] = ..., has_more: bool = ..., next: _Optional[_Union[DeadCursor, _Mapping]] = ...) -> None: ...

class DeadMessage(_message.Message):
    __slots__ = ("partition", "offset", "status", "record", "topic")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    partition: int
    offset: int
    status: MessageStatus
    record: _common_pb2.Record
    topic: str
    def __init__(self, partition: _Optional[int] = ..., offset: _Optional[int] = ..., status: _Optional[_Union[MessageStatus, _Mapping]] = ..., record: _Optional[_Union[_common_pb2.Record, _Mapping]] = ..., topic: _Optional[str] = ...) -> None: ...

class MoveDeadRequest(_message.Message):
    __slots__ = ("topic", "group", "filter", "messages_max", "validate_only", "rate", "with_dead_letter_queues")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_MAX_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    RATE_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    WITH_DEAD_LETTER_QUEUES_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    filter: DeadFilter
    messages_max: int
    validate_only: bool
    rate: int
    with_dead_letter_queues: bool
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., filter: _Optional[_Union[DeadFilter, _Mapping]] = ..., messages_max: _Optional[int] = ..., validate_only: bool = ..., rate: _Optional[int] = ..., with_dead_letter_queues: bool = ..., **kwargs) -> None: ...

class MoveDeadResponse(_message.Message):
    __slots__ = ("messages", "has_more", "next", "left", "left_because")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_FIELD_NUMBER: _ClassVar[int]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    LEFT_FIELD_NUMBER: _ClassVar[int]
    LEFT_BECAUSE_FIELD_NUMBER: _ClassVar[int]
    messages: int
    has_more: bool
    next: DeadCursor
    left: int
    left_because: str
    def __init__(self, messages: _Optional[int] = ..., has_more: bool = ..., next: _Optional[_Union[DeadCursor, _Mapping]] = ..., left: _Optional[int] = ..., left_because: _Optional[str] = ...) -> None: ...

class DeadCursor(_message.Message):
    __slots__ = ("partition", "offset", "started_at_ms", "topic")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    partition: int
    offset: int
    started_at_ms: int
    topic: str
    def __init__(self, partition: _Optional[int] = ..., offset: _Optional[int] = ..., started_at_ms: _Optional[int] = ..., topic: _Optional[str] = ...) -> None: ...

class LocateRequest(_message.Message):
    __slots__ = ("topic", "partition", "offset", "key", "message_id", "messages_max", "look_back")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_ID_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_MAX_FIELD_NUMBER: _ClassVar[int]
    LOOK_BACK_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    offset: int
    key: bytes
    message_id: str
    messages_max: int
    look_back: int
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., offset: _Optional[int] = ..., key: _Optional[bytes] = ..., message_id: _Optional[str] = ..., messages_max: _Optional[int] = ..., look_back: _Optional[int] = ...) -> None: ...

class LocateResponse(_message.Message):
    __slots__ = ("messages", "has_more", "searched", "has_older")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_FIELD_NUMBER: _ClassVar[int]
    SEARCHED_FIELD_NUMBER: _ClassVar[int]
    HAS_OLDER_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedCompositeFieldContainer[LocatedMessage]
    has_more: bool
    searched: int
    has_older: bool
    def __init__(self, messages: _Optional[_Iterable[_Union[LocatedMessage, _Mapping]]] = ..., has_more: bool = ..., searched: _Optional[int] = ..., has_older: bool = ...) -> None: ...

class LocatedMessage(_message.Message):
    __slots__ = ("partition", "record", "groups", "topic", "is_freed")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    IS_FREED_FIELD_NUMBER: _ClassVar[int]
    partition: int
    record: _common_pb2.Record
    groups: _containers.RepeatedCompositeFieldContainer[LocatedStatus]
    topic: str
    is_freed: bool
    def __init__(self, partition: _Optional[int] = ..., record: _Optional[_Union[_common_pb2.Record, _Mapping]] = ..., groups: _Optional[_Iterable[_Union[LocatedStatus, _Mapping]]] = ..., topic: _Optional[str] = ..., is_freed: bool = ...) -> None: ...

class LocatedStatus(_message.Message):
    __slots__ = ("group", "status", "name")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    group: str
    status: MessageStatus
    name: str
    def __init__(self, group: _Optional[str] = ..., status: _Optional[_Union[MessageStatus, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class DescribeMessageRequest(_message.Message):
    __slots__ = ("topic", "group", "partition", "offset", "wait_ms_max", "topic_id")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_MAX_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    partition: int
    offset: int
    wait_ms_max: int
    topic_id: str
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., partition: _Optional[int] = ..., offset: _Optional[int] = ..., wait_ms_max: _Optional[int] = ..., topic_id: _Optional[str] = ...) -> None: ...

class DescribeMessageResponse(_message.Message):
    __slots__ = ("status", "result")
    STATUS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    status: MessageStatus
    result: MessageResult
    def __init__(self, status: _Optional[_Union[MessageStatus, _Mapping]] = ..., result: _Optional[_Union[MessageResult, _Mapping]] = ...) -> None: ...
