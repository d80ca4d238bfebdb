//! Moves mirrored topics from one stage to the next.

use std::collections::{BTreeMap, BTreeSet};

use highwater_types::TopicId;

use super::{changed, refusal, set, topics};
use crate::mirror::{Action, CopyEnd, DELETED_AT_SOURCE, Mirror, Mirrored, Phase, Stage, Steering};
use crate::{CommandError, Context, MetadataImage, MetadataRecord, Topic};

/// The time for which the leaders skip lost records after an operator has accepted the loss.
const SKIP_MS: u64 = 60_000;

pub(super) fn steer(
    image: &MetadataImage,
    mirror: &Mirror,
    steering: &Steering,
    context: &Context,
) -> Result<Vec<MetadataRecord>, CommandError> {
    let Steering { action, topics: named, .. } = steering;
    if *action == Action::Cancel {
        return Ok(leave_promotion(image, mirror, Stage::Copying, Phase::Following));
    }
    check(image, mirror, steering).map_err(|reason| refusal(&mirror.name, reason))?;
    let mut records = Vec::new();
    for (topic, copy) in image.mirrored_topics(&mirror.name) {
        if !copy.stage.is_final() && (named.is_empty() || named.contains(&topic.name)) {
            records.extend(changed(topic, steered(topic, copy, steering, context)?));
        }
    }
    let phase = match action {
        _ if !named.is_empty() || mirror.phase == Phase::Finished => mirror.phase,
        Action::Pause => Phase::Paused,
        Action::Promote => Phase::Promoting,
        Action::FailOver => Phase::Finished,
        Action::Resume | Action::Cancel => Phase::Following,
    };
    records.extend((phase != mirror.phase).then(|| set(Mirror { phase, ..mirror.clone() })));
    Ok(records)
}

fn check(image: &MetadataImage, mirror: &Mirror, Steering { action, topics, .. }: &Steering) -> Result<(), String> {
    let opens = matches!(action, Action::Promote | Action::FailOver);
    match (opens, mirror.phase, topics.is_empty()) {
        (false, Phase::Finished, _) => Err("it has been promoted or failed over, and copies nothing any more"),
        (false, Phase::Promoting, false) => {
            Err("it is being promoted as a whole; cancel that with 'highwater mirror resume'")
        }
        (true, _, false) if mirror.is_standby => Err("a standby takes over as a whole; name no topics"),
        _ => Ok(()),
    }?;
    topics.iter().try_for_each(|name| {
        match image.topic(name).and_then(|topic| topic.mirrored.as_deref()).filter(|copy| copy.mirror == mirror.name) {
            None => Err(format!("it has no topic '{name}'; 'highwater mirror status {}' lists them", mirror.name)),
            Some(copy) if copy.stage.is_final() && !opens => {
                Err(format!("topic '{name}' is open, and cannot be copied again"))
            }
            Some(_) => Ok(()),
        }
    })
}

fn steered(topic: &Topic, copy: &Mirrored, steering: &Steering, context: &Context) -> Result<Mirrored, CommandError> {
    let (mut next, name) = (copy.clone(), &topic.name);
    let is_failed = copy.stage == Stage::Failed;
    // Programs delete queues and streams as they run.
    let is_deleted_queue = topic.settings.frees_records() && copy.failure == DELETED_AT_SOURCE;
    match steering.action {
        Action::Pause if !is_failed => {
            next.stage = Stage::Paused;
            // Nobody has accepted the loss of what the source deletes during the pause.
            next.skips_until = next.skips_until.min(context.now);
        }
        Action::Pause | Action::Cancel => {}
        Action::Resume => {
            (next.stage, next.failure, next.is_skippable) = (Stage::Copying, String::new(), false);
            if steering.accepts_loss {
                (next.skips_until, next.may_lack_tombstones) = (context.now.plus_ms(SKIP_MS), false);
            }
        }
        // The operator accepts the loss of the records that are named, and would lose all later ones too.
        Action::Promote if is_failed && copy.is_skippable => {
            let reason = format!(
                "topic '{name}' is not a complete copy: {}. Skip those records with `highwater mirror resume {} {name} \
                 --accept-loss`, so that the later ones are copied, or delete it here to copy it again",
                copy.failure, copy.mirror
            );
            return Err(refusal(&copy.mirror, reason));
        }
        Action::Promote if !steering.accepts_loss && !is_deleted_queue && (is_failed || copy.may_lack_tombstones) => {
            let what =
                if is_failed { &copy.failure } else { "it may have records that the source has deleted by their keys" };
            let reason = format!(
                "topic '{name}' is not a complete copy: {what}. Add --accept-loss to open it as it is, or delete it here; \
                 it is then copied again if the source has it"
            );
            return Err(refusal(&copy.mirror, reason));
        }
        Action::Promote if !is_failed => (next.stage, next.may_lack_tombstones) = (Stage::Promoting, false),
        Action::Promote | Action::FailOver => (next.stage, next.is_failed_over) = (Stage::Closing, true),
    }
    Ok(next)
}

/// Stops a topic for a reason, or notes that it may lack tombstones. Either cancels a promotion that it is part of, because
/// programs use the topics of a promotion together.
pub(super) fn fail(
    image: &MetadataImage,
    mirror: &Mirror,
    id: TopicId,
    reason: Option<(&String, bool)>,
) -> Vec<MetadataRecord> {
    let Some((topic, copy)) = topics::copy(image, mirror, id).filter(|(_, copy)| copy.stage.copies()) else {
        return Vec::new();
    };
    let failed = match reason {
        Some((reason, is_skippable)) => {
            Mirrored { stage: Stage::Failed, failure: reason.clone(), is_skippable, ..copy.clone() }
        }
        None => Mirrored { stage: Stage::Copying, may_lack_tombstones: true, ..copy.clone() },
    };
    let mut records = Vec::new();
    if copy.stage == Stage::Promoting {
        records = leave_promotion(image, mirror, Stage::Copying, Phase::Following);
    }
    records.extend(changed(topic, failed));
    records
}

pub(super) fn close(image: &MetadataImage, mirror: &Mirror, ready: &[TopicId]) -> Vec<MetadataRecord> {
    let waiting = image.mirrored_topics(&mirror.name).filter(|(_, copy)| copy.stage == Stage::Promoting);
    match waiting.map(|(topic, _)| topic.id).collect::<BTreeSet<_>>() == ready.iter().copied().collect() {
        true => leave_promotion(image, mirror, Stage::Closing, Phase::Finished),
        false => Vec::new(),
    }
}

fn leave_promotion(image: &MetadataImage, mirror: &Mirror, stage: Stage, phase: Phase) -> Vec<MetadataRecord> {
    let waiting = image.mirrored_topics(&mirror.name).filter(|(_, copy)| copy.stage == Stage::Promoting);
    let records = waiting.filter_map(|(topic, copy)| changed(topic, Mirrored { stage, ..copy.clone() }));
    records.chain((mirror.phase == Phase::Promoting).then(|| set(Mirror { phase, ..mirror.clone() }))).collect()
}

pub(super) fn open(
    image: &MetadataImage,
    mirror: &Mirror,
    ends: &BTreeMap<TopicId, Vec<CopyEnd>>,
) -> Vec<MetadataRecord> {
    let (mut records, mut released) = (Vec::new(), mirror.released.clone());
    for (topic, copy) in image.mirrored_topics(&mirror.name).filter(|(_, copy)| copy.stage == Stage::Closing) {
        if let Some(ends) = ends.get(&topic.id).filter(|ends| ends.len() == topic.partitions.len()) {
            records.extend(changed(topic, Mirrored { stage: Stage::Open, ends: ends.clone(), ..copy.clone() }));
            released.push(topic.name.clone());
        }
    }
    let is_remembered = !records.is_empty() && mirror.phase != Phase::Finished;
    records.extend(is_remembered.then(|| set(Mirror { released, ..mirror.clone() })));
    records
}
