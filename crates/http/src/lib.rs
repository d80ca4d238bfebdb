//! The HTTP front: the API, the console, webhooks, metrics and health checks.
//!
//! ```text
//!   listener ──► gate ──┬──► api ──────┬──► client ──► the broker's service ◄── webhooks ──► receivers
//!                       ├──► console ──┘
//!                       └──► monitoring
//! ```
//!
//! Never: decides about a message or a permission, or keeps the state of a client. So any node answers any request.

mod api;
mod body;
mod client;
mod console;
mod gate;
mod listener;
mod message;
mod monitoring;
mod problem;
mod reading;
mod value;
mod webhooks;
mod write_timeout;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

pub use listener::BindError;
pub use monitoring::Stage;

use gate::Gate;
use highwater_broker::admission::ByteBudget;
use highwater_broker::config::{Config, HttpConfig};
use highwater_broker::connections::Places;
use highwater_broker::metrics::Source;
use highwater_broker::net::Acceptor;
use highwater_broker::service::Service;
use highwater_broker::shutdown::Shutdown;
use listener::{Listener, Serving};
use monitoring::PageState;

/// The time limit for requests in flight when the server stops.
const GRACE: Duration = Duration::from_secs(3);

/// The budget for all bodies without messages together.
const CONTROL_BYTES: usize = 16 << 20;
const SEARCHES_MAX: usize = 2;

/// What all requests share while the node runs.
struct Context {
    /// The service without a client, which may do everything. Routes use that of their `Client`.
    service: Arc<Service>,
    control_budget: ByteBudget,
    destinations: webhooks::Destinations,
    rates: console::Rates,
    /// The turns of the console's searches, each of which holds megabytes.
    searches: tokio::sync::Semaphore,
    audit_topic: Option<String>,
}

/// The HTTP front of a server. If it is switched off, it accepts the same calls and serves nothing. Dropping it stops
/// it without waiting.
#[derive(Debug)]
pub struct Front {
    state: Arc<PageState>,
    stop: Shutdown,
    listening: Option<(SocketAddr, Serving)>,
}

impl Front {
    /// Binds the address and serves at once, because the health checks have to work while the node starts.
    pub async fn start(config: &HttpConfig, places: &Places, acceptor: &Acceptor) -> Result<Self, BindError> {
        let (state, stop) = (Arc::new(PageState::new()), Shutdown::new());
        let listening = match config.listen {
            None => None,
            Some(address) => {
                let listener = Listener::bind(address).await?;
                let address = listener.address();
                let gate = Arc::new(Gate::new(config.clone(), Arc::clone(&state)));
                Some((address, listener.serve(gate, places.clone(), acceptor.clone(), &stop)))
            }
        };
        Ok(Self { state, stop, listening })
    }

    /// Returns the bound address, with the actual port; `None` if the front is switched off.
    pub fn address(&self) -> Option<SocketAddr> {
        self.listening.as_ref().map(|(address, _)| *address)
    }

    /// Adds a source to the metrics page.
    pub fn show(&self, source: Arc<dyn Source>) {
        self.state.add(source);
    }

    /// Serves the API and the console from this service, and runs webhooks until the service stops. Webhooks also run
    /// if the port is switched off.
    pub fn serve(&self, service: &Arc<Service>, config: &Config) {
        let context = Arc::new(Context {
            service: Arc::clone(service),
            control_budget: ByteBudget::new(CONTROL_BYTES),
            destinations: webhooks::Destinations(config.http.webhook_networks.as_slice().into()),
            rates: console::Rates::default(),
            searches: tokio::sync::Semaphore::new(SEARCHES_MAX),
            audit_topic: config.auth.audit_topic.clone(),
        });
        let shutdown = &service.shutdown;
        shutdown.spawn(shutdown.token().clone().run_until_cancelled_owned(webhooks::run(Arc::clone(&context))));
        if self.listening.is_some() {
            shutdown.spawn(shutdown.token().clone().run_until_cancelled_owned(console::sample(Arc::clone(&context))));
        }
        self.state.set_context(context);
    }

    /// Sets the stage that the pages report.
    pub fn set_stage(&self, stage: Stage) {
        self.state.set_stage(stage);
    }

    /// Stops the front. Requests in flight may finish within a time limit; then the front holds no part of the node any
    /// more.
    pub async fn end(self) {
        self.stop.request();
        if let Some((_, mut serving)) = self.listening
            && timeout(GRACE, serving.ended()).await.is_err()
        {
            tracing::warn!("aborting HTTP requests that did not finish in time");
        }
        self.state.clear();
    }
}
