//! The gRPC front, `highwater.v1`: decodes each call, has it answered by one operation of the service, and encodes the
//! answer.

mod calls;
mod connection;
mod counted_body;
mod deadline;
mod error;
mod plain_records;
mod standard;
mod streams;
mod windows;
mod wire;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_net::Port;
use highwater_service::front::{Connection, Front, Protocol, Resources, Stage, Throttling};
use highwater_service::{Budget, Client};
use highwater_types::limits;

use crate::standard::StandardServices;
use crate::wire::MessageLimits;

/// The time limit for a new connection to open HTTP/2.
const OPENING_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum size of a message without records, such as a request to create a topic with all its settings.
const CONTROL_MESSAGE_BYTES_MAX: usize = 256 * 1024;

const PROTOCOL: Protocol = Protocol {
    port: Port::GRPC,
    first_byte_timeout: OPENING_TIMEOUT,
    login_timeout: None,
    throttling: Throttling::Delay,
    is_monitored: false,
};

/// The settings of the front.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Concurrent calls on one connection.
    pub streams_per_connection: u32,
}

/// The state that all calls share.
#[derive(Debug)]
struct Grpc {
    resources: Resources,
    streams_per_connection: u32,
    standard: StandardServices,
}

pub fn front(options: Options, resources: &Resources) -> Arc<dyn Front> {
    Arc::new(Grpc {
        resources: resources.clone(),
        streams_per_connection: options.streams_per_connection,
        standard: StandardServices::new(),
    })
}

impl Grpc {
    /// Returns the limits on a client's messages that carry records.
    fn data_messages(&self, client: &Client) -> MessageLimits {
        let (budget, timeout) = (client.budget(Budget::ProduceRequests), self.resources.client_timeout);
        MessageLimits { budget, bytes_max: limits::MESSAGE_BYTES_MAX, timeout }
    }

    /// Returns the limits on its other messages.
    fn control_messages(&self, client: &Client) -> MessageLimits {
        let (budget, timeout) = (client.budget(Budget::GrpcRequests), self.resources.client_timeout);
        MessageLimits { budget, bytes_max: CONTROL_MESSAGE_BYTES_MAX, timeout }
    }
}

impl Front for Grpc {
    fn protocol(&self) -> &'static Protocol {
        &PROTOCOL
    }

    fn serve(self: Arc<Self>, connection: Connection) -> BoxFuture<'static, ()> {
        Box::pin(connection::serve(self, connection))
    }

    fn enter(&self, stage: Stage) -> BoxFuture<'_, ()> {
        Box::pin(self.standard.enter(stage))
    }
}
