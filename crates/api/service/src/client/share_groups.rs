//! The operations on the members and the offsets of share groups. Only the coordinator of a group answers them.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::BoxFuture;
use highwater_api_groups::CoordinatedGroup;
use highwater_api_groups::share::offsets::{Results, unless_missing};
use highwater_metadata::Access;
use highwater_types::Operation::{self, Delete, Describe, Read};
use highwater_types::{ErrorCode, FeatureLevel, TopicPartition};

use super::Client;
use super::lookups::{of_group, results_of};
use crate::{
    ApiError, ByTopic, ConsumerGroup, ConsumerState, PartitionResults, Rejection, Result, ShareHeartbeat, ShareOffset,
    Subject,
};

impl Client {
    /// Adds a member to a share group, keeps it alive, or removes it.
    pub fn share_heartbeat<'a>(
        &'a self,
        request: &'a ShareHeartbeat,
    ) -> BoxFuture<'a, Result<ConsumerState, Rejection>> {
        const ACTION: &str = "share_heartbeat";
        Box::pin(async move {
            let group = self.share_coordinator(ACTION, Read, &request.group).await?;
            let check =
                |names: &Vec<String>| names.iter().map(|name| self.permitted_name(ACTION, Describe, name)).collect();
            let topics: Option<Result<_>> = request.topics.as_ref().map(check);
            group.share_heartbeat(request, topics.transpose()?).await.map_err(|error| match error.code {
                ErrorCode::IllegalGeneration => Subject::FencedEpoch.with(error),
                _ => of_group(error),
            })
        })
    }

    /// Describes a share group, for a client that may see all topics of its members.
    pub fn describe_share_group<'a>(&'a self, group: &'a str) -> BoxFuture<'a, Result<ConsumerGroup, Rejection>> {
        Box::pin(async move {
            let coordinated = self.share_coordinator("describe_share_group", Describe, group).await?;
            let found = coordinated.describe_share().await.map_err(of_group)?;
            let topics: BTreeSet<&String> = found.members.iter().flat_map(|member| &member.topics).collect();
            if !topics.iter().all(|topic| self.0.may(&Access::topic(Describe, topic.as_str()))) {
                let message = format!("permission '{Describe}' denied for a topic of share group '{group}'");
                return Err(ApiError::new(ErrorCode::PermissionDenied, message).into());
            }
            Ok(found)
        })
    }

    /// Returns the offsets of a share group in these partitions, or in all of its topics that the client may see.
    pub fn share_offsets<'a>(
        &'a self,
        group: &'a str,
        topics: Option<ByTopic<i32>>,
    ) -> BoxFuture<'a, Result<PartitionResults<Option<ShareOffset>>, Rejection>> {
        const ACTION: &str = "share_offsets";
        Box::pin(async move {
            let group = self.share_coordinator(ACTION, Describe, group).await?;
            let topics = match topics {
                Some(topics) => topics,
                None => self.visible_partitions_of(&group).await.map_err(of_group)?,
            };
            let located = self.permitted_partitions(ACTION, Describe, topics);
            let partitions = found_in(&located).flatten().collect();
            let offsets = group.share_offsets(partitions).await;
            Ok(results_of(located, &mut |at| Ok(unless_missing(result_for(at, &offsets))?.flatten())))
        })
    }

    /// Lets a share group without members start again, in each partition at the offset beside its number.
    pub fn alter_share_offsets<'a>(
        &'a self,
        group: &'a str,
        topics: ByTopic<(i32, i64)>,
    ) -> BoxFuture<'a, Result<PartitionResults<()>, Rejection>> {
        const ACTION: &str = "alter_share_offsets";
        Box::pin(async move {
            let about = || about_topics(topics.iter().map(|(topic, _)| topic));
            let grant = self.0.authorize(ACTION, &[Access::group(Read, group)], &about).map_err(of_group)?;
            let numbers =
                topics.iter().map(|(topic, all)| (topic.clone(), all.iter().map(|(number, _)| *number).collect()));
            let located = self.permitted_partitions(ACTION, Read, numbers.collect());
            let given = found_in(&located).zip(topics.iter().flat_map(|(_, all)| all));
            let starts: BTreeMap<_, _> = given.filter_map(|(at, (_, start))| Some((at?, *start))).collect();
            let alter = async {
                let group = self.share_coordinator(ACTION, Read, group).await?;
                let results = group.reset_share(starts).await.map_err(of_group)?;
                Ok(results_of(located, &mut |at| Ok(result_for(at, &results)?)))
            };
            let altered: Result<PartitionResults<()>, Rejection> = alter.await;
            let parts = altered.iter().flatten().flat_map(|(_, all)| all).map(|(_, result)| result);
            let _in_results = grant.end(first_failure(&altered, parts));
            altered
        })
    }

    /// Deletes the offsets of a share group without members, and returns one result for each topic.
    pub fn delete_share_offsets<'a>(
        &'a self,
        group: &'a str,
        topics: &'a [String],
    ) -> BoxFuture<'a, Result<Vec<Result<(), Rejection>>, Rejection>> {
        const ACTION: &str = "delete_share_offsets";
        Box::pin(async move {
            let about = || about_topics(topics.iter());
            let grant = self.0.authorize(ACTION, &[Access::group(Delete, group)], &about).map_err(of_group)?;
            let delete = async {
                let group = self.share_coordinator(ACTION, Delete, group).await?;
                // A group that is missing or has members fails the request as a whole.
                group.share_topics(true).await.map_err(of_group)?;
                let mut results = Vec::with_capacity(topics.len());
                for topic in topics {
                    results.push(match self.0.permitted_topic(ACTION, Read, topic) {
                        Ok(topic) => group.delete_share_offsets(&topic).await.map_err(of_group),
                        Err(error) => Err(error.into()),
                    });
                }
                Ok(results)
            };
            let deleted: Result<Vec<_>, Rejection> = delete.await;
            let _in_results = grant.end(first_failure(&deleted, deleted.iter().flatten()));
            deleted
        })
    }

    async fn share_coordinator(
        &self,
        action: &'static str,
        operation: Operation,
        group: &str,
    ) -> Result<CoordinatedGroup<'_>, Rejection> {
        let group = self.permitted_coordinator(action, operation, group).await?;
        self.0.require(FeatureLevel::TEN, "a share group").map_err(|error| Subject::Feature.with(error))?;
        Ok(group)
    }

    async fn visible_partitions_of(&self, group: &CoordinatedGroup<'_>) -> Result<ByTopic<i32>> {
        let topics = unless_missing(group.share_topics(false).await)?.unwrap_or_default();
        let visible = topics.into_iter().filter_map(|id| self.0.permitted_topic_by_id(Describe, id).ok());
        Ok(visible
            .map(|topic| (topic.name.to_string(), (0..topic.partition_count().cast_signed()).collect()))
            .collect())
    }
}

/// Returns the id of each partition of a request, if it was found.
fn found_in(located: &PartitionResults<TopicPartition>) -> impl Iterator<Item = Option<TopicPartition>> {
    located.iter().flat_map(|(_, partitions)| partitions).map(|(_, at)| at.as_ref().ok().copied())
}

fn result_for<T: Clone>(at: Result<TopicPartition, Rejection>, results: &Results<T>) -> Result<T> {
    let result = results.get(&at.map_err(|rejection| rejection.error)?).cloned();
    result.unwrap_or_else(|| Err(ApiError::new(ErrorCode::Internal, "the partition has no result; this is a bug")))
}

fn about_topics<'a>(topics: impl Iterator<Item = &'a String>) -> String {
    topics.map(|topic| format!("topic:{topic}")).collect::<Vec<_>>().join(" ")
}

/// Returns the outcome for the audit.
fn first_failure<'a, T>(
    whole: &'a Result<T, Rejection>,
    mut parts: impl Iterator<Item = &'a Result<(), Rejection>>,
) -> Result<()> {
    let failure = whole.as_ref().err().or_else(|| parts.find_map(|part| part.as_ref().err()));
    failure.map_or(Ok(()), |rejection| Err(rejection.error.clone()))
}
