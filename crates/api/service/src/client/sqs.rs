//! The way to the operations of SQS and SNS.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_api_sqs::SqsOperations;

use super::Client;
use crate::Result;

impl Client {
    /// Returns the operations of SQS and SNS, each of which checks its permissions.
    pub fn sqs(&self) -> SqsOperations {
        SqsOperations::new(&self.0)
    }

    /// Answers the call of a node below feature level 14 to the leader of an SQS queue.
    pub fn call_sqs_leader(&self, call: Bytes) -> BoxFuture<'_, Result<Bytes>> {
        Box::pin(async move {
            self.check_node()?;
            self.0.while_allowed(self.0.relay().answer_node(call)).await
        })
    }
}
