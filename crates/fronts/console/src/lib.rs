//! The console: pages that the node renders, and that work without JavaScript.
//!
//! A `Page` shows something, and an `Action` changes something. Every action passes the same steps in `action`: the
//! check against forged requests, a preview where it has one, and the command line that does the same.
//!
//! Invariant: what users wrote reaches a page only through maud, which escapes it.

mod action;
mod actions;
mod causes;
mod chart;
mod client;
mod command;
mod cookies;
mod dead_search;
mod decoding;
mod escapes;
mod export;
mod forecast;
mod held_back;
mod history;
mod layout;
mod login;
mod needle;
mod page;
mod pages;
mod problems;
mod progress;
mod queue_settings;
mod records;
mod routes;
mod search;
mod status;
mod widgets;

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderMap, Uri};
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use highwater_service::Guest;
use highwater_web::console::Console;
use highwater_web::problem::Problem;
use tower_service::Service as _;

use self::history::History;
use self::login::Browser;

/// The settings of the console.
#[derive(Clone, Debug)]
pub struct Options {
    /// The schemas with which it decodes records.
    pub schemas: highwater_schemas::Decoder,
    /// The topic that it shows as the audit.
    pub audit_topic: Option<String>,
}

/// What all pages share.
struct State {
    options: Options,
    history: History,
}

struct Pages {
    state: Arc<State>,
    router: Router,
}

/// Returns the console, for the HTTP front to serve.
pub fn console(options: Options) -> Box<dyn Console> {
    let state = Arc::new(State { options, history: History::default() });
    Box::new(Pages { state, router: routes::all() })
}

impl Console for Pages {
    fn is_public(&self, path: &str) -> bool {
        routes::is_public(path)
    }

    fn session<'a>(&self, headers: &'a HeaderMap) -> Option<&'a str> {
        cookies::session(headers)
    }

    fn answer_guest(&self, guest: Guest, mut request: Request) -> BoxFuture<'_, Response> {
        request.extensions_mut().insert(Browser { guest });
        self.answer(request)
    }

    fn answer(&self, mut request: Request) -> BoxFuture<'_, Response> {
        request.extensions_mut().insert(Arc::clone(&self.state));
        Box::pin(async move { self.router.clone().call(request).await.into_response() })
    }

    fn refusal(&self, problem: Problem, uri: &Uri) -> Response {
        routes::refusal(problem, uri)
    }

    fn sample(&self, node: highwater_service::Client) -> BoxFuture<'static, ()> {
        Box::pin(history::sample(Arc::clone(&self.state), node))
    }
}
