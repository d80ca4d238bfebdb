//! `ElectLeaders`: waits until the preferred replicas of partitions lead them.

use std::time::Duration;

use highwater_service::topics::{Election, ElectionError};

use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::fault::Fault;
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

/// The partitions of the request, each with its result.
type Results = ByTopic<(i32, Result<(), Refusal>)>;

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
    let (election, fault) = Fault::split(check(kind).map(|()| Election { topics: topics.clone(), timeout }));
    let elected = context.client.elect_preferred_leaders(election).await.map_err(|failure| fault.of_cluster(failure));
    match (elected, topics) {
        (Ok(mut elected), requested) => {
            // A request for all partitions gets only those back that needed an election.
            if requested.is_none() {
                for (_, partitions) in &mut elected {
                    partitions.retain(|(_, result)| *result != Err(ElectionError::NotNeeded));
                }
                elected.retain(|(_, partitions)| !partitions.is_empty());
            }
            let result = |(number, result): (i32, Result<(), ElectionError>)| (number, result.map_err(refusal_of));
            let results = elected.into_iter().map(|(topic, all)| (topic, all.into_iter().map(result).collect()));
            (Ok(()), results.collect())
        }
        (Err(refusal), None) => (Err(refusal), Results::new()),
        (Err(refusal), Some(topics)) => {
            let result = |number: i32| (number, Err(refusal.clone()));
            let results = topics.into_iter().map(|(topic, all)| (topic, all.into_iter().map(result).collect()));
            (Ok(()), results.collect())
        }
    }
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

fn refusal_of(error: ElectionError) -> Refusal {
    let code = match error {
        ElectionError::NotFound(failure) => return failure.into(),
        ElectionError::UnknownPartition => KafkaCode::UNKNOWN_TOPIC_OR_PARTITION,
        ElectionError::NotNeeded => KafkaCode::ELECTION_NOT_NEEDED,
        ElectionError::PreferredUnavailable { .. } => KafkaCode::PREFERRED_LEADER_NOT_AVAILABLE,
        ElectionError::TimedOut => KafkaCode::REQUEST_TIMED_OUT,
    };
    Refusal::new(code, error.to_string())
}
