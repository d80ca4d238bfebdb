#![doc = include_str!("../README.md")]
//!
//! Begin with [`Node::start`], or with [`Node::builder`] to change the node's settings.
#![deny(missing_docs)]

mod banner;
mod clock;
mod error;
mod program;
mod supervisor;

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use crate::banner::Addresses;
use crate::program::Program;
use crate::supervisor::Supervisor;

pub use crate::error::{AdvanceError, StartError};

/// Far longer than a start takes, so that a busy machine does not fail a test.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A running node. Dropping it ends the node, and waits until its data is deleted.
///
/// The node's log goes to the test's standard error, which `cargo test` shows if the test fails.
#[derive(Debug)]
#[must_use = "the node ends when this value is dropped"]
pub struct Node {
    addresses: Addresses,
    _supervisor: Supervisor,
}

impl Node {
    /// Starts a node with the default settings, and blocks until it serves.
    ///
    /// # Errors
    /// See [`NodeBuilder::start`].
    pub fn start() -> Result<Self, StartError> {
        Self::builder().start()
    }

    /// Returns a builder, which selects the binary or the image, and the node's settings.
    pub fn builder() -> NodeBuilder {
        NodeBuilder::default()
    }

    /// Returns the address for Highwater's own clients and commands, as `127.0.0.1:PORT`.
    pub fn address(&self) -> &str {
        &self.addresses.grpc
    }

    /// Returns the value of `bootstrap.servers` for Kafka's clients.
    pub fn kafka_address(&self) -> &str {
        &self.addresses.kafka
    }

    /// Returns the URL for RabbitMQ's clients, as `amqp://127.0.0.1:PORT`.
    pub fn amqp_url(&self) -> String {
        format!("amqp://{}", self.addresses.amqp)
    }

    /// Returns the URL for Redis's clients, as `redis://127.0.0.1:PORT`.
    pub fn redis_url(&self) -> String {
        format!("redis://{}", self.addresses.redis)
    }

    /// Returns the URL of the HTTP API and the console, which is also the endpoint for SQS and SNS.
    pub fn http_url(&self) -> String {
        format!("http://{}", self.addresses.http)
    }

    /// Moves the node's clock ahead by whole milliseconds, and blocks until delays, back-offs, leases and expiry have
    /// caught up. Returns the node's new time.
    ///
    /// # Errors
    /// If the node has ended or needs a login, or if its clock would be more than 100 years ahead.
    pub fn advance(&self, by: Duration) -> Result<SystemTime, AdvanceError> {
        clock::advance(&self.addresses.http, by)
    }
}

/// The options of a [`Node`].
#[derive(Clone, Debug, Default)]
#[must_use = "no node runs until `start` is called"]
pub struct NodeBuilder {
    program: Option<Program>,
    settings: Vec<String>,
}

impl NodeBuilder {
    /// Runs this binary, instead of the binary or image that the environment names.
    pub fn binary(mut self, path: impl Into<PathBuf>) -> Self {
        self.program = Some(Program::Binary(path.into()));
        self
    }

    /// Runs this image with Docker, instead of the binary or image that the environment names.
    pub fn image(mut self, name: impl Into<String>) -> Self {
        self.program = Some(Program::Image(name.into()));
        self
    }

    /// Changes a setting of the node, such as `topic.default_partitions`. `highwater config` lists the settings.
    pub fn set(mut self, key: &str, value: impl std::fmt::Display) -> Self {
        self.settings.push(format!("--set={key}={value}"));
        self
    }

    /// Starts the node, and blocks until it serves.
    ///
    /// # Errors
    /// If the binary or the image is missing, if a setting is invalid or disables a protocol, or if the node does not
    /// serve within a minute.
    pub fn start(self) -> Result<Node, StartError> {
        let program = self.program.unwrap_or_else(|| Program::from_variables(std::env::var_os));
        let (supervisor, startup) = Supervisor::spawn(&program, &self.settings)?;
        let banner = startup.wait_until_ready(START_TIMEOUT)?;
        Ok(Node { addresses: Addresses::parse(&banner)?, _supervisor: supervisor })
    }
}
