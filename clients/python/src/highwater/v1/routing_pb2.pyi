from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class RoutingChange(_message.Message):
    __slots__ = ("changed",)
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    changed: bool
    def __init__(self, changed: bool = ...) -> None: ...

class VirtualHost(_message.Message):
    __slots__ = ("name", "exchanges", "queues", "bindings")
    NAME_FIELD_NUMBER: _ClassVar[int]
    EXCHANGES_FIELD_NUMBER: _ClassVar[int]
    QUEUES_FIELD_NUMBER: _ClassVar[int]
    BINDINGS_FIELD_NUMBER: _ClassVar[int]
    name: str
    exchanges: int
    queues: int
    bindings: int
    def __init__(self, name: _Optional[str] = ..., exchanges: _Optional[int] = ..., queues: _Optional[int] = ..., bindings: _Optional[int] = ...) -> None: ...

class ListVirtualHostsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListVirtualHostsResponse(_message.Message):
    __slots__ = ("virtual_hosts",)
    VIRTUAL_HOSTS_FIELD_NUMBER: _ClassVar[int]
    virtual_hosts: _containers.RepeatedCompositeFieldContainer[VirtualHost]
    def __init__(self, virtual_hosts: _Optional[_Iterable[_Union[VirtualHost, _Mapping]]] = ...) -> None: ...

class DeclareVirtualHostRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class RemoveVirtualHostRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class Policy(_message.Message):
    __slots__ = ("vhost", "name", "operator", "pattern", "apply_to", "priority", "definition")
    VHOST_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    APPLY_TO_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    name: str
    operator: bool
    pattern: str
    apply_to: str
    priority: int
    definition: str
    def __init__(self, vhost: _Optional[str] = ..., name: _Optional[str] = ..., operator: bool = ..., pattern: _Optional[str] = ..., apply_to: _Optional[str] = ..., priority: _Optional[int] = ..., definition: _Optional[str] = ...) -> None: ...

class ListPoliciesRequest(_message.Message):
    __slots__ = ("vhost",)
    VHOST_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    def __init__(self, vhost: _Optional[str] = ...) -> None: ...

class ListPoliciesResponse(_message.Message):
    __slots__ = ("policies",)
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    policies: _containers.RepeatedCompositeFieldContainer[Policy]
    def __init__(self, policies: _Optional[_Iterable[_Union[Policy, _Mapping]]] = ...) -> None: ...

class SetPolicyResponse(_message.Message):
    __slots__ = ("created",)
    CREATED_FIELD_NUMBER: _ClassVar[int]
    created: bool
    def __init__(self, created: bool = ...) -> None: ...

class RemovePolicyRequest(_message.Message):
    __slots__ = ("vhost", "name", "operator")
    VHOST_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    name: str
    operator: bool
    def __init__(self, vhost: _Optional[str] = ..., name: _Optional[str] = ..., operator: bool = ...) -> None: ...

class Exchange(_message.Message):
    __slots__ = ("vhost", "name", "kind", "durable", "auto_delete", "internal", "arguments")
    VHOST_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    DURABLE_FIELD_NUMBER: _ClassVar[int]
    AUTO_DELETE_FIELD_NUMBER: _ClassVar[int]
    INTERNAL_FIELD_NUMBER: _ClassVar[int]
    ARGUMENTS_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    name: str
    kind: str
    durable: bool
    auto_delete: bool
    internal: bool
    arguments: str
    def __init__(self, vhost: _Optional[str] = ..., name: _Optional[str] = ..., kind: _Optional[str] = ..., durable: bool = ..., auto_delete: bool = ..., internal: bool = ..., arguments: _Optional[str] = ...) -> None: ...

class ListExchangesRequest(_message.Message):
    __slots__ = ("vhost",)
    VHOST_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    def __init__(self, vhost: _Optional[str] = ...) -> None: ...

class ListExchangesResponse(_message.Message):
    __slots__ = ("exchanges",)
    EXCHANGES_FIELD_NUMBER: _ClassVar[int]
    exchanges: _containers.RepeatedCompositeFieldContainer[Exchange]
    def __init__(self, exchanges: _Optional[_Iterable[_Union[Exchange, _Mapping]]] = ...) -> None: ...

class RemoveExchangeRequest(_message.Message):
    __slots__ = ("vhost", "name", "if_unused")
    VHOST_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    IF_UNUSED_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    name: str
    if_unused: bool
    def __init__(self, vhost: _Optional[str] = ..., name: _Optional[str] = ..., if_unused: bool = ...) -> None: ...

class Binding(_message.Message):
    __slots__ = ("vhost", "source", "destination_kind", "destination", "routing_key", "arguments")
    VHOST_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    DESTINATION_KIND_FIELD_NUMBER: _ClassVar[int]
    DESTINATION_FIELD_NUMBER: _ClassVar[int]
    ROUTING_KEY_FIELD_NUMBER: _ClassVar[int]
    ARGUMENTS_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    source: str
    destination_kind: str
    destination: str
    routing_key: str
    arguments: str
    def __init__(self, vhost: _Optional[str] = ..., source: _Optional[str] = ..., destination_kind: _Optional[str] = ..., destination: _Optional[str] = ..., routing_key: _Optional[str] = ..., arguments: _Optional[str] = ...) -> None: ...

class ListBindingsRequest(_message.Message):
    __slots__ = ("vhost",)
    VHOST_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    def __init__(self, vhost: _Optional[str] = ...) -> None: ...

class ListBindingsResponse(_message.Message):
    __slots__ = ("bindings",)
    BINDINGS_FIELD_NUMBER: _ClassVar[int]
    bindings: _containers.RepeatedCompositeFieldContainer[Binding]
    def __init__(self, bindings: _Optional[_Iterable[_Union[Binding, _Mapping]]] = ...) -> None: ...

class RemoveBindingRequest(_message.Message):
    __slots__ = ("binding",)
    BINDING_FIELD_NUMBER: _ClassVar[int]
    binding: Binding
    def __init__(self, binding: _Optional[_Union[Binding, _Mapping]] = ...) -> None: ...

class LookupRouteRequest(_message.Message):
    __slots__ = ("vhost", "exchange", "routing_key", "headers")
    VHOST_FIELD_NUMBER: _ClassVar[int]
    EXCHANGE_FIELD_NUMBER: _ClassVar[int]
    ROUTING_KEY_FIELD_NUMBER: _ClassVar[int]
    HEADERS_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    exchange: str
    routing_key: str
    headers: str
    def __init__(self, vhost: _Optional[str] = ..., exchange: _Optional[str] = ..., routing_key: _Optional[str] = ..., headers: _Optional[str] = ...) -> None: ...

class LookupRouteResponse(_message.Message):
    __slots__ = ("queues", "topics")
    QUEUES_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    queues: _containers.RepeatedCompositeFieldContainer[NamedQueue]
    topics: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, queues: _Optional[_Iterable[_Union[NamedQueue, _Mapping]]] = ..., topics: _Optional[_Iterable[str]] = ...) -> None: ...

class NamedQueue(_message.Message):
    __slots__ = ("vhost", "name", "kind", "durable", "auto_delete", "exclusive", "arguments", "topic", "node", "counts", "policy", "operator_policy", "policy_definition")
    VHOST_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    DURABLE_FIELD_NUMBER: _ClassVar[int]
    AUTO_DELETE_FIELD_NUMBER: _ClassVar[int]
    EXCLUSIVE_FIELD_NUMBER: _ClassVar[int]
    ARGUMENTS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    COUNTS_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_POLICY_FIELD_NUMBER: _ClassVar[int]
    POLICY_DEFINITION_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    name: str
    kind: str
    durable: bool
    auto_delete: bool
    exclusive: bool
    arguments: str
    topic: str
    node: int
    counts: NamedQueueCounts
    policy: str
    operator_policy: str
    policy_definition: str
    def __init__(self, vhost: _Optional[str] = ..., name: _Optional[str] = ..., kind: _Optional[str] = ..., durable: bool = ..., auto_delete: bool = ..., exclusive: bool = ..., arguments: _Optional[str] = ..., topic: _Optional[str] = ..., node: _Optional[int] = ..., counts: _Optional[_Union[NamedQueueCounts, _Mapping]] = ..., policy: _Optional[str] = ..., operator_policy: _Optional[str] = ..., policy_definition: _Optional[str] = ...) -> None: ...

class NamedQueueCounts(_message.Message):
    __slots__ = ("ready", "unacked", "consumers", "traffic")
    READY_FIELD_NUMBER: _ClassVar[int]
    UNACKED_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    TRAFFIC_FIELD_NUMBER: _ClassVar[int]
    ready: int
    unacked: int
    consumers: int
    traffic: NamedQueueTraffic
    def __init__(self, ready: _Optional[int] = ..., unacked: _Optional[int] = ..., consumers: _Optional[int] = ..., traffic: _Optional[_Union[NamedQueueTraffic, _Mapping]] = ...) -> None: ...

class NamedQueueTraffic(_message.Message):
    __slots__ = ("published", "delivered", "acked", "publish_rate", "deliver_rate")
    PUBLISHED_FIELD_NUMBER: _ClassVar[int]
    DELIVERED_FIELD_NUMBER: _ClassVar[int]
    ACKED_FIELD_NUMBER: _ClassVar[int]
    PUBLISH_RATE_FIELD_NUMBER: _ClassVar[int]
    DELIVER_RATE_FIELD_NUMBER: _ClassVar[int]
    published: int
    delivered: int
    acked: int
    publish_rate: int
    deliver_rate: int
    def __init__(self, published: _Optional[int] = ..., delivered: _Optional[int] = ..., acked: _Optional[int] = ..., publish_rate: _Optional[int] = ..., deliver_rate: _Optional[int] = ...) -> None: ...

class ListNamedQueuesRequest(_message.Message):
    __slots__ = ("vhost", "name", "with_counts")
    VHOST_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    WITH_COUNTS_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    name: str
    with_counts: bool
    def __init__(self, vhost: _Optional[str] = ..., name: _Optional[str] = ..., with_counts: bool = ...) -> None: ...

class ListNamedQueuesResponse(_message.Message):
    __slots__ = ("queues",)
    QUEUES_FIELD_NUMBER: _ClassVar[int]
    queues: _containers.RepeatedCompositeFieldContainer[NamedQueue]
    def __init__(self, queues: _Optional[_Iterable[_Union[NamedQueue, _Mapping]]] = ...) -> None: ...

class DeclareNamedQueueRequest(_message.Message):
    __slots__ = ("vhost", "name", "arguments")
    VHOST_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    ARGUMENTS_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    name: str
    arguments: str
    def __init__(self, vhost: _Optional[str] = ..., name: _Optional[str] = ..., arguments: _Optional[str] = ...) -> None: ...

class RemoveNamedQueueRequest(_message.Message):
    __slots__ = ("vhost", "name")
    VHOST_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    name: str
    def __init__(self, vhost: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class PublishToExchangeRequest(_message.Message):
    __slots__ = ("vhost", "exchange", "routing_key", "body", "headers", "content_type")
    VHOST_FIELD_NUMBER: _ClassVar[int]
    EXCHANGE_FIELD_NUMBER: _ClassVar[int]
    ROUTING_KEY_FIELD_NUMBER: _ClassVar[int]
    BODY_FIELD_NUMBER: _ClassVar[int]
    HEADERS_FIELD_NUMBER: _ClassVar[int]
    CONTENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    exchange: str
    routing_key: str
    body: bytes
    headers: str
    content_type: str
    def __init__(self, vhost: _Optional[str] = ..., exchange: _Optional[str] = ..., routing_key: _Optional[str] = ..., body: _Optional[bytes] = ..., headers: _Optional[str] = ..., content_type: _Optional[str] = ...) -> None: ...

class PublishToExchangeResponse(_message.Message):
    __slots__ = ("copies",)
    COPIES_FIELD_NUMBER: _ClassVar[int]
    copies: int
    def __init__(self, copies: _Optional[int] = ...) -> None: ...

class AmqpConnection(_message.Message):
    __slots__ = ("node", "number", "vhost", "user", "address", "name", "product", "encrypted", "connected_at_ms", "channels", "consumers", "blocked_by", "claimed_user", "local_address", "open_channels", "container")
    NODE_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    VHOST_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PRODUCT_FIELD_NUMBER: _ClassVar[int]
    ENCRYPTED_FIELD_NUMBER: _ClassVar[int]
    CONNECTED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    CHANNELS_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    BLOCKED_BY_FIELD_NUMBER: _ClassVar[int]
    CLAIMED_USER_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    OPEN_CHANNELS_FIELD_NUMBER: _ClassVar[int]
    CONTAINER_FIELD_NUMBER: _ClassVar[int]
    node: int
    number: int
    vhost: str
    user: str
    address: str
    name: str
    product: str
    encrypted: bool
    connected_at_ms: int
    channels: int
    consumers: _containers.RepeatedCompositeFieldContainer[AmqpConsumer]
    blocked_by: str
    claimed_user: str
    local_address: str
    open_channels: _containers.RepeatedCompositeFieldContainer[AmqpChannel]
    container: str
    def __init__(self, node: _Optional[int] = ..., number: _Optional[int] = ..., vhost: _Optional[str] = ..., user: _Optional[str] = ..., address: _Optional[str] = ..., name: _Optional[str] = ..., product: _Optional[str] = ..., encrypted: bool = ..., connected_at_ms: _Optional[int] = ..., channels: _Optional[int] = ..., consumers: _Optional[_Iterable[_Union[AmqpConsumer, _Mapping]]] = ..., blocked_by: _Optional[str] = ..., claimed_user: _Optional[str] = ..., local_address: _Optional[str] = ..., open_channels: _Optional[_Iterable[_Union[AmqpChannel, _Mapping]]] = ..., container: _Optional[str] = ...) -> None: ...

class AmqpChannel(_message.Message):
    __slots__ = ("number", "prefetch", "shared_prefetch", "confirms", "transactional", "unacked", "unconfirmed")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    PREFETCH_FIELD_NUMBER: _ClassVar[int]
    SHARED_PREFETCH_FIELD_NUMBER: _ClassVar[int]
    CONFIRMS_FIELD_NUMBER: _ClassVar[int]
    TRANSACTIONAL_FIELD_NUMBER: _ClassVar[int]
    UNACKED_FIELD_NUMBER: _ClassVar[int]
    UNCONFIRMED_FIELD_NUMBER: _ClassVar[int]
    number: int
    prefetch: int
    shared_prefetch: int
    confirms: bool
    transactional: bool
    unacked: int
    unconfirmed: int
    def __init__(self, number: _Optional[int] = ..., prefetch: _Optional[int] = ..., shared_prefetch: _Optional[int] = ..., confirms: bool = ..., transactional: bool = ..., unacked: _Optional[int] = ..., unconfirmed: _Optional[int] = ...) -> None: ...

class AmqpConsumer(_message.Message):
    __slots__ = ("channel", "tag", "queue", "prefetch", "needs_ack", "exclusive", "unacked", "arguments")
    CHANNEL_FIELD_NUMBER: _ClassVar[int]
    TAG_FIELD_NUMBER: _ClassVar[int]
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    PREFETCH_FIELD_NUMBER: _ClassVar[int]
    NEEDS_ACK_FIELD_NUMBER: _ClassVar[int]
    EXCLUSIVE_FIELD_NUMBER: _ClassVar[int]
    UNACKED_FIELD_NUMBER: _ClassVar[int]
    ARGUMENTS_FIELD_NUMBER: _ClassVar[int]
    channel: int
    tag: str
    queue: str
    prefetch: int
    needs_ack: bool
    exclusive: bool
    unacked: int
    arguments: str
    def __init__(self, channel: _Optional[int] = ..., tag: _Optional[str] = ..., queue: _Optional[str] = ..., prefetch: _Optional[int] = ..., needs_ack: bool = ..., exclusive: bool = ..., unacked: _Optional[int] = ..., arguments: _Optional[str] = ...) -> None: ...

class ListConnectionsRequest(_message.Message):
    __slots__ = ("vhost", "with_channels")
    VHOST_FIELD_NUMBER: _ClassVar[int]
    WITH_CHANNELS_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    with_channels: bool
    def __init__(self, vhost: _Optional[str] = ..., with_channels: bool = ...) -> None: ...

class ListConnectionsResponse(_message.Message):
    __slots__ = ("connections", "silent_nodes")
    CONNECTIONS_FIELD_NUMBER: _ClassVar[int]
    SILENT_NODES_FIELD_NUMBER: _ClassVar[int]
    connections: _containers.RepeatedCompositeFieldContainer[AmqpConnection]
    silent_nodes: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, connections: _Optional[_Iterable[_Union[AmqpConnection, _Mapping]]] = ..., silent_nodes: _Optional[_Iterable[int]] = ...) -> None: ...

class ExportDefinitionsRequest(_message.Message):
    __slots__ = ("vhost",)
    VHOST_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    def __init__(self, vhost: _Optional[str] = ...) -> None: ...

class ExportDefinitionsResponse(_message.Message):
    __slots__ = ("json",)
    JSON_FIELD_NUMBER: _ClassVar[int]
    json: str
    def __init__(self, json: _Optional[str] = ...) -> None: ...

class ImportDefinitionsRequest(_message.Message):
    __slots__ = ("json", "vhost", "validate_only")
    JSON_FIELD_NUMBER: _ClassVar[int]
    VHOST_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    json: bytes
    vhost: str
    validate_only: bool
    def __init__(self, json: _Optional[bytes] = ..., vhost: _Optional[str] = ..., validate_only: bool = ...) -> None: ...

class ImportDefinitionsResponse(_message.Message):
    __slots__ = ("virtual_hosts", "exchanges", "queues", "bindings", "existing", "skipped", "policies", "users", "permissions", "limits")
    VIRTUAL_HOSTS_FIELD_NUMBER: _ClassVar[int]
    EXCHANGES_FIELD_NUMBER: _ClassVar[int]
    QUEUES_FIELD_NUMBER: _ClassVar[int]
    BINDINGS_FIELD_NUMBER: _ClassVar[int]
    EXISTING_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    USERS_FIELD_NUMBER: _ClassVar[int]
    PERMISSIONS_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    virtual_hosts: int
    exchanges: int
    queues: int
    bindings: int
    existing: int
    skipped: _containers.RepeatedCompositeFieldContainer[SkippedDefinition]
    policies: int
    users: int
    permissions: int
    limits: int
    def __init__(self, virtual_hosts: _Optional[int] = ..., exchanges: _Optional[int] = ..., queues: _Optional[int] = ..., bindings: _Optional[int] = ..., existing: _Optional[int] = ..., skipped: _Optional[_Iterable[_Union[SkippedDefinition, _Mapping]]] = ..., policies: _Optional[int] = ..., users: _Optional[int] = ..., permissions: _Optional[int] = ..., limits: _Optional[int] = ...) -> None: ...

class SkippedDefinition(_message.Message):
    __slots__ = ("what", "advice")
    WHAT_FIELD_NUMBER: _ClassVar[int]
    ADVICE_FIELD_NUMBER: _ClassVar[int]
    what: str
    advice: str
    def __init__(self, what: _Optional[str] = ..., advice: _Optional[str] = ...) -> None: ...
