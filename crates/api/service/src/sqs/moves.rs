//! Moves messages between queues: dead letters by a redrive policy, and visible messages for a move task.
//!
//! Invariant: a message leaves its queue only after its copy is committed. A move that is repeated within five minutes,
//! by whichever leader, stores no second copy.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt};
use highwater_groups::queue::{Command, Outcome};
use highwater_metadata::SqsQueue;
use highwater_proto::v1;
use highwater_types::{Offset, TopicId};

use super::calls::{Call, Delivery, Record};
use super::leader::{Leader, all_offsets, only};
use super::store::key_of;
use super::{SqsError, record};
use crate::queues::records::{BUCKET_WAIT, read_in_time};
use crate::{Result, Service};

const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// The most queues whose dead letters are moved at the same time.
const SWEPT_MAX: usize = 8;
/// The most messages of one step.
const STEP_MAX: usize = 200;
/// Longer than the call that stores the copies may take.
const MOVE_LEASE_MS: u64 = 60_000;

impl Service {
    /// Moves the dead letters of the queues that this node leads, until it stops.
    pub(crate) async fn sweep_sqs_dead_letters(self) {
        let sweep = async {
            loop {
                self.router.until(|image| image.sqs_queues().any(|queue| queue.redrive.is_some())).await;
                tokio::time::sleep(SWEEP_INTERVAL).await;
                let with_policy = |queue: &std::sync::Arc<SqsQueue>| queue.redrive.is_some().then_some(queue.topic);
                let topics: Vec<TopicId> = self.router.image().sqs_queues().filter_map(with_policy).collect();
                stream::iter(topics).for_each_concurrent(SWEPT_MAX, |topic| self.sweep_sqs_queue(topic)).await;
            }
        };
        self.shutdown.token().run_until_cancelled(sweep).await;
    }

    async fn sweep_sqs_queue(&self, topic: TopicId) {
        let (Ok(leader), until) = (Leader::find(self, topic), self.clock.instant() + SWEEP_INTERVAL) else { return };
        while leader.has_dead_letters() && self.clock.instant() < until {
            match leader.move_dead_letters().await {
                Ok(0) => return,
                Ok(_) => {}
                Err(error) => {
                    return tracing::debug!(queue = %leader.queue.name, %error, "cannot move dead letters yet");
                }
            }
        }
    }

    /// Moves up to `max` visible messages of a queue that this node leads, to `destination` or else each to the queue that
    /// it came from, as far as `may_write` allows that queue. Returns their number, which is 0 if none is visible.
    pub(super) fn sqs_move_some<'a>(
        &'a self,
        source: &'a SqsQueue,
        destination: Option<&'a str>,
        max: usize,
        may_write: &'a (dyn Fn(&str) -> bool + Sync),
    ) -> BoxFuture<'a, super::Result<usize>> {
        Box::pin(async move {
            let leader = Leader::find(self, source.topic)?;
            leader.prepare().await?;
            let deliveries = leader.take(max.min(STEP_MAX), MOVE_LEASE_MS).await?.deliveries;
            let target_of = |delivery: &Delivery| {
                destination
                    .or_else(|| record::text_of(&delivery.record.0, highwater_types::protocol_headers::SQS_SOURCE))
                    .filter(|name| may_write(name))
                    .map(str::to_owned)
            };
            let runs: Vec<&[Delivery]> = deliveries.chunk_by(|one, next| target_of(one) == target_of(next)).collect();
            let mut moved = 0;
            for run in runs {
                if let Err(error) = leader.move_to(run.first().and_then(target_of), run).await {
                    let outcomes =
                        deliveries.iter().skip(moved).map(|delivery| (delivery.token, Outcome::Unsent)).collect();
                    let _or_the_leases_end =
                        leader.ask(Command::Settle { worker: leader.worker.clone(), outcomes }).await;
                    // The next step meets the error again, after these have been counted.
                    return if moved > 0 { Ok(moved) } else { Err(error) };
                }
                moved += run.len();
            }
            Ok(moved)
        })
    }
}

impl Leader<'_> {
    pub(super) fn has_dead_letters(&self) -> bool {
        self.queue.redrive.is_some() && self.queues().dead_count(&self.group) > 0
    }

    /// Moves some dead letters, and returns their number. While their target does not exist, they stay.
    pub(super) fn move_dead_letters(&self) -> BoxFuture<'_, Result<usize>> {
        Box::pin(async move {
            let Some(Ok(target)) = self.queue.redrive.as_ref().map(|redrive| self.service.sqs_queue(&redrive.target))
            else {
                return Ok(0);
            };
            let dead = self.queues().inspect(&self.group, |_, queue, _| {
                queue.dead(all_offsets()).take(STEP_MAX).map(|(offset, entry)| (offset, entry.attempts)).unzip()
            });
            let (offsets, attempts): (Vec<Offset>, Vec<u32>) = dead.await?;
            let (mut found, _) = read_in_time(&self.replica.handle, &offsets, BUCKET_WAIT).await?;
            let (mut records, mut ranges) = (Vec::new(), Vec::new());
            for (offset, attempts) in offsets.into_iter().zip(attempts) {
                let Some(record) = found.remove(&offset) else { continue };
                records.push(self.keyed(offset, record::dead_lettered(&self.queue, record, attempts)));
                ranges.push(only(offset));
            }
            let stored = self.service.sqs_call(&target, Call::Store { records }).await?;
            self.ask(Command::DropDead { ranges }).await?;
            Ok(stored.offsets.len())
        })
    }

    async fn move_to(&self, target: Option<String>, deliveries: &[Delivery]) -> super::Result<()> {
        let target =
            self.service.sqs_queue(&target.ok_or_else(|| SqsError::invalid("CouldNotDetermineMessageSource"))?)?;
        let records =
            deliveries.iter().map(|it| self.keyed(it.token.offset, record::renewed(it.record.0.clone()))).collect();
        self.service.sqs_call(&target, Call::Store { records }).await?;
        self.delete(&deliveries.iter().map(|delivery| delivery.token).collect::<Vec<_>>()).await?;
        Ok(())
    }

    fn keyed(&self, offset: Offset, copy: v1::Record) -> (Bytes, Record) {
        let copy = if self.queue.is_adopted { record::without_sender(copy) } else { copy };
        (key_of(&format!("from {}", self.queue.topic), &offset.to_string()), Record(copy))
    }
}
