//! Decisions about topics: settings, number of partitions, and number of replicas.

use std::collections::BTreeSet;
use std::sync::Arc;

use highwater_types::{FeatureLevel, NodeId, PartitionId, TopicId, TopicName, limits};

use super::{done, manual, shares, unchanged};
use crate::assignment::{Assignment, count};
use crate::command::{AlterTopic, CommandError, Context, CreateTopic, Decision, Reply};
use crate::image::MetadataImage;
use crate::node::NodeState;
use crate::placement::{Place, Placement, PlacementError};
use crate::record::MetadataRecord;
use crate::settings::{Setting, SettingError, TopicSettings, majority};
use crate::topic::{Topic, level_of};

/// The nodes of each new partition, if the client has chosen them.
type Chosen<'a> = Option<&'a [Vec<NodeId>]>;

pub(super) fn create(
    image: &MetadataImage,
    command: &CreateTopic,
    chosen: Chosen<'_>,
    context: &Context,
) -> Result<Decision, CommandError> {
    if image.topic(&command.name).is_some() {
        return Err(CommandError::TopicExists { name: command.name.clone() });
    }
    super::sharing::check_name(image, &command.name)?;
    let partitions = match command.partitions {
        0 => chosen.map_or(context.policy.partitions_default, |chosen| count(chosen).max(1)),
        asked => asked,
    };
    check_partition_count(partitions)?;
    let replicas = match (command.replicas, chosen) {
        (0, Some([first, ..])) => count(first),
        (0, _) => staying_count(image).min(context.policy.replicas_default),
        (asked, _) => asked,
    };
    let takes_default = command.replicas == 0 && chosen.is_none() && !crate::is_internal(&command.name);
    let wanted = if takes_default { context.policy.replicas_default } else { replicas };
    context.require(image, level_of(&command.name), format!("the topic name '{}'", command.name))?;
    check_known(&command.settings, image, context)?;
    let settings = with_changes(TopicSettings::default(), &command.settings, &[])?;
    let settings = super::tiering::for_new_topic(image, &command.name, settings, context)?;
    check_in_sync(&settings, replicas)?;
    let topic = Topic {
        id: context.topic_id,
        name: command.name.clone(),
        created_at: context.now,
        replicas,
        partitions: match chosen {
            Some(chosen) => manual::place(image, 0..partitions, replicas, chosen, context)?,
            None => place(image, None, context).place(partitions, replicas)?,
        },
        settings,
        origin: None,
        mirrored: None,
        creator: shares::creator(image, context),
        wanted_replicas: still_wanted(image, wanted, replicas),
    };
    super::streams::check(None, &topic)?;
    let mut records = vec![MetadataRecord::TopicCreated(topic.clone())];
    if command.is_validate_only {
        shares::check(image, &std::mem::take(&mut records), context)?;
    }
    Ok(Decision { records, reply: Reply::Topic(Arc::new(topic)) })
}

pub(super) fn delete(image: &MetadataImage, name: &TopicName) -> Result<Decision, CommandError> {
    done(deletion(image, existing(image, name)?))
}

pub(super) fn deletion(image: &MetadataImage, topic: &Topic) -> Vec<MetadataRecord> {
    super::webhooks::removed_with(image, &topic.name)
        .chain([MetadataRecord::TopicDeleted { topic: topic.id }])
        .chain(super::subscriptions::kept_without(image, topic))
        .collect()
}

pub(super) fn alter(
    image: &MetadataImage,
    command: &AlterTopic,
    chosen: Chosen<'_>,
    context: &Context,
) -> Result<Decision, CommandError> {
    let before = existing(image, &command.name)?;
    let mut after = Topic::clone(before);
    let mut records = Vec::new();
    check_known(&command.set, image, context)?;
    after.settings = with_changes(after.settings, &command.set, &command.unset)?;
    super::tiering::check_change(&command.name, &before.settings, &after.settings, context)?;
    check_in_sync(&after.settings, after.replica_counts().fold(after.replicas, u32::min))?;
    if after.settings != before.settings {
        records.push(MetadataRecord::TopicConfigured { topic: after.id, settings: after.settings.clone() });
    }
    if let Some(asked) = command.partitions {
        let first = before.partition_count();
        let assignments = more_partitions(image, before, asked, chosen, context)?;
        if !assignments.is_empty() {
            after.partitions.extend_from_slice(&assignments);
            let first = PartitionId::new(first);
            records.push(MetadataRecord::PartitionsAdded { topic: after.id, first, assignments });
        }
    }
    super::streams::check(Some(before), &after)?;
    Ok(Decision { records, reply: Reply::Topic(Arc::new(after)) })
}

/// Sets the number of replicas of all partitions. The planner then moves the partitions gradually.
pub(super) fn set_replicas(image: &MetadataImage, name: &TopicName, replicas: u32) -> Result<Decision, CommandError> {
    let topic = existing(image, name)?;
    if replicas == 0 || replicas > limits::REPLICAS_MAX {
        return Err(CommandError::InvalidReplicas { asked: replicas });
    }
    let nodes = staying_count(image) as usize;
    if usize::try_from(replicas).unwrap_or(usize::MAX) > nodes {
        return Err(PlacementError::TooFewNodes { replicas, nodes }.into());
    }
    check_in_sync(&topic.settings, replicas)?;
    let has_other_counts = topic.wanted_replicas.is_some() || topic.partitions.iter().any(|held| held.has_own_count);
    match topic.replicas == replicas && !has_other_counts {
        true => unchanged(),
        false => done(vec![MetadataRecord::TopicReplicasSet { topic: topic.id, replicas }]),
    }
}

pub(super) fn grow_replicas(image: &MetadataImage, topic: TopicId) -> Result<Decision, CommandError> {
    match image.topic_by_id(topic).and_then(|topic| crate::plan::grown_replicas(image, topic)) {
        Some(replicas) => done(vec![MetadataRecord::TopicReplicasGrown { topic, replicas }]),
        None => unchanged(),
    }
}

/// Returns the number of replicas that a new topic is to get when the cluster has grown.
pub(super) fn still_wanted(image: &MetadataImage, wanted: u32, replicas: u32) -> Option<u32> {
    let can_grow = image.feature_level() >= FeatureLevel::AUTOPILOT;
    (can_grow && replicas < wanted).then_some(wanted.min(limits::REPLICAS_MAX))
}

/// Places the partitions that a topic lacks to the requested number.
fn more_partitions(
    image: &MetadataImage,
    topic: &Topic,
    asked: u32,
    chosen: Chosen<'_>,
    context: &Context,
) -> Result<Vec<Assignment>, CommandError> {
    let now = topic.partition_count();
    check_partition_count(asked)?;
    match asked.checked_sub(now) {
        None => Err(CommandError::FewerPartitions { name: topic.name.clone(), now, asked }),
        Some(0) if chosen.is_none() => Ok(Vec::new()),
        Some(more) => {
            super::sharing::check_may_grow(image, topic, context)?;
            match chosen {
                Some(chosen) => manual::place(image, now..asked, topic.replicas, chosen, context),
                None => Ok(place(image, Some(topic), context).place(more, topic.replicas)?),
            }
        }
    }
}

/// Returns the number of nodes that may get replicas.
pub(super) fn staying_count(image: &MetadataImage) -> u32 {
    let staying = image.members().filter(|member| member.state != NodeState::Decommissioning);
    u32::try_from(staying.count()).unwrap_or(u32::MAX)
}

pub(super) fn existing<'a>(image: &'a MetadataImage, name: &TopicName) -> Result<&'a Arc<Topic>, CommandError> {
    image.topic(name).ok_or_else(|| CommandError::UnknownTopic { name: name.clone() })
}

fn check_partition_count(asked: u32) -> Result<(), CommandError> {
    if asked > limits::TOPIC_PARTITIONS_MAX { Err(CommandError::TooManyPartitions { asked }) } else { Ok(()) }
}

/// Creates a placement that knows the current replicas of all nodes; `own` is the topic that grows.
pub(super) fn place(image: &MetadataImage, own: Option<&Topic>, context: &Context) -> Placement {
    let mut placement = Placement::new(image.members().filter_map(|member| Place::of(member, context)), context.seed);
    let mut others = image.holdings().clone();
    if let Some(own) = own {
        others.remove(own);
        own.partitions.iter().for_each(|assignment| placement.count(assignment, true));
    }
    placement.count_others(&others);
    placement
}

/// Refuses settings that some nodes of the cluster may not support.
fn check_known(set: &[(String, String)], image: &MetadataImage, context: &Context) -> Result<(), CommandError> {
    for (setting, value) in set.iter().filter_map(|(name, value)| Some((Setting::from_name(name).ok()?, value))) {
        context.require(image, setting.level_of(value), format!("the topic setting '{setting}'"))?;
    }
    Ok(())
}

/// Refuses a `min.insync.replicas` above the majority for which an acknowledgement waits.
pub(super) fn check_in_sync(settings: &TopicSettings, replicas: u32) -> Result<(), SettingError> {
    let majority = majority(replicas);
    match settings.in_sync_min() {
        Some(asked) if asked > majority.into() => Err(SettingError::TooManyInSync { asked, replicas, majority }),
        _ => Ok(()),
    }
}

/// Returns the settings after some are set and some are unset. A setting that is named twice is refused as a mistake.
fn with_changes(
    mut settings: TopicSettings,
    set: &[(String, String)],
    unset: &[String],
) -> Result<TopicSettings, CommandError> {
    let mut given = BTreeSet::new();
    let mut name_once = |name: &str| {
        let setting = Setting::from_name(name)?;
        if given.insert(setting) { Ok(setting) } else { Err(SettingError::GivenTwice { setting }) }
    };
    for (name, value) in set {
        let setting = name_once(name)?;
        settings.set(setting, setting.parse(value)?);
    }
    for name in unset {
        settings.unset(name_once(name)?);
    }
    Ok(settings)
}
