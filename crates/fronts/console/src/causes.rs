//! Groups dead letters by the pattern of their reason, so that one cause is one row.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use highwater_proto::v1;
use highwater_service::reasons::{WILDCARD, parts, pattern};
use maud::{Markup, html};

use super::dead_search::{Reason, died_at_ms};
use super::widgets::{address, counted, number, table, time};

const ROWS_MAX: usize = 10;

/// The dead letters with one pattern.
struct Cause<'a> {
    example: Reason<'a>,
    /// The parts of the example, with the wildcard for those in which the reasons differ.
    parts: Vec<&'a str>,
    count: u64,
    latest_ms: i64,
}

fn causes(messages: &[v1::DeadMessage]) -> Vec<Cause<'_>> {
    let mut by_pattern = BTreeMap::new();
    for dead in messages {
        let reason = Reason::of(dead.status.as_ref());
        let own: Vec<&str> = parts(reason.text()).map(|(part, _)| part).collect();
        let key = (matches!(reason, Reason::Given(_)), pattern(reason.text()).collect::<Vec<_>>());
        let new = || Cause { example: reason, parts: own.clone(), count: 0, latest_ms: 0 };
        let cause = by_pattern.entry(key).or_insert_with(new);
        for (shown, _) in cause.parts.iter_mut().zip(own).filter(|(shown, own)| **shown != *own) {
            *shown = WILDCARD;
        }
        (cause.count, cause.latest_ms) = (cause.count + 1, died_at_ms(dead).max(cause.latest_ms));
    }
    let mut causes: Vec<_> = by_pattern.into_values().collect();
    causes.sort_by_key(|cause| Reverse((cause.count, cause.latest_ms)));
    causes
}

/// Shows the most frequent causes. Each links to the page at `path`, with its condition added to `query`.
pub(super) fn cause_table(messages: &[v1::DeadMessage], path: &str, query: [(&str, &str); 2]) -> Markup {
    let causes = causes(messages);
    let link = |name: &str, value: &str| address(path, &[query[0], query[1], (name, value)]);
    let rows = html! {
        @for cause in causes.iter().take(ROWS_MAX) {
            @let shown = cause.parts.concat();
            tr.stacked {
                td.wide {
                    @match cause.example {
                        Reason::Given(example) => {
                            a href=(link("pattern", &shown)) { (shown) }
                            @if shown != example { .muted.small { "For example: " (example) } }
                        }
                        Reason::Expired => { a href=(link("expired", "true")) { (shown) } }
                        Reason::Missing => { (shown) }
                    }
                }
                td.number data-label="Messages" { (number(cause.count)) }
                td data-label="Latest" { (time(cause.latest_ms)) }
            }
        }
        @if causes.len() > ROWS_MAX {
            tr.stacked { td.muted colspan="3" { "And " (counted((causes.len() - ROWS_MAX) as u64, "other reason")) } }
        }
    };
    table("Reasons", &["Reason", "#Messages", "Latest"], rows)
}
