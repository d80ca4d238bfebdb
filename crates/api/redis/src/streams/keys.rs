//! Creates, measures and deletes the topics of names.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::{ApiError, Result};
use highwater_api_log::stream_topics::{name_of, topic_of};
use highwater_api_log::topics::partitions_of;
use highwater_metadata::queue_names::OF_VALUES;
use highwater_metadata::{Command, Setting};
use highwater_proto::v1;
use highwater_types::Operation::{Create, Delete, Describe};
use highwater_types::{ErrorCode, FeatureLevel, Timestamp, TopicId, limits};

use super::calls::{Expire, Length, LogSize, StreamCall, ValueSize};
use super::{Condition, Kind, Stream, no_stream};
use crate::RedisService;

/// The longest wait for this node to learn of a change that another one has made.
pub(super) const METADATA_TIMEOUT: Duration = Duration::from_secs(5);
/// Trimming frees the disk in whole segments.
const SEGMENT_BYTES: u64 = 16 << 20;
/// How often a call is made whose topic is deleted right after its creation.
const CREATIONS_MAX: usize = 3;

impl RedisService {
    /// Deletes a topic, and waits until no node offers it any more.
    pub(super) async fn delete_stream(&self, topic: TopicId) -> Result<()> {
        self.controller.submit(Command::DeleteTopicWithId { topic }).await?;
        self.controller.until_applied_everywhere().await;
        Ok(())
    }

    /// Deletes the streams, locks and sorted sets that the client may see and whose names are selected. If it may not delete one
    /// of them, none is deleted.
    pub async fn delete_streams(&self, is_selected: impl Fn(&str) -> bool) -> Result<()> {
        const ACTION: &str = "delete_stream";
        self.check_contact(ACTION)?;
        self.confirm_topics().await?;
        let mut selected = Vec::new();
        for topic in self.visible_topics() {
            let Some(name) = name_of(&topic) else { continue };
            let name = name.strip_suffix(OF_VALUES).unwrap_or(name);
            if is_selected(name) {
                let stream = self.stream_named(name.to_owned())?;
                self.check(ACTION, &stream.access(Delete))?;
                selected.push((stream, topic.id));
            }
            tokio::task::coop::consume_budget().await;
        }
        for (stream, topic) in &selected {
            let grant = self.authorize(ACTION, &[stream.access(Delete)], &String::new)?;
            let delete = async {
                self.controller.submit(Command::DeleteTopicWithId { topic: *topic }).await?;
                Ok(())
            };
            grant.end(self.unless_isolated(ACTION, pin!(delete)).await)?;
        }
        if !selected.is_empty() {
            self.controller.until_applied_everywhere().await;
        }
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
        let service = &self.service;
        let name = self.name_for(kind);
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

    /// Returns whether the name has entries that can be read. A topic with several partitions has none under its own name.
    pub fn exists(&self) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move { Ok(self.ask_if_stream(Length {}).await?.is_some()) })
    }

    async fn ask_if_stream<C: StreamCall>(&self, call: C) -> Result<Option<C::Reply>> {
        match self.ask("describe_stream", Describe, call).await {
            Err(error) if error.code == ErrorCode::TopicExists => Ok(None),
            reply => reply,
        }
    }

    /// Deletes the stream with its topic, and the lock and the sorted set. Returns whether there was any of them.
    pub fn delete(&self) -> BoxFuture<'_, Result<bool>> {
        const ACTION: &str = "delete_stream";
        Box::pin(async move {
            self.service.check(ACTION, &self.access(Delete))?;
            self.service.confirm_topics().await?;
            let topics = self.own_topics()?;
            if topics.is_empty() {
                return Ok(false);
            }
            let grant = self.service.authorize(ACTION, &[self.access(Delete)], &String::new)?;
            let delete = async {
                // A stream without a leader can be deleted too.
                let had_entries = !self.is_other_topic() && self.exists().await.unwrap_or(true);
                let existed = had_entries || !matches!(self.value_kind().await, Ok(None));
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
        let call = self.ask("expire_stream", Delete, Expire { at, conditions });
        Box::pin(async move { Ok(call.await?.is_some_and(|reply| reply.is_done)) })
    }

    /// Returns the bytes that the name takes in one replica: its stream on disk, and its lock and sorted set in memory.
    pub fn size(&self) -> BoxFuture<'_, Result<Option<u64>>> {
        Box::pin(async move {
            let of_entries = self.ask_if_stream(LogSize {}).await?.map(|reply| reply.count);
            let of_values = self.ask_values("describe_stream", Describe, ValueSize {}).await?.count;
            if of_entries.is_none() && of_values == 0 {
                return Ok(None);
            }
            Ok(Some(of_entries.unwrap_or(0) + of_values))
        })
    }
}
