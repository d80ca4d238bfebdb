//! `highwater health`: checks a single node, for a container's health check and similar monitors.
//!
//! Never: judges the cluster. A node must not be restarted because another one is unhealthy.

use std::time::Duration;

use clap::Args;
use highwater_client::{ConnectError, HealthError, check_health, check_health_with_tls};
use serde::Serialize;

use crate::args::{AccessArgs, DEFAULT_SERVER, ProfileArgs};
use crate::clock;
use crate::error::{CliError, explained};
use crate::output::{OutputArgs, Page, Report};

/// The interval between attempts while waiting for a node.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Arguments of `highwater health`.
#[derive(Debug, Args)]
#[command(after_help = "'highwater cluster health' checks the whole cluster.")]
pub(crate) struct HealthArgs {
    /// The node [env: HIGHWATER_SERVER]
    #[arg(long, value_name = "HOST:PORT", default_value = DEFAULT_SERVER)]
    server: String,
    #[command(flatten)]
    access: AccessArgs,
    #[command(flatten)]
    _profile: ProfileArgs,
    /// How long to wait for the node's answer
    #[arg(long, value_name = "DURATION", default_value = "3s", value_parser = highwater_notation::text::parse_duration)]
    timeout: Duration,
    /// Keep trying until the node is ready, for at most this long
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = highwater_notation::text::parse_duration)]
    wait: Duration,
    #[command(flatten)]
    output: OutputArgs,
}

/// Checks the node.
pub(crate) async fn run(args: HealthArgs) -> Result<(), CliError> {
    if args.server.contains(',') {
        let text = format!(
            "{} lists several nodes, but this command checks only one: specify it with --server HOST:PORT",
            args.server
        );
        return Err(CliError::Usage(text));
    }
    let deadline = clock::now() + args.wait;
    let tls = args.access.tls()?;
    let check = async || match &tls {
        Some(tls) => check_health_with_tls(&args.server, args.timeout, tls.clone()).await,
        None => check_health(&args.server, args.timeout).await,
    };
    while let Err(error) = check().await {
        let is_permanent = matches!(error, HealthError::Connect(ConnectError::InvalidAddress { .. }));
        if is_permanent || clock::now() + RETRY_INTERVAL > deadline {
            return Err(explained(error, tls.is_some()).await);
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    args.output.print(&Serving { server: args.server, serving: true })
}

/// The only successful result; everything else is an error.
#[derive(Debug, Serialize)]
struct Serving {
    server: String,
    serving: bool,
}

impl Report for Serving {
    fn table(&self, _page: Page) -> String {
        format!("{} serves\n", self.server)
    }
}
