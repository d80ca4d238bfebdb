//! The memory of the commands that wait for the channels of a connection. At a limit, the socket is not read.

use highwater_amqp_wire::Exception;
use highwater_runtime::admission::{ByteBudget, BytePermit};
use highwater_service::{Budget, Session};

use crate::channel::Command;
use crate::limits::{BACKLOG_BYTES_MAX, UNCOUNTED_BYTES_MAX};
use crate::link::take;

pub(crate) struct Backlog {
    of_connection: ByteBudget,
    /// `None` without a user: all such clients would wait for the blocked publishers among them.
    of_user: Option<ByteBudget>,
    uncounted: ByteBudget,
}

/// The memory of one command.
pub(crate) struct Place {
    _of_connection: BytePermit,
    _of_user: Option<BytePermit>,
}

impl Backlog {
    pub(crate) fn new(session: &Session) -> Self {
        Self {
            of_connection: ByteBudget::new(BACKLOG_BYTES_MAX),
            of_user: session.holder().map(|_| session.budget(Budget::WaitingCommands)),
            uncounted: ByteBudget::new(UNCOUNTED_BYTES_MAX),
        }
    }

    /// Waits until there is room for a command.
    pub(crate) async fn place(&self, command: &Command) -> Result<Place, Exception> {
        let mut bytes = command.size();
        // Even the largest message leaves room for the acks behind it.
        let own = take(&self.of_connection, bytes.min(BACKLOG_BYTES_MAX / 4 * 3)).await?;
        let Some(share) = &self.of_user else { return Ok(Place { _of_connection: own, _of_user: None }) };
        if let Command::Publish(received) = command {
            bytes = bytes.saturating_sub(received.memory.iter().map(|counted| counted.bytes()).sum());
        }
        let shared = tokio::select! {
            biased;
            permit = take(share, bytes) => permit?,
            permit = take(&self.uncounted, bytes), if bytes <= UNCOUNTED_BYTES_MAX => permit?,
        };
        Ok(Place { _of_connection: own, _of_user: Some(shared) })
    }
}
