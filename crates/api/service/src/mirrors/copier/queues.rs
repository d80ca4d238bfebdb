//! Keeps the queues of a standby's partitions like those of the source.

use std::time::Duration;

use highwater_groups::queue::QueuesImage;
use highwater_metadata::mirror::Stage;
use highwater_runtime::blocking;
use highwater_types::Offset;

use super::partition::Step;
use super::{Copier, Key};
use crate::ApiError;
use crate::mirrors::standby::{self, KnownQueues, QueueState};
use crate::mirrors::uptime::Uptime;
use crate::mirrors::{SourceResult, Trouble};

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// The queues of a partition are sent whole when they have changed, so large ones are asked for less often.
const BYTES_PER_MS: usize = 4 << 10;
/// The time without a lease or a change of its queues after which a source counts as having no workers.
const QUIET_TIME: Duration = Duration::from_secs(2);
const ASKED_MAX: usize = 4_096;

impl Copier {
    pub(super) fn poll_queues(&mut self) {
        let now = self.now();
        for address in self.lanes.iter().filter(|(_, lane)| !lane.is_polling).map(|it| it.0.clone()).collect::<Vec<_>>()
        {
            let mut due = Vec::new();
            for (id, part) in
                self.parts.iter().filter(|(_, it)| it.stage.copies() && !it.is_adopting && now >= it.queues_due)
            {
                let is_prepared =
                    !matches!(part.step, Step::New | Step::Confirming) && part.handle.source_end().is_some();
                if let Some((_, place)) = part.route.as_ref().filter(|(leader, _)| is_prepared && *leader == address)
                    && let Some(topic) = place.id
                {
                    let known = KnownQueues { topic, partition: place.partition, revision: part.revision };
                    due.push((part.queues_due, (*id, part.number), known));
                }
            }
            due.sort_by_key(|it| it.0);
            let (keys, known): (Vec<_>, Vec<_>) = due.into_iter().take(ASKED_MAX).map(|it| (it.1, it.2)).unzip();
            let Some(lane) = self.lanes.get_mut(&address).filter(|_| !keys.is_empty()) else { continue };
            lane.is_polling = true;
            let (link, asked_at, leader) =
                (self.service.mirrors.link(&self.mirror), Uptime::now(&self.service.clock), address.clone());
            self.start(async move { standby::queues(&link, &leader, known).await }, move |copier, states| {
                copier.lanes.get_mut(&address).into_iter().for_each(|lane| lane.is_polling = false);
                // A failure shows in the lag, and the follower of the mirror names its cause.
                for (key, state) in keys.into_iter().zip(states.unwrap_or_default()).filter(|(_, state)| state.is_led) {
                    copier.adopt(key, state, asked_at);
                }
            });
        }
    }

    fn adopt(&mut self, key: Key, state: QueueState, asked_at: Uptime) {
        let now = self.now();
        let Some(part) = self.part(key).filter(|it| it.stage.copies()) else { return };
        let bytes = state.image.as_ref().map_or(0, bytes::Bytes::len);
        part.queues_due = now + POLL_INTERVAL.max(Duration::from_millis((bytes / BYTES_PER_MS) as u64));
        // A leader that was deposed has an older state for a moment, and a source that was restored has one for good.
        if part.revision > Some(state.revision) {
            let error = Trouble::Reverted.with("the source has an older state of its queues than the copy");
            return self.note(key.0, |progress| progress.note_queues(asked_at, Some(error)));
        }
        part.is_adopting = true;
        if state.has_leases || part.revision.is_some_and(|known| known != state.revision) {
            part.queues_changed_at = now;
        }
        // A promotion waits until the queues count as current, and so until the workers of the source have stopped.
        let is_current = part.stage != Stage::Promoting || now >= part.queues_changed_at + QUIET_TIME;
        let (handle, term, follows_start) = (part.handle.clone(), part.term, part.terms.follows_start);
        let adopted = async move {
            let mut is_complete = true;
            if let Some(bytes) = state.image {
                let image =
                    blocking(move || QueuesImage::from_bytes(&bytes)).await.map_err(|_| ApiError::shutting_down())?;
                let image = image.map_err(|error| {
                    Trouble::Invalid.with(format!("the state of its queues cannot be read: {error}"))
                })?;
                let erased = image.erased().clone();
                handle.follow_queues(term, image, state.end).await.map_err(ApiError::from)?;
                // Records that are not copied yet are erased by a later poll.
                let ours = handle.erased();
                is_complete = ours.below() >= erased.below()
                    && erased.ranges().last().is_none_or(|last| ours.contains(last.end.saturating_sub(1)));
            }
            let marks = handle.watermarks();
            let start = if follows_start { state.log_start.min(marks.committed) } else { Offset::ZERO };
            if start > marks.log_start {
                handle.delete_below(start).await.map_err(ApiError::from)?;
            }
            Ok(is_complete.then_some(state.revision))
        };
        self.start_on(key, adopted, move |copier, revision: SourceResult<Option<u64>>| {
            let now = Uptime::now(&copier.service.clock);
            let Some(part) = copier.part(key) else { return };
            (part.is_adopting, part.revision) = (false, revision.clone().ok().flatten());
            copier.note(key.0, |progress| {
                if revision.is_ok() && is_current {
                    progress.queues_at = Some(asked_at);
                }
                progress.note_queues(now, revision.err());
            });
        });
    }
}
