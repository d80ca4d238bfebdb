//! The way to the operations of SQS and SNS.

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::Client;
use crate::Result;
use crate::sqs::{Account, Sqs};

impl Client {
    /// Returns the operations of SQS and SNS, each of which checks its permissions.
    #[must_use]
    pub fn sqs(&self, account: Account) -> Sqs {
        Sqs { service: self.0.clone(), account }
    }

    /// Answers the call of another node to the leader of an SQS queue.
    pub fn call_sqs_leader(&self, call: Bytes) -> BoxFuture<'_, Result<Bytes>> {
        Box::pin(async move {
            self.check_node()?;
            self.0.while_allowed(self.0.answer_sqs_call(call)).await
        })
    }
}
