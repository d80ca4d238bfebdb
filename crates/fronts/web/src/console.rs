//! What the HTTP front needs from the console, which shares its port.

use axum::extract::Request;
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use futures_util::future::BoxFuture;
use highwater_service::Guest;

use crate::problem::Problem;

/// The pages for browsers. The HTTP front checks each request, and logs its client in.
pub trait Console: Send + Sync {
    /// Returns whether a path is served without a login.
    fn is_public(&self, path: &str) -> bool;

    /// Returns the session that the cookies of a request name.
    fn session<'a>(&self, headers: &'a HeaderMap) -> Option<&'a str>;

    /// Answers a request for a public path.
    fn answer_guest(&self, guest: Guest, request: Request) -> BoxFuture<'_, Response>;

    /// Answers a request that has a [`Client`](crate::client::Client) in its extensions.
    fn answer(&self, request: Request) -> BoxFuture<'_, Response>;

    /// Answers a request that was not let in.
    fn refusal(&self, problem: Problem, uri: &Uri) -> Response;

    /// Samples the cluster for the charts, until the future is dropped.
    fn sample(&self, node: highwater_service::Client) -> BoxFuture<'static, ()>;
}
