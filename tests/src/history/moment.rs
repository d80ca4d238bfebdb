//! Steps through a history: each event comes with the request that it answers, and with the facts of earlier events
//! that several invariants need.

use std::collections::{BTreeMap, BTreeSet};

use super::event::{Answer, Call, Event, Fate, Kind, OpId, Partition, Seen};
use super::queue::{Queue, Settings, Token};
use super::value::Value;

/// An event, as the invariants see it.
pub(super) struct Moment<'a> {
    /// The position in the history.
    pub(super) at: usize,
    /// The time in milliseconds.
    pub(super) ms: u64,
    /// The position of the request that the event answers. Otherwise the event's own, so a request and its answer have
    /// the same.
    pub(super) since: usize,
    /// The time of that request in milliseconds.
    pub(super) since_ms: u64,
    /// What happened.
    pub(super) step: Step<'a>,
    /// The values whose offsets the event shows, because they were acknowledged or read.
    pub(super) placed: Vec<(Partition, u64, Value)>,
    /// The facts up to this event.
    pub(super) past: &'a Past,
}

/// What happened at a moment.
pub(super) enum Step<'a> {
    /// A client is about to send a request.
    Asked(&'a Call),
    /// The request succeeded.
    Done(&'a Call, &'a Answer),
    /// The request certainly had no effect.
    Failed(&'a Call),
    /// The request may have taken effect.
    Unknown(&'a Call),
    /// Anything else.
    Seen(&'a Kind),
}

/// The facts that several invariants need, up to the current event.
#[derive(Default)]
pub(super) struct Past {
    length: usize,
    open: BTreeMap<OpId, Request>,
    /// The offsets below which all records of a partition were known to be committed.
    pub(super) ends: Rising,
    /// The topics whose deletion was requested.
    pub(super) deleted: BTreeSet<u32>,
    pub(super) queues: BTreeMap<Queue, Settings>,
    /// The number of the attempt that each lease belongs to.
    pub(super) attempts: BTreeMap<(Queue, Token), u32>,
}

struct Request {
    call: Call,
    at: usize,
    ms: u64,
}

impl Past {
    /// Adds the next event to the facts, and shows it.
    pub(super) fn pass(&mut self, event: &Event, look: impl FnOnce(&Moment<'_>)) {
        let (at, ms) = (self.length, event.at_us / 1_000);
        let request = match &event.kind {
            Kind::Done { op, .. } | Kind::Failed { op, .. } | Kind::Unknown { op, .. } => self.open.remove(op),
            _ => None,
        };
        let (since, since_ms) = request.as_ref().map_or((at, ms), |request| (request.at, request.ms));
        let step = match (&event.kind, &request) {
            (Kind::Invoked { call, .. }, _) => Step::Asked(call),
            (Kind::Done { answer, .. }, Some(request)) => Step::Done(&request.call, answer),
            (Kind::Failed { .. }, Some(request)) => Step::Failed(&request.call),
            (Kind::Unknown { .. }, Some(request)) => Step::Unknown(&request.call),
            (kind, _) => Step::Seen(kind),
        };
        let placed = step.placed();
        self.learn(at, &step, &placed);
        look(&Moment { at, ms, since, since_ms, step, placed, past: self });
        if let Kind::Invoked { op, call } = &event.kind {
            self.open.insert(*op, Request { call: call.clone(), at, ms });
        }
        self.length += 1;
    }

    fn learn(&mut self, at: usize, step: &Step<'_>, placed: &[(Partition, u64, Value)]) {
        for (partition, offset, _) in placed {
            self.ends.learn(*partition, at, offset + 1);
        }
        match step {
            Step::Done(Call::EndOffset { partition }, Answer::Bounds { end, .. })
            | Step::Seen(
                Kind::Polled { partition, high_watermark: Some(end), .. }
                | Kind::Watermarks { partition, committed: end, .. },
            ) => self.ends.learn(*partition, at, *end),
            Step::Asked(Call::DeleteTopic { topic, .. }) => drop(self.deleted.insert(*topic)),
            Step::Seen(Kind::QueueMade { queue, settings }) => drop(self.queues.insert(*queue, *settings)),
            Step::Done(Call::Acquire { queue, .. }, Answer::Leased { leases }) => {
                self.attempts.extend(leases.iter().map(|lease| ((*queue, lease.token), lease.attempt)));
            }
            _ => {}
        }
    }
}

/// Returns the offset of each partition below which all records are certainly committed.
#[must_use]
pub fn committed(events: &[Event]) -> BTreeMap<Partition, u64> {
    let mut past = Past::default();
    events.iter().for_each(|event| past.pass(event, |_| {}));
    past.ends.latest().collect()
}

impl Step<'_> {
    fn placed(&self) -> Vec<(Partition, u64, Value)> {
        match self {
            Self::Done(Call::Produce { partition, values }, Answer::Produced { fates }) => {
                let at = |(value, fate): (&Value, &Fate)| match fate {
                    Fate::At(offset) => Some((*partition, *offset, *value)),
                    _ => None,
                };
                values.iter().zip(fates).filter_map(at).collect()
            }
            Self::Seen(Kind::Polled { partition, records, .. }) => {
                let at = |(offset, seen): &(u64, Seen)| match seen {
                    Seen::Value(value) => Some((*partition, *offset, *value)),
                    Seen::Damaged(_) => None,
                };
                records.iter().filter_map(at).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// An offset of each partition that only rises, as it was known at any position of the history.
#[derive(Default)]
pub(super) struct Rising(BTreeMap<Partition, Vec<(usize, u64)>>);

impl Rising {
    /// Adds an offset that is known from this position on.
    pub(super) fn learn(&mut self, partition: Partition, at: usize, offset: u64) {
        let known = self.0.entry(partition).or_default();
        if known.last().is_none_or(|(_, highest)| offset > *highest) {
            known.push((at, offset));
        }
    }

    /// Returns the offset that was known before a position, and the position from which on it was known.
    pub(super) fn before(&self, partition: Partition, at: usize) -> Option<(u64, usize)> {
        let known = self.0.get(&partition)?;
        let count = known.partition_point(|(learned, _)| *learned < at);
        known.get(count.checked_sub(1)?).map(|(learned, offset)| (*offset, *learned))
    }

    /// Returns the highest known offset of each partition.
    pub(super) fn latest(&self) -> impl Iterator<Item = (Partition, u64)> + '_ {
        self.0.iter().filter_map(|(partition, known)| Some((*partition, known.last()?.1)))
    }
}
