//! Runs the webhooks that are this node's turn. Each is an ordinary worker of its queue group, so attempts, the breaker
//! and dead letters are the group's.

mod destinations;
mod history;
mod lease;
mod request;
mod response;
mod sender;
mod signature;
mod throttle;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use highwater_runtime::shutdown::Shutdown;
use highwater_service::Client;
use highwater_web::Context;
use ipnet::IpNet;
use tokio::task::JoinHandle;

use self::destinations::Destinations;
use self::sender::Sender;
use self::worker::{Assignment, Worker};

/// The interval at which the webhooks of this node are compared with those that run.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

struct Running {
    assignment: Assignment,
    /// Lets the worker finish its calls and end.
    drain: Shutdown,
    task: JoinHandle<()>,
}

/// Makes this front the caller of the node's webhooks at once, and returns the future that runs them.
pub(crate) fn start(context: Arc<Context>, networks: &[IpNet], node: Client) -> impl Future<Output = ()> + use<> {
    let destinations = Destinations(networks.into());
    let sender = Arc::new(Sender::new(destinations, node.clock().clone()));
    if let Err(error) = node.set_webhook_caller(Arc::<Sender>::clone(&sender)) {
        tracing::error!(%error, "webhooks cannot be created or tested on this node");
    }
    run(context, node, sender)
}

/// Starts and ends workers until the future is dropped. A worker ends by itself when the node stops.
async fn run(context: Arc<Context>, node: Client, sender: Arc<Sender>) {
    let mut running = BTreeMap::<String, Running>::new();
    loop {
        let own = node.own_webhooks().into_iter().flatten();
        let mut own: BTreeMap<_, _> =
            own.map(|(topic_id, webhook)| (webhook.name.clone(), Assignment::of(topic_id, &webhook))).collect();
        sender.history.retain(|name| own.contains_key(name));
        running.retain(|_, worker| !worker.task.is_finished());
        for (name, worker) in &running {
            if own.remove(name).is_none_or(|assignment| assignment != worker.assignment) {
                worker.drain.request();
            }
        }
        for (name, assignment) in own {
            let drain = Shutdown::new();
            let worker = Worker::new(node.clone(), Arc::clone(&sender), assignment.clone());
            let task = context.resources.shutdown.spawn(worker.run(drain.clone()));
            running.insert(name, Running { assignment, drain, task });
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
