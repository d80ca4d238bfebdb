//! Keeps the web pages that somebody opens from acting on a node that their browser can reach.

use std::net::IpAddr;

use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};

use crate::problem::{Problem, Result};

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

/// Refuses changes that a page of another origin asks for. Programs other than browsers send neither header.
pub(super) fn check_origin(head: &Parts, forwarded_host: Option<&str>) -> Result<()> {
    let text = |name| head.headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let is_own = match (text("sec-fetch-site"), text("origin")) {
        (Some(site), _) => matches!(site, "same-origin" | "none"),
        (None, Some(origin)) => {
            origin.split_once("://").is_some_and(|(_, host)| [text("host"), forwarded_host].contains(&Some(host)))
        }
        (None, None) => true,
    };
    if is_own || head.method.is_safe() {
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
