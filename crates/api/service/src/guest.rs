//! A client before its login. A guest can do nothing but log in, and every login returns a [`Session`].

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_api_core::Service;
use highwater_api_core::identity::Identity;
use highwater_api_core::login::{Expulsion, Login, Mechanism, PendingLogin, ScramExchange, Signature, SignatureError};
use highwater_api_core::service::{Shared, SharedRef};
use highwater_api_log::topics::ClusterView;
use highwater_api_sqs::{Endpoints, SqsOperations};
use highwater_metadata::Access;
use highwater_runtime::admission::{BytePermit, Holder};
use highwater_types::{ErrorCode, FeatureLevel, Operation};
use tonic::codegen::http::HeaderMap;

use crate::metrics::Scrape;
use crate::{ApiError, Budget, ConnectionMemory, Host, Proxied, Result, Session};

/// The client of one connection, before its login. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Guest {
    state: Arc<State>,
    /// The client of one request, if the connection is that of a trusted proxy.
    behind_proxy: Option<IpAddr>,
}

#[derive(Debug)]
struct State {
    host: Host,
    /// Has the login [`Login::Local`] on the socket in the data directory, and otherwise none.
    identity: Identity,
    certificate_name: OnceLock<Arc<str>>,
    pending: OnceLock<PendingLogin>,
    /// The connection in the shares of the first user who has logged in on it.
    places: OnceLock<[BytePermit; 2]>,
}

/// A login by SCRAM in progress.
#[derive(Debug)]
pub struct ScramLogin {
    guest: Guest,
    exchange: ScramExchange,
}

impl Guest {
    pub(crate) fn new(host: Host, identity: Identity) -> Self {
        let (certificate_name, pending, places) = Default::default();
        let state = State { host, identity, certificate_name, pending, places };
        Self { state: Arc::new(state), behind_proxy: None }
    }

    /// Returns the guest of a request with these headers, and what a trusted proxy says about it. Behind such a proxy, each
    /// request of a connection may be from another client.
    pub fn of_request<'a>(&self, headers: &'a HeaderMap) -> (Self, Option<Proxied<'a>>) {
        let proxied = self.state.identity.address.and_then(|peer| self.state.host.proxies().read(peer, headers));
        (Self { behind_proxy: proxied.map(|proxied| proxied.client), ..self.clone() }, proxied)
    }

    pub(crate) fn expect_login(&self, shared: &Shared) -> Option<Expulsion> {
        if self.state.pending.get().is_some() {
            return None;
        }
        let (pending, expulsion) = shared.logins.expect(
            (self.holder(), self.state.identity.protocol.port.name),
            self.state.identity.protocol.login_timeout,
        );
        self.state.pending.set(pending).ok().map(|()| expulsion)
    }

    pub(crate) fn show_certificate(&self, name: Arc<str>) {
        self.state.certificate_name.get_or_init(|| name);
    }

    /// Returns who gets a share for this client before its login; `None` if it has no address.
    pub fn holder(&self) -> Option<Holder> {
        self.behind_proxy.or(self.state.identity.address).map(Holder::at)
    }

    /// Counts memory against the connection until the result is dropped. That limits nothing, but decides who is
    /// disconnected when the node runs out of memory.
    pub fn count_memory(&self, bytes: usize) -> ConnectionMemory {
        ConnectionMemory::new(self.state.identity.notes.clone(), bytes)
    }

    /// Has operators see the connection under another protocol than that of its port.
    pub fn speaks(&self, protocol: &'static str) {
        self.state.identity.notes.iter().for_each(|notes| _ = notes.protocol.set(protocol));
    }

    /// Returns the name of the listener; `None` for the main one.
    pub fn listener(&self) -> Option<Arc<str>> {
        self.state.identity.listener.clone()
    }

    /// Returns what every node of the cluster understands, which clients ask before they log in.
    pub fn feature_level(&self) -> FeatureLevel {
        self.state.host.shared().map(|shared| shared.router.image().feature_level()).unwrap_or_default()
    }

    /// Returns whether clients need a login, which they do while the node starts.
    pub fn needs_login(&self) -> bool {
        self.state.host.shared().is_none_or(|shared| shared.needs_login())
    }

    /// Resolves when the node is cut off from its cluster. A protocol without an error that sends clients to another node
    /// closes the connection then.
    pub fn turned_away(&self) -> BoxFuture<'static, ()> {
        match self.service() {
            Ok(service) => Box::pin(async move { drop(service.until_isolated().await) }),
            Err(_) => Box::pin(std::future::pending()),
        }
    }

    /// Returns whether the cluster has an administrator.
    pub fn has_admin(&self) -> bool {
        self.state.host.shared().is_some_and(|shared| shared.router.image().has_admin())
    }

    /// Returns whether clients can log in with a token of an identity provider.
    pub fn has_provider(&self) -> bool {
        self.state.host.shared().is_some_and(|shared| shared.logins.has_provider())
    }

    /// Logs in with the value of HTTP's header `Authorization`; `None` if the client sent none.
    pub fn login_by_header<'a>(&'a self, authorization: Option<&'a [u8]>) -> BoxFuture<'a, Result<Session>> {
        Box::pin(async move {
            let missing = || {
                ApiError::new(
                    ErrorCode::Unauthenticated,
                    "this cluster requires a user name and a password, or a token",
                )
            };
            let service = self.service()?;
            match authorization.filter(|_| self.state.identity.login != Login::Local) {
                Some(authorization) => Ok(self.session(&service, service.login_by_header(authorization).await?)),
                None => self.login_without_password().ok_or_else(missing),
            }
        })
    }

    /// Logs in by the certificate of the connection, or without anything if the client needs no login.
    pub fn login_without_password(&self) -> Option<Session> {
        let shared = self.state.host.shared()?;
        let login = match self.state.identity.login {
            Login::Local => Login::Local,
            // The certificate of a proxy does not stand for its clients.
            _ if self.behind_proxy.is_some() => shared.login_without_password(None)?,
            _ => shared.login_without_password(self.state.certificate_name.get().map(|name| &**name))?,
        };
        Some(self.session_in(shared, login))
    }

    /// Returns the user and the password in the message of the SASL mechanism `PLAIN`.
    pub fn plain_credentials(message: &[u8]) -> Result<(&str, &str)> {
        let invalid = || ApiError::invalid("a PLAIN message must consist of NUL, the user name, NUL and the password");
        let mut parts = std::str::from_utf8(message).map_err(|_| invalid())?.split('\0');
        let (Some(acts_for), Some(name), Some(password), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(invalid());
        };
        if !acts_for.is_empty() && acts_for != name {
            return Err(ApiError::invalid("the authorization id must match the user name"));
        }
        Ok((name, password))
    }

    /// Logs in with a password. While the cluster has no administrator, any unknown name stands for no login.
    pub fn login_with_password<'a>(&'a self, name: &'a str, password: &'a str) -> BoxFuture<'a, Result<Session>> {
        Box::pin(async move {
            let service = self.service()?;
            Ok(self.session(&service, service.login_with_password(name, password).await?))
        })
    }

    /// Logs in with a token of the cluster or of the identity provider.
    pub fn login_with_token<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Result<Session>> {
        Box::pin(async move {
            let service = self.service()?;
            Ok(self.session(&service, service.login_with_token(token).await?))
        })
    }

    /// Returns whether there is an access key with this id, which is known before the body of a request is read.
    pub fn has_access_key(&self, id: &str) -> bool {
        self.state.host.shared().is_some_and(|shared| shared.router.image().access_key(id).is_some())
    }

    /// Logs in with the signature of an access key.
    pub fn login_with_signature<'a>(
        &'a self,
        signature: &'a Signature<'a>,
    ) -> BoxFuture<'a, std::result::Result<Session, SignatureError>> {
        Box::pin(async move {
            let service = self.service().map_err(SignatureError::Unavailable)?;
            Ok(self.session(&service, service.login_with_signature(signature).await?))
        })
    }

    /// Logs in with the text of [`Session::cookie`], if that is still valid.
    pub fn login_with_cookie(&self, text: &str) -> Option<Session> {
        let service = self.service().ok()?;
        Some(self.session(&service, service.login_with_session(text)?))
    }

    /// Begins a login by SCRAM.
    pub fn login_with_scram(&self, mechanism: Mechanism) -> Result<ScramLogin> {
        let exchange = ScramExchange::new(mechanism, self.service()?.router.image());
        Ok(ScramLogin { guest: self.clone(), exchange })
    }

    /// Logs in to read the metrics. Before the node runs nobody can log in, and the metrics name nothing of it.
    pub fn scrape<'a>(&'a self, authorization: Option<&'a [u8]>) -> BoxFuture<'a, Result<Scrape>> {
        Box::pin(async move {
            let scrape = self.state.host.metrics().scrape();
            if self.state.host.shared().is_some() {
                let session = self.login_by_header(authorization).await?;
                session.service().check("metrics", &Access::cluster(Operation::Describe))?;
            }
            Ok(scrape)
        })
    }

    /// Returns the service that checks a login. It never leaves this module, because it has no login itself.
    pub(crate) fn service(&self) -> Result<Service> {
        let starting = || ApiError::new(ErrorCode::LeaderUnavailable, "the node is starting; retry or use another one");
        Ok(Service::without_request(self.state.host.shared().ok_or_else(starting)?, self.identity()))
    }

    pub(crate) fn identity(&self) -> Identity {
        Identity { address: self.behind_proxy.or(self.state.identity.address), ..self.state.identity.clone() }
    }

    fn session(&self, service: &Service, login: Login) -> Session {
        self.session_in(service.shared(), login)
    }

    fn session_in(&self, shared: SharedRef, login: Login) -> Session {
        self.state.identity.notes.iter().for_each(|notes| notes.note_login(&login));
        // A connection beyond the share stays among those without a login, which are closed to make room.
        let has_place = self.take_places(&shared, &login).is_some();
        self.state.pending.get().into_iter().filter(|_| has_place).for_each(PendingLogin::end);
        Session::new(shared, Identity { login, ..self.identity() }, has_place)
    }

    /// Counts the connection against the shares of its user; `None` if one of them is used up. The connection of a proxy
    /// belongs to no user.
    fn take_places(&self, shared: &Shared, login: &Login) -> Option<()> {
        if self.state.places.get().is_none()
            && self.behind_proxy.is_none()
            && let Some(user) = login.holder()
        {
            if login.name().is_some_and(|name| shared.is_barred(name)) {
                return None;
            }
            let take = |budget, holder| shared.budgets.share(budget, Some(holder)).try_acquire(1);
            let on_front = user.part(self.state.identity.protocol.port.name);
            let places = [take(Budget::FrontConnections, &on_front)?, take(Budget::NodeConnections, &user)?];
            self.state.places.get_or_init(|| places);
        }
        Some(())
    }
}

impl ScramLogin {
    /// Answers a message of the client. The login is complete with the second answer.
    pub fn answer<'a>(&'a mut self, message: &'a [u8]) -> BoxFuture<'a, Result<(Bytes, Option<Session>)>> {
        Box::pin(async move {
            let service = self.guest.service()?;
            let (answer, login) = service.answer_scram(&mut self.exchange, message).await?;
            Ok((answer, login.map(|login| self.guest.session(&service, login))))
        })
    }
}

impl Guest {
    /// Returns whether a client that expects this cluster and node has reached another. A node that is starting cannot
    /// tell, and returns false.
    pub fn is_misrouted(&self, cluster: &str, node: i32) -> bool {
        let Ok(service) = self.service() else { return false };
        let view = ClusterView::of(&service.into());
        view.id().is_some_and(|own| own != cluster || i32::try_from(view.own.get()) != Ok(node))
    }
}

impl Guest {
    /// Returns the operations that need no login, because they need what an endpoint was sent.
    pub fn endpoints(&self) -> Result<Endpoints> {
        Ok(SqsOperations::new(&self.service()?).endpoints())
    }
}
