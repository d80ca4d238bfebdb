//! Decides whether batches wait for a leader that was just elected.
//!
//! A new leader serves once the first entry of its term is committed, which takes a round trip. Clients learn of the
//! leader before that. If it refused them, they would pause and search for a leader again, which takes much longer.

use std::time::Duration;

use highwater_types::{NodeId, Term};
use tokio::time::Instant;

use crate::raft::Leadership;

/// A leader that does not serve after this time may have lost its majority, so clients should look elsewhere.
const WAIT_MAX: Duration = Duration::from_millis(500);

/// The last election that this replica won: its term, and when the writer learned of it.
#[derive(Debug, Default)]
pub(super) struct Election(Option<(Term, Instant)>);

impl Election {
    /// Returns whether `node` was just elected and does not serve yet.
    pub(super) fn is_completing(&mut self, led: Leadership, node: NodeId, now: Instant) -> bool {
        if led.serves_writes || led.leader != Some(node) {
            return false;
        }
        self.0.take_if(|(term, _)| *term != led.term);
        let (_, since) = *self.0.get_or_insert((led.term, now));
        now.duration_since(since) < WAIT_MAX
    }
}
