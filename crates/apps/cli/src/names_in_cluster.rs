//! The names that a cluster knows: of topics, consumer groups and queue groups. Completions offer them, and errors
//! about a misspelt name suggest one.
//!
//! Invariant: nobody waits long for them. A cluster that does not answer soon has no names.

use std::time::Duration;

use highwater_client::{Admin, QueueListing, RequestError};

use crate::args::ConnectArgs;

/// The longest wait for names. They are a help, and not what the user asked for.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Connects to the cluster and asks for names.
pub(crate) async fn ask<T: Default, F: Future<Output = Result<T, RequestError>>>(
    connect: &ConnectArgs,
    question: impl FnOnce(Admin) -> F,
) -> T {
    let answer = async {
        let client = connect.builder().ok()?.connect_timeout(TIMEOUT).connect().await.ok()?;
        question(client.admin()).await.ok()
    };
    tokio::time::timeout(TIMEOUT, answer).await.ok().flatten().unwrap_or_default()
}

/// Returns the names of all topics.
pub(crate) async fn topics(admin: Admin) -> Result<Vec<String>, RequestError> {
    Ok(admin.list_topics().await?.into_iter().map(|topic| topic.name).collect())
}

/// Returns the names of all consumer groups.
pub(crate) async fn groups(admin: Admin) -> Result<Vec<String>, RequestError> {
    Ok(admin.list_groups(&[]).await?.into_iter().map(|listing| listing.group).collect())
}

/// Returns all queue groups.
pub(crate) async fn queues(admin: Admin) -> Result<Vec<QueueListing>, RequestError> {
    admin.list_queues(None).await
}

/// Returns the names of all settings that a topic has.
pub(crate) async fn topic_settings(admin: Admin) -> Result<Vec<String>, RequestError> {
    let Some(topic) = admin.list_topics().await?.into_iter().next() else { return Ok(Vec::new()) };
    let found = admin.describe_topic(&topic.name).await?;
    Ok(found.config.into_iter().map(|setting| setting.name).collect())
}
