//! The front as the server sees it: its settings, its protocol, and the state that all connections share.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_net::{LogOnce, Port, Trust};
use highwater_service::ReaderMemory;
use highwater_service::front::{Connection, Front, Protocol, Resources, Throttling};

use crate::connection;
use crate::fetch::SessionLimits;
use crate::frame::IDLE_TIMEOUT;

const PROTOCOL: Protocol = Protocol {
    port: Port { name: "kafka", alpn: None, trust: Trust::Clients },
    first_byte_timeout: IDLE_TIMEOUT,
    login_timeout: Some(Duration::from_secs(10)),
    throttling: Throttling::Report,
    is_monitored: false,
};

/// The settings of the front.
#[derive(Clone, Debug)]
pub struct Options {
    /// The data directory of this node.
    pub data_dir: PathBuf,
    /// True if a metadata request may create missing topics.
    pub auto_create_topics: bool,
    /// The time after which the service wants another login. The front only reports it.
    pub login_lifetime: Option<Duration>,
    /// The longest timeout of a transaction that the service accepts. The front only reports it.
    pub transaction_timeout_max: Duration,
    /// The defaults for topics that are created without these settings.
    pub topic_defaults: TopicDefaults,
}

/// The defaults for topics that are created without these settings.
#[derive(Clone, Copy, Debug)]
pub struct TopicDefaults {
    /// The number of partitions.
    pub partitions: u32,
    /// The number of replicas, if the cluster has that many nodes.
    pub replicas: u32,
}

/// The state that all connections share.
#[derive(Debug)]
pub(crate) struct Kafka {
    pub(crate) options: Options,
    /// Counts fetches, so that partitions take turns at being read first.
    pub(crate) turns: AtomicUsize,
    pub(crate) fetch_sessions: SessionLimits,
    pub(crate) reader_memory: ReaderMemory,
    pub(crate) logged: Logged,
}

/// Events that are logged once for each client or version.
#[derive(Debug, Default)]
pub(super) struct Logged {
    /// The unsupported versions that clients have used, by API number.
    pub(super) versions: LogOnce<(i16, i16)>,
    /// The addresses of clients that sent requests above the size limit.
    pub(super) addresses: LogOnce<IpAddr>,
    /// The addresses of clients that did not log in.
    pub(super) logins: LogOnce<IpAddr>,
}

pub fn front(mut options: Options, resources: &Resources) -> Arc<dyn Front> {
    // Absolute, because clients on other machines do not know the working directory.
    options.data_dir = std::path::absolute(&options.data_dir).unwrap_or(options.data_dir);
    Arc::new(Kafka {
        options,
        turns: AtomicUsize::new(0),
        reader_memory: resources.reader_memory.clone(),
        fetch_sessions: SessionLimits::of(&resources.budgets),
        logged: Logged::default(),
    })
}

impl Front for Kafka {
    fn protocol(&self) -> &'static Protocol {
        &PROTOCOL
    }

    fn serve(self: Arc<Self>, connection: Connection) -> BoxFuture<'static, ()> {
        Box::pin(connection::serve(self, connection))
    }

    fn start(self: Arc<Self>, node: highwater_service::Client) {
        if let Err(error) = node.set_mirror_dialer(Arc::new(crate::source::KafkaDialer)) {
            tracing::error!(%error, "this node cannot run mirrors");
        }
    }
}
