//! A client of AMQP. It publishes with confirms on channel 1, and settles in transactions on channel 2, because only a
//! commit confirms an ack.

use std::time::Duration;

use async_trait::async_trait;
use highwater_amqp_wire::{Method, PROTOCOL_HEADER};
use highwater_net::Stream;
use highwater_routing::table::Table;

use super::{Cluster, Driver, Outcome, QUEUE, Taken};
use crate::amqp::harness::{Client, encoded, get};

struct Amqp {
    cluster: Cluster,
    node: usize,
    /// The queue that it publishes to.
    target: &'static str,
    client: Option<Client>,
}

pub(in crate::conformance) fn new(cluster: Cluster, node: usize, _name: &str) -> Box<dyn Driver> {
    publishing_to(QUEUE, cluster, node)
}

pub(in crate::conformance) fn publishing_to(target: &'static str, cluster: Cluster, node: usize) -> Box<dyn Driver> {
    Box::new(Amqp { cluster, node, target, client: None })
}

/// Returns a connection with both channels; `None` if the node does not accept it.
pub(in crate::conformance) async fn connect(cluster: &Cluster, node: usize) -> Option<Client> {
    let mut client = Client::over(Stream::tunnel(cluster.connect(node, "amqp")?), Duration::from_secs(120));
    let (properties, response) = (Table::default(), cluster.plain_login().into());
    let tune = encoded(0, &Method::ConnectionTuneOk { channel_max: 0, frame_max: 0, heartbeat: 0 });
    for frames in [
        PROTOCOL_HEADER.to_vec(),
        encoded(
            0,
            &Method::ConnectionStartOk { properties, mechanism: "PLAIN".into(), response, locale: String::new() },
        ),
        [tune, encoded(0, &Method::ConnectionOpen { vhost: "/".into() })].concat(),
        encoded(1, &Method::ChannelOpen),
        encoded(1, &Method::ConfirmSelect { no_wait: false }),
        encoded(2, &Method::ChannelOpen),
        encoded(2, &Method::TxSelect),
    ] {
        client.exchange(&frames).await.filter(is_no_close)?;
    }
    Some(client)
}

fn is_no_close(method: &Method) -> bool {
    !matches!(method, Method::ConnectionClose { .. } | Method::ChannelClose { .. })
}

impl Amqp {
    async fn call(&mut self, frames: impl FnOnce(&Client) -> Vec<u8>) -> Option<Method> {
        let mut client = match self.client.take() {
            Some(client) => client,
            None => connect(&self.cluster, self.node).await?,
        };
        client.exchange(&frames(&client)).await.filter(is_no_close).inspect(|_| self.client = Some(client))
    }
}

#[async_trait(?Send)]
impl Driver for Amqp {
    fn group(&self) -> &'static str {
        "amqp"
    }

    async fn declare(&mut self) {
        connect(&self.cluster, self.node).await.unwrap().declare(QUEUE).await;
    }

    async fn publish(&mut self, body: &str) -> Outcome {
        let target = self.target;
        match self.call(|client| client.publication(target, body.as_bytes())).await {
            Some(Method::BasicAck { .. }) => Outcome::Done,
            Some(Method::BasicNack { .. }) => Outcome::Refused,
            Some(other) => panic!("{other:?}"),
            None => Outcome::Unknown,
        }
    }

    async fn take(&mut self) -> Option<Taken> {
        let Method::BasicGetOk { tag, .. } = self.call(|_| encoded(2, &get(QUEUE))).await? else { return None };
        Some(Taken { body: String::from_utf8(self.client.as_mut()?.body().await).unwrap(), receipt: tag.to_string() })
    }

    async fn settle(&mut self, taken: &Taken, is_ack: bool) -> Outcome {
        let (tag, is_multiple) = (taken.receipt.parse().unwrap(), false);
        let verdict = if is_ack {
            Method::BasicAck { tag, is_multiple }
        } else {
            Method::BasicNack { tag, is_multiple, requeue: true }
        };
        let committed = self.call(|_| [encoded(2, &verdict), encoded(2, &Method::TxCommit)].concat()).await;
        committed.map_or(Outcome::Unknown, |_| Outcome::Done)
    }
}
