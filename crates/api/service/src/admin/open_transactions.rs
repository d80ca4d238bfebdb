//! Names the transactions at which readers wait, as far as the client may see their topics and their ids.

use std::collections::BTreeMap;

use highwater_api_core::problem;
use highwater_broker::cluster_description::{TRANSACTION_OVERDUE_MS, open_transactions};
use highwater_metadata::Access;
use highwater_proto::internal::v1::ReplicasDescribed;
use highwater_proto::v1;
use highwater_types::open_transaction::{self, ADVICE, OpenTransaction};
use highwater_types::{NodeId, Operation, PartitionId};

use crate::AdminService;

/// The most transactions that are listed as problems. The rest is counted.
const LISTED_MAX: usize = 20;

impl AdminService {
    /// Returns a transaction without its id, unless the client may describe that.
    pub(super) fn shown_transaction(&self, mut open: OpenTransaction) -> OpenTransaction {
        open.transactional_id.take_if(|id| !self.may(&Access::transactional_id(Operation::Describe, id)));
        open
    }

    /// Returns a warning for each transaction that has held back the readers of a visible topic for long.
    pub(super) fn transaction_problems(&self, described: &[(NodeId, ReplicasDescribed)]) -> Vec<v1::Problem> {
        let image = self.router.image();
        let mut by_topic: BTreeMap<&str, Vec<(PartitionId, OpenTransaction)>> = BTreeMap::new();
        for (at, open) in
            open_transactions(described).into_iter().filter(|(_, open)| open.open_ms >= TRANSACTION_OVERDUE_MS)
        {
            let topic = image.topic_by_id(at.topic).map(|topic| topic.name.as_str());
            if let Some(topic) = topic.filter(|topic| self.may(&Access::topic(Operation::Describe, topic))) {
                by_topic.entry(topic).or_default().push((at.partition, self.shown_transaction(open)));
            }
        }
        let mut lines: Vec<String> =
            by_topic.into_iter().flat_map(|(topic, held)| open_transaction::describe(topic, held)).collect();
        if lines.len() > LISTED_MAX {
            let more = lines.split_off(LISTED_MAX).len();
            lines.push(format!("and {more} more open transactions; `highwater transaction list` shows them"));
        }
        let warning = |text| problem::warning(text, ADVICE);
        lines.into_iter().map(warning).collect()
    }
}
