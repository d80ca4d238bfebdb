//! The options of the node, from the settings and the bound addresses.
//!
//! Owns: the addresses that the node advertises. Where the settings name none, it is the address that was bound, with
//! the actual port.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use highwater_broker::node::{ClusterOptions, NodeNetwork, NodeOptions};
use highwater_broker::peer::grpc::PeerListener;
use highwater_metadata::Policy;
use highwater_runtime::clock::Clock;
use highwater_storage::PoolOptions;

use crate::config::{ClusterConfig, Config, DirectWrites, NamedListener};
use crate::listener::BoundAddresses;

/// `bound` has the addresses for clients, by protocol.
pub(crate) fn node_options(
    config: &Config,
    bound: &BTreeMap<&str, BoundAddresses>,
    peers: PeerListener,
) -> NodeOptions {
    let [grpc, kafka] = ["grpc", "kafka"].map(|protocol| bound.get(protocol).cloned().unwrap_or_default());
    let or_bound = |advertised: &Option<String>, bound: SocketAddr| match advertised {
        Some(advertised) => advertised.clone(),
        None => bound.to_string(),
    };
    let named = |listeners: &[NamedListener], bound: &BTreeMap<String, SocketAddr>| -> BTreeMap<String, String> {
        let advertised = |listener: &NamedListener| {
            Some((listener.name.clone(), or_bound(&listener.advertised, *bound.get(&listener.name)?)))
        };
        listeners.iter().filter_map(advertised).collect()
    };
    let kafka_address = kafka.main.map(|bound| or_bound(&config.kafka.advertised, bound));
    let ClusterConfig { first_voters, join, addresses, rack, .. } = config.cluster.clone();
    let address = or_bound(&config.node.advertised, grpc.main.unwrap_or(config.grpc.listen));
    let mut defaults = NodeOptions::new(&config.data.dir, address);
    defaults.groups.memory_bytes = config.limits.memory_bytes / highwater_service::COORDINATORS as usize;
    defaults.state_memory_bytes = config.limits.memory_bytes;
    NodeOptions {
        cluster: ClusterOptions {
            peer_address: or_bound(&config.cluster.advertised, peers.address()),
            first_voters,
            join,
            addresses,
            rack,
            kafka_address: kafka_address.unwrap_or_default(),
            kafka_listeners: named(&config.kafka.listeners, &kafka.named),
            grpc_listeners: named(&config.grpc.listeners, &grpc.named),
        },
        network: NodeNetwork::grpc(peers),
        policy: Policy {
            partitions_default: config.topic.default_partitions,
            replicas_default: config.topic.default_replicas,
            replicas_per_node_max: config.limits.replicas,
            balance_after: config.cluster.balance_after,
            repair_after: config.cluster.repair_after,
            tiers_new_topics: config.topic.default_remote_storage,
            ..Policy::default()
        },
        free_bytes_min: config.data.free_bytes_min,
        sync_filesystem: config.data.sync_filesystem,
        pool: pool_options(config),
        scrub: config.data.scrub,
        open_segments_max: config.limits.open_segments,
        open_replicas_max: config.limits.open_replicas,
        catch_up_bytes_per_second: config.limits.catch_up_bytes_per_second,
        shutdown_grace: config.node.shutdown_grace,
        clock: Clock::system(),
        ..defaults
    }
}

fn pool_options(config: &Config) -> Option<PoolOptions> {
    let for_followers = PoolOptions::with_about(config.limits.memory_bytes / 16);
    match config.data.direct_writes {
        DirectWrites::Followers => Some(for_followers),
        DirectWrites::All => Some(PoolOptions { includes_leaders: true, ..for_followers }),
        DirectWrites::Never => None,
    }
}
