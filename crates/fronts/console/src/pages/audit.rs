//! The audit: who changed what, and what was refused.

use highwater_web::problem::Result;
use maud::html;
use serde::Deserialize;

use super::messages::{TIME_LIMIT, results};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::search::Search;
use crate::widgets::{PAGE_ROWS, counted, empty, or_dash, table, time};

#[derive(Deserialize)]
#[serde(transparent)]
pub(crate) struct Audit(Search);

/// A record of the audit's topic.
#[derive(Deserialize)]
struct Event {
    time_ms: i64,
    user: String,
    address: String,
    operation: String,
    resource: String,
    about: Option<String>,
    allowed: bool,
    /// Missing in the records of earlier releases, like `outcome` and `error`.
    action: Option<String>,
    outcome: Option<String>,
    error: Option<String>,
    skipped: Option<u64>,
}

impl Page for Audit {
    const PATH: &'static str = "/console/audit";
    const SECTION: Section = Section::Audit;

    async fn view(self, visit: &Visit) -> Result<View> {
        let Some(topic) = visit.client.console.options.audit_topic.clone() else {
            let text = html! { "Audit logging is off. To record changes and denied requests, set " code { "auth.audit_topic" } " on every node." };
            return Ok(View::new("Audit", empty(text)));
        };
        let search = Search { topic, ..self.0 };
        let found = match search.run(&visit.client, PAGE_ROWS, TIME_LIMIT).await {
            Err(problem) if problem.status() == axum::http::StatusCode::NOT_FOUND => {
                return Ok(View::new("Audit", empty("Nothing is recorded yet.")));
            }
            found => found?,
        };
        let events = found.messages.iter().filter_map(|(_, record)| highwater_json::read::<Event>(record.value()).ok());
        let rows = html! {
            @for event in events {
                tr.stacked {
                    td { (time(event.time_ms)) }
                    td { (or_dash(Some(event.user).filter(|user| !user.is_empty()))) }
                    td.whole { (event.address) }
                    td.whole title=(event.operation) { (event.action.as_ref().unwrap_or(&event.operation)) }
                    td {
                        @match event.about {
                            Some(about) if event.resource == "cluster" => (about),
                            Some(about) => { (event.resource) ", " (about) },
                            None => (event.resource),
                        }
                    }
                    td {
                        @match event.outcome.as_deref() {
                            _ if !event.allowed => span.badge.bad { "refused" },
                            Some("ok") => "done",
                            Some(outcome) => span.badge.bad title=[event.error] { (outcome) },
                            None => "allowed",
                        }
                    }
                }
                @if let Some(skipped) = event.skipped {
                    tr { td.muted colspan="6" { (counted(skipped, "event")) " could not be recorded." } }
                }
            }
        };
        let body = html! {
            form role="search" {
                label.grow { "Search" input type="search" name="search" value=(search.search); }
                label.grow { "From a time" input name="from" value=(search.from) placeholder="-2h, 2026-01-31"; }
                button { "Show" }
            }
            (results(visit, &search, &found, table("Events", &["Time", "User", "Address", "Operation", "On", "Result"], rows)))
        };
        Ok(View::new("Audit", body))
    }
}
