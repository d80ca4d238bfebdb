//! The publications of a channel that wait for their queues. Outcomes are reported in the order of publishing.

use std::collections::VecDeque;
use std::sync::Arc;

use highwater_api_relay::protocol::Stored;
use highwater_routing::message::Message;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_runtime::admission::{ByteBudget, BytePermit};

use super::Event;

/// The outcome of a publication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Confirmed {
    /// Every queue that it was routed to has it.
    Stored,
    /// It has reached no queue.
    Unrouted,
    /// A queue has refused it for this reason. Others may have it.
    Refused(Arc<str>),
}

#[derive(Debug)]
struct Waiting {
    copies: usize,
    outcome: Confirmed,
    /// True if only the commit that has sent it needs its outcome.
    is_of_commit: bool,
    /// A mandatory message, until one of its queues turns out to exist.
    returnable: Option<Arc<Message>>,
    permits: Vec<BytePermit>,
}

#[derive(Debug, Default)]
pub(super) struct Confirms {
    /// The sequence of the first waiting publication.
    first: u64,
    waiting: VecDeque<Waiting>,
    /// The publications below this sequence have exchanged their permits.
    parked_below: u64,
    /// The first sequence that the client wants confirmed.
    selected_from: Option<u64>,
    /// Why a message was lost that gets no confirm, so that only an error can tell the client.
    failure: Option<String>,
    /// True while a commit sends its publications.
    pub(super) is_committing: bool,
    /// The sequence of one of these that was not stored, and why.
    pub(super) refusal_of_commit: Option<(u64, Stored)>,
}

impl Confirms {
    pub(super) const fn is_selected(&self) -> bool {
        self.selected_from.is_some()
    }

    pub(super) fn unconfirmed(&self) -> usize {
        if self.is_selected() { self.waiting.len() } else { 0 }
    }

    pub(super) fn select(&mut self) {
        self.selected_from.get_or_insert(self.first + self.waiting.len() as u64);
    }

    /// Adds a publication that goes to so many queues, and returns its sequence.
    pub(super) fn add(&mut self, copies: usize, permits: Vec<BytePermit>) -> u64 {
        let is_of_commit = self.is_committing;
        self.waiting.push_back(Waiting {
            copies,
            outcome: Confirmed::Unrouted,
            is_of_commit,
            returnable: None,
            permits,
        });
        self.first + self.waiting.len() as u64 - 1
    }

    /// Returns the number under which the newest publication is confirmed.
    pub(super) fn newest(&self) -> u64 {
        self.first + self.waiting.len() as u64 - self.selected_from.unwrap_or(0)
    }

    /// Has the newest publication returned if all its queues are deleted before it reaches them.
    pub(super) fn return_if_gone(&mut self, message: &Arc<Message>) {
        if let Some(newest) = self.waiting.back_mut() {
            newest.returnable = Some(Arc::clone(message));
        }
    }

    /// Exchanges the permits of the waiting publications for those of another budget, as far as that has room. They may wait
    /// for long, and the producers of all protocols need the permits that they came with.
    pub(super) fn park(&mut self, budget: &ByteBudget) {
        self.parked_below = self.parked_below.max(self.first);
        let parked = usize::try_from(self.parked_below - self.first).unwrap_or(usize::MAX);
        for Waiting { permits, .. } in self.waiting.iter_mut().skip(parked) {
            let bytes = permits.iter().map(BytePermit::bytes).max().unwrap_or(0);
            let Some(permit) = budget.try_acquire(bytes) else { return };
            *permits = vec![permit];
            self.parked_below += 1;
        }
    }

    /// Takes the outcome of one copy of each of these publications.
    pub(super) fn note(&mut self, sequences: &[u64], outcome: &Stored) {
        let refusal: Option<Arc<str>> = match outcome {
            Stored::Yes {} | Stored::Gone {} => None,
            refused => refused.refusal().map(Into::into),
        };
        for sequence in sequences {
            let place = sequence.checked_sub(self.first).and_then(|place| usize::try_from(place).ok());
            let Some(waiting) = place.and_then(|place| self.waiting.get_mut(place)) else { continue };
            waiting.copies = waiting.copies.saturating_sub(1);
            if matches!(outcome, Stored::Gone {}) {
                continue;
            }
            waiting.returnable = None;
            if !matches!(waiting.outcome, Confirmed::Refused(_)) {
                waiting.outcome = refusal.clone().map_or(Confirmed::Stored, Confirmed::Refused);
            }
            if waiting.is_of_commit && refusal.is_some() {
                self.note_refusal_of_commit(*sequence, outcome);
            } else if let Stored::Failed { reason, .. } = outcome
                && self.selected_from.is_none_or(|from| *sequence < from)
            {
                self.failure.get_or_insert_with(|| reason.clone());
            }
        }
    }

    /// After one refusal, the later batches of a transaction are out of sequence. So the most lasting one counts.
    fn note_refusal_of_commit(&mut self, sequence: u64, outcome: &Stored) {
        let weight = |outcome: &Stored| match outcome {
            Stored::Interrupted { lacks_room, .. } => u8::from(*lacks_room),
            _ => 2,
        };
        if self.refusal_of_commit.as_ref().is_none_or(|(_, known)| weight(known) < weight(outcome)) {
            self.refusal_of_commit = Some((sequence, outcome.clone()));
        }
    }

    /// Adds the events for what is decided. Neighbours with the same outcome share one.
    pub(super) fn report(&mut self, events: &mut VecDeque<Event>) {
        while let Some(Waiting { outcome, is_of_commit, returnable, .. }) =
            self.waiting.pop_front_if(|waiting| waiting.copies == 0)
        {
            if let Some(mut message) = returnable {
                message.hide_keys();
                events.push_back(Event::Return(message));
            }
            self.first += 1;
            let Some(from) = self.selected_from.filter(|from| *from < self.first && !is_of_commit) else { continue };
            let is_alike = |last: &mut Event| matches!(last, Event::Confirm { outcome: its, .. } if *its == outcome);
            let is_multiple = events.pop_back_if(is_alike).is_some();
            events.push_back(Event::Confirm { sequence: self.first - from, is_multiple, outcome });
        }
        events
            .extend(self.failure.take().map(|reason| Event::Failed(Refusal::new(RefusalKind::ResourceLimit, reason))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reported(confirms: &mut Confirms) -> Vec<String> {
        let mut events = VecDeque::new();
        confirms.report(&mut events);
        let text = |event| match event {
            Event::Confirm { sequence, is_multiple, outcome } => {
                let is_stored = !matches!(outcome, Confirmed::Refused(_));
                format!("{}{sequence} {is_stored}", if is_multiple { ".." } else { "" })
            }
            Event::Failed(refusal) => refusal.text,
            other => panic!("{other:?}"),
        };
        events.into_iter().map(text).collect()
    }

    #[test]
    fn a_confirm_waits_for_every_copy_and_never_covers_a_refusal() {
        let mut confirms = Confirms::default();
        confirms.add(0, Vec::new());
        confirms.select();
        let [a, b, c, d] = [2, 1, 2, 1].map(|copies| confirms.add(copies, Vec::new()));
        confirms.note(&[c], &Stored::Full {});
        confirms.note(&[a, b, c, d], &Stored::Yes {});
        assert!(reported(&mut confirms).is_empty());
        confirms.note(&[a], &Stored::Gone {});
        assert_eq!(reported(&mut confirms), ["..2 true", "3 false", "4 true"]);
    }

    #[test]
    fn without_confirms_only_a_declared_length_limit_drops_a_message_without_an_error() {
        let mut confirms = Confirms::default();
        let [a, b] = [1, 1].map(|copies| confirms.add(copies, Vec::new()));
        confirms.note(&[a], &Stored::Full {});
        assert!(reported(&mut confirms).is_empty());
        confirms.note(&[b], &Stored::failed("the disk is full"));
        assert_eq!(reported(&mut confirms), ["the disk is full"]);
    }
}
