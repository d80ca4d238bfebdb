//! The service of SQS and SNS, and the state that its requests share on a node.

use highwater_api_core::subject;
use highwater_api_queues::QueueService;

subject! {
    /// The service of a request, with the operations of SQS and SNS.
    pub struct SqsService(QueueService)
}
