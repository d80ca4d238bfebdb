//! Writes JSON within limits. A few bytes of input can stand for any number of values, or for any depth.

use std::fmt::Display;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use crate::Result;

const BYTES_MAX: usize = 4 << 20;
const DEPTH_MAX: usize = 64;

#[derive(Default)]
pub(crate) struct Writer {
    pub(crate) text: String,
    depth: usize,
}

impl Writer {
    /// Writes a number, a boolean or `null`.
    pub(crate) fn plain(&mut self, value: impl Display) -> Result<()> {
        if !self.text.is_empty() && !self.text.ends_with(['{', '[', ':']) {
            self.text.push(',');
        }
        self.text += &value.to_string();
        if self.text.len() > BYTES_MAX { Err(format!("its JSON exceeds {} MiB", BYTES_MAX >> 20)) } else { Ok(()) }
    }

    pub(crate) fn string(&mut self, text: &str) -> Result<()> {
        self.plain(serde_json::Value::from(text))
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Result<()> {
        self.string(&BASE64_STANDARD.encode(bytes))
    }

    /// JSON has no numbers for infinity and NaN.
    pub(crate) fn float<F: Into<f64> + std::fmt::Debug + Copy>(&mut self, number: F) -> Result<()> {
        let text = format!("{number:?}");
        if number.into().is_finite() { self.plain(text) } else { self.string(&text) }
    }

    /// Writes nanoseconds since 1970 as RFC 3339, or returns `None` for a time beyond its years.
    pub(crate) fn time(&mut self, nanoseconds: i128, form: fn(String) -> String) -> Option<Result<()>> {
        let seconds = i64::try_from(nanoseconds / 1_000_000_000).ok()?;
        let since_1970 = jiff::SignedDuration::new(seconds, i32::try_from(nanoseconds % 1_000_000_000).ok()?);
        // The library's timestamps end before 9999-12-31, which programs use for "never".
        let text = format!("{}Z", jiff::civil::date(1970, 1, 1).at(0, 0, 0, 0).checked_add(since_1970).ok()?);
        Some(self.string(&form(text)))
    }

    pub(crate) fn key(&mut self, name: &str) -> Result<()> {
        self.string(name).map(|()| self.text.push(':'))
    }

    /// Writes an object or a list, given its brackets.
    pub(crate) fn within(
        &mut self,
        [open, close]: [char; 2],
        write: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(format!("it has more than {DEPTH_MAX} levels"));
        }
        self.plain(open)?;
        write(self)?;
        self.depth -= 1;
        self.text.push(close);
        Ok(())
    }
}

pub(crate) const OBJECT: [char; 2] = ['{', '}'];
pub(crate) const LIST: [char; 2] = ['[', ']'];
