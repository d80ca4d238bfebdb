//! The store of a durable queue: a partition that this node leads, and its queue group.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt;
use highwater_broker::queues::{OpenStream, QueueHandle, retained_record};
use highwater_groups::queue::{Command, GroupId, WorkerId};
use highwater_routing::message::Message;
use highwater_routing::topology::Queue;
use highwater_types::batch::Record;
use highwater_types::{Offset, PartitionId, TopicId, TopicPartition};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{News, configured};
use crate::Result;
use crate::messaging::hosts::appender::Appender;
use crate::messaging::hosts::attached::Attached;
use crate::messaging::hosts::not_here;
use crate::service::Service;

/// The most records that are decoded before their turn.
const READ_AHEAD: usize = 512;
/// How long a new leader delivers nothing, so that channels can claim the messages that their clients have.
const CLAIM_PERIOD: Duration = Duration::from_millis(750);

pub(super) struct LogStore {
    pub(super) appender: Appender,
    queue: Arc<Queue>,
    ahead: VecDeque<Record>,
    ready: Option<oneshot::Receiver<()>>,
    death: Option<oneshot::Receiver<()>>,
    term_start: Option<(Offset, Instant)>,
    workers: Vec<OpenStream>,
}

impl LogStore {
    pub(super) async fn open(service: &Service, queue: &Arc<Queue>, topic: TopicId, group: &GroupId) -> Result<Self> {
        let appender = Appender::open(service, TopicPartition { topic, partition: PartitionId::new(0) }, false)?;
        let queues = appender.replica.handle.queues();
        let existing = queues.config(group);
        let config = configured(existing, &queue.options);
        if existing.is_none() {
            queues.create(group, config, false).await?;
        } else if existing != Some(config) {
            queues.ask(group, Command::Configure { config: Box::new(config) }).await?;
        }
        let death = Some(queues.next_death(group).await?);
        // An earlier host may have failed without returning its messages.
        queues.ask(group, Command::EndHolds).await?;
        let (term_start, queue) = (queues.activity().term_start(), Arc::clone(queue));
        Ok(Self { appender, queue, ahead: VecDeque::new(), ready: None, death, term_start, workers: Vec::new() })
    }

    pub(super) fn queues(&self) -> &QueueHandle {
        self.appender.replica.handle.queues()
    }

    pub(super) fn inherited(&self, group: &GroupId) -> (Offset, Option<Instant>) {
        let Some((end, began)) = self.term_start else { return (Offset::ZERO, None) };
        (end, self.queues().start(group).filter(|start| *start < end).map(|_| began + CLAIM_PERIOD))
    }

    pub(super) fn show_consumers(&mut self, group: &GroupId, count: usize) {
        let activity = self.appender.replica.handle.queues().activity();
        self.workers.resize_with(count, || activity.open_stream(group, false));
    }

    pub(super) async fn watch(&mut self, group: &GroupId, waiting: Option<&WorkerId>) -> Result<()> {
        if self.death.is_none() {
            self.death = Some(self.queues().next_death(group).await?);
            // The end of a term shows as the end of this request, so one that fell between two of them is looked up.
            self.queues().inspect(group, |_, _, _| ()).await?;
            if self.queues().activity().term_start() != self.term_start {
                return Err(not_here());
            }
        }
        if let Some(worker) = waiting.filter(|_| self.ready.is_none()) {
            self.ready = Some(self.queues().available(group, worker).await?);
            // Records keep their segment on the disk.
            self.ahead = VecDeque::new();
        }
        Ok(())
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>, links: &Attached, news: &mut News) -> Result<()> {
        let _in_flight = self.appender.poll_confirm(context, links)?;
        for (request, flag) in [(&mut self.ready, &mut news.may_have_ready), (&mut self.death, &mut news.has_deaths)] {
            if let Some(Poll::Ready(answer)) = request.as_mut().map(|request| request.poll_unpin(context)) {
                (*request, *flag) = (None, true);
                answer.map_err(|_| not_here())?;
            }
        }
        Ok(())
    }

    pub(super) async fn message(&mut self, offset: Offset) -> Result<Option<Arc<Message>>> {
        let mut record = self.take_ahead(offset);
        if record.is_none() {
            let handle = &self.appender.replica.handle;
            let following = (offset.get() + 1..handle.last_stable().get()).filter_map(Offset::new);
            let wanted: Vec<Offset> = std::iter::once(offset).chain(following).take(READ_AHEAD).collect();
            self.ahead = handle.records_within(&wanted, 1, Duration::ZERO).await?.0.into();
            record = self.take_ahead(offset);
        }
        if record.is_none() {
            record = self.queues().image().retained(offset).map(retained_record).transpose()?.flatten();
        }
        Ok(record.map(|record| Arc::new(Message::from_record(&record, &self.queue.name))))
    }

    fn take_ahead(&mut self, offset: Offset) -> Option<Record> {
        self.ahead.remove(self.ahead.binary_search_by_key(&offset, |record| record.offset).ok()?)
    }
}
