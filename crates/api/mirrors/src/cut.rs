//! Tells when a standby has the records that the outcomes of its source have caused.
//!
//! A source stores the copy of a message before it finishes the original, whether that is a dead letter, a redrive, a move
//! or an ack that publishes. So the ends that all its partitions have after an outcome was read cover what that has caused,
//! and nobody has to know where it went.

use std::collections::BTreeMap;

use highwater_metadata::mirror::{Mirror, Mirrored};
use highwater_metadata::{MetadataImage, is_internal};
use highwater_proto::v1;
use highwater_types::{Offset, TopicId, TopicName};

use crate::link::Link;
use crate::survey::Selection;
use crate::{Bound, Layout, MirrorService, SourceResult, Trouble};

/// The ends of the source's partitions at some time after the creation of this value.
#[derive(Default)]
pub(crate) struct Cut {
    /// The partitions whose copies have not reached it; `None` until the source has listed them.
    awaited: Option<Vec<Awaited>>,
    /// True if it leaves out the topics whose names belong to older copies, which may be waiting for it to be deleted.
    skips_successors: bool,
}

struct Awaited {
    topic: TopicName,
    source_id: Option<TopicId>,
    partition: u32,
    end: Option<Offset>,
    /// The copy before that end was read.
    before: v1::MirroredPartition,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    Behind,
    Reached,
    /// The source may have freed a message before it was copied, because it had moved on beyond the cut.
    Overtaken,
}

impl Awaited {
    fn copy<'a>(&self, image: &'a MetadataImage) -> Option<&'a Mirrored> {
        image.topic(&self.topic)?.mirrored.as_deref().filter(|copy| copy.source_id == self.source_id)
    }

    fn standing(&self, now: &v1::MirroredPartition) -> Standing {
        let Some(end) = self.end else { return Standing::Behind };
        let has_all = |copy: &v1::MirroredPartition| copy.copied >= Some(end.get()) && !copy.lacks_saved_messages;
        if end == Offset::ZERO || has_all(&self.before) {
            return Standing::Reached;
        }
        if !has_all(now) {
            return Standing::Behind;
        }
        // Each leader counts only its own skips.
        let has_new_leader = self.before.term != 0 && self.before.term != now.term;
        if has_new_leader || self.before.skips != now.skips || self.before.lacks_saved_messages {
            return Standing::Overtaken;
        }
        Standing::Reached
    }
}

/// What the leaders here report, by the name of the topic.
struct Copies(BTreeMap<String, Vec<v1::MirroredPartition>>);

impl Copies {
    async fn read(service: &MirrorService, mirror: &Mirror) -> SourceResult<Self> {
        let status = service.mirror_status(&mirror.name).await?;
        Ok(Self(status.topics.into_iter().map(|topic| (topic.name, topic.partitions)).collect()))
    }

    fn of(&self, awaited: &Awaited, image: &MetadataImage) -> v1::MirroredPartition {
        let partitions = awaited.copy(image).and(self.0.get(awaited.topic.as_str()));
        partitions.and_then(|all| all.get(awaited.partition as usize)).copied().unwrap_or_default()
    }
}

impl Cut {
    pub(crate) const fn before_deleting() -> Self {
        Self { awaited: None, skips_successors: true }
    }

    /// Returns whether all records up to the cut are here. It does not wait for them, and can be repeated after a failure.
    pub(crate) async fn is_reached(&mut self, service: &MirrorService, mirror: &Mirror) -> SourceResult<bool> {
        let link = service.state().mirrors.link(mirror);
        let image = service.router.image();
        let copies = Copies::read(service, mirror).await?;
        let (layout, _) = link.layout(None).await?;
        let mut awaited = match self.awaited.take() {
            Some(awaited) => awaited,
            None => {
                let mut all = Self::list(service, mirror, &layout)?;
                all.iter_mut().for_each(|it| it.before = copies.of(it, &image));
                all
            }
        };
        let selection = Selection::of(&mirror.config.topics);
        awaited.retain(|it| is_expected(it, &image, &selection, &layout));
        if self.skips_successors {
            awaited.retain(|it| it.copy(&image).is_some() || image.topic(&it.topic).is_none());
        }
        let read = read_ends(&link, &layout, &mut awaited).await;
        let standing = |it: &Awaited| it.standing(&copies.of(it, &image));
        if awaited.iter().any(|it| standing(it) == Standing::Overtaken) {
            // The next call begins a later cut.
            return Ok(false);
        }
        awaited.retain(|it| standing(it) == Standing::Behind);
        let awaited = self.awaited.insert(awaited);
        read?;
        if let Some(stuck) = awaited.iter().find(|it| !it.copy(&image).is_some_and(|copy| copy.stage.copies())) {
            return Err(Trouble::Local.with(format!(
                "the state of queues and groups waits for topic '{}', which is not being copied and may have their messages",
                stuck.topic
            )));
        }
        Ok(awaited.is_empty())
    }

    fn list(service: &MirrorService, mirror: &Mirror, layout: &Layout) -> SourceResult<Vec<Awaited>> {
        let mut all = Vec::new();
        for (name, found) in &layout.topics {
            let Ok(topic) = TopicName::new(name) else { continue };
            let found = found.as_ref().map_err(Clone::clone)?;
            let is_own = found.is_internal || is_internal(&topic) || service.audit.topic() == Some(name.as_str());
            if is_own || mirror.released.contains(&topic) {
                continue;
            }
            for (partition, _) in (0..).zip(&found.leaders) {
                let before = v1::MirroredPartition::default();
                all.push(Awaited { topic: topic.clone(), source_id: found.id, partition, end: None, before });
            }
        }
        Ok(all)
    }
}

/// Returns false for records that will never come: the source has deleted their topic, or an operator has given it up.
fn is_expected(awaited: &Awaited, image: &MetadataImage, selection: &Selection, layout: &Layout) -> bool {
    let name = awaited.topic.as_str();
    let exists = match layout.topics.get(name) {
        Some(Ok(found)) => found.id == awaited.source_id,
        Some(Err(_)) => true,
        None => false,
    };
    let copy = image.topic(&awaited.topic).and_then(|topic| topic.mirrored.as_deref());
    exists && copy.map_or_else(|| selection.has(name), |copy| !copy.stage.is_final())
}

/// Reads the ends that are not known yet. A later end is as good as an earlier one.
async fn read_ends(link: &Link, layout: &Layout, awaited: &mut [Awaited]) -> SourceResult<()> {
    let unknown: Vec<_> = awaited.iter_mut().filter(|it| it.end.is_none()).collect();
    let located: Vec<_> =
        unknown.iter().map(|it| layout.locate(it.topic.as_str(), it.source_id, it.partition)).collect();
    let ends = link.offsets(Bound::End, &located).await;
    let mut result = Ok(());
    for (awaited, end) in unknown.into_iter().zip(ends) {
        match end {
            Ok(end) => awaited.end = Some(end),
            Err(error) => {
                let topic = &awaited.topic;
                let text = format!("the state of queues and groups waits for the end of topic '{topic}': {error}");
                result = Err(error.kind.with(text));
            }
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_that_has_passed_freed_records_does_not_count() {
        let before = v1::MirroredPartition { copied: Some(5), term: 1, ..Default::default() };
        let topic = TopicName::new("retries").unwrap();
        let awaited = Awaited { topic, source_id: None, partition: 0, end: Offset::new(9), before };
        let after = v1::MirroredPartition { copied: Some(9), ..before };
        for (now, standing) in [
            (before, Standing::Behind),
            (after, Standing::Reached),
            (v1::MirroredPartition { skips: 1, lacks_saved_messages: true, ..after }, Standing::Behind),
            (v1::MirroredPartition { skips: 1, ..after }, Standing::Overtaken),
            (v1::MirroredPartition { term: 2, ..after }, Standing::Overtaken),
        ] {
            assert_eq!(awaited.standing(&now), standing, "{now:?}");
        }
    }
}
