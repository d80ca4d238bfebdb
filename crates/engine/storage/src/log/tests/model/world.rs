//! The operations of a scenario. Each runs on the log and on the model.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use highwater_types::batch::{self, BatchHeader};
use highwater_types::{EntryId, LogIndex, Offset, Timestamp};

use super::expected::{Known, Model, read_all};
use super::{KEY, Machine, Outcome};
use crate::disk::sim::Random;
use crate::{Boundary, EntryKind, Fate, Joined, Log, NewEntry, OnDurable, RetentionPolicy, testing};

/// A vote, and the end of the entries that were appended before it.
#[derive(Clone, Debug)]
struct Vote {
    number: u64,
    appended_below: u64,
}

/// The expected state, and the states that are allowed after a cut.
pub(super) struct World {
    random: Random,
    pub(super) model: Model,
    /// Alternative state if an operation was interrupted.
    instead: Option<Model>,
    term: u64,
    now_ms: i64,
    unique: u64,
    votes: Vec<Vote>,
    safe_vote: u64,
    /// Set by callbacks.
    heard: Arc<AtomicU64>,
    heard_vote: Arc<AtomicU64>,
}

/// Returns a callback that raises `heard` to `value` once the data is durable.
fn raise(heard: &Arc<AtomicU64>, value: u64) -> OnDurable {
    let heard = Arc::clone(heard);
    Box::new(move |outcome| {
        if outcome.is_ok() {
            heard.fetch_max(value, Ordering::SeqCst);
        }
    })
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            random: Random::new(seed),
            model: Model::default(),
            instead: None,
            term: 1,
            now_ms: 0,
            unique: 0,
            votes: Vec::new(),
            safe_vote: 0,
            heard: Arc::default(),
            heard_vote: Arc::default(),
        }
    }

    /// Applies what the callbacks have reported.
    pub(super) fn listen(&mut self) {
        let heard = self.heard.load(Ordering::SeqCst).min(self.model.next_index());
        self.model.safe_below = self.model.safe_below.max(heard);
        self.safe_vote = self.safe_vote.max(self.heard_vote.load(Ordering::SeqCst));
    }

    /// Runs one operation. Returns `Err` if the machine has lost its power.
    pub(super) fn step(&mut self, machine: &Machine) -> Outcome {
        self.now_ms += i64::try_from(self.random.below(40)).unwrap();
        match self.random.below(42) {
            // Only a round with a few appends to a segment that was synced before uses the journal.
            0..8 if machine.companion.is_some() => {
                self.append(machine)?;
                self.run_round(machine)?;
            }
            // Beside a large write, they take the lane.
            8..11 if machine.companion.is_some() => {
                self.append(machine)?;
                machine.append_to_companion(EntryKind::GroupDelta, 33_000)?;
                self.run_round(machine)?;
            }
            15..18 if machine.companion.is_some() => machine.data_dir.flusher().maintain_journal()?,
            0..15 => self.append(machine)?,
            15..23 => self.run_round(machine)?,
            23..29 => {
                machine.data_dir.background().run_pending();
            }
            29..32 => self.truncate(machine)?,
            32..34 => self.purge(machine)?,
            34 => self.reset(machine)?,
            35 => machine.log.maintain(Timestamp::from_ms(self.now_ms))?,
            36..38 => self.vote(machine),
            38..40 => self.join(machine)?,
            _ => self.look(&machine.log),
        }
        Ok(())
    }

    fn run_round(&mut self, machine: &Machine) -> Outcome {
        let outcome = machine.run_round();
        self.listen();
        outcome
    }

    /// Fills some segments and purges them, so that the next ones are recycled.
    pub(super) fn leave_spares(&mut self, machine: &Machine) -> Outcome {
        while machine.log.state().size_bytes < machine.spare_bytes {
            self.append(machine)?;
        }
        machine.log.maintain(Timestamp::from_ms(self.now_ms))?;
        let nth = (1..self.model.entries.len()).rfind(|nth| !self.model.is_inside_run(*nth)).unwrap();
        self.purge_through(machine, self.model.entries[nth - 1].id)
    }

    /// Runs an operation that leads to `next`. If it is interrupted, it may or may not have taken effect.
    fn change<E: std::error::Error + 'static>(&mut self, next: Model, run: impl FnOnce() -> Result<(), E>) -> Outcome {
        self.instead = Some(next.clone());
        run()?;
        self.model = next;
        self.instead = None;
        Ok(())
    }

    fn append(&mut self, machine: &Machine) -> Outcome {
        if self.random.below(6) == 0 {
            self.term += 1;
        }
        let mut next = self.model.clone();
        let entries: Vec<_> = (0..=self.random.below(3)).map(|_| self.new_entry(&mut next)).collect();
        let on_durable = raise(&self.heard, next.next_index());
        let now = Timestamp::from_ms(self.now_ms);
        self.change(next, || machine.log.append(&entries, now, Some(on_durable)).map(drop))
    }

    fn new_entry(&mut self, model: &mut Model) -> NewEntry {
        self.unique += 1;
        let id = EntryId::new(self.term, model.next_index());
        let base_offset = model.next_offset();
        let (kind, count, payload) = match self.random.below(9) {
            8 => return self.new_run(model),
            0 => (EntryKind::Blank, 0, Bytes::new()),
            1 => (EntryKind::Membership, 0, Bytes::copy_from_slice(&self.unique.to_le_bytes())),
            2 => (EntryKind::GroupDelta, 0, Bytes::from(vec![self.unique as u8; self.random.below(90) as usize])),
            _ => {
                let count = self.random.below(3) + 1;
                let value_bytes = if self.random.below(12) == 0 { 900 } else { self.random.below(60) as usize };
                (EntryKind::Data, count as u32, self.batch(count, value_bytes))
            }
        };
        let mut stamped = payload.to_vec();
        if let Some(front) = stamped.first_chunk_mut().filter(|_| kind == EntryKind::Data) {
            *front = batch::stamp(Offset::new(base_offset).unwrap(), id.term.into(), *front);
        }
        model.entries.push(Known { id, kind, base_offset, count, payload: stamped.into() });
        NewEntry { id, kind, payload, expected_base_offset: None }
    }

    /// Builds a run of joined entries, as a leader sends it.
    fn new_run(&mut self, model: &mut Model) -> NewEntry {
        let (id, kind) = (EntryId::new(self.term, model.next_index()), EntryKind::Joined);
        for _ in 0..=self.random.below(4) {
            let (id, base_offset) = (EntryId::new(self.term, model.next_index()), model.next_offset());
            model.entries.push(Known {
                id,
                kind,
                base_offset,
                count: self.random.below(3) as u32,
                payload: Bytes::new(),
            });
        }
        let (last, next_offset) = (model.last().unwrap().index, Offset::new(model.next_offset()).unwrap());
        let payload = Joined { last, next_offset, max_timestamp: Some(Timestamp::from_ms(self.now_ms)) }.encode();
        NewEntry { id, kind, payload, expected_base_offset: None }
    }

    /// Rewrites some sealed segments as one, and joins most of their entries.
    fn join(&mut self, machine: &Machine) -> Outcome {
        let sealed = machine.log.rewritable(Timestamp::from_ms(self.now_ms));
        let from = self.random.below(sealed.len() as u64 + 1) as usize / 2;
        let segments = &sealed[from..sealed.len().min(from + 2)];
        let (Some(first), Some(last)) = (segments.first(), segments.last()) else { return Ok(()) };
        let spared = self.random.below(4);
        let joins =
            |id: EntryId| (first.base_index..=last.last_index).contains(&id.index) && id.index.get() % 4 != spared;
        let mut next = self.model.clone();
        for entry in next.entries.iter_mut().filter(|entry| joins(entry.id) && entry.kind != EntryKind::Membership) {
            entry.kind = EntryKind::Joined;
        }
        let fate = |id| if joins(id) { Fate::Join } else { Fate::Keep };
        self.change(next, || machine.log.rewrite(segments, |entry| fate(entry.id)).map(|is_done| assert!(is_done)))
    }

    /// Builds a batch of records that no other batch contains.
    fn batch(&self, count: u64, value_bytes: usize) -> Bytes {
        testing::batch((0..count).map(|nth| {
            let mut value = (self.unique * 1000 + nth).to_le_bytes().to_vec();
            value.resize(value_bytes.max(8), b'.');
            (self.now_ms, value)
        }))
    }

    /// Truncates the log. Raft truncates only uncommitted entries; the test truncates any that were not purged.
    fn truncate(&mut self, machine: &Machine) -> Outcome {
        let Some(first) = self.model.entries.first() else { return Ok(()) };
        let count = self.model.entries.len() as u64;
        // Mostly near the end, sometimes anywhere.
        let span = if self.random.below(4) == 0 { count + 1 } else { count.min(6) + 1 };
        let from = first.id.index.get() + count - self.random.below(span).min(count);
        if self.model.is_inside_run((from - first.id.index.get()) as usize) {
            return Ok(());
        }
        let truncate = || machine.log.truncate_from(LogIndex::new(from));
        if from == self.model.next_index() {
            return Ok(truncate()?);
        }
        let mut cut = self.model.clone();
        cut.truncate(from);
        // Until the truncation returns, earlier durable entries must survive only if it has not taken effect.
        self.change(cut, truncate)?;
        self.forget_dropped(from);
        self.term += 1;
        Ok(())
    }

    /// Forgets callbacks and votes that concern dropped entries.
    fn forget_dropped(&mut self, from: u64) {
        self.heard = Arc::default();
        self.votes.iter_mut().for_each(|vote| vote.appended_below = vote.appended_below.min(from));
    }

    fn purge(&mut self, machine: &Machine) -> Outcome {
        let id = if self.random.below(3) == 0 {
            let policy = RetentionPolicy { age_ms_max: Some(300), bytes_max: Some(4000) };
            let now = Timestamp::from_ms(self.now_ms);
            let Some(boundary) = machine.log.retention_boundary(&policy, now, Offset::MAX) else { return Ok(()) };
            boundary.id
        } else {
            let Some(nth) = self.model.entries.len().checked_sub(1) else { return Ok(()) };
            let nth = self.random.below(nth as u64 / 2 + 1) as usize;
            if self.model.is_inside_run(nth + 1) {
                return Ok(());
            }
            self.model.entries[nth].id
        };
        self.purge_through(machine, id)
    }

    fn purge_through(&mut self, machine: &Machine, id: EntryId) -> Outcome {
        let mut purged = self.model.clone();
        purged.purge(id);
        self.change(purged, || machine.log.purge_through(id))
    }

    fn reset(&mut self, machine: &Machine) -> Outcome {
        if self.random.below(3) != 0 {
            return Ok(());
        }
        self.term += 1;
        let index = self.model.next_index() + self.random.below(20);
        let id = EntryId::new(self.term, index);
        let next_offset = self.model.next_offset() + self.random.below(50);
        let after = Model { purged: Some(id), log_start: next_offset, entries: Vec::new(), safe_below: index + 1 };
        let boundary = Boundary { id, next_offset: Offset::new(next_offset).unwrap(), membership: None };
        self.change(after, || machine.log.reset(&boundary))?;
        self.forget_dropped(0);
        Ok(())
    }

    fn vote(&mut self, machine: &Machine) {
        let number = self.votes.last().map_or(1, |vote| vote.number + 1);
        self.votes.push(Vote { number, appended_below: self.model.next_index() });
        let vote = Bytes::copy_from_slice(&number.to_le_bytes());
        machine.data_dir.votes().save(KEY, vote, raise(&self.heard_vote, number));
    }

    /// Reads from the log in every way and compares the results with the model.
    fn look(&mut self, log: &Log) {
        self.model.check(log);
        let (start, end) = (self.model.log_start, self.model.next_offset());
        let from = start + self.random.below(end - start + 1);
        let below = from + self.random.below(end - from + 1);
        let (from_offset, below_offset) = (Offset::new(from).unwrap(), Offset::new(below).unwrap());
        let read = log.read_batches(from_offset, below_offset, self.random.below(600) as usize).unwrap();
        let batches = || self.model.entries.iter().filter(|entry| entry.kind == EntryKind::Data);
        let wanted = batches().filter(|entry| entry.next_offset() > from);
        let wanted: Vec<_> =
            wanted.take_while(|entry| entry.next_offset() <= below).map(|entry| entry.payload.clone()).collect();
        let headers: Vec<_> = read.batches.iter().map(|batch| BatchHeader::read(batch).unwrap()).collect();
        assert!(headers.is_sorted_by(|one, next| one.next_offset() == next.base_offset), "read {from}..{below}");
        let filled = read.batches.iter().zip(&headers).filter(|(_, header)| header.record_count > 0);
        assert!(
            wanted.starts_with(&filled.map(|(batch, _)| batch.clone()).collect::<Vec<_>>()),
            "read {from}..{below}"
        );
        let holder = self.model.entries.iter().find(|entry| entry.next_offset() > from);
        let is_readable = holder.is_some_and(|entry| match entry.kind {
            EntryKind::Joined => from < below,
            _ => entry.next_offset() <= below,
        });
        let begins_right = headers.first().map(|first| (first.base_offset..first.next_offset()).contains(&from_offset));
        assert_eq!(begins_right, is_readable.then_some(true), "read {from}..{below}");

        let at = self.random.below(self.now_ms.unsigned_abs() + 50).cast_signed();
        let wanted = batches().find_map(|entry| {
            let time = BatchHeader::read(&entry.payload).unwrap().max_timestamp.as_ms();
            (time >= at).then_some((entry.base_offset, time))
        });
        let found = log.find_timestamp(Timestamp::from_ms(at)..=Timestamp::MAX, Offset::ZERO, Offset::MAX).unwrap();
        assert_eq!(found.map(|(offset, time)| (offset.get(), time.as_ms())), wanted, "time {at}");
    }

    /// Compares the log after a cut with the allowed states, and continues with the one that matches. Returns whether
    /// entries are missing.
    pub(super) fn settle(&mut self, machine: &Machine) -> bool {
        self.listen();
        let state = machine.log.state();
        let here = read_all(&machine.log);
        let fits = |model: &Model| -> Result<(), String> {
            if (model.purged, model.log_start) != (state.purged, state.log_start.get()) {
                return Err(format!("it starts after {:?} at {}", state.purged, state.log_start));
            }
            if !model.shown().starts_with(&here) {
                return Err("its entries differ from the appended ones".to_owned());
            }
            let last = here.last().map(|last| last.id).or(model.purged);
            let next = last.map_or(0, |last| last.index.get() + 1);
            if next < model.safe_below {
                return Err(format!("it ends below {next}, but below {} was durable", model.safe_below));
            }
            Ok(())
        };
        // If the interrupted operation has taken effect, it may have dropped entries that were durable before.
        let outcomes: Vec<_> = [Some(&self.model), self.instead.as_ref()].into_iter().flatten().collect();
        let results: Vec<_> = outcomes.iter().map(|model| fits(model)).collect();
        let Some(nth) = results.iter().position(Result::is_ok) else {
            panic!("LOST OR WRONG after a cut: {results:?}")
        };
        let mut model = outcomes[nth].clone();
        self.check_vote(machine, &model, nth == 1, here.len());
        let is_cut_short = here.len() < model.entries.len();
        model.entries.truncate(here.len());
        // Recovery has made everything durable that it found.
        model.safe_below = model.next_index();
        self.model = model;
        self.instead = None;
        self.heard = Arc::default();
        self.term += 1;
        self.model.check(&machine.log);
        let flushed = machine.log.flushed().map(|flushed| flushed.id);
        assert_eq!(flushed, self.model.last(), "what recovery found is durable");
        is_cut_short
    }

    fn check_vote(&mut self, machine: &Machine, model: &Model, is_instead: bool, found: usize) {
        let vote = machine.data_dir.votes().get(KEY);
        let number = vote.map_or(0, |vote| u64::from_le_bytes(*vote.first_chunk().unwrap()));
        assert!(number >= self.safe_vote, "LOST a vote: {} was durable, {number} is there", self.safe_vote);
        let known = self.votes.iter().find(|vote| vote.number == number);
        assert!(number == 0 || known.is_some(), "the vote was never saved");
        let next = model.purged.map_or(0, |id| id.index.get() + 1) + found as u64;
        // An interrupted truncation may have dropped entries that precede the vote.
        let needed = known.map_or(0, |vote| vote.appended_below);
        let needed = if is_instead { needed.min(model.next_index()) } else { needed };
        assert!(next >= needed, "LOST: the vote {number} came after {needed} entries, {next} are there");
        self.votes.retain(|vote| vote.number == number);
        self.votes.iter_mut().for_each(|vote| vote.appended_below = 0);
        self.safe_vote = number;
        self.heard_vote = Arc::default();
    }
}
