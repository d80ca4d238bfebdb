//! The options with which a node is started.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use highwater_metadata::Policy;
use highwater_net::Gate;
use highwater_storage::disk::{Disk, os::OsDisk};
use highwater_storage::{PoolOptions, SyncFilesystem};

use super::formation::ClusterOptions;
use super::network::NodeNetwork;
use crate::clock::Clock;

/// The options with which a node is started.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    pub disk: Arc<dyn Disk>,
    /// The data directory.
    pub data_dir: PathBuf,
    /// The address for clients, as `HOST:PORT`.
    pub address: String,
    /// The settings about the cluster.
    pub cluster: ClusterOptions,
    /// The network to and from other nodes.
    pub network: NodeNetwork,
    /// The gate of the clients' connections. The node keeps it open, except after a freeze.
    pub gate: Gate,
    /// The operator's settings about topics.
    pub policy: Policy,
    /// The free bytes below which records are refused. `None`: 5% of the filesystem, at least 1 GiB.
    pub free_bytes_min: Option<u64>,
    /// The choice whether the filesystem of the data directory may be synced as a whole.
    pub sync_filesystem: SyncFilesystem,
    /// The memory from which streams are written with direct I/O. `None` for the page cache alone.
    pub pool: Option<PoolOptions>,
    /// The most segments that all logs together keep open for appends.
    pub open_segments_max: usize,
    /// The number of open partitions above which the logs of unused ones are closed.
    pub open_replicas_max: usize,
    /// The rate at which replicas that are far behind are brought up to date, all together.
    pub catch_up_bytes_per_second: u64,
    /// The time that a stopping node waits for work in progress.
    pub shutdown_grace: Duration,
    /// The pause between two rounds of maintenance of a partition, which close segments and purge old records.
    pub maintenance_pause: Duration,
    /// The operator's settings about consumer groups.
    pub groups: highwater_groups::consumer::Config,
    /// The budget of [`crate::state_memory`]. Results get half as much again.
    pub state_memory_bytes: usize,
    /// The bucket for tiered storage and restores.
    pub tier: Option<highwater_tier::Tier>,
    /// The pace of the background check.
    pub scrub: crate::scrub::ScrubOptions,
    pub clock: Clock,
}

impl NodeOptions {
    /// Returns the options of a node on the machine's disk and clock, with the defaults for the rest.
    pub fn new(data_dir: impl Into<PathBuf>, address: impl Into<String>) -> Self {
        Self {
            disk: Arc::new(OsDisk::new()),
            data_dir: data_dir.into(),
            address: address.into(),
            cluster: ClusterOptions::default(),
            network: NodeNetwork::none(),
            gate: Gate::default(),
            policy: Policy::default(),
            free_bytes_min: None,
            sync_filesystem: SyncFilesystem::Auto,
            pool: Some(PoolOptions::with_about(64 << 20)),
            open_segments_max: usize::MAX,
            open_replicas_max: usize::MAX,
            catch_up_bytes_per_second: 256 << 20,
            shutdown_grace: Duration::from_secs(30),
            maintenance_pause: Duration::from_secs(5),
            state_memory_bytes: 1 << 30,
            groups: highwater_groups::consumer::Config {
                // Kafka waits for 3 s. Late members cost little here: a rebalance does not stop a member that keeps its
                // partitions.
                initial_rebalance_delay_ms: 500,
                ..highwater_groups::consumer::Config::default()
            },
            tier: None,
            scrub: crate::scrub::ScrubOptions::default(),
            clock: Clock::system(),
        }
    }
}
