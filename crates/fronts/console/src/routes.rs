//! The paths of all pages, actions and files.

use axum::Router;
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{MethodRouter, get, post};
use highwater_web::problem::Problem;

use crate::action::{Action, AnyAction};
use crate::page::{AnyPage, Page, View};
use crate::{actions, export, layout, login, pages, widgets};

/// The files that pages load: path, type and content.
const ASSETS: [(&str, &str, &str); 3] = [
    ("/console/style.css", "text/css; charset=utf-8", include_str!("assets/style.css")),
    ("/console/script.js", "text/javascript; charset=utf-8", include_str!("assets/script.js")),
    ("/favicon.ico", "image/svg+xml", include_str!("assets/icon.svg")),
];

pub(crate) fn all() -> Router {
    let home = || get(async || Redirect::to(pages::Overview::PATH));
    let routes = [
        ("/", home()),
        ("/console/", home()),
        (login::PATH, get(login::show).post(login::log_in)),
        (login::LOGOUT_PATH, post(login::log_out)),
        (export::PATH, get(export::download)),
        (export::DEAD_PATH, get(export::download_dead)),
        (export::VALUE_PATH, get(export::download_value)),
    ];
    let assets = ASSETS.map(|(path, kind, content)| {
        (path, get(async move || ([(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, "max-age=300")], content)))
    });
    let unknown = async |uri: Uri| {
        refusal(Problem::new(StatusCode::NOT_FOUND, "unknown-page", "the console has no such page"), &uri)
    };
    routes
        .into_iter()
        .chain(all_pages())
        .chain(all_actions())
        .chain(assets)
        .fold(Router::new(), |router, (path, route)| router.route(path, route))
        .fallback(unknown)
}

fn all_pages() -> Vec<(&'static str, MethodRouter)> {
    vec![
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
        page::<pages::Schedules>(),
        page::<pages::Schedule>(),
        page::<pages::Webhooks>(),
        page::<pages::Webhook>(),
        page::<pages::VirtualHosts>(),
        page::<pages::Exchanges>(),
        page::<pages::Exchange>(),
        page::<pages::Bindings>(),
        page::<pages::NamedQueues>(),
        page::<pages::Connections>(),
        page::<pages::Consumers>(),
        page::<pages::Policies>(),
        page::<pages::Policy>(),
        page::<pages::SnsTopics>(),
        page::<pages::SnsTopic>(),
        page::<pages::Clients>(),
        page::<pages::Nodes>(),
        page::<pages::Moves>(),
        page::<pages::Users>(),
        page::<pages::Tokens>(),
        page::<pages::Rules>(),
        page::<pages::Audit>(),
    ]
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
        action::<actions::LimitTenant>(),
        action::<actions::MoveDeadLetters>(),
        action::<actions::ReplayQueue>(),
        action::<actions::KeepHistory>(),
        action::<actions::DeclareQueue>(),
        action::<actions::CreateSqsQueue>(),
        action::<actions::ChangeBinding>(),
        action::<actions::PublishToExchange>(),
        action::<actions::SetPolicy>(),
        action::<actions::DeletePolicy>(),
        action::<actions::CreateSnsTopic>(),
        action::<actions::DeleteSnsTopic>(),
        action::<actions::CloseConnection>(),
        action::<actions::Drain>(),
        action::<actions::MovePartition>(),
        action::<actions::CancelMove>(),
        action::<actions::Balance>(),
        action::<actions::StopBalance>(),
        action::<actions::SetAutopilot>(),
        action::<actions::CreateUser>(),
        action::<actions::SetPassword>(),
        action::<actions::SetRoles>(),
        action::<actions::DeleteUser>(),
        action::<actions::CreateToken>(),
        action::<actions::DeleteToken>(),
        action::<actions::ChangeRule>(),
        action::<actions::SetSchedule>(),
        action::<actions::PauseSchedule>(),
        action::<actions::DeleteSchedule>(),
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
        status => (status, layout::bare(&View::of_problem(&problem))).into_response(),
    }
}
