//! Finds the topics that match the regular expression of a member. Every heartbeat asks, so the matches of an expression
//! are kept until topics change.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use highwater_metadata::{MetadataImage, Topic};
use highwater_runtime::blocking;
use highwater_types::LogIndex;
use regex::bytes::{Regex, RegexBuilder};

use crate::{ApiError, Rejection, Result, Subject, locked};

/// The longest expression, in bytes.
const PATTERN_BYTES_MAX: usize = 4 * 1024;
/// The most memory of a compiled expression, in bytes. The time of a match grows with it.
const COMPILED_BYTES_MAX: usize = 256 * 1024;
/// The most expressions whose matches are kept.
const KEPT_MAX: usize = 256;

/// The matches of the expressions that were used on this node.
#[derive(Debug, Default)]
pub(crate) struct Patterns(Mutex<BTreeMap<String, Matches>>);

#[derive(Clone, Debug)]
struct Matches {
    revision: Option<LogIndex>,
    topics: Arc<[Arc<Topic>]>,
}

impl Matches {
    fn hold_for(&self, image: &MetadataImage) -> bool {
        self.revision >= image.revision() || image.only_created_since(self.revision).is_some_and(|new| new.count() == 0)
    }
}

impl Patterns {
    /// Returns the topics of clients whose whole name matches, whoever may see them.
    pub(crate) async fn matches(
        &self,
        pattern: String,
        image: Arc<MetadataImage>,
    ) -> Result<Arc<[Arc<Topic>]>, Rejection> {
        if let Some(kept) = self.kept().get(&pattern).filter(|kept| kept.hold_for(&image)) {
            return Ok(Arc::clone(&kept.topics));
        }
        let search = blocking(move || {
            let regex = compile(&pattern).map_err(|error| Subject::Pattern.with(error))?;
            let is_match = |topic: &&Arc<Topic>| !topic.is_internal() && regex.is_match(topic.name.as_str().as_bytes());
            let topics = image.topics().filter(is_match).cloned().collect();
            Ok::<_, Rejection>((pattern, Matches { revision: image.revision(), topics }))
        });
        let (pattern, found) = search.await.map_err(|_| Subject::Group.with(ApiError::shutting_down()))??;
        let mut kept = self.kept();
        if kept.len() >= KEPT_MAX {
            kept.clear();
        }
        kept.insert(pattern, found.clone());
        Ok(found.topics)
    }

    fn kept(&self) -> MutexGuard<'_, BTreeMap<String, Matches>> {
        locked(&self.0)
    }
}

fn compile(pattern: &str) -> Result<Regex> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(ApiError::invalid(format!(
            "the regular expression exceeds the limit of {PATTERN_BYTES_MAX} bytes"
        )));
    }
    // The names of topics are ASCII, and classes such as `\w` are far smaller without Unicode.
    let build = |text: &str| RegexBuilder::new(text).unicode(false).size_limit(COMPILED_BYTES_MAX).build();
    let plain = without_quotes(pattern);
    // Checked alone first, because `a)|(b` becomes valid between parentheses.
    build(&plain).and_then(|_| build(&format!("^(?:{plain})$"))).map_err(|error| {
        let error = error.to_string();
        let reason = error.lines().next_back().unwrap_or_default().trim_start_matches("error: ");
        ApiError::invalid(format!("{pattern:?} is not a valid regular expression: {reason}"))
    })
}

/// Escapes the text between `\Q` and `\E`, which Java's `Pattern.quote` writes and the library does not know.
fn without_quotes(mut rest: &str) -> String {
    let mut plain = String::new();
    while let Some((before, escaped)) = rest.split_once('\\') {
        plain += before;
        let mut after = escaped.chars();
        let first = after.next();
        rest = after.as_str();
        if first == Some('Q') {
            let quoted;
            (quoted, rest) = rest.split_once(r"\E").unwrap_or((rest, ""));
            plain += &regex::escape(quoted);
        } else {
            plain.extend(['\\'].into_iter().chain(first));
        }
    }
    plain + rest
}
