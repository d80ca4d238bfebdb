//! Keeps apart those calls at the leader of a stream that take several steps, and would otherwise see each other half done.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use highwater_api_core::locked;
use highwater_groups::queue::GroupId;
use highwater_types::TopicId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// More than there can be calls.
const PLACES: u32 = 1 << 24;

/// What calls take turns for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Trims(TopicId),
    Group(TopicId, GroupId),
}

/// The subjects that have calls, each with their number.
#[derive(Debug, Default)]
pub(super) struct Turns(Mutex<BTreeMap<Subject, (Arc<Semaphore>, usize)>>);

pub(super) struct Turn<'a> {
    turns: &'a Turns,
    subject: Subject,
    places: Option<OwnedSemaphorePermit>,
}

impl Turns {
    /// Waits until a call may run, alone or beside others that do not have to. Calls get their turns in order.
    pub(super) async fn take(&self, subject: Subject, is_alone: bool) -> Turn<'_> {
        let places = {
            let mut all = locked(&self.0);
            let (places, calls) =
                all.entry(subject.clone()).or_insert_with(|| (Arc::new(Semaphore::new(PLACES as usize)), 0));
            *calls += 1;
            Arc::clone(places)
        };
        let mut turn = Turn { turns: self, subject, places: None };
        turn.places = places.acquire_many_owned(if is_alone { PLACES } else { 1 }).await.ok();
        turn
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut all = locked(&self.turns.0);
        match all.get_mut(&self.subject) {
            Some((_, calls)) if *calls > 1 => *calls -= 1,
            _ => drop(all.remove(&self.subject)),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_call_runs_alone_if_it_has_to_and_leaves_nothing_behind() {
        let turns = Turns::default();
        let take =
            |topic, is_alone| turns.take(Subject::Trims(TopicId::from_bytes([topic; 16])), is_alone).now_or_never();
        let running = [take(1, false).unwrap(), take(1, false).unwrap(), take(2, true).unwrap()];
        assert!(take(1, true).is_none() && take(2, false).is_none());
        drop(running);
        assert!(locked(&turns.0).is_empty());
    }
}
