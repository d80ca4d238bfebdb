//! Creates the copies of topics, and keeps their partitions and settings like those of the source.

use std::sync::Arc;

use highwater_types::TopicId;

use super::changed;
use crate::decide::topics;
use crate::mirror::{Mirror, Mirrored, Phase, SourceTopic, Stage};
use crate::{AlterTopic, CommandError, Context, CreateTopic, MetadataImage, MetadataRecord, Topic};

/// Returns a topic of the mirror that can still be copied.
pub(super) fn copy<'a>(image: &'a MetadataImage, mirror: &Mirror, id: TopicId) -> Option<(&'a Topic, &'a Mirrored)> {
    let topic = image.topic_by_id(id)?;
    Some((topic, topic.as_copy().filter(|copy| copy.mirror == mirror.name && !copy.stage.is_final())?))
}

pub(super) fn follow(
    image: &MetadataImage,
    mirror: &Mirror,
    source: &SourceTopic,
    context: &Context,
) -> Result<Vec<MetadataRecord>, CommandError> {
    let Some(existing) = image.topic(&source.name) else { return create(image, mirror, source, context) };
    let Some((topic, copy)) = copy(image, mirror, existing.id).filter(|(_, copy)| copy.stage.copies()) else {
        return Ok(Vec::new());
    };
    let set = source.settings.iter().filter(|(name, value)| copy.settings.get(*name) != Some(value));
    let change = AlterTopic {
        name: source.name.clone(),
        set: set.map(|(name, value)| (name.clone(), value.clone())).collect(),
        unset: copy.settings.keys().filter(|name| !source.settings.contains_key(*name)).cloned().collect(),
        partitions: Some(source.partitions.max(topic.partition_count())),
    };
    let mut records = topics::alter(image, &change, None, context)?.records;
    records.extend(changed(topic, Mirrored { settings: source.settings.clone(), ..copy.clone() }));
    Ok(records)
}

fn create(
    image: &MetadataImage,
    mirror: &Mirror,
    source: &SourceTopic,
    context: &Context,
) -> Result<Vec<MetadataRecord>, CommandError> {
    let stage = match mirror.phase {
        _ if mirror.released.contains(&source.name) => return Ok(Vec::new()),
        Phase::Following => Stage::Copying,
        Phase::Promoting => Stage::Promoting,
        Phase::Paused | Phase::Finished => return Ok(Vec::new()),
    };
    let SourceTopic { name, id: source_id, partitions, settings, starts } = source.clone();
    let new = CreateTopic {
        name,
        partitions,
        replicas: 0,
        settings: settings.clone().into_iter().collect(),
        is_validate_only: false,
    };
    let mirrored =
        Arc::new(Mirrored { mirror: mirror.name.clone(), source_id, stage, settings, starts, ..Mirrored::default() });
    let mut records = topics::create(image, &new, None, context)?.records;
    for record in &mut records {
        if let MetadataRecord::TopicCreated(topic) = record {
            topic.mirrored = Some(Arc::clone(&mirrored));
        }
    }
    Ok(records)
}
