//! The client's side of the protocol, with which a mirror reads its source. It sends no request that changes anything.
//!
//! Invariant: the size of an answer and the number of its elements are limited, and no answer causes a panic.

mod calls;
mod connection;
mod groups;
mod records;

use highwater_service::mirrors::{Broker, Dialer, SourceCall, SourceLogin, SourceResult, Trouble};

pub(crate) use self::connection::CLIENT_ID as MIRROR_CLIENT_ID;
use self::connection::Connection;
use crate::error::KafkaCode;

#[derive(Debug)]
pub(crate) struct KafkaDialer;

impl Dialer for KafkaDialer {
    fn dial<'a>(&'a self, address: &'a str, login: &'a SourceLogin) -> SourceCall<'a, Box<dyn Broker>> {
        Box::pin(async move { Ok(Box::new(Connection::open(address, login).await?) as Box<dyn Broker>) })
    }
}

/// Turns an error code into a result.
fn checked(code: i16) -> SourceResult<()> {
    let known = [
        (KafkaCode::OFFSET_OUT_OF_RANGE, Trouble::OutOfRange, "the offset is out of range"),
        (KafkaCode::UNKNOWN_TOPIC_OR_PARTITION, Trouble::Moved, "the broker does not know the topic"),
        (KafkaCode::UNKNOWN_TOPIC_ID, Trouble::Moved, "the broker does not know the topic"),
        (KafkaCode::LEADER_NOT_AVAILABLE, Trouble::Moved, "the partition has no leader"),
        (KafkaCode::NOT_LEADER_OR_FOLLOWER, Trouble::Moved, "the broker does not lead the partition"),
        (KafkaCode::UNSTABLE_OFFSET_COMMIT, Trouble::Moved, "an open transaction commits a position"),
        (KafkaCode::TOPIC_AUTHORIZATION_FAILED, Trouble::Denied, "the login lacks a permission for the topic"),
        (KafkaCode::GROUP_AUTHORIZATION_FAILED, Trouble::Denied, "the login may not describe the group"),
        (KafkaCode::CLUSTER_AUTHORIZATION_FAILED, Trouble::Denied, "the login lacks a permission for the cluster"),
        (KafkaCode::UNSUPPORTED_SASL_MECHANISM, Trouble::Login, "the broker does not offer this SASL mechanism"),
        (KafkaCode::ILLEGAL_SASL_STATE, Trouble::Login, "the listener takes no SASL login"),
        (KafkaCode::SASL_AUTHENTICATION_FAILED, Trouble::Login, "the broker refuses the login"),
    ];
    match known.into_iter().find(|(known, ..)| known.number() == code) {
        _ if code == KafkaCode::NONE.number() => Ok(()),
        Some((_, kind, text)) => Err(kind.with(text)),
        None => Err(Trouble::Moved.with(format!("the broker answers with error {code}"))),
    }
}

#[cfg(test)]
mod tests;
