//! The tenants that have messages: whose turn it is, and which of them are at their limits.
//!
//! Owns: the deliverable messages; for each tenant its counts, its token bucket and where its backlog lies.
//!
//! Invariants:
//! - A higher priority goes first. Within a priority, the tenant with the fewest leases does. Tenants with equally many
//!   are served in rounds, and each round follows the order of the log, so that one read finds many of its messages.
//! - The messages without a tenant count as one tenant. While there is no other and no limit, no line is kept.
//! - Only [`Tenants::reindex`] changes the places of a tenant in the indexes.
//! - A tenant is forgotten when it has no messages, and its bucket is full.

mod backlog;
mod known;
mod limits;
mod runs;
mod starts;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hint::black_box;

use highwater_types::Offset;

use super::bucket::Bucket;
use super::chunked::ChunkedVec;
use super::ready::{Head, ReadyMessages};
use super::slots::{Slot, TenantIndex};
use super::step::View;
use crate::queue::limits::TICK_EVENTS_MAX;
use crate::queue::memory::{RUN_BYTES, TENANT_BYTES};
use crate::queue::usage::Starts;
use crate::queue::{Moment, Priority, Tenant};
use limits::Rules;
use runs::{RunStore, Runs};
use starts::Held;

/// The index of [`Tenant::NONE`], which is never forgotten.
const UNNAMED: TenantIndex = 0;
/// The most tenants whose messages are counted in order to wake workers. The next step wakes further ones.
const COUNTED_MAX: usize = 256;
/// The number of tenants whose states are sure to stay in the CPU's cache while they are worked on.
pub(super) const CACHED_TENANTS: usize = 256;
/// The runs are compacted when there is unused room for so many times their number.
const RUNS_UNUSED_FACTOR: usize = 7;

/// The place of a tenant in the line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    priority: Reverse<Priority>,
    leased: u32,
    round: u64,
    next: Offset,
}

#[derive(Debug, Default)]
struct State {
    id: Tenant,
    slots: u32,
    ready: u32,
    leased: u32,
    /// The number of messages that have left the deliverable ones so far.
    left: u64,
    /// Its next message, if that has been looked up since its deliverable messages last changed.
    next: Option<Head>,
    /// The round after that of its last delivery, or of its arrival.
    round: u64,
    bucket: Bucket,
    runs: Runs,
    /// True from when over half of its share of the look-ahead is used up until that is filled again.
    is_short: bool,
    /// True if it has no deliverable message, and more in the backlog.
    has_run_out: bool,
    /// True while it has an entry among those whose next message is known.
    is_coming: bool,
    /// True if a delivery has brought it to its concurrency since it was last reported.
    has_reached_limit: bool,
    // Its keys in the three indexes.
    place: Option<Place>,
    timer: Option<Moment>,
    wants_from: Option<Offset>,
}

#[derive(Debug)]
pub(super) struct Tenants {
    states: ChunkedVec<State>,
    free: Vec<TenantIndex>,
    /// All but [`UNNAMED`].
    named: HashMap<Tenant, TenantIndex>,
    /// The tenant that was used last. It is only a hint, which saves a lookup.
    recent: TenantIndex,
    /// True once any message has had a tenant.
    has_seen_named: bool,
    ready: ReadyMessages,
    /// The tenants that have a deliverable message, and are below their limits.
    line: BTreeSet<(Place, TenantIndex)>,
    /// The tenants that wait for a token, or for a full bucket in order to be forgotten.
    timers: BTreeSet<(Moment, TenantIndex)>,
    /// The tenants that are short of deliverable messages, by the start of their backlog.
    wanting: BTreeSet<(Offset, TenantIndex)>,
    /// The tenants that have no deliverable message, and whose next one is known, by their round and the part of the
    /// log with that message. An entry may be out of date, but is never too late.
    coming: BTreeMap<(u64, Offset), Vec<TenantIndex>>,
    /// The latest round in which a message was delivered.
    round: u64,
    /// The round in which the last pass of scans over the backlog began.
    round_of_pass: Option<u64>,
    /// The number of tenants that have run out of deliverable messages.
    run_out: usize,
    runs: RunStore,
    rules: Rules,
    held: Held,
    /// The latest time at which the bucket of an unknown tenant may have been empty.
    emptied_at: Option<Moment>,
    // These are as the last step saw them.
    now: Moment,
    look_ahead: usize,
    entries_max: usize,
}

impl Tenants {
    pub(super) fn new(view: View<'_>) -> Self {
        let mut states = ChunkedVec::default();
        states.push(State { round: 1, ..State::default() });
        Self {
            states,
            free: Vec::new(),
            named: HashMap::new(),
            recent: UNNAMED,
            has_seen_named: false,
            ready: ReadyMessages::default(),
            line: BTreeSet::new(),
            timers: BTreeSet::new(),
            wanting: BTreeSet::new(),
            coming: BTreeMap::new(),
            round: 0,
            round_of_pass: None,
            run_out: 0,
            runs: RunStore::default(),
            rules: Rules::of(view.queue),
            held: Held::default(),
            emptied_at: None,
            now: view.now(),
            look_ahead: view.look_ahead(),
            entries_max: view.entries_max(),
        }
    }

    /// Moves on to the time of a step, and reviews a bounded number of the tenants whose timers are due.
    pub(super) fn advance(&mut self, view: View<'_>) {
        self.now = view.now();
        self.look_ahead = view.look_ahead();
        self.entries_max = view.entries_max();
        // Compacting visits every tenant, so it has to free at least as many runs.
        if self.runs.unused() > RUNS_UNUSED_FACTOR * self.runs.len() + self.states.len() {
            self.runs.compact(self.states.iter_mut().map(|state| &mut state.runs));
        }
        if self.held.end().is_some_and(|end| end <= self.now) {
            self.set_starts(&Starts::new());
        }
        for _ in 0..TICK_EVENTS_MAX {
            let Some(&(_, index)) = self.timers.first().filter(|(due, _)| *due <= self.now) else { break };
            self.reindex(index);
        }
    }

    pub(super) fn next_timer(&self) -> Option<Moment> {
        self.timers.first().map(|(due, _)| *due).into_iter().chain(self.held.end()).min()
    }

    /// Returns the number of tenants that are tracked, without the messages that have none.
    pub(super) fn count(&self) -> usize {
        self.named.len()
    }

    pub(super) const fn has_seen_named(&self) -> bool {
        self.has_seen_named
    }

    pub(super) fn bytes(&self) -> usize {
        self.named.len() * TENANT_BYTES + self.runs.len() * RUN_BYTES
    }

    pub(super) const fn ready(&self) -> &ReadyMessages {
        &self.ready
    }

    pub(super) fn id(&self, index: TenantIndex) -> Tenant {
        self.state(index).map_or(Tenant::NONE, |state| state.id)
    }

    /// Counts a new slot of a tenant, and returns its index.
    pub(super) fn add_slot(&mut self, id: Tenant) -> TenantIndex {
        let index = self.find_or_add(id);
        // This changes no index. The timer of a tenant that was unused does no harm.
        if let Some(state) = self.states.get_mut(index as usize) {
            state.slots += 1;
        }
        index
    }

    pub(super) fn remove_slot(&mut self, index: TenantIndex) {
        let Some(state) = self.states.get_mut(index as usize) else { return };
        state.slots -= 1;
        if state.is_unused() {
            self.review(index);
        }
    }

    /// Makes a message deliverable. With `is_last`, it goes behind those that its tenant has now, whatever its offset.
    pub(super) fn add_ready(&mut self, slot: &Slot, is_last: bool) {
        let behind_all = |state: &State| state.left + u64::from(state.ready);
        let turn = if is_last { self.state(slot.tenant).map(behind_all) } else { None };
        self.ready.insert(slot, turn);
        self.change(slot.tenant, |state| {
            state.ready += 1;
            state.next = state.next.filter(|&(priority, offset)| slot.priority <= priority && slot.offset > offset);
        });
    }

    pub(super) fn remove_ready(&mut self, slot: &Slot) {
        if self.ready.remove(slot) {
            self.change(slot.tenant, State::count_departure);
        }
    }

    /// Counts a message that is selected for a worker, which takes the tenant's turn and one of its tokens.
    pub(super) fn deliver(&mut self, slot: &Slot) {
        let was_ready = self.ready.remove(slot);
        self.round = self.round.max(self.state(slot.tenant).map_or(0, |state| state.round));
        let next_round = self.round + 1;
        self.take_token(slot.tenant);
        self.held.count_start(self.id(slot.tenant));
        self.change(slot.tenant, |state| {
            if was_ready {
                state.count_departure();
            }
            state.leased += 1;
            state.round = next_round;
        });
        self.note_reached_limit(slot.tenant);
    }

    /// Counts a lease that is no new delivery.
    pub(super) fn add_lease(&mut self, index: TenantIndex) {
        self.change(index, |state| state.leased += 1);
    }

    pub(super) fn end_lease(&mut self, index: TenantIndex) {
        self.held.count_end(self.id(index));
        self.change(index, |state| state.leased -= 1);
    }

    /// Returns the message that is next in order.
    pub(super) fn next(&self) -> Option<Offset> {
        if self.is_plain() {
            return self.ready.next(UNNAMED, self.state(UNNAMED)?.left).map(|(_, offset)| offset);
        }
        self.line.first().map(|(place, _)| place.next)
    }

    /// Returns the oldest message of the tenants that are next in each priority, so that no priority starves.
    pub(super) fn oldest(&self) -> Option<Offset> {
        let oldest_of = |index: TenantIndex| self.ready.oldest(index, self.state(index)?.left);
        if self.is_plain() {
            return oldest_of(UNNAMED);
        }
        let first_below = |(place, _): &&(Place, TenantIndex)| {
            let priority = Reverse(Priority::of_level(place.priority.0.get().checked_sub(1)?));
            self.line.range((Place { priority, leased: 0, round: 0, next: Offset::ZERO }, UNNAMED)..).next()
        };
        std::iter::successors(self.line.first(), first_below).filter_map(|(_, index)| oldest_of(*index)).min()
    }

    /// Returns whether the limits of the tenants let no deliverable message through.
    pub(super) fn are_all_limited(&self) -> bool {
        self.has_limits() && !self.is_plain() && self.line.is_empty()
    }

    /// Returns about how many messages the limits of the tenants let through, and 0 only if they let none.
    pub(super) fn room(&self) -> usize {
        if !self.has_limits() || self.is_plain() {
            return usize::MAX;
        }
        let states = self.line.iter().take(COUNTED_MAX).filter_map(|(_, index)| self.state(*index));
        states.map(|state| self.room_of(state).min(state.ready as usize)).sum()
    }

    /// Returns whether all messages belong to one tenant without limits.
    pub(super) fn is_plain(&self) -> bool {
        self.named.is_empty() && !self.rules.limits_all() && self.held.is_empty()
    }

    /// Loads the states of tenants into the CPU's cache. In a short loop the CPU waits for many of them at the same time.
    pub(super) fn preload(&self, indexes: &[TenantIndex]) {
        for state in indexes.iter().filter_map(|index| self.state(*index)) {
            // A state spans several cache lines.
            black_box((state.bucket, state.place, state.wants_from, state.runs.first(), state.id, state.is_short));
        }
    }

    fn state(&self, index: TenantIndex) -> Option<&State> {
        self.states.get(index as usize)
    }

    fn find(&self, id: Tenant) -> Option<TenantIndex> {
        if id == Tenant::NONE {
            return Some(UNNAMED);
        }
        if self.id(self.recent) == id { Some(self.recent) } else { self.named.get(&id).copied() }
    }

    /// The caller gives a new tenant a slot or a run.
    fn find_or_add(&mut self, id: Tenant) -> TenantIndex {
        if let Some(index) = self.find(id) {
            return index;
        }
        let index = self.free.pop().unwrap_or_else(|| {
            self.states.push(State::default());
            TenantIndex::try_from(self.states.len() - 1).unwrap_or(TenantIndex::MAX)
        });
        let new = State { id, round: self.round + 1, bucket: self.bucket_of_unknown(id), ..State::default() };
        if let Some(state) = self.states.get_mut(index as usize) {
            *state = new;
        }
        self.named.insert(id, index);
        self.has_seen_named = true;
        if self.named.len() == 1 {
            self.reindex(UNNAMED);
        }
        index
    }

    fn change(&mut self, index: TenantIndex, change: impl FnOnce(&mut State)) {
        if let Some(state) = self.states.get_mut(index as usize) {
            change(state);
        }
        self.review(index);
    }

    /// Updates the indexes after a change of a tenant.
    fn review(&mut self, index: TenantIndex) {
        if !self.is_plain() {
            self.reindex(index);
        }
    }

    fn reindex(&mut self, index: TenantIndex) {
        let Some(state) = self.state(index) else { return };
        let is_unused = index != UNNAMED && state.is_unused();
        let timer = if is_unused { self.end_of_memory(state) } else { self.next_token_at(state) };
        let is_in_line = state.ready > 0 && self.room_of(state) > 0;
        let next = if is_in_line { state.next.or_else(|| self.ready.next(index, state.left)) } else { None };
        let place = next.map(|(priority, next)| Place {
            priority: Reverse(priority),
            leased: state.leased,
            round: state.round,
            next,
        });
        let is_short = self.is_short(state);
        let wants_from = if is_short { state.runs.start_of_scan() } else { None };

        let Some(state) = self.states.get_mut(index as usize) else { return };
        state.is_short = is_short;
        self.run_out -= usize::from(state.has_run_out);
        state.has_run_out = wants_from.is_some() && state.ready == 0;
        self.run_out += usize::from(state.has_run_out);
        state.next = next;
        move_in(&mut self.line, index, &mut state.place, place);
        move_in(&mut self.timers, index, &mut state.timer, timer);
        move_in(&mut self.wanting, index, &mut state.wants_from, wants_from);
        self.note_coming(index);
        if is_unused && timer.is_none() {
            self.forget(index);
        }
    }

    fn forget(&mut self, index: TenantIndex) {
        let Some(state) = self.states.get_mut(index as usize).map(std::mem::take) else { return };
        // There was no room to remember its bucket, so it must not come back with a full one.
        if state.bucket.full_at(self.now).is_some() {
            self.emptied_at = Some(self.now);
        }
        self.named.remove(&state.id);
        self.free.push(index);
        if self.named.is_empty() {
            self.free = Vec::new();
            self.named.shrink_to(COUNTED_MAX);
            self.coming.clear();
            self.ready.truncate(1);
            self.states.truncate(1);
        }
    }
}

impl State {
    const fn is_unused(&self) -> bool {
        self.slots == 0 && self.runs.first().is_none()
    }

    const fn count_departure(&mut self) {
        self.ready -= 1;
        self.left += 1;
        self.next = None;
    }
}

/// Moves a tenant within an index, into it, or out of it.
fn move_in<K: Copy + Ord>(
    set: &mut BTreeSet<(K, TenantIndex)>,
    index: TenantIndex,
    key: &mut Option<K>,
    to: Option<K>,
) {
    if *key == to {
        return;
    }
    if let Some(from) = std::mem::replace(key, to) {
        set.remove(&(from, index));
    }
    set.extend(to.map(|to| (to, index)));
}
