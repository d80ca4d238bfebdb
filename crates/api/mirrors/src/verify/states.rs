//! Compares the positions of groups, and the queues of a standby, with those at the source.

use std::collections::BTreeSet;

use highwater_api_core::{ApiError, Result};
use highwater_groups::queue::{Queue, QueuesImage};
use highwater_metadata::mirror::Mirror;
use highwater_metadata::{Access, Topic};
use highwater_proto::v1;
use highwater_runtime::blocking;
use highwater_types::{Offset, Operation};

use crate::commands::refusal;
use crate::groups::Found;
use crate::held::{CopyEnds, copy_ends};
use crate::standby::KnownQueues;
use crate::survey::Survey;
use crate::{MirrorService, Position, SourceError, SourceResult, standby};

impl MirrorService {
    pub(super) async fn compare_positions(&self, mirror: &Mirror, topics: &[String]) -> Result<v1::MirrorComparison> {
        let topics: BTreeSet<&String> = topics.iter().collect();
        let ends = copy_ends(&self.mirror_status(&mirror.name).await?);
        let image = self.router.image();
        let link = self.state().mirrors.link(mirror);
        let (layout, address) = link.layout(None).await.map_err(refusal)?;
        let survey = Survey { link: &link, mirror, image: &image, layout: &layout, address: &address };
        let node = self.as_node();
        let mut result = v1::MirrorComparison { equal_states: Some(0), ..Default::default() };
        for found in survey.read_groups(&node, BTreeSet::new(), None).await {
            let mut found = match found {
                Ok(found) => found,
                Err(error) => {
                    result.different_states.push(format!("positions cannot be compared: {error}"));
                    continue;
                }
            };
            found.positions.retain(|it| topics.contains(&it.topic) && ends.contains_key(&it.key()));
            if found.positions.is_empty() {
                continue;
            }
            let name = link.cleaned(&found.group.name);
            let is_seen = self.may(&Access::group(Operation::Describe, &found.group.name))
                && found.positions.iter().all(|it| self.may(&Access::topic(Operation::Describe, &it.topic)));
            if !is_seen {
                result.skipped_states.push(format!("group '{name}': you may not describe it or its topics"));
            } else if let Err(error) = node.compare_group(&found, &ends, &mut result).await {
                result.different_states.push(format!("group '{name}' cannot be compared: {}", error.message));
            }
        }
        Ok(result)
    }

    async fn compare_group(&self, found: &Found, ends: &CopyEnds, result: &mut v1::MirrorComparison) -> Result<()> {
        let here = self.held_positions(&found.group, &found.positions).await?;
        for position in &found.positions {
            let Position { topic, partition, offset, .. } = position;
            let place = format!("group '{}' in partition {partition} of topic '{topic}'", found.group.name);
            let Some(ours) = here.positions.get(&position.key()) else {
                result.different_states.push(format!("{place} has a position only at the source"));
                continue;
            };
            let theirs = position.target(ends).unwrap_or(0).max(offset.get());
            let text = format!("{place} is at offset {} here, and at {theirs} at the source", ours.offset);
            if ours.offset == theirs {
                *result.equal_states.get_or_insert(0) += 1;
            } else if here.has_members || !ours.is_copied {
                result.skipped_states.push(format!("{text}; it has moved"));
            } else if position.target(ends) == Some(ours.offset) {
                result.skipped_states.push(format!("{text}, which is beyond the copied records"));
            } else if found.group.is_share && self.is_gap(position, ours.offset, theirs).await? {
                *result.equal_states.get_or_insert(0) += 1;
            } else {
                result.different_states.push(text);
            }
        }
        Ok(())
    }

    /// Returns whether no record lies between two offsets. A queue passes such offsets by itself.
    async fn is_gap(&self, position: &Position, one: u64, other: u64) -> Result<bool> {
        let at = self.partition_id(&position.topic, position.partition)?;
        let one = self.lag_of(at, Offset::new(one)).await;
        let other = self.lag_of(at, Offset::new(other)).await;
        Ok(one.zip(other).is_some_and(|(one, other)| one.records == other.records))
    }

    /// Compares all that a standby copies of the queues of a partition that this node leads.
    pub(super) async fn compare_queues(
        &self,
        mirror: &Mirror,
        topic: &Topic,
        partition: u32,
    ) -> Result<v1::MirrorComparison> {
        let place = format!("partition {partition} of topic '{}'", topic.name);
        let mut result = v1::MirrorComparison { equal_states: Some(0), ..Default::default() };
        if !self.router.image().is_on_standby(topic.id) {
            result.skipped_states.push(format!("the queues in {place} are not copies"));
            return Ok(result);
        }
        let (revision, bytes) = match self.source_queues(mirror, topic, partition).await {
            Ok(found) => found,
            Err(error) => {
                result.different_states.push(format!("the queues in {place} cannot be compared: {error}"));
                return Ok(result);
            }
        };
        let handle = self.led_partition(topic.name.as_str(), partition)?;
        let compare = move || {
            let unreadable =
                |error| ApiError::invalid(format!("the source's queues in {place} cannot be read: {error}"));
            let theirs = QueuesImage::from_bytes(&bytes).map_err(unreadable)?;
            let ours = handle.state_for_standby();
            let changes = ours.changes_toward(&theirs, handle.watermarks().committed);
            let groups: BTreeSet<_> = changes.iter().map(|record| &record.group).collect();
            result.equal_states = Some(theirs.queues().filter(|(group, _)| !groups.contains(group)).count() as u64);
            for group in groups {
                let what = match (ours.queue(group), theirs.queue(group)) {
                    (None, None) => "the results, notes or deleted entries differ".to_owned(),
                    (here, there) => {
                        format!("queue '{group}' differs; here {}, and at the source {}", summary(here), summary(there))
                    }
                };
                result.different_states.push(format!("{place}: {what} (revision {revision} of the source)"));
            }
            Ok(result)
        };
        blocking(compare).await.map_err(|_| ApiError::shutting_down())?
    }

    /// Returns the revision and the image of the queues of a partition at the source.
    async fn source_queues(&self, mirror: &Mirror, topic: &Topic, partition: u32) -> SourceResult<(u64, bytes::Bytes)> {
        let link = self.state().mirrors.link(mirror);
        let id = topic.as_copy().and_then(|copy| copy.source_id).ok_or_else(SourceError::lacking)?;
        let (layout, _) = link.layout(Some(vec![topic.name.to_string()])).await?;
        let (address, _) = layout.locate(topic.name.as_str(), Some(id), partition)?;
        let mut states =
            standby::queues(&link, &address, vec![KnownQueues { topic: id, partition, revision: None }]).await?;
        states.pop().and_then(|state| Some((state.revision, state.image?))).ok_or_else(SourceError::lacking)
    }
}

fn summary(queue: Option<&Queue>) -> String {
    match queue {
        Some(queue) => format!("it continues at offset {} with {} dead", queue.first_open(), queue.dead_count()),
        None => "it is missing".to_owned(),
    }
}
