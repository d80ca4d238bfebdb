//! The names of spans and attributes. Where OpenTelemetry has a convention for messaging, they follow it.

/// The name under which the collector lists this server, unless `OTEL_SERVICE_NAME` gives another.
pub(super) const SERVICE: &str = "highwater";

/// What a client does, at the beginning of a span's name; the topic follows.
pub(super) const PRODUCE: &str = "produce";
/// What this server does for a reader.
pub(super) const DELIVER: &str = "deliver";

pub(super) const SYSTEM: &str = "messaging.system";
/// `PRODUCE` or `DELIVER`.
pub(super) const OPERATION_NAME: &str = "messaging.operation.name";
/// The kind of operation in the words of the convention: `send` or `receive`.
pub(super) const OPERATION_TYPE: &str = "messaging.operation.type";
pub(super) const TOPIC: &str = "messaging.destination.name";
pub(super) const PARTITION: &str = "messaging.destination.partition.id";
pub(super) const GROUP: &str = "messaging.consumer.group.name";
pub(super) const RECORDS: &str = "messaging.batch.message_count";
/// The offset of the first record. The convention has a name for it only for Kafka, whose offsets these are.
pub(super) const OFFSET: &str = "messaging.kafka.offset";
/// The name of the front: `grpc`, `http` or `kafka`.
pub(super) const PROTOCOL: &str = "network.protocol.name";
/// The code of a failure, as clients of `highwater.v1` get it.
pub(super) const ERROR: &str = "error.type";
