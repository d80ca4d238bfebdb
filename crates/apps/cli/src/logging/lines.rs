//! Keeps each event of the log on one line without control characters, whatever names and reasons it quotes.

use std::{fmt, io};

use highwater_notation::shown::{printable, printable_lines};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};

/// Formats the message and the fields of an event or a span for people.
pub(super) struct PrintableFields;

impl<'writer> FormatFields<'writer> for PrintableFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&printable(&text))
    }
}

/// Standard error for whole lines of JSON, which by itself escapes only the control characters of ASCII.
pub(super) struct PrintableJson;

impl io::Write for PrintableJson {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(printable_lines(&String::from_utf8_lossy(line)).as_bytes())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_begin_a_line_of_its_own() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let log = tracing_subscriber::fmt().with_ansi(false).fmt_fields(PrintableFields);
        let log = log.with_writer(file.reopen().unwrap()).finish();
        tracing::subscriber::with_default(log, || tracing::warn!(queue = %"a\n\x1b[2J", "closed {}", "b\n\u{202e}"));
        let written = io::read_to_string(file).unwrap();
        assert!(written.ends_with("closed b\\n\\u202e queue=a\\n\\u001b[2J\n"), "{written:?}");
    }
}
