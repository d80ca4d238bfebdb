//! The frame around every page: the navigation, and the numbers that must not be overlooked.

use axum::response::Html;
use highwater_notation::shown::printable_lines;
use highwater_service::summary::{QueueSummary, Summary};
use maud::{DOCTYPE, Markup, Render, html};

use super::cookies::Notice;
use super::login::LOGOUT_PATH;
use super::page::{Page, View, Visit};
use super::pages;
use super::widgets::{command_line, counted};

/// A part of the console. All but the search have an entry in the navigation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Section {
    Overview,
    Topics,
    Groups,
    Queues,
    Dead,
    Find,
    Schedules,
    Webhooks,
    Amqp,
    Sns,
    Policies,
    Clients,
    Mirrors,
    Nodes,
    Moves,
    Users,
    Tokens,
    Rules,
    Audit,
}

/// A section, with the text and the address of its link.
type Link = (Section, &'static str, &'static str);

/// The links, under the tasks that they serve.
const NAVIGATION: &[(&str, &[Link])] = &[
    ("", &[(Section::Overview, "Overview", pages::Overview::PATH)]),
    (
        "Read messages",
        &[(Section::Topics, "Topics", pages::Topics::PATH), (Section::Groups, "Groups", pages::Groups::PATH)],
    ),
    (
        "Run jobs",
        &[
            (Section::Queues, "Queues", pages::Queues::PATH),
            (Section::Dead, "Dead letters", pages::DeadQueues::PATH),
            (Section::Schedules, "Schedules", pages::Schedules::PATH),
            (Section::Webhooks, "Webhooks", pages::Webhooks::PATH),
        ],
    ),
    (
        "Route messages",
        &[
            (Section::Amqp, "AMQP", pages::NamedQueues::PATH),
            (Section::Policies, "Policies", pages::Policies::PATH),
            (Section::Sns, "SNS topics", pages::SnsTopics::PATH),
        ],
    ),
    (
        "Run the cluster",
        &[
            (Section::Nodes, "Nodes", pages::Nodes::PATH),
            (Section::Moves, "Moves and repairs", pages::Moves::PATH),
            (Section::Clients, "Connections", pages::Clients::PATH),
            (Section::Mirrors, "Mirrors", pages::Mirrors::PATH),
        ],
    ),
    (
        "Control access",
        &[
            (Section::Users, "Users", pages::Users::PATH),
            (Section::Tokens, "Tokens", pages::Tokens::PATH),
            (Section::Rules, "Permissions", pages::Rules::PATH),
            (Section::Audit, "Audit", pages::Audit::PATH),
        ],
    ),
];

impl Section {
    pub(super) fn path(self) -> &'static str {
        let mut links = NAVIGATION.iter().flat_map(|(_, links)| *links);
        links.find(|(section, ..)| *section == self).map_or("/", |(.., path)| path)
    }
}

/// Returns a page for a visitor who was let in.
pub(super) fn whole(visit: &Visit, current: Section, view: &View) -> Html<String> {
    let searched = if current == Section::Find { pages::Find::searched(visit) } else { String::new() };
    let header = html! {
        // On a narrow screen, the navigation is a popover, which needs no script.
        button #menu popovertarget="sections" { "Menu" }
        form #search role="search" aria-label="The whole cluster" action=(pages::Find::PATH) {
            input type="search" name="text" value=(searched) required autocapitalize="none"
                aria-label="Topic, queue, group or message ID" placeholder="Topic, queue, group or message ID";
            button { "Go" }
        }
        #vitals data-live { (vitals(&visit.summary)) }
        label #live hidden { input type="checkbox" checked; span { "Live" } }
        @if let Some(user) = visit.client.user() {
            form method="post" action=(LOGOUT_PATH) { (visit.token) button { "Log out " (user) } }
        }
    };
    document(view, &header, &navigation(current), visit.notice.as_ref())
}

fn navigation(current: Section) -> Markup {
    html! {
        nav #sections aria-label="Sections" popover {
            @for (task, links) in NAVIGATION {
                div role="group" aria-label=[(!task.is_empty()).then_some(task)] {
                    @if !task.is_empty() { span aria-hidden="true" { (task) } }
                    @for (section, name, path) in *links {
                        a href=(path) aria-current=[(*section == current).then_some("page")] { (name) }
                    }
                }
            }
        }
    }
}

/// Returns a page that shows nothing of the cluster.
pub(super) fn bare(view: &View) -> Html<String> {
    document(view, &html! {}, &html! {}, None)
}

fn document(view: &View, header: &Markup, navigation: &Markup, notice: Option<&Notice>) -> Html<String> {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (view.title) " · Highwater" }
                link rel="icon" href="/favicon.ico";
                link rel="stylesheet" href="/console/style.css";
                script src="/console/script.js" defer {}
            }
            body {
                header {
                    a.skip href="#content" { "Skip to the content" }
                    a.brand href=(pages::Overview::PATH) { img src="/favicon.ico" alt=""; "Highwater" }
                    (header)
                }
                (navigation)
                main #content {
                    p #stale.notice.bad role="alert" hidden { "This page cannot be refreshed. Its content may be out of date." }
                    h1 { (view.title) }
                    @if let Some(notice) = notice { (notice) }
                    (view.body)
                }
            }
        }
    };
    Html(with_printable_text(&page.into_string()))
}

/// Escapes the characters between the tags that would reorder or hide text. Attributes stay, because forms send them back.
fn with_printable_text(page: &str) -> String {
    let mut shown = String::with_capacity(page.len());
    // The templates have escaped each angle bracket that is not part of a tag.
    for part in page.split_inclusive('>') {
        let (text, tag) = part.split_at(part.find('<').unwrap_or(part.len()));
        shown += &printable_lines(text);
        shown += tag;
    }
    shown
}

fn vitals(summary: &Summary) -> Markup {
    let (nodes, silent) = (summary.nodes as u64, summary.nodes.saturating_sub(summary.nodes_answering));
    let leaderless: u64 = summary.topics.values().map(|topic| u64::from(topic.leaderless)).sum();
    let dead: u64 = summary.queues.values().map(QueueSummary::dead_letters).sum();
    html! {
        @if silent == 0 {
            a.badge.good href=(pages::Nodes::PATH) { (counted(nodes, "node")) " up" }
        } @else {
            a.badge.bad href=(pages::Nodes::PATH) { (silent) " of " (counted(nodes, "node")) " down" }
        }
        @if leaderless > 0 { a.badge.bad href=(pages::Nodes::PATH) { (counted(leaderless, "partition")) " without a leader" } }
        @if dead > 0 { a.badge.warn href=(pages::DeadQueues::PATH) { (counted(dead, "dead letter")) } }
    }
}

impl Render for Notice {
    fn render(&self) -> Markup {
        html! { .notice.good role="status" { p { (self.text) } (command_line(&self.command)) } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_reorder_a_page_and_a_form_keeps_it() {
        let name = "<a>\u{202e}";
        let Html(page) = bare(&View::new("Names", html! { option value=(name) { (name) } }));
        assert!(page.contains("<option value=\"&lt;a&gt;\u{202e}\">&lt;a&gt;\\u202e</option>"), "{page}");
    }
}
