//! The front as the server sees it: its protocol, and the state that all connections share.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use futures_util::future::BoxFuture;
use highwater_net::{LogOnce, Port, Trust};
use highwater_service::front::{Connection, Front, Protocol, Resources, Throttling};

use crate::connection;
use crate::limits::LOGIN_TIMEOUT;

const PROTOCOL: Protocol = Protocol {
    port: Port { name: "redis", alpn: None, trust: Trust::Clients },
    // Pools open connections long before they use them.
    first_byte_timeout: std::time::Duration::from_secs(24 * 60 * 60),
    login_timeout: Some(LOGIN_TIMEOUT),
    throttling: Throttling::Delay,
    is_monitored: false,
};

/// The state that all connections share.
#[derive(Debug)]
pub(crate) struct Redis {
    pub(crate) resources: Resources,
    pub(crate) last_id: AtomicU64,
    pub(crate) logged: LogOnce<Option<IpAddr>>,
}

/// Returns the front for a server with these resources.
pub fn front(resources: &Resources) -> Arc<dyn Front> {
    Arc::new(Redis { resources: resources.clone(), last_id: AtomicU64::new(0), logged: LogOnce::default() })
}

impl Front for Redis {
    fn protocol(&self) -> &'static Protocol {
        &PROTOCOL
    }

    fn serve(self: Arc<Self>, connection: Connection) -> BoxFuture<'static, ()> {
        Box::pin(connection::serve(self, connection))
    }
}
