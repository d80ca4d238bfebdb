from highwater.v1 import group_pb2 as _group_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class TransactionProducer(_message.Message):
    __slots__ = ("id", "epoch")
    ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    id: int
    epoch: int
    def __init__(self, id: _Optional[int] = ..., epoch: _Optional[int] = ...) -> None: ...

class InitTransactionsRequest(_message.Message):
    __slots__ = ("transactional_id", "timeout_ms")
    TRANSACTIONAL_ID_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    transactional_id: str
    timeout_ms: int
    def __init__(self, transactional_id: _Optional[str] = ..., timeout_ms: _Optional[int] = ...) -> None: ...

class InitTransactionsResponse(_message.Message):
    __slots__ = ("producer",)
    PRODUCER_FIELD_NUMBER: _ClassVar[int]
    producer: TransactionProducer
    def __init__(self, producer: _Optional[_Union[TransactionProducer, _Mapping]] = ...) -> None: ...

class AddPartitionsToTransactionRequest(_message.Message):
    __slots__ = ("transactional_id", "producer", "topic", "partitions")
    TRANSACTIONAL_ID_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    transactional_id: str
    producer: TransactionProducer
    topic: str
    partitions: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, transactional_id: _Optional[str] = ..., producer: _Optional[_Union[TransactionProducer, _Mapping]] = ..., topic: _Optional[str] = ..., partitions: _Optional[_Iterable[int]] = ...) -> None: ...

class AddPartitionsToTransactionResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class AddOffsetsToTransactionRequest(_message.Message):
    __slots__ = ("transactional_id", "producer", "group", "member_id", "generation", "offsets")
    TRANSACTIONAL_ID_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    MEMBER_ID_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    OFFSETS_FIELD_NUMBER: _ClassVar[int]
    transactional_id: str
    producer: TransactionProducer
    group: str
    member_id: str
    generation: int
    offsets: _containers.RepeatedCompositeFieldContainer[_group_pb2.OffsetCommit]
    def __init__(self, transactional_id: _Optional[str] = ..., producer: _Optional[_Union[TransactionProducer, _Mapping]] = ..., group: _Optional[str] = ..., member_id: _Optional[str] = ..., generation: _Optional[int] = ..., offsets: _Optional[_Iterable[_Union[_group_pb2.OffsetCommit, _Mapping]]] = ...) -> None: ...

class AddOffsetsToTransactionResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class EndTransactionRequest(_message.Message):
    __slots__ = ("transactional_id", "producer", "commit")
    TRANSACTIONAL_ID_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_FIELD_NUMBER: _ClassVar[int]
    COMMIT_FIELD_NUMBER: _ClassVar[int]
    transactional_id: str
    producer: TransactionProducer
    commit: bool
    def __init__(self, transactional_id: _Optional[str] = ..., producer: _Optional[_Union[TransactionProducer, _Mapping]] = ..., commit: bool = ...) -> None: ...

class EndTransactionResponse(_message.Message):
    __slots__ = ("producer",)
    PRODUCER_FIELD_NUMBER: _ClassVar[int]
    producer: TransactionProducer
    def __init__(self, producer: _Optional[_Union[TransactionProducer, _Mapping]] = ...) -> None: ...
