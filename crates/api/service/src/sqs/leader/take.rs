//! Leases the visible messages of a queue, and reads their records.

use std::time::Duration;

use highwater_groups::queue::{Answer, Command, Lease, Outcome, Stall};
use highwater_types::{Offset, Timestamp};

use super::Leader;
use crate::Result;
use crate::queues::mismatched;
use crate::queues::records::{BUCKET_WAIT, read_in_time};
use crate::sqs::calls::{Delivery, Record, Reply};

/// With a visibility timeout of 0, messages are leased for this long while their records are read.
const LOOK_MS: u64 = 5_000;
/// The longest time that a receive spends on dead letters.
const MOVE_TIMEOUT: Duration = Duration::from_secs(1);

impl Leader<'_> {
    pub(super) async fn receive(&self, max: usize, visibility_ms: u64) -> Result<Reply> {
        self.queues().activity().polled(&self.group, &self.worker, false);
        let reply = self.take(max, if visibility_ms == 0 { LOOK_MS } else { visibility_ms }).await?;
        if reply.deliveries.is_empty() && self.has_dead_letters() {
            // Programs expect a message in the dead-letter queue once a receive has passed it over.
            let _the_sweep_repeats_it = tokio::time::timeout(MOVE_TIMEOUT, self.move_dead_letters()).await;
        } else if visibility_ms == 0 {
            self.hide(&reply.deliveries.iter().map(|delivery| (delivery.token, 0)).collect::<Vec<_>>()).await?;
        }
        Ok(reply)
    }

    pub(in crate::sqs) async fn take(&self, max: usize, lease_ms: u64) -> Result<Reply> {
        let (mut leases, mut stall) = self.lease(max, lease_ms).await?;
        // A receive gets what was sent before it. An inspection waits until the queue has read that.
        if stall == Some(Stall::Unscanned) {
            self.give_back(&leases, &Outcome::Unsent).await;
            self.queues().inspect(&self.group, |_, _, _| ()).await?;
            (leases, stall) = self.lease(max, lease_ms).await?;
        }
        if leases.is_empty() {
            return Ok(Reply {
                is_over_limit: matches!(stall, Some(Stall::GroupCap | Stall::WorkerCap)),
                ..Reply::default()
            });
        }
        let deliveries = self.read(&mut leases).await;
        self.give_back(&leases, &Outcome::Unsent).await;
        Ok(Reply { deliveries: deliveries?, ..Reply::default() })
    }

    async fn lease(&self, max: usize, lease_ms: u64) -> Result<(Vec<(Lease, Timestamp)>, Option<Stall>)> {
        match self.ask(Command::Receive { worker: self.worker.clone(), max, lease_ms }).await? {
            Answer::Receive(leases, stall) => Ok((leases, stall)),
            other => Err(mismatched(&other)),
        }
    }

    /// Takes the leases whose records fit into an answer. These are the oldest, so no group loses its order.
    async fn read(&self, leases: &mut Vec<(Lease, Timestamp)>) -> Result<Vec<Delivery>> {
        self.queues().confirm_leader().await?;
        let mut offsets: Vec<Offset> = leases.iter().map(|(lease, _)| lease.offset).collect();
        offsets.sort_unstable();
        let (mut records, searched) = read_in_time(&self.replica.handle, &offsets, BUCKET_WAIT).await?;
        let mut deliveries = Vec::with_capacity(records.len());
        leases.retain(|&(Lease { offset, token, attempt, .. }, first_received_at)| {
            let Some(record) = records.remove(&offset).map(Record) else { return true };
            deliveries.push(Delivery { record, token, attempt, first_received_at });
            false
        });
        let in_log = self.replica.log_start()..offsets.get(searched).copied().unwrap_or(Offset::MAX);
        let compacted: Vec<_> = leases.extract_if(.., |(lease, _)| in_log.contains(&lease.offset)).collect();
        self.give_back(&compacted, &Outcome::Vanished).await;
        Ok(deliveries)
    }

    async fn give_back(&self, leases: &[(Lease, Timestamp)], outcome: &Outcome) {
        let leases: Vec<Lease> = leases.iter().map(|(lease, _)| *lease).collect();
        self.queues().settle_unsent(&self.group, self.worker.clone(), &leases, outcome).await;
    }
}
