//! Explains that a topic does not exist, which is most often a typing error: names the topic that was probably meant.
//!
//! Owns: the second look at a missing topic. A node may not know yet a topic that another node has just created.

use std::time::Duration;

use highwater_types::ErrorCode;

use crate::admin::TopicDescription;
use crate::client::Client;
use crate::error::{Failure, ServerError};
use crate::request::RequestError;

/// The time after which every node knows a new topic, unless it has no contact to the others.
const SPREAD_WITHIN: Duration = Duration::from_millis(100);
/// The most time that the search for similar names may take; the error is reported without one then.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);
/// The minimum similarity of two names; equal names have 1.
const SIMILARITY_MIN: f64 = 0.8;

/// Describes a topic. If it does not exist, the error names the most similar one.
pub(crate) async fn describe_topic(client: &Client, name: &str) -> Result<TopicDescription, RequestError> {
    let admin = client.admin();
    let unknown = match admin.describe_topic(name).await {
        Err(RequestError::Server(error)) if error.code == ErrorCode::UnknownTopic => error,
        described => return described,
    };
    match explain(client, name, unknown).await {
        error if error.retryable => admin.describe_topic(name).await,
        error => Err(RequestError::Server(error)),
    }
}

/// Explains a failure, if its reason is that the topic does not exist.
pub(crate) async fn explain_failure(client: &Client, topic: &str, failure: Failure) -> Failure {
    match failure {
        Failure::Server(error) if error.code == ErrorCode::UnknownTopic => {
            Failure::Server(explain(client, topic, error).await)
        }
        other => other,
    }
}

/// Completes the server's error for an unknown topic. It becomes retryable if the topic exists after all.
async fn explain(client: &Client, name: &str, mut error: ServerError) -> ServerError {
    tokio::time::sleep(SPREAD_WITHIN).await;
    let admin = client.in_background().admin();
    if let Ok(Ok(topics)) = tokio::time::timeout(SEARCH_TIMEOUT, admin.list_topics()).await {
        let names = || topics.iter().map(|topic| topic.name.as_str());
        error.retryable = names().any(|known| known == name);
        if let Some(similar) = most_similar(name, names()).filter(|_| !error.retryable) {
            error.message = format!("{}; the most similar name is '{similar}'", error.message).into();
        }
    }
    error
}

/// Returns the known name that is most similar to the given one, if any is similar enough.
fn most_similar<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let lowercase = name.to_ascii_lowercase();
    let similarities = known.map(|known| (strsim::jaro_winkler(&lowercase, &known.to_ascii_lowercase()), known));
    let similar = similarities.filter(|(similarity, _)| *similarity >= SIMILARITY_MIN);
    similar.max_by(|(a, _), (b, _)| a.total_cmp(b)).map(|(_, known)| known)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_name_finds_the_topic_that_was_meant() {
        let known = ["orders", "returns", "payments.eu", "payments.us"];
        for (typed, meant) in [
            ("ordesr", Some("orders")),
            ("order", Some("orders")),
            ("Orders", Some("orders")),
            ("payment.us", Some("payments.us")),
            ("invoices", None),
            ("", None),
        ] {
            assert_eq!(most_similar(typed, known.into_iter()), meant, "{typed}");
        }
    }
}
