//! Finds the topics that match the regular expression of a member. Every heartbeat asks, so the matches of an expression
//! are kept until topics change.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use highwater_api_core::{ApiError, Rejection, Result, Subject, locked};
use highwater_metadata::{MetadataImage, Topic};
use highwater_routing::pattern::{Effort, Matching, Pattern};
use highwater_runtime::blocking;
use highwater_types::LogIndex;

/// The longest expression, in bytes.
const PATTERN_BYTES_MAX: usize = 4 * 1024;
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
            let topics = search(&pattern, &image).map_err(|error| Subject::Pattern.with(error))?.into();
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

fn search(pattern: &str, image: &MetadataImage) -> Result<Vec<Arc<Topic>>> {
    let topics = image.topics().filter(|topic| !topic.is_internal()).map(Arc::clone);
    select(pattern, topics, |topic| topic.name.as_str())
}

/// Returns the items whose whole name matches. This can take too long for a thread that serves requests.
pub fn select<T>(pattern: &str, items: impl IntoIterator<Item = T>, name_of: fn(&T) -> &str) -> Result<Vec<T>> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(ApiError::invalid(format!(
            "the regular expression exceeds the limit of {PATTERN_BYTES_MAX} bytes"
        )));
    }
    let invalid =
        |reason: String| ApiError::invalid(format!("{pattern:?} is not a valid regular expression: {reason}"));
    let compiled = Pattern::compile(pattern, Matching::Whole).map_err(|error| invalid(error.to_string()))?;
    if compiled.has_look_around() {
        return Err(invalid("look-ahead and look-behind are not supported".to_owned()));
    }
    let mut effort = Effort::default();
    let mut selected = Vec::new();
    for item in items {
        if compiled.is_match_within(name_of(&item), &mut effort).map_err(|error| invalid(error.to_string()))? {
            selected.push(item);
        }
    }
    Ok(selected)
}
