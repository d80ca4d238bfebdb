//! The HTTP front: the API, RabbitMQ's management routes, webhooks, metrics and health checks.
//!
//! ```text
//!   connection ──► gate ──┬──► api ─────────┬──► the service ◄── webhooks ──► receivers
//!                         ├──► management ──┤
//!                         ├──► the console ─┘
//!                         ├──► monitoring
//!                         └──► the front for signed requests
//! ```
//!
//! Never: decides about a message or a permission, or keeps the state of a client. So any node answers any request.

mod api;
mod connection;
mod gate;
mod management;
mod monitoring;
mod webhooks;
mod write_timeout;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use gate::Gate;
pub use gate::{is_own_path, path_prefix};
use highwater_net::{Port, Trust};
use highwater_service::Client;
use highwater_service::front::{Connection, Front, Protocol, Resources, SignedFront, Stage, Throttling};
use highwater_web::Context;
use highwater_web::console::Console;

/// The time limit for a client to send the head of its first request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);

const PROTOCOL: Protocol = Protocol {
    port: Port { name: "http", alpn: Some("http/1.1"), trust: Trust::ClientsOrNobody },
    first_byte_timeout: HEAD_TIMEOUT,
    login_timeout: None,
    throttling: Throttling::Delay,
    is_monitored: true,
};

/// The settings of the front.
#[derive(Clone, Debug)]
pub struct Options {
    /// False if the port is switched off. Webhooks run nevertheless.
    pub has_port: bool,
    /// True if the API and the console serve clients without a login, as long as the cluster needs none.
    pub is_api_open: bool,
    /// The names with a dot that are this port's own.
    pub hosts: Vec<String>,
    /// What a proxy has before every path; empty for nothing.
    pub path_prefix: Arc<str>,
    /// The origins whose pages may use the API.
    pub allowed_origins: Vec<String>,
    /// The private networks that webhooks may call.
    pub webhook_networks: Vec<ipnet::IpNet>,
}

/// Returns the front, which shares its port with `signed` and `console`.
pub fn front(
    options: Options,
    signed: Box<dyn SignedFront>,
    console: Box<dyn Console>,
    resources: &Resources,
) -> Arc<dyn Front> {
    let context = Arc::new(Context { resources: resources.clone(), signed });
    Arc::new(Gate::new(options, context, console))
}

impl Front for Gate {
    fn protocol(&self) -> &'static Protocol {
        &PROTOCOL
    }

    fn serve(self: Arc<Self>, connection: Connection) -> BoxFuture<'static, ()> {
        Box::pin(connection::serve(self, connection))
    }

    fn start(self: Arc<Self>, node: Client) {
        let shutdown = &self.context.resources.shutdown;
        let until_stop = |task: BoxFuture<'static, ()>| {
            shutdown.spawn(shutdown.token().clone().run_until_cancelled_owned(task));
        };
        until_stop(Box::pin(webhooks::start(Arc::clone(&self.context), &self.options.webhook_networks, node.clone())));
        if self.options.has_port {
            until_stop(self.console.sample(node));
        }
    }

    fn enter(&self, stage: Stage) -> BoxFuture<'_, ()> {
        self.state.set_stage(stage);
        Box::pin(async {})
    }
}
