//! Inspection of queue groups: their list, their state, and their next messages.

use std::time::Duration;

use highwater_api_core::error::Result;
use highwater_broker::queues::WorkerCount;
use highwater_groups::queue::{GroupId, Pause, PausedBy};
use highwater_metadata::Access;
use highwater_proto::{methods, v1};
use highwater_types::{ErrorCode, Offset, Operation, Timestamp, TopicName};

use crate::delayed::candidates;
use crate::limits::{Part, messages_max};
use crate::partitions::{LedPartition, offset_of};
use crate::records::{read_by_offset, read_in_time};
use crate::status::status;
use crate::{QueueService, listing, settings, tenants};

/// The longest wait for the age of a message in the bucket. A worker begins with a description, so it must not stall.
const AGE_WAIT: Duration = Duration::from_millis(200);

impl QueueService {
    /// Lists the queue groups of one topic or of all topics, as known to the first partition unless the request names
    /// another.
    pub async fn list_queues(&self, request: v1::ListQueuesRequest) -> Result<v1::ListQueuesResponse> {
        if request.with_counts {
            return self.count_queues(&request.topic).await;
        }
        let image = &self.router.image();
        let mut topics: Vec<TopicName> = match request.topic.as_str() {
            "" => image.topics().filter(|topic| !topic.is_internal()).map(|topic| topic.name.clone()).collect(),
            name => vec![TopicName::new(name)?],
        };
        // Before they are asked, because an error names its topic.
        topics.retain(|topic| self.may(&Access::topic(Operation::Describe, topic.as_str())));
        let partition = request.partition.unwrap_or(0);
        let mut queues = Vec::new();
        for topic in topics {
            let part =
                v1::ListQueuesRequest { topic: topic.to_string(), partition: Some(partition), with_counts: false };
            let topic = &part.topic;
            let list = |led: LedPartition| async move {
                let image = led.handle.queues().image();
                let listing = |group: &GroupId| v1::QueueListing {
                    topic: topic.clone(),
                    group: group.to_string(),
                    ..Default::default()
                };
                Ok(v1::ListQueuesResponse {
                    queues: image.queues().map(|(group, _)| listing(group)).collect(),
                    omissions: Vec::new(),
                })
            };
            match self.at_partition(topic, partition, methods::LIST_QUEUES, &part, list).await {
                Ok(answer) => {
                    let found = self.router.topic(&TopicName::new(topic)?);
                    let named = |it: v1::QueueListing| Some(listing(image, found.as_ref().ok()?, &it.group));
                    queues.extend(answer.queues.into_iter().filter_map(named));
                }
                // The topic was deleted in the meantime.
                Err(error) if request.topic.is_empty() && error.code == ErrorCode::UnknownTopic => {}
                Err(error) => return Err(error),
            }
        }
        queues.retain(|queue: &v1::QueueListing| self.sees_group(&queue.group));
        Ok(v1::ListQueuesResponse { queues, omissions: Vec::new() })
    }

    /// Describes a queue group: its settings, and the state of each partition.
    pub async fn describe_queue(&self, request: v1::DescribeQueueRequest) -> Result<v1::DescribeQueueResponse> {
        let request = &request;
        let describe = |led: LedPartition| async move { led.describe(request, self.clock.now()).await };
        let merge = |answers: Vec<v1::DescribeQueueResponse>| {
            let mut answers = answers.into_iter();
            let mut whole = answers.next().unwrap_or_default();
            whole.partitions.extend(answers.flat_map(|answer| answer.partitions));
            whole.workers = workers_of(&whole.partitions);
            whole
        };
        let mut described = self.at_partitions(methods::DESCRIBE_QUEUE, request, describe, merge).await?;
        if request.partition.is_none() {
            Box::pin(self.describe_unvisited(&mut described)).await?;
        }
        Ok(described)
    }

    /// Lists the next messages of a queue group without leasing them.
    pub async fn peek_queue(&self, request: v1::PeekQueueRequest) -> Result<v1::PeekQueueResponse> {
        let request = &request;
        self.check_not_on_standby(self.router.topic(&TopicName::new(&request.topic)?)?.id)?;
        let max = messages_max(request.messages_max, request.with_records);
        let peek = |led: LedPartition| async move { led.peek(request, max).await };
        let merge = |answers: Vec<v1::PeekQueueResponse>| {
            let answers = if request.delayed == Some(true) { vec![by_delivery_time(answers)] } else { answers };
            let parts = answers.into_iter().map(|part| Part { messages: part.messages, has_more: part.has_more });
            let Part { messages, has_more } = Part::joined(parts, max);
            v1::PeekQueueResponse { messages, has_more }
        };
        self.with_answer_place(|| self.at_partitions(methods::PEEK_QUEUE, request, peek, merge)).await
    }
}

impl LedPartition {
    async fn describe(&self, request: &v1::DescribeQueueRequest, now: Timestamp) -> Result<v1::DescribeQueueResponse> {
        let group = GroupId::new(&request.group)?;
        let partition = self.number.get();
        let handle = self.handle.clone();
        let workers = self.handle.queues().activity().workers(&group);
        let described = self.handle.queues().inspect(&group, move |leases, queue, context| {
            let stats = leases.stats(queue, context, &handle.holes());
            let wide = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
            let waiting =
                wide(stats.ready + stats.blocked + stats.delayed + stats.resting).saturating_add(stats.unseen);
            let oldest = queue.first_open();
            let described = v1::QueuePartition {
                partition,
                waiting,
                ready: wide(stats.ready),
                blocked: wide(stats.blocked),
                delayed: wide(stats.delayed),
                resting: wide(stats.resting),
                leased: wide(stats.leased + stats.settling),
                dead: wide(stats.dead),
                unseen: stats.unseen,
                acked: stats.acked,
                dropped: stats.dropped,
                trimmed: stats.trimmed,
                workers: u32::try_from(stats.workers).unwrap_or(u32::MAX),
                connected_workers: Some(workers.all),
                pinned_workers: workers.pinned,
                is_full: stats.is_full,
                pause: queue.pause().map(pause),
                oldest_offset: (oldest < context.log_end).then(|| oldest.to_wire()),
                oldest_age_ms: None,
                done_ranges: u32::try_from(stats.done_ranges).unwrap_or(u32::MAX),
                log_end: context.log_end.to_wire(),
                limit: tenants::limit_to_wire(stats.limit).into(),
            };
            // All partitions have the same limits, and only those of the first are used.
            let tenant_limits = if partition == 0 { tenants::to_wire(queue.tenant_limits()) } else { Vec::new() };
            (described, *queue.config(), tenant_limits)
        });
        let (mut described, config, tenant_limits) = described.await?;
        if let Some(oldest) = described.oldest_offset.and_then(Offset::from_wire) {
            let stored = match read_in_time(&self.handle, &[oldest], AGE_WAIT).await {
                Err(error) if error.is_unreadable() => None,
                read => read?.0.get(&oldest).and_then(|record| record.timestamp_ms),
            };
            described.oldest_age_ms =
                stored.map(|stored| u64::try_from(now.as_ms().saturating_sub(stored)).unwrap_or(0));
        }
        Ok(v1::DescribeQueueResponse {
            share_first_partitions: config.share.and_then(|share| share.first_partitions),
            topic: request.topic.clone(),
            group: request.group.clone(),
            settings: Some(settings::to_wire(&config)),
            workers: described.connected_workers,
            partitions: vec![described],
            tenant_limits,
        })
    }

    async fn peek(&self, request: &v1::PeekQueueRequest, max: usize) -> Result<v1::PeekQueueResponse> {
        let group = GroupId::new(&request.group)?;
        let from = request.from.map_or(Ok(Offset::ZERO), offset_of)?;
        let partition = self.number.get();
        let delayed = request.delayed;
        let peeked = self.handle.queues().inspect(&group, move |leases, queue, context| {
            let peeked = match delayed {
                None => leases.peek(from, max, context),
                Some(is_delayed) => leases.peek_by_delay(queue, is_delayed, from, max, context),
            };
            let messages = peeked.into_iter().map(|(offset, priority, state)| v1::PeekedMessage {
                partition,
                offset: offset.to_wire(),
                priority: priority.get().into(),
                status: Some(status(&state, queue.entry(offset))),
                record: None,
            });
            (messages.collect::<Vec<_>>(), candidates(leases, delayed, from, max))
        });
        let (mut messages, on_disk) = peeked.await?;
        for peeked in &mut messages {
            if let Some((offset, status)) = Offset::from_wire(peeked.offset).zip(peeked.status.as_mut()) {
                self.name_holder(&group, offset, status);
            }
        }
        self.add_delayed(&mut messages, on_disk, delayed == Some(true), max).await?;
        let mut has_more = false;
        if request.with_records {
            let offsets: Vec<Offset> = messages.iter().filter_map(|peeked| Offset::from_wire(peeked.offset)).collect();
            let (mut records, searched) = read_by_offset(&self.handle, &offsets).await?;
            has_more = searched < messages.len();
            messages.truncate(searched);
            for peeked in &mut messages {
                peeked.record = Offset::from_wire(peeked.offset).and_then(|offset| records.remove(&offset));
            }
        }
        let Part { messages, has_more } = Part::of(messages, max, has_more);
        Ok(v1::PeekQueueResponse { messages, has_more })
    }
}

/// Returns the number of workers of some partitions together; `None` if one of them did not count its workers.
fn workers_of(partitions: &[v1::QueuePartition]) -> Option<u32> {
    let count = |it: &v1::QueuePartition| Some(WorkerCount { all: it.connected_workers?, pinned: it.pinned_workers });
    partitions.iter().map(count).collect::<Option<Vec<_>>>().map(WorkerCount::total)
}

/// Merges the delayed messages of partitions, so that those that are due next come first.
fn by_delivery_time(answers: Vec<v1::PeekQueueResponse>) -> v1::PeekQueueResponse {
    let has_more = answers.iter().any(|answer| answer.has_more);
    let mut messages: Vec<_> = answers.into_iter().flat_map(|answer| answer.messages).collect();
    messages.sort_by_key(|message| message.status.as_ref().map(|status| status.deliver_at_ms));
    v1::PeekQueueResponse { messages, has_more }
}

fn pause(pause: &Pause) -> v1::QueuePause {
    let by = match pause.by {
        PausedBy::Operator => v1::PausedBy::Operator,
        PausedBy::Breaker => v1::PausedBy::Breaker,
    };
    v1::QueuePause { by: by.into(), at_ms: pause.at.as_ms(), reason: pause.reason.to_string() }
}
