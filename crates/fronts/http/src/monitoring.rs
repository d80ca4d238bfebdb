//! Metrics and health.
//!
//! ```text
//!   GET /metrics   the metrics for Prometheus, in its text formats
//!   GET /healthz   200 while the process runs, from the moment its ports are bound
//!   GET /readyz    200 while the node serves clients, else 503; one line of text says which
//! ```

mod encode;
mod state;

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use highwater_runtime as runtime;
use highwater_service::front::Stage;
use highwater_service::metrics::{Family, Scrape};
use highwater_web::body::holding;

use self::encode::Format;
pub(crate) use self::state::PageState;

pub(crate) const PATHS: &str = "GET /metrics, /healthz or /readyz; the API is under /v1, the console under /console";

pub(crate) fn routes(state: Arc<PageState>) -> Router {
    Router::new()
        .route("/metrics", get(metrics))
        .route("/healthz", get(healthz))
        .route("/readyz", get(readyz))
        .method_not_allowed_fallback(no_such_method)
        .fallback(no_such_page)
        .with_state(state)
}

async fn metrics(
    State(state): State<Arc<PageState>>,
    Extension(scrape): Extension<Scrape>,
    headers: HeaderMap,
) -> Response {
    let Some(place) = state.place().await else {
        return (StatusCode::SERVICE_UNAVAILABLE, "the node is stopping\n").into_response();
    };
    let ready = Family::gauge("ready", "1 while the node serves clients, as reported by /readyz");
    let mut families = vec![ready.of(state.stage() == Stage::Serving)];
    families.extend(scrape.gather().await);
    let accepted = headers.get(header::ACCEPT).and_then(|accepted| accepted.to_str().ok()).unwrap_or_default();
    let format = Format::of(accepted);
    match runtime::blocking(move || encode::text(families, format)).await {
        Ok(Ok(text)) => {
            let page = holding(text.into(), place);
            ([(header::CONTENT_TYPE, format.content_type())], page).into_response()
        }
        // Neither happens: writing to a string does not fail, and the runtime does not stop while it serves.
        _ => (StatusCode::INTERNAL_SERVER_ERROR, "cannot encode the metrics\n").into_response(),
    }
}

async fn healthz() -> &'static str {
    "alive\n"
}

async fn readyz(State(state): State<Arc<PageState>>) -> (StatusCode, &'static str) {
    readiness(state.stage())
}

/// Returns whether a node in this stage serves clients, as a status and a line of text.
pub(crate) const fn readiness(stage: Stage) -> (StatusCode, &'static str) {
    match stage {
        Stage::Serving => (StatusCode::OK, "ready\n"),
        Stage::Starting => {
            let text = "not ready: the node is starting, or waits for a majority of its cluster\n";
            (StatusCode::SERVICE_UNAVAILABLE, text)
        }
        Stage::Isolated => {
            let text = "not ready: the node is cut off from its cluster; check the other nodes and the network\n";
            (StatusCode::SERVICE_UNAVAILABLE, text)
        }
        Stage::Stopping => (StatusCode::SERVICE_UNAVAILABLE, "not ready: the node is stopping\n"),
    }
}

async fn no_such_method() -> (StatusCode, String) {
    (StatusCode::METHOD_NOT_ALLOWED, format!("method not allowed: {PATHS}\n"))
}

async fn no_such_page(uri: Uri) -> (StatusCode, String) {
    (StatusCode::NOT_FOUND, format!("unknown path {}: {PATHS}\n", uri.path()))
}
