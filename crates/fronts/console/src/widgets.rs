//! The parts that pages are made of.

use std::cmp::Reverse;

use highwater_notation::text::rounded_duration;
use highwater_web::message;
use maud::{Markup, Render, html};

use super::page::Visit;

/// The rows of a table on one page.
pub(super) const PAGE_ROWS: usize = 50;

/// Returns a path with a query. Names stand in the query, because that of a group may be `..`.
pub(super) fn address(path: &str, query: &[(&str, &str)]) -> String {
    let given: Vec<_> = query.iter().filter(|(_, value)| !value.is_empty()).collect();
    match serde_html_form::to_string(given).unwrap_or_default().as_str() {
        "" => path.to_owned(),
        query => format!("{path}?{query}"),
    }
}

/// Formats a number with commas between its thousands.
pub(super) fn number(number: u64) -> String {
    if number < 1_000 { number.to_string() } else { format!("{},{:03}", self::number(number / 1_000), number % 1_000) }
}

pub(super) fn counted(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", number(count), if count == 1 { "" } else { "s" })
}

/// Turns the message of an error into a sentence.
pub(super) fn sentence(text: &str) -> String {
    let mut sentence = format!("{}.", text.trim_end_matches('.'));
    sentence.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
    sentence
}

/// Shows a value, or a dash where it is not known.
pub(super) fn or_dash(value: Option<impl Render>) -> Markup {
    html! { @if let Some(value) = value { (value) } @else { "–" } }
}

pub(super) fn age(ms: Option<u64>) -> Markup {
    or_dash(ms.map(rounded_duration))
}

/// Shows a time in UTC. The script turns it into the reader's zone.
pub(super) fn time(ms: i64) -> Markup {
    let exact = message::time(ms);
    let utc = format!("{} UTC", exact.split('.').next().unwrap_or_default().replace('T', " "));
    html! { time datetime=(exact) title=(utc) { (utc) } }
}

pub(super) fn hidden(fields: &[(impl AsRef<str>, impl AsRef<str>)]) -> Markup {
    html! { @for (name, value) in fields { input type="hidden" name=(name.as_ref()) value=(value.as_ref()); } }
}

pub(super) fn command_line(command: &str) -> Markup {
    html! { .command { span.muted { "Command-line equivalent" } pre { code { (command) } } } }
}

/// Shows the main numbers of a page.
pub(super) fn figures(figures: &[(&str, &dyn Render)]) -> Markup {
    html! { dl.figures { @for (name, value) in figures { div { dt { (name) } dd { (value.render()) } } } } }
}

pub(super) fn empty(content: impl Render) -> Markup {
    html! { p.empty { (content) } }
}

/// Shows a table, which scrolls sideways on a narrow screen. A heading that begins with `#` is over numbers.
pub(super) fn table(name: &str, headings: &[&str], rows: Markup) -> Markup {
    let cells = html! { @for heading in headings { th.number[heading.starts_with('#')] { (heading.trim_start_matches('#')) } } };
    framed_table(name, &cells, &rows)
}

fn framed_table(name: &str, headings: &Markup, rows: &Markup) -> Markup {
    html! { .table role="region" aria-label=(name) tabindex="0" { table { thead { tr { (headings) } } tbody { (rows) } } } }
}

/// Returns the items of the page that the parameter `name` selects, and the links to its neighbours.
pub(super) fn paged<'a, T>(visit: &Visit, name: &str, items: &'a [T]) -> (&'a [T], Markup) {
    paged_by(PAGE_ROWS, visit, name, items)
}

/// Does the same with pages of another size.
pub(super) fn paged_by<'a, T>(size: usize, visit: &Visit, name: &str, items: &'a [T]) -> (&'a [T], Markup) {
    let pages = items.len().div_ceil(size).max(1);
    let page = visit.parameter(name).parse().unwrap_or(1).clamp(1, pages);
    let link = |page: usize| visit.with(&[(name, &page.to_string())]);
    let links = html! {
        @if pages > 1 {
            p.row {
                @if page > 1 { a.button href=(link(page - 1)) { "Previous" } }
                span.muted { "Page " (page) " of " (pages) ", " (number(items.len() as u64)) " in all" }
                @if page < pages { a.button href=(link(page + 1)) { "Next" } }
            }
        }
    };
    (items.chunks(size).nth(page - 1).unwrap_or_default(), links)
}

/// A column of a [`List`]: its heading, and the number by which it sorts if it has numbers.
pub(super) type Column<T> = (&'static str, Option<fn(&T) -> u64>);

/// A table that can be searched, sorted and paged. Rows are made only for the page that is shown.
pub(super) struct List<'a, T> {
    pub(super) name: &'a str,
    pub(super) columns: &'a [Column<T>],
    /// Returns the text of an item in which a search looks.
    pub(super) text: fn(&T) -> String,
    /// What stands there instead of an empty table.
    pub(super) when_empty: Markup,
}

impl<T> List<'_, T> {
    pub(super) fn show(self, visit: &Visit, items: Vec<T>, cells: impl Fn(&T) -> Markup) -> Markup {
        self.show_rows(visit, items, |item| html! { tr { (cells(item)) } })
    }

    /// Shows the same with rows whose cells wrap on a narrow screen, so that none is out of sight.
    pub(super) fn show_stacked(self, visit: &Visit, items: Vec<T>, cells: impl Fn(&T) -> Markup) -> Markup {
        self.show_rows(visit, items, |item| html! { tr.stacked { (cells(item)) } })
    }

    fn show_rows(self, visit: &Visit, mut items: Vec<T>, row: impl Fn(&T) -> Markup) -> Markup {
        let (search, sort) = (visit.parameter("search"), visit.parameter("sort"));
        let (is_empty, wanted) = (items.is_empty(), search.trim().to_lowercase());
        items.retain(|item| wanted.is_empty() || (self.text)(item).to_lowercase().contains(&wanted));
        if let Some((_, Some(key))) = self.columns.iter().find(|(heading, _)| *heading == sort) {
            items.sort_by_key(|item| Reverse(key(item)));
        }
        let headings = html! {
            @for (heading, key) in self.columns {
                @let is_sorted = *heading == sort;
                th.number[key.is_some()] aria-sort=[is_sorted.then_some("descending")] {
                    @if key.is_some() {
                        a href=(visit.with(&[("sort", if is_sorted { "" } else { heading }), ("page", "")])) { (heading) }
                    } @else { (heading) }
                }
            }
        };
        let (shown, links) = paged(visit, "page", &items);
        html! {
            @if !is_empty {
                form role="search" {
                    input type="search" name="search" value=(search) aria-label="Find by name" placeholder="Find by name";
                    button { "Find" }
                }
            }
            #list data-live {
                @if is_empty {
                    (empty(self.when_empty))
                } @else if shown.is_empty() {
                    (empty(format!("No name contains “{search}”.")))
                } @else {
                    (framed_table(self.name, &headings, &html! { @for item in shown { (row(item)) } })) (links)
                }
            }
        }
    }
}
