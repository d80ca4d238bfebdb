//! Proposals in flight: sent to the Raft group, but not decided yet.
//!
//! Owns: their order, the number of bytes that they take in the log, and their timeouts.
//! Never: interprets what an entry is for; the proposer gets its own value back with the outcome.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Poll, ready};
use std::time::Duration;

use tokio::time::Instant;

use super::proposal::{Committed, ProposeError, ProposeTicket};

/// The timeout of a proposal while this node has no contact to a majority of the replicas. The other replicas take about
/// as long to elect a leader, to which clients can then go.
const NO_QUORUM_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The timeout of any proposal. Disks may be slow.
const DECISION_TIMEOUT: Duration = Duration::from_secs(20);

/// The proposals in flight, the oldest first. Each has a value of the proposer.
#[derive(Debug)]
pub struct InFlightProposals<T> {
    proposals: VecDeque<InFlight<T>>,
    bytes: u64,
}

#[derive(Debug)]
struct InFlight<T> {
    ticket: ProposeTicket,
    value: T,
    bytes: u64,
    since: Instant,
}

impl<T> Default for InFlightProposals<T> {
    fn default() -> Self {
        Self { proposals: VecDeque::new(), bytes: 0 }
    }
}

impl<T> InFlightProposals<T> {
    /// Adds a proposal, which takes `bytes` in the log.
    pub fn push(&mut self, ticket: ProposeTicket, value: T, bytes: u64, since: Instant) {
        self.bytes = self.bytes.saturating_add(bytes);
        self.proposals.push_back(InFlight { ticket, value, bytes, since });
    }

    pub fn len(&self) -> usize {
        self.proposals.len()
    }

    /// Returns whether there are none.
    pub fn is_empty(&self) -> bool {
        self.proposals.is_empty()
    }

    /// Returns the number of bytes that the undecided proposals take in the log.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the values of the proposals from number `nth` on, counted from the oldest.
    pub fn values(&self, nth: usize) -> impl Iterator<Item = &T> {
        self.proposals.iter().skip(nth).map(|proposal| &proposal.value)
    }

    /// Returns how long proposal number `nth`, counted from the oldest, has waited, if it has timed out. It may still be
    /// decided later.
    pub fn timed_out(&self, nth: usize, now: Instant, is_in_touch: bool) -> Option<Duration> {
        let waited = now.duration_since(self.proposals.get(nth)?.since);
        let timeout = if is_in_touch { DECISION_TIMEOUT } else { NO_QUORUM_TIMEOUT };
        (waited >= timeout).then_some(waited)
    }

    /// Waits until the oldest proposal is decided; forever if there are none. Dropping the future loses nothing.
    pub async fn next(&mut self) -> (T, Result<Committed, ProposeError>) {
        std::future::poll_fn(|cx| {
            let Some(oldest) = self.proposals.front_mut() else { return Poll::Pending };
            let outcome = ready!(Pin::new(&mut oldest.ticket).poll(cx));
            match self.proposals.pop_front() {
                Some(InFlight { value, bytes, .. }) => {
                    self.bytes = self.bytes.saturating_sub(bytes);
                    Poll::Ready((value, outcome))
                }
                None => Poll::Pending,
            }
        })
        .await
    }
}
