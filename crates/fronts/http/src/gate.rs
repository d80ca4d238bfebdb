//! The one layer that every request passes: proxies, the name of the host, the origin, and the login. Routes get a
//! [`Client`] from here, and reach the service through nothing else.

mod browsers;
mod cors;
mod signed;
mod site;

use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use highwater_service::{ApiError, Guest, RequestHead, Session, TRACEPARENT};
use highwater_types::ErrorCode;
use highwater_web::client::Client;
use highwater_web::console::Console;
use highwater_web::problem::{Problem, Result};
use highwater_web::{Context, body};
use hyper::body::Body as _;
use tower_service::Service as _;

use self::cors::AllowedOrigin;
use self::site::Site;
pub use self::site::path_prefix;
use crate::monitoring::PageState;
use crate::{Options, api, management, monitoring};

/// All routes, behind the checks.
pub(crate) struct Gate {
    pub(crate) options: Options,
    pub(crate) context: Arc<Context>,
    pub(crate) state: Arc<PageState>,
    monitoring: Router,
    api: Router,
    pub(crate) console: Box<dyn Console>,
}

impl fmt::Debug for Gate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Gate").field("state", &self.state).finish_non_exhaustive()
    }
}

/// The other end of a connection.
#[derive(Debug)]
pub(crate) struct Visitor {
    pub(crate) guest: Guest,
    pub(crate) is_on_this_machine: bool,
    pub(crate) is_encrypted: bool,
    /// True if it has shown a certificate that the node accepts.
    pub(crate) has_certificate: bool,
    /// True if clients need such a certificate.
    pub(crate) needs_certificate: bool,
    /// True if the connection is one of those that are kept free for metrics and health.
    pub(crate) is_reserve: bool,
    /// Set once the head of a request has arrived.
    pub(crate) has_asked: AtomicBool,
    /// Set once a request to the API or the console was let in. Only then does the connection stay open.
    pub(crate) is_admitted: AtomicBool,
}

impl Visitor {
    fn check_certificate(&self) -> Result<()> {
        if self.needs_certificate && !self.has_certificate {
            let text = "this page requires a client certificate; without one, only /healthz and /readyz are available";
            return Err(Problem::new(StatusCode::FORBIDDEN, "certificate-needed", text));
        }
        Ok(())
    }

    fn check_place(&self) -> Result<()> {
        if self.is_reserve {
            return Err(ApiError::new(ErrorCode::Overloaded, "the node has too many connections; retry later").into());
        }
        Ok(())
    }

    /// Begins a request that has passed all checks.
    async fn admit(&self, session: &Session, head: &Parts) -> Result<highwater_service::Client> {
        self.is_admitted.store(true, Ordering::Relaxed);
        let traceparent = head.headers.get(TRACEPARENT).map(HeaderValue::as_bytes);
        let user_agent = head.headers.get(header::USER_AGENT).and_then(|name| name.to_str().ok()).unwrap_or_default();
        Ok(session.request(RequestHead { traceparent, user_agent, ..RequestHead::default() }).await?)
    }

    /// Adds the headers that every answer has.
    fn finish(&self, mut response: Response) -> Response {
        let headers = response.headers_mut();
        headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
        if !self.is_admitted.load(Ordering::Relaxed) {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }
}

/// The client of one request. Behind a proxy, a connection has the requests of many.
struct Caller<'a> {
    visitor: &'a Visitor,
    guest: Guest,
    site: Site,
    /// The host that the client has asked a trusted proxy for.
    forwarded_host: Option<&'a str>,
    is_origin_allowed: bool,
}

/// The parts of the port, which differ in whom they let in and how they say no.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Area {
    Health,
    Metrics,
    Api,
    Management,
    Console,
}

impl Area {
    fn of(path: &str) -> Self {
        match path.split('/').nth(1) {
            Some("healthz" | "readyz") => Self::Health,
            Some("v1") => Self::Api,
            Some("api") => Self::Management,
            Some("" | "console" | "favicon.ico") => Self::Console,
            _ => Self::Metrics,
        }
    }
}

/// Returns whether a path belongs to one of the port's own routes. `/api` does not count, because released settings may
/// have it as their prefix; the management routes are then under `/api/api`.
pub fn is_own_path(path: &str) -> bool {
    !matches!(Area::of(path), Area::Metrics | Area::Management) || path.split('/').nth(1) == Some("metrics")
}

impl Gate {
    pub(crate) fn new(options: Options, context: Arc<Context>, console: Box<dyn Console>) -> Self {
        let state = Arc::new(PageState::new());
        let monitoring = monitoring::routes(Arc::clone(&state));
        Self { options, context, state, monitoring, api: api::routes(), console }
    }

    /// Answers a request. The future is on the heap, because each connection would otherwise keep room for the largest.
    pub(crate) fn answer<'a>(&'a self, visitor: &'a Visitor, request: Request) -> BoxFuture<'a, Response> {
        visitor.has_asked.store(true, Ordering::Relaxed);
        let (head, body) = request.into_parts();
        let inner = site::without(&self.options.path_prefix, &head.uri);
        match self.context.signed.claims(&head, inner.as_ref().unwrap_or(&head.uri).path()) {
            true => self.answer_signed(visitor, head, body),
            false => Box::pin(self.answer_own(visitor, head, body)),
        }
    }

    async fn answer_own(&self, visitor: &Visitor, mut head: Parts, body: Body) -> Response {
        let options = &self.options;
        let sent = head.headers.clone();
        let (guest, proxied) = visitor.guest.of_request(&sent);
        let site = match Site::of(&mut head, &options.path_prefix, visitor.is_encrypted, proxied) {
            Ok(site) => site,
            Err(problem) => return problem.into_response(),
        };
        let (area, uri) = (Area::of(head.uri.path()), head.uri.clone());
        let origin = AllowedOrigin::of(&sent, &options.allowed_origins).filter(|_| area == Area::Api);
        let forwarded_host = proxied.and_then(|proxied| proxied.host);
        let caller = Caller { visitor, guest, site, forwarded_host, is_origin_allowed: origin.is_some() };
        let response = match (self.pass(area, &caller, head, body).await, area) {
            (Ok(response), _) => response,
            (Err(problem), Area::Api) => problem.into_response(),
            (Err(problem), Area::Management) => management::refusal(problem),
            (Err(problem), Area::Console) => self.console.refusal(problem, &uri),
            (Err(problem), Area::Health | Area::Metrics) => problem.into_text(),
        };
        let mut response = caller.site.adapt(api::keep_event_source(&uri, &sent, response).await).await;
        let headers = response.headers_mut();
        origin.into_iter().for_each(|origin| origin.grant(headers));
        if area == Area::Console {
            headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(browsers::CONTENT_POLICY));
        }
        visitor.finish(response)
    }

    async fn pass(&self, area: Area, caller: &Caller<'_>, mut head: Parts, body: Body) -> Result<Response> {
        let Caller { visitor, guest, .. } = caller;
        if visitor.is_on_this_machine {
            browsers::check_host(&head.headers, caller.forwarded_host, &self.options.hosts)?;
        }
        // A browser asks without its certificate and its login.
        if let Some(answer) = cors::preflight(&head, caller.is_origin_allowed).filter(|_| area == Area::Api) {
            return answer;
        }
        if area != Area::Health {
            visitor.check_certificate()?;
        }
        if matches!(area, Area::Health | Area::Metrics) {
            return self.monitor(area, guest, head, body).await;
        }
        if !caller.is_origin_allowed {
            browsers::check_origin(&head, caller.forwarded_host)?;
        }
        visitor.check_place()?;
        let context = Arc::clone(&self.context);
        if area == Area::Console && self.console.is_public(head.uri.path()) {
            return Ok(self.console.answer_guest(guest.clone(), Request::from_parts(head, body)).await);
        }
        let service = visitor.admit(&self.login(area, caller, &head).await?, &head).await?;
        let host = caller.forwarded_host.or_else(|| head.headers.get(header::HOST)?.to_str().ok());
        let base_url = host.filter(|_| area == Area::Console).map(|host| caller.site.url(host)).unwrap_or_default();
        let decoded_body = Arc::default();
        head.extensions.insert(Client {
            service: service.clone(),
            context,
            path_prefix: Arc::clone(&caller.site.prefix),
            base_url,
            decoded_body: Arc::clone(&decoded_body),
        });
        let body = body::decoded(&head.headers, body)?;
        let answer = pin!(async {
            match area {
                Area::Management => management::answer(head, body, self.state.stage()).await,
                Area::Api => Ok(call(&self.api, head, body).await),
                _ => Ok(self.console.answer(Request::from_parts(head, body)).await),
            }
        });
        let response = service.in_turn(answer).await?;
        body::within_budget(&self.context, service.holder(), response).await
    }

    async fn monitor(&self, area: Area, guest: &Guest, mut head: Parts, body: Body) -> Result<Response> {
        if area == Area::Metrics {
            let scrape = guest.scrape(authorization(&head)).await?;
            head.extensions.insert(scrape);
        }
        if !body.is_end_stream() {
            let text = format!("this path does not accept a request body: {}", monitoring::PATHS);
            return Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "body-too-large", text));
        }
        Ok(call(&self.monitoring, head, body).await)
    }

    async fn login(&self, area: Area, caller: &Caller<'_>, head: &Parts) -> Result<Session> {
        // A browser's `EventSource` sends no headers, so the session of the console also reads from the API.
        let takes_cookie = authorization(head).is_none() && (area == Area::Console || head.method == Method::GET);
        let cookie = takes_cookie.then(|| self.console.session(&head.headers)).flatten();
        if let Some(session) = cookie.and_then(|cookie| caller.guest.login_with_cookie(cookie)) {
            return Ok(session);
        }
        let login = caller.guest.login_by_header(authorization(head)).await?;
        self.check_anonymous(&login, caller, &head.headers)?;
        Ok(login)
    }

    fn check_anonymous(&self, login: &Session, caller: &Caller<'_>, headers: &HeaderMap) -> Result<()> {
        if login.is_anonymous() && !caller.visitor.has_certificate {
            if !self.options.is_api_open {
                let text = "on this address the API and the console need a login: create one with 'highwater user create \
                            admin', or open them to everybody with the setting http.allow_insecure_api";
                return Err(Problem::new(StatusCode::UNAUTHORIZED, "login-needed", text));
            }
            // Through the published port of a container, a browser on this machine has another address.
            browsers::check_host(headers, caller.forwarded_host, &self.options.hosts)?;
        }
        Ok(())
    }
}

fn authorization(head: &Parts) -> Option<&[u8]> {
    head.headers.get(header::AUTHORIZATION).map(HeaderValue::as_bytes)
}

async fn call(router: &Router, head: Parts, body: Body) -> Response {
    router.clone().call(Request::from_parts(head, body)).await.into_response()
}
