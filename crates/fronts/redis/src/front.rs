//! The front as the server sees it: its protocol, and the state that all connections share.

use std::net::IpAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_net::{LogOnce, Port, Trust};
use highwater_service::Client;
use highwater_service::front::{Connection, Front, Protocol, Resources, Throttling};

use crate::connection;
use crate::limits::LOGIN_TIMEOUT;
use crate::roster::Roster;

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
    pub(crate) roster: Arc<Roster>,
    pub(crate) logged: LogOnce<Option<IpAddr>>,
}

/// Returns the front for a server with these resources.
pub fn front(resources: &Resources) -> Arc<dyn Front> {
    Arc::new(Redis { resources: resources.clone(), roster: Arc::default(), logged: LogOnce::default() })
}

impl Front for Redis {
    fn protocol(&self) -> &'static Protocol {
        &PROTOCOL
    }

    fn serve(self: Arc<Self>, connection: Connection) -> BoxFuture<'static, ()> {
        Box::pin(connection::serve(self, connection))
    }

    fn start(self: Arc<Self>, node: Client) {
        let [.., a, b, c, d] = node.clock().unique_id().into_bytes();
        self.roster.begin_ids_at(u32::from_be_bytes([a, b, c, d]));
    }
}
