//! Puts the events of concurrent tasks into one order, in memory and optionally in a file.
//!
//! Invariant: an event is in the history before `note` returns, so any request that is sent afterwards comes later.

use std::fs::File;
use std::io::{BufRead as _, BufReader, BufWriter, Write as _};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use super::event::{Answer, Call, Event, Kind, OpId};

/// Records events from any task or thread. Cheap to clone; clones share the history.
#[derive(Clone, Debug)]
pub struct Recorder {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    started: Instant,
    next_op: AtomicU64,
    acknowledged: AtomicU64,
    /// The number of records that were sent and have no result yet.
    in_flight: AtomicU64,
    events: Mutex<Events>,
}

#[derive(Debug)]
struct Events {
    all: Vec<Event>,
    file: Option<BufWriter<File>>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self::with(None)
    }
}

impl Recorder {
    fn with(file: Option<BufWriter<File>>) -> Self {
        let events = Mutex::new(Events { all: Vec::new(), file });
        let (next_op, acknowledged, in_flight) = (AtomicU64::new(0), AtomicU64::new(0), AtomicU64::new(0));
        Self { shared: Arc::new(Shared { started: Instant::now(), next_op, acknowledged, in_flight, events }) }
    }

    /// Creates a recorder that also writes the events to a file.
    ///
    /// # Panics
    /// If the file cannot be created.
    #[must_use]
    pub fn to_file(path: &Path) -> Self {
        Self::with(Some(BufWriter::new(File::create(path).expect("the history file can be created"))))
    }

    /// Adds an event.
    ///
    /// # Panics
    /// If the file cannot be written.
    pub fn note(&self, kind: Kind) {
        // Taken first, so that whoever has seen a count notes the next event behind the counted ones.
        let mut events = self.shared.events.lock().unwrap_or_else(PoisonError::into_inner);
        if let Kind::Done { answer: Answer::Produced { fates }, .. } = &kind {
            let stored = fates.iter().filter(|fate| fate.is_acknowledged()).count();
            self.shared.acknowledged.fetch_add(stored as u64, Ordering::Relaxed);
            self.shared.in_flight.fetch_sub(fates.len() as u64, Ordering::Relaxed);
        }
        if let Kind::Invoked { call: Call::Produce { values, .. }, .. } = &kind {
            self.shared.in_flight.fetch_add(values.len() as u64, Ordering::Relaxed);
        }
        let event = Event { at_us: self.now_us(), kind };
        if let Some(file) = &mut events.file {
            serde_json::to_writer(&mut *file, &event).expect("an event can be written");
            file.write_all(b"\n").expect("the history can be written");
        }
        events.all.push(event);
    }

    /// Records that a client is about to send a request.
    #[must_use]
    pub fn invoke(&self, call: Call) -> OpId {
        let op = OpId(self.shared.next_op.fetch_add(1, Ordering::Relaxed));
        self.note(Kind::Invoked { op, call });
        op
    }

    /// Records the answer to a request.
    pub fn done(&self, op: OpId, answer: Answer) {
        self.note(Kind::Done { op, answer });
    }

    /// Records that a request certainly had no effect.
    pub fn failed(&self, op: OpId, error: &impl ToString) {
        self.note(Kind::Failed { op, error: error.to_string() });
    }

    /// Records that a request may have taken effect.
    pub fn unknown(&self, op: OpId, error: &impl ToString) {
        self.note(Kind::Unknown { op, error: error.to_string() });
    }

    /// Adds a remark for people.
    pub fn remark(&self, text: String) {
        self.note(Kind::Note { text });
    }

    /// Returns the number of acknowledged records so far.
    #[must_use]
    pub fn acknowledged(&self) -> u64 {
        self.shared.acknowledged.load(Ordering::Relaxed)
    }

    /// Returns the number of records that were sent and have no result yet.
    #[must_use]
    pub fn in_flight(&self) -> u64 {
        self.shared.in_flight.load(Ordering::Relaxed)
    }

    /// Returns the time since the start of the recorder, in microseconds, as in the events.
    #[must_use]
    pub fn now_us(&self) -> u64 {
        u64::try_from(self.shared.started.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Returns a copy of all events so far, and flushes the file.
    ///
    /// # Panics
    /// If the file cannot be written.
    #[must_use]
    pub fn events(&self) -> Vec<Event> {
        self.with_events(<[Event]>::to_vec)
    }

    /// Shows all events so far without a copy, and flushes the file. No event can be added meanwhile.
    ///
    /// # Panics
    /// If the file cannot be written.
    pub fn with_events<T>(&self, look: impl FnOnce(&[Event]) -> T) -> T {
        let mut events = self.shared.events.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(file) = &mut events.file {
            file.flush().expect("the history can be written");
        }
        look(&events.all)
    }
}

/// Reads a history from its file.
///
/// # Panics
/// If it cannot be read.
#[must_use]
pub fn read(path: &Path) -> Vec<Event> {
    let file = BufReader::new(File::open(path).expect("the history file can be opened"));
    let lines = file.lines().map(|line| line.expect("the history is text"));
    lines.map(|line| serde_json::from_str(&line).unwrap_or_else(|why| panic!("{why}: {line}"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::event::{Fate, Partition, Seen};
    use crate::history::queue::{Outcome, Queue, Token};
    use crate::history::value::Value;

    #[test]
    fn a_history_is_read_back_as_it_was_noted() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("history.jsonl");
        let recorder = Recorder::to_file(&path);
        let partition = Partition { topic: 1, number: 2 };
        let op = recorder.invoke(Call::Produce { partition, values: vec![Value::new(3, 4); 3] });
        assert_eq!(recorder.in_flight(), 3);
        recorder.done(op, Answer::Produced { fates: vec![Fate::Somewhere, Fate::At(1), Fate::Unknown] });
        assert_eq!((recorder.acknowledged(), recorder.in_flight()), (2, 0));
        let records = vec![(5, Seen::Value(Value::new(3, 4))), (6, Seen::Damaged("x".to_owned()))];
        recorder.note(Kind::Polled { reader: 1, partition, records, high_watermark: Some(7) });
        let (token, queue) = (Token { offset: 1, leader: u64::MAX, serial: 2 }, Queue { group: 0, partition });
        let outcomes = vec![(token, Outcome::Ack), (token, Outcome::Extend(5))];
        let op = recorder.invoke(Call::Settle { queue, worker: 1, outcomes });
        recorder.unknown(op, &"the connection broke");
        recorder.note(Kind::Healed);
        let events = recorder.events();
        assert_eq!(read(&path), events);
    }
}
