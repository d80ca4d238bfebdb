//! The queues of Amazon SQS and the topics of SNS. A queue is a topic with one partition and the queue group `sqs`.
//!
//! Owns: Amazon's limits and the texts of their errors; the form of a message as a record; the move of dead letters.
//!
//! Never: knows JSON requests, the Query protocol or the URL of a queue.

mod attributes;
mod calls;
mod changes;
mod checks;
mod error;
mod leader;
mod message;
mod messages;
mod move_tasks;
mod moves;
mod policy;
mod polls;
mod queues;
mod receipt;
mod record;
mod redrive;
pub mod sns;
mod store;
mod tags;

use std::sync::Arc;

use highwater_metadata::{Access, SqsQueue};
pub use highwater_metadata::{MoveStatus, MoveTask};
use highwater_types::Operation;

pub use self::checks::check_batch;
pub use self::error::{ErrorKind, Result, SqsError};
pub use self::message::{Attribute, Attributes, Message, NewMessage, Receive, ReceivedMessage, Sent};
pub(crate) use self::polls::Polls;
pub use self::queues::{Paging, QueuePage};
use crate::Service;

/// The operations of SQS and SNS for one request.
#[derive(Clone, Debug)]
pub struct Sqs {
    pub(crate) service: Service,
    pub(crate) account: Account,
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
    #[must_use]
    pub fn arn(&self, service: &str, name: &str) -> String {
        format!("arn:aws:{service}:{}:{}:{name}", self.region, self.id)
    }

    /// Returns the name in an ARN of this account and of a service.
    #[must_use]
    pub fn name_in<'a>(&self, service: &str, arn: &'a str) -> Option<&'a str> {
        match arn.splitn(6, ':').collect::<Vec<_>>()[..] {
            ["arn", _, its_service, _, id, name] if its_service == service && id == &*self.id => Some(name),
            _ => None,
        }
    }
}

impl Sqs {
    /// Returns the account of the request.
    #[must_use]
    pub const fn account(&self) -> &Account {
        &self.account
    }

    /// Returns a queue with whose topic the client may do something for as long as the request lasts.
    fn permitted_queue(&self, action: &'static str, operation: Operation, name: &str) -> Result<Arc<SqsQueue>> {
        self.service.hold_access(action, &Access::topic(operation, name))?;
        self.service.sqs_queue(name)
    }
}

impl Service {
    fn sqs_queue(&self, name: &str) -> Result<Arc<SqsQueue>> {
        self.router.image().sqs_queue(name).cloned().ok_or_else(SqsError::no_queue)
    }
}
