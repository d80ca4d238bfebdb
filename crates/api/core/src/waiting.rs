//! The memory of decoded requests that may wait for long: for records, for other members, or for their own client.
//!
//! Invariant: no request waits for this memory while it is decoded, and none of a group waits for it at all, because those
//! that hold it may be waiting for that request. The reasons are in `docs/adr/176`.

use highwater_runtime::admission::{ByteBudget, BytePermit, Holder};
use highwater_types::ErrorCode;

use crate::{ApiError, Budget, Result, Service};

/// Heartbeats, and the usual requests for a few partitions or messages, stay below this.
const UNCOUNTED_BYTES_MAX: usize = 8 << 10;

/// The kinds of such requests. Each has its own share, so that idle readers hold up neither a rebalance nor a worker.
#[derive(Clone, Copy, Debug)]
pub enum Waiting {
    Fetches,
    /// The requests of the members of groups.
    Members,
    /// The outcomes on the streams of workers.
    Outcomes,
    /// Outcomes that wait in their encoded form for the share above.
    EncodedOutcomes,
}

impl Waiting {
    /// The memory of an item of a list, apart from its texts.
    pub const ITEM_BYTES: usize = 128;
    /// The same for one that gets a result of its own, which may be an error.
    pub const ANSWERED_ITEM_BYTES: usize = 512;

    /// Returns the holder of a user's share.
    pub fn holder(self, user: &str) -> Holder {
        Holder::User(user.into()).part(self.name())
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Fetches => "fetches",
            Self::Members => "requests to groups",
            Self::Outcomes => "outcomes",
            Self::EncodedOutcomes => "queued outcomes",
        }
    }
}

impl Service {
    /// Clients without a user have one share together, because the budget has no total.
    pub fn waiting_share(&self, kind: Waiting) -> ByteBudget {
        let user = self.forwarded_user().map(|user| &**user).or(self.login().name());
        self.budgets.share(Budget::WaitingRequests, Some(&kind.holder(user.unwrap_or_default())))
    }

    /// Takes the memory of a request if it is free now. One that is larger than the share takes all of it.
    pub fn admit_waiting(&self, kind: Waiting, bytes: usize) -> Result<Option<BytePermit>> {
        if bytes <= UNCOUNTED_BYTES_MAX {
            return Ok(None);
        }
        let share = self.waiting_share(kind);
        let Some(permit) = share.try_acquire(bytes.min(share.total())) else {
            let text = format!("this user's {} fill its share of this node's memory; try again later", kind.name());
            return Err(ApiError::new(ErrorCode::Overloaded, text));
        };
        Ok(Some(permit))
    }
}
