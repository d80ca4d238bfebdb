//! The topics that are not streams. Clients of streams can read them and add records, but cannot delete anything.
//!
//! Such a topic goes by its own name, under which it can be read while it has one partition. The name `highwater:TOPIC:N` stands
//! for a partition. No stream can have that name, so a client that starts before the topic exists cannot create one in its place.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_api_core::{ApiError, Budget, Result};
use highwater_api_log::Publish;
use highwater_api_log::produce::plain::bytes_at_most;
use highwater_api_log::stream_topics::id_of_number;
use highwater_metadata::Topic;
use highwater_metadata::queue_names::OF_PARTITION;
use highwater_proto::v1;
use highwater_types::{ErrorCode, FeatureLevel, Operation, RecordId, TopicName};
use ring::digest::{SHA256, digest};

use super::{Kind, Stream};

/// Returns the error for a topic that is not the stream which a client wants to change or create.
pub(super) fn no_stream(name: &TopicName, topic: Option<&Topic>) -> ApiError {
    let text = match topic {
        Some(topic) if topic.as_copy().is_some() => format!("topic '{name}' is a read-only copy"),
        Some(topic) if topic.settings.stream_name().is_some() => {
            format!("topic '{name}' stores a stream, which can be changed only under its own key")
        }
        Some(_) => format!(
            "topic '{name}' is not this stream, so entries can only be read and added, under the name of the topic"
        ),
        None => format!("there is no topic '{name}' yet, and no stream can have the name of its partition"),
    };
    ApiError::new(ErrorCode::TopicExists, text)
}

/// A record for a topic that is not a stream.
#[derive(Clone, Debug)]
pub struct NewRecord {
    pub record: v1::Record,
    /// A key under which the record is stored once.
    pub idempotency_key: Option<Bytes>,
}

/// A topic that is not a stream, or one of its partitions, as a client adds to it.
#[derive(Clone, Copy, Debug)]
pub struct OtherTopic<'a> {
    stream: &'a Stream,
    replicas: u32,
}

impl Stream {
    /// Returns the topic and the partition from which the entries of the name are read.
    pub(super) fn find_entries(&self) -> Result<Option<(Arc<Topic>, u32)>> {
        let Some(topic) = self.find_other() else {
            if self.partition.is_some() {
                return Ok(None);
            }
            return Ok(self.find(Kind::Entries)?.map(|topic| (topic, 0)));
        };
        // An older leader would take the ids from the timestamps.
        self.service.require(FeatureLevel::NINETEEN, "reading a topic as a stream")?;
        let count = topic.partition_count();
        if self.partition.is_some_and(|number| number >= count) {
            return Ok(None);
        }
        if self.partition.is_none() && count > 1 {
            let name = &topic.name;
            let text =
                format!("topic '{name}' has {count} partitions; read them as '{OF_PARTITION}{name}:0' and so on");
            return Err(ApiError::new(ErrorCode::TopicExists, text));
        }
        Ok(Some((topic, self.partition.unwrap_or(0))))
    }

    /// Returns the topic of the partition that the name stands for, or the topic that has this very name and is no stream.
    fn find_other(&self) -> Option<Arc<Topic>> {
        let image = self.service.router.image();
        let topic = image.topic(&self.topic).filter(|topic| !topic.is_internal())?;
        let is_meant =
            self.partition.is_some() || topic.settings.stream_name().is_none() && self.name == topic.name.as_str();
        is_meant.then(|| Arc::clone(topic))
    }

    /// Returns whether the name stands for a topic that is not a stream.
    pub fn is_other_topic(&self) -> bool {
        self.find_other().is_some_and(|topic| topic.settings.stream_name().is_none())
    }

    /// Returns the target of additions if the name stands for a topic that is not a stream.
    pub async fn other_topic(&self) -> Result<Option<OtherTopic<'_>>> {
        let partition = self.partition.unwrap_or(0);
        let found = self.service.router.image().topic(&self.topic).map(|topic| topic.partition_count());
        if found.is_none_or(|count| partition >= count) {
            self.service.check("add_entries", &self.access(Operation::Write))?;
            self.service.confirm_topics().await?;
        }
        let Some(topic) = self.find_other().filter(|topic| topic.settings.stream_name().is_none()) else {
            return Ok(None);
        };
        self.service.check("add_entries", &self.access(Operation::Write))?;
        Ok(Some(OtherTopic { stream: self, replicas: topic.replicas }))
    }

    /// Runs a wait for entries. It also ends when a topic that is read under its name gets a second partition, because the reader
    /// would otherwise never learn that it misses records.
    pub(super) async fn while_readable(&self, wait: impl Future<Output = Result<()>>) -> Result<()> {
        if self.partition.is_some() || !self.is_other_topic() {
            return wait.await;
        }
        tokio::select! {
            biased;
            ended = wait => ended,
            () = self.service.router.until(|_| self.find_entries().is_err()) => Ok(()),
        }
    }
}

impl OtherTopic<'_> {
    /// Returns the name of the topic.
    pub fn name(&self) -> &str {
        self.stream.topic.as_str()
    }

    /// Adds records as any producer does, and returns the id of each in its partition. Once a record has failed in a way that
    /// allows a retry, the later ones are not sent, so that a retry keeps their order.
    pub fn add(&self, records: Vec<NewRecord>) -> BoxFuture<'_, Vec<Result<RecordId>>> {
        Box::pin(async move {
            self.stream.service.note_write(self.replicas);
            let mut results: Vec<Result<RecordId>> = Vec::with_capacity(records.len());
            // A request has only one idempotency key.
            let share_request =
                |one: &NewRecord, next: &NewRecord| one.idempotency_key.is_none() && next.idempotency_key.is_none();
            let requests: Vec<&[NewRecord]> = records.chunk_by(share_request).collect();
            for request in requests {
                let outcomes = self.publish(request).await.unwrap_or_else(|error| vec![Err(error); request.len()]);
                let may_be_retried =
                    outcomes.iter().any(|it| it.as_ref().is_err_and(|error| error.code.is_retryable()));
                results.extend(outcomes);
                if may_be_retried {
                    break;
                }
            }
            let not_sent = ApiError::new(ErrorCode::LeaderUnavailable, "not sent, because an earlier entry failed");
            results.resize(records.len(), Err(not_sent));
            results
        })
    }

    async fn publish(&self, records: &[NewRecord]) -> Result<Vec<Result<RecordId>>> {
        let service = &self.stream.service;
        let bytes: usize = records.iter().map(|new| bytes_at_most(&new.record)).sum();
        let budget = service.budget(Budget::ProduceRequests);
        let permit = budget.acquire(bytes.min(budget.total())).await?;
        let idempotency_key = match records.first().and_then(|new| new.idempotency_key.as_ref()) {
            // A client's key may be long and binary, and that of a request is a short text.
            Some(key) => BASE64_STANDARD.encode(digest(&SHA256, key)),
            None => String::new(),
        };
        let messages = records.iter().map(|new| (self.stream.partition, new.record.clone())).collect();
        let request = Publish { topic: self.name().to_owned(), messages, idempotency_key, permit };
        let outcomes = service.publish(request).await?;
        Ok(outcomes.into_iter().map(|outcome| Ok(id_of_number(outcome?.offset))).collect())
    }
}
