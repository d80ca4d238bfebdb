//! A consumer of a Redis stream. Entries stay pending until somebody claims them, so it claims those that were idle for as
//! long as a lease of the other fronts lasts.

use std::time::Duration;

use async_trait::async_trait;
use highwater_tests::resp::{Client, Value, told_by};

use super::{Cluster, Driver, Outcome, QUEUE, Taken};

const GROUP: &str = "redis";

struct Redis {
    cluster: Cluster,
    node: usize,
    name: String,
    key: String,
    client: Option<Client>,
}

pub(in crate::conformance) fn new(cluster: Cluster, node: usize, name: &str) -> Box<dyn Driver> {
    Box::new(Redis { cluster, node, name: name.to_owned(), key: QUEUE.to_owned(), client: None })
}

pub(in crate::conformance) fn of_partition(
    cluster: Cluster,
    node: usize,
    name: &str,
    partition: u32,
) -> Box<dyn Driver> {
    Box::new(Redis {
        cluster,
        node,
        name: name.to_owned(),
        key: format!("highwater:{QUEUE}:{partition}"),
        client: None,
    })
}

/// Returns a connection after its login; `None` if the node does not accept it.
pub(in crate::conformance) async fn connect(cluster: &Cluster, node: usize) -> Option<Client> {
    let mut client = Client::over(cluster.connect(node, "redis")?, Duration::from_secs(120));
    let is_in = match cluster.user() {
        Some(user) => client.call(&["AUTH", user, user]).await?,
        None => client.call(&["PING"]).await?,
    };
    matches!(is_in, Value::Text(_)).then_some(client)
}

impl Redis {
    async fn call(&mut self, words: &[&str]) -> Option<Value> {
        let mut client = match self.client.take() {
            Some(client) => client,
            None => connect(&self.cluster, self.node).await?,
        };
        client.call(words).await.inspect(|_| self.client = Some(client))
    }
}

#[async_trait(?Send)]
impl Driver for Redis {
    fn group(&self) -> &'static str {
        GROUP
    }

    fn acks_by_id(&self) -> bool {
        true
    }

    async fn declare(&mut self) {
        let key = self.key.clone();
        assert_eq!(self.call(&["XGROUP", "CREATE", &key, GROUP, "0", "MKSTREAM"]).await.unwrap().text(), "OK");
        // A stream keeps what its groups have finished, unless it is told otherwise.
        self.cluster.configure(QUEUE, &[("retention.queues", "interest")]).await;
    }

    async fn publish(&mut self, body: &str) -> Outcome {
        let key = self.key.clone();
        told_by(self.call(&["XADD", &key, "*", "value", body]).await.as_ref())
    }

    async fn take(&mut self) -> Option<Taken> {
        let name = self.name.clone();
        let key = self.key.clone();
        let read = ["XREADGROUP", "GROUP", GROUP, &name, "COUNT", "1", "CLAIM", "30000", "STREAMS", &key, ">"];
        let (receipt, body) = self.call(&read).await?.read_entries().pop()?;
        Some(Taken { body, receipt })
    }

    async fn settle(&mut self, taken: &Taken, is_ack: bool) -> Outcome {
        let key = self.key.clone();
        let ack = ["XACK", &key, GROUP];
        let nack = ["XNACK", &key, GROUP, "FAIL", "IDS", "1"];
        let words = [if is_ack { &ack[..] } else { &nack }, &[&taken.receipt]].concat();
        told_by(self.call(&words).await.as_ref())
    }
}
