//! The admission of a new replica to its Raft group.
//!
//! Raft knows a member by its node. A node that loses a replica and gets one again has the same name for both, so
//! either could be taken for the other:
//!
//! - The leader could fill the **earlier** replica, if the node has not heard yet that it lost it.
//! - A member that has missed the changes could ask the **new** replica for the vote or the acknowledgement of the
//!   earlier one, and form a majority of the members of that time. So could the new replica itself, while the part of
//!   the log that it has received ends in that time.
//!
//! So before a leader makes a node a member, it has a majority confirm its leadership, and then names the generation
//! that it expects and its last committed entry. Only a replica of that generation agrees, and it stores the entry.
//! Every change of members that involved an earlier replica lies before that entry. From then on, the replica follows
//! no leader of an earlier term, and neither votes for nor campaigns with a log that ends before the entry.
//!
//! Generation 0 needs no admission: the node had no replica before, or the cluster did not count generations yet.

use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_storage::{Generation, Log};
use highwater_types::{EntryId, NodeId};

use super::membership::MembershipError;
use super::replica::Replica;
use super::types::entry_id;
use super::wire::{Reply, Request};
use crate::planted::{Bug, is_planted};
use crate::runtime::blocking;

/// The time that one call waits for a node to open its new replica.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause between two requests to that node.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

impl Replica {
    /// Admits the replica of this generation on another node, which may then become a member. Repeating it does no harm.
    ///
    /// # Errors
    /// [`MembershipError`], if this replica does not lead, or the node has no replica of that generation in time.
    pub fn admit(&self, node: NodeId, generation: u32) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move {
            self.read_barrier().await?;
            let committed = self.raft_group().committed().ok_or(MembershipError::NotLeader { leader: None })?;
            let (network, mut reason) = (self.group_network(), "it does not answer".to_owned());
            let asking = async {
                while let Err(refusal) = network.admit(node, generation, committed).await {
                    reason = refusal;
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            };
            let asked = tokio::time::timeout(ADMISSION_TIMEOUT, asking).await;
            asked.map_err(|_| MembershipError::NotAdmitted { node, generation, reason })
        })
    }
}

/// Answers a leader that admits the replica of this generation.
pub(super) async fn answer(log: &Log, generation: u32, committed: EntryId) -> Result<Reply, String> {
    let log = log.clone();
    let stored = blocking(move || log.admit(generation, committed)).await.map_err(|error| error.to_string())?;
    match stored.map_err(|error| error.to_string())?.number {
        number if number == generation => Ok(Reply::Admitted),
        number => Err(format!("its replica has generation {number}")),
    }
}

/// Returns why the replica refuses a request that may be meant for an earlier replica on this node.
pub(super) fn refusal(log: &Log, request: &Request) -> Option<&'static str> {
    let generation = generation_of(log);
    if generation.awaits_admission() {
        return (!matches!(request, Request::Admit { .. })).then_some("its replica is new, and is not admitted yet");
    }
    let admitted_at = generation.admitted_at?;
    let is_outdated = match request {
        Request::Append(append) => append.vote.leader_id.term < admitted_at.term.get(),
        Request::Snapshot(part) | Request::State(part) => part.vote.leader_id.term < admitted_at.term.get(),
        Request::Vote(vote) | Request::PreVote(vote) => vote.last_log_id.as_ref().map(entry_id) < Some(admitted_at),
        Request::TransferLeader(_) => return (!may_campaign(log)).then_some("its replica is still being filled"),
        Request::LogEnd | Request::Admit { .. } => false,
    };
    is_outdated.then_some("its replica was admitted after the last change that the sender knows of")
}

/// Returns whether the members that the log names include this replica, if they include this node.
pub(super) fn may_campaign(log: &Log) -> bool {
    let generation = generation_of(log);
    !generation.awaits_admission() && log.state().last >= generation.admitted_at
}

fn generation_of(log: &Log) -> Generation {
    if is_planted(Bug::NewReplicaTakenForOld) { Generation::default() } else { log.generation() }
}
