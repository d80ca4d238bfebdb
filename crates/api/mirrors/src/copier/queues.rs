//! Keeps the queues of a standby's partitions like those of the source.
//!
//! Invariant: a state of the queues, or a later first offset, is adopted only when the records that it has caused are here;
//! see [`Cut`].

use std::time::Duration;

use bytes::Bytes;
use highwater_api_core::{ApiError, locked};
use highwater_broker::planted::{Bug, is_planted};
use highwater_groups::queue::QueuesImage;
use highwater_metadata::mirror::Stage;
use highwater_runtime::blocking;
use highwater_types::Offset;

use super::partition::Step;
use super::{Copier, Key, LONG_PAUSE};
use crate::cut::Cut;
use crate::standby::{KnownQueues, QueueState};
use crate::uptime::Uptime;
use crate::{SourceResult, Trouble, standby};

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// The queues of a partition are sent whole when they have changed, so large ones are asked for less often.
const BYTES_PER_MS: usize = 4 << 10;
/// The time without a lease or a change of its queues after which a source counts as having no workers.
const QUIET_TIME: Duration = Duration::from_secs(2);
const ASKED_MAX: usize = 4_096;
/// While the held states have this size, only those that a cut waits for are read.
const HELD_BYTES_MAX: usize = 256 << 20;

/// A state of the queues that is read and not adopted.
pub(super) struct Held {
    state: QueueState,
    /// The time up to which the queues count as copied with it.
    current_at: Option<Uptime>,
    waits_for: Wait,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Wait {
    NextCut,
    ThisCut,
    Nothing,
}

/// A request for the queues of one partition.
#[derive(Clone, Copy)]
struct Asked {
    key: Key,
    at: Uptime,
    /// The number of skips at that time, if the saved messages of some were missing.
    unsaved_skips: Option<u64>,
}

impl Copier {
    pub(super) fn follow_queues(&mut self) {
        self.adopt_all();
        self.check_cut();
        let idle: Vec<_> = self.lanes.iter().filter(|(_, lane)| !lane.is_polling).map(|it| it.0.clone()).collect();
        idle.into_iter().for_each(|address| self.poll(address));
    }

    /// Returns the partitions whose queues a broker is to be asked for.
    fn due_at(&self, address: &str) -> (Vec<Asked>, Vec<KnownQueues>) {
        let now = self.now();
        let at = Uptime::now(&self.service.clock);
        let board = locked(&self.board);
        let held = self.parts.values().filter_map(|part| part.held.as_ref()?.state.image.as_ref());
        let has_room = held.map(Bytes::len).sum::<usize>() < HELD_BYTES_MAX;
        let mut due = Vec::new();
        for (id, part) in self.parts.iter().filter(|(_, it)| it.stage.copies() && !it.is_adopting) {
            let Some((_, place)) = part.route.as_ref().filter(|(leader, _)| leader == address) else { continue };
            let unsaved_skips = board.partitions.get(id).filter(|it| it.lacks_saved_messages).map(|it| it.skips);
            // A state that is always replaced by a newer one would never be adopted behind a slow link.
            let is_wanted = now >= part.queues_due && ((has_room && part.held.is_none()) || unsaved_skips.is_some());
            if is_wanted
                && !matches!(part.step, Step::New | Step::Confirming)
                && part.handle.source_end().is_some()
                && let Some(topic) = place.id
            {
                let known = KnownQueues { topic, partition: place.partition, revision: part.revision };
                due.push((part.queues_due, Asked { key: (*id, part.number), at, unsaved_skips }, known));
            }
        }
        due.sort_by_key(|it| it.0);
        due.into_iter().take(ASKED_MAX).map(|it| (it.1, it.2)).unzip()
    }

    fn poll(&mut self, address: String) {
        let (asked, known) = self.due_at(&address);
        if asked.is_empty() {
            return;
        }
        self.lanes.get_mut(&address).into_iter().for_each(|lane| lane.is_polling = true);
        let link = self.service.state().mirrors.link(&self.mirror);
        let leader = address.clone();
        self.start(async move { standby::queues(&link, &leader, known).await }, move |copier, states| {
            copier.lanes.get_mut(&address).into_iter().for_each(|lane| lane.is_polling = false);
            match states {
                Ok(states) => asked.into_iter().zip(states).for_each(|(asked, state)| copier.hold(asked, state)),
                Err(error) => {
                    let error = error.kind.with(format!("the state of queues cannot be read: {error}"));
                    for Asked { key, at, .. } in asked {
                        copier.note(key.0, |progress| progress.note_queues(at, Some(error.clone())));
                    }
                }
            }
            copier.adopt_all();
            copier.check_cut();
        });
    }

    fn hold(&mut self, Asked { key, at, unsaved_skips }: Asked, state: QueueState) {
        let now = self.now();
        let Some(part) = self.part(key).filter(|it| state.is_led && it.stage.copies() && !it.is_adopting) else {
            return;
        };
        let bytes = state.image.as_ref().map_or(0, Bytes::len);
        part.queues_due = now + POLL_INTERVAL.max(Duration::from_millis((bytes / BYTES_PER_MS) as u64));
        // A leader that was deposed has an older state for a moment, and a source that was restored has one for good.
        if part.revision > Some(state.revision) {
            let error = Trouble::Reverted.with("the source has an older state of its queues than the copy");
            return self.note(key.0, |progress| progress.note_queues(at, Some(error)));
        }
        if state.has_leases || part.revision.is_some_and(|known| known != state.revision) {
            part.queues_changed_at = now;
        }
        // A promotion waits until the queues count as current, and so until the workers of the source have stopped.
        let is_current = part.stage != Stage::Promoting || now >= part.queues_changed_at + QUIET_TIME;
        // A message that is not copied yet may leave its queue, and be freed, before it is.
        let marks = part.handle.watermarks();
        let may_miss = part.terms.is_removed_after_use && marks.committed < state.end;
        // A worker may finish a job by deleting its record.
        let deletes = part.terms.follows_start && marks.log_start < state.log_start;
        let waits = (state.image.is_some() || may_miss || deletes) && !is_planted(Bug::OutcomeBeforeItsRecords);
        let waits_for = if waits { Wait::NextCut } else { Wait::Nothing };
        part.held = Some(Held { state, current_at: is_current.then_some(at), waits_for });
        if unsaved_skips.is_some() || part.revision.is_none() {
            self.save_messages(key, unsaved_skips);
        }
    }

    /// Copies the unfinished messages that the source has only in the held state. They are records, for which a cut waits.
    /// Also creates the queues, so that a failover during the first copy finds them with their settings.
    fn save_messages(&mut self, key: Key, unsaved_skips: Option<u64>) {
        let Some(part) = self.part(key) else { return };
        let state = part.held.as_ref().and_then(|held| Some((held.state.image.clone()?, held.state.end)));
        let handle = part.handle.clone();
        let term = part.term;
        part.is_adopting = true;
        let saved = async move {
            if let Some((bytes, end)) = state {
                let image = decode(bytes).await?;
                handle.follow_saved_messages(term, image, end).await.map_err(ApiError::from)?;
            }
            Ok(())
        };
        self.start_on(key, saved, move |copier, result: SourceResult<()>| {
            let now = Uptime::now(&copier.service.clock);
            let Some(part) = copier.part(key) else { return };
            part.is_adopting = false;
            copier.note(key.0, |progress| match result {
                Ok(()) => progress.lacks_saved_messages &= unsaved_skips != Some(progress.skips),
                Err(error) => progress.note_queues(now, Some(error)),
            });
        });
    }

    fn keys_waiting_for(&self, wait: Wait) -> Vec<Key> {
        let waiting = self.parts.iter().filter(|(_, part)| part.held.as_ref().is_some_and(|it| it.waits_for == wait));
        waiting.map(|(id, part)| (*id, part.number)).collect()
    }

    fn move_held(&mut self, from: Wait, to: Wait) {
        let held = self.parts.values_mut().filter_map(|part| part.held.as_mut());
        held.filter(|held| held.waits_for == from).for_each(|held| held.waits_for = to);
    }

    /// Looks whether the records for the held states have arrived. All states that were read before a cut share it.
    fn check_cut(&mut self) {
        let began = self.now();
        let Some((_, mut cut)) = self.cut.take_if(|(due, _)| began >= *due) else { return };
        if self.keys_waiting_for(Wait::ThisCut).is_empty() {
            cut = Cut::default();
            self.move_held(Wait::NextCut, Wait::ThisCut);
        }
        let keys = self.keys_waiting_for(Wait::ThisCut);
        if keys.is_empty() {
            self.cut = Some((began, cut));
            return;
        }
        let service = self.service.clone();
        let mirror = self.mirror.clone();
        let checked = async move {
            let is_reached = cut.is_reached(&service, &mirror).await;
            (cut, is_reached)
        };
        self.start(checked, move |copier, (cut, is_reached)| {
            // The pause grows with the work, so that a large source is not kept busy.
            let now = copier.now();
            copier.cut = Some((now + (now - began).min(LONG_PAUSE), cut));
            if is_reached == Ok(true) {
                copier.move_held(Wait::ThisCut, Wait::Nothing);
                copier.adopt_all();
            }
            let time = Uptime::now(&copier.service.clock);
            for (id, _) in keys {
                copier.note(id, |progress| progress.note_cut(time, is_reached.clone().err()));
            }
        });
    }

    fn adopt_all(&mut self) {
        for key in self.keys_waiting_for(Wait::Nothing) {
            self.adopt(key);
        }
    }

    fn adopt(&mut self, key: Key) {
        // A cut leaves out the topics that a failover has closed since the last tick.
        let image = self.service.router.image();
        let copy = image.topic_by_id(key.0.topic).and_then(|topic| topic.as_copy());
        if !copy.is_some_and(|copy| copy.stage.copies()) {
            return;
        }
        let Some(part) = self.part(key).filter(|part| !part.is_adopting) else { return };
        let Some(Held { state, current_at, .. }) = part.held.take() else { return };
        part.is_adopting = true;
        let handle = part.handle.clone();
        let term = part.term;
        let source_start = if part.terms.follows_start { state.log_start } else { Offset::ZERO };
        let adopted = async move {
            if let Some(bytes) = state.image {
                let image = decode(bytes).await?;
                handle.follow_queues(term, image, state.end).await.map_err(ApiError::from)?;
            }
            let marks = handle.watermarks();
            let start = source_start.min(marks.committed);
            if start > marks.log_start {
                handle.delete_below(start).await.map_err(ApiError::from)?;
            }
            Ok(state.revision)
        };
        self.start_on(key, adopted, move |copier, revision: SourceResult<u64>| {
            let now = Uptime::now(&copier.service.clock);
            let Some(part) = copier.part(key) else { return };
            part.is_adopting = false;
            part.revision = revision.clone().ok();
            copier.note(key.0, |progress| {
                if revision.is_ok() {
                    progress.queues_at = progress.queues_at.max(current_at);
                }
                progress.note_cut(now, None);
                progress.note_queues(now, revision.err());
            });
        });
    }
}

async fn decode(bytes: Bytes) -> SourceResult<QueuesImage> {
    let image = blocking(move || QueuesImage::from_bytes(&bytes)).await.map_err(|_| ApiError::shutting_down())?;
    image.map_err(|error| Trouble::Invalid.with(format!("the state of its queues cannot be read: {error}")))
}
