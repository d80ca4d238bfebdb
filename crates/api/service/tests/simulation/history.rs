//! Records what the clients of a run and its world see, and checks it at once. The events and the invariants are those
//! of all tests, in `highwater_tests::history`.

use std::cell::RefCell;
use std::rc::Rc;

pub use highwater_tests::history::{Answer, Call, Counts, Fate, Finding, Kind, OpId, Partition, Seen, Value};
use highwater_tests::history::{Checker, Event};
use highwater_types::{TopicId, TopicName, TopicPartition};

use crate::trace::{note, now};

/// The result of a request to a coordinator or a queue.
#[derive(Clone, Debug)]
pub enum Reply<A> {
    Answer(A),
    /// The request had no effect.
    NotDone,
    /// The request may have had an effect.
    Unknown,
}

/// The history of a run. Cheap to clone; clones share state.
#[derive(Clone, Default)]
pub struct History(Rc<RefCell<Inner>>);

#[derive(Default)]
struct Inner {
    checker: Checker,
    events: usize,
    requests: u64,
    findings: Vec<Finding>,
}

impl History {
    pub fn note(&self, kind: Kind) {
        let mut inner = self.0.borrow_mut();
        let event = Event { at_us: now() * 1_000, kind };
        if !is_frequent(&event.kind) {
            note!("#{} {event}", inner.events);
        }
        inner.events += 1;
        for finding in inner.checker.see(&event) {
            note!("VIOLATION of {}: {} {:?}", finding.invariant, finding.text, finding.places);
            inner.findings.push(finding);
        }
    }

    /// Records that a client is about to send a request.
    pub fn invoke(&self, call: Call) -> OpId {
        let op = {
            let mut inner = self.0.borrow_mut();
            inner.requests += 1;
            OpId(inner.requests)
        };
        self.note(Kind::Invoked { op, call });
        op
    }

    pub fn done(&self, op: OpId, answer: Answer) {
        self.note(Kind::Done { op, answer });
    }

    /// Records that a topic was created.
    pub fn created(&self, name: &TopicName, id: TopicId) {
        let op = self.invoke(Call::CreateTopic { name: topic(name, id) });
        self.done(op, Answer::Plain);
    }

    /// Records the result of a request. `accepted` translates an answer; `None` is a refusal.
    pub fn replied<A>(&self, op: OpId, reply: &Reply<A>, accepted: impl FnOnce(&A) -> Option<Answer>) {
        let answer = match reply {
            Reply::Answer(answer) => accepted(answer),
            Reply::NotDone => None,
            Reply::Unknown => return self.note(Kind::Unknown { op, error: String::new() }),
        };
        self.note(match answer {
            Some(answer) => Kind::Done { op, answer },
            None => Kind::Failed { op, error: String::new() },
        });
    }

    /// Records the acknowledgement of values that are stored one after the other.
    pub fn stored(&self, op: OpId, base: u64, count: usize) {
        self.done(op, Answer::Produced { fates: (base..).take(count).map(Fate::At).collect() });
    }

    /// Records a violation that no invariant covers: a panic, a node that cannot continue, no progress.
    pub fn object(&self, invariant: &'static str, text: String) {
        note!("VIOLATION of {invariant}: {text}");
        self.0.borrow_mut().findings.push(Finding { invariant, text, places: Vec::new() });
    }

    pub fn findings(&self) -> Vec<Finding> {
        self.0.borrow().findings.clone()
    }

    pub fn is_violated(&self) -> bool {
        !self.0.borrow().findings.is_empty()
    }

    pub fn counts(&self) -> Counts {
        self.0.borrow().checker.counts().clone()
    }
}

/// Returns whether a trace would consist mostly of such events.
fn is_frequent(kind: &Kind) -> bool {
    match kind {
        Kind::Polled { records, .. } => records.is_empty(),
        Kind::Done { answer: Answer::Leased { leases }, .. } => leases.is_empty(),
        Kind::Invoked { call: Call::EndOffset { .. } | Call::FetchOffsets { .. } | Call::Acquire { .. }, .. }
        | Kind::Done { answer: Answer::Bounds { .. }, .. }
        | Kind::Watermarks { .. } => true,
        _ => false,
    }
}

/// Returns the name of a topic in the history. It includes the id, because a topic that is created again is another
/// one.
pub fn topic(name: &TopicName, id: TopicId) -> String {
    format!("{name} {id}")
}

/// Returns the name of a partition in the history.
pub fn named(id: TopicPartition) -> Partition {
    let bytes = u128::from_be_bytes(id.topic.to_bytes());
    let topic = (0..4).fold(0, |topic, word| topic ^ (bytes >> (32 * word)) as u32);
    Partition { topic, number: id.partition.get() }
}
