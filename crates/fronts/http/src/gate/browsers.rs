//! Keeps the web pages that somebody opens from acting on a node that their browser can reach.

use std::net::IpAddr;

use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use highwater_web::problem::{Problem, Result};

/// What pages of the console may do: load their own files, and send their own forms.
pub(super) const CONTENT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// Refuses names of the internet, because any web page can make its own name lead to this port.
pub(super) fn check_host(headers: &HeaderMap, forwarded: Option<&str>, hosts: &[String]) -> Result<()> {
    let is_own = |authority: Authority| {
        let name = authority.host();
        name.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>().is_ok()
            || !name.contains('.')
            || name.ends_with(".localhost")
            || hosts.iter().any(|own| own.eq_ignore_ascii_case(name))
    };
    // Both, because a proxy that keeps `Host` may pass on the other header as a page has set it.
    let mut names =
        headers.get(header::HOST).map(HeaderValue::as_bytes).into_iter().chain(forwarded.map(str::as_bytes));
    if names.all(|name| Authority::try_from(name).is_ok_and(is_own)) {
        return Ok(());
    }
    let text = "this host name is not allowed; use an IP address or localhost, or add the name to http.hosts";
    Err(Problem::new(StatusCode::MISDIRECTED_REQUEST, "unknown-host", text))
}

/// Returns whether a request is from a page of this port; `None` if it does not say, as with programs other than browsers.
fn is_own_page(head: &Parts, forwarded_host: Option<&str>) -> Option<bool> {
    let text = |name| head.headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let is_own = |origin: &str| {
        origin.split_once("://").is_some_and(|(_, host)| [text("host"), forwarded_host].contains(&Some(host)))
    };
    text("sec-fetch-site").map(|site| matches!(site, "same-origin" | "none")).or_else(|| text("origin").map(is_own))
}

/// Refuses all that a page of another origin may have asked for, in a protocol in which a GET changes things, too.
pub(super) fn check_origin_of_any(head: &Parts, forwarded_host: Option<&str>) -> Result<()> {
    // Without TLS, a browser does not say which page wants an image.
    let is_browser =
        || head.headers.get(header::USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"));
    if is_own_page(head, forwarded_host).unwrap_or_else(|| !(head.method.is_safe() && is_browser())) {
        return Ok(());
    }
    Err(Problem::new(
        StatusCode::FORBIDDEN,
        "other-origin",
        "cross-site requests are not allowed; web pages can use the HTTP API",
    ))
}

/// Refuses changes that a page of another origin asks for.
pub(super) fn check_origin(head: &Parts, forwarded_host: Option<&str>) -> Result<()> {
    if head.method.is_safe() || is_own_page(head, forwarded_host).unwrap_or(true) {
        return Ok(());
    }
    Err(Problem::new(
        StatusCode::FORBIDDEN,
        "other-origin",
        "cross-site requests are not allowed to change anything; http.allowed_origins lets other sites use the API",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_the_internet_lead_nowhere() {
        let hosts = ["broker.example".to_owned()];
        let is_own = |host| {
            check_host(&HeaderMap::from_iter([(header::HOST, HeaderValue::from_static(host))]), None, &hosts).is_ok()
        };
        assert!(["localhost:7480", "127.0.0.1:7480", "[::1]:7480", "node-1", "a.localhost"].into_iter().all(is_own));
        assert!(!["rebound.example:7480", "127.0.0.1.example", "", "a b"].into_iter().any(is_own));
        assert!(is_own("Broker.example:7480") && check_host(&HeaderMap::new(), None, &[]).is_ok());
        assert!(check_host(&HeaderMap::new(), Some("rebound.example"), &hosts).is_err());
    }
}
