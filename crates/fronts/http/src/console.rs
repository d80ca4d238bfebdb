//! The console: pages that the node renders, and that work without JavaScript.
//!
//! A [`Page`] shows something, and an [`Action`] changes something. Every action passes the same steps in `action`: the
//! check against forged requests, a preview where it has one, and the command line that does the same.
//!
//! Invariant: what users wrote reaches a page only through maud, which escapes it.

mod action;
mod actions;
mod causes;
mod chart;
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
mod queue_settings;
mod records;
mod search;
mod status;
mod widgets;

use axum::Router;
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{MethodRouter, get, post};

use self::action::{Action, AnyAction};
pub(crate) use self::cookies::session;
pub(crate) use self::history::{History, sample};
pub(crate) use self::login::Browser;
use self::page::{AnyPage, Page};
use crate::problem::Problem;

/// The files that pages load: path, type and content.
const ASSETS: [(&str, &str, &str); 3] = [
    ("/console/style.css", "text/css; charset=utf-8", include_str!("console/assets/style.css")),
    ("/console/script.js", "text/javascript; charset=utf-8", include_str!("console/assets/script.js")),
    ("/favicon.ico", "image/svg+xml", include_str!("console/assets/icon.svg")),
];

pub(crate) fn routes() -> Router {
    let home = || get(async || Redirect::to(pages::Overview::PATH));
    let routes = [
        ("/", home()),
        ("/console/", home()),
        (login::PATH, get(login::show).post(login::log_in)),
        (login::LOGOUT_PATH, post(login::log_out)),
        (export::PATH, get(export::download)),
        (export::DEAD_PATH, get(export::download_dead)),
        (export::VALUE_PATH, get(export::download_value)),
        page::<pages::Overview>(),
        page::<pages::Topics>(),
        page::<pages::Topic>(),
        page::<pages::Messages>(),
        page::<pages::Message>(),
        page::<pages::Find>(),
        page::<pages::Groups>(),
        page::<pages::Group>(),
        page::<pages::Queues>(),
        page::<pages::Queue>(),
        page::<pages::DeadQueues>(),
        page::<pages::DeadLetters>(),
        page::<pages::Mirrors>(),
        page::<pages::Webhooks>(),
        page::<pages::Webhook>(),
        page::<pages::VirtualHosts>(),
        page::<pages::Exchanges>(),
        page::<pages::Exchange>(),
        page::<pages::Bindings>(),
        page::<pages::NamedQueues>(),
        page::<pages::Connections>(),
        page::<pages::Consumers>(),
        page::<pages::Clients>(),
        page::<pages::Nodes>(),
        page::<pages::Users>(),
        page::<pages::Tokens>(),
        page::<pages::Rules>(),
        page::<pages::Audit>(),
    ];
    let assets = ASSETS.map(|(path, kind, content)| {
        (path, get(async move || ([(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, "max-age=300")], content)))
    });
    let unknown = async |uri: Uri| {
        refusal(Problem::new(StatusCode::NOT_FOUND, "unknown-page", "the console has no such page"), &uri)
    };
    routes
        .into_iter()
        .chain(all_actions())
        .chain(assets)
        .fold(Router::new(), |router, (path, route)| router.route(path, route))
        .fallback(unknown)
}

fn all_actions() -> Vec<(&'static str, MethodRouter)> {
    vec![
        action::<actions::CreateTopic>(),
        action::<actions::ChangeSetting>(),
        action::<actions::AddPartitions>(),
        action::<actions::DeleteTopic>(),
        action::<actions::SendMessage>(),
        action::<actions::Seek>(),
        action::<actions::DeleteGroup>(),
        action::<actions::SetQueue>(),
        action::<actions::PurgeQueue>(),
        action::<actions::DeleteQueue>(),
        action::<actions::Pause>(),
        action::<actions::MoveMessage>(),
        action::<actions::MoveDeadLetters>(),
        action::<actions::ReplayQueue>(),
        action::<actions::KeepHistory>(),
        action::<actions::DeclareQueue>(),
        action::<actions::CreateSqsQueue>(),
        action::<actions::ChangeBinding>(),
        action::<actions::PublishToExchange>(),
        action::<actions::CloseConnection>(),
        action::<actions::Drain>(),
        action::<actions::MovePartition>(),
        action::<actions::Balance>(),
        action::<actions::CreateUser>(),
        action::<actions::SetPassword>(),
        action::<actions::SetRoles>(),
        action::<actions::DeleteUser>(),
        action::<actions::CreateToken>(),
        action::<actions::DeleteToken>(),
        action::<actions::ChangeRule>(),
        action::<actions::TestWebhook>(),
        action::<actions::DeleteWebhook>(),
    ]
}

fn page<P: Page>() -> (&'static str, MethodRouter) {
    (P::PATH, AnyPage::of::<P>().route())
}

fn action<A: Action>() -> (&'static str, MethodRouter) {
    (A::PATH, AnyAction::of::<A>().route())
}

/// Returns whether a path is served without a login.
pub(crate) fn is_public(path: &str) -> bool {
    [login::PATH, login::LOGOUT_PATH].contains(&path) || ASSETS.iter().any(|(asset, ..)| *asset == path)
}

/// Answers a request that was not let in.
pub(crate) fn refusal(problem: Problem, uri: &Uri) -> Response {
    match problem.status() {
        StatusCode::UNAUTHORIZED => {
            Redirect::to(&widgets::address(login::PATH, &[("next", &uri.to_string())])).into_response()
        }
        status => (status, layout::bare(&page::View::of_problem(&problem))).into_response(),
    }
}
