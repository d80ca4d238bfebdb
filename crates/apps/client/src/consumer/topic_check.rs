//! Checks that the topics exist that a consumer names. The group itself waits for missing topics, so a typing error in a
//! name would only look like a topic without records.

use std::sync::Arc;

use highwater_types::ErrorCode;
use tokio_util::task::AbortOnDropHandle;

use super::error::ConsumeError;
use super::shared::Shared;
use crate::client::Client;
use crate::request::RequestError;
use crate::unknown_topic::describe_topic;

/// Fails if one of these topics does not exist. Any other problem also affects the session, which handles it.
pub(super) async fn check_topics(client: &Client, group: &str, topics: &[String]) -> Result<(), ConsumeError> {
    let client = client.in_background();
    for topic in topics {
        if let Err(RequestError::Server(source)) = describe_topic(&client, topic).await
            && source.code == ErrorCode::UnknownTopic
        {
            return Err(ConsumeError::UnknownTopic { group: group.to_owned(), topic: topic.clone(), source });
        }
    }
    Ok(())
}

/// Checks the topics while the consumer continues. The stream of records returns the error.
pub(super) fn report_unknown_topics(
    client: &Client,
    shared: &Arc<Shared>,
    topics: Vec<String>,
) -> AbortOnDropHandle<()> {
    let (client, shared) = (client.clone(), Arc::clone(shared));
    AbortOnDropHandle::new(tokio::spawn(async move {
        if let Err(error) = check_topics(&client, &shared.group, &topics).await {
            shared.with(|state| state.report(error));
        }
    }))
}
