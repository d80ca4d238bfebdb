//! Tells when a standby has the records that the outcomes of its source have caused.
//!
//! A source stores the copy of a message before it finishes the original, whether that is a dead letter, a redrive, a move
//! or an ack that publishes. So the ends that all its partitions have after an outcome was read cover what that has caused,
//! and nobody has to know where it went.

use std::collections::{BTreeMap, BTreeSet};

use highwater_metadata::mirror::{Mirror, Mirrored};
use highwater_metadata::{MetadataImage, is_internal};
use highwater_proto::v1;
use highwater_types::{Offset, TopicId, TopicName};

use crate::link::Link;
use crate::survey::Selection;
use crate::{Bound, Layout, MirrorService, SourceResult, Trouble};

/// The most times that a cut is repeated for records that clients have deleted. Busy workers do that in every round.
const REPETITIONS_MAX: usize = 8;

/// The ends of the source's partitions at some time after the creation of this value.
#[derive(Default)]
pub(crate) struct Cut {
    /// The partitions whose copies have not reached it; `None` until the source has listed them.
    awaited: Option<Vec<Awaited>>,
    /// True if it leaves out the topics whose names belong to older copies, which may be waiting for it to be deleted.
    skips_successors: bool,
    repetitions: Repetitions,
}

/// Follows a job through partitions whose clients delete its record, or the topic, before it is copied. The next cut covers
/// the record that it has caused there, so one more is needed for each such partition.
#[derive(Default)]
struct Repetitions {
    count: usize,
    partitions: BTreeSet<(TopicName, u32)>,
    /// True if the present cut has passed deleted records.
    has_passed: bool,
}

impl Repetitions {
    fn note_deleted(&mut self, awaited: &Awaited) {
        self.has_passed = true;
        self.partitions.insert((awaited.topic.clone(), awaited.partition));
    }

    /// Notes that all copies have reached the present cut, and returns whether another one has to follow.
    fn is_another_needed(&mut self) -> bool {
        let has_passed = std::mem::take(&mut self.has_passed);
        let is_needed = has_passed && self.count < self.partitions.len().min(REPETITIONS_MAX);
        self.count += usize::from(is_needed);
        is_needed
    }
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
    /// It is reached, but a client has deleted a record before it was copied.
    PassedDeleted,
}

impl Awaited {
    fn copy<'a>(&self, image: &'a MetadataImage) -> Option<&'a Mirrored> {
        image.topic(&self.topic)?.mirrored.as_deref().filter(|copy| copy.source_id == self.source_id)
    }

    fn standing(&self, now: &v1::MirroredPartition, is_freed_by_queues: impl Fn() -> bool) -> Standing {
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
        if has_new_leader || self.before.lacks_saved_messages {
            return Standing::Overtaken;
        }
        if self.before.skips == now.skips {
            return Standing::Reached;
        }
        if is_freed_by_queues() { Standing::Overtaken } else { Standing::PassedDeleted }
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

/// What one call has read from both clusters.
struct Observed<'a> {
    link: &'a Link,
    image: &'a MetadataImage,
    copies: Copies,
    layout: Layout,
}

impl Cut {
    pub(crate) fn before_deleting() -> Self {
        Self { skips_successors: true, ..Self::default() }
    }

    /// Returns whether all records up to the cut are here. It does not wait for them, and can be repeated after a failure.
    pub(crate) async fn is_reached(&mut self, service: &MirrorService, mirror: &Mirror) -> SourceResult<bool> {
        let link = service.state().mirrors.link(mirror);
        let image = service.router.image();
        let copies = Copies::read(service, mirror).await?;
        // It is read after the copies, so it has the topics to which their skipped records have led.
        let (layout, _) = link.layout(None).await?;
        let observed = Observed { link: &link, image: &image, copies, layout };
        let is_reached = self.check(service, mirror, &observed).await?;
        if self.awaited.is_some() {
            return Ok(is_reached);
        }
        self.check(service, mirror, &observed).await
    }

    /// Begins a cut if there is none, and forgets it if a later one is needed.
    async fn check(&mut self, service: &MirrorService, mirror: &Mirror, observed: &Observed<'_>) -> SourceResult<bool> {
        let Observed { link, image, copies, layout } = observed;
        let mut awaited = match self.awaited.take() {
            Some(awaited) => awaited,
            None => {
                let mut all = Self::list(service, mirror, layout)?;
                all.iter_mut().for_each(|it| it.before = copies.of(it, image));
                all
            }
        };
        for deleted in awaited.extract_if(.., |it| !exists(it, layout)) {
            self.repetitions.note_deleted(&deleted);
        }
        let selection = Selection::of(&mirror.config.topics);
        awaited.retain(|it| is_expected(it, image, &selection));
        if self.skips_successors {
            awaited.retain(|it| it.copy(image).is_some() || image.topic(&it.topic).is_none());
        }
        let read = read_ends(link, layout, &mut awaited).await;
        let mut behind = Vec::new();
        for one in awaited {
            let is_freed = || one.copy(image).is_some_and(|copy| copy.source_settings().is_freed_by_queues());
            match one.standing(&copies.of(&one, image), is_freed) {
                Standing::Behind => behind.push(one),
                Standing::Reached => {}
                Standing::PassedDeleted => self.repetitions.note_deleted(&one),
                Standing::Overtaken => return Ok(false),
            }
        }
        if behind.is_empty() && self.repetitions.is_another_needed() {
            return Ok(false);
        }
        let awaited = self.awaited.insert(behind);
        read?;
        if let Some(stuck) = awaited.iter().find(|it| !it.copy(image).is_some_and(|copy| copy.stage.copies())) {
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

/// Returns false if the source has deleted the topic.
fn exists(awaited: &Awaited, layout: &Layout) -> bool {
    match layout.topics.get(awaited.topic.as_str()) {
        Some(Ok(found)) => found.id == awaited.source_id,
        Some(Err(_)) => true,
        None => false,
    }
}

/// Returns false if an operator has given the topic up.
fn is_expected(awaited: &Awaited, image: &MetadataImage, selection: &Selection) -> bool {
    let copy = image.topic(&awaited.topic).and_then(|topic| topic.mirrored.as_deref());
    copy.map_or_else(|| selection.has(awaited.topic.as_str()), |copy| !copy.stage.is_final())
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
            assert_eq!(awaited.standing(&now, || true), standing, "{now:?}");
        }
        assert_eq!(awaited.standing(&v1::MirroredPartition { skips: 1, ..after }, || false), Standing::PassedDeleted);
    }

    #[test]
    fn workers_that_always_delete_their_jobs_repeat_a_cut_once_for_each_stream() {
        for (streams, expected) in [(0, 0), (1, 1), (3, 3), (100, REPETITIONS_MAX)] {
            let mut repetitions = Repetitions::default();
            let is_repeated = |_: &usize| {
                for partition in 0..streams {
                    let topic = TopicName::new("jobs").unwrap();
                    let before = v1::MirroredPartition::default();
                    repetitions.note_deleted(&Awaited { topic, source_id: None, partition, end: None, before });
                }
                repetitions.is_another_needed()
            };
            assert_eq!((0..1_000).take_while(is_repeated).count(), expected);
        }
    }
}
