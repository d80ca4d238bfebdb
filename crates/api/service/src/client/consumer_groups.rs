//! The operations of Kafka's consumer protocol (KIP-848). Only the coordinator of a group answers them.

use futures_util::future::BoxFuture;
use highwater_metadata::Access;
use highwater_types::{FeatureLevel, Operation};

use super::Client;
use super::lookups::of_group;
use crate::{ApiError, ConsumerGroup, ConsumerHeartbeat, ConsumerState, Rejection, Result, Subject};

impl Client {
    /// Lets a member join its group, stay in it or leave it. The client must be allowed to see the topics that it names.
    pub fn consumer_heartbeat(&self, request: ConsumerHeartbeat) -> BoxFuture<'_, Result<ConsumerState, Rejection>> {
        const ACTION: &str = "consumer_heartbeat";
        Box::pin(async move {
            let id = self.permitted_group(ACTION, Operation::Read, &request.group)?;
            for topic in request.topics.iter().flatten() {
                self.0.check(ACTION, &Access::topic(Operation::Describe, topic))?;
            }
            self.0.require(FeatureLevel::TEN, "the consumer protocol").map_err(|error| Subject::Feature.with(error))?;
            self.0.coordinated_group(id).await.map_err(of_group)?.consumer_heartbeat(request).await
        })
    }

    /// Describes a group of the consumer protocol, if the client may see all topics that are assigned in it.
    pub fn describe_consumer_group<'a>(&'a self, group: &'a str) -> BoxFuture<'a, Result<ConsumerGroup, Rejection>> {
        const ACTION: &str = "describe_consumer_group";
        Box::pin(async move {
            let coordinated = self.permitted_coordinator(ACTION, Operation::Describe, group).await?;
            let found = coordinated.describe_consumers().await.map_err(of_group)?;
            let unnamed = |error: ApiError| {
                ApiError::new(error.code, format!("no permission to describe a topic of group '{group}'"))
            };
            for (_, topic, _) in found.members.iter().flat_map(|member| member.assignment.iter().chain(&member.target))
            {
                self.0.check(ACTION, &Access::topic(Operation::Describe, topic.as_str())).map_err(unnamed)?;
            }
            Ok(found)
        })
    }
}
