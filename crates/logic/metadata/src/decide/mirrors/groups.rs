//! Keeps the settings of groups like those at the source, and notes the queues that no longer follow it.

use std::collections::BTreeMap;

use highwater_types::{FeatureLevel, TopicId};

use super::{changed, set, topics};
use crate::decide::groups::configure;
use crate::decide::{done, unchanged};
use crate::mirror::{Mirror, Phase, TakenGroup};
use crate::{CommandError, Context, Decision, GroupConfigChange, MetadataImage, MetadataRecord};

/// A group that the source no longer has keeps its settings, because it may have moved here.
pub(super) fn follow(
    image: &MetadataImage,
    mirror: &Mirror,
    groups: &BTreeMap<String, TakenGroup>,
    context: &Context,
) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::MIRRORED_CONSUMERS, "a mirrored share group or group setting")?;
    if mirror.phase == Phase::Finished {
        return unchanged();
    }
    let mut records = Vec::new();
    for (name, group) in groups {
        let before = mirror.groups.get(name).cloned().unwrap_or_default().settings;
        let new = group.settings.clone().into_iter().filter(|(name, value)| before.get(name) != Some(value));
        let gone = before.keys().filter(|name| !group.settings.contains_key(*name));
        let change = GroupConfigChange { set: new.collect(), unset: gone.cloned().collect() };
        records.extend(configure(image, name, &change, context)?.records);
    }
    records.push(set(Mirror { groups: groups.clone(), ..mirror.clone() }));
    done(records)
}

pub(super) fn keep_queue(
    image: &MetadataImage,
    mirror: &Mirror,
    topic: TopicId,
    group: &str,
    is_kept: bool,
) -> Option<MetadataRecord> {
    let (topic, copy) = topics::copy(image, mirror, topic)?;
    let mut copy = copy.clone();
    copy.kept_queues.retain(|name| name != group);
    if is_kept {
        copy.kept_queues.push(group.to_owned());
    }
    changed(topic, copy)
}
