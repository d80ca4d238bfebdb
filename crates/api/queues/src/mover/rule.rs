//! Where the dead letters of a queue go, and the form of their copies.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_api_core::matching::Matching;
use highwater_api_core::{Result, locked};
use highwater_api_relay::links::Links;
use highwater_api_relay::protocol::{Address, Publication, Stored, WhenFull, sender_of};
use highwater_api_relay::router::route_message;
use highwater_groups::deletion::Reader;
use highwater_metadata::{MetadataImage, SqsQueue};
use highwater_routing::message::Message;
use highwater_routing::topology::Queue;
use highwater_runtime::admission::Holder;
use highwater_types::{PartitionId, TopicPartition};

use super::backlog::{Letter, Source};
use crate::from_source::moved_message;
use crate::sqs_queues::record;
use crate::{Body, Pending, QueueService};

#[derive(Clone, PartialEq)]
pub enum Rule {
    /// To the dead-letter exchange of a named queue, if it has one.
    Exchange(Arc<Queue>, PartitionId),
    Queue {
        source: Arc<SqsQueue>,
        partition: PartitionId,
        /// `None` for the queue of an HTTP endpoint without a dead-letter queue.
        target: Option<Arc<SqsQueue>>,
    },
}

impl Rule {
    /// Returns bits that tell the letters of this partition of this queue from all others.
    pub(super) fn sender(&self) -> u64 {
        match self {
            Self::Exchange(queue, partition) => sender_of(queue.id.to_bytes(), *partition),
            Self::Queue { source, partition, .. } => sender_of(source.topic.to_bytes(), *partition),
        }
    }

    pub(super) fn source_name(&self) -> &str {
        match self {
            Self::Exchange(queue, _) => &queue.name,
            Self::Queue { source, .. } => source.name.as_str(),
        }
    }

    /// Returns what the targets are to the rule for deleting.
    pub(super) fn reader(&self, image: &MetadataImage) -> Reader {
        let is_at_least_once = match self {
            Self::Exchange(queue, _) => image.topology().dead_letters_at_least_once(queue),
            Self::Queue { target, .. } => target.is_some(),
        };
        Reader::DeadLetterTarget { is_at_least_once }
    }

    pub(super) fn is_durable(&self) -> bool {
        !matches!(self, Self::Exchange(queue, _) if queue.topic().is_none())
    }

    /// Returns whether the dead letters stay in their queue. Those of a queue that SQS has defined have another mover.
    pub(super) fn keeps_dead_letters(&self) -> bool {
        matches!(self, Self::Exchange(queue, _) if queue.other_group.is_some() && queue.options.dead_letter_exchange.is_none())
    }

    pub(super) fn is_fifo(&self) -> bool {
        matches!(self, Self::Queue { source, .. } if source.is_fifo)
    }

    /// Returns the targets of a letter, and sets its delay.
    pub(super) async fn route(&self, service: &QueueService, body: Body, letter: &mut Letter) -> Result<Vec<Address>> {
        Ok(match self {
            Self::Exchange(queue, _) if queue.options.dead_letter_exchange.is_none() => Vec::new(),
            Self::Exchange(queue, _) => {
                let creator = queue.creator.0.clone().map(Holder::User);
                let matching = Matching::new(&service.budgets, creator.as_ref());
                let copy = copy_of(queue, letter, body);
                let route =
                    route_message(service.router.image(), matching, &queue.vhost, &copy, true, letter.stamp.turn())
                        .await?;
                let (addresses, delay) = route.unwrap_or_default();
                letter.delay = delay;
                addresses
            }
            Self::Queue { target, .. } => {
                // The address only names the backlog. Each copy gets its partition when it is stored.
                let first = |topic| Address::Partition { id: TopicPartition { topic, partition: PartitionId::new(0) } };
                target.iter().map(|target| first(target.topic)).collect()
            }
        })
    }

    /// Returns what [`Self::store`] takes for a dead message, and offers it to the other targets of its letter.
    pub(super) fn prepare(&self, letter: &Letter, body: Body) -> Body {
        let Self::Exchange(queue, _) = self else { return body };
        let copy = Arc::new(copy_of(queue, letter, body));
        *locked(&letter.copy) = Arc::downgrade(&copy);
        Body::Memory(copy)
    }

    /// Stores each copy once, and returns the outcomes in order.
    pub(super) fn store(
        &self,
        links: Links,
        address: Address,
        letters: Vec<(Letter, Body)>,
        leads: Pending,
    ) -> BoxFuture<'static, (Links, Vec<Stored>)> {
        let count = letters.len();
        let letters = letters.into_iter();
        match self.clone() {
            Self::Exchange(queue, _) => {
                let copy = |(sequence, (letter, body)): (u64, (Letter, Body))| {
                    // Otherwise a client could write to a full disk through a queue in memory, or one that refuses.
                    let frees_disk = queue.topic().is_some() && matches!(letter.source, Source::Stored(_));
                    let when_full = if frees_disk { WhenFull::Overdraw } else { WhenFull::Refuse };
                    let message = body.into_message(&queue.name);
                    let delay_ms = letter.delay.ms_at(address);
                    Publication {
                        sequence,
                        message,
                        delay_ms,
                        is_dead_letter: true,
                        stamp: letter.stamp,
                        when_full,
                        staging: None,
                    }
                };
                Box::pin(publish(links, address, (0..).zip(letters).map(copy).collect(), leads))
            }
            Self::Queue { target: None, .. } => Box::pin(std::future::ready((links, Vec::new()))),
            Self::Queue { source, partition, target: Some(target) } => Box::pin(async move {
                let copies = letters.filter_map(|(letter, body)| {
                    Some(record::dead_lettered(
                        &source,
                        partition,
                        body.into_record()?,
                        letter.attempts,
                        letter.stamp.since,
                    ))
                });
                let service = QueueService::of(links.service());
                // The keys of a successor's copies may have been forgotten by the time a frozen node goes on.
                match leads.await {
                    Ok(()) => (links, service.store_each(&source, partition, &target, copies.collect()).await),
                    Err(error) => (links, vec![Stored::failed(error.message); count]),
                }
            }),
        }
    }
}

fn copy_of(queue: &Queue, letter: &Letter, body: Body) -> Message {
    let exchange = queue.options.dead_letter_exchange.as_deref().unwrap_or_default();
    let key = queue.options.dead_letter_routing_key.as_deref();
    let mut message = match body {
        Body::Record(record) => Arc::new(moved_message(&record, &queue.name)),
        Body::Memory(message) => message,
    };
    if let Some(annotations) = &letter.annotations {
        Arc::make_mut(&mut message).annotate(annotations);
    }
    let mut copy = message.dead_lettered(&queue.name, letter.reason, exchange, key, letter.stamp.since);
    // An adopted topic may have records that were never checked, and the next queue would vouch for them.
    copy.properties.user_id.take_if(|_| queue.is_adopted());
    copy
}

async fn publish(mut links: Links, address: Address, copies: Vec<Publication>, leads: Pending) -> (Links, Vec<Stored>) {
    // In this order, so that the copies of a successor can only have gone to the same host, which then expects these.
    let is_first = links.open(address).await && leads.await.is_ok();
    let count = copies.len();
    for mut copy in copies {
        copy.stamp.is_repeated |= !is_first;
        links.publish(address, copy);
    }
    let outcomes = links.outcomes(count).await;
    (links, outcomes)
}
