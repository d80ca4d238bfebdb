//! Runs the webhooks that are this node's turn. Each is an ordinary worker of its queue group, so retries, back-off, the
//! breaker and dead letters are the group's.

mod call;
mod destinations;
pub(crate) mod signature;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use highwater_runtime::shutdown::Shutdown;
use highwater_service::Client;
use highwater_service::webhooks::Webhook;
use highwater_types::TopicId;
use tokio::task::JoinHandle;

use self::call::Sender;
pub(crate) use self::destinations::Destinations;
use self::worker::Worker;
use crate::Context;

/// The interval at which the webhooks of this node are compared with those that run.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

struct Running {
    of: (TopicId, Webhook),
    /// Lets the worker finish its calls and end.
    drain: Shutdown,
    task: JoinHandle<()>,
}

/// Starts and ends workers until the future is dropped. A worker ends by itself when the node stops.
pub(crate) async fn run(context: Arc<Context>, node: Client) {
    let sender = Arc::new(Sender::new(context.destinations.clone()));
    let mut running = BTreeMap::<String, Running>::new();
    loop {
        let mut own: BTreeMap<_, _> =
            node.own_webhooks().into_iter().flatten().map(|of| (of.1.name.clone(), of)).collect();
        running.retain(|_, worker| !worker.task.is_finished());
        for (name, worker) in &running {
            if own.remove(name).is_none_or(|of| of != worker.of) {
                worker.drain.request();
            }
        }
        for (name, of) in own {
            let ((topic_id, webhook), drain) = (of.clone(), Shutdown::new());
            let worker = Worker { node: node.clone(), sender: Arc::clone(&sender), topic_id, webhook };
            let task = context.resources.shutdown.spawn(worker.run(drain.clone()));
            running.insert(name, Running { of, drain, task });
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
