//! Finds the share groups for which only an operator can say which records are jobs.
//!
//! A source stores where a share group has begun in a partition only with the first acknowledgement. Until then, the copy of
//! the group begins at the first record. That misses no job, but it includes the records that the group was meant to skip.

use std::collections::BTreeSet;

use crate::Service;
use crate::mirrors::groups::Found;
use crate::mirrors::held::CopyEnds;
use crate::mirrors::survey::Survey;
use crate::mirrors::{Position, SourceResult};

const RESET_SETTING: &str = "share.auto.offset.reset";

pub(super) struct UnknownStart {
    pub(super) group: String,
    pub(super) reason: String,
}

impl UnknownStart {
    /// Describes it as something for which a promotion waits.
    pub(super) fn obstacle(&self) -> String {
        format!("a position of share group '{}': {}", self.group, self.reason)
    }
}

/// Returns the groups with such records in one of these topics.
pub(super) async fn find(
    service: &Service,
    survey: &Survey<'_>,
    groups: &[SourceResult<Found>],
    ends: &CopyEnds,
    topics: &BTreeSet<String>,
) -> crate::Result<Vec<UnknownStart>> {
    let end_of = |it: &Position| ends.get(&it.key()).copied().flatten().unwrap_or(0);
    let is_open = |it: &&Position| it.is_unknown && end_of(it) > 0 && topics.contains(&it.topic);
    let mut starts = Vec::new();
    for Found { group, positions, .. } in groups.iter().flatten() {
        let mut open: Vec<Position> = positions.iter().filter(is_open).cloned().collect();
        let reset = survey.mirror.groups.get(&group.name).and_then(|taken| taken.settings.get(RESET_SETTING));
        if open.is_empty() || reset.is_some_and(|reset| reset == "earliest") {
            continue;
        }
        let here = service.held_positions(group, &open).await?.positions;
        open.retain(|it| here.get(&it.key()).is_none_or(|held| held.is_copied && held.offset < end_of(it)));
        let Some(Position { topic, .. }) = open.first() else { continue };
        let in_topic = open.iter().filter(|it| it.topic == *topic);
        let numbers: Vec<String> = in_topic.map(|it| it.partition.to_string()).collect();
        let reason = format!(
            "the source has not stored where it began, so it would get all old records; stop it, and set its position \
             at the source with `kafka-share-groups.sh --reset-offsets --topic {topic}:{}`",
            numbers.join(",")
        );
        starts.push(UnknownStart { group: survey.link.cleaned(&group.name), reason });
    }
    Ok(starts)
}
