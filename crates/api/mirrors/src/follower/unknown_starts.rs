//! Finds the share groups for which only an operator can say which records are jobs.
//!
//! A source stores where a share group has begun in a partition only with the first acknowledgement. Until then, the copy of
//! the group begins at the first record. That misses no job, but it includes the records that the group was meant to skip.

use std::collections::{BTreeMap, BTreeSet};

use highwater_notation::shown::shell_word;

use crate::groups::Found;
use crate::held::CopyEnds;
use crate::survey::Survey;
use crate::{MirrorService, Position, SourceResult};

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
    service: &MirrorService,
    survey: &Survey<'_>,
    groups: &[SourceResult<Found>],
    ends: &CopyEnds,
    topics: &BTreeSet<String>,
) -> highwater_api_core::Result<Vec<UnknownStart>> {
    let end_of = |it: &Position| ends.get(&it.key()).copied().flatten().unwrap_or(0);
    let is_open = |it: &&Position| it.is_unknown && end_of(it) > 0 && topics.contains(&it.topic);
    let mut starts = Vec::new();
    for Found { group, positions, .. } in groups.iter().flatten() {
        let mut open: Vec<&Position> = positions.iter().filter(is_open).collect();
        let reset = survey.mirror.groups.get(&group.name).and_then(|taken| taken.settings.get(RESET_SETTING));
        if open.is_empty() || reset.is_some_and(|reset| reset == "earliest") {
            continue;
        }
        let copied: Vec<Position> = positions.iter().filter(|it| ends.contains_key(&it.key())).cloned().collect();
        let here = service.held_positions(group, &copied).await?;
        if here.has_worked {
            continue;
        }
        open.retain(|it| here.positions.get(&it.key()).is_none_or(|held| held.is_copied && held.offset < end_of(it)));
        if !open.is_empty() {
            let group = survey.link.cleaned(&group.name);
            starts.push(UnknownStart { reason: advice(&group, &open), group });
        }
    }
    Ok(starts)
}

fn advice(group: &str, positions: &[&Position]) -> String {
    let mut partitions: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for position in positions {
        partitions.entry(&position.topic).or_default().push(position.partition.to_string());
    }
    let options: Vec<String> =
        partitions.iter().map(|(topic, numbers)| format!("--topic {topic}:{}", numbers.join(","))).collect();
    format!(
        "the source has not stored where it began, so it would get all records, even older ones; stop it, and run \
         `kafka-share-groups.sh --bootstrap-server SOURCE --group {} --reset-offsets {} --to-datetime TIME --execute` \
         with the time of its first start",
        shell_word(group),
        options.join(" ")
    )
}
