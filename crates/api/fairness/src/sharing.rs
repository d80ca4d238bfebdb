//! Decides which tenants of a queue are held back, and how many jobs each may start in each partition until the next round.
//!
//! A tenant is held back once long jobs clog the workers, it has its share of them or more, and another tenant starves.
//! It then gets as many starts as it lacks of its share.
//!
//! Invariant: it is held to its share only while a rival waits that is not held back, and can use every free worker.
//! Otherwise it gets more workers in each round, until it is released.

#[cfg(test)]
mod tests;
mod totals;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use highwater_groups::queue::Tenant;
use highwater_groups::queue::usage::{HOLDERS_MAX, Starts, Usage};
use highwater_types::{PartitionId, message};

use self::totals::{TenantTotal, Totals};

/// The rounds after which a tenant that starves is released, so that others can be held back for it in turn.
const STARVING_ROUNDS: u32 = 8;
/// The rounds in which no rival takes a free worker, after which no tenant is held back for [`PAUSE_ROUNDS`].
const USELESS_ROUNDS: u32 = 4;
const PAUSE_ROUNDS: u32 = 40;
/// The rounds for which a higher number of leases has to last before it raises the capacity.
const CAPACITY_ROUNDS: usize = 3;
/// Without a rival, a tenant gains this part of the capacity in a round. A rival is often back in the next one, and would
/// wait for a whole job if the tenant had taken all workers by then.
const GROWTH_DIVISOR: u32 = 8;
/// The rounds without a rival after which it gains even if all known workers are busy, because others may have joined.
const PATIENT_ROUNDS: u32 = 4;

#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) partition: PartitionId,
    pub(crate) usage: Usage,
    /// The number of workers with streams.
    pub(crate) streams: u32,
}

message! { Report { partition = 1, usage = 2, streams = 3 } }

#[derive(Debug, Default)]
pub(crate) struct Sharing {
    held: BTreeMap<Tenant, HeldTenant>,
    /// The tenants that have waited in the last round.
    waited: BTreeSet<Tenant>,
    /// About how many leases the workers can have at the same time.
    capacity: u32,
    /// The lower bounds of the last rounds for it.
    certain: VecDeque<u32>,
    /// The most attempts that have ended in a round while tenants were held back.
    finished_max: u32,
    useless_rounds: u32,
    pause_rounds: u32,
    is_contended: bool,
}

#[derive(Debug, Default)]
struct HeldTenant {
    /// The number of leases that it may have.
    ceiling: u32,
    /// The rounds in a row in which it has stayed below that.
    lacking_rounds: u32,
    starving_rounds: u32,
    uncontested_rounds: u32,
    /// Counts its starts, so that its partitions take turns.
    turn: usize,
}

impl Sharing {
    /// Returns whether further rounds are needed.
    pub(crate) const fn is_contended(&self) -> bool {
        self.is_contended
    }

    pub(crate) fn held_count(&self) -> usize {
        self.held.len()
    }

    /// Returns the starts for each partition that has reported.
    pub(crate) fn decide(&mut self, reports: &[&Report]) -> BTreeMap<PartitionId, Starts> {
        let totals = Totals::of(reports);
        self.pause_if_useless(&totals);
        self.estimate_capacity(&totals);
        self.finished_max = if self.held.is_empty() { 0 } else { self.finished_max.max(totals.finished) };
        let share = totals.share_of(self.capacity);
        if self.pause_rounds > 0 || totals.is_selective {
            self.held.clear();
        } else {
            self.hold_greedy(&totals, share);
            self.set_ceilings(&totals, share);
        }
        self.waited = totals.waiting.keys().copied().collect();
        self.is_contended = !self.held.is_empty() || totals.long > 0 && self.waited.len() > 1 && !totals.is_selective;
        self.deal_starts(reports, &totals)
    }

    /// Some workers may be unable to reach the rivals, or may have left.
    fn pause_if_useless(&mut self, totals: &Totals) {
        let has_rival_leases = totals.waiting.iter().any(|(id, total)| total.leased > 0 && !self.held.contains_key(id));
        let is_served = totals.finished > 0 || has_rival_leases;
        let is_useless = !self.held.is_empty() && totals.leased < self.capacity && !is_served;
        self.useless_rounds = if is_useless { self.useless_rounds + 1 } else { 0 };
        self.pause_rounds = self.pause_rounds.saturating_sub(1);
        if self.useless_rounds >= USELESS_ROUNDS {
            self.pause_rounds = PAUSE_ROUNDS;
        }
    }

    fn estimate_capacity(&mut self, totals: &Totals) {
        // While the leases change quickly, a count misses the workers that are between two.
        if totals.is_clogged() && self.useless_rounds == 0 {
            self.capacity = self.capacity.min(totals.leased);
        }
        self.certain.push_front(totals.certain_leases());
        self.certain.truncate(CAPACITY_ROUNDS);
        self.capacity = self.capacity.max(self.certain.iter().copied().min().unwrap_or(0));
    }

    fn hold_greedy(&mut self, totals: &Totals, share: u32) {
        if !totals.is_clogged() {
            return;
        }
        for (&id, _) in totals.waiting.iter().filter(|(_, total)| total.long >= share) {
            let is_starving =
                |(rival, total): (&Tenant, &TenantTotal)| self.waited.contains(rival) && total.starves(share);
            if self.rivals(totals, id).any(is_starving) && self.held.len() < HOLDERS_MAX {
                self.held.entry(id).or_default();
            }
        }
    }

    /// Also releases the tenants that no longer need a ceiling.
    fn set_ceilings(&mut self, totals: &Totals, share: u32) {
        let has_rival = |id: &Tenant| self.rivals(totals, *id).next().is_some();
        let contested: BTreeSet<Tenant> = self.held.keys().copied().filter(has_rival).collect();
        self.held.retain(|id, held| {
            let Some(total) = totals.waiting.get(id) else { return false };
            held.starving_rounds = if total.starves(share) { held.starving_rounds + 1 } else { 0 };
            if held.starving_rounds >= STARVING_ROUNDS {
                return false;
            }
            if contested.contains(id) {
                held.ceiling = share;
                held.uncontested_rounds = 0;
                return true;
            }
            held.uncontested_rounds += 1;
            if totals.certain_leases() < self.capacity || held.uncontested_rounds > PATIENT_ROUNDS {
                held.ceiling = held.ceiling.max(total.leased) + self.capacity.div_ceil(GROWTH_DIVISOR).max(1);
            }
            let is_alone = totals.waiting.len() == 1 && totals.leased == total.leased;
            held.ceiling <= self.capacity && !is_alone
        });
    }

    /// Returns the waiting tenants that could use the workers of this one, and may go before it.
    fn rivals<'a>(&'a self, totals: &'a Totals, id: Tenant) -> impl Iterator<Item = (&'a Tenant, &'a TenantTotal)> {
        let priority = totals.waiting.get(&id).map_or(0, |total| total.priority);
        totals.waiting.iter().filter(move |(other, total)| {
            **other != id && !self.held.contains_key(other) && total.can_use_workers && total.priority >= priority
        })
    }

    fn deal_starts(&mut self, reports: &[&Report], totals: &Totals) -> BTreeMap<PartitionId, Starts> {
        let none: Starts = self.held.keys().map(|id| (*id, 0)).collect();
        let mut dealt: BTreeMap<_, _> = reports.iter().map(|report| (report.partition, none.clone())).collect();
        for (id, held) in &mut self.held {
            let Some(total) = totals.waiting.get(id) else { continue };
            let lacking = held.ceiling.saturating_sub(total.leased) as usize;
            // Workers that visit only a part of its partitions in a round find only that part of its starts. So while it
            // lacks some, more and more partitions get one.
            let partitions = total.waits_in.len();
            let factor_max = (partitions / self.finished_max.max(1) as usize).max(1);
            let factor = 2_usize.saturating_pow(held.lacking_rounds.saturating_sub(1)).min(factor_max);
            let offered = (lacking * factor).min(partitions.max(lacking));
            held.lacking_rounds = if lacking > 0 { held.lacking_rounds.saturating_add(1) } else { 0 };
            for partition in total.waits_in.iter().cycle().skip(held.turn % partitions).take(offered) {
                *dealt.entry(*partition).or_default().entry(*id).or_default() += 1;
            }
            held.turn = held.turn.wrapping_add(offered);
        }
        dealt
    }
}
