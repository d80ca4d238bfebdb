//! Publishing: the checks of each message, and its copy for a queue.
//!
//! Invariant: the messages of a FIFO topic are deduplicated at each queue. So a repeated publish reaches exactly the queues
//! that the first attempt has missed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use highwater_routing::topology::Binding;
use highwater_service::sqs::record::header;
use highwater_service::sqs::{NewRecord, SqsQueue};
use highwater_types::protocol_headers::SNS_MESSAGE_ID;
use highwater_types::{Operation, Timestamp};

use super::attributes::{Holder, RAW};
use super::notification::{Notification, Publication, Topic};
use crate::operations::receipt::FIRST_SEQUENCE;
use crate::operations::record::to_new;
use crate::operations::{ErrorKind, NewMessage, Result, Sent, Sqs, SqsError};

const SEQUENCES_PER_MS: u64 = 1_000_000;

/// Sequence numbers follow the clock, so they also rise across restarts.
fn next_sequence(now: Timestamp) -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_max(now.as_ms().unsigned_abs().saturating_mul(SEQUENCES_PER_MS), Ordering::Relaxed);
    FIRST_SEQUENCE.saturating_add(NEXT.fetch_add(1, Ordering::Relaxed))
}

impl Sqs {
    /// Publishes messages, unless one of them is invalid. The caller holds the permit for their bytes. After an error of
    /// the whole request, some queues may have their copies.
    pub(crate) async fn publish(&self, topic: &str, publications: Vec<Publication>) -> Result<Vec<Sent>> {
        let found = self.permitted_topic("publish", Operation::Write, topic)?;
        let topic = Topic::of(&found.exchange, &self.account);
        let bytes: usize = publications.iter().map(|it| it.message.size()).sum();
        if publications.len() > 1 && bytes > topic.bytes_max {
            let text = "The length of all the messages put together is more than the limit.";
            return Err(SqsError::new(ErrorKind::BatchRequestTooLong, text));
        }
        let (now, mut accepted) = (self.clock.now(), Vec::new());
        let accept = |publication| {
            let sent = Sent { id: self.clock.unique_id(), sequence: topic.is_fifo.then(|| next_sequence(now)) };
            accepted.push(Arc::new(topic.accept(publication, sent, now)?));
            Ok(sent)
        };
        let sent = publications.into_iter().map(accept).collect::<Result<_>>()?;
        self.service
            .publish(&found, (accepted, bytes), Notification::content, &|it, binding, queue| {
                copy_for(&topic, it, binding, queue)
            })
            .await?;
        Ok(sent)
    }
}

fn copy_for(topic: &Topic, notification: &Notification, binding: &Binding, queue: &SqsQueue) -> NewRecord {
    let message = notification.copy(topic, Holder::Subscription.get(&binding.arguments, RAW) == "true");
    let group = message.group.as_deref().filter(|_| topic.deduplicates_by_group).unwrap_or_default();
    let is_covered_by_queue = queue.is_fifo && (topic.deduplicates_by_group || !queue.deduplicates_by_group);
    let scope = (topic.is_fifo && !is_covered_by_queue).then(|| format!("{} {group}", topic.name));
    let mut copy = to_new(queue, NewMessage { message, delay_s: None }, scope);
    copy.record.headers.push(header(SNS_MESSAGE_ID, notification.sent.id.to_string()));
    copy
}
