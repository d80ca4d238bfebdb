//! HTTP for `object_store`.
//!
//! Invariant: of an error's body, only the code is passed on. The rest may repeat the key and the session token.

use std::path::Path;
use std::time::Duration;

use highwater_net::{HttpOptions, read_authorities};
use http_body_util::{BodyExt, Limited};
use hyper::header::{HeaderValue, USER_AGENT};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// Shorter than the time after which servers close an idle connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
const IDLE_CONNECTIONS_MAX: usize = 16;
const ERROR_BYTES_MAX: usize = 64 << 10;
const CODE_BYTES_MAX: usize = 64;

#[derive(Clone, Debug)]
pub(super) struct Transport(highwater_net::HttpClient);

impl Transport {
    /// Trusts the CA certificates in a file, or those of the system.
    pub(super) fn new(authority: Option<&str>) -> super::Result<Self> {
        let authorities = read_authorities(authority.map(Path::new)).map_err(|reason| {
            format!("{} cannot be used ({reason}): correct AWS_CA_BUNDLE", authority.unwrap_or_default())
        })?;
        let options = HttpOptions {
            connect_timeout: CONNECT_TIMEOUT,
            idle_timeout: IDLE_TIMEOUT,
            idle_connections_max: IDLE_CONNECTIONS_MAX,
            ..HttpOptions::default()
        };
        Ok(Self(highwater_net::HttpClient::new(authorities, options)?))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let agent = HeaderValue::from_static(concat!("Highwater/", env!("CARGO_PKG_VERSION")));
        request.headers_mut().entry(USER_AGENT).or_insert(agent);
        // Each of our requests may be repeated, which this kind allows.
        let answer = self.0.request(request).await.map_err(|error| HttpError::new(HttpErrorKind::Request, error))?;
        let (head, body) = answer.into_parts();
        let body = if head.status.is_success() {
            HttpResponseBody::new(body.map_err(|error| HttpError::new(HttpErrorKind::Interrupted, error)))
        } else {
            let text =
                Limited::new(body, ERROR_BYTES_MAX).collect().await.map(|all| all.to_bytes()).unwrap_or_default();
            code_of(&String::from_utf8_lossy(&text)).unwrap_or_default().to_owned().into()
        };
        Ok(HttpResponse::from_parts(head, body))
    }
}

fn code_of(error: &str) -> Option<&str> {
    let (code, _) = error.split_once("<Code>")?.1.split_once("</Code>")?;
    (code.len() <= CODE_BYTES_MAX && crate::location::is_name(code)).then_some(code)
}
