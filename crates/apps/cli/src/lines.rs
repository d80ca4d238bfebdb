//! Splits a stream of bytes into lines, or at another separator.
//!
//! Owns: the incomplete line at the end of the input so far.
//!
//! Invariant: the lines, each followed by the separator except for an incomplete last one, are exactly the input.
//! Carriage returns are not special. Memory is bounded, because a line longer than the limit is an error.

use bytes::{Bytes, BytesMut};
use memchr::memmem;

/// An error: a line is longer than the largest possible record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LineTooLong {
    /// The number of the line, counted from 1.
    pub(crate) line: u64,
    /// The limit.
    pub(crate) bytes_max: usize,
}

/// Splits chunks of bytes into lines.
#[derive(Debug)]
pub(crate) struct Lines {
    /// The separator that ends a line.
    end: memmem::Finder<'static>,
    buffer: BytesMut,
    /// The length of the part of the buffer that contains no start of a separator.
    searched: usize,
    /// The number of lines returned so far.
    pub(crate) count: u64,
    bytes_max: usize,
}

impl Lines {
    /// Creates a splitter for lines that end with `end` and are at most `bytes_max` bytes long.
    pub(crate) fn new(end: &[u8], bytes_max: usize) -> Self {
        let end = memmem::Finder::new(end).into_owned();
        Self { end, buffer: BytesMut::new(), searched: 0, count: 0, bytes_max }
    }

    /// Adds a chunk.
    pub(crate) fn push(&mut self, chunk: &[u8]) {
        self.buffer.extend_from_slice(chunk);
    }

    /// Returns the next complete line, without its separator; `None` if another chunk is needed.
    pub(crate) fn next_line(&mut self) -> Result<Option<Bytes>, LineTooLong> {
        let end_bytes = self.end.needle().len();
        let rest = self.buffer.get(self.searched..).unwrap_or_default();
        let end = self.end.find(rest).map(|at| self.searched + at);
        if end.unwrap_or(self.buffer.len()) > self.bytes_max {
            return Err(LineTooLong { line: self.count + 1, bytes_max: self.bytes_max });
        }
        let Some(end) = end else {
            self.searched = (self.buffer.len() + 1).saturating_sub(end_bytes);
            return Ok(None);
        };
        let mut line = self.buffer.split_to(end + end_bytes);
        line.truncate(end);
        self.searched = 0;
        self.count += 1;
        Ok(Some(line.freeze()))
    }

    /// Returns the last line if the input did not end with a separator.
    pub(crate) fn finish(&mut self) -> Option<Bytes> {
        let last = Some(self.buffer.split().freeze()).filter(|last| !last.is_empty())?;
        self.searched = 0;
        self.count += 1;
        Some(last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the lines of `input` when it arrives in chunks of `size` bytes.
    fn cut(input: &[u8], size: usize) -> Vec<Bytes> {
        cut_at(b"\n", input, size)
    }

    fn cut_at(end: &[u8], input: &[u8], size: usize) -> Vec<Bytes> {
        let mut lines = Lines::new(end, 100);
        let mut found = Vec::new();
        for chunk in input.chunks(size) {
            lines.push(chunk);
            while let Some(line) = lines.next_line().unwrap() {
                found.push(line);
            }
        }
        found.extend(lines.finish());
        found
    }

    #[test]
    fn lines_do_not_depend_on_the_chunks() {
        let input = b"one\n\n\xff\x00binary\r\nlast without newline";
        for size in 1..=input.len() {
            assert_eq!(cut(input, size), ["one".as_bytes(), b"", b"\xff\x00binary\r", b"last without newline"]);
        }
    }

    #[test]
    fn a_separator_may_have_several_bytes_and_lie_in_two_chunks() {
        let input = b"one--->two->--->->--->";
        for size in 1..=input.len() {
            assert_eq!(cut_at(b"--->", input, size), ["one", "two->", "->"], "{size}");
        }
        for size in 1..=4 {
            assert_eq!(cut_at(b"\0", b"a\nb\0\0c", size), ["a\nb", "", "c"]);
        }
    }

    #[test]
    fn a_newline_at_the_end_makes_no_empty_line() {
        assert_eq!(cut(b"a\nb\n", 2), ["a", "b"]);
        assert_eq!(cut(b"\n", 1), [""]);
        assert!(cut(b"", 1).is_empty());
    }

    #[test]
    fn a_line_beyond_the_cap_is_refused_by_number() {
        let mut lines = Lines::new(b"\n", 4);
        lines.push(b"1234\n12345");
        assert_eq!(lines.next_line(), Ok(Some(Bytes::from_static(b"1234"))));
        assert_eq!(lines.next_line(), Err(LineTooLong { line: 2, bytes_max: 4 }));
    }

    #[test]
    fn the_cap_counts_what_earlier_chunks_left() {
        let mut lines = Lines::new(b"\n", 4);
        lines.push(b"123");
        assert_eq!(lines.next_line(), Ok(None));
        lines.push(b"45\n");
        assert_eq!(lines.next_line(), Err(LineTooLong { line: 1, bytes_max: 4 }));
    }
}
