//! The tasks of the console, with the same checks as the requests of a client.

use std::collections::BTreeMap;

use highwater_service::ApiError;
use highwater_service::front::Task;
use highwater_types::ErrorCode;
use serde_json::json;

use crate::operations::sns::Publication;
use crate::operations::{Attribute, ErrorKind, Message, Result, Sqs, SqsError};

pub(crate) async fn run(sqs: &Sqs, task: Task) -> Result<Vec<(String, String)>> {
    match task {
        Task::Describe { queue } => Ok(sqs.queue_attributes(&queue, &["All"]).await?.into_iter().collect()),
        Task::Create { queue, attributes, dead_letters } => {
            let policy = dead_letters.map(|(target, receives)| {
                json!({"deadLetterTargetArn": sqs.account.arn("sqs", &target), "maxReceiveCount": receives}).to_string()
            });
            let attributes = attributes.into_iter().chain(policy.map(|policy| ("RedrivePolicy".to_owned(), policy)));
            sqs.create_queue(&queue, &attributes.collect(), &BTreeMap::new()).await.map(|()| Vec::new())
        }
        Task::CreateTopic { topic } => {
            let mut attributes = BTreeMap::new();
            if topic.ends_with(".fifo") {
                attributes.insert("FifoTopic".to_owned(), "true".to_owned());
            }
            sqs.create_topic(&topic, &attributes, &BTreeMap::new()).await.map(|_| Vec::new())
        }
        Task::DeleteTopic { topic } => sqs.delete_topic(&sqs.account.arn("sns", &topic)).await.map(|()| Vec::new()),
        Task::Publish { topic, body, attributes, group } => {
            let text = |(name, value): (String, String)| {
                (name, Attribute { data_type: "String".to_owned(), value: value.into() })
            };
            // Each click is meant as a new message.
            let deduplication_id = topic.ends_with(".fifo").then(|| sqs.clock.unique_id().to_string());
            let attributes = attributes.into_iter().map(text).collect();
            let message = Message { body, attributes, group, deduplication_id, trace_header: None };
            let sent = sqs
                .publish(&sqs.account.arn("sns", &topic), vec![Publication { message, ..Default::default() }])
                .await?;
            Ok(sent.into_iter().map(|sent| ("MessageId".to_owned(), sent.id.to_string())).collect())
        }
    }
}

pub(crate) fn api_error(SqsError { kind, text }: SqsError) -> ApiError {
    let code = match kind {
        ErrorKind::AccessDenied => ErrorCode::PermissionDenied,
        ErrorKind::NotFound | ErrorKind::QueueDoesNotExist => ErrorCode::UnknownResource,
        ErrorKind::RequestThrottled => ErrorCode::Overloaded,
        ErrorKind::ServiceUnavailable | ErrorKind::InternalError => ErrorCode::OutcomeUnknown,
        _ => ErrorCode::InvalidRequest,
    };
    ApiError::new(code, text)
}
