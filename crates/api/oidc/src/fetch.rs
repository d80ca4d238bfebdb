//! Fetches documents from the identity provider, through its redirects and through a proxy.
#![allow(clippy::disallowed_methods, reason = "the token is the operator's file")]

use std::net::IpAddr;
use std::path::PathBuf;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use highwater_net::{HttpClient, HttpOptions, read_authorities};
use highwater_notation::url::without_login_and_query;
use highwater_types::text_file;
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, HeaderValue, LOCATION, USER_AGENT};
use hyper::{Request, Response, Uri};
use percent_encoding::percent_decode_str;

use crate::{ProviderError, ProviderOptions};

/// The largest answer of the provider.
const ANSWER_BYTES_MAX: usize = 1 << 20;
const REDIRECTS_MAX: usize = 5;

/// Fetches documents.
#[derive(Debug)]
pub(crate) struct Fetcher {
    client: HttpClient,
    token_file: Option<PathBuf>,
}

impl Fetcher {
    pub(crate) fn new(options: &ProviderOptions) -> Result<Self, ProviderError> {
        let file = options.authority.as_deref();
        let shown = || file.map_or_else(|| "the system".to_owned(), |path| path.display().to_string());
        let failed = |reason: String| ProviderError::Authority { path: shown(), reason };
        let authorities = read_authorities(file).map_err(failed)?;
        let proxy = options.proxy.clone().map(|proxy| (proxy.address, proxy.login));
        let client = HttpClient::new(authorities, HttpOptions { proxy, ..HttpOptions::default() });
        Ok(Self { client: client.map_err(|error| failed(error.to_string()))?, token_file: options.token_file.clone() })
    }

    /// Returns the document at an address, or the reason why there is none.
    pub(crate) async fn get(&self, address: &str) -> Result<Bytes, String> {
        let first: Uri = address.parse().map_err(|_| "it is not a valid URL")?;
        if !is_secure_address(address) {
            return Err("it does not begin with https://".to_owned());
        }
        let (token, mut uri) = (self.token().await?, first.clone());
        for _ in 0..=REDIRECTS_MAX {
            let is_same_server = (uri.scheme(), uri.authority()) == (first.scheme(), first.authority());
            let answer = self.request(&uri, token.clone().filter(|_| is_same_server)).await?;
            let location = answer.headers().get(LOCATION).and_then(|location| location.to_str().ok());
            match (answer.status(), location) {
                (status, Some(location)) if status.is_redirection() => uri = redirected(&uri, location)?,
                (status, _) if status.is_success() => {
                    let body = Limited::new(answer.into_body(), ANSWER_BYTES_MAX).collect().await;
                    return Ok(body.map_err(|error| error.to_string())?.to_bytes());
                }
                (status, _) if matches!(status.as_u16(), 401 | 403) && token.is_none() => {
                    return Err(format!("status {status}; set auth.oidc_token_file if the provider requires a token"));
                }
                (status, _) => return Err(format!("status {status}")),
            }
        }
        Err(format!("it redirects more than {REDIRECTS_MAX} times"))
    }

    /// Reads the token for each document, because Kubernetes replaces the file every hour.
    async fn token(&self) -> Result<Option<HeaderValue>, String> {
        let Some(path) = &self.token_file else { return Ok(None) };
        let failed = |reason: &dyn std::fmt::Display| format!("cannot read a token from {}: {reason}", path.display());
        let text = tokio::fs::read(path).await.and_then(text_file::decode).map_err(|error| failed(&error))?;
        let token = text.trim();
        HeaderValue::try_from(format!("Bearer {token}")).map(Some).map_err(|error| failed(&error))
    }

    async fn request(&self, uri: &Uri, token: Option<HeaderValue>) -> Result<Response<Incoming>, String> {
        let request = Request::get(uri).header(USER_AGENT, concat!("Highwater/", env!("CARGO_PKG_VERSION")));
        let mut request = request.body(Empty::<Bytes>::new()).map_err(|error| error.to_string())?;
        request.headers_mut().extend(token.map(|token| (AUTHORIZATION, token)));
        self.client.request(request).await.map_err(|error| whole(&error))
    }
}

/// An HTTP proxy that supports `CONNECT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proxy {
    address: Uri,
    login: Option<HeaderValue>,
}

impl Proxy {
    /// Reads `http://HOST:PORT` or `http://USER:PASSWORD@HOST:PORT`.
    pub fn parse(text: &str) -> Option<Self> {
        let uri = text.parse::<Uri>().ok().filter(|uri| uri.scheme_str() == Some("http") && uri.path() == "/")?;
        let authority = uri.authority()?.as_str();
        let Some((login, host)) = authority.rsplit_once('@') else { return Some(Self { address: uri, login: None }) };
        let login = BASE64_STANDARD.encode(percent_decode_str(login).collect::<Vec<u8>>());
        let mut login = HeaderValue::try_from(format!("Basic {login}")).ok()?;
        login.set_sensitive(true);
        Some(Self { address: format!("http://{host}").parse().ok()?, login: Some(login) })
    }
}

/// Returns the address to which a redirect leads.
fn redirected(from: &Uri, location: &str) -> Result<Uri, String> {
    let scheme = from.scheme_str().unwrap_or_default();
    let server = from.authority().map(ToString::to_string).unwrap_or_default();
    let address = match location {
        _ if location.starts_with("//") => format!("{scheme}:{location}"),
        _ if location.starts_with('/') => format!("{scheme}://{server}{location}"),
        _ if location.split(['/', '?']).next().is_some_and(|first| first.contains(':')) => location.to_owned(),
        _ => format!("{scheme}://{server}{}/{location}", from.path().rsplit_once('/').unwrap_or_default().0),
    };
    let shown = without_login_and_query(&address);
    let uri: Uri = address.parse().map_err(|_| format!("it redirects to {shown:?}, which is not a valid URL"))?;
    match is_secure_address(&address) && (scheme == "http" || uri.scheme_str() == Some("https")) {
        true => Ok(uri),
        false => Err(format!("it redirects to {shown}, which does not begin with https://")),
    }
}

/// Returns whether keys may be fetched from an address: it uses HTTPS, or is on this machine. Whoever can change the keys
/// on their way can log in as everybody.
pub fn is_secure_address(address: &str) -> bool {
    let Ok(uri) = address.parse::<Uri>() else { return false };
    let Some(host) = uri.host() else { return false };
    let ip = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
    let is_local = host.eq_ignore_ascii_case("localhost") || ip.is_ok_and(|ip| ip.is_loopback());
    uri.scheme_str() == Some("https") || (uri.scheme_str() == Some("http") && is_local)
}

/// Returns an error with its causes, of which the first says little.
fn whole(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text += &format!(": {error}");
        cause = error.source();
    }
    if text.contains("UnknownIssuer") {
        text += "; set auth.oidc_authority to the CA certificate of the provider";
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_machine_is_reached_without_https() {
        for address in ["https://login.example/a", "http://localhost:8080/a", "http://127.0.0.2", "http://[::1]:1/"] {
            assert!(is_secure_address(address), "{address}");
        }
        let others = ["localhost.login.invalid", "127.0.0.1.login.invalid", "localhost@login.invalid", "login.invalid"];
        for address in others.map(|host| format!("http://{host}")) {
            assert!(!is_secure_address(&address), "{address}");
        }
        assert!(["", "localhost", "https://", "ftp://localhost"].iter().all(|address| !is_secure_address(address)));
    }

    #[test]
    fn a_redirect_never_leaves_https() {
        let to =
            |location| redirected(&"https://a.example/b/c?d".parse().unwrap(), location).map(|uri| uri.to_string());
        assert_eq!(to("/keys").unwrap(), "https://a.example/keys");
        assert_eq!(to("keys?at=1:2").unwrap(), "https://a.example/b/keys?at=1:2");
        assert_eq!(to("//e.example/keys").unwrap(), "https://e.example/keys");
        assert!(["http://a.example/keys", "http://localhost/keys", "file:///keys"].iter().all(|bad| to(bad).is_err()));
    }

    #[test]
    fn a_proxy_may_have_a_login() {
        let proxy = Proxy::parse("http://ann:p%40ss@proxy.example:3128").unwrap();
        assert_eq!(
            (proxy.address.to_string().as_str(), proxy.login.unwrap()),
            ("http://proxy.example:3128/", HeaderValue::from_static("Basic YW5uOnBAc3M="))
        );
        assert!(
            ["proxy.example:3128", "socks5://proxy.example", "http://a/b"]
                .iter()
                .all(|bad| Proxy::parse(bad).is_none())
        );
    }
}
