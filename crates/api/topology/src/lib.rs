//! Exchanges, named queues and bindings, as the client of one virtual host declares and sees them.
//!
//! Owns: their permissions (`access`), the way of a change through the controller (`changes`), and the end of queues whose
//! connection or node is gone (`owners`).
//!
//! Never: stores or delivers a message.

mod access;
mod changes;
mod declarations;
mod endpoints;
mod names;
mod owners;
mod service;

pub use highwater_routing::topology::{DeclareExchange, DeclareQueue};

pub use self::access::Intent;
pub use self::declarations::{Declarations, Result};
pub use self::endpoints::{ENDPOINT, listed_arguments};
pub use self::service::TopologyService;
