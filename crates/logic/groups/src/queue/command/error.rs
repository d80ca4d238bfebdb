//! The reasons for which a queue refuses a request.

/// The reason for refusing an outcome. A refused outcome leaves the message unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettleError {
    /// The lease is over: it expired, the message was settled, or another node leads now. Another worker may have the
    /// message.
    #[error("the lease has ended; another worker may have the message")]
    Stale,
    #[error("the lease belongs to another worker")]
    Foreign,
    #[error("the message is done")]
    Done,
    #[error("the message was cancelled")]
    Cancelled,
    #[error("the message is dead; redrive it, or drop it")]
    Dead,
    /// The lease would exceed its maximum length.
    #[error("a lease is limited to {max_ms} ms including extensions; {left_ms} ms are left")]
    TooLong {
        /// The maximum length of a lease including its extensions, in milliseconds.
        max_ms: u64,
        /// The longest lease from now on that is still allowed, in milliseconds.
        left_ms: u64,
    },
}

/// The reason for refusing to reschedule or cancel a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MoveError {
    #[error("a worker has the message")]
    Leased,
    /// A record about it is in flight.
    #[error("the message is being settled or moved; try again")]
    Busy,
    #[error("the message is done, or no longer in the log")]
    Done,
    #[error("the message is done, because a worker has acked it first")]
    Acked,
    #[error("the message is cancelled already")]
    Cancelled,
    #[error("the message is dead; redrive it, or drop it")]
    Dead,
    /// The log has not reached this offset.
    #[error("the log has no such offset yet")]
    Ahead,
    /// The window has no room for it.
    #[error("the window of the queue group is full; try again when some of its messages are done")]
    Full,
}

/// A request has more parts than one decision may handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("request with {found} items exceeds the limit of {max}")]
pub struct TooLarge {
    /// The number of parts in the request.
    pub found: usize,
    /// The most parts that a request may have.
    pub max: usize,
}
