//! Who a client is, and what its request says about itself.

use std::net::IpAddr;
use std::sync::Arc;

use highwater_runtime::admission::Holder;
use tokio::sync::watch;

use crate::connections::Notes;
use crate::login::Login;
use crate::protocol::Protocol;
use crate::quotas::Throttle;

#[derive(Debug)]
pub struct SessionState {
    pub identity: Identity,
    pub holder: Option<Holder>,
    pub throttle: Throttle,
    /// The newest login of the same user, if the client has logged in again.
    renewal: watch::Sender<Option<Login>>,
}

/// Who a client is, and how it has reached the node.
#[derive(Clone, Debug)]
pub struct Identity {
    pub login: Login,
    pub address: Option<IpAddr>,
    pub protocol: &'static Protocol,
    /// The name of the listener; `None` for the main one. The client is told the nodes' addresses for this listener.
    pub listener: Option<Arc<str>>,
    /// Set for a connection that operators see.
    pub notes: Option<Arc<Notes>>,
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
    pub const fn of_node(protocol: &'static Protocol) -> Self {
        Self { login: Login::Node, address: None, protocol, listener: None, notes: None }
    }
}

impl SessionState {
    pub fn new(identity: Identity) -> Arc<Self> {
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

    /// Lets a newer login of the same user decide how long the session is valid.
    pub fn renew(&self, login: Login) {
        self.renewal.send_replace(Some(login));
    }

    /// Returns a receiver that is notified of later renewals.
    pub(crate) fn renewals(&self) -> watch::Receiver<Option<Login>> {
        self.renewal.subscribe()
    }
}
