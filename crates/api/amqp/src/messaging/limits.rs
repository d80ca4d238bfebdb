//! The limits of users and virtual hosts on connections and channels.
//!
//! A new one is listed on its node first, and then counted with those of the other nodes, so two nodes cannot both give away
//! the last place. A node that does not answer counts as empty, because its clients are about to come here.

use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::{Service, locked};
use highwater_api_relay::{Handlers, NodeCall};
use highwater_routing::limit::Limit;
use highwater_routing::misuse::Misuse;
use highwater_types::message;

use super::Connection;
use crate::AmqpService;

const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks a node for its connections. Needs feature level 22, as does every limit.
struct CountConnections {
    user: Option<String>,
    vhost: String,
}

message! { CountConnections { user = 1, vhost = 2 } }

#[derive(Default)]
struct Counts {
    user_connections: u64,
    user_channels: u64,
    vhost_connections: u64,
}

message! { Counts { user_connections = 1, user_channels = 2, vhost_connections = 3 } }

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
            let counts = service
                .count_everywhere(CountConnections { user: name.map(str::to_owned), vhost: vhost.to_owned() })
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
    async fn count_everywhere(&self, question: CountConnections) -> Counts {
        let mut sum = self.count_here(&question);
        for counts in self.relay().ask_each(&self.relay().reached_nodes(), &question, CALL_TIMEOUT).await {
            sum.user_connections += counts.user_connections;
            sum.user_channels += counts.user_channels;
            sum.vhost_connections += counts.vhost_connections;
        }
        sum
    }

    fn count_here(&self, CountConnections { user, vhost }: &CountConnections) -> Counts {
        let mut counts = Counts::default();
        for connection in locked(&self.state().messaging.connections.open).values() {
            counts.vhost_connections += u64::from(*connection.vhost == **vhost);
            if connection.user == *user {
                counts.user_connections += 1;
                counts.user_channels += connection.channels.len() as u64;
            }
        }
        counts
    }
}
