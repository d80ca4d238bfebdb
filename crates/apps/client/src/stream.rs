//! An open stream of messages in both directions.

use tokio::sync::mpsc::{self, error::TrySendError};
use tonic::{Status, Streaming};

use crate::error::Failure;
use crate::leader_locator::Route;

/// The number of messages that may wait for the connection. A producer needs room for all its batches in flight.
pub(crate) const REQUESTS_MAX: usize = 16;
const _: () = assert!(REQUESTS_MAX >= highwater_types::limits::PRODUCER_BATCHES_IN_FLIGHT_MAX);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct OpenStream<Request, Response> {
    pub(crate) route: Route,
    pub(crate) requests: mpsc::Sender<Request>,
    pub(crate) responses: Streaming<Response>,
}

impl<Request, Response> OpenStream<Request, Response> {
    /// Returns a message of `responses`. An error and the end of the stream are failures.
    pub(crate) fn received(&self, message: Result<Option<Response>, Status>) -> Result<Response, Failure> {
        match message {
            Ok(Some(message)) => Ok(message),
            Ok(None) => Err(self.broken("the server ended the stream")),
            Err(status) => Err(Failure::from_status(&self.route.server, &status)),
        }
    }

    /// Sends what `next` returns, until that is nothing or the connection is full. Returns whether it is full.
    pub(crate) fn send_all(&self, mut next: impl FnMut() -> Option<Request>) -> bool {
        loop {
            let room = match self.requests.try_reserve() {
                Ok(room) => room,
                Err(error) => return matches!(error, TrySendError::Full(())),
            };
            match next() {
                Some(request) => room.send(request),
                None => return false,
            }
        }
    }

    /// Returns the failure after which this stream must not be used any more.
    pub(crate) fn broken(&self, reason: &str) -> Failure {
        Failure::broken(&self.route.server, reason)
    }
}
