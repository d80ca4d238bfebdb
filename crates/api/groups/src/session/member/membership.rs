//! The member's place in its group: joining, heartbeats and leaving.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use highwater_api_core::error::Result;
use highwater_broker::coordinator::CoordinatorError;
use highwater_groups::consumer::command::{HeartbeatError, Identity, JoinGroup, Leaver};
use highwater_groups::consumer::{Answer, Command, ProtocolType};
use highwater_proto::v1;
use highwater_types::{Offset, TopicPartition};

use super::Member;
use crate::mismatched;
use crate::session::join::join;

/// The longest time that a member whose stream broke has to return before it is removed.
const RETURN_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for leaving the group.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

impl Member {
    /// Joins the next generation, with the partitions that it owns and the topics that it reads now.
    pub(super) fn join(&mut self) {
        if self.joining.is_some() {
            self.joins_again = true;
            return;
        }
        let member = self.id.get().cloned();
        let mut owned: BTreeSet<TopicPartition> = self.partitions.owned().into_iter().collect();
        if !self.has_sent_assignment {
            owned.extend(self.previous_partitions().into_keys());
        }
        let command = JoinGroup {
            group: self.group.clone(),
            needs_known_id: member.is_none() && self.opening.instance.is_none(),
            member,
            instance: self.opening.instance.clone(),
            client: self.opening.client.clone(),
            session_timeout_ms: self.opening.session_timeout_ms,
            rebalance_timeout_ms: self.opening.rebalance_timeout_ms,
            protocol_type: ProtocolType::session(),
            protocols: self.opening.protocols.clone(),
            subscription: Some(self.topics.clone()),
            owned: owned.into_iter().collect(),
            can_skip_assignment: true,
        };
        // The announced rebalance is the one that this join takes part in.
        self.may_rebalance = false;
        self.joining = Some(Box::pin(join(self.coordinator.clone(), command, self.generation, Arc::clone(&self.id))));
    }

    /// Returns the partitions of an earlier stream of the member, with their positions; without deleted topics.
    pub(super) fn previous_partitions(&self) -> BTreeMap<TopicPartition, Offset> {
        let id = |name: &v1::PartitionName| self.service.client_partition(&name.topic, name.partition).ok();
        self.opening.previous.iter().filter_map(|(name, position)| Some((id(name)?, *position))).collect()
    }

    /// Returns the member's identity in its generation; `None` before it is in one.
    pub(super) fn identity(&self) -> Option<Identity> {
        let member = self.id.get()?.clone();
        let generation = self.generation?;
        Some(Identity { member, instance: self.opening.instance.clone(), generation })
    }

    /// Sends a heartbeat to the coordinator; the answer says whether the group rebalances.
    pub(super) fn send_heartbeat(&mut self) {
        let Some(by) = self.identity().filter(|_| self.heartbeat.is_none() && self.joining.is_none()) else { return };
        let coordinator = self.coordinator.clone();
        let group = self.group.clone();
        self.heartbeat = Some(Box::pin(async move { coordinator.ask(Command::Heartbeat { group, by }).await }));
    }

    /// Sends a heartbeat after a rebalance was announced, once no other heartbeat or join is in flight.
    pub(super) fn answer_rebalance(&mut self) {
        if self.may_rebalance && self.heartbeat.is_none() && self.joining.is_none() {
            self.may_rebalance = false;
            self.send_heartbeat();
        }
    }

    pub(super) fn heartbeat_answered(&mut self, answer: Result<Answer, CoordinatorError>) -> Result<()> {
        match answer? {
            Answer::Heartbeat(Ok(())) => Ok(()),
            Answer::Heartbeat(Err(HeartbeatError::RebalanceInProgress { .. })) => {
                if self.joining.is_none() {
                    self.join();
                }
                Ok(())
            }
            // The heartbeat was sent before the member joined again.
            Answer::Heartbeat(Err(_)) if self.joining.is_some() => Ok(()),
            Answer::Heartbeat(Err(refused)) => Err(refused.into()),
            other => Err(mismatched(&other)),
        }
    }

    /// Leaves the group, if the member has an id.
    pub(super) async fn leave(&mut self) {
        let Some(member) = self.id.get() else { return };
        let member = Leaver { member: Some(member.clone()), instance: self.opening.instance.clone() };
        let leave = self.coordinator.ask(Command::Leave { group: self.group.clone(), members: vec![member] });
        // If this fails, the coordinator removes the member after its session timeout.
        let _late = tokio::time::timeout(LEAVE_TIMEOUT, leave).await;
    }

    /// Waits for the client to return with another stream, and removes the member if it does not. A static member keeps
    /// its place until its session timeout.
    pub(super) fn await_return(self) {
        let limit = RETURN_TIMEOUT.min(self.session_timeout());
        let Some(claim) = self.claim.filter(|_| self.opening.instance.is_none()) else { return };
        let coordinator = self.coordinator;
        let group = self.group;
        let tasks = self.service.shutdown.clone();
        let stopped = tasks.requested();
        tasks.spawn(async move {
            tokio::select! {
                () = tokio::time::sleep(limit) => {}
                () = claim.superseded() => {}
                () = stopped => return,
            }
            if claim.is_current() {
                let member = Leaver { member: Some(claim.member().clone()), instance: None };
                let _moved = coordinator.ask(Command::Leave { group, members: vec![member] }).await;
            }
        });
    }
}
