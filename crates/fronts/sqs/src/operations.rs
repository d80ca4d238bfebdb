//! The actions of SQS and SNS in the terms of the service.
//!
//! Owns: Amazon's limits and the texts of their errors; the form of a message as a record.
//!
//! Never: knows JSON requests, the Query protocol or the URL of a queue.

mod attributes;
mod checks;
mod error;
mod message;
mod messages;
mod move_tasks;
mod policy;
mod queues;
mod receipt;
mod record;
mod redrive;
pub(crate) mod sns;
mod tags;

use std::sync::Arc;

use highwater_runtime::clock::Clock;
pub(crate) use highwater_service::sqs::MoveStatus;
use highwater_service::sqs::SqsOperations;

pub(crate) use self::checks::{check_batch, is_trace_header};
pub(crate) use self::error::{ErrorKind, Result, SqsError};
pub(crate) use self::message::{Attribute, Attributes, Message, NewMessage, Receive, ReceivedMessage, Sent};
pub(crate) use self::queues::{Paging, QueuePage};

/// The operations of SQS and SNS for one request.
#[derive(Clone, Debug)]
pub(crate) struct Sqs {
    pub(crate) service: SqsOperations,
    pub(crate) clock: Clock,
    pub(crate) account: Account,
    pub(crate) issuer: sns::Issuer,
}

/// The account and the region in the ARNs of an answer. All regions have the same queues and topics.
#[derive(Clone, Debug)]
pub struct Account {
    /// Twelve digits.
    pub id: Arc<str>,
    /// Such as `us-east-1`.
    pub region: Arc<str>,
}

impl Account {
    /// Returns the ARN of something that belongs to the service `sqs` or `sns`.
    pub(crate) fn arn(&self, service: &str, name: &str) -> String {
        format!("arn:aws:{service}:{}:{}:{name}", self.region, self.id)
    }

    /// Returns the ARN of a user, or of the account itself.
    pub(crate) fn principal(&self, user: Option<&str>) -> String {
        user.map_or_else(
            || format!("arn:aws:iam::{}:root", self.id),
            |user| format!("arn:aws:iam::{}:user/{user}", self.id),
        )
    }

    pub(crate) fn name_in<'a>(&self, service: &str, arn: &'a str) -> Option<&'a str> {
        match arn.splitn(6, ':').collect::<Vec<_>>()[..] {
            ["arn", _, its_service, _, id, name] if its_service == service && id == &*self.id => Some(name),
            _ => None,
        }
    }
}

impl Sqs {
    /// Returns the account of the request.
    pub(crate) const fn account(&self) -> &Account {
        &self.account
    }
}
