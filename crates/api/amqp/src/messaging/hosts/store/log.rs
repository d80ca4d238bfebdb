//! The store of a durable queue: a partition that this node leads, and its queue group.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt;
use highwater_api_core::Result;
use highwater_api_queues::{Declared, LocalQueue};
use highwater_groups::queue::QueueConfig;
use highwater_routing::topology::Queue;
use highwater_types::{Offset, PartitionId, TopicPartition};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::News;
use crate::AmqpService;
use crate::messaging::hosts::attached::Attached;
use crate::messaging::hosts::not_here;
use crate::messaging::hosts::writer::LogWriter;

/// How long a new leader delivers nothing, so that channels can claim the messages that their clients have.
const CLAIM_PERIOD: Duration = Duration::from_millis(750);

pub(super) struct LogStore {
    pub(super) writer: LogWriter,
    ready: Option<oneshot::Receiver<usize>>,
    death: Option<oneshot::Receiver<()>>,
    term_start: Option<(Offset, Instant)>,
}

impl LogStore {
    pub(super) async fn open(
        service: &AmqpService,
        queue: &Arc<Queue>,
        id: TopicPartition,
    ) -> Result<(Self, LocalQueue)> {
        let writer = LogWriter::open(service, id, Some(Arc::clone(queue)))?;
        let local = LocalQueue::of_host(writer.replica.handle.clone(), queue.group())?;
        declare(service, &local, queue, id.partition).await?;
        let death = Some(local.next_death().await?);
        // An earlier host may have failed without returning its messages.
        local.end_holds().await?.await?;
        Ok((Self { writer, ready: None, death, term_start: local.term_start() }, local))
    }

    pub(super) fn inherited(&self, queue: &LocalQueue) -> (Offset, Option<Instant>) {
        let Some((end, began)) = self.term_start else { return (Offset::ZERO, None) };
        (end, queue.start().filter(|start| *start < end).map(|_| began + CLAIM_PERIOD))
    }

    pub(super) async fn watch(&mut self, queue: &LocalQueue, wants_messages: bool) -> Result<()> {
        if self.death.is_none() {
            self.death = Some(queue.next_death().await?);
            // The end of a term shows as the end of this request, so one that fell between two of them is looked up.
            queue.open_range().await?;
            if queue.term_start() != self.term_start {
                return Err(not_here());
            }
        }
        if wants_messages && self.ready.is_none() {
            self.ready = Some(queue.next_ready().await?);
        }
        Ok(())
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>, links: &Attached, news: &mut News) -> Result<()> {
        let _in_flight = self.writer.poll_confirm(context, links)?;
        news.may_have_ready |= is_answered(&mut self.ready, context)?;
        news.has_deaths |= is_answered(&mut self.death, context)?;
        Ok(())
    }
}

/// Creates the queue group, or brings its settings up to date.
pub(super) async fn declare(
    service: &AmqpService,
    local: &LocalQueue,
    queue: &Arc<Queue>,
    partition: PartitionId,
) -> Result<()> {
    let declared = Declared::of_named(&service.router.image(), queue).ok_or_else(not_here)?;
    let is_ttl_of_policy = queue.options.message_ttl_ms.is_some() && queue.arguments.get("x-message-ttl").is_none();
    // As in RabbitMQ, a policy gives no time to live to the messages that are older than it.
    let ttl_from = match local.config() {
        Some(now) if now.ttl_ms.is_none() && is_ttl_of_policy => local.open_range().await?.1,
        now => now.map_or(Offset::ZERO, |now| now.ttl_from),
    };
    service.declare_group(&declared, local, partition, |config| QueueConfig { ttl_from, ..config }).await
}

fn is_answered<T>(request: &mut Option<oneshot::Receiver<T>>, context: &mut Context<'_>) -> Result<bool> {
    let Some(Poll::Ready(answer)) = request.as_mut().map(|request| request.poll_unpin(context)) else {
        return Ok(false);
    };
    *request = None;
    answer.map(|_| true).map_err(|_| not_here())
}
