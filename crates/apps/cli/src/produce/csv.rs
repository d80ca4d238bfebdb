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
/// What spreadsheets put between cells.
const DELIMITERS: [u8; 3] = *b",;\t";

#[derive(Debug, Default)]
pub(super) struct Rows {
    /// That of the last line of headings; `None` before the first.
    delimiter: Option<u8>,
    /// The lines of a row whose last cell is still open.
    open: Vec<u8>,
}

impl Rows {
    /// Takes a line, and returns the record that it ends.
    pub(super) fn push(&mut self, line: &[u8]) -> Result<Option<Draft>, String> {
        let was_open = !self.open.is_empty();
        self.open.extend_from_slice(if was_open { line } else { without_mark(line) });
        if was_open == memchr::memchr_iter(b'"', line).count().is_multiple_of(2) {
            self.open.push(b'\n');
            return if self.open.len() > ROW_BYTES_MAX { self.end().map(|()| None) } else { Ok(None) };
        }
        let row = std::mem::take(&mut self.open);
        // Neither the first heading nor a partition contains a delimiter.
        let delimiter = row.iter().copied().find(|byte| DELIMITERS.contains(byte)).unwrap_or(b',');
        let cells = cells_of(&row, delimiter)?;
        let cells: Vec<&str> = cells.iter().collect();
        if cells.iter().all(|cell| cell.trim().is_empty()) {
            return Ok(None);
        }
        let cells = cells.first_chunk().ok_or_else(expected_columns)?;
        // Several files may follow each other.
        if cells.iter().zip(HEADINGS).all(|(cell, heading)| cell.eq_ignore_ascii_case(heading)) {
            self.delimiter = Some(delimiter);
            return Ok(None);
        }
        if self.delimiter != Some(delimiter) {
            return Err(expected_columns());
        }
        draft_of(*cells).map(Some)
    }

    /// Fails if the input has ended within a row, or before the headings, which even an export of nothing has.
    pub(super) fn end(&self) -> Result<(), String> {
        if !self.open.is_empty() {
            return Err("a quoted cell does not end".to_owned());
        }
        if self.delimiter.is_none() {
            return Err(format!("it is empty; {}", expected_columns()));
        }
        Ok(())
    }
}

fn expected_columns() -> String {
    format!("an export of the console has the columns {}, and their names in its first line", HEADINGS.join(","))
}

fn cells_of(row: &[u8], delimiter: u8) -> Result<csv::StringRecord, String> {
    let mut rows = csv::ReaderBuilder::new().has_headers(false).delimiter(delimiter).from_reader(row).into_records();
    let first = rows.next().transpose().map_err(|_| "it is not UTF-8; save the file as CSV in UTF-8".to_owned())?;
    if rows.next().is_some() {
        return Err("it has several rows, as with the line ends of 'CSV (Macintosh)' or a stray quote; save the file \
                    as CSV in UTF-8"
            .to_owned());
    }
    Ok(first.unwrap_or_default())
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
