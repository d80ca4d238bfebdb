//! A client after its login. Each of its requests begins with [`Session::request`], which returns the [`Client`] that has
//! the operations. So no front can forget to check that the login is still valid, or to charge the request.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::Service;
use highwater_api_core::identity::{Identity, RequestHead, SessionState};
use highwater_api_core::login::{Login, withdrawn};
use highwater_api_core::service::SharedRef;
use highwater_runtime::admission::{ByteBudget, Holder};
use highwater_types::{ErrorCode, QuotaKind};

use crate::{ApiError, Budget, Client, Result};

/// A login, with the address, the protocol and the listener of its connection. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Session {
    shared: SharedRef,
    state: Arc<SessionState>,
    /// False if the user has its share of connections without this one.
    has_place: bool,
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
        self.state.renew(newer.state.identity.login.clone());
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
        let service = self.service();
        let lifetime = self.lifetime().unwrap_or(Duration::MAX);
        let ended = tokio::time::timeout(lifetime, async move { service.until_withdrawn().await });
        Box::pin(async move { drop(ended.await) })
    }

    /// Returns a text with which a browser stays logged in on every node; `None` if there is no user.
    pub fn cookie(&self) -> Option<String> {
        self.shared.begin_session(&self.state.identity.login)
    }
}
