//! Decisions about mirrors, and the limits that they put on other commands.

mod groups;
mod stages;
mod topics;

use std::collections::BTreeSet;
use std::sync::Arc;

use highwater_types::{AccessRule, FeatureLevel, TopicName};

use super::{access, done, unchanged};
use crate::mirror::{MIRRORS_MAX, Mirror, MirrorCommand, MirrorConfig, Mirrored, Stage, inverse};
use crate::{CommandError, Context, Decision, MetadataImage, MetadataRecord, Topic};

pub(super) fn decide(
    image: &MetadataImage,
    name: &str,
    command: &MirrorCommand,
    context: &Context,
) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::NINETEEN, "a mirror")?;
    let mirror = match (image.mirror(name), command) {
        (_, MirrorCommand::Create(new)) => return create(image, new),
        (Some(mirror), _) => mirror,
        (None, _) => return Err(CommandError::UnknownMirror { name: name.to_owned() }),
    };
    let follows = mirror.phase.follows();
    match command {
        MirrorCommand::Configure(config) => {
            check_config(name, config)?;
            done(vec![set(Mirror { config: (**config).clone(), ..Mirror::clone(mirror) })])
        }
        MirrorCommand::Remove { deletes_topics } => remove(image, mirror, *deletes_topics),
        MirrorCommand::Steer(steering) => stages::steer(image, mirror, steering, context).and_then(done),
        MirrorCommand::Follow(topic) => topics::follow(image, mirror, topic, context).and_then(done),
        MirrorCommand::Discard { topic } => {
            let copy = topics::copy(image, mirror, *topic).filter(|_| mirror.is_standby);
            done(copy.map(|(topic, _)| super::topics::deletion(image, topic)).unwrap_or_default())
        }
        MirrorCommand::Fail { topic, reason, is_skippable } => {
            done(stages::fail(image, mirror, *topic, Some((reason, *is_skippable))))
        }
        MirrorCommand::NoteMissedTombstones { topic } => done(stages::fail(image, mirror, *topic, None)),
        MirrorCommand::Close { topics } => done(stages::close(image, mirror, topics)),
        MirrorCommand::Open { ends } => done(stages::open(image, mirror, ends)),
        MirrorCommand::SetGroups { groups } => groups::follow(image, mirror, groups, context),
        MirrorCommand::KeepQueue { topic, group, is_kept } => {
            context.require(image, FeatureLevel::MIRRORED_CONSUMERS, "a mirrored share group")?;
            done(Vec::from_iter(groups::keep_queue(image, mirror, *topic, group, *is_kept)))
        }
        MirrorCommand::SetRules { rules } if follows => set_rules(image, mirror, rules, context),
        MirrorCommand::Define { records } if follows && mirror.is_standby => {
            done(records.iter().filter(|record| mirror.is_definition(image, record)).cloned().collect())
        }
        MirrorCommand::Create(_) | MirrorCommand::SetRules { .. } | MirrorCommand::Define { .. } => unchanged(),
    }
}

/// Refuses the records of another command if a mirror would undo them, or could not go on after them.
pub(super) fn check_others(image: &MetadataImage, records: &[MetadataRecord]) -> Result<(), CommandError> {
    let standby = image.standby();
    for record in records {
        if let Some(mirror) =
            standby.filter(|mirror| mirror.is_definition(image, record) || deletes_copy(image, record))
        {
            let reason = "this cluster is a standby, and takes its users, permissions, queues and exchanges from the \
                          source; change them there, or run 'highwater mirror failover'";
            return Err(refusal(&mirror.name, reason));
        }
        let (topic, what) = match record {
            MetadataRecord::PartitionsAdded { topic, .. } => {
                (topic, "gets its partitions from the source; add them there")
            }
            MetadataRecord::TopicConfigured { topic, settings } if settings.deferred_sync().is_some() => {
                (topic, "cannot defer syncs, because a power failure would shift its offsets; promote it first")
            }
            _ => continue,
        };
        if let Some((topic, copy)) = image.topic_by_id(*topic).and_then(|topic| Some((topic, topic.as_copy()?))) {
            return Err(refusal(&copy.mirror, format!("topic '{}' {what}", topic.name)));
        }
    }
    Ok(())
}

/// Returns whether a record deletes a topic that is being copied whole. Programs delete queues and streams as they run, and
/// one that does so on a standby has the wrong address.
fn deletes_copy(image: &MetadataImage, record: &MetadataRecord) -> bool {
    let MetadataRecord::TopicDeleted { topic } = record else { return false };
    let copy = image.topic_by_id(*topic).and_then(|topic| topic.as_copy());
    copy.is_some_and(|copy| copy.stage != Stage::Failed && !copy.may_lack_tombstones)
}

const fn is_of_logins(record: &MetadataRecord) -> bool {
    use MetadataRecord::{AccessKeySet, RuleAdded, SigningKeySet, TokenSet, UserSet};
    matches!(record, UserSet(_) | RuleAdded(_) | TokenSet(_) | AccessKeySet(_) | SigningKeySet(_))
}

fn create(image: &MetadataImage, new: &Mirror) -> Result<Decision, CommandError> {
    let reason = if new.name.len() > 128 || TopicName::new(&new.name).is_err() {
        "a name must have 1 to 128 letters, digits, '.', '_' and '-'".to_owned()
    } else if image.mirror(&new.name).is_some() {
        "it exists already; change it with 'highwater mirror update'".to_owned()
    } else if image.mirrors().len() >= MIRRORS_MAX {
        format!("the cluster has reached the limit of {MIRRORS_MAX} mirrors; delete unused ones")
    } else if let Some(other) = image.standby().or(image.mirrors().next().filter(|_| new.is_standby)) {
        format!("a standby has only one mirror, and this cluster has '{}'; delete that first", other.name)
    } else if let Some(own) =
        new.is_standby.then(|| new.definitions(image).into_iter().find(|it| !is_of_logins(it))).flatten()
    {
        let what = match own {
            MetadataRecord::QuotaSet(_) => "quotas",
            MetadataRecord::GroupConfigured { .. } => "settings of groups",
            MetadataRecord::WebhookSet(_) => "webhooks",
            MetadataRecord::ScheduleSet(_) => "schedules",
            MetadataRecord::SqsQueueSet(_) => "SQS queues",
            _ => "virtual hosts, exchanges, policies, AMQP queues or SNS topics",
        };
        format!("a standby takes its {what} from the source, and this cluster has its own; delete them first")
    } else {
        check_config(&new.name, &new.config)?;
        return done(vec![set(new.clone())]);
    };
    Err(refusal(&new.name, reason))
}

fn check_config(name: &str, config: &MirrorConfig) -> Result<(), CommandError> {
    config.invalid().map_or(Ok(()), |reason| Err(refusal(name, reason)))
}

fn remove(image: &MetadataImage, mirror: &Mirror, deletes_topics: bool) -> Result<Decision, CommandError> {
    let mut records = vec![MetadataRecord::MirrorRemoved { name: mirror.name.clone() }];
    for (topic, copy) in image.mirrored_topics(&mirror.name) {
        match (copy.stage, deletes_topics) {
            (Stage::Open, _) => records.push(MetadataRecord::TopicMirrored { topic: topic.id, mirrored: None }),
            (_, true) => records.extend(super::topics::deletion(image, topic)),
            (_, false) => {
                let reason = format!(
                    "topic '{}' is still a copy; keep the copies with 'highwater mirror promote' or 'highwater mirror \
                     failover' first, or delete them with --delete-topics",
                    topic.name
                );
                return Err(refusal(&mirror.name, reason));
            }
        }
    }
    // The cluster can then be a standby again. Its logins stay, or it might be open to everybody.
    if deletes_topics && image.standby().is_some() {
        let mut rest = image.clone();
        records.iter().for_each(|record| rest.replay(record));
        let others = mirror.definitions(&rest).into_iter().rev().filter(|record| !is_of_logins(record));
        records.extend(others.filter_map(|record| inverse(&record)));
    }
    done(records)
}

/// A rule that existed before the source had it is not the mirror's, and stays.
fn set_rules(
    image: &MetadataImage,
    mirror: &Mirror,
    wanted: &[AccessRule],
    context: &Context,
) -> Result<Decision, CommandError> {
    let (had, wanted): (BTreeSet<_>, BTreeSet<_>) = (mirror.rules.iter().collect(), wanted.iter().collect());
    let rules = wanted.iter().copied().filter(|rule| had.contains(rule) || !image.rules().contains(rule));
    let (rules, gone): (Vec<_>, Vec<_>) =
        (rules.cloned().collect(), had.difference(&wanted).copied().cloned().collect());
    let mut records = [access::remove(image, &gone)?.records, access::add(image, &rules, context)?.records].concat();
    records.extend((rules != mirror.rules).then(|| set(Mirror { rules, ..mirror.clone() })));
    done(records)
}

fn refusal(name: &str, reason: impl Into<String>) -> CommandError {
    CommandError::Mirror { name: name.to_owned(), reason: reason.into() }
}

fn set(mirror: Mirror) -> MetadataRecord {
    MetadataRecord::MirrorSet(Arc::new(mirror))
}

/// Returns the record that changes how a topic is mirrored, if it does.
fn changed(topic: &Topic, mirrored: Mirrored) -> Option<MetadataRecord> {
    let is_new = topic.mirrored.as_deref() != Some(&mirrored);
    is_new.then(|| MetadataRecord::TopicMirrored { topic: topic.id, mirrored: Some(Arc::new(mirrored)) })
}
