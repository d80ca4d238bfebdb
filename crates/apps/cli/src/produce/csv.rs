//! Builds records from the lines of a CSV export. A quoted cell may span several lines.

use bytes::Bytes;
use highwater_client::{PartitionId, Timestamp};
use highwater_notation::cell::{HEADINGS, to_bytes, to_text};
use highwater_notation::message::{Headers, cause};
use highwater_types::limits;
use highwater_types::text_file::without_mark;

use super::record_builder::Draft;

/// A row has its bytes in base64, and its headers as JSON with doubled quotes.
const ROW_BYTES_MAX: usize = 6 * limits::RECORD_BYTES_MAX;

#[derive(Debug, Default)]
pub(super) struct Rows {
    has_headings: bool,
    /// The lines of a row whose last cell is still open.
    open: Vec<u8>,
}

impl Rows {
    /// Takes a line, and returns the record that it ends.
    pub(super) fn push(&mut self, line: &[u8]) -> Result<Option<Draft>, String> {
        let was_open = !self.open.is_empty();
        self.open.extend_from_slice(if self.has_headings { line } else { without_mark(line) });
        if was_open == memchr::memchr_iter(b'"', line).count().is_multiple_of(2) {
            self.open.push(b'\n');
            return if self.open.len() > ROW_BYTES_MAX { self.end().map(|()| None) } else { Ok(None) };
        }
        let row = std::mem::take(&mut self.open);
        let Some(cells) = csv::ReaderBuilder::new().has_headers(false).from_reader(&row[..]).into_records().next()
        else {
            return Ok(None);
        };
        let cells = cells.map_err(|_| "it is not UTF-8; save the file as CSV in UTF-8".to_owned())?;
        let cells: Vec<&str> = cells.iter().collect();
        // Several files may follow each other.
        if cells.starts_with(&HEADINGS) || cells.first().is_some_and(|first| first.starts_with('\u{feff}')) {
            self.has_headings = true;
            return Ok(None);
        }
        match cells.first_chunk().filter(|_| self.has_headings) {
            Some(cells) => draft_of(*cells).map(Some),
            None => Err(format!(
                "an export of the console has the columns {}, and their names in its first line",
                HEADINGS.join(",")
            )),
        }
    }

    /// Fails if the input has ended within a row.
    pub(super) fn end(&self) -> Result<(), String> {
        if self.open.is_empty() { Ok(()) } else { Err("a quoted cell does not end".to_owned()) }
    }
}

fn draft_of([partition, _offset, time, key, value, headers]: [&str; 6]) -> Result<Draft, String> {
    let time: jiff::Timestamp =
        time.parse().map_err(|_| format!("{time:?} is not a time such as 2026-01-31T08:00:00Z"))?;
    let headers: Headers =
        serde_json::from_str(&to_text(headers)).map_err(|error| format!("its headers: {}", cause(&error)))?;
    Ok(Draft {
        key: to_bytes(key)?.map(Bytes::from),
        value: to_bytes(value)?.map(Bytes::from),
        headers: headers.0.into_iter().map(|(name, value)| (name, value.map(Bytes::from))).collect(),
        partition: Some(PartitionId::new(partition.parse().map_err(|_| format!("{partition:?} is not a partition"))?)),
        time: Some(Timestamp::from_ms(time.as_millisecond())),
    })
}
