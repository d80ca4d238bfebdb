//! Spans of OpenTelemetry for the records that clients send and get.
//!
//! ```text
//!   service ──note──► task: contexts in the records' headers ─► span ──► collector (OTLP)
//! ```
//! A produce request has a span, and so has a delivery that contains a traced record. Both belong to the trace that the
//! records' headers name, or are linked to it.
//!
//! Owns: the notes on their way to spans, and all spans of the process; the names are in `names`.
//!
//! Never: delays a request. A request leaves a note, and a task of its own reads headers, which may have to be
//! decompressed. If notes come faster than that, some requests get no span.
//!
//! Off unless the variables of OpenTelemetry switch it on (`switch`). Then no header is read and nothing is allocated.

mod contexts;
mod delivered;
mod exporter;
mod names;
mod note;
mod publishing;
mod spans;
mod switch;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use highwater_runtime::admission::ByteBudget;
use highwater_runtime::blocking;
use highwater_runtime::clock::Clock;
use highwater_types::PartitionId;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

pub(crate) use self::contexts::RemoteSpan;
pub use self::contexts::TRACEPARENT;
pub use self::delivered::Delivered;
use self::delivered::Parts;
use self::note::{Note, Operation, Subject};
pub use self::publishing::{Publishing, Traced};
use self::spans::Spans;

/// The maximum number of notes that wait.
const NOTES_MAX: usize = 4_096;
/// The maximum size of the batches that waiting notes keep in memory.
const NOTES_BYTES_MAX: usize = 32 << 20;
/// The number of notes that one step of the task takes.
const STEP_NOTES: usize = 256;
/// The minimum time between two lines about requests without a span.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// The time that a stopping node waits until its last spans are sent.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// All nodes of a process share one way to the collector, because its settings are variables of the process.
static PROCESS: OnceLock<Option<Arc<Notes>>> = OnceLock::new();

/// The traces of this process. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Traces {
    notes: Option<Arc<Notes>>,
    clock: Clock,
}

/// The way of notes to the task.
#[derive(Debug)]
struct Notes {
    queue: mpsc::Sender<Entry>,
    memory: ByteBudget,
    /// The number of requests that got no span.
    lost: AtomicU64,
}

#[derive(Debug)]
enum Entry {
    Note(Box<Note>),
    /// Send everything that came before, then answer.
    Flush(oneshot::Sender<()>),
}

impl Traces {
    /// Returns the traces of this process, and starts them first if the environment switches them on.
    pub(crate) fn of_process(clock: Clock) -> Self {
        let start = || switch::is_on(|name| std::env::var(name).ok()).then(|| start(clock.clone())).flatten();
        Self { notes: PROCESS.get_or_init(start).clone(), clock }
    }

    /// Returns the span that a request names, unless traces are off.
    pub(crate) fn span_of(&self, traceparent: Option<&[u8]>) -> Option<RemoteSpan> {
        self.notes.as_ref()?;
        RemoteSpan::parse(std::str::from_utf8(traceparent?).ok()?)
    }

    /// Returns the tracer of a request in a protocol, which may name a span. Unless it `has_spans`, it does nothing.
    pub(crate) fn tracer(&self, has_spans: bool, protocol: &'static str, call: Option<RemoteSpan>) -> Tracer<'_> {
        Tracer { notes: self.notes.as_ref().filter(|_| has_spans), clock: &self.clock, protocol, call }
    }
}

/// Makes the spans of one request.
#[derive(Clone, Copy, Debug)]
pub struct Tracer<'a> {
    notes: Option<&'a Arc<Notes>>,
    clock: &'a Clock,
    protocol: &'static str,
    call: Option<RemoteSpan>,
}

impl Tracer<'_> {
    /// Notes that a client sends a batch, if it is known already which one. The result ends the span.
    pub fn publish(&self, topic: &str, partition: PartitionId, batch: Option<&bytes::Bytes>) -> Publishing {
        let Some(notes) = self.notes else { return Publishing::default() };
        let subject = Subject { topic: topic.to_owned(), partition, group: None, protocol: self.protocol };
        let Some(note) = notes.note(Operation::Publish, subject, self.call, batch.cloned().into_iter().collect())
        else {
            return Publishing::default();
        };
        Publishing::begin(note, Arc::clone(notes), self.clock.clone())
    }

    /// Notes that records go to a client.
    pub fn deliver(&self, (topic, partition): (&str, u32), group: Option<&str>, records: Delivered<'_>) {
        let Some(notes) = self.notes else { return };
        let Parts { batches, spans, records, first_offset } = records.parts();
        if batches.is_empty() && spans.is_empty() {
            return;
        }
        let partition = PartitionId::new(partition);
        let subject =
            Subject { topic: topic.to_owned(), partition, group: group.map(str::to_owned), protocol: self.protocol };
        if let Some(mut note) = notes.note(Operation::Deliver, subject, self.call, batches) {
            (note.spans, note.records, note.first_offset) = (spans, records, first_offset);
            note.ended_at = self.clock.now();
            notes.send(Entry::Note(note));
        }
    }

    pub const fn is_on(&self) -> bool {
        self.notes.is_some()
    }
}

impl Notes {
    /// Creates a note if there is room for it and its batches.
    fn note(
        &self,
        operation: Operation,
        subject: Subject,
        call: Option<RemoteSpan>,
        batches: Vec<bytes::Bytes>,
    ) -> Option<Box<Note>> {
        let bytes = batches.iter().map(bytes::Bytes::len).sum();
        let Some(memory) = self.memory.try_acquire(bytes) else {
            self.lost.fetch_add(1, Ordering::Relaxed);
            return None;
        };
        Some(Box::new(Note::new(operation, subject, call, batches, memory)))
    }

    fn send(&self, entry: Entry) {
        if self.queue.try_send(entry).is_err() {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Starts the task; `None` if the settings are wrong, which is logged.
fn start(clock: Clock) -> Option<Arc<Notes>> {
    for warning in switch::unsupported(|name| std::env::var(name).ok()) {
        tracing::warn!("{warning}");
    }
    let spans = match Spans::start() {
        Ok(spans) => Arc::new(spans),
        Err(error) => {
            tracing::error!(%error, "tracing is disabled: an OpenTelemetry setting (OTEL_…) is invalid");
            return None;
        }
    };
    let (queue, entries) = mpsc::channel(NOTES_MAX);
    let notes = Arc::new(Notes { queue, memory: ByteBudget::new(NOTES_BYTES_MAX), lost: AtomicU64::new(0) });
    tokio::spawn(run(entries, spans, Arc::clone(&notes), clock));
    tracing::info!("tracing is enabled; spans are sent to the collector at OTEL_EXPORTER_OTLP_ENDPOINT");
    Some(notes)
}

/// Makes spans of the notes, as long as the process runs.
async fn run(mut entries: mpsc::Receiver<Entry>, spans: Arc<Spans>, notes: Arc<Notes>, clock: Clock) {
    let mut reported: Option<Instant> = None;
    loop {
        let mut step = Vec::new();
        if entries.recv_many(&mut step, STEP_NOTES).await == 0 {
            return;
        }
        let spans = Arc::clone(&spans);
        // Reads and decompresses batches, and waits for the collector when it flushes.
        let done = blocking(move || {
            for entry in step {
                match entry {
                    Entry::Note(note) => spans.make(*note),
                    Entry::Flush(done) => {
                        spans.flush();
                        // The caller may have stopped waiting.
                        let _late = done.send(());
                    }
                }
            }
        });
        if done.await.is_err() {
            // The process ends.
            return;
        }
        let now = clock.instant();
        if notes.lost.load(Ordering::Relaxed) > 0 && reported.is_none_or(|at| now - at >= REPORT_INTERVAL) {
            reported = Some(now);
            let requests = notes.lost.swap(0, Ordering::Relaxed);
            tracing::info!(
                requests,
                "some requests were not traced, because they arrived faster than spans can be created"
            );
        }
    }
}

/// Sends the spans that are not sent yet, for a node that stops. Gives up after a few seconds.
pub async fn flush() {
    let Some(Some(notes)) = PROCESS.get() else { return };
    let (done, flushed) = oneshot::channel();
    notes.send(Entry::Flush(done));
    // Without an answer, the last spans are lost.
    let _sent = timeout(FLUSH_TIMEOUT, flushed).await;
}
