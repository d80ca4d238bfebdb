//! The operator's view of consumer groups: lists, committed offsets, lag and seeks.
//!
//! Owns: the unary calls about consumer groups. Any node accepts them and forwards them to the coordinator of the
//! group.
//!
//! Never: joins a consumer group. Invariant: a request that changes something is retried only while it is certain that
//! it had no effect.

mod model;
mod seek;

use highwater_proto::v1;

use super::Admin;
use crate::consumer::CommitOffset;
use crate::request::{RequestError, RetryPolicy, topic_name};
use crate::topic_partition::TopicPartitionName;
use crate::wire::{Required, WireEnum};

pub use {model::*, seek::*};

impl Admin {
    /// Lists the consumer groups that are in one of these states, or all groups if `states` is empty.
    ///
    /// # Errors
    /// Fails if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// use highwater_client::GroupState;
    /// for group in admin.list_groups(&[GroupState::Empty]).await? {
    ///     println!("{} has no members", group.group);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_groups(&self, states: &[GroupState]) -> Result<Vec<GroupListing>, RequestError> {
        let states = states.iter().map(|state| state.to_number()).collect();
        let message = v1::ListGroupsRequest { states, coordinator: None };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.groups).await
    }

    /// Returns a consumer group with its members, their partitions, the committed offsets and the lag.
    ///
    /// # Errors
    /// Fails if the group does not exist, or if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// let billing = admin.describe_group("billing").await?;
    /// let behind: u64 = billing.offsets.iter().filter_map(|offset| offset.lag_records).sum();
    /// println!("{} members, {behind} records behind", billing.members.len());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn describe_group(&self, group: &str) -> Result<GroupDescription, RequestError> {
        let message = v1::DescribeGroupRequest { group: group.to_owned() };
        self.call(RetryPolicy::Idempotent, message, |answer| Required(answer.group, "the group")).await
    }

    /// Sets the offsets from which a consumer group continues, and returns the changes; with
    /// [`SeekGroup::validate_only`] it only returns what would change. The group need not exist yet: its first members
    /// then begin there.
    ///
    /// # Errors
    /// Fails if the group has members and the seek is not forced, if a topic or partition does not exist, or if the
    /// request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// use highwater_client::{Position, SeekGroup};
    /// for change in admin.seek_group(SeekGroup::new("billing").topic("orders", Position::Start)).await? {
    ///     println!("partition {} is read again from {}", change.partition, change.to);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn seek_group(&self, seek: SeekGroup) -> Result<Vec<SeekChange>, RequestError> {
        seek.0.targets.iter().try_for_each(|target| topic_name(&target.topic).map(drop))?;
        let retry = RetryPolicy::idempotent_if(seek.0.validate_only);
        self.call(retry, seek.0, |answer| answer.changes).await
    }

    /// Deletes a consumer group without members, and its offsets. This cannot be undone.
    ///
    /// # Errors
    /// Fails if the group does not exist, if it has members, or if the request fails.
    pub async fn delete_group(&self, group: &str) -> Result<(), RequestError> {
        let message = v1::DeleteGroupRequest { group: group.to_owned() };
        self.call(RetryPolicy::OnlyIfNotDone, message, drop).await
    }

    /// Deletes offsets of a consumer group in topics that none of its members reads. Returns the refused deletions; all
    /// others are done.
    ///
    /// # Errors
    /// Fails if the group does not exist, or if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// # use highwater_client::TopicName;
    /// # let orders = TopicName::new("orders").unwrap();
    /// use highwater_client::{PartitionId, TopicPartitionName};
    /// let unread = TopicPartitionName::new(orders, PartitionId::new(0));
    /// assert!(admin.delete_group_offsets("billing", &[unread]).await?.is_empty());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn delete_group_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartitionName],
    ) -> Result<Vec<RefusedOffset>, RequestError> {
        let partitions = partitions.iter().map(TopicPartitionName::to_wire).collect();
        let message = v1::DeleteOffsetsRequest { group: group.to_owned(), partitions };
        self.call(RetryPolicy::OnlyIfNotDone, message, |answer| answer.refused).await
    }

    /// Commits offsets for a consumer group without members, and returns the refused ones; all others are committed. It
    /// is meant for readers that assign partitions themselves. The group is created if it does not exist.
    ///
    /// # Errors
    /// Fails if the group has members, or if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// # use highwater_client::TopicName;
    /// # let orders = TopicName::new("orders").unwrap();
    /// use highwater_client::{CommitOffset, Offset, PartitionId};
    /// let next = Offset::ZERO.saturating_add(100);
    /// let commit = CommitOffset::new(orders, PartitionId::new(0), next).metadata("run 7");
    /// assert!(admin.commit_group_offsets("billing", vec![commit]).await?.is_empty());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn commit_group_offsets(
        &self,
        group: &str,
        offsets: Vec<CommitOffset>,
    ) -> Result<Vec<RefusedOffset>, RequestError> {
        let offsets = offsets.iter().map(CommitOffset::to_wire).collect();
        let message = v1::CommitOffsetsRequest { group: group.to_owned(), offsets, of_share_group: false };
        self.call(RetryPolicy::OnlyIfNotDone, message, |answer| answer.refused).await
    }

    /// Removes a member from its consumer group. Its partitions go to the other members; it may join again as a new
    /// member.
    ///
    /// # Errors
    /// Fails if the group or the member does not exist, or if the request fails.
    pub async fn fence_member(&self, group: &str, member_id: &str) -> Result<(), RequestError> {
        let message = v1::FenceMemberRequest { group: group.to_owned(), member_id: member_id.to_owned() };
        self.call(RetryPolicy::OnlyIfNotDone, message, drop).await
    }
}
