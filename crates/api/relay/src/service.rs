//! The service of the relay, and the state that its requests share on a node.

use std::fmt::Debug;
use std::sync::atomic::AtomicU64;

use futures_util::future::BoxFuture;
use highwater_api_core::subject::States;
use highwater_api_core::{Service, subject};

use crate::Handlers;
use crate::mailbox::Mailbox;
use crate::protocol::{Address, Inbound};
use crate::send::Relays;

/// The hosts of named queues on this node, at which links end.
pub trait Hosts: Debug + Sync {
    /// Passes the attachment of a link to its host. Returns the mailbox for its further requests.
    fn attach(&self, service: &Service, address: Address, attachment: Inbound) -> Mailbox<Inbound>;

    /// Resolves when the node stops, and no channel needs its links any more.
    fn until_drained(&self, service: &Service) -> BoxFuture<'static, ()>;
}

subject! {
    /// The service of a request, with the operations of the relay.
    pub struct RelayService(Service), state State
}

#[derive(Debug)]
pub(crate) struct State {
    pub(crate) handlers: Handlers,
    pub(crate) hosts: &'static dyn Hosts,
    pub(crate) relays: Relays,
    pub(crate) next_link: AtomicU64,
}

impl RelayService {
    /// Adds what this subject needs to a node whose service opens.
    pub fn install(states: &mut States, handlers: Handlers, hosts: &'static dyn Hosts) {
        states.insert(State { handlers, hosts, relays: Relays::default(), next_link: AtomicU64::new(0) });
    }
}
