//! A cluster of real processes on the loopback address, with a network that can be cut.
//!
//! ```text
//!   client ──► proxy of node 1 ──► node 1 ──► proxy of node 2 ──► node 2       every connection passes one proxy,
//!                                         ──► proxy of node 3 ──► node 3       which knows who opened it
//! ```
//! Owns: the processes, their proxies, and the faults that can be applied to them.
//!
//! Invariants: when a cluster is dropped, its processes are killed and its files deleted. Nodes advertise only their
//! proxies, so no connection bypasses a cut.

pub mod connection_owner;
pub mod damage;
pub mod ports;
pub mod process;
pub mod proxy;
pub mod rules;
pub mod small_disk;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub use process::{Process, Stopped};
pub use proxy::Network;
pub use rules::{Block, End};
pub use small_disk::SmallDisk;

/// A node: its files, its addresses, and its process while it runs.
#[derive(Debug)]
struct Member {
    data: PathBuf,
    config: PathBuf,
    log: PathBuf,
    client_address: String,
    kafka_address: String,
    amqp_address: String,
    amqp_port: u16,
    redis_address: String,
    redis_port: u16,
    http_address: String,
    process: Option<Process>,
}

/// The nodes of a cluster.
#[derive(Debug)]
pub struct Cluster {
    binary: PathBuf,
    members: BTreeMap<u64, Member>,
    /// The highest ID so far. IDs are never reused, neither here nor by the cluster itself.
    last_id: u64,
    network: Network,
    settings: Vec<(String, String)>,
    peers: BTreeMap<u64, String>,
    folder: tempfile::TempDir,
}

impl Cluster {
    /// Creates the files and proxies of a cluster, without starting its nodes. The first `voters` nodes form the
    /// cluster.
    ///
    /// # Panics
    /// If a port cannot be opened, or a file cannot be written.
    pub async fn new(binary: &Path, voters: u64, settings: &[(&str, &str)]) -> Self {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let settings = settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let mut cluster = Self {
            binary: binary.to_owned(),
            members: BTreeMap::new(),
            last_id: voters,
            network: Network::new(),
            settings,
            peers: BTreeMap::new(),
            folder,
        };
        let mut settings = Vec::new();
        for id in 1..=voters {
            settings.push((id, cluster.add(id).await));
        }
        let first_voters: Vec<String> = cluster.peers.values().cloned().collect();
        let formation = if voters > 1 { format!("first_voters = {first_voters:?}\n") } else { String::new() };
        settings.into_iter().for_each(|(id, text)| cluster.configure(id, &(text + &formation)));
        cluster
    }

    /// Creates the files of another node, which joins the cluster when it is started. Returns the ID that the harness
    /// uses. The cluster assigns the same ID, as long as every join succeeds.
    ///
    /// # Panics
    /// If a port cannot be opened, or a file cannot be written.
    pub async fn add_joiner(&mut self) -> u64 {
        self.last_id += 1;
        let id = self.last_id;
        let join: Vec<String> = self.peers.values().cloned().collect();
        let text = self.add(id).await;
        self.configure(id, &format!("{text}join = {join:?}\n"));
        id
    }

    /// Adds a node with its proxies. Returns its configuration, which lacks the way in which it joins a cluster.
    async fn add(&mut self, id: u64) -> String {
        let (client_port, peer_port, kafka_port) = (ports::free(), ports::free(), ports::free());
        let client_address = self.network.add(End::Node(id), client_port).await;
        let peer_address = self.network.add(End::Node(id), peer_port).await;
        let kafka_address = self.network.add(End::Node(id), kafka_port).await;
        let amqp_port = ports::free();
        let amqp_address = self.network.add(End::Node(id), amqp_port).await;
        let redis_port = ports::free();
        let redis_address = self.network.add(End::Node(id), redis_port).await;
        let http_address = format!("127.0.0.1:{}", ports::free());
        let file = |kind: &str| self.folder.path().join(format!("node-{id}{kind}"));
        let (data, config, log) = (file(""), file(".toml"), file(".log"));
        // The default floor is a share of the machine's disk, so its other files would decide whether a node is healthy.
        let text = format!(
            "[data]\ndir = {data:?}\nfree_bytes_min = \"16MiB\"\n\
             [node]\nadvertised = {client_address:?}\n[grpc]\nlisten = \"127.0.0.1:{client_port}\"\n\
             [http]\nlisten = {http_address:?}\n[kafka]\nlisten = \"127.0.0.1:{kafka_port}\"\nadvertised = {kafka_address:?}\n\
             [cluster]\nlisten = \"127.0.0.1:{peer_port}\"\nadvertised = {peer_address:?}\n"
        );
        self.peers.insert(id, peer_address);
        self.members.insert(
            id,
            Member {
                data,
                config,
                log,
                client_address,
                kafka_address,
                amqp_address,
                amqp_port,
                redis_address,
                redis_port,
                http_address,
                process: None,
            },
        );
        text
    }

    /// Returns the address of a node for HTTP, which has no proxy.
    #[must_use]
    pub fn http_address(&self, id: u64) -> &str {
        &self.member(id).http_address
    }

    /// Returns the process of a running node.
    #[must_use]
    pub fn pid(&self, id: u64) -> u32 {
        self.member(id).process.as_ref().expect("the node runs").pid()
    }

    fn configure(&self, id: u64, text: &str) {
        std::fs::write(&self.member(id).config, text).expect("a configuration file can be written");
    }

    /// Moves the data directory of a node that was never started to another directory.
    ///
    /// # Panics
    /// If its configuration cannot be written.
    pub fn put_data_on(&mut self, id: u64, folder: &Path) {
        let member = self.members.get_mut(&id).expect("a node of this cluster");
        let data = folder.join(format!("node-{id}"));
        let text = std::fs::read_to_string(&member.config).expect("its configuration can be read");
        let text = text.replace(&format!("{:?}", member.data), &format!("{data:?}"));
        member.data = data;
        self.configure(id, &text);
    }

    /// Starts a node, without waiting until it serves.
    ///
    /// # Panics
    /// If the node does not exist, or the binary cannot be started.
    pub fn spawn(&mut self, id: u64) {
        let member = self.members.get_mut(&id).expect("a node of this cluster");
        let mut settings = self.settings.clone();
        // Earlier releases refuse a setting that they do not know.
        if std::env::var_os("HIGHWATER_OLD_BINARY").is_none_or(|old| old != self.binary) || has_redis(&self.binary) {
            settings.insert(0, ("amqp.listen".to_owned(), format!("127.0.0.1:{}", member.amqp_port)));
            settings.insert(0, ("redis.listen".to_owned(), format!("127.0.0.1:{}", member.redis_port)));
        }
        let process = Process::spawn(&self.binary, &member.config, &member.log, &settings);
        self.network.set_process(id, Some(process.pid()));
        member.process = Some(process);
    }

    /// Starts all nodes, and waits until all of them serve.
    ///
    /// # Panics
    /// If a node does not serve.
    pub async fn start(&mut self) {
        let ids: Vec<u64> = self.ids();
        for id in &ids {
            self.spawn(*id);
        }
        for id in ids {
            self.wait_ready(id).await;
        }
    }

    /// Starts a node, and waits until it serves.
    ///
    /// # Panics
    /// If it does not serve.
    pub async fn start_one(&mut self, id: u64) {
        self.spawn(id);
        self.wait_ready(id).await;
    }

    /// Waits until a node serves.
    ///
    /// # Panics
    /// If it ends instead, or does not serve within a minute; the message contains its log.
    pub async fn wait_ready(&mut self, id: u64) {
        if let Err(why) = self.try_ready(id).await {
            panic!("node {id} {why}; its log: {}", self.log_tail(id));
        }
    }

    /// Waits until a node serves or ends.
    ///
    /// # Errors
    /// If the node ended, or did not serve within a minute.
    ///
    /// # Panics
    /// If it was not started.
    pub async fn try_ready(&mut self, id: u64) -> Result<(), String> {
        let member = self.members.get_mut(&id).expect("a node of this cluster");
        let process = member.process.as_mut().expect("the node was started");
        process.wait_ready(Duration::from_secs(60)).await
    }

    /// Kills a node (`SIGKILL`).
    pub fn kill(&mut self, id: u64) {
        self.network.set_process(id, None);
        if let Some(process) = self.members.get_mut(&id).and_then(|member| member.process.take()) {
            process.kill();
        }
    }

    /// Stops a node cleanly, and waits until it has ended; `None` if it is not running.
    pub async fn stop(&mut self, id: u64) -> Option<Stopped> {
        let process = self.members.get_mut(&id).and_then(|member| member.process.take())?;
        let stopped = process.stop(Duration::from_secs(60)).await;
        self.network.set_process(id, None);
        Some(stopped)
    }

    /// Freezes a node (`SIGSTOP`).
    pub fn pause(&self, id: u64) {
        if let Some(process) = self.process(id) {
            process.pause();
        }
    }

    /// Resumes a frozen node (`SIGCONT`).
    pub fn resume(&self, id: u64) {
        if let Some(process) = self.process(id) {
            process.resume();
        }
    }

    /// Returns whether a node has a running process.
    pub fn is_alive(&mut self, id: u64) -> bool {
        self.members.get_mut(&id).and_then(|member| member.process.as_mut()).is_some_and(Process::is_alive)
    }

    fn process(&self, id: u64) -> Option<&Process> {
        self.members.get(&id)?.process.as_ref()
    }

    fn member(&self, id: u64) -> &Member {
        self.members.get(&id).expect("a node of this cluster")
    }

    /// Returns the IDs of the nodes, in ascending order.
    #[must_use]
    pub fn ids(&self) -> Vec<u64> {
        self.members.keys().copied().collect()
    }

    /// Removes a node that has left the cluster, and kills its process.
    pub fn forget(&mut self, id: u64) {
        self.kill(id);
        self.members.remove(&id);
        self.peers.remove(&id);
    }

    /// Returns the address of a node for clients, which is that of its proxy.
    ///
    /// # Panics
    /// If the node does not exist.
    #[must_use]
    pub fn address(&self, id: u64) -> &str {
        &self.member(id).client_address
    }

    /// Returns the addresses of all nodes for clients, separated by commas.
    #[must_use]
    pub fn addresses(&self) -> String {
        self.members.values().map(|member| member.client_address.as_str()).collect::<Vec<_>>().join(",")
    }

    /// Returns the address of a node for Kafka clients, which is that of its proxy.
    ///
    /// # Panics
    /// If the node does not exist.
    #[must_use]
    pub fn kafka_address(&self, id: u64) -> &str {
        &self.member(id).kafka_address
    }

    /// Returns the addresses of all nodes for Kafka clients, which are those of their proxies, separated by commas.
    #[must_use]
    pub fn kafka_addresses(&self) -> String {
        self.members.values().map(|member| member.kafka_address.as_str()).collect::<Vec<_>>().join(",")
    }

    /// Returns the address of a node for AMQP, which is that of its proxy.
    ///
    /// # Panics
    /// If the node does not exist.
    #[must_use]
    pub fn amqp_address(&self, id: u64) -> &str {
        &self.member(id).amqp_address
    }

    /// Returns the address of a node for Redis's clients, which is that of its proxy.
    #[must_use]
    pub fn redis_address(&self, id: u64) -> &str {
        &self.member(id).redis_address
    }

    /// Returns the data directory of a node.
    ///
    /// # Panics
    /// If the node does not exist.
    #[must_use]
    pub fn data(&self, id: u64) -> &Path {
        &self.member(id).data
    }

    /// Returns the standard error of a node.
    #[must_use]
    pub fn log(&self, id: u64) -> String {
        self.members.get(&id).and_then(|member| std::fs::read_to_string(&member.log).ok()).unwrap_or_default()
    }

    /// Returns the end of a node's standard error.
    #[must_use]
    pub fn log_tail(&self, id: u64) -> String {
        let log = self.log(id);
        let from = log.ceil_char_boundary(log.len().saturating_sub(4000));
        log.get(from..).unwrap_or_default().to_owned()
    }

    /// Returns the network between the nodes and their clients.
    #[must_use]
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// Returns the directory with all files, and keeps it after the cluster is dropped.
    pub fn keep_files(&mut self) -> &Path {
        self.folder.disable_cleanup(true);
        self.folder.path()
    }

    /// Gives all nodes these settings, and restarts them one after the other.
    ///
    /// # Panics
    /// If a node does not run.
    pub async fn restart_with(&mut self, settings: &[(String, String)]) {
        self.configure_all(settings);
        for node in self.ids() {
            self.stop(node).await.expect("it runs");
            self.start_one(node).await;
        }
    }

    /// Replaces the settings that all nodes have in common, for nodes that are started from now on.
    pub fn configure_all(&mut self, settings: &[(String, String)]) {
        settings.clone_into(&mut self.settings);
    }

    /// Adds lines to a section of one node's configuration, such as `kafka`, for its next start.
    ///
    /// # Panics
    /// If its file cannot be read or written.
    pub fn add_settings(&self, id: u64, section: &str, lines: &str) {
        let text = std::fs::read_to_string(&self.member(id).config).expect("the configuration file");
        self.configure(id, &text.replace(&format!("[{section}]\n"), &format!("[{section}]\n{lines}\n")));
    }

    /// Sets the binary for nodes that are started from now on.
    pub fn use_binary(&mut self, binary: &Path) {
        binary.clone_into(&mut self.binary);
    }

    #[must_use]
    pub fn binary(&self) -> &Path {
        &self.binary
    }
}

/// Returns whether a binary is of 0.4.0 or later, which has the ports of AMQP and of Redis.
fn has_redis(binary: &Path) -> bool {
    let version = std::process::Command::new(binary).arg("--version").output().expect("the binary runs").stdout;
    let version = String::from_utf8_lossy(&version);
    !["0.1.", "0.2.", "0.3."].iter().any(|earlier| version.starts_with(&format!("highwater {earlier}")))
}
