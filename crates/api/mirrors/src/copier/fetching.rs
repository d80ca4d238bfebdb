//! Fetches from each broker of the source, one request at a time, and stores what comes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use highwater_api_core::ApiError;
use highwater_broker::partition::PartitionHandle;
use highwater_metadata::mirror::MirrorCommand;
use highwater_runtime::blocking;
use highwater_types::Offset;
use tokio::time::Instant;

use super::absent::store_and_erase;
use super::partition::{Step, store};
use super::{Copier, Key, TICK};
use crate::link::Link;
use crate::translate::{Cursor, Rules, Stop, Translated, translate};
use crate::uptime::Uptime;
use crate::{Bound, FetchLimits, Fetched, MirrorService, Place, SourceError, SourceResult, Trouble};

const FETCH_BYTES_MAX: usize = 8 << 20;
/// No fetch begins while so many bytes wait to be stored, so memory does not grow with the backlog.
const STORING_BYTES_MAX: usize = 32 << 20;
const FETCH_WAIT: Duration = Duration::from_millis(400);
/// The longest time for which the next fetch waits for the partitions that are being stored.
const STORE_WAIT: Duration = Duration::from_millis(200);
/// After a small answer records are left to gather, because each fetch and each sync costs CPU time on both sides.
const SMALL_BYTES: usize = 32 << 10;
const GATHER_PAUSE: Duration = Duration::from_millis(25);

/// The work with one broker.
pub(super) struct Lane {
    is_fetching: bool,
    /// The number of its partitions that are being stored.
    storing: usize,
    fetched_at: Instant,
    not_before: Instant,
    /// True while it is asked for the queues of a standby.
    pub(super) is_polling: bool,
}

impl Lane {
    pub(super) const fn new(now: Instant) -> Self {
        Self { is_fetching: false, storing: 0, fetched_at: now, not_before: now, is_polling: false }
    }

    pub(super) const fn is_in_use(&self) -> bool {
        self.is_fetching || self.storing > 0 || self.is_polling
    }

    fn due(&self) -> Option<Instant> {
        let stored_by = if self.storing > 0 { self.fetched_at + STORE_WAIT } else { self.fetched_at };
        (!self.is_fetching).then(|| self.not_before.max(stored_by))
    }
}

struct Wanted {
    key: Key,
    place: Place,
    cursor: Cursor,
    rules: Rules,
    /// The copy need not have the records before this offset.
    needed_from: Offset,
}

/// What a fetch has brought for a partition.
struct Brought {
    /// The end of the copy before these batches.
    at: Offset,
    translated: Translated,
    log_start: Offset,
    /// `None` if the source has not told it.
    source_end: Option<Offset>,
}

impl Brought {
    /// No batch, and the place where the next fetch begins.
    fn nothing(cursor: Cursor) -> Self {
        let at = cursor.next;
        let translated = Translated { cursor, ..Translated::default() };
        Self { at, translated, log_start: Offset::ZERO, source_end: None }
    }
}

enum Setback {
    Passing(SourceError),
    /// The next fetch can begin at once, at the same place.
    Throttled(SourceError, Box<Cursor>),
    Final(Stop),
}

impl Copier {
    /// Starts the fetches that are due, and returns when the next one is.
    pub(super) fn start_fetches(&mut self) -> Option<Instant> {
        if self.storing_bytes >= STORING_BYTES_MAX {
            return None;
        }
        let now = self.now();
        let paced_until = self.paced_until;
        let due = |lane: &Lane| lane.due().map(|due| due.max(paced_until));
        let mut ready: Vec<_> = self
            .lanes
            .iter()
            .filter(|(_, lane)| due(lane).is_some_and(|due| due <= now))
            .map(|(address, lane)| (lane.fetched_at, address.clone()))
            .collect();
        ready.sort();
        ready.into_iter().for_each(|(_, address)| self.start_fetch(address));
        self.lanes.values().filter_map(due).min()
    }

    /// Takes the idle partitions of a broker, in the order in which it is to serve them. Topics take turns, and so do the
    /// partitions of each.
    fn take_wanted(&mut self, address: &str) -> Vec<Wanted> {
        let time = self.service.clock.now();
        let board = highwater_api_core::locked(&self.board);
        let mut turns = BTreeMap::new();
        let mut wanted = Vec::new();
        for (id, part) in self.parts.iter_mut().filter(|(_, part)| part.stage.copies()) {
            let Some((_, place)) = part.route.as_ref().filter(|(leader, _)| leader == address) else { continue };
            let turn = turns.entry(id.topic).or_insert(0);
            *turn = part.served.max(*turn);
            let Step::Idle(cursor) = &mut part.step else { continue };
            let cursor = std::mem::take(&mut **cursor);
            let is_excused = part.topic.mirrored.as_ref().is_some_and(|copy| time < copy.skips_until);
            let first = part.topic.mirrored.as_ref().and_then(|copy| copy.first_offset(id.partition.get()));
            // Without a stored start, a copy begins wherever its source does when it is first read.
            let is_new =
                cursor.next == Offset::ZERO && board.partitions.get(id).is_none_or(|it| it.source_end.is_none());
            let may_skip = part.terms.may_skip || is_excused || (is_new && first.is_none());
            let needed_from = if may_skip { Offset::MAX } else { first.unwrap_or(Offset::ZERO) };
            let rules = Rules { skips_unusable: is_excused, ..part.terms.rules };
            let place = Place { skips_deleted: part.terms.may_skip, ..place.clone() };
            wanted.push((part.served, Wanted { key: (*id, part.number), place, cursor, rules, needed_from }));
            part.step = Step::Fetching;
        }
        wanted.sort_by_cached_key(|(served, it)| (turns.get(&it.key.0.topic).copied(), it.key.0.topic, *served));
        wanted.into_iter().map(|it| it.1).collect()
    }

    /// Sends the partitions that have got records to the end of the line. The last of several keeps its place, because it
    /// has got only what the others have left.
    fn end_turns(&mut self, results: &[(Key, Result<Brought, Setback>)]) {
        let served =
            results.iter().filter(|(_, result)| result.as_ref().is_ok_and(|it| !it.translated.batches.is_empty()));
        let whole_turns = served.clone().count().saturating_sub(1).max(1);
        for (key, _) in served.take(whole_turns) {
            self.counter += 1;
            let turn = self.counter;
            self.part(*key).into_iter().for_each(|part| part.served = turn);
        }
    }

    fn start_fetch(&mut self, address: String) {
        let now = self.now();
        let wanted = self.take_wanted(&address);
        let Some(lane) = self.lanes.get_mut(&address) else { return };
        if wanted.is_empty() {
            lane.not_before = now + if lane.storing > 0 { GATHER_PAUSE } else { TICK };
            return;
        }
        lane.is_fetching = true;
        let of_rate = usize::try_from(self.rate / 4).unwrap_or(usize::MAX).clamp(1, FETCH_BYTES_MAX);
        let bytes = if self.rate == 0 { FETCH_BYTES_MAX } else { of_rate };
        let limits = FetchLimits { bytes, wait: if lane.storing > 0 { GATHER_PAUSE } else { FETCH_WAIT } };
        let link = self.service.state().mirrors.link(&self.mirror);
        // Behind a slow link, an answer is older than its arrival.
        let at = Uptime::now(&self.service.clock);
        let fetched = fetch(self.service.clone(), link, address.clone(), wanted, limits);
        self.start(fetched, move |copier, (bytes, results)| {
            copier.pace(&address, bytes);
            copier.end_turns(&results);
            results.into_iter().for_each(|(key, result)| copier.take(&address, key, at, result));
        });
    }

    fn pace(&mut self, address: &str, bytes: usize) {
        let now = self.now();
        if let Some(micros) = (bytes as u64).saturating_mul(1_000_000).checked_div(self.rate) {
            self.paced_until =
                self.paced_until.max(now.checked_sub(STORE_WAIT).unwrap_or(now)) + Duration::from_micros(micros);
        }
        if let Some(lane) = self.lanes.get_mut(address) {
            let pause = if bytes < SMALL_BYTES { GATHER_PAUSE } else { Duration::ZERO };
            (lane.is_fetching, lane.fetched_at, lane.not_before) = (false, now, now + pause);
        }
    }

    fn take(&mut self, address: &str, key: Key, at: Uptime, result: Result<Brought, Setback>) {
        let Some(part) = self.part(key) else { return };
        match result {
            _ if !part.stage.copies() => part.step = Step::Unprepared,
            Ok(brought) => self.start_store(address.to_owned(), key, at, brought),
            Err(Setback::Passing(error)) => self.set_back(key, error),
            Err(Setback::Throttled(error, cursor)) => {
                part.step = Step::Idle(cursor);
                self.note(key.0, |progress| progress.fail(at, error));
            }
            Err(Setback::Final(stop)) => self.stop(key, stop),
        }
    }

    /// Has the topic of a partition marked as failed.
    pub(super) fn stop(&mut self, key: Key, Stop { reason, is_skippable }: Stop) {
        self.part(key).into_iter().for_each(|part| part.step = Step::Busy);
        let reason = format!("in partition {}, {reason}", key.0.partition);
        let command = MirrorCommand::Fail { topic: key.0.topic, reason: reason.clone(), is_skippable };
        let service = self.service.clone();
        let name = self.mirror.name.clone();
        // If this is lost, the next attempt finds the same reason.
        let reported = async move { service.change_mirror(&name, command).await };
        self.start(reported, move |copier, _| copier.set_back(key, Trouble::Invalid.with(reason)));
    }

    fn start_store(&mut self, address: String, key: Key, fetched_at: Uptime, brought: Brought) {
        let Brought { at, translated: Translated { batches, cursor, has_removed }, log_start, source_end } = brought;
        let now = Uptime::now(&self.service.clock);
        let date = self.service.clock.now();
        let may_lack_tombstones = has_removed && at > Offset::ZERO && self.is_too_late_for_tombstones(key, now);
        let is_standby = self.mirror.is_standby;
        let Some(part) = self.part(key) else { return };
        part.identity.note_fetch(fetched_at, now);
        // The queues of a standby must have their copies of old messages first, so its start follows with them.
        let follows_start = part.terms.follows_start && !is_standby;
        let start = follows_start.then(|| new_start(&part.handle, log_start.min(cursor.next))).flatten();
        let handle = part.handle.clone();
        let term = part.term;
        let is_empty = batches.is_empty();
        let finish = move |copier: &mut Self| {
            let Some(part) = copier.part(key) else { return };
            let copied = cursor.next;
            let is_checked = cursor.from >= cursor.next;
            part.step = Step::Idle(Box::new(cursor));
            if let Some(end) = source_end.filter(|end| is_checked && *end >= copied) {
                copier.note(key.0, |progress| progress.advance(copied, end, fetched_at));
            }
        };
        if is_empty && start.is_none() {
            return finish(self);
        }
        let proof = match part.proof(log_start, date) {
            Ok(proof) => proof,
            Err(stop) => return self.stop(key, stop),
        };
        part.step = Step::Busy;
        let terms = part.terms;
        if is_standby && has_removed && terms.is_removed_after_use {
            self.note(key.0, |progress| progress.note_skip(terms.is_freed_by_queues));
        }
        let proof = proof.map(|proof| (proof, self.service.state().mirrors.link(&self.mirror)));
        let bytes: usize = batches.iter().map(|batch| batch.bytes().len()).sum();
        self.storing_bytes += bytes;
        self.lanes.get_mut(&address).into_iter().for_each(|lane| lane.storing += 1);
        let service = self.service.clone();
        let name = self.mirror.name.clone();
        let stored = async move {
            if let Some((proof, link)) = proof {
                Box::pin(proof.check(&link, &handle, date)).await?;
            }
            if may_lack_tombstones {
                service.change_mirror(&name, MirrorCommand::NoteMissedTombstones { topic: key.0.topic }).await?;
            }
            if terms.rules.is_stream {
                store_and_erase(&service, &handle, term, at, batches, start.unwrap_or_default()).await?;
            } else {
                store(&service, &handle, term, at, batches).await?;
            }
            if let Some(start) = start {
                handle.delete_below(start).await.map_err(ApiError::from)?;
            }
            Ok(())
        };
        self.start_on(key, stored, move |copier, result: SourceResult<()>| {
            copier.storing_bytes -= bytes;
            copier.lanes.get_mut(&address).into_iter().for_each(|lane| lane.storing -= 1);
            match result {
                Ok(()) => {
                    copier.part(key).into_iter().for_each(|part| part.identity.confirm());
                    finish(copier);
                }
                Err(error) => copier.set_back(key, error),
            }
        });
    }

    /// Returns whether the source can have removed a tombstone whose earlier record is in the copy. That tombstone was
    /// written after the copy was last complete, and has outlived that record at the source for its whole time.
    fn is_too_late_for_tombstones(&mut self, key: Key, fetched_at: Uptime) -> bool {
        let clock = self.service.clock.clone();
        let complete_at =
            highwater_api_core::locked(&self.board).partitions.get(&key.0).and_then(|progress| progress.records_at);
        self.part(key).is_some_and(|part| {
            let since = complete_at.max(Uptime::of_past(part.topic.created_at, &clock));
            let is_news =
                part.topic.mirrored.as_ref().is_some_and(|it| !it.may_lack_tombstones && clock.now() >= it.skips_until);
            is_news
                && part
                    .terms
                    .tombstone_ms
                    .is_some_and(|kept_ms| since.is_none_or(|since| fetched_at.ms_since(since) >= kept_ms))
        })
    }
}

/// Returns the offset below which a copy can delete records that its source has deleted, if it has any. What the queues here
/// have not finished stays, as it does past retention.
fn new_start(copy: &PartitionHandle, of_source: Offset) -> Option<Offset> {
    let present = copy.watermarks().log_start;
    let start = if of_source > present { copy.needed_by_queues().unwrap_or(of_source).min(of_source) } else { present };
    (start > present).then_some(start)
}

/// Fetches and checks batches. Returns their size, and the result of each partition.
async fn fetch(
    service: MirrorService,
    link: Arc<Link>,
    address: String,
    wanted: Vec<Wanted>,
    limits: FetchLimits,
) -> (usize, Vec<(Key, Result<Brought, Setback>)>) {
    let (keys, from): (Vec<_>, Vec<_>) = wanted.iter().map(|it| (it.key, (it.place.clone(), it.cursor.from))).unzip();
    let answer = link.call(&address, &from[..], move |broker, from| broker.fetch(from, limits)).await;
    let mut answers = answer.unwrap_or_else(|error| vec![Err(error); keys.len()]);
    let date = service.clock.now();
    answers.resize(keys.len(), Err(SourceError::lacking()));
    // A source that has lost exactly the last record of the copy accepts its offset.
    for (answer, wanted) in answers.iter_mut().zip(&wanted) {
        if answer.as_ref().is_ok_and(|fetched| fetched.high_watermark < wanted.cursor.next) {
            *answer = Err(Trouble::OutOfRange.with("the source ends before the copy"));
        }
    }
    let bytes = answers.iter().flatten().map(|fetched| fetched.batches.len()).sum();
    let is_outside = |answer: &SourceResult<Fetched>| answer.as_ref().is_err_and(|it| it.kind == Trouble::OutOfRange);
    let outside = from.into_iter().zip(&answers).filter(|(_, answer)| is_outside(answer));
    let outside: Vec<_> = outside.map(|((place, _), _)| Ok((address.clone(), place))).collect();
    let starts = link.offsets(Bound::Start, &outside).await;
    let ends = link.offsets(Bound::End, &outside).await;
    let convert = move || {
        let mut ranges = starts.into_iter().zip(ends);
        let result = |(wanted, answer): (Wanted, SourceResult<Fetched>)| match (answer, wanted) {
            (Ok(fetched), Wanted { place, mut cursor, rules, .. }) => {
                if place.skips_deleted {
                    cursor.skip_deleted(&fetched);
                }
                let at = cursor.next;
                let log_start = fetched.log_start;
                let source_end = Some(fetched.high_watermark);
                let translated = translate(cursor, &fetched, rules, date).map_err(Setback::Final)?;
                Ok(Brought { at, translated, log_start, source_end })
            }
            (Err(error), wanted) if error.kind == Trouble::Throttled => {
                Err(Setback::Throttled(error, Box::new(wanted.cursor)))
            }
            (Err(error), wanted) => match (error.kind == Trouble::OutOfRange).then(|| ranges.next()).flatten() {
                Some((Ok(start), Ok(end))) => move_into_range(wanted, start, end).ok_or(Setback::Passing(error))?,
                _ => Err(Setback::Passing(error)),
            },
        };
        wanted.into_iter().zip(answers).map(result).collect::<Vec<_>>()
    };
    let results = match bytes {
        0 => convert(),
        _ => {
            let _place = service.intake().place(None).await;
            let interrupted = || Err(Setback::Passing(ApiError::shutting_down().into()));
            blocking(convert).await.unwrap_or_else(|_| keys.iter().map(|_| interrupted()).collect())
        }
    };
    (bytes, keys.into_iter().zip(results).collect())
}

/// Decides about a cursor that lay outside the partition of the source; `None` if it no longer does.
fn move_into_range(
    Wanted { place, cursor, needed_from, rules, .. }: Wanted,
    start: Offset,
    end: Offset,
) -> Option<Result<Brought, Setback>> {
    let next = cursor.next;
    let lacking = next.max(needed_from);
    let reason = if next > end {
        format!(
            "the source ends at offset {end}, and the copy at {next}; the source has lost records, as after an unclean election, \
             or has created the topic again"
        )
    } else if lacking < start {
        format!("the source has deleted the offsets {lacking} to {} before they were copied", start.saturating_sub(1))
    } else {
        if rules.skips_unusable && cursor.from.max(next) < start {
            let Place { topic, partition, .. } = place;
            tracing::warn!(topic, partition, from = %next, to = %start, "the mirror skips records that the source has deleted");
        }
        return (cursor.from < start).then_some(Ok(Brought::nothing(Cursor { from: start, check: None, ..cursor })));
    };
    Some(Err(Setback::Final(Stop { reason, is_skippable: next <= end })))
}
