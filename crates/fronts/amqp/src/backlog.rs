//! The memory of the commands that wait for the channels of a connection. At a limit, the socket is not read.

use std::sync::Arc;

use highwater_amqp_wire::Exception;
use highwater_runtime::admission::{ByteBudget, BytePermit};
use highwater_service::{Budget, Session};

use crate::limits::{BACKLOG_BYTES_MAX, UNCOUNTED_BYTES_MAX};
use crate::shared::take;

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

    /// Waits until there is room for a command of so many bytes, of which other budgets cover some.
    pub(crate) async fn place(&self, bytes: usize, covered: &[Arc<BytePermit>]) -> Result<Place, Exception> {
        // Even the largest message leaves room for the acks behind it.
        let own = take(&self.of_connection, bytes.min(BACKLOG_BYTES_MAX / 4 * 3)).await?;
        let Some(share) = &self.of_user else { return Ok(Place { _of_connection: own, _of_user: None }) };
        let bytes = bytes.saturating_sub(covered.iter().map(|permit| permit.bytes()).sum());
        let of_user = tokio::select! {
            biased;
            permit = take(share, bytes) => permit?,
            permit = take(&self.uncounted, bytes), if bytes <= UNCOUNTED_BYTES_MAX => permit?,
        };
        Ok(Place { _of_connection: own, _of_user: Some(of_user) })
    }
}
