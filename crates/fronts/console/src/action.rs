//! The steps of every change that a form asks for.

use axum::extract::Request;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{MethodRouter, post};
use futures_util::future::BoxFuture;
use highwater_web::body;
use highwater_web::form::parse_form;
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::de::DeserializeOwned;

use super::cookies::{FormToken, Notice};
use super::layout::Section;
use super::page::{Needs, View, Visit};
use super::widgets::{command_line, hidden};
use crate::client::Client;

/// The field that the form of a preview adds: the time of the preview, in milliseconds.
const CONFIRMED: &str = "confirmed";

/// A change. Its fields are those of its form.
pub(super) trait Action: DeserializeOwned + Send + Sync + 'static {
    const PATH: &'static str;
    const SECTION: Section;
    /// True if [`Action::run`] returns a secret. It is shown in the answer, and so never passes through a cookie.
    const RETURNS_SECRET: bool = false;

    /// Returns the command line that does the same.
    fn command(&self) -> String;

    /// Returns the address of the page that follows.
    fn next(&self) -> String {
        Self::SECTION.path().to_owned()
    }

    /// Returns what would happen, if the change needs a second look.
    fn preview(&self, _: &Client) -> impl Future<Output = Result<Option<Preview>>> + Send {
        async { Ok(None) }
    }

    /// Makes the change, and says what it did.
    fn run(&self, client: &Client) -> impl Future<Output = Result<String>> + Send;
}

pub(super) struct Preview {
    /// The change as an order, such as "Delete the topic": the question, and the text of the button.
    pub(super) order: String,
    pub(super) body: Markup,
}

/// Returns the form of an action, with fields whose values are fixed.
pub(super) fn form<A: Action>(visit: &Visit, fixed: &[(&str, &str)], content: Markup) -> Markup {
    html! { form method="post" action=(A::PATH) { (visit.token) (hidden(fixed)) (content) } }
}

/// Returns the same behind a heading that opens it, and with a button of the same text.
pub(super) fn folded_form<A: Action>(visit: &Visit, order: &str, fixed: &[(&str, &str)], fields: Markup) -> Markup {
    html! { details.action { summary { (order) } (form::<A>(visit, fixed, html! { (fields) button.primary { (order) } })) } }
}

enum Step {
    Show(View),
    Leave(Response),
}

/// An [`Action`] without its type, so that the steps that all actions share are compiled once.
#[derive(Clone, Copy)]
pub(super) struct AnyAction {
    path: &'static str,
    section: Section,
    returns_secret: bool,
    parse: fn(&[u8]) -> Result<Box<dyn Parsed>>,
}

/// An action with the values of its form.
trait Parsed: Send + Sync {
    fn command_and_next(&self) -> (String, String);
    fn boxed_preview<'a>(&'a self, client: &'a Client) -> BoxFuture<'a, Result<Option<Preview>>>;
    fn boxed_run<'a>(&'a self, client: &'a Client) -> BoxFuture<'a, Result<String>>;
}

impl<A: Action> Parsed for A {
    fn command_and_next(&self) -> (String, String) {
        (self.command(), self.next())
    }

    fn boxed_preview<'a>(&'a self, client: &'a Client) -> BoxFuture<'a, Result<Option<Preview>>> {
        Box::pin(self.preview(client))
    }

    fn boxed_run<'a>(&'a self, client: &'a Client) -> BoxFuture<'a, Result<String>> {
        Box::pin(self.run(client))
    }
}

impl AnyAction {
    pub(super) fn of<A: Action>() -> Self {
        Self {
            path: A::PATH,
            section: A::SECTION,
            returns_secret: A::RETURNS_SECRET,
            parse: |form| Ok(Box::new(parse_form::<A>(form)?)),
        }
    }

    /// The address of an action stays in the browser after a preview. Opened again, it leads to the action's section.
    pub(super) fn route(self) -> MethodRouter {
        post(move |client, request| self.perform(client, request)).get(async move || Redirect::to(self.section.path()))
    }

    async fn perform(self, client: Client, request: Request) -> Response {
        let (head, body) = request.into_parts();
        let step = async {
            let form = body::small(&client, body).await?;
            FormToken::of(&head.headers).check(&form)?;
            let (action, mut fields): (_, Vec<(String, String)>) = ((self.parse)(&form)?, parse_form(&form)?);
            let (command, next) = action.command_and_next();
            if fields.iter().all(|(name, _)| name != CONFIRMED)
                && let Some(preview) = action.boxed_preview(&client).await?
            {
                fields.push((CONFIRMED.to_owned(), client.clock().now().as_ms().to_string()));
                return Ok(Step::Show(question(self.path, preview, &fields, &command, &next)));
            }
            let notice = Notice { text: action.boxed_run(&client).await?, command };
            Ok(if self.returns_secret { Step::Show(secret(&notice, &next)) } else { done(&notice, &next) })
        };
        let view = match step.await {
            Ok(Step::Leave(response)) => return response,
            Ok(Step::Show(view)) => Ok(view),
            Err(problem) => Err(problem),
        };
        match Visit::new(client, head.uri.clone(), &head.headers, Needs::default()).await {
            Ok(visit) => visit.answer(self.section, view),
            // The error of the action may say that its outcome is unknown, which a refusal must not hide.
            Err(problem) => crate::routes::refusal(view.err().unwrap_or(problem), &head.uri),
        }
    }
}

fn question(path: &str, preview: Preview, fields: &[(String, String)], command: &str, next: &str) -> View {
    let body = html! {
        p.muted { "This is a preview. Nothing has changed yet." }
        (preview.body)
        (command_line(command))
        form method="post" action=(path) {
            (hidden(fields))
            button.primary { (preview.order) }
            a.button href=(next) { "Go back" }
        }
    };
    View::new(format!("{}?", preview.order), body)
}

fn secret(Notice { text, command }: &Notice, next: &str) -> View {
    let body = html! {
        .notice.good role="status" {
            p { "Copy the secret now. The cluster does not keep it, so it cannot be shown again." }
            #secret.command { pre { code { (text) } } }
        }
        (command_line(command))
        p { a.button href=(next) { "Continue" } }
    };
    View::new("Created", body)
}

/// Leads on to the next page, so that reloading does not repeat the change.
fn done(notice: &Notice, next: &str) -> Step {
    match notice.attach(Redirect::to(next).into_response()) {
        Some(response) => Step::Leave(response),
        None => Step::Show(View::new("Done", html! { (notice) p { a.button href=(next) { "Continue" } } })),
    }
}
