//! Decodes commands: flat arrays of strings, or lines of words as a person types them. A server has to read nothing else.
//!
//! Invariants:
//! - No announced length reserves memory, and one beyond the bounds is refused at once.
//! - A command that arrives in pieces is not read again from its start.

use std::ops::Range;

use bytes::{Buf, Bytes, BytesMut};

/// The longest line with a length: a marker, twenty digits, and its end.
const LENGTH_BYTES_MAX: usize = 24;
/// The longest line of words.
const INLINE_BYTES_MAX: usize = 16 << 10;

/// The most words of a command, and the most bytes of its encoding.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) words: usize,
    pub(crate) bytes: usize,
}

/// A command with at least one word.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Command {
    pub(crate) frame: Bytes,
    spans: Vec<Range<u32>>,
}

impl Command {
    pub(crate) const fn word_count(&self) -> usize {
        self.spans.len()
    }

    pub(crate) fn word(&self, index: usize) -> Option<&[u8]> {
        self.spans.get(index).and_then(|span| self.frame.get(span.start as usize..span.end as usize))
    }
}

/// What is wrong with the input. Nothing behind it can be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Malformed(pub(crate) String);

/// What is known of the command at the start of the input.
#[derive(Debug, Default)]
pub(crate) struct Decoder {
    /// The number of its words, once that is read.
    count: Option<usize>,
    spans: Vec<Range<u32>>,
    /// The number of bytes that were read.
    read: usize,
}

impl Decoder {
    /// Takes the next command off the input; `None` until it is complete.
    pub(crate) fn next(&mut self, input: &mut BytesMut, bounds: Bounds) -> Result<Option<Command>, Malformed> {
        loop {
            let command = match input.first() {
                None => None,
                Some(b'*') => self.array(input, bounds)?,
                Some(_) => self.line(input, bounds)?,
            };
            if command.as_ref().is_none_or(|command| !command.spans.is_empty()) {
                return Ok(command);
            }
        }
    }

    fn array(&mut self, input: &mut BytesMut, bounds: Bounds) -> Result<Option<Command>, Malformed> {
        if self.count.is_none() {
            let Some((count, end)) = length_at(input, 0, "multibulk")? else { return Ok(None) };
            let count = usize::try_from(count).unwrap_or(0);
            if count > bounds.words {
                return Err(Malformed(format!("invalid multibulk length; the limit is {} words", bounds.words)));
            }
            (self.count, self.read, self.spans) = (Some(count), end, Vec::with_capacity(count.min(16)));
        }
        while Some(self.spans.len()) < self.count {
            match input.get(self.read) {
                Some(b'$') => {}
                Some(other) => return Err(Malformed(format!("expected '$', got '{}'", other.escape_ascii()))),
                None => return Ok(None),
            }
            let Some((length, start)) = length_at(input, self.read, "bulk")? else { return Ok(None) };
            let Some(end) =
                usize::try_from(length).ok().and_then(|it| it.checked_add(start)).filter(|it| *it < bounds.bytes)
            else {
                return Err(Malformed(format!(
                    "invalid bulk length; the limit is {} bytes for a command",
                    bounds.bytes
                )));
            };
            match input.get(end..end + 2) {
                Some(b"\r\n") => self.spans.push(narrow(start)..narrow(end)),
                Some(_) => return Err(Malformed("a string is longer than its length".to_owned())),
                None => return Ok(None),
            }
            self.read = end + 2;
        }
        let Self { spans, read, .. } = std::mem::take(self);
        Ok(Some(Command { frame: input.split_to(read).freeze(), spans }))
    }

    fn line(&mut self, input: &mut BytesMut, bounds: Bounds) -> Result<Option<Command>, Malformed> {
        let unread = input.get(self.read..input.len().min(INLINE_BYTES_MAX)).unwrap_or_default();
        let Some(end) = unread.iter().position(|byte| *byte == b'\n').map(|at| self.read + at) else {
            self.read += unread.len();
            return if self.read < INLINE_BYTES_MAX {
                Ok(None)
            } else {
                Err(Malformed("too big inline request".to_owned()))
            };
        };
        let command = words_of(input.get(..end).unwrap_or_default())
            .ok_or_else(|| Malformed("unbalanced quotes in request".to_owned()))?;
        // A web page could otherwise have a browser send commands in the body of a request.
        if command.word_count() == 3 && command.word(2).is_some_and(|last| last.starts_with(b"HTTP/")) {
            return Err(Malformed("this port is for Redis's clients, not for HTTP".to_owned()));
        }
        if command.word_count() > bounds.words {
            return Err(Malformed(format!("too big inline request; the limit is {} words", bounds.words)));
        }
        input.advance(end + 1);
        self.read = 0;
        Ok(Some(command))
    }
}

fn narrow(position: usize) -> u32 {
    u32::try_from(position).unwrap_or(u32::MAX)
}

/// Returns the number behind the marker at a position, and the position behind its line.
fn length_at(input: &[u8], at: usize, what: &str) -> Result<Option<(i64, usize)>, Malformed> {
    let invalid = || Malformed(format!("invalid {what} length"));
    let rest = input.get(at + 1..).unwrap_or_default();
    let Some(end) = rest.iter().take(LENGTH_BYTES_MAX).position(|byte| *byte == b'\n') else {
        return if rest.len() < LENGTH_BYTES_MAX { Ok(None) } else { Err(invalid()) };
    };
    let length = rest.get(..end).and_then(|line| integer(line.strip_suffix(b"\r")?)).ok_or_else(invalid)?;
    Ok(Some((length, at + end + 2)))
}

/// Parses an integer as Redis does: without a plus sign, spaces or leading zeros.
pub(crate) fn integer(text: &[u8]) -> Option<i64> {
    let (sign, digits) = text.strip_prefix(b"-").map_or((1, text), |digits| (-1, digits));
    let add =
        |sum: i64, digit: &u8| sum.checked_mul(10)?.checked_add(sign * i64::from(char::from(*digit).to_digit(10)?));
    match digits {
        [] | [b'0', _, ..] => None,
        _ => digits.iter().try_fold(0, add),
    }
}

/// Splits a line at its spaces, apart from those in quotes. Within double quotes, a backslash begins an escape.
fn words_of(line: &[u8]) -> Option<Command> {
    let (mut frame, mut spans, mut rest) = (Vec::new(), Vec::new(), line.trim_ascii_start());
    while !rest.is_empty() {
        let (start, mut quote) = (frame.len(), None);
        while let Some((&byte, after)) =
            rest.split_first().filter(|(byte, _)| quote.is_some() || !byte.is_ascii_whitespace())
        {
            rest = after;
            match (quote, byte) {
                (None, b'"' | b'\'') => quote = Some(byte),
                (Some(b'"'), b'\\') => frame.push(escaped(&mut rest)?),
                (Some(open), _) if open == byte => quote = None,
                _ => frame.push(byte),
            }
        }
        spans.push(quote.is_none().then(|| narrow(start)..narrow(frame.len()))?);
        rest = rest.trim_ascii_start();
    }
    Some(Command { frame: frame.into(), spans })
}

/// Takes what follows a backslash.
fn escaped(rest: &mut &[u8]) -> Option<u8> {
    let hex = rest.get(1..3).and_then(|digits| u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok());
    Some(match (*rest.split_off_first()?, hex) {
        (b'x', Some(byte)) => rest.split_off(..2).map(|_| byte)?,
        (b'n', _) => b'\n',
        (b'r', _) => b'\r',
        (b't', _) => b'\t',
        (other, _) => other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the commands of an input that arrives in pieces of a size, and the error that ends it.
    fn decoded(bytes: &[u8], piece: usize) -> Vec<String> {
        let (mut decoder, mut input, mut found) = (Decoder::default(), BytesMut::new(), Vec::new());
        for piece in bytes.chunks(piece) {
            input.extend_from_slice(piece);
            while let Some(next) = decoder.next(&mut input, Bounds { words: 3, bytes: 64 }).transpose() {
                let words = |it: Command| {
                    Vec::from_iter((0..it.word_count()).map(|at| it.word(at).unwrap().escape_ascii().to_string()))
                };
                match next {
                    Ok(command) => found.push(words(command).join("|")),
                    Err(Malformed(reason)) => return [found, vec![reason]].concat(),
                }
            }
        }
        found
    }

    #[test]
    fn commands_and_errors_are_the_same_in_pieces_of_any_size() {
        let cases: [(&[u8], &[&str]); 9] = [
            (b"*2\r\n$1\r\na\r\n$2\r\n\r\n\r\n*0\r\n*-1\r\n\r\n*1\r\n$0\r\n\r\n*1\r\n$5\r\nab", &["a|\\r\\n", ""]),
            (b"PING\n  a \"b \\x41\\\"\" 'c\\'\r\n", &["PING", "a|b A\\\"|c\\\\"]),
            (b"a \"b\n", &["unbalanced quotes in request"]),
            (b"*4\r\n", &["invalid multibulk length; the limit is 3 words"]),
            (b"*1\r\n*1\r\n", &["expected '$', got '*'"]),
            (b"*1\r\n$9223372036854775807\r\n", &["invalid bulk length; the limit is 64 bytes for a command"]),
            (b"*1\r\n$1\r\nab\r\n", &["a string is longer than its length"]),
            (b"*111111111111111111111111111111", &["invalid multibulk length"]),
            (b"POST / HTTP/1.1\r\n\r\nDEL key\r\n", &["this port is for Redis's clients, not for HTTP"]),
        ];
        for (bytes, wanted) in cases {
            (1..=bytes.len()).for_each(|piece| assert_eq!(decoded(bytes, piece), wanted));
        }
        assert_eq!(decoded(&[b'a'; INLINE_BYTES_MAX], 1_000), ["too big inline request"]);
    }
}
