//! `ElectLeaders`: waits until the preferred replicas of partitions lead them.

use std::time::Duration;

use highwater_service::topics;
use highwater_service::topics::elections::{ElectionError, elect_preferred_leaders};
use highwater_types::{Operation, TopicPartition};

use super::call::Call;
use super::context::{Context, partition_number};
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::wire::{ByTopic, Malformed, Reader, Writer};

const PREFERRED: i8 = 0;

/// The upper limit for the client's timeout.
const TIMEOUT_MAX: Duration = Duration::from_secs(30);

struct ElectionRequest {
    kind: i8,
    /// The requested partitions; `None` means all.
    topics: Option<ByTopic<i32>>,
    timeout: Duration,
}

/// The partitions of the request, each with the result so far.
type Results = ByTopic<(i32, Result<TopicPartition, Refusal>)>;

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let request = read(&mut call.body, version)?;
    let (whole, results) = elect(request, context).await;
    let mut body = call.writer();
    body.i32(0);
    if version >= 1 {
        body.i16(code_of(&whole));
    }
    body.topics(results, |body, (partition, elected)| {
        body.i32(partition);
        body.i16(code_of(&elected));
        body.nullable_text(message_of(&elected));
    });
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader, version: i16) -> Result<ElectionRequest, Malformed> {
    let kind = if version >= 1 { body.i8()? } else { PREFERRED };
    let topics = body.nullable_array(Reader::topic_partitions)?;
    let timeout = Duration::from_millis(u64::try_from(body.i32()?).unwrap_or(0)).min(TIMEOUT_MAX);
    body.tags()?;
    Ok(ElectionRequest { kind, topics, timeout })
}

/// Returns the result of the whole request, and the result of each partition.
async fn elect(request: ElectionRequest, context: &Context) -> (Result<(), Refusal>, Results) {
    let ElectionRequest { kind, topics, timeout } = request;
    let checked = context.check_cluster(Operation::Alter).and_then(|()| check(kind));
    let Some(topics) = topics else {
        if checked.is_err() {
            return (checked, Results::new());
        }
        let mut results = all(context);
        elect_each(&mut results, timeout, context).await;
        // A request for all partitions gets only those back that needed an election.
        let needed = |elected: &Result<_, Refusal>| code_of(elected) != KafkaCode::ELECTION_NOT_NEEDED.number();
        results.iter_mut().for_each(|(_, partitions)| partitions.retain(|(_, elected)| needed(elected)));
        results.retain(|(_, partitions)| !partitions.is_empty());
        return (Ok(()), results);
    };
    let locate = |topic: &str, partition| {
        checked.clone().and_then(|()| context.partition_at(Operation::Describe, topic, partition))
    };
    let located = |(topic, partitions): (String, Vec<i32>)| {
        let partitions = partitions.into_iter().map(|one| (one, locate(&topic, one))).collect();
        (topic, partitions)
    };
    let mut results: Results = topics.into_iter().map(located).collect();
    elect_each(&mut results, timeout, context).await;
    (Ok(()), results)
}

fn check(kind: i8) -> Result<(), Refusal> {
    match kind {
        PREFERRED => Ok(()),
        _ => {
            let message = "only preferred replicas can be elected: an out-of-sync replica never becomes the leader, \
                           so unclean elections are not supported";
            Err(Refusal::new(KafkaCode::INVALID_REQUEST, message))
        }
    }
}

/// Returns all partitions.
fn all(context: &Context) -> Results {
    let partitions = |topic: &topics::Topic| {
        let at = |(partition, _)| (partition_number(partition), Ok(TopicPartition { topic: topic.id, partition }));
        topic.numbered_partitions().map(at).collect()
    };
    topics::list(&context.service, Operation::Describe)
        .iter()
        .map(|topic| (topic.name.to_string(), partitions(topic)))
        .collect()
}

/// Waits until the preferred replicas lead. A partition whose preferred replica leads already, or does not lead in
/// time, gets a refusal.
async fn elect_each(results: &mut Results, timeout: Duration, context: &Context) {
    let located = results.iter().flat_map(|(_, partitions)| partitions).filter_map(|(_, at)| at.as_ref().ok().copied());
    let failures = elect_preferred_leaders(&context.service, located.collect(), timeout).await;
    for (_, elected) in results.iter_mut().flat_map(|(_, partitions)| partitions) {
        if let Some(error) = elected.as_ref().ok().and_then(|at| failures.get(at)) {
            *elected = Err(refusal_of(error));
        }
    }
}

fn refusal_of(error: &ElectionError) -> Refusal {
    let code = match error {
        ElectionError::UnknownPartition => KafkaCode::UNKNOWN_TOPIC_OR_PARTITION,
        ElectionError::NotNeeded => KafkaCode::ELECTION_NOT_NEEDED,
        ElectionError::PreferredUnavailable { .. } => KafkaCode::PREFERRED_LEADER_NOT_AVAILABLE,
        ElectionError::TimedOut => KafkaCode::REQUEST_TIMED_OUT,
    };
    Refusal::new(code, error.to_string())
}
