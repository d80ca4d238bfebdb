//! The consumers of a queue with their connections, as operators see them.

use std::collections::BTreeMap;

use highwater_api_core::Result;
use highwater_metadata::SQS_GROUP;
use highwater_notation::text::{count, rounded_duration};
use highwater_proto::v1;

use crate::QueueService;

/// The most addresses in the sentence about a worker.
const ADDRESSES_MAX: usize = 3;

/// Returns the sentence about a worker that is stuck.
pub(crate) fn stuck_text(worker: &v1::QueueConsumer) -> String {
    let others = worker.connections.iter().map(|it| it.address.as_str()).filter(|it| !worker.name.contains(it));
    let addresses: Vec<&str> = others.take(ADDRESSES_MAX).collect();
    let at = if addresses.is_empty() { String::new() } else { format!(" at {}", addresses.join(", ")) };
    let messages = count(worker.unacked, "message");
    let silence = rounded_duration(worker.silent_ms);
    let name = if worker.name == SQS_GROUP { "a client of SQS" } else { &worker.name };
    format!("{name}{at} holds {messages} and has settled none for {silence}")
}

impl QueueService {
    /// Adds the connected workers to those that have messages, and the connections that the client may see to both. Also
    /// returns the nodes that did not answer.
    pub async fn with_connections(
        &self,
        topic: &str,
        group: &str,
        mut workers: BTreeMap<String, v1::QueueConsumer>,
    ) -> Result<(Vec<v1::QueueConsumer>, Vec<u64>)> {
        let request = v1::ListClientsRequest { with_rates: false, topic: topic.to_owned(), group: group.to_owned() };
        let listed = self.as_node().list_clients(request).await?;
        for mut connection in listed.connections {
            let current = std::mem::take(&mut connection.workers);
            let former = std::mem::take(&mut connection.former_workers);
            for name in &current {
                workers
                    .entry(name.clone())
                    .or_insert_with(|| v1::QueueConsumer { name: name.clone(), ..Default::default() });
            }
            for name in current.iter().chain(&former).filter(|_| self.sees_connection(connection.user.as_deref())) {
                workers.get_mut(name).into_iter().for_each(|worker| worker.connections.push(connection.clone()));
            }
        }
        let mut workers: Vec<_> = workers.into_values().collect();
        // A connection that has ended has no id, and only stands in for one that has not.
        for worker in workers.iter_mut().filter(|it| it.connections.iter().any(|on| !on.id.is_empty())) {
            worker.connections.retain(|on| !on.id.is_empty());
        }
        workers.sort_by_key(|it| std::cmp::Reverse((it.is_stuck, it.silent_ms, it.unacked)));
        Ok((workers, listed.silent_nodes))
    }
}
