//! Lists and restores deleted topics.

use highwater_api_core::{ApiError, Result};
use highwater_broker::restore::{PartitionPlan, RestoreError};
use highwater_metadata::{CommandError, Remains};
use highwater_proto::v1;
use highwater_types::{ErrorCode, Timestamp};

use super::{check_name, partitions_of};
use crate::LogService;

impl LogService {
    pub async fn list_deleted_topics(&self, _: v1::ListDeletedTopicsRequest) -> Result<v1::ListDeletedTopicsResponse> {
        let topics = self.state().deleted_topics.list().into_iter().map(|(remains, kept_until)| v1::DeletedTopic {
            name: remains.topic.name.to_string(),
            id: remains.topic.id.to_string(),
            partitions: remains.topic.partition_count(),
            deleted_at_ms: remains.deleted_at.as_ms(),
            kept_until_ms: kept_until.as_ms(),
        });
        Ok(v1::ListDeletedTopicsResponse { topics: topics.collect() })
    }

    pub async fn restore_topic(&self, request: v1::RestoreTopicRequest) -> Result<v1::RestoreTopicResponse> {
        let v1::RestoreTopicRequest { name, id, new_name, skip_damaged } = request;
        let new_name = check_name(new_name.as_ref().unwrap_or(&name))?;
        let name = check_name(&name)?;
        if new_name != name {
            self.check_not_audit(&new_name)?;
        }
        let is_meant = |Remains { topic, .. }: &Remains| {
            topic.name == name && id.as_ref().is_none_or(|id| *id == topic.id.to_string())
        };
        let Some(remains) = self.state().deleted_topics.list().into_iter().map(|(remains, _)| remains).find(is_meant)
        else {
            let existing = [&new_name, &name].map(|name| self.router.topic(name).ok());
            let restored = existing.into_iter().flatten().find(|topic| topic.origin.is_some());
            let advice =
                restored.map(|topic| format!("; topic '{}' exists, and has been restored already", topic.name));
            let error = CommandError::NotRestorable { name };
            let advice = advice.unwrap_or_default();
            return Err(ApiError::new(error.code(), format!("{error}{advice}")));
        };
        let plan =
            self.state().deleted_topics.restore(&remains, new_name, skip_damaged).await.map_err(
                |error| match error {
                    RestoreError::Controller(error) => error.into(),
                    RestoreError::Bucket(_) => ApiError::new(ErrorCode::BucketUnavailable, error.to_string()),
                    _ => ApiError::invalid(error.to_string()),
                },
            )?;
        self.until_led(partitions_of(&plan.topic)).await;
        Ok(v1::RestoreTopicResponse {
            replicas: plan.topic.replicas,
            partitions: plan.partitions.iter().map(restored).collect(),
        })
    }
}

fn restored(plan: &PartitionPlan) -> v1::RestoredPartition {
    v1::RestoredPartition {
        start: plan.records.start.to_wire(),
        end: plan.records.end.to_wire(),
        newest_ms: plan.newest.map(Timestamp::as_ms),
        continues_at: plan.continues_at().to_wire(),
        missing: plan.missing.iter().map(highwater_api_core::convert::gap_to_wire).collect(),
    }
}
