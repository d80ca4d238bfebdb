//! Where the port is for a client: behind a proxy it may have another scheme, another host, and a prefix before its paths.
//!
//! Routes and pages are written without the prefix. It is removed from each request and added to each answer here.

use std::sync::Arc;

use axum::http::request::Parts;
use axum::http::{HeaderValue, Uri, header};
use axum::response::Response;
use highwater_service::Proxied;
use highwater_web::problem::{Problem, Result};
use http_body_util::BodyExt as _;

/// The attributes by which pages name paths. Users' text cannot look like them, because its quotes are escaped.
const LINKS: [&str; 3] = [" href=\"", " action=\"", " src=\""];

/// Where the port is for the client of one request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Site {
    /// Empty, or a path without a slash at its end.
    pub(crate) prefix: Arc<str>,
    is_https: bool,
}

/// Returns a prefix without the slash at its end; `None` unless it is a plain path.
pub fn path_prefix(text: &str) -> Option<&str> {
    let prefix = text.strip_suffix('/').unwrap_or(text);
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._~".contains(c);
    let is_segment = |segment: &str| !segment.trim_matches('.').is_empty() && segment.chars().all(is_plain);
    (prefix.is_empty() || prefix.strip_prefix('/')?.split('/').all(is_segment)).then_some(prefix)
}

impl Site {
    /// Returns the site of a request, and removes the prefix of the settings from its path.
    pub(super) fn of(
        head: &mut Parts,
        prefix: &Arc<str>,
        is_encrypted: bool,
        proxied: Option<Proxied<'_>>,
    ) -> Result<Self> {
        let invalid =
            || Problem::invalid("X-Forwarded-Prefix must be a path of letters, digits, '-', '.', '_' and '~'");
        let removed = proxied.and_then(|proxied| proxied.prefix).map(|text| path_prefix(text).ok_or_else(invalid));
        let site = Self {
            prefix: removed.transpose()?.map_or_else(|| Arc::clone(prefix), Into::into),
            is_https: is_encrypted || proxied.is_some_and(|proxied| proxied.is_https),
        };
        if let Some(uri) = without(prefix, &head.uri) {
            head.uri = uri;
        }
        Ok(site)
    }

    /// Returns the address of the port for a client that has asked for this host.
    pub(super) fn url(&self, host: &str) -> String {
        [if self.is_https { "https://" } else { "http://" }, host, &self.prefix].concat()
    }

    /// Makes the redirect, the cookies and the links of an answer fit this site.
    pub(super) async fn adapt(&self, response: Response) -> Response {
        let (mut head, body) = response.into_parts();
        let (prefix, secure) = (&*self.prefix, if self.is_https { "; Secure" } else { "" });
        let path = if prefix.is_empty() { "/" } else { prefix };
        for (name, value) in &mut head.headers {
            let adapted = match value.to_str() {
                Ok(cookie) if name == header::SET_COOKIE => format!("{cookie}; Path={path}{secure}"),
                Ok(location) if name == header::LOCATION && location.starts_with('/') => format!("{prefix}{location}"),
                _ => continue,
            };
            if let Ok(adapted) = HeaderValue::try_from(adapted) {
                *value = adapted;
            }
        }
        let is_page =
            head.headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"));
        if prefix.is_empty() || !is_page {
            return Response::from_parts(head, body);
        }
        let page = body.collect().await.unwrap_or_default().to_bytes();
        let link = |page: String, link: &&str| page.replace(&format!("{link}/"), &format!("{link}{prefix}/"));
        head.headers.remove(header::CONTENT_LENGTH);
        Response::from_parts(head, LINKS.iter().fold(String::from_utf8_lossy(&page).into_owned(), link).into())
    }
}

/// Returns an address without the prefix; `None` if it does not have it.
pub(super) fn without(prefix: &str, uri: &Uri) -> Option<Uri> {
    let rest = uri.path_and_query().filter(|_| !prefix.is_empty())?.as_str().strip_prefix(prefix)?;
    match rest.chars().next() {
        Some('/') => rest.parse().ok(),
        Some('?') | None => format!("/{rest}").parse().ok(),
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_a_plain_path() {
        assert_eq!(["", "/", "/a/b-1/"].map(path_prefix), [Some(""), Some(""), Some("/a/b-1")]);
        for text in ["a", "//elsewhere.example", "/a//b", "/..", "/a\"", "/a;b", "/\\a", "/a?b"] {
            assert_eq!(path_prefix(text), None, "{text}");
        }
    }

    #[test]
    fn only_whole_segments_are_a_prefix() {
        let rest = |path: &str| without("/hw", &path.parse().unwrap()).map(|uri| uri.to_string());
        assert_eq!(["/hw/v1?a=1", "/hw", "/hw?a"].map(rest).map(Option::unwrap), ["/v1?a=1", "/", "/?a"]);
        assert_eq!(["/hwx", "/v1"].map(rest), [None, None]);
    }
}
