//! Publishes single messages from any node. Those that arrive for a partition while earlier ones are being stored share the
//! next batch. A lone message does not wait.
//!
//! Invariant: a message that is refused takes no other one with it.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::{ApiError, Budget, Result};
use highwater_metadata::Topic;
use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_types::batch::ValidBatch;
use highwater_types::{ErrorCode, PartitionId, QuotaKind, Timestamp, TopicName, TopicPartition};
use tokio::sync::oneshot;

use super::{ProduceCall, Publish, Published, outcome_of, plain};
use crate::LogService;
use crate::append::AppendAck;
use crate::appender::{Appender, Record, Shape, Task, Writer};

/// So many messages do not wait for the batch before them: the disk then works while further requests are read.
const WORTH_A_BATCH: usize = 24;
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Single {
    topic: Arc<Topic>,
    record: v1::Record,
    _permit: BytePermit,
    reply: oneshot::Sender<Result<Published>>,
}

impl LogService {
    /// Stores the one message of a request.
    pub async fn publish_one(&self, mut request: Publish) -> Result<Published> {
        let none = || ApiError::invalid("the request has no message");
        let topic = self.router.topic(&TopicName::new(&request.topic)?)?;
        let count = topic.partition_count();
        let names_unknown_partition = request.messages.iter().any(|(partition, _)| *partition >= Some(count));
        // Idempotency keys and spans belong to whole batches, and a partition that does not exist gets no task.
        if !request.idempotency_key.is_empty() || self.has_span() || names_unknown_partition {
            return Box::pin(self.publish(request)).await?.pop().ok_or_else(none)?;
        }
        let (partition, record) = request.messages.pop().ok_or_else(none)?;
        // The node stores it in its own name.
        self.check_headers(&topic, std::slice::from_ref(&record))?;
        let partition =
            partition.map_or_else(|| self.state().partition_chooser.of_record(&record, count), PartitionId::new);
        self.pay(QuotaKind::ProducerByteRate, || plain::bytes_at_most(&record)).await;
        let id = TopicPartition { topic: topic.id, partition };
        let (reply, outcome) = oneshot::channel();
        let single = Single { topic, record, _permit: request.permit, reply };
        self.state().singles.send(id, single, |task| self.start_singles(task, partition)).await;
        outcome
            .await
            .map_err(|_| ApiError::new(ErrorCode::OutcomeUnknown, "the node stopped; the message may be stored"))?
    }

    fn start_singles(&self, task: Task<Single>, partition: PartitionId) {
        let service = self.as_node().into_entry_node();
        let writer = SingleWriter { service: service.clone(), partition, appender: Appender::default() };
        self.shutdown.spawn(task.run(service, writer));
    }

    /// Stores a batch at the leader, wherever that is.
    async fn produce_singles(self, topic: Arc<Topic>, partition: PartitionId, batch: ValidBatch) -> Result<AppendAck> {
        // The request has only the name, which a new topic may have taken while the messages waited.
        if self.router.image().topic_by_id(topic.id).is_none() {
            return Err(ApiError::new(ErrorCode::UnknownTopic, format!("topic '{}' was deleted", topic.name)));
        }
        let topic = topic.name.to_string();
        let payload = Some(v1::produce_request::Payload::Batch(batch.into_bytes()));
        let request = v1::ProduceRequest { topic, partition: Some(partition.get()), payload, ..Default::default() };
        // Each message holds its own permit.
        let permit = self.budget(Budget::ProduceRequests).acquire(0).await?;
        self.produce(ProduceCall { request, permit }).await.and_then(outcome_of)
    }
}

struct SingleWriter {
    service: LogService,
    partition: PartitionId,
    appender: Appender<Vec<Single>, BoxFuture<'static, Result<AppendAck>>>,
}

impl Writer for SingleWriter {
    type Job = Single;

    async fn write(&mut self, singles: Vec<Single>) {
        for single in singles {
            self.add(single, false);
        }
        self.send_if_due();
    }

    fn has_in_flight(&self) -> bool {
        self.appender.has_in_flight()
    }

    async fn answer_oldest(&mut self) {
        let Some((singles, outcome)) = poll_fn(|context| self.appender.poll_outcome(context)).await else { return };
        // Only the leader knows all reasons for which a record is refused.
        let is_tried_alone = singles.len() > 1 && outcome.as_ref().is_err_and(ApiError::is_of_records);
        for (index, single) in (0..).zip(singles) {
            if is_tried_alone {
                self.add(single, true);
                continue;
            }
            let published = outcome.clone().map(|ack| Published {
                topic_id: single.topic.id,
                partition: self.partition.get(),
                offset: ack.base_offset.unwrap_or_default().get() + index,
                is_duplicate: ack.duplicate,
            });
            let _gone = single.reply.send(published);
        }
        self.send_if_due();
    }

    fn idle_timeout(&self) -> Duration {
        IDLE_TIMEOUT
    }
}

impl SingleWriter {
    fn add(&mut self, single: Single, is_alone: bool) {
        let Single { topic, record, .. } = &single;
        let mut shape = Shape::in_topic(topic, plain::bytes_at_most(record), record.key.is_some());
        shape.is_alone |= is_alone;
        if !self.appender.has_room(shape, topic.settings.message_bytes_max()) {
            self.send();
        }
        let headers: Vec<_> = record.headers.iter().map(|header| (&header.name, header.value.as_ref())).collect();
        let stored = Record {
            timestamp: record.timestamp_ms.map_or_else(|| self.service.clock.now(), Timestamp::from_ms),
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &headers,
        };
        let is_shared = self.appender.open_count() > 0;
        match self.appender.add(shape, &stored) {
            Ok((_, singles)) => singles.push(single),
            // Its timestamp may only be too far from that of the batch.
            Err(_) if is_shared => self.add(single, true),
            Err(error) => drop(single.reply.send(Err(error))),
        }
    }

    fn send_if_due(&mut self) {
        if !self.appender.has_in_flight() || self.appender.open_count() >= WORTH_A_BATCH {
            self.send();
        }
    }

    fn send(&mut self) {
        let Some((batch, singles)) = self.appender.close() else { return };
        let Some(topic) = singles.first().map(|single| Arc::clone(&single.topic)) else { return };
        let sent = batch.map(|batch| Box::pin(self.service.clone().produce_singles(topic, self.partition, batch)) as _);
        self.appender.track(singles, sent);
    }
}
