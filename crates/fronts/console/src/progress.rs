//! The results and the progress of a search. One request takes one step, and the script follows the link to the next.
//!
//! The link carries the counts so far, so the node keeps nothing between two steps.

use maud::{Markup, html};

use super::page::Visit;
use super::widgets::{counted, number};

/// One step of a search.
pub(super) struct Step<'a> {
    pub(super) found: usize,
    pub(super) scanned: u64,
    /// What it scans, such as "message".
    pub(super) noun: &'a str,
    /// The work of this step and an estimate of the work after it, in any unit.
    pub(super) work: u64,
    pub(super) work_left: u64,
    /// The parameters of the next step; none if this is the last.
    pub(super) next: &'a [(&'a str, &'a str)],
    /// What the search has left out, if anything.
    pub(super) omissions: Option<Markup>,
}

/// Returns a count of the earlier steps.
pub(super) fn earlier(visit: &Visit, name: &str) -> u64 {
    visit.parameter(name).parse().unwrap_or(0)
}

impl Step<'_> {
    /// Shows the progress above the results. If these are a table, the script adds its rows to the table of earlier steps.
    pub(super) fn show(self, visit: &Visit, results: &Markup, is_table: bool) -> Markup {
        let found = earlier(visit, "found").saturating_add(self.found as u64);
        let scanned = earlier(visit, "scanned").saturating_add(self.scanned);
        let work = earlier(visit, "work").saturating_add(self.work);
        let counts = [found, scanned, work].map(|count| count.to_string());
        let [found_text, scanned_text, work_text] = &counts;
        let carried = [("found", found_text.as_str()), ("scanned", scanned_text), ("work", work_text)];
        html! {
            #progress data-found=(self.found) {
                .row {
                    span role="status" {
                        "Found " (number(found)) " in " (counted(scanned, self.noun)) ". "
                        @if !self.next.is_empty() { "There are more to search." }
                        @else if self.omissions.is_none() { "The search is complete." }
                    }
                    @if !self.next.is_empty() {
                        progress value=(work) max=(work.saturating_add(self.work_left.max(1))) aria-label="Progress of the search" {}
                        a.button.primary data-continue href=(visit.with(&[self.next, &carried].concat())) { "Continue searching" }
                    }
                }
                @if let Some(omissions) = self.omissions { (omissions) }
            }
            #found data-table[is_table] { (results) }
        }
    }
}
