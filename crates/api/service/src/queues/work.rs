//! The stream of a worker: delivers messages of all partitions of a topic while the worker has credit, and takes their
//! outcomes.
//!
//! Owns: the worker's credit, which it grants in turns to the partitions that have messages.
//!
//! ```text
//!   requests ─► session ─grant, settle─► deliveries, one per partition
//!   answers  ◄─────────  ◄─messages, settled, available─
//! ```
//!
//! Invariants:
//! - The worker never has more messages than it gave credit for.
//! - The answers that wait for a slow client are bounded: at the limit, no requests are taken and no credit is granted.

mod oversized;
mod session;

use highwater_groups::queue::{GroupId, WorkerId};
use highwater_proto::v1;
use highwater_proto::v1::work_request::Kind;
use highwater_types::PartitionId;

use self::session::{Options, WorkStream};
use super::delivery::Delivery;
use crate::Service;
use crate::answers::{Answers, Requests};
use crate::error::{ApiError, Result};

impl Service {
    /// Delivers messages to a worker, and settles them, until it disconnects or is done.
    pub(crate) async fn work(self, mut requests: Requests<Kind>, answers: Answers<v1::WorkResponse>) -> Result<()> {
        let open = match self.first_request(&mut requests, &answers).await? {
            None => return Ok(()),
            Some(Kind::Open(open)) => open,
            Some(_) => return Err(ApiError::invalid("the first message of a worker's stream must be `open`")),
        };
        let group = GroupId::new(&open.group)?;
        let worker = self.worker_id(&open.worker)?;
        let config = self.prepare_queue(&open.topic, &group, open.partition).await?;
        let mut delivery = Delivery::new(self, open.topic, group, worker, open.keeps_messages)?;
        delivery.is_pinned = if open.credit_lapses { open.is_pinned } else { open.partition.is_some() };
        delivery.is_polling = open.is_polling;
        let options = Options {
            credit: open.credit,
            partition: open.partition.map(PartitionId::new),
            credit_lapses: open.credit_lapses,
            lease_ms: config.lease_ms,
        };
        WorkStream::new(delivery, options, answers)?.run(requests).await
    }

    /// Returns the worker's id, or a generated one if it has no name.
    pub(super) fn worker_id(&self, name: &str) -> Result<WorkerId> {
        match name {
            "" => Ok(WorkerId::new(&format!("worker-{}", self.clock.unique_id().simple()))?),
            name => Ok(WorkerId::new(name)?),
        }
    }
}
