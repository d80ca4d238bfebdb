//! The front as the server sees it: its protocol, and the state that all connections share.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_amqp_wire::Code;
use highwater_net::{LogOnce, Port, Trust};
use highwater_service::front::{Connection, Front, Protocol, Resources, Throttling};

use crate::connection::{self, End};
use crate::limits::HANDSHAKE_TIMEOUT;

const PROTOCOL: Protocol = Protocol {
    port: Port { name: "amqp", alpn: None, trust: Trust::Clients },
    first_byte_timeout: HANDSHAKE_TIMEOUT,
    login_timeout: Some(HANDSHAKE_TIMEOUT),
    throttling: Throttling::Delay,
    is_monitored: false,
};

/// The state that all connections share.
#[derive(Debug)]
pub(crate) struct Amqp {
    pub(crate) client_timeout: Duration,
    logged: LogOnce<(Option<IpAddr>, Option<u16>)>,
}

pub fn front(resources: &Resources) -> Arc<dyn Front> {
    Arc::new(Amqp { client_timeout: resources.client_timeout, logged: LogOnce::default() })
}

impl Amqp {
    /// Logs why a connection ends. Clients connect again at once, so only the first error of a kind is a warning.
    pub(crate) fn log(&self, peer: Option<SocketAddr>, end: &End) {
        let is_first = |code| self.logged.is_first((peer.map(|peer| peer.ip()), code));
        let (reason, is_notable) = match end {
            End::Requested => return,
            End::Broken(error) => (error.to_string(), error.kind() == std::io::ErrorKind::TimedOut && is_first(None)),
            End::Failed(error) | End::Unannounced(error) => {
                (error.to_string(), error.code != Code::ConnectionForced && is_first(Some(error.code as u16)))
            }
        };
        let peer = peer.map(tracing::field::display);
        if is_notable {
            tracing::warn!(peer, ?reason, "closed an AMQP connection (this is logged once for each address)");
        } else {
            tracing::debug!(peer, ?reason, "closed an AMQP connection");
        }
    }
}

impl Front for Amqp {
    fn protocol(&self) -> &'static Protocol {
        &PROTOCOL
    }

    fn serve(self: Arc<Self>, connection: Connection) -> BoxFuture<'static, ()> {
        Box::pin(connection::serve(self, connection))
    }
}
