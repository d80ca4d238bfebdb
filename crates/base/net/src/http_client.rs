//! The HTTP/1.1 client with which a node calls buckets, identity providers, schema registries and webhooks.

use std::error::Error;
use std::fmt::Debug;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::TryFutureExt as _;
use futures_util::future::BoxFuture;
use http_body_util::BodyExt as _;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::{Body, Bytes};
use hyper::header::HeaderValue;
use hyper::{Request, Uri};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::{Client, ResponseFuture};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tower_service::Service;

use crate::tcp;

type Failure = Box<dyn Error + Send + Sync>;
type AnyBody = UnsyncBoxBody<Bytes, Failure>;

/// Decides which addresses may be called. It is asked for each connection, so a name cannot lead elsewhere afterwards.
pub trait AddressFilter: Debug + Send + Sync {
    /// Checks an address.
    ///
    /// # Errors
    /// The reason why it must not be called.
    fn check(&self, address: IpAddr) -> Result<(), String>;
}

/// The settings of an [`HttpClient`].
#[derive(Clone, Debug)]
pub struct HttpOptions {
    /// The time for a TCP connection to any address of the host.
    pub connect_timeout: Duration,
    /// The time after which an unused connection is closed.
    pub idle_timeout: Duration,
    /// The most unused connections to one host.
    pub idle_connections_max: usize,
    /// The proxy for URLs with HTTPS, and its `Proxy-Authorization`.
    pub proxy: Option<(Uri, Option<HeaderValue>)>,
    /// Without it, every address may be called.
    pub filter: Option<Arc<dyn AddressFilter>>,
}

impl Default for HttpOptions {
    fn default() -> Self {
        let (connect_timeout, idle_timeout) = (Duration::from_secs(5), Duration::from_secs(15));
        Self { connect_timeout, idle_timeout, idle_connections_max: usize::MAX, proxy: None, filter: None }
    }
}

/// A pool of connections. Cheap to clone.
#[derive(Clone, Debug)]
pub struct HttpClient(Client<HttpsConnector<Dialer>, AnyBody>);

impl HttpClient {
    /// Creates a client that trusts these CA certificates.
    ///
    /// # Errors
    /// When the TLS library has no usable algorithms.
    #[allow(deprecated, reason = "the provider with post-quantum algorithms needs CMake and minutes of compiling C")]
    pub fn new(authorities: RootCertStore, options: HttpOptions) -> Result<Self, rustls::Error> {
        let tls = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
        let tls = tls.with_safe_default_protocol_versions()?.with_root_certificates(authorities).with_no_client_auth();
        let https = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1();
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(options.idle_timeout)
            .pool_max_idle_per_host(options.idle_connections_max)
            .build(https.wrap_connector(Dialer(Arc::new(options))));
        Ok(Self(client))
    }

    /// Sends a request. Dropping the future closes its connection.
    pub fn request<B>(&self, request: Request<B>) -> ResponseFuture
    where
        B: Body<Data = Bytes, Error: Error + Send + Sync> + Send + 'static,
    {
        self.send(request.map(|body| body.map_err(Failure::from).boxed_unsync()))
    }

    /// Not generic, so that hyper's client is compiled once.
    fn send(&self, request: Request<AnyBody>) -> ResponseFuture {
        self.0.request(request)
    }
}

/// Opens the TCP connections of a client.
#[derive(Clone, Debug)]
struct Dialer(Arc<HttpOptions>);

impl Dialer {
    async fn connect(self, uri: Uri, default_port: u16) -> io::Result<TcpStream> {
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let (mut allowed, mut refusal) = (Vec::new(), None);
        for address in lookup_host((host, uri.port_u16().unwrap_or(default_port))).await? {
            match self.0.filter.as_ref().map_or(Ok(()), |filter| filter.check(address.ip())) {
                Ok(()) => allowed.push(address),
                Err(reason) => refusal = refusal.or(Some(reason)),
            }
        }
        if let Some(reason) = refusal.filter(|_| allowed.is_empty()) {
            return Err(io::Error::other(reason));
        }
        let connected = timeout(self.0.connect_timeout, tcp::open_any(allowed)).await;
        connected.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the connection timed out"))?
    }
}

impl Service<Uri> for Dialer {
    type Response = TokioIo<TcpStream>;
    type Error = Failure;
    type Future = BoxFuture<'static, Result<Self::Response, Failure>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Failure>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let is_https = uri.scheme_str() == Some("https");
        if let Some((proxy, login)) = self.0.proxy.clone().filter(|_| is_https) {
            let direct = Self(Arc::new(HttpOptions { proxy: None, ..HttpOptions::clone(&self.0) }));
            let mut tunnel = login.into_iter().fold(Tunnel::new(proxy, direct), Tunnel::with_auth);
            return Box::pin(tunnel.call(uri).err_into());
        }
        Box::pin(self.clone().connect(uri, if is_https { 443 } else { 80 }).map_ok(TokioIo::new).err_into())
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_silent_server_takes_only_the_connect_timeout() {
        let (address, _kept) = tcp::tests::silent_address().await;
        let options = HttpOptions { connect_timeout: Duration::from_millis(50), ..HttpOptions::default() };
        let request = Request::get(format!("http://{address}/")).body(String::new()).unwrap();
        let error = HttpClient::new(RootCertStore::empty(), options).unwrap().request(request).await.unwrap_err();
        assert_eq!(error.source().unwrap().to_string(), "the connection timed out");
    }
}
