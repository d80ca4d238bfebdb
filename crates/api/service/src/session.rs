//! A client after its login. Each of its requests begins with [`Session::request`], which returns the [`Client`] that has
//! the operations. So no front can forget to check that the login is still valid, or to charge the request.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_runtime::admission::{ByteBudget, Holder};
use highwater_types::{ErrorCode, QuotaKind};
use tokio::sync::watch;

use crate::connections::Notes;
use crate::front::Protocol;
use crate::login::{Login, withdrawn};
use crate::quotas::Throttle;
use crate::service::{Service, SharedRef};
use crate::{ApiError, Budget, Client, Result};

/// A login, with the address, the protocol and the listener of its connection. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Session {
    shared: SharedRef,
    state: Arc<SessionState>,
    /// False if the user has its share of connections without this one.
    has_place: bool,
}

#[derive(Debug)]
pub(crate) struct SessionState {
    pub(crate) identity: Identity,
    pub(crate) holder: Option<Holder>,
    pub(crate) throttle: Throttle,
    /// The newest login of the same user, if the client has logged in again.
    renewal: watch::Sender<Option<Login>>,
}

/// Who a client is, and how it has reached the node.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    pub(crate) login: Login,
    pub(crate) address: Option<IpAddr>,
    pub(crate) protocol: &'static Protocol,
    /// The name of the listener; `None` for the main one. The client is told the nodes' addresses for this listener.
    pub(crate) listener: Option<Arc<str>>,
    /// Set for a connection that operators see.
    pub(crate) notes: Option<Arc<Notes>>,
}

/// What a request says about itself.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestHead<'a> {
    /// The kind of sender.
    pub origin: Origin,
    /// The name that the client gives itself, which selects quotas.
    pub client_id: &'a str,
    /// The value of the header `user-agent`, which only operators see.
    pub user_agent: &'a str,
    /// The value of the header that marks a forwarded request.
    pub forwarded: Option<&'a [u8]>,
    /// The value of the header that names the user of a forwarded request.
    pub forwarded_user: Option<&'a [u8]>,
    /// The value of the header `traceparent`.
    pub traceparent: Option<&'a [u8]>,
}

/// The kind of sender, which decides whether a request may be forwarded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    /// A client that may use any node, which calls the leader for it.
    #[default]
    Client,
    /// A client that connects to leaders itself. A node that is not the leader names the leader to it.
    LeaderAwareClient,
    /// Another node, which has forwarded the request. It is not forwarded again, so that no request goes in circles.
    Node,
}

impl Identity {
    pub(crate) const fn of_node(protocol: &'static Protocol) -> Self {
        Self { login: Login::Node, address: None, protocol, listener: None, notes: None }
    }
}

impl SessionState {
    pub(crate) fn new(identity: Identity) -> Arc<Self> {
        Arc::new(Self {
            holder: identity.login.holder(),
            identity,
            throttle: Throttle::default(),
            renewal: watch::Sender::new(None),
        })
    }

    /// Calls `read` with the login that decides how long the session is valid.
    pub(crate) fn with_newest_login<T>(&self, read: impl FnOnce(&Login) -> T) -> T {
        read(self.renewal.borrow().as_ref().unwrap_or(&self.identity.login))
    }

    /// Returns a receiver that is notified of later renewals.
    pub(crate) fn renewals(&self) -> watch::Receiver<Option<Login>> {
        self.renewal.subscribe()
    }
}

impl Session {
    pub(crate) fn new(shared: SharedRef, identity: Identity, has_place: bool) -> Self {
        Self { shared, state: SessionState::new(identity), has_place }
    }

    pub(crate) fn service(&self) -> Service {
        Service::new(Arc::clone(&self.shared), Arc::clone(&self.state), RequestHead::default())
    }

    /// Begins a request, and charges it to the client's quota.
    ///
    /// # Errors
    /// When the login is no longer valid, or the connection exceeds its user's share.
    pub fn request<'a>(&'a self, head: RequestHead<'a>) -> BoxFuture<'a, Result<Client>> {
        Box::pin(async move {
            if !self.has_place {
                let user = self.user().unwrap_or_default();
                let text = format!(
                    "user '{user}' has its share of this node's connections or memory; close some, or raise limits.connections"
                );
                return Err(ApiError::new(ErrorCode::Overloaded, text));
            }
            if let Some(notes) = &self.state.identity.notes {
                notes.note_name(if head.client_id.is_empty() { head.user_agent } else { head.client_id });
            }
            self.throttled().await;
            let service = Service::new(Arc::clone(&self.shared), Arc::clone(&self.state), head);
            if !service.has_valid_login(&service.router.image()) {
                return Err(withdrawn());
            }
            if let Some(notes) = self.state.identity.notes.as_ref().filter(|_| head.forwarded.is_some()) {
                notes.note_forwarding(service.login());
            }
            service.pay(QuotaKind::RequestRate, || 1).await;
            Ok(Client::new(service))
        })
    }

    /// Keeps this session, and everything that was begun with it, valid for as long as a newer login is.
    ///
    /// # Errors
    /// When that is the login of another user.
    pub fn renew(&self, newer: &Self) -> Result<()> {
        if newer.user() != self.user() {
            return Err(ApiError::invalid("a connection cannot change its user; open a new connection"));
        }
        self.state.renewal.send_replace(Some(newer.state.identity.login.clone()));
        Ok(())
    }

    /// Waits until the time is over that earlier answers have reported. The next request waits for it in any case, but
    /// holds memory meanwhile if the front has read it already.
    pub async fn throttled(&self) {
        if let Some(end) = self.state.throttle.take() {
            tokio::time::sleep_until(end).await;
        }
    }

    /// Returns the name of the user, if there is one.
    pub fn user(&self) -> Option<&str> {
        self.state.identity.login.name()
    }

    /// Returns who gets a share for this client; `None` if it has no user, and so may use whole budgets.
    pub fn holder(&self) -> Option<&Holder> {
        self.state.holder.as_ref()
    }

    /// Returns the client's share of a budget.
    pub fn budget(&self, budget: Budget) -> ByteBudget {
        self.shared.budgets.share(budget, self.holder())
    }

    /// Returns whether the client has shown nothing, because the cluster needs no login.
    pub fn is_anonymous(&self) -> bool {
        self.state.identity.login == Login::Anonymous
    }

    /// Returns the time after which a connection needs another login.
    pub fn lifetime(&self) -> Option<Duration> {
        self.shared.session_lifetime(&self.state.identity.login).filter(|_| !self.is_anonymous())
    }

    /// Resolves when the login is withdrawn or its lifetime, counted from now, is over, so that a front can close an
    /// idle connection.
    pub fn ended(&self) -> BoxFuture<'static, ()> {
        let (service, lifetime) = (self.service(), self.lifetime().unwrap_or(Duration::MAX));
        let ended = tokio::time::timeout(lifetime, async move { service.until_withdrawn().await });
        Box::pin(async move { drop(ended.await) })
    }

    /// Returns a text with which a browser stays logged in on every node; `None` if there is no user.
    pub fn cookie(&self) -> Option<String> {
        self.shared.begin_session(&self.state.identity.login)
    }
}
