//! What all pages have in common: their query, the counts of the cluster, and the way in which they fail.

use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use futures_util::future::BoxFuture;
use highwater_service::summary::{QueueSummary, Summary};
use highwater_types::{Operation, ResourceKind, TopicName};
use highwater_web::form::parse_form;
use highwater_web::problem::{Outcome, Problem, Result};
use maud::{Markup, html};
use serde::de::DeserializeOwned;

use super::cookies::{FormToken, Notice};
use super::layout::{self, Section};
use super::widgets::{address, sentence};
use crate::client::Client;

/// A page. Its fields are its query.
pub(super) trait Page: DeserializeOwned + Send + 'static {
    const PATH: &'static str;
    const SECTION: Section;
    /// True if the page needs the consumer groups in [`Visit::summary`].
    const HAS_GROUPS: bool = false;
    /// True if the page needs the delayed messages of all queues in [`Visit::summary`].
    const HAS_DELAYS: bool = false;

    fn view(self, visit: &Visit) -> impl Future<Output = Result<View>> + Send;
}

/// The part of a page below the navigation.
pub(super) struct View {
    pub(super) title: String,
    pub(super) body: Markup,
}

impl View {
    pub(super) fn new(title: impl Into<String>, body: Markup) -> Self {
        Self { title: title.into(), body }
    }

    pub(super) fn of_problem(problem: &Problem) -> Self {
        let body = html! {
            .notice.bad role="alert" {
                p { (sentence(&problem.detail)) }
                @if problem.outcome == Outcome::Unknown {
                    p { "The operation may have succeeded anyway. Check before you try again." }
                } @else if problem.retryable {
                    p { "This is usually resolved within seconds." }
                }
            }
            p { a href="/console" data-back { "Back" } }
        };
        Self::new(&problem.title, body)
    }
}

/// What a page needs in [`Visit::summary`] beyond the counts that every page shows.
#[derive(Clone, Copy, Default)]
pub(super) struct Needs {
    groups: bool,
    delays: bool,
}

/// One request of a browser.
pub(super) struct Visit {
    pub(super) client: Client,
    pub(super) summary: Summary,
    pub(super) token: FormToken,
    pub(super) notice: Option<Notice>,
    uri: Uri,
}

impl Visit {
    pub(super) async fn new(client: Client, uri: Uri, headers: &HeaderMap, needs: Needs) -> Result<Self> {
        let summary =
            if needs.delays { client.summary_with_delays(needs.groups) } else { client.summary(needs.groups) };
        let summary = summary.await?;
        // A refresh in the background, perhaps of another tab, leaves the notice for the page that it is meant for.
        let notice = Notice::of(headers).filter(|_| !headers.contains_key("highwater-refresh"));
        let mut visit = Self { client, summary, token: FormToken::of(headers), notice, uri };
        if let Some(uri) = visit.with_topic_of_key() {
            visit.uri = uri;
        }
        Ok(visit)
    }

    /// Returns the address with the name of the topic, if its parameter `topic` is the key of a stream.
    fn with_topic_of_key(&self) -> Option<Uri> {
        let given = self.parameter("topic");
        if given.is_empty() || TopicName::new(&given).is_ok() {
            return None;
        }
        let (topic, _) = self.summary.streams.iter().find(|(_, key)| **key == given)?;
        self.with(&[("topic", topic.as_str())]).parse::<Uri>().ok()
    }

    /// Returns whether to offer something. The service checks it again when it is done.
    pub(super) fn offers(&self, operation: Operation, resource: ResourceKind, name: &str) -> bool {
        self.client.allowed_operations(resource, name).contains(&operation)
    }

    /// Returns the name by which the clients of a queue know it.
    pub(super) fn queue_name<'a>(&'a self, topic: &str, group: &'a str) -> &'a str {
        self.queue(topic, group).map_or(group, |counts| &counts.listing.name)
    }

    /// Returns the name by which the clients of a topic know it, which for a stream is its key.
    pub(super) fn topic_name<'a>(&'a self, topic: &'a str) -> &'a str {
        self.summary.streams.get(topic).map_or(topic, String::as_str)
    }

    pub(super) fn queue(&self, topic: &str, group: &str) -> Option<&QueueSummary> {
        TopicName::new(topic).ok().and_then(|topic| self.summary.queues.get(&(topic, group.to_owned())))
    }

    /// Says what the counts of the queues lack.
    pub(super) fn omissions(&self) -> Markup {
        html! { #omissions data-live { @for text in self.summary.omissions() { p.notice.warn { (sentence(&text)) } } } }
    }

    fn query(&self) -> Vec<(String, String)> {
        parse_form(self.uri.query().unwrap_or_default().as_bytes()).unwrap_or_default()
    }

    /// Returns a parameter of the query; empty if it is missing.
    pub(super) fn parameter(&self, name: &str) -> String {
        self.query().into_iter().find(|(found, _)| found == name).unwrap_or_default().1
    }

    /// Returns the address of this page with other values for some parameters.
    pub(super) fn with(&self, changes: &[(&str, &str)]) -> String {
        let query = self.query();
        let kept = query.iter().filter(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
        let all: Vec<_> =
            kept.map(|(name, value)| (name.as_str(), value.as_str())).chain(changes.iter().copied()).collect();
        address(self.uri.path(), &all)
    }

    pub(super) fn answer(&self, section: Section, view: Result<View>) -> Response {
        let (status, view) = match view {
            Ok(view) => (StatusCode::OK, view),
            Err(problem) => (problem.status(), View::of_problem(&problem)),
        };
        let mut response = (status, layout::whole(self, section, &view)).into_response();
        self.token.keep(&mut response);
        if self.notice.is_some() {
            Notice::clear(&mut response);
        }
        response
    }
}

/// A [`Page`] without its type, so that the steps that all pages share are compiled once.
#[derive(Clone, Copy)]
pub(super) struct AnyPage {
    section: Section,
    needs: Needs,
    view: fn(&Visit) -> BoxFuture<'_, Result<View>>,
}

impl AnyPage {
    pub(super) fn of<P: Page>() -> Self {
        Self {
            section: P::SECTION,
            needs: Needs { groups: P::HAS_GROUPS, delays: P::HAS_DELAYS },
            view: |visit| {
                Box::pin(async { parse_form::<P>(visit.uri.query().unwrap_or_default().as_bytes())?.view(visit).await })
            },
        }
    }

    pub(super) fn route(self) -> MethodRouter {
        get(async move |client: Client, uri: Uri, headers: HeaderMap| {
            match Visit::new(client, uri.clone(), &headers, self.needs).await {
                Ok(visit) => visit.answer(self.section, (self.view)(&visit).await),
                Err(problem) => crate::routes::refusal(problem, &uri),
            }
        })
    }
}
