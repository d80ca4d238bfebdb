//! Assignment and revocation of partitions.
//!
//! ```text
//!   joined ─┬─ new partitions ──► look up starts ─► tell the client ─► read
//!            └─ lost partitions ─► tell the client ─► it releases them ─► join again without them
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use highwater_api_core::error::{ApiError, Result};
use highwater_groups::consumer::command::Identity;
use highwater_metadata::MetadataImage;
use highwater_proto::v1;
use highwater_proto::v1::session_response::Kind;
use highwater_types::{Offset, PartitionId, TopicId, TopicName, TopicPartition};

use super::Member;
use crate::session::assigned::{AssignedPartition, Feeding, Stage};
use crate::session::feed::{Content, Feed, Item, Source};
use crate::session::join::Joined;
use crate::session::starts::{Start, Starts};

/// The pause before a failed lookup of a start is repeated.
const RETRY: Duration = Duration::from_millis(200);

/// The offset on the wire when the start of a partition is not known.
const NOT_KNOWN: i64 = -1;

impl Member {
    /// Applies the assignment of a new generation.
    pub(super) async fn joined(&mut self, joined: Joined) -> Result<()> {
        if self.claim.is_none() {
            self.claim = Some(self.service.state().member_claims.claim(self.group.clone(), joined.member.clone()));
        }
        if !std::mem::replace(&mut self.has_joined, true) {
            self.heard_at = self.service.clock.instant();
        }
        self.generation = Some(joined.generation);
        self.assignment = joined.partitions.into_iter().collect();
        self.send(Kind::Joined(v1::SessionJoined {
            member_id: joined.member.to_string(),
            generation: joined.generation.get(),
            assignor: joined.assignor,
        }));
        let is_first = !self.has_sent_assignment;
        let previous = if is_first { self.previous_partitions() } else { BTreeMap::new() };
        let had_more = previous.keys().any(|at| !self.assignment.contains(at));
        let (revoked, is_any_gone) = self.partitions.revoke_all_but(&self.assignment);
        if !revoked.is_empty() {
            self.send(Kind::Revoke(v1::PartitionNames { partitions: revoked }));
        }
        let (known, unknown) = self.add_assigned(&previous);
        let is_returning = self.opening.member.is_some();
        if is_first && (is_returning || self.assignment.is_empty()) {
            // The first list on a stream is complete, before anything else is looked up: the client drops the
            // partitions that are not in it.
            self.start(known);
        }
        self.find_starts(unknown, Duration::ZERO);
        if let Some(by) = self.identity() {
            let is_assigned = |at: &TopicPartition| self.partitions.0.contains_key(at);
            let refused = |at| self.service.not_assigned(at);
            self.commits.retain_deferred(is_assigned, refused);
            self.commits.send_deferred(&self.coordinator, &self.group, &by).await?;
        }
        let has_released = (is_any_gone || had_more) && !self.partitions.is_revoking();
        if std::mem::take(&mut self.joins_again) || has_released {
            self.join();
        }
        self.answer_rebalance();
        Ok(())
    }

    /// Adds newly assigned partitions. Returns those that continue at the position of an earlier stream, and those
    /// whose start has to be looked up.
    fn add_assigned(
        &mut self,
        previous: &BTreeMap<TopicPartition, Offset>,
    ) -> (Vec<Start>, Vec<(TopicPartition, TopicName)>) {
        let image = Arc::clone(&self.images.borrow());
        let new: Vec<_> = self.assignment.iter().filter(|at| !self.partitions.0.contains_key(at)).copied().collect();
        let mut known = Vec::new();
        let mut unknown = Vec::new();
        for at in new {
            let Some(topic) = image.topic_by_id(at.topic) else { continue };
            if self.partitions.is_revoking_named(&topic.name, at.partition) {
                // The client still reads a partition of a deleted topic with the same name. It has to release that
                // first; the member joins again then.
                continue;
            }
            self.last_serial += 1;
            let partition = AssignedPartition {
                topic: topic.name.clone(),
                stage: Stage::Starting,
                position: Offset::ZERO,
                end: Offset::ZERO,
                assignment_serial: self.last_serial,
                feed_serial: self.last_serial,
                is_paused: false,
            };
            self.partitions.0.insert(at, partition);
            match previous.get(&at) {
                Some(position) => known.push((at, Ok(*position))),
                None => unknown.push((at, topic.name.clone())),
            }
        }
        (known, unknown)
    }

    /// Commits the start of the group in newly created topics, at their first record. A member that gets the partitions
    /// later could not tell that the topics are newer than the group's start.
    pub(super) fn commit_starts(&self, image: &MetadataImage, topics: &[TopicId]) {
        let first = |topic: &TopicId| {
            let name = image.topic_by_id(*topic)?.name.clone();
            Some((TopicPartition { topic: *topic, partition: PartitionId::new(0) }, name))
        };
        let is_latest = self.opening.reading.reset == v1::OffsetReset::Latest;
        let Some(by) = self.identity().filter(|_| is_latest) else { return };
        let new = topics.iter().filter(|topic| !self.topics_at_open.contains(topic));
        let partitions: Vec<_> = new.filter_map(first).collect();
        if !partitions.is_empty() {
            let starts = self.starts(by, partitions);
            self.starting.push(Box::pin(async move {
                starts.commit_all().await;
                Ok(Vec::new())
            }));
        }
    }

    /// Starts the lookup of where partitions begin.
    fn find_starts(&self, partitions: Vec<(TopicPartition, TopicName)>, pause: Duration) {
        let Some(by) = self.identity().filter(|_| !partitions.is_empty()) else { return };
        let starts = self.starts(by, partitions);
        self.starting.push(Box::pin(async move {
            tokio::time::sleep(pause).await;
            starts.find().await
        }));
    }

    fn starts(&self, by: Identity, partitions: Vec<(TopicPartition, TopicName)>) -> Starts {
        Starts {
            service: self.service.clone(),
            coordinator: self.coordinator.clone(),
            group: self.group.clone(),
            by,
            reset: self.opening.reading.reset,
            opened_at: self.opened_at,
            topics_at_open: self.topics_at_open.clone(),
            partitions,
        }
    }

    /// Tells the client the starts that were found, and begins to read there.
    pub(super) fn start(&mut self, starts: Vec<Start>) {
        let mut assigned = Vec::new();
        let mut failed = Vec::new();
        let mut again = Vec::new();
        for (at, start) in starts {
            let is_starting = |partition: &&mut AssignedPartition| matches!(partition.stage, Stage::Starting);
            let Some(partition) = self.partitions.0.get_mut(&at).filter(is_starting) else { continue };
            let name = |offset| v1::AssignedPartition {
                topic: partition.topic.to_string(),
                partition: at.partition.get(),
                offset,
            };
            match start {
                Ok(offset) => {
                    assigned.push(name(offset.to_wire()));
                    (partition.position, partition.end) = (offset, offset);
                    self.feed(at);
                }
                Err(error) if error.code.is_retryable() => again.push((at, partition.topic.clone())),
                Err(error) => {
                    assigned.push(name(NOT_KNOWN));
                    partition.stage = Stage::Reading(Feeding::Failed);
                    failed.push((at, error));
                }
            }
        }
        if !assigned.is_empty() || !self.has_sent_assignment {
            self.has_sent_assignment = true;
            self.send(Kind::Assigned(v1::SessionAssigned { partitions: assigned }));
        }
        failed.into_iter().for_each(|(at, error)| self.send_failed(at, &error));
        if !again.is_empty() && !self.is_leaving {
            self.find_starts(again, RETRY);
        }
    }

    /// Reads a partition from its current position, unless it is paused; items of an older feed are dropped.
    pub(super) fn feed(&mut self, at: TopicPartition) {
        self.last_serial += 1;
        let Some(partition) = self.partitions.0.get_mut(&at) else { return };
        partition.feed_serial = self.last_serial;
        if partition.is_paused {
            partition.stage = Stage::Reading(Feeding::Paused);
            return;
        }
        let source = Source {
            service: self.service.clone(),
            group: self.group.clone(),
            at,
            topic: partition.topic.clone(),
            from: partition.position,
            reading: self.opening.reading,
            serial: partition.feed_serial,
            credit: Arc::clone(&self.credit),
            items: self.item_sender.clone(),
        };
        partition.stage = Stage::Reading(Feeding::By(Feed::start(source)));
    }

    /// Passes an item of a feed to the client, unless the feed is outdated.
    pub(super) fn pass_on(&mut self, item: Item) {
        let Item { at, serial, content } = item;
        let is_current = |partition: &&mut AssignedPartition| {
            partition.feed_serial == serial && matches!(partition.stage, Stage::Reading(Feeding::By(_)))
        };
        let Some(partition) = self.partitions.0.get_mut(&at).filter(is_current) else { return };
        match content {
            Content::Records { answer, charge, next, end } => {
                charge.spend();
                (partition.position, partition.end) = (next, partition.end.max(end));
                self.answers.push(answer);
            }
            Content::Failed { error, reset_to } => {
                partition.stage = Stage::Reading(Feeding::Failed);
                match reset_to {
                    Some(offset) => {
                        let v1::PartitionName { topic, partition } = self.service.partition_name(at);
                        let name = format!("{topic}/{partition}");
                        tracing::info!(group = %self.group, partition = %name, failure = %error, to = %offset,
                            "the group's offset is out of range; skipping records");
                        self.jump(at, offset);
                    }
                    None => self.send_failed(at, &error),
                }
            }
        }
    }

    /// Continues at another offset.
    pub(super) fn jump(&mut self, at: TopicPartition, offset: Offset) {
        if let Some(partition) = self.partitions.0.get_mut(&at) {
            (partition.position, partition.end) = (offset, partition.end.max(offset));
            self.feed(at);
        }
    }

    fn send_failed(&mut self, at: TopicPartition, error: &ApiError) {
        let v1::PartitionName { topic, partition } = self.service.partition_name(at);
        self.send(Kind::Failed(v1::PartitionFailed { topic, partition, error: Some(error.to_message()) }));
    }
}
