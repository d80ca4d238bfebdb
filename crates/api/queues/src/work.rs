//! The stream of a worker: delivers messages of all partitions of a topic while the worker has credit, and takes their
//! outcomes.
//!
//! Owns: the worker's credit, which it grants in turns to the partitions that have messages.
//!
//! Invariants:
//! - The worker never has more messages than it gave credit for.
//! - The answers that wait for a slow client are bounded: at the limit, no requests are taken and no credit is granted.

mod admitted;
mod leased;
mod session;
mod unsettled;

use highwater_api_core::answers::{Answers, Requests};
use highwater_api_core::error::{ApiError, Result};
use highwater_proto::v1;
use highwater_proto::v1::work_request::Kind;

use self::session::WorkStream;
use crate::{QueueService, Worker};

impl QueueService {
    /// Delivers messages to a worker, and settles them, until it disconnects or is done.
    pub async fn work(self, mut requests: Requests<Kind>, answers: Answers<v1::WorkResponse>) -> Result<()> {
        let open = match self.first_request(&mut requests, &answers).await? {
            None => return Ok(()),
            Some(Kind::Open(open)) => open,
            Some(_) => return Err(ApiError::invalid("the first message of a worker's stream must be `open`")),
        };
        let mut worker = Worker::new(&self, &open.topic, &open.group, &open.worker, open.partition)?;
        let config = self.prepare_queue(&open.topic, &worker.group, open.partition).await?;
        worker.is_pinned &= open.is_pinned || !open.credit_lapses;
        worker.is_polling = open.is_polling;
        let _listed = self.note_worker(Some(worker.topic.id), worker.group.as_str(), worker.name.as_str());
        WorkStream::new(worker, &open, config.lease_ms, answers)?.run(requests).await
    }
}
