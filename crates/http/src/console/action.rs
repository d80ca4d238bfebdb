//! The steps of every change that a form asks for.

use axum::extract::Request;
use axum::response::{IntoResponse, Redirect, Response};
use maud::{Markup, html};
use serde::de::DeserializeOwned;

use super::cookies::{FormToken, Notice};
use super::layout::Section;
use super::page::{View, Visit};
use super::widgets::{command_line, hidden};
use crate::api::parse_form;
use crate::body;
use crate::client::Client;
use crate::problem::Result;

/// The field that the form of a preview adds: the time of the preview, in milliseconds.
const CONFIRMED: &str = "confirmed";

/// A change. Its fields are those of its form.
pub(super) trait Action: DeserializeOwned + Send + Sync + 'static {
    const PATH: &'static str;
    const SECTION: Section;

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

pub(super) async fn perform<A: Action>(client: Client, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let step = async {
        let form = body::small(&client.context, body).await?;
        FormToken::of(&head.headers).check(&form)?;
        let (action, mut fields): (A, Vec<(String, String)>) = (parse_form(&form)?, parse_form(&form)?);
        let (command, next) = (action.command(), action.next());
        if fields.iter().all(|(name, _)| name != CONFIRMED)
            && let Some(preview) = action.preview(&client).await?
        {
            fields.push((CONFIRMED.to_owned(), client.clock().now().as_ms().to_string()));
            return Ok(Step::Show(question(A::PATH, preview, &fields, &command, &next)));
        }
        Ok(done(&Notice { text: action.run(&client).await?, command }, &next))
    };
    let view = match step.await {
        Ok(Step::Leave(response)) => return response,
        Ok(Step::Show(view)) => Ok(view),
        Err(problem) => Err(problem),
    };
    Visit::new(client, head.uri, &head.headers, false).await.answer(A::SECTION, view)
}

fn question(path: &str, preview: Preview, fields: &[(String, String)], command: &str, next: &str) -> View {
    let body = html! {
        p.muted { "This is a preview. Nothing has changed yet." }
        (preview.body)
        (command_line(command))
        form method="post" action=(path) {
            (hidden(fields))
            button.primary { (preview.order) }
            a.button href=(next) { "Cancel" }
        }
    };
    View::new(format!("{}?", preview.order), body)
}

/// Leads on to the next page, so that reloading does not repeat the change.
fn done(notice: &Notice, next: &str) -> Step {
    match notice.attach(Redirect::to(next).into_response()) {
        Some(response) => Step::Leave(response),
        None => Step::Show(View::new("Done", html! { (notice) p { a.button href=(next) { "Continue" } } })),
    }
}
