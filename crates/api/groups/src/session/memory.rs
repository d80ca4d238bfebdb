//! The memory of the requests of a session, which stay decoded during a rebalance.

use highwater_api_core::{Result, Waiting};
use highwater_proto::v1;
use highwater_proto::v1::session_request::Kind;
use highwater_runtime::admission::BytePermit;

use crate::GroupService;

impl GroupService {
    pub(super) fn admit_to_session(&self, request: &Kind) -> Result<Option<BytePermit>> {
        let names = |subscription: &v1::Subscription| subscription.topics.len() + subscription.patterns.len();
        let items = match request {
            Kind::Open(open) => open.subscription.as_ref().map_or(0, names) + open.assignors.len() + open.held.len(),
            Kind::Subscribe(subscription) => names(subscription),
            Kind::Commit(commit) => commit.offsets.len(),
            Kind::Released(released) => released.partitions.len(),
            Kind::Pause(named) | Kind::Resume(named) => named.partitions.len(),
            Kind::Heartbeat(_) | Kind::Credit(_) | Kind::Seek(_) | Kind::Leave(_) => 0,
        };
        let item_bytes =
            if matches!(request, Kind::Commit(_)) { Waiting::ANSWERED_ITEM_BYTES } else { Waiting::ITEM_BYTES };
        self.admit_waiting(Waiting::Members, request.encoded_len() + items * item_bytes)
    }
}
