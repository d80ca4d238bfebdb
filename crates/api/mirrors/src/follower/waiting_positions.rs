//! Holds back the positions that a standby has read, until the records that their groups wrote before are here.
//!
//! A program commits its position after its results, or together with them. A standby that had the position without the
//! results would neither have them nor make them again after a failover. The outcomes of queues wait in the same way.

use std::collections::BTreeMap;

use highwater_broker::planted::{Bug, is_planted};
use highwater_metadata::MetadataImage;
use highwater_types::TopicId;

use crate::cut::Cut;
use crate::groups::Found;
use crate::survey::Survey;
use crate::uptime::Uptime;
use crate::{MirrorService, SourceResult};

/// The groups of the source, as one round has read them.
pub(super) struct Reading {
    pub(super) groups: Vec<SourceResult<Found>>,
    pub(super) began: Uptime,
}

struct Waiting {
    reading: Reading,
    cut: Cut,
    /// The copies at that time. A position says nothing about a later topic of the same name.
    copies: BTreeMap<String, TopicId>,
}

#[derive(Default)]
pub(super) struct WaitingPositions {
    waiting: Option<Waiting>,
    /// When the last reading that was let through began.
    passed_at: Option<Uptime>,
}

impl WaitingPositions {
    pub(super) const fn is_empty(&self) -> bool {
        self.waiting.is_none()
    }

    /// Returns the time up to which the positions count as copied after a round that began at `began`.
    pub(super) const fn complete_at(&self, began: Uptime) -> Option<Uptime> {
        if self.is_empty() { Some(began) } else { self.passed_at }
    }

    /// Takes the reading of this round, and returns the newest one that may be stored.
    pub(super) async fn pass(
        &mut self,
        service: &MirrorService,
        survey: &Survey<'_>,
        reading: Reading,
    ) -> SourceResult<Option<Reading>> {
        if !survey.mirror.is_standby || is_planted(Bug::PositionBeforeItsResults) {
            return Ok(Some(reading));
        }
        // A reading that is always replaced by a newer one would never pass behind a slow link.
        if let Some(waiting) = &mut self.waiting
            && !waiting.cut.is_reached(service, survey.mirror).await?
        {
            return Ok(None);
        }
        let copies = copies_of(survey.image, &survey.mirror.name);
        let mut passed = self.waiting.take().map(|waiting| waiting.within(&copies));
        let has_positions = reading.groups.iter().flatten().any(|found| !found.positions.is_empty());
        let mut cut = Cut::default();
        // A failure is returned by the next round, if it lasts.
        if has_positions && cut.is_reached(service, survey.mirror).await != Ok(true) {
            self.waiting = Some(Waiting { reading, cut, copies });
        } else {
            passed = Some(reading);
        }
        if let Some(passed) = &passed {
            self.passed_at = Some(passed.began);
        }
        Ok(passed)
    }
}

impl Waiting {
    /// Returns the reading without the positions in topics that were replaced while it waited.
    fn within(self, copies: &BTreeMap<String, TopicId>) -> Reading {
        let mut reading = self.reading;
        for found in reading.groups.iter_mut().flatten() {
            found.positions.retain(|position| self.copies.get(&position.topic) == copies.get(&position.topic));
        }
        reading
    }
}

fn copies_of(image: &MetadataImage, mirror: &str) -> BTreeMap<String, TopicId> {
    image.mirrored_topics(mirror).map(|(topic, _)| (topic.name.to_string(), topic.id)).collect()
}
