//! Creates and deletes the topics of names, and serves their locks and sorted sets.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_metadata::{Command, Setting};
use highwater_proto::v1;
use highwater_types::Operation::{Create, Delete, Describe, Read, Write};
use highwater_types::{ErrorCode, FeatureLevel, Operation, QuotaKind, Timestamp, TopicId, limits};

use super::calls::{Condition, ValueCall, ValueKind};
use super::{Kind, Stream, StreamCall, StreamReply, no_stream, topic_of};
use crate::topics::partitions_of;
use crate::{ApiError, Result, Service};

/// The longest wait for this node to learn of a change that another one has made.
pub(super) const METADATA_TIMEOUT: Duration = Duration::from_secs(5);
/// Trimming frees the disk in whole segments.
const SEGMENT_BYTES: u64 = 16 << 20;
/// How often a call is made whose topic is deleted right after its creation.
const CREATIONS_MAX: usize = 3;
/// The most bytes of a token, or of the members in one request or answer.
pub(super) const VALUE_BYTES_MAX: usize = 1 << 20;

impl Service {
    /// Deletes a topic, and waits until no node offers it any more.
    pub(super) async fn delete_stream(&self, topic: TopicId) -> Result<()> {
        self.controller.submit(Command::DeleteTopicWithId { topic }).await?;
        self.controller.until_applied_everywhere().await;
        Ok(())
    }
}

impl Stream {
    /// Makes a call, for which the topic is created if there is none.
    pub(super) async fn creating<T, F: Future<Output = Result<Option<T>>>>(
        &self,
        kind: Kind,
        call: impl Fn() -> F,
    ) -> Result<T> {
        for _ in 0..CREATIONS_MAX {
            match call().await? {
                Some(answer) => return Ok(answer),
                None => Box::pin(self.create(kind)).await?,
            }
        }
        Err(ApiError::new(
            ErrorCode::Overloaded,
            format!("'{}' was deleted as soon as it was created; try again", self.name),
        ))
    }

    /// Fails if the stream is new and most disks are full, so that a refused entry leaves no empty stream behind.
    pub(super) async fn check_room_if_new(&self) -> Result<()> {
        let (Err(full), service) = (self.service.router.disk_gate().check(), &self.service) else { return Ok(()) };
        if self.find(Kind::Entries)?.is_some() {
            return Ok(());
        }
        let reports = service.cluster_description.nodes().await?;
        match 2 * reports.values().filter(|report| report.is_disk_full).count() > reports.len() {
            true => Err(ApiError::new(ErrorCode::DiskFull, full.to_string())),
            false => Ok(()),
        }
    }

    async fn create(&self, kind: Kind) -> Result<()> {
        const ACTION: &str = "create_stream";
        let (service, name) = (&self.service, self.name_for(kind));
        if self.partition.is_some() {
            return Err(no_stream(&self.topic, service.router.image().topic(&self.topic).map(|topic| &**topic)));
        }
        let grant = service.authorize(ACTION, &[self.access(Create)], &String::new)?;
        let request = v1::CreateTopicRequest { name: topic_of(&name), partitions: 1, ..Default::default() };
        let settings = [
            (Setting::MaxMessageBytes, limits::BATCH_BYTES_MAX.to_string()),
            (Setting::RetentionMs, "unlimited".to_owned()),
            (Setting::SegmentBytes, SEGMENT_BYTES.to_string()),
            (Setting::StreamName, name),
        ];
        let settings = settings.map(|(setting, value)| (setting.to_string(), value)).into();
        let create = async {
            service.require(FeatureLevel::EIGHTEEN, "a stream")?;
            match service.create_topic_with(request, settings, Vec::new()).await {
                Ok(topic) => service.until_led(partitions_of(&topic)).await,
                // Another client was faster.
                Err(error) if error.code == ErrorCode::TopicExists => {
                    let has_it = service.router.until(|_| !matches!(self.find(kind), Ok(None)));
                    let _deleted_again = tokio::time::timeout(METADATA_TIMEOUT, has_it).await;
                }
                Err(error) => return Err(error),
            }
            service.controller.until_applied_everywhere().await;
            Ok(())
        };
        grant.end(service.unless_isolated(ACTION, pin!(create)).await)
    }

    /// Returns whether the name has a stream. A topic that is no stream does not count under its own name.
    pub fn exists(&self) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move {
            match self.ask("describe_stream", Describe, Kind::Entries, StreamCall::Length {}).await {
                Err(error) if error.code == ErrorCode::TopicExists => Ok(false),
                length => Ok(length?.is_some()),
            }
        })
    }

    /// Deletes the stream with its topic, and the lock and the sorted set. Returns whether there was any of them.
    pub fn delete(&self) -> BoxFuture<'_, Result<bool>> {
        const ACTION: &str = "delete_stream";
        Box::pin(async move {
            self.service.check(ACTION, &self.access(Delete))?;
            let found = [Kind::Entries, Kind::Values].map(|kind| self.find(kind));
            let topics: Vec<_> = found.into_iter().filter_map(Result::transpose).collect::<Result<_>>()?;
            if topics.is_empty() {
                return Ok(false);
            }
            let grant = self.service.authorize(ACTION, &[self.access(Delete)], &String::new)?;
            let delete = async {
                // A stream without a leader can be deleted too.
                let existed = self.exists().await.unwrap_or(true) || !matches!(self.value_kind().await, Ok(None));
                for topic in &topics {
                    self.service.delete_stream(topic.id).await?;
                }
                Ok(existed)
            };
            grant.end(self.service.unless_isolated(ACTION, pin!(delete)).await)
        })
    }

    /// Sets or removes the time at which the stream is deleted. Returns whether it exists and the conditions held.
    pub fn expire(&self, at: Option<Timestamp>, conditions: Vec<Condition>) -> BoxFuture<'_, Result<bool>> {
        let call = self.ask("expire_stream", Delete, Kind::Entries, StreamCall::Expire { at, conditions });
        Box::pin(async move { Ok(call.await?.is_some_and(|reply| reply.count > 0)) })
    }

    pub fn value_kind(&self) -> BoxFuture<'_, Result<Option<ValueKind>>> {
        Box::pin(async move { Ok(self.ask_values("describe_stream", Describe, ValueCall::Kind {}).await?.kind) })
    }

    /// Takes the lock for so many milliseconds, or until it is released. Returns false if somebody has it.
    pub fn lock(&self, token: Bytes, ms: Option<u64>) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move { Ok(self.store("lock", token.len(), ValueCall::Lock { token, ms }).await? > 0) })
    }

    /// Releases the lock if it was taken with this token.
    pub fn unlock(&self, token: Bytes) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move { Ok(self.ask_values("unlock", Write, ValueCall::Unlock { token }).await?.count > 0) })
    }

    /// Adds members with their scores to the sorted set, and returns how many are new. The others get their new scores, unless
    /// it `keeps_scores`.
    pub fn insert_members(&self, members: Vec<(u64, Bytes)>, keeps_scores: bool) -> BoxFuture<'_, Result<u64>> {
        let bytes = members.iter().map(|(_, member)| member.len() + 64).sum();
        Box::pin(self.store("insert_members", bytes, ValueCall::Insert { members, keeps_scores }))
    }

    /// Returns the number of members with scores from `min` to `max`.
    pub fn count_members(&self, min: u64, max: u64) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async move { Ok(self.ask_values("count_members", Read, ValueCall::Count { min, max }).await?.count) })
    }

    /// Removes and returns the members with the lowest scores.
    pub fn pop_lowest(&self, count: usize) -> BoxFuture<'_, Result<Vec<(u64, Bytes)>>> {
        Box::pin(async move { Ok(self.ask_values("pop_members", Read, ValueCall::PopLowest { count }).await?.members) })
    }

    async fn ask_values(&self, action: &'static str, operation: Operation, call: ValueCall) -> Result<StreamReply> {
        Ok(self.ask(action, operation, Kind::Values, StreamCall::Value(call)).await?.unwrap_or_default())
    }

    async fn store(&self, action: &'static str, bytes: usize, call: ValueCall) -> Result<u64> {
        self.service.check(action, &self.access(Write))?;
        if bytes > VALUE_BYTES_MAX {
            let text = format!("the values have {bytes} bytes, and the limit is {VALUE_BYTES_MAX}; store less at once");
            return Err(ApiError::invalid(text));
        }
        self.service.pay(QuotaKind::ProducerByteRate, || bytes).await;
        Ok(self.creating(Kind::Values, || self.call(Kind::Values, None, StreamCall::Value(call.clone()))).await?.count)
    }
}
