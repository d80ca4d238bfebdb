//! The tags of a queue, and Amazon's limits on tags.

use std::collections::BTreeMap;

use highwater_service::sqs::SqsQueue;
use highwater_types::Operation;

use super::checks::check_text;
use super::{ErrorKind, Result, Sqs, SqsError};

pub(super) const TAGS_MAX: usize = 50;
const KEY_CHARACTERS_MAX: usize = 128;
const VALUE_CHARACTERS_MAX: usize = 256;

impl Sqs {
    /// Adds tags to a queue, or replaces their values.
    pub(crate) async fn tag_queue(&self, queue: &str, tags: &BTreeMap<String, String>) -> Result<()> {
        let add = move |queue: &mut SqsQueue| {
            queue.tags.extend(tags.clone());
            if tags.is_empty() { Err(SqsError::missing("Tags")) } else { check_tags(&queue.tags) }
        };
        self.service.edit("tag_queue", queue, &names_in(tags), &add).await
    }

    /// Removes those of these tags that a queue has.
    pub(crate) async fn untag_queue(&self, queue: &str, keys: &[&str]) -> Result<()> {
        let remove = move |queue: &mut SqsQueue| {
            queue.tags.retain(|key, _| !keys.contains(&key.as_str()));
            if keys.is_empty() { Err(SqsError::missing("TagKeys")) } else { Ok(()) }
        };
        self.service.edit("untag_queue", queue, &keys.join(","), &remove).await
    }

    pub(crate) fn queue_tags(&self, queue: &str) -> Result<BTreeMap<String, String>> {
        Ok(self.service.queue("list_queue_tags", Operation::Describe, queue)?.tags.clone())
    }
}

pub(super) fn check_tags(tags: &BTreeMap<String, String>) -> Result<()> {
    if tags.len() > TAGS_MAX {
        return Err(SqsError::invalid(format!(
            "Too many tags: there would be {}, and the limit is {TAGS_MAX}.",
            tags.len()
        )));
    }
    for (key, value) in tags {
        if !(1..=KEY_CHARACTERS_MAX).contains(&key.chars().count()) {
            return Err(SqsError::invalid(format!(
                "Tag keys must be between 1 and {KEY_CHARACTERS_MAX} characters in length."
            )));
        }
        if value.chars().count() > VALUE_CHARACTERS_MAX {
            return Err(SqsError::invalid(format!(
                "Tag values must be between 0 and {VALUE_CHARACTERS_MAX} characters in length."
            )));
        }
        [key, value].into_iter().try_for_each(|text| check_text(text, "a tag", ErrorKind::InvalidParameterValue))?;
    }
    Ok(())
}

/// Returns the names of attributes or tags for the audit, which records no values.
pub(super) fn names_in(map: &BTreeMap<String, String>) -> String {
    map.keys().map(String::as_str).collect::<Vec<_>>().join(",")
}
