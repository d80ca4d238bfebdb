//! The text that a search looks for: in any case, and also where JSON has escaped it.

use std::borrow::Cow;

use highwater_notation::condition::{Condition, RecordParts, is_meant_as_condition};
use highwater_proto::v1;
use highwater_runtime::blocking;
use highwater_service::queues::ids::has_id;
use highwater_web::problem::{Problem, Result};
use memchr::memmem::Finder;
use prost::Message as _;

use super::escapes::unescaped;

/// How often escapes are replaced: JSON in a string of other JSON has them twice.
const LEVELS_MAX: usize = 3;
/// The most work on a thread for requests: the bytes of a record times those of the text, which may have many comparisons.
const INLINE_WORK_MAX: usize = 1 << 20;

#[derive(Clone)]
pub(super) struct Needle {
    finder: Finder<'static>,
    text: String,
    /// Set if the text is a condition, such as `.total>100`.
    pub(super) condition: Option<Condition>,
}

fn lowercase(text: &str) -> String {
    // Letter by letter, because `str::to_lowercase` treats the end of a word differently.
    text.chars().flat_map(char::to_lowercase).collect()
}

impl Needle {
    /// Refuses a text that begins like a comparison, but is no condition. It would silently find nothing.
    pub(super) fn new(text: &str) -> Result<Self> {
        let condition = match text.trim().parse() {
            Ok(condition) => Some(condition),
            Err(error) if is_meant_as_condition(text) => {
                return Err(Problem::invalid(format!(
                    "the search is not a condition: {error}; to search for this text, write value~'TEXT'"
                )));
            }
            Err(_) => None,
        };
        let finder = Finder::new(lowercase(text).as_bytes()).into_owned();
        Ok(Self { finder, text: text.trim().to_owned(), condition })
    }

    fn is_met_by(&self, record: &v1::Record) -> bool {
        let Some(condition) = &self.condition else { return false };
        let headers = record.headers.iter().map(|header| (header.name.as_str(), header.value.as_deref()));
        condition.holds(&RecordParts::new(record.key.as_deref(), record.value.as_deref(), headers))
    }

    /// Returns whether the key, the value or a header of a record has the text, or it meets the condition.
    /// The caller has a turn among the searches.
    pub(super) async fn finds(&self, record: &v1::Record) -> Result<bool> {
        if record.encoded_len() * self.text.len() <= INLINE_WORK_MAX {
            tokio::task::consume_budget().await;
            return Ok(self.is_in_record(record));
        }
        let needle = self.clone();
        let record = record.clone();
        blocking(move || needle.is_in_record(&record)).await.map_err(Problem::internal)
    }

    fn is_in_record(&self, record: &v1::Record) -> bool {
        let headers = record.headers.iter().flat_map(|header| [Some(header.name.as_bytes()), header.value.as_deref()]);
        let mut parts = [record.key.as_deref(), record.value.as_deref()].into_iter().chain(headers).flatten();
        let value = record.value.as_deref();
        self.finder.needle().is_empty()
            || parts.any(|part| self.is_in(part))
            || self.is_met_by(record)
            || has_id(&self.text, value, std::iter::empty())
    }

    pub(super) fn is_in(&self, bytes: &[u8]) -> bool {
        if self.is_literally_in(bytes) {
            return true;
        }
        if memchr::memchr(b'\\', bytes).is_none() {
            return false;
        }
        let mut text = String::from_utf8_lossy(bytes);
        for _ in 0..LEVELS_MAX {
            let Cow::Owned(plainer) = unescaped(&text) else { break };
            if self.is_literally_in(plainer.as_bytes()) {
                return true;
            }
            text = plainer.into();
        }
        false
    }

    fn is_literally_in(&self, bytes: &[u8]) -> bool {
        match self.finder.needle().is_ascii() || bytes.is_ascii() {
            true => self.finder.find(&bytes.to_ascii_lowercase()).is_some(),
            false => self.finder.find(lowercase(&String::from_utf8_lossy(bytes)).as_bytes()).is_some(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_faulty_condition_does_not_become_a_search_for_its_text() {
        for text in ["key=k0 or k1", "key!=a,b", "(key=a", "not .a=1 or 2", "header.a=1 or 2", "key=a && key=b"] {
            assert!(Needle::new(text).is_err(), "{text}");
        }
        for text in ["key or value", "not found", "id=1 or 2", "value=\"5\"", "key=a, value=b", "header.png"] {
            assert!(Needle::new(text).is_ok_and(|needle| needle.condition.is_none()), "{text}");
        }
    }
}
