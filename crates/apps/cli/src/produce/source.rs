//! The sources of records' values: the command line, files, or standard input, split at a separator.
//!
//! Invariant: values keep their order, and each has a name for error messages.

use std::collections::VecDeque;
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;

use bytes::{Bytes, BytesMut};
use highwater_types::limits;
use tokio::io::AsyncReadExt as _;
use tokio::sync::mpsc::Receiver;
use tokio::task::JoinHandle;

use super::ProduceArgs;
use super::deliveries::{ProduceStop, Size};
use super::text::Text;
use crate::console::remark;
use crate::input;
use crate::lines::Lines;

/// The longest line of JSON: the largest record, with each byte written as `\u0000`.
const JSON_BYTES_MAX: usize = 6 * limits::RECORD_BYTES_MAX;

/// The content of a file, or its size if no record can hold it.
type Read = Result<Result<Bytes, Size>, ProduceStop>;

/// A source of values.
pub(super) struct Source {
    kind: Kind,
    text: Text,
    /// True if the lines are decoded but not cleaned, because a line end in a quoted cell belongs to a record.
    is_csv: bool,
    /// The limit of the topic, for error messages.
    size_max: usize,
}

enum Kind {
    Values { left: VecDeque<String>, count: u64 },
    Files { left: VecDeque<PathBuf>, reading: Option<JoinHandle<Read>>, read: Option<Bytes>, last: PathBuf },
    Input { chunks: Receiver<io::Result<Vec<u8>>>, lines: Box<Lines>, has_ended: bool, what: &'static str },
}

impl Source {
    /// Creates a source from the values if there are any, else from the files, else from standard input.
    pub(super) fn new(args: &ProduceArgs, size_max: usize) -> Self {
        let separator = args.delimiter.as_deref().unwrap_or(b"\n");
        let kind = if args.tombstone {
            Kind::Values { left: [String::new()].into(), count: 0 }
        } else if !args.values.is_empty() {
            Kind::Values { left: args.values.clone().into(), count: 0 }
        } else if !args.files.is_empty() {
            Kind::Files { left: args.files.clone().into(), reading: None, read: None, last: PathBuf::new() }
        } else {
            let what = if args.delimiter.is_some() { "record" } else { "line" };
            if io::stdin().is_terminal() {
                remark(format_args!("type one record per {what}; Ctrl-D ends the input"));
            }
            let lines = Lines::new(
                separator,
                if args.from_json || args.from_csv { JSON_BYTES_MAX } else { limits::BATCH_BYTES_MAX },
            );
            Kind::Input { chunks: input::stdin_chunks(), lines: Box::new(lines), has_ended: false, what }
        };
        let has_lines = !matches!(kind, Kind::Files { .. }) && separator == b"\n";
        let text = Text::new(args.clean_text || args.from_json || args.from_csv, has_lines);
        Self { kind, text, is_csv: args.from_csv, size_max }
    }

    /// Waits until values may be available; returns `false` at the end of the source. Cancel-safe: dropping the future
    /// loses no input.
    pub(super) async fn wait(&mut self) -> Result<bool, ProduceStop> {
        match &mut self.kind {
            Kind::Values { left, .. } => Ok(!left.is_empty()),
            Kind::Files { left, reading, read, last } => {
                if reading.is_none() {
                    let Some(path) = left.pop_front() else { return Ok(false) };
                    last.clone_from(&path);
                    *reading = Some(tokio::spawn(read_whole(path)));
                }
                let Some(whole) = reading else { return Ok(false) };
                let ended = whole.await.unwrap_or_else(|error| Err(ProduceStop::Stdin(io::Error::other(error))));
                *reading = None;
                let (which, size_max) = (last.display().to_string(), self.size_max);
                let whole = ended?.map_err(|size| ProduceStop::TooLarge { which, size, size_max })?;
                let decoded = self.text.decode(whole, true);
                *read = Some(decoded.map_err(|source| ProduceStop::File { path: last.clone(), source })?);
                Ok(true)
            }
            Kind::Input { has_ended: true, .. } => Ok(false),
            Kind::Input { chunks, lines, has_ended, .. } => {
                let chunk = chunks.recv().await.transpose().map_err(ProduceStop::Stdin)?;
                *has_ended = chunk.is_none();
                lines
                    .push(&self.text.decode(chunk.unwrap_or_default().into(), *has_ended).map_err(ProduceStop::Stdin)?);
                Ok(true)
            }
        }
    }

    /// Returns the next available value; `None` if the caller must wait for more.
    pub(super) fn next_value(&mut self) -> Result<Option<Bytes>, ProduceStop> {
        let Some(value) = self.next_as_read()? else { return Ok(None) };
        if self.is_csv {
            return Ok(Some(value));
        }
        for warning in self.text.warnings(&value) {
            remark(format_args!("warning: {} {warning}", self.which()));
        }
        let not_text =
            || self.invalid("it is not UTF-8; 'iconv -f WINDOWS-1252' converts text from Windows".to_owned());
        self.text.clean(value).map(Some).ok_or_else(not_text)
    }

    fn next_as_read(&mut self) -> Result<Option<Bytes>, ProduceStop> {
        match &mut self.kind {
            Kind::Values { left, count } => {
                *count += 1;
                Ok(left.pop_front().map(Bytes::from))
            }
            Kind::Files { read, .. } => Ok(read.take()),
            Kind::Input { lines, has_ended, what, .. } => match lines.next_line() {
                Ok(None) if *has_ended => Ok(lines.finish()),
                Ok(line) => Ok(line),
                Err(long) => Err(ProduceStop::TooLarge {
                    which: format!("{what} {}", long.line),
                    size: Size::MoreThan(long.bytes_max),
                    size_max: self.size_max,
                }),
            },
        }
    }

    /// Returns the name of the last value, for error messages.
    pub(super) fn which(&self) -> String {
        match &self.kind {
            Kind::Values { count, .. } => format!("value {count}"),
            Kind::Files { last, .. } if last.as_os_str() == "-" => "standard input".to_owned(),
            Kind::Files { last, .. } => last.display().to_string(),
            Kind::Input { lines, .. } if lines.count == 0 => "standard input".to_owned(),
            Kind::Input { lines, what, .. } => format!("{what} {}", lines.count),
        }
    }

    /// Returns the error for a last value that cannot be used.
    pub(super) fn invalid(&self, reason: String) -> ProduceStop {
        ProduceStop::Invalid { which: self.which(), reason }
    }
}

/// Reads a file as one value. Stops reading at the maximum size of a record, because a pipe may never end.
async fn read_whole(path: PathBuf) -> Read {
    let too_large = Ok(Err(Size::MoreThan(limits::BATCH_BYTES_MAX)));
    let mut whole = BytesMut::new();
    if path.as_os_str() == "-" {
        let mut chunks = input::stdin_chunks();
        while let Some(chunk) = chunks.recv().await {
            whole.extend_from_slice(&chunk.map_err(ProduceStop::Stdin)?);
            if whole.len() > limits::BATCH_BYTES_MAX {
                return too_large;
            }
        }
        return Ok(Ok(whole.freeze()));
    }
    let failed = |source| ProduceStop::File { path: path.clone(), source };
    let file = tokio::fs::File::open(&path).await.map_err(failed)?;
    let size = file.metadata().await.map_err(failed)?.len();
    if size > limits::BATCH_BYTES_MAX as u64 {
        return Ok(Err(Size::Input(size)));
    }
    let mut bounded = file.take(limits::BATCH_BYTES_MAX as u64 + 1);
    while bounded.read_buf(&mut whole).await.map_err(failed)? > 0 {}
    if whole.len() > limits::BATCH_BYTES_MAX { too_large } else { Ok(Ok(whole.freeze())) }
}
