//! Kafka's share groups (KIP-932). On each of its topics, a share group is the queue group of the same name.

pub mod acks;
pub mod fetch;
pub(crate) mod members;
pub mod offsets;
pub(crate) mod request;
pub mod sessions;
