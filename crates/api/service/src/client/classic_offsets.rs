//! The operations of Kafka's group protocols on committed offsets. Only the coordinator of a group answers them, and a
//! partition that is rejected does not keep the others from succeeding.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use futures_util::future::BoxFuture;
use highwater_api_log::transactions::Producer;
use highwater_groups::consumer::CommittedOffset;
use highwater_groups::consumer::command::{CommitOffsets, NewOffset, OffsetError, Refused};
use highwater_metadata::Access;
use highwater_types::{ErrorCode, LeaderEpoch, Offset, Operation, TopicPartition};

use super::Client;
use super::lookups::{group_id, negative_offset, of_group, of_transaction, results_of};
use crate::{ApiError, ByTopic, FetchTopic, Membership, PartitionResults, Rejection, Result, Subject};

const COMMIT: &str = "commit_group_offsets";

/// The terms of [`Client::commit_group_offsets`].
#[derive(Debug, Default)]
pub struct GroupCommit {
    pub group: String,
    /// The member; `None` for a reader that is not a member, which may commit while the group has no members.
    pub by: Option<Membership>,
    /// The retention of the offsets while the group is empty, in milliseconds; `None` applies the configured one.
    pub retention_ms: Option<u64>,
    /// The transaction, if the offsets count only once that is committed.
    pub within: Option<InTransaction>,
}

/// Something for each partition of some topics, which are identified by their names or by their ids.
pub type OffsetTopics<T> = Vec<(FetchTopic, Vec<T>)>;

/// The request of [`Client::fetch_group_offsets`].
#[derive(Debug, Default)]
pub struct GroupFetch {
    pub group: String,
    /// The member that asks, if it speaks the consumer protocol.
    pub by: Option<Membership>,
    /// The partitions; `None` for all with an offset in the topics that the client may see.
    pub topics: Option<OffsetTopics<i32>>,
    /// True to identify the topics of such a list by their ids.
    pub lists_ids: bool,
}

/// The transaction of a [`GroupCommit`].
#[derive(Debug)]
pub struct InTransaction {
    /// The transactional id.
    pub id: String,
    /// The instance of the producer.
    pub producer: Producer,
    /// True if the commit adds the group to the transaction; otherwise it must be part of it already.
    pub adds_group: bool,
}

/// The offset of a group in one partition.
#[derive(Debug, Default)]
pub struct GroupOffset {
    /// The next record to read.
    pub offset: i64,
    /// The leader epoch of the last record that was read, if it is known.
    pub leader_epoch: Option<LeaderEpoch>,
    /// A text that the reader attaches.
    pub metadata: String,
}

/// The committed offsets of a group; `None` for a partition without one.
pub type GroupOffsets = PartitionResults<Option<GroupOffset>, FetchTopic>;

impl Client {
    /// Commits offsets for a group. An error of the whole commit is reported for each partition that has none of its own.
    pub fn commit_group_offsets(
        &self,
        commit: GroupCommit,
        topics: OffsetTopics<(i32, GroupOffset)>,
    ) -> BoxFuture<'_, PartitionResults<(), FetchTopic>> {
        Box::pin(async move {
            let mut offsets = Vec::new();
            let mut locate = |topic: &FetchTopic, partition, GroupOffset { offset, leader_epoch, metadata }| {
                let at = self.offset_partition(COMMIT, Operation::Read, topic, partition)?;
                let offset = Offset::from_wire(offset).ok_or_else(negative_offset)?;
                offsets.push((at, NewOffset { offset, leader_epoch, metadata }));
                Ok(at)
            };
            let mut located = Vec::with_capacity(topics.len());
            for (topic, partitions) in topics {
                let found = partitions.into_iter().map(|(one, offset)| (one, locate(&topic, one, offset))).collect();
                located.push((topic, found));
            }
            match self.commit_located(commit, offsets).await {
                Ok(refused) => without_refused(located, refused),
                Err(rejection) => results_of(located, &mut |at| at.and_then(|_| Err(rejection.clone()))),
            }
        })
    }

    /// Returns the id of a partition. An error does not disclose the name for the id of a topic.
    fn offset_partition(
        &self,
        action: &'static str,
        operation: Operation,
        topic: &FetchTopic,
        partition: i32,
    ) -> Result<TopicPartition, Rejection> {
        let id = match topic {
            FetchTopic::Name(name) => return Ok(self.permitted_partition(action, operation, name, partition)?),
            FetchTopic::Id(id) => *id,
        };
        let error = |code| ApiError::new(code, format!("partition {partition} of the topic with id {id}: {code}"));
        let image = self.0.router.image();
        let unknown = || Subject::TopicId.with(error(ErrorCode::UnknownTopic));
        let name = &image.topic_by_id(id).filter(|topic| !topic.is_internal()).ok_or_else(unknown)?.name;
        let at =
            self.permitted_partition(action, operation, name.as_str(), partition).map_err(|named| error(named.code))?;
        // The name may belong to a new topic by now.
        Some(at).filter(|at| at.topic == id).ok_or_else(unknown)
    }

    async fn commit_located(
        &self,
        commit: GroupCommit,
        offsets: Vec<(TopicPartition, NewOffset)>,
    ) -> Result<Vec<Refused>, Rejection> {
        let GroupCommit { group, by, retention_ms, within } = commit;
        let group = self.permitted_coordinator(COMMIT, Operation::Read, &group).await?;
        let by = by.as_ref().map(Membership::identity).transpose().map_err(of_group)?;
        let within = match within {
            Some(InTransaction { id, producer, adds_group }) => {
                self.check_transactional_id(COMMIT, &id).map_err(of_transaction)?;
                Some(self.0.join_offsets(&id, producer, &group.id, adds_group).await.map_err(of_transaction)?)
            }
            None => None,
        };
        let offsets = CommitOffsets { group: group.id.clone(), by, retention_ms, offsets, is_beginning: false };
        group.commit(offsets, within).await
    }

    /// Returns the committed offsets of a group. A group, a name of a topic or a partition that does not exist has none.
    /// `needs_stable` rejects those that a transaction is replacing.
    pub fn fetch_group_offsets<'a>(
        &'a self,
        fetch: &'a GroupFetch,
        needs_stable: bool,
    ) -> BoxFuture<'a, Result<GroupOffsets, Rejection>> {
        const ACTION: &str = "fetch_group_offsets";
        Box::pin(async move {
            let group = self.permitted_coordinator(ACTION, Operation::Describe, &fetch.group).await?;
            if let Some(by) = &fetch.by {
                group.check_epoch(by).await?;
            }
            let locate = |(topic, partitions): &(FetchTopic, Vec<i32>)| {
                let find = |one: &i32| (*one, self.offset_partition(ACTION, Operation::Describe, topic, *one));
                (topic.clone(), partitions.iter().map(find).collect())
            };
            let located = fetch.topics.as_ref().map(|topics| topics.iter().map(locate).collect());
            let unstable = match needs_stable {
                true => group.unstable_offsets().await.map_err(of_group)?,
                false => BTreeSet::new(),
            };
            let offsets = group.offsets(located.as_ref().map(found_partitions)).await.map_err(of_group)?;
            let Some(located) = located else { return Ok(self.visible_offsets(offsets, &unstable, fetch.lists_ids)) };
            let mut known: HashMap<_, _> = offsets.into_iter().filter_map(|(at, offset)| Some((at, offset?))).collect();
            let is_denied = |code| matches!(code, ErrorCode::PermissionDenied | ErrorCode::Unauthenticated);
            Ok(results_of(located, &mut |at| match at {
                Ok(at) => if_stable(&unstable, at, known.remove(&at)),
                Err(rejection) if is_denied(rejection.error.code) || rejection.subject == Subject::TopicId => {
                    Err(rejection)
                }
                Err(_) => Ok(None),
            }))
        })
    }

    /// Returns the offsets in those topics that the client may see, sorted by topic.
    fn visible_offsets(
        &self,
        offsets: Vec<(TopicPartition, Option<CommittedOffset>)>,
        unstable: &BTreeSet<TopicPartition>,
        lists_ids: bool,
    ) -> GroupOffsets {
        let image = self.0.router.image();
        let mut found = BTreeMap::<_, Vec<_>>::new();
        for (at, offset) in offsets {
            if let Some(topic) = image.topic_by_id(at.topic).filter(|topic| !topic.is_internal())
                && self.0.may(&Access::topic(Operation::Describe, topic.name.as_str()))
            {
                let partition = i32::try_from(at.partition.get()).unwrap_or(i32::MAX);
                let topic = if lists_ids { FetchTopic::Id(topic.id) } else { FetchTopic::Name(topic.name.to_string()) };
                found.entry(topic).or_default().push((partition, if_stable(unstable, at, offset)));
            }
        }
        found.into_iter().collect()
    }

    /// Deletes committed offsets of a group in topics that none of its members reads.
    pub fn delete_group_offsets<'a>(
        &'a self,
        group: &'a str,
        topics: ByTopic<i32>,
    ) -> BoxFuture<'a, Result<PartitionResults<()>, Rejection>> {
        const ACTION: &str = "delete_group_offsets";
        Box::pin(async move {
            let id = group_id(group)?;
            let needs = [Access::group(Operation::Delete, group)];
            let grant = self.0.authorize(ACTION, &needs, &String::new).map_err(of_group)?;
            let located = self.permitted_partitions(ACTION, Operation::Read, topics);
            let delete = async { self.0.coordinated_group(id).await?.delete_offsets(found_partitions(&located)).await };
            let kept = grant.end(delete.await).map_err(of_group)?;
            Ok(without_refused(located, kept))
        })
    }
}

fn found_partitions<K>(located: &PartitionResults<TopicPartition, K>) -> Vec<TopicPartition> {
    located.iter().flat_map(|(_, partitions)| partitions).filter_map(|(_, at)| at.as_ref().ok().copied()).collect()
}

/// Returns success for each partition that was found and that the coordinator has not refused.
fn without_refused<K>(located: PartitionResults<TopicPartition, K>, refused: Vec<Refused>) -> PartitionResults<(), K> {
    let rejection = |error: OffsetError| match error {
        OffsetError::MetadataTooLarge { .. } => Subject::OffsetMetadata.with(error.into()),
        OffsetError::Subscribed { .. } => Subject::OffsetInUse.with(error.into()),
    };
    let refused: HashMap<_, _> = refused.into_iter().map(|one| (one.at, rejection(one.error))).collect();
    results_of(located, &mut |at| refused.get(&at?).cloned().map_or(Ok(()), Err))
}

fn if_stable(
    unstable: &BTreeSet<TopicPartition>,
    at: TopicPartition,
    offset: Option<CommittedOffset>,
) -> Result<Option<GroupOffset>, Rejection> {
    if unstable.contains(&at) {
        let message = "a transaction that has not ended commits an offset for the partition; try again";
        return Err(Subject::UnstableOffset.with(ApiError::new(ErrorCode::TransactionEnding, message)));
    }
    Ok(offset.map(|committed| GroupOffset {
        offset: committed.offset.to_wire(),
        leader_epoch: committed.shown_epoch(),
        metadata: committed.metadata,
    }))
}
