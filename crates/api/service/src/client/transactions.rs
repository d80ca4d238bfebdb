//! The operations of transactional producers, and those of operators that `calls` does not have. Only the coordinator
//! of a transactional id answers its producer; other nodes refuse with `NotLeader`.

use futures_util::future::BoxFuture;
use highwater_api_groups::patterns;
use highwater_api_log::transactions::Producer;
use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_runtime::blocking;
use highwater_types::{ErrorCode, NodeId, Operation};

use super::Client;
use super::lookups::{group_id, of_group, of_transaction, results_of};
use crate::{ApiError, ByTopic, PartitionResults, Rejection, Result, Subject};

impl Client {
    /// Returns the node that coordinates a transactional id; `None` while there is none.
    pub fn find_transaction_coordinator<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Option<NodeId>>> {
        Box::pin(async move {
            self.0.check("find_transaction_coordinator", &Access::transactional_id(Operation::Describe, id))?;
            self.0.transaction_coordinator(id).await
        })
    }

    /// Starts an instance of a producer, after the transaction of the last one has ended. `current` is set by a running
    /// instance that wants a new epoch.
    pub fn init_transactions<'a>(
        &'a self,
        id: &'a str,
        timeout_ms: u32,
        current: Option<Producer>,
    ) -> BoxFuture<'a, Result<Producer>> {
        Box::pin(async move {
            self.check_transactional_id("init_transactions", id)?;
            self.0.init_transactions(id, timeout_ms, current).await
        })
    }

    /// Adds partitions to the transaction of a producer: all of them, or none.
    pub fn add_partitions_to_transaction<'a>(
        &'a self,
        id: &'a str,
        producer: Producer,
        topics: ByTopic<i32>,
    ) -> BoxFuture<'a, PartitionResults<()>> {
        Box::pin(self.join_partitions(id, producer, topics, false))
    }

    /// Does the same for a broker that acts for the producer, or only tells it which partitions are added already.
    pub fn add_partitions_for_broker<'a>(
        &'a self,
        id: &'a str,
        producer: Producer,
        topics: ByTopic<i32>,
        only_verifies: bool,
    ) -> BoxFuture<'a, Result<PartitionResults<()>>> {
        Box::pin(async move {
            self.0.check("add_partitions_for_broker", &Access::cluster(Operation::ClusterAction))?;
            Ok(self.join_partitions(id, producer, topics, only_verifies).await)
        })
    }

    async fn join_partitions(
        &self,
        id: &str,
        producer: Producer,
        topics: ByTopic<i32>,
        only_verifies: bool,
    ) -> PartitionResults<()> {
        const ACTION: &str = "add_partitions_to_transaction";
        let located = self.permitted_partitions(ACTION, Operation::Write, topics);
        let all: Option<Vec<_>> =
            located.iter().flat_map(|(_, partitions)| partitions).map(|(_, at)| at.clone().ok()).collect();
        let join = async {
            let all =
                all.ok_or_else(|| Subject::OtherPartition.with(ApiError::invalid("another partition was refused")))?;
            self.check_transactional_id(ACTION, id).map_err(of_transaction)?;
            let added = if only_verifies { Vec::new() } else { all };
            self.0.add_to_transaction(id, producer, added, !only_verifies).await.map_err(of_transaction)
        };
        let joined = join.await;
        results_of(located, &mut |at| {
            let at = at?;
            if joined.clone()?.participants.binary_search(&at).is_err() {
                let message = "the partition was not added to the transaction";
                return Err(of_transaction(ApiError::new(ErrorCode::TransactionNotOpen, message)));
            }
            Ok(())
        })
    }

    /// Adds the offsets of a group to the transaction of a producer.
    pub fn add_group_to_transaction<'a>(
        &'a self,
        id: &'a str,
        producer: Producer,
        group: &'a str,
    ) -> BoxFuture<'a, Result<(), Rejection>> {
        const ACTION: &str = "add_group_to_transaction";
        Box::pin(async move {
            self.0.check(ACTION, &Access::group(Operation::Read, group)).map_err(of_group)?;
            let group = group_id(group)?;
            self.check_transactional_id(ACTION, id).map_err(of_transaction)?;
            self.0.add_offsets_to_transaction(id, producer, &group).await.map_err(of_transaction)
        })
    }

    /// Commits or aborts the open transaction, and returns the producer of the next one. Readers see the outcome a
    /// moment later, when the markers are written.
    pub fn end_transaction<'a>(
        &'a self,
        id: &'a str,
        producer: Producer,
        is_commit: bool,
        raises_epoch: bool,
    ) -> BoxFuture<'a, Result<Producer>> {
        Box::pin(async move {
            self.check_transactional_id("end_transaction", id)?;
            self.0.end_transaction(id, producer, is_commit, raises_epoch).await
        })
    }

    /// Returns the newest transaction of each id that this node coordinates and the client may see.
    /// `pattern` is a regular expression that the whole id must match.
    pub fn list_coordinated_transactions(
        &self,
        pattern: Option<String>,
    ) -> BoxFuture<'_, Result<Vec<v1::Transaction>, Rejection>> {
        Box::pin(async move {
            let all = self.0.coordinated_transactions();
            let Some(pattern) = pattern else { return Ok(all) };
            let search = blocking(move || patterns::select(&pattern, all, |one| one.transactional_id.as_str()));
            let found = search.await.map_err(|_| of_transaction(ApiError::shutting_down()))?;
            found.map_err(|error| Subject::Pattern.with(error))
        })
    }

    /// Ends the transaction that a producer has open in a partition that this node leads, on behalf of an operator. It is
    /// aborted in all its partitions, because a marker in one alone would tear it. A commit is refused.
    pub fn end_transaction_in_partition<'a>(
        &'a self,
        topic: &'a str,
        partition: i32,
        producer: Producer,
        is_commit: bool,
    ) -> BoxFuture<'a, Result<(), Rejection>> {
        const ACTION: &str = "end_transaction_in_partition";
        Box::pin(async move {
            let about = || format!("end the transaction of producer {} in topic:{topic}", producer.id);
            let grant = self.0.authorize(ACTION, &[Access::cluster(Operation::Alter)], &about);
            let grant = grant.map_err(|error| Subject::Cluster.with(error))?;
            let abort = async {
                let topic = self.permitted_name(ACTION, Operation::Describe, topic)?;
                self.wake(&topic, partition).await;
                match self.local_leader(&topic, partition)?.open_transaction(producer.id) {
                    _ if is_commit => Err(ApiError::invalid("only its producer can commit a transaction")),
                    Some((open, _)) if open.producer == producer => self.0.force_abort(open.id.as_str()).await,
                    Some(_) => {
                        let message = "the open transaction has a different producer epoch";
                        Err(ApiError::new(ErrorCode::ProducerFenced, message))
                    }
                    None => Ok(()),
                }
            };
            Ok(grant.end(abort.await)?)
        })
    }

    /// Checks that the client may write in the transactions of an id.
    pub(super) fn check_transactional_id(&self, action: &'static str, id: &str) -> Result<()> {
        self.0.check(action, &Access::transactional_id(Operation::Write, id))
    }
}
