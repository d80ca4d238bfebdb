//! Sends requests to the leader of a coordinator or a partition, whichever node that is.

use std::collections::BTreeMap;

use highwater_tests::Dice;
use highwater_types::TopicPartition;

use super::{Clients, next_guess};
use crate::front::{Request, Response};
use crate::network::Machine;

pub struct Leaders {
    pub clients: Clients,
    client: u32,
    /// The nodes that are assumed to lead; the coordinator has no partition.
    to: BTreeMap<Option<TopicPartition>, Machine>,
    pub dice: Dice,
}

impl Leaders {
    pub fn new(clients: &Clients) -> Self {
        Self { clients: clients.clone(), client: clients.number(), to: BTreeMap::new(), dice: clients.dice() }
    }

    /// Sends a request once.
    pub async fn send(&mut self, partition: Option<TopicPartition>, request: Request) -> Option<Response> {
        let Self { clients, dice, .. } = self;
        let to = *self.to.entry(partition).or_insert_with(|| *dice.pick(&clients.nodes));
        let response = clients.network.call(self.client, to, request).await;
        if matches!(response, None | Some(Response::Refused { .. })) {
            self.to.insert(partition, next_guess(response.as_ref(), &clients.nodes, dice));
        }
        response
    }
}
