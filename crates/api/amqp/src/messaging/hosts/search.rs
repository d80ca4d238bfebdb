//! Searches a part of a queue for the messages that selectors match. It runs beside the host, so that other consumers do
//! not wait for it.

use std::sync::Arc;

use highwater_api_core::{ApiError, Result};
use highwater_api_queues::{Excerpt, LocalQueue};
use highwater_groups::queue::Message as Head;
use highwater_routing::selector::{Selector, Subject};
use highwater_routing::table::Table;
use highwater_runtime::blocking;
use highwater_types::{Offset, Timestamp};

use super::consumers::Class;

/// The effort after which a search ends early, which is that of a few milliseconds.
const STEPS_MAX: usize = 5_000_000;

pub(super) struct Search {
    pub(super) queue: LocalQueue,
    pub(super) topic: Arc<str>,
    pub(super) name: String,
    /// The cursor of the class whose turn it is. Those whose cursors lie in the part that is read share the search.
    pub(super) start: Offset,
    pub(super) parts: Vec<Part>,
    /// The most candidates for one class.
    pub(super) found_max: usize,
    pub(super) now: Timestamp,
}

/// The search for one class.
pub(super) struct Part {
    pub(super) class: Class,
    pub(super) selector: Option<Arc<Selector>>,
    pub(super) start: Offset,
    pub(super) end: Offset,
    pub(super) found: Vec<Head>,
}

impl Search {
    /// Returns the parts that have advanced.
    pub(super) async fn run(self) -> Result<Vec<Part>> {
        let excerpt = self.queue.excerpt(Arc::clone(&self.topic), self.start).await?;
        blocking(move || self.evaluate(excerpt)).await.map_err(|_| ApiError::shutting_down())
    }

    fn evaluate(mut self, excerpt: Excerpt) -> Vec<Part> {
        self.parts.retain(|part| part.start < excerpt.end);
        self.parts.iter_mut().for_each(|part| part.end = excerpt.end);
        let mut steps = 0_usize;
        for (head, body) in excerpt.messages {
            if steps > STEPS_MAX {
                self.parts.iter_mut().for_each(|part| part.end = part.end.min(head.offset));
                break;
            }
            let message = body.into_message(&self.name);
            let header_bytes = message.properties.headers.as_ref().map_or(0, Table::size);
            let subject = Subject::of(&message.properties, self.now);
            for part in self.parts.iter_mut().filter(|part| (part.start..part.end).contains(&head.offset)) {
                steps = steps.saturating_add(part.selector.as_ref().map_or(0, |it| it.steps(header_bytes)));
                if part.selector.as_ref().is_none_or(|selector| selector.matches(&subject)) {
                    part.found.push(head);
                }
                if part.found.len() >= self.found_max {
                    part.end = head.offset.saturating_add(1);
                }
            }
        }
        self.parts.retain(|part| part.start < part.end);
        self.parts
    }
}
