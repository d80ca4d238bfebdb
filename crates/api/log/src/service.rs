//! The service of topics, and the state that its requests share on a node.

use std::time::Duration;

use highwater_api_core::subject::States;
use highwater_api_core::{Budget, Service, ServiceOptions, subject};
use highwater_broker::node::Node;
use highwater_broker::restore::DeletedTopics;
use highwater_broker::transactions::Transactions;

use crate::appender::Tasks;
use crate::intake::Intake;
use crate::produce::{ForwardedStreams, PartitionChooser, Single};
use crate::stream_topics::StreamOrder;
use crate::transactions::OwnProducers;

subject! {
    /// The service of a request, with the operations of topics.
    pub struct LogService(Service), state State
}

#[derive(Debug)]
pub(crate) struct State {
    pub(crate) intake: Intake,
    pub(crate) partition_chooser: PartitionChooser,
    pub(crate) singles: Tasks<Single>,
    pub(crate) forwarded_streams: ForwardedStreams,
    pub(crate) stream_order: &'static dyn StreamOrder,
    pub(crate) transactions: Transactions,
    pub(crate) transaction_timeout_max: Duration,
    pub(crate) own_producers: OwnProducers,
    pub(crate) deleted_topics: DeletedTopics,
}

impl LogService {
    /// Adds what this subject needs to a node whose service opens.
    pub fn install(states: &mut States, node: &Node, options: &ServiceOptions, stream_order: &'static dyn StreamOrder) {
        let budgets = &options.resources.budgets;
        states.insert(State {
            intake: Intake::of(budgets.whole(Budget::Decompressions).clone()),
            partition_chooser: PartitionChooser::default(),
            singles: Tasks::default(),
            forwarded_streams: ForwardedStreams::default(),
            stream_order,
            transactions: node.transactions().clone(),
            transaction_timeout_max: options.transaction_timeout_max,
            own_producers: OwnProducers::new(budgets.whole(Budget::AckTransactions).total()),
            deleted_topics: node.deleted_topics(options.clock.clone()),
        });
    }

    pub fn forwarded_streams(&self) -> &ForwardedStreams {
        &self.state().forwarded_streams
    }

    /// Returns the check of incoming batches.
    pub fn intake(&self) -> &Intake {
        &self.state().intake
    }
}
