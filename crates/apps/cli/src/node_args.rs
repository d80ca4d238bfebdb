//! The options that all subcommands about a node's settings share: `dev`, `server`, `config`.
//!
//! Owns: the mapping from flags to settings. The broker defines the meaning and the range of each setting.

use std::path::PathBuf;

use clap::Args;
use highwater_broker::usage::raise_open_files_limit;
use highwater_server::config::{Config, Sources};

use crate::error::CliError;
use crate::key_value::KeyValue;

/// Flags, which override the environment and the configuration file.
#[derive(Clone, Debug, Args)]
pub(crate) struct NodeArgs {
    /// The data directory [setting data.dir]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// The address for clients; port 0 selects a free port [setting grpc.listen]
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<String>,
    /// The address for the HTTP API, the console, metrics and health; empty disables it [setting http.listen]
    #[arg(long, value_name = "IP:PORT")]
    http_listen: Option<String>,
    /// The address for clients that speak the Kafka protocol; empty disables it [setting kafka.listen]
    #[arg(long, value_name = "IP:PORT")]
    kafka_listen: Option<String>,
    /// The address for RabbitMQ's clients (AMQP 0-9-1 and 1.0); empty disables it [setting amqp.listen]
    #[arg(long, value_name = "IP:PORT")]
    amqp_listen: Option<String>,
    /// The address for the clients of Redis's streams and channels; empty disables it [setting redis.listen]
    #[arg(long, value_name = "IP:PORT")]
    redis_listen: Option<String>,
    /// The address for other nodes [setting cluster.listen]
    #[arg(long, value_name = "IP:PORT")]
    peer_listen: Option<String>,
    /// The log level: error, warn, info, debug, trace, or a filter [setting logging.filter]
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
    /// The log format: human or json [setting logging.format]
    #[arg(long, value_name = "FORMAT")]
    log_format: Option<String>,
    /// Any setting by its name; may be repeated; 'highwater config' lists the settings
    #[arg(long = "set", value_name = "KEY=VALUE")]
    set: Vec<KeyValue>,
}

impl NodeArgs {
    /// Loads the settings from `sources` and these flags.
    pub(crate) fn load(&self, sources: Sources) -> Result<Config, CliError> {
        load(&self.apply(sources))
    }

    /// Adds these flags to the sources.
    pub(crate) fn apply(&self, mut sources: Sources) -> Sources {
        if let Some(data) = &self.data {
            sources = sources.with_flag("--data", "data.dir", data.to_string_lossy());
        }
        for (flag, key, value) in [
            ("--listen", "grpc.listen", &self.listen),
            ("--http-listen", "http.listen", &self.http_listen),
            ("--kafka-listen", "kafka.listen", &self.kafka_listen),
            ("--amqp-listen", "amqp.listen", &self.amqp_listen),
            ("--redis-listen", "redis.listen", &self.redis_listen),
            ("--peer-listen", "cluster.listen", &self.peer_listen),
            ("--log", "logging.filter", &self.log),
            ("--log-format", "logging.format", &self.log_format),
        ] {
            if let Some(value) = value {
                sources = sources.with_flag(flag, key, value);
            }
        }
        self.set.iter().fold(sources, |sources, pair| sources.with_flag("--set", &pair.key, &pair.value))
    }
}

/// Loads the settings of a node. A later flag overrides an earlier one.
pub(crate) fn load(sources: &Sources) -> Result<Config, CliError> {
    // The defaults of some settings depend on this limit.
    raise_open_files_limit();
    Config::load(sources).map_err(CliError::Config)
}
