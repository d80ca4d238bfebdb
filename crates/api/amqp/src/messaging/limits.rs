//! The limits of users and virtual hosts on connections and channels, and the one connection of a client id.
//!
//! A new one is listed on its node first, and then counted with those of the other nodes, so two nodes cannot both give away
//! the last place. A node that does not answer counts as empty, because its clients are about to come here.

use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::{Service, locked};
use highwater_api_relay::{Handlers, NodeCall};
use highwater_routing::limit::Limit;
use highwater_routing::misuse::Misuse;
use highwater_routing::refusal::Refusal;
use highwater_types::{FeatureLevel, message};
use tokio::time::sleep;

use super::Connection;
use crate::AmqpService;

const CALL_TIMEOUT: Duration = Duration::from_secs(1);
const RECHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Asks a node for its connections. Needs feature level 22, as does every limit.
struct CountConnections {
    user: Option<String>,
    vhost: String,
    /// Needs feature level 29.
    container: Option<String>,
}

message! { CountConnections { user = 1, vhost = 2, container = 3 } }

#[derive(Default)]
struct Counts {
    user_connections: u64,
    user_channels: u64,
    vhost_connections: u64,
    container_connections: u64,
}

message! { Counts { user_connections = 1, user_channels = 2, vhost_connections = 3, container_connections = 4 } }

/// What the nodes know about other connections with a container id.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Namesake {
    Found,
    Absent,
    /// The nodes that have answered have none.
    Unknown,
}

impl NodeCall for CountConnections {
    const FORMAT: u8 = 0x48;
    const PATH: &'static [u32] = &[];

    type Head = ();
    type Reply = Counts;

    fn answer<'a>(&'a self, service: &'a Service, (): &'a ()) -> BoxFuture<'a, highwater_api_core::Result<Counts>> {
        Box::pin(async move { Ok(AmqpService::of(service).count_here(self)) })
    }
}

pub(crate) fn register_calls(handlers: &mut Handlers) {
    handlers.register::<CountConnections>();
}

impl Connection {
    /// Fails if the cluster does not serve AMQP 1.0 yet, or if this has to be the only connection of its container and is not.
    pub async fn check_container(&self, is_sole: bool) -> super::Result<()> {
        let service = &self.virtual_host().service;
        service.require(FeatureLevel::AMQP_10, "AMQP 1.0")?;
        if is_sole && let Some(container) = self.container() {
            let namesake = self.find_namesake(&container).await;
            if namesake == Namesake::Found {
                return Err(Misuse::ContainerInUse(&container).into());
            }
            self.with_info(|info| info.may_have_namesake = namesake == Namesake::Unknown);
        }
        Ok(())
    }

    /// Resolves if a node that was silent when this connection took its container id has a connection with that id.
    pub(super) async fn until_namesake(&self) -> Option<Refusal> {
        if !self.with_info(|info| info.may_have_namesake)? {
            return None;
        }
        let container = self.container()?;
        let mut last = Namesake::Unknown;
        loop {
            sleep(RECHECK_INTERVAL).await;
            let namesake = self.find_namesake(&container).await;
            match namesake {
                Namesake::Absent => return None,
                // Twice, because a node that returns may not have noticed yet that its client has left.
                Namesake::Found if last == Namesake::Found => return Some(Misuse::ContainerInUse(&container).into()),
                Namesake::Found | Namesake::Unknown => last = namesake,
            }
        }
    }

    fn container(&self) -> Option<String> {
        self.with_info(|info| info.peer.container.clone()).flatten()
    }

    async fn find_namesake(&self, container: &str) -> Namesake {
        let service = &self.virtual_host().service;
        let vhost = self.virtual_host().name().to_owned();
        let question = CountConnections { user: None, vhost, container: Some(container.to_owned()) };
        let (counts, answers) = service.count_everywhere(question).await;
        if counts.container_connections > 1 {
            Namesake::Found
        } else if answers >= service.router.image().nodes().count() {
            Namesake::Absent
        } else {
            Namesake::Unknown
        }
    }

    /// Fails if this connection, or its newest channel, is beyond a limit of that kind.
    pub fn check_limit(&self, limit: Limit) -> BoxFuture<'_, super::Result<()>> {
        Box::pin(async move {
            let service = &self.virtual_host().service;
            let vhost = self.virtual_host().name();
            let name = service.login().name();
            let of_user = name.and_then(|name| service.router.image().user(name)?.limits.get(&limit).copied());
            let of_vhost = self.virtual_host().settings().limits.get(&limit).copied();
            if of_user.is_none() && of_vhost.is_none() {
                return Ok(());
            }
            let (counts, _) = service
                .count_everywhere(CountConnections {
                    user: name.map(str::to_owned),
                    vhost: vhost.to_owned(),
                    container: None,
                })
                .await;
            let user = name.or(self.claimed_user()).unwrap_or_default();
            let misuse = match (limit, of_user, of_vhost) {
                (Limit::Channels, Some(max), _) if counts.user_channels > max => Misuse::UserChannels { user, max },
                (Limit::Connections, Some(max), _) if counts.user_connections > max => {
                    Misuse::UserConnections { user, max }
                }
                (Limit::Connections, _, Some(max)) if counts.vhost_connections > max => {
                    Misuse::VhostConnections { vhost, user, max }
                }
                _ => return Ok(()),
            };
            Err(misuse.into())
        })
    }
}

impl AmqpService {
    /// Also returns the number of nodes that have answered.
    async fn count_everywhere(&self, question: CountConnections) -> (Counts, usize) {
        let mut sum = self.count_here(&question);
        let answers = self.relay().ask_each(&self.relay().reached_nodes(), &question, CALL_TIMEOUT).await;
        for counts in &answers {
            sum.user_connections += counts.user_connections;
            sum.user_channels += counts.user_channels;
            sum.vhost_connections += counts.vhost_connections;
            sum.container_connections += counts.container_connections;
        }
        (sum, answers.len() + 1)
    }

    fn count_here(&self, CountConnections { user, vhost, container }: &CountConnections) -> Counts {
        let mut counts = Counts::default();
        for connection in locked(&self.state().messaging.connections.open).values() {
            if *connection.vhost == **vhost {
                counts.vhost_connections += 1;
                counts.container_connections +=
                    u64::from(container.is_some() && connection.peer.container == *container);
            }
            if connection.user == *user {
                counts.user_connections += 1;
                counts.user_channels += connection.channels.len() as u64;
            }
        }
        counts
    }
}
