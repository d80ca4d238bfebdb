//! The nearest name that exists, for an error about one that does not.

use highwater_client::QueueListing;
use highwater_notation::shown::shell_word;
use highwater_service::queues::ATTACHED_KIND;
use highwater_types::ErrorCode;

use super::{CliError, Subject};
use crate::args::ConnectArgs;
use crate::names_in_cluster::{ask, groups, queues, topics};
use crate::nearest::nearest;
use crate::queue::QueueName;

/// Adds to an error what the user probably meant. Asks the cluster for the names that it has.
pub(crate) async fn with_hint(error: CliError, connect: &ConnectArgs) -> CliError {
    if let Some(QueueListing { group, topic, .. }) = attached_queue(&error, connect).await {
        return CliError::NamesQueue { queue: group, topic, original: Box::new(error) };
    }
    let hint = hint(&error, connect).await;
    error.hinting(hint)
}

/// Returns the attached queue that has the name of the topic which was not found.
async fn attached_queue(error: &CliError, connect: &ConnectArgs) -> Option<QueueListing> {
    let CliError::Client { subject: Subject::Topic(topic), source } = error else { return None };
    if source.code() != Some(ErrorCode::UnknownTopic) {
        return None;
    }
    let is_attached = |queue: &QueueListing| queue.kind.as_deref() == Some(ATTACHED_KIND);
    ask(connect, queues).await.into_iter().find(|queue| queue.group == topic.as_str() && is_attached(queue))
}

/// Returns the hint for a command about queues that was given the name of a consumer group.
pub(crate) fn consumer_group_hint(group: &str, topic: Option<&str>) -> String {
    let group = shell_word(group);
    let topic = topic.unwrap_or("TOPIC");
    format!(
        "{group} is a consumer group, not a queue: 'highwater group describe {group}' shows it, and \
         'highwater group seek {group} --topic {topic} --to POSITION' makes it read records again"
    )
}

async fn hint(error: &CliError, connect: &ConnectArgs) -> Option<String> {
    let CliError::Client { subject, source } = error else { return None };
    match (source.code()?, subject) {
        (ErrorCode::UnknownTopic, Subject::Topic(topic) | Subject::Queue(QueueName { topic, .. })) => {
            meant(topic.as_str(), &ask(connect, topics).await)
        }
        (ErrorCode::UnknownGroup, Subject::Group(group, _)) => {
            let queues = ask(connect, queues).await;
            if let Some(queue) = queues.iter().find(|queue| queue.group == *group) {
                let topic = &queue.topic;
                return Some(format!(
                    "{group} is a queue group of topic {topic}: see 'highwater queue stats {topic} --group {}'",
                    shell_word(group)
                ));
            }
            meant(group, &ask(connect, groups).await)
        }
        (ErrorCode::UnknownGroup, Subject::Queue(QueueName { topic, group, .. })) => {
            if ask(connect, groups).await.contains(group) {
                return Some(consumer_group_hint(group, Some(topic.as_str())));
            }
            let found = ask(connect, queues).await.into_iter().filter(|queue| queue.topic == topic.as_str());
            meant(group, &found.map(|queue| queue.group).collect::<Vec<_>>())
        }
        _ => None,
    }
}

fn meant(typed: &str, known: &[String]) -> Option<String> {
    let meant = nearest(typed, known.iter().map(String::as_str))?;
    // A topic may have been created again since the error.
    (meant != typed).then(|| format!("did you mean '{meant}'?"))
}
