//! The invariants that every history must satisfy, with one file each. A finding names the invariant by its file.
//!
//! An invariant sees the events in order and compares each one with those before it. It depends on nothing else, so the
//! findings are a function of the history.

mod acked_is_kept;
mod attempts_are_counted;
mod clients_make_progress;
mod commits_never_go_back;
mod confirmed_is_consumed;
mod coordinators_agree;
mod definite_errors_are_definite;
mod done_is_not_delivered;
mod every_message_ends;
mod jobs_end_once;
mod keys_keep_their_order;
mod no_duplicates;
mod no_stale_end;
mod nothing_is_skipped;
mod old_generations_are_refused;
mod old_tokens_do_nothing;
mod one_holder_a_partition;
mod one_leader_a_term;
mod one_reader_a_partition;
mod one_value_an_offset;
mod one_worker_a_message;
mod polls_are_whole;
mod queues_agree;
mod redrives;
mod refusals_change_nothing;
mod repeats_are_marked;
mod replicas_agree;
mod seeks_are_not_undone;
#[cfg(test)]
mod story;
mod topics_are_not_forgotten;
mod transactions_are_atomic;
mod unfinished_is_kept;
mod watermarks_never_go_back;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::amqp::Amqp;
use super::counts::{Counter, Counts};
use super::job::{Job, Told};
use super::keeping::Keeping;
use super::member::Member;
// The files of the invariants import these names from here, because they share one vocabulary.
use super::event::{Answer, Call, Event, Fate, Kind, Partition, Replica, ReplicaEntry, Seen};
use super::moment::{Moment, Past, Rising, Step};
use super::queue::{Cause, Entry, Lease, Message, Operation, Outcome, Queue, Settings, Settled, Token};
use super::value::Value;
use redrives::Redrives;
#[cfg(test)]
use story::{P, Story, token, v};

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The name of the invariant.
    pub invariant: &'static str,
    /// A description with the affected record.
    pub text: String,
    /// The positions of the events that contradict each other.
    pub places: Vec<usize>,
}

/// An invariant.
trait Invariant {
    /// Takes the next event, and reports whether it contradicts an earlier one.
    fn see(&mut self, now: &Moment<'_>, found: &mut Found<'_>);
}

/// Collects what one invariant finds in one event.
struct Found<'a> {
    invariant: &'static str,
    at: usize,
    all: &'a mut Vec<Finding>,
}

impl Found<'_> {
    /// Adds a finding, with the positions of the earlier events that the current one contradicts.
    fn add(&mut self, earlier: impl IntoIterator<Item = usize>, text: String) {
        let places = earlier.into_iter().chain([self.at]).collect();
        self.all.push(Finding { invariant: self.invariant, text, places });
    }
}

macro_rules! all {
    ($($file:ident::$name:ident,)+) => {
        [$((stringify!($file), Box::<$file::$name>::default() as Box<dyn Invariant>),)+]
    };
}

/// Checks a history event by event.
pub struct Checker {
    past: Past,
    counter: Counter,
    invariants: Vec<(&'static str, Box<dyn Invariant>)>,
}

impl Default for Checker {
    fn default() -> Self {
        let invariants = all![
            acked_is_kept::AckedIsKept,
            attempts_are_counted::AttemptsAreCounted,
            clients_make_progress::ClientsMakeProgress,
            commits_never_go_back::CommitsNeverGoBack,
            confirmed_is_consumed::ConfirmedIsConsumed,
            coordinators_agree::CoordinatorsAgree,
            definite_errors_are_definite::DefiniteErrorsAreDefinite,
            done_is_not_delivered::DoneIsNotDelivered,
            every_message_ends::EveryMessageEnds,
            jobs_end_once::JobsEndOnce,
            keys_keep_their_order::KeysKeepTheirOrder,
            no_duplicates::NoDuplicates,
            no_stale_end::NoStaleEnd,
            nothing_is_skipped::NothingIsSkipped,
            old_generations_are_refused::OldGenerationsAreRefused,
            old_tokens_do_nothing::OldTokensDoNothing,
            one_holder_a_partition::OneHolderAPartition,
            one_leader_a_term::OneLeaderATerm,
            one_reader_a_partition::OneReaderAPartition,
            one_value_an_offset::OneValueAnOffset,
            one_worker_a_message::OneWorkerAMessage,
            polls_are_whole::PollsAreWhole,
            queues_agree::QueuesAgree,
            refusals_change_nothing::RefusalsChangeNothing,
            repeats_are_marked::RepeatsAreMarked,
            replicas_agree::ReplicasAgree,
            seeks_are_not_undone::SeeksAreNotUndone,
            topics_are_not_forgotten::TopicsAreNotForgotten,
            transactions_are_atomic::TransactionsAreAtomic,
            unfinished_is_kept::UnfinishedIsKept,
            watermarks_never_go_back::WatermarksNeverGoBack,
        ];
        Self { past: Past::default(), counter: Counter::default(), invariants: invariants.into() }
    }
}

impl Checker {
    /// Checks the next event, and returns the invariants that it violates.
    pub fn see(&mut self, event: &Event) -> Vec<Finding> {
        let Self { past, counter, invariants } = self;
        let mut all = Vec::new();
        past.pass(event, |now| {
            counter.see(now);
            for (invariant, state) in invariants {
                state.see(now, &mut Found { invariant, at: now.at, all: &mut all });
            }
        });
        all
    }

    /// Returns how often everything happened so far.
    #[must_use]
    pub fn counts(&self) -> &Counts {
        &self.counter.counts
    }
}

/// Returns everything that is wrong with a history.
#[must_use]
pub fn check(events: &[Event]) -> Vec<Finding> {
    let mut checker = Checker::default();
    events.iter().flat_map(|event| checker.see(event)).collect()
}

/// Describes the first difference between two states.
fn difference(one: &[String], other: &[String]) -> Option<String> {
    let differ = (0..one.len().max(other.len())).find(|index| one.get(*index) != other.get(*index))?;
    Some(format!("{:?} instead of {:?}", other.get(differ), one.get(differ)))
}
