//! What the consumers with a selector, and the browsers, have found in a queue. Each class of them has a cursor of its own
//! over the log. No I/O.
//!
//! Invariant: a matching message before the cursor is among the candidates until it is finished, or else the cursor returns
//! to it. So a message is seen again when another consumer gives it back, or when its delay ends.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use highwater_api_relay::protocol::Subscription;
use highwater_groups::queue::Message as Head;
use highwater_routing::message::Message;
use highwater_routing::selector::{Dialect, Selector, Subject};
use highwater_types::{Offset, Timestamp};
use tokio::time::Instant;

use super::consumers::{ALL_MESSAGES, Class};

/// The most candidates that the classes of one partition keep together, and the least that each may keep.
const CANDIDATES_MAX: usize = 65_536;
const CANDIDATES_MIN: usize = 64;
/// A class with fewer untried candidates searches on.
const UNTRIED_ENOUGH: usize = 1_024;
/// The time after which the cursor returns to the candidates for which there was no room.
const RETURN_PAUSE: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Selection {
    text: Option<String>,
    pub(super) selector: Option<Arc<Selector>>,
    pub(super) is_browser: bool,
    pub(super) cursor: Offset,
    /// The candidates that are offered to the engine next, in the order of delivery.
    pub(super) untried: Vec<Head>,
    /// Those that were not deliverable, or that a consumer has.
    tried: Vec<Head>,
    /// The first candidate that was forgotten, and when the cursor returns to it.
    forgotten: Option<(Offset, Instant)>,
}

#[derive(Default)]
pub(super) struct Selections {
    by_class: BTreeMap<Class, Selection>,
    last_class: Class,
}

impl Selections {
    pub(super) fn is_empty(&self) -> bool {
        self.by_class.is_empty()
    }

    /// Returns the class of a new consumer; `None` if its selector is invalid.
    pub(super) fn class_for(&mut self, subscription: &Subscription) -> Option<Class> {
        let Subscription { selector: text, is_browser, browses_from, .. } = subscription;
        if text.is_none() && !is_browser {
            return Some(ALL_MESSAGES);
        }
        let is_same = |selection: &Selection| !is_browser && !selection.is_browser && selection.text == *text;
        if let Some((class, _)) = self.by_class.iter().find(|(_, selection)| is_same(selection)) {
            return Some(*class);
        }
        let selector = text.as_ref().map(|text| Selector::parse(text, Dialect::Jms).map(Arc::new)).transpose().ok()?;
        self.last_class += 1;
        let selection = Selection {
            text: text.clone(),
            selector,
            is_browser: *is_browser,
            cursor: *browses_from,
            ..Selection::default()
        };
        self.by_class.insert(self.last_class, selection);
        Some(self.last_class)
    }

    pub(super) fn retain(&mut self, has_consumers: impl Fn(Class) -> bool) {
        self.by_class.retain(|class, _| has_consumers(*class));
    }

    pub(super) fn get(&self, class: Class) -> Option<&Selection> {
        self.by_class.get(&class)
    }

    /// Returns whether a class would take a message. One whose consumers have ended counts as taking all.
    pub(super) fn selects(&self, class: Class, message: &Message, now: Timestamp) -> bool {
        let selector = self.get(class).and_then(|selection| selection.selector.as_ref());
        selector.is_none_or(|selector| selector.matches(&Subject::of(&message.properties, now)))
    }

    pub(super) fn get_mut(&mut self, class: Class) -> Option<&mut Selection> {
        self.by_class.get_mut(&class)
    }

    /// Returns how many candidates each class may keep.
    pub(super) fn share(&self) -> usize {
        (CANDIDATES_MAX / self.by_class.len().max(1)).max(CANDIDATES_MIN)
    }

    /// Returns the classes that have room for further candidates, and have not searched up to `end`.
    pub(super) fn searching(&self, end: Offset) -> impl Iterator<Item = (Class, &Selection)> {
        let enough = UNTRIED_ENOUGH.min(self.share() / 2);
        let all = self.by_class.iter().map(|(class, selection)| (*class, selection));
        all.filter(move |(_, selection)| selection.cursor < end && selection.untried.len() < enough)
    }

    /// Takes what a search from `start` to `end` has found for a class, unless its cursor has returned meanwhile.
    pub(super) fn add(&mut self, class: Class, (start, end): (Offset, Offset), found: Vec<Head>, now: Instant) {
        let share = self.share();
        let Some(selection) = self.by_class.get_mut(&class).filter(|it| it.cursor == start) else { return };
        selection.cursor = end;
        selection.untried.extend(found);
        selection.sort();
        if selection.untried.len() + selection.tried.len() > share {
            let earlier = selection.forgotten.map(|(offset, _)| offset);
            let first = selection.tried.drain(..).map(|head| head.offset).chain(earlier).min();
            selection.forgotten = first.map(|offset| (offset, now + RETURN_PAUSE));
        }
    }

    /// Returns whether some messages may become deliverable without any notice.
    pub(super) fn has_tried(&self) -> bool {
        self.by_class.values().any(|selection| !selection.tried.is_empty() || selection.forgotten.is_some())
    }

    /// Has the candidates that are still open tried again. `end` is that of the log.
    pub(super) fn review(&mut self, is_open: impl Fn(Offset) -> bool, end: Offset, now: Instant) {
        for selection in self.by_class.values_mut() {
            // The search has to reach the end first, or it would never get past the forgotten ones.
            let is_at_end = selection.cursor >= end && selection.untried.is_empty();
            if let Some((offset, _)) = selection.forgotten.take_if(|(_, due)| *due <= now && is_at_end) {
                selection.return_to(offset);
            }
            if !selection.tried.is_empty() {
                selection.untried.extend(selection.tried.drain(..).filter(|head| is_open(head.offset)));
                selection.sort();
            }
        }
    }

    /// Has the whole log searched again, because messages that were finished or dead are back.
    pub(super) fn restart(&mut self) {
        for selection in self.by_class.values_mut().filter(|selection| !selection.is_browser) {
            selection.forgotten = None;
            selection.return_to(Offset::ZERO);
        }
    }
}

impl Selection {
    /// Notes that the first candidates were offered to the engine.
    pub(super) fn note_tried(&mut self, count: usize) {
        self.tried.extend(self.untried.drain(..count.min(self.untried.len())));
    }

    fn return_to(&mut self, offset: Offset) {
        self.cursor = self.cursor.min(offset);
        self.untried.retain(|head| head.offset < offset);
        self.tried.retain(|head| head.offset < offset);
    }

    fn sort(&mut self) {
        if !self.is_browser {
            self.untried.sort_by_key(|head| (Reverse(head.priority), head.offset));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn candidates_are_bounded_and_the_cursor_returns_to_those_that_were_forgotten() {
        let at = |number: usize| Offset::new(number as u64).unwrap();
        let mut selections = Selections::default();
        let subscription = Subscription { selector: Some("a = 1".into()), ..Subscription::default() };
        let class = selections.class_for(&subscription).unwrap();
        assert_eq!(selections.class_for(&subscription), Some(class));
        let now = highwater_runtime::clock::Clock::system().instant();
        for start in (0..200_000).step_by(1_000) {
            let found = (start..start + 1_000).map(|number| Head::plain(at(number))).collect();
            selections.add(class, (at(start), at(start + 1_000)), found, now);
            let selection = selections.get_mut(class).unwrap();
            selection.note_tried(usize::MAX);
            assert!(selection.tried.len() <= CANDIDATES_MAX);
        }
        selections.review(|_| true, at(200_000), now + RETURN_PAUSE);
        assert_eq!(selections.get(class).unwrap().cursor, Offset::ZERO);
    }
}
