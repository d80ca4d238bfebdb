//! Kafka's share groups (KIP-932). On each of its topics, a share group is the queue group of the same name.

pub(crate) mod acks;
pub(crate) mod fetch;
pub(crate) mod members;
pub(crate) mod offsets;
pub(crate) mod queue;
pub(crate) mod request;
pub(crate) mod sessions;
