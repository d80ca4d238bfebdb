from highwater.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SetScheduleRequest(_message.Message):
    __slots__ = ("topic", "name", "cron", "interval_ms", "time_zone", "record", "catch_up", "skip_overlap")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    CRON_FIELD_NUMBER: _ClassVar[int]
    INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    TIME_ZONE_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    CATCH_UP_FIELD_NUMBER: _ClassVar[int]
    SKIP_OVERLAP_FIELD_NUMBER: _ClassVar[int]
    topic: str
    name: str
    cron: str
    interval_ms: int
    time_zone: str
    record: _common_pb2.Record
    catch_up: int
    skip_overlap: bool
    def __init__(self, topic: _Optional[str] = ..., name: _Optional[str] = ..., cron: _Optional[str] = ..., interval_ms: _Optional[int] = ..., time_zone: _Optional[str] = ..., record: _Optional[_Union[_common_pb2.Record, _Mapping]] = ..., catch_up: _Optional[int] = ..., skip_overlap: bool = ...) -> None: ...

class SetScheduleResponse(_message.Message):
    __slots__ = ("schedule", "is_new")
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    IS_NEW_FIELD_NUMBER: _ClassVar[int]
    schedule: Schedule
    is_new: bool
    def __init__(self, schedule: _Optional[_Union[Schedule, _Mapping]] = ..., is_new: bool = ...) -> None: ...

class Schedule(_message.Message):
    __slots__ = ("topic", "name", "cron", "interval_ms", "time_zone", "record", "catch_up", "skip_overlap", "is_paused", "owner", "partition", "next", "problem")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    CRON_FIELD_NUMBER: _ClassVar[int]
    INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    TIME_ZONE_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    CATCH_UP_FIELD_NUMBER: _ClassVar[int]
    SKIP_OVERLAP_FIELD_NUMBER: _ClassVar[int]
    IS_PAUSED_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    topic: str
    name: str
    cron: str
    interval_ms: int
    time_zone: str
    record: _common_pb2.Record
    catch_up: int
    skip_overlap: bool
    is_paused: bool
    owner: str
    partition: int
    next: _containers.RepeatedCompositeFieldContainer[ScheduleTime]
    problem: str
    def __init__(self, topic: _Optional[str] = ..., name: _Optional[str] = ..., cron: _Optional[str] = ..., interval_ms: _Optional[int] = ..., time_zone: _Optional[str] = ..., record: _Optional[_Union[_common_pb2.Record, _Mapping]] = ..., catch_up: _Optional[int] = ..., skip_overlap: bool = ..., is_paused: bool = ..., owner: _Optional[str] = ..., partition: _Optional[int] = ..., next: _Optional[_Iterable[_Union[ScheduleTime, _Mapping]]] = ..., problem: _Optional[str] = ...) -> None: ...

class ScheduleTime(_message.Message):
    __slots__ = ("timestamp_ms", "local")
    TIMESTAMP_MS_FIELD_NUMBER: _ClassVar[int]
    LOCAL_FIELD_NUMBER: _ClassVar[int]
    timestamp_ms: int
    local: str
    def __init__(self, timestamp_ms: _Optional[int] = ..., local: _Optional[str] = ...) -> None: ...

class DescribeScheduleRequest(_message.Message):
    __slots__ = ("topic", "name")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    topic: str
    name: str
    def __init__(self, topic: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class DescribeScheduleResponse(_message.Message):
    __slots__ = ("schedule", "runs", "stored", "missed", "skipped", "refused")
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    RUNS_FIELD_NUMBER: _ClassVar[int]
    STORED_FIELD_NUMBER: _ClassVar[int]
    MISSED_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    schedule: Schedule
    runs: _containers.RepeatedCompositeFieldContainer[ScheduleRun]
    stored: int
    missed: int
    skipped: int
    refused: int
    def __init__(self, schedule: _Optional[_Union[Schedule, _Mapping]] = ..., runs: _Optional[_Iterable[_Union[ScheduleRun, _Mapping]]] = ..., stored: _Optional[int] = ..., missed: _Optional[int] = ..., skipped: _Optional[int] = ..., refused: _Optional[int] = ...) -> None: ...

class ScheduleRun(_message.Message):
    __slots__ = ("outcome", "planned", "occurrences", "at_ms", "offset")
    class Outcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        OUTCOME_UNSPECIFIED: _ClassVar[ScheduleRun.Outcome]
        OUTCOME_STORED: _ClassVar[ScheduleRun.Outcome]
        OUTCOME_MISSED: _ClassVar[ScheduleRun.Outcome]
        OUTCOME_SKIPPED: _ClassVar[ScheduleRun.Outcome]
        OUTCOME_REFUSED: _ClassVar[ScheduleRun.Outcome]
    OUTCOME_UNSPECIFIED: ScheduleRun.Outcome
    OUTCOME_STORED: ScheduleRun.Outcome
    OUTCOME_MISSED: ScheduleRun.Outcome
    OUTCOME_SKIPPED: ScheduleRun.Outcome
    OUTCOME_REFUSED: ScheduleRun.Outcome
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    PLANNED_FIELD_NUMBER: _ClassVar[int]
    OCCURRENCES_FIELD_NUMBER: _ClassVar[int]
    AT_MS_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    outcome: ScheduleRun.Outcome
    planned: ScheduleTime
    occurrences: int
    at_ms: int
    offset: int
    def __init__(self, outcome: _Optional[_Union[ScheduleRun.Outcome, str]] = ..., planned: _Optional[_Union[ScheduleTime, _Mapping]] = ..., occurrences: _Optional[int] = ..., at_ms: _Optional[int] = ..., offset: _Optional[int] = ...) -> None: ...

class ListSchedulesRequest(_message.Message):
    __slots__ = ("topic", "page")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PAGE_FIELD_NUMBER: _ClassVar[int]
    topic: str
    page: str
    def __init__(self, topic: _Optional[str] = ..., page: _Optional[str] = ...) -> None: ...

class ListSchedulesResponse(_message.Message):
    __slots__ = ("schedules", "next_page")
    SCHEDULES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_FIELD_NUMBER: _ClassVar[int]
    schedules: _containers.RepeatedCompositeFieldContainer[Schedule]
    next_page: str
    def __init__(self, schedules: _Optional[_Iterable[_Union[Schedule, _Mapping]]] = ..., next_page: _Optional[str] = ...) -> None: ...

class PauseScheduleRequest(_message.Message):
    __slots__ = ("topic", "name", "resume")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    topic: str
    name: str
    resume: bool
    def __init__(self, topic: _Optional[str] = ..., name: _Optional[str] = ..., resume: bool = ...) -> None: ...

class PauseScheduleResponse(_message.Message):
    __slots__ = ("schedule",)
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    schedule: Schedule
    def __init__(self, schedule: _Optional[_Union[Schedule, _Mapping]] = ...) -> None: ...

class DeleteScheduleRequest(_message.Message):
    __slots__ = ("topic", "name")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    topic: str
    name: str
    def __init__(self, topic: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class DeleteScheduleResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
