//! The output of `dump`: one line per frame or segment, as a table or as JSON.
//!
//! Invariant: memory does not grow with the log.

use std::io::{self, BufWriter, StdoutLock, Write as _};

use highwater_notation::shown::printable_lines;
use highwater_storage::EntryKind;
use highwater_storage::inspect::{FrameDump, SegmentFile};
use highwater_storage::log::{SegmentHeader, SegmentHeaderError};
use serde_json::{Value, json};

use super::check::{Counts, Problem};
use crate::error::CliError;
use crate::output::OutputForm;

/// Prints lines until the reader of standard output closes it.
pub(super) struct Printer {
    out: BufWriter<StdoutLock<'static>>,
    form: OutputForm,
    /// Whether to print only the counts and the problems of each segment.
    is_summary: bool,
    /// Whether standard output still has a reader.
    pub(super) is_open: bool,
}

impl Printer {
    pub(super) fn new(form: OutputForm, is_summary: bool) -> Self {
        Self { out: BufWriter::new(io::stdout().lock()), form, is_summary, is_open: true }
    }

    fn line(&mut self, text: &str) -> Result<(), CliError> {
        let written = writeln!(self.out, "{}", printable_lines(text));
        self.check(written)
    }

    fn check(&mut self, written: io::Result<()>) -> Result<(), CliError> {
        match written {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                self.is_open = false;
                Ok(())
            }
            other => other.map_err(CliError::stdout),
        }
    }

    /// Reports a segment that the manifest lists but that does not exist: one problem.
    pub(super) fn missing(&mut self, file: &SegmentFile) -> Result<u64, CliError> {
        let problem = Problem { position: 0, what: "the manifest lists it, but the file does not exist".to_owned() };
        self.is_summary = true;
        self.verdict(file, Counts::default(), &[problem])?;
        Ok(1)
    }

    /// Prints the header of a segment.
    pub(super) fn segment(
        &mut self,
        file: &SegmentFile,
        header: &Result<SegmentHeader, SegmentHeaderError>,
    ) -> Result<(), CliError> {
        if self.is_summary || self.form == OutputForm::Json {
            return Ok(());
        }
        self.line(&format!("segment {}", file.path.display()))?;
        self.line(&match header {
            Ok(SegmentHeader { key, base_index, base_offset, created, .. }) => {
                format!("  log {key}, from entry {base_index} and offset {base_offset}, created at {created} ms")
            }
            Err(error) => format!("  {error}"),
        })?;
        self.line(&match &file.facts {
            Some(facts) => format!("  the manifest records it up to byte {}", facts.end.position),
            None => "  the manifest does not list it: it is not yet, or no longer, part of the log".to_owned(),
        })?;
        self.line("  POSITION    TERM.INDEX    KIND        RECORDS  BASE OFFSET   BYTES     COMPRESSION  PRODUCER")
    }

    /// Prints a frame, valid or not.
    pub(super) fn frame(&mut self, frame: &FrameDump, problem: Option<&Problem>) -> Result<(), CliError> {
        if self.is_summary {
            return Ok(());
        }
        let text = match self.form {
            OutputForm::Json => json_frame(frame, problem).to_string(),
            OutputForm::Table => table_frame(frame, problem),
        };
        self.line(&text)
    }

    /// Prints the result of checking a segment.
    pub(super) fn verdict(&mut self, file: &SegmentFile, counts: Counts, problems: &[Problem]) -> Result<(), CliError> {
        if !self.is_summary {
            return Ok(());
        }
        let Counts { frames, records, dropped } = counts;
        let path = file.path.display().to_string();
        if self.form == OutputForm::Json {
            let problems: Vec<Value> =
                problems.iter().map(|problem| json!({"position": problem.position, "what": problem.what})).collect();
            let verdict = json!({
                "segment": path, "frames": frames, "records": records, "dropped": dropped, "problems": problems,
            });
            return self.line(&verdict.to_string());
        }
        let state = if problems.is_empty() { "ok      " } else { "DAMAGED " };
        self.line(&format!("{state} {path}: {frames} frames, {records} records"))?;
        for problem in problems {
            self.line(&format!("         at byte {}: {}", problem.position, problem.what))?;
        }
        Ok(())
    }

    /// Flushes the output buffer.
    pub(super) fn finish(mut self) -> Result<(), CliError> {
        let written = self.out.flush();
        self.check(written)
    }
}

fn table_frame(frame: &FrameDump, problem: Option<&Problem>) -> String {
    let position = frame.position;
    let mut line = match &frame.header {
        Err(error) => format!("  {position:<10}  {error}"),
        Ok(header) => {
            let batch = frame.batch.as_ref();
            let or_dash = |cell: Option<String>| cell.unwrap_or_else(|| "-".to_owned());
            let base = or_dash(batch.map(|batch| batch.base_offset.to_string()));
            let compression = or_dash(batch.map(|batch| batch.compression.to_string()));
            let producer = batch.and_then(|batch| batch.producer);
            let producer =
                or_dash(producer.map(|stamp| format!("{}:{}:{}", stamp.id, stamp.epoch, stamp.first_sequence)));
            let (id, kind) = (header.id.to_string(), kind_name(header.kind));
            let (records, bytes) = (header.record_count, header.payload_bytes);
            format!(
                "  {position:<10}  {id:<12}  {kind:<10}  {records:<7}  {base:<12}  {bytes:<8}  {compression:<11}  {producer}"
            )
        }
    };
    if let Some(joined) = frame.joined() {
        line.push_str(&format!("  through entry {}, next offset {}", joined.last, joined.next_offset));
    }
    if let Some(problem) = problem {
        line.push_str(&format!("  DAMAGED: {}", problem.what));
    }
    line
}

fn json_frame(frame: &FrameDump, problem: Option<&Problem>) -> Value {
    let mut row = match &frame.header {
        Err(error) => json!({"position": frame.position, "error": error.to_string()}),
        Ok(header) => json!({
            "position": frame.position,
            "index": header.id.index.get(),
            "term": header.id.term.get(),
            "kind": kind_name(header.kind),
            "records": header.record_count,
            "payload_bytes": header.payload_bytes,
            "durable_through": header.durable_through,
        }),
    };
    let mut set = |key: &str, value: Value| row.as_object_mut().and_then(|row| row.insert(key.to_owned(), value));
    if let Some(batch) = &frame.batch {
        set("base_offset", batch.base_offset.get().into());
        set("compression", batch.compression.to_string().into());
        set("max_timestamp", batch.max_timestamp.as_ms().into());
        set("producer_id", batch.producer.map_or(Value::Null, |stamp| stamp.id.get().into()));
    }
    if let Some(joined) = frame.joined() {
        set("last_index", joined.last.get().into());
        set("next_offset", joined.next_offset.get().into());
    }
    if let Some(problem) = problem {
        set("problem", problem.what.as_str().into());
    }
    row
}

fn kind_name(kind: EntryKind) -> &'static str {
    match kind {
        EntryKind::Data => "data",
        EntryKind::Blank => "blank",
        EntryKind::Membership => "membership",
        EntryKind::Metadata => "metadata",
        EntryKind::GroupDelta => "queue",
        EntryKind::Groups => "groups",
        EntryKind::Catalog => "catalog",
        EntryKind::RecordsDeleted => "records deleted",
        EntryKind::TransactionBegun => "transaction begun",
        EntryKind::IdempotencyKey => "idempotency key",
        EntryKind::Joined => "joined",
        _ => "unknown",
    }
}
