//! The outcomes of messages that workers report, and the results of settling them.

use futures_util::future::join_all;
use highwater_api_core::error::ApiError;
use highwater_api_relay::Proto;
use highwater_groups::queue::command::SettleError;
use highwater_groups::queue::{AckToken, Answer, MessageResult, Outcome, Reason, Settled};
use highwater_groups::transaction::QueueAck;
use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_proto::v1::outcome::Kind;
use highwater_types::queue::settings::BACKOFF_MS_MAX;
use highwater_types::queue::{RESULT_BYTES_MAX, RESULT_KEEP_MS_DEFAULT, RESULT_KEEP_MS_MAX};
use highwater_types::{ErrorCode, FeatureLevel, Operation, PartitionId, TopicPartition};

use crate::{LocalQueue, QueueService, token};

/// Checks an outcome, and returns the partition that has to settle it.
pub(crate) fn partition_of(service: &QueueService, outcome: &v1::Outcome) -> Result<PartitionId, ApiError> {
    match &outcome.kind {
        Some(Kind::Ack(v1::Ack { result: Some(result) })) => check_result(service, result)?,
        Some(Kind::Fail(v1::Fail { retry_after_ms: Some(ms), .. })) if *ms > BACKOFF_MS_MAX => {
            return Err(ApiError::invalid(format!("a retry can be delayed by at most 7 days, not by {ms} ms")));
        }
        None => return Err(ApiError::invalid("this version does not support the outcome; upgrade all nodes")),
        _ => {}
    }
    for to in publications(outcome) {
        service.check("ack_and_publish", &Access::topic(Operation::Write, &to.topic))?;
    }
    Ok(token::from_wire(&outcome.token)?.0)
}

fn check_result(service: &QueueService, result: &v1::MessageResult) -> Result<(), ApiError> {
    let bytes = result.value.len() + result.content_type.len();
    if bytes > RESULT_BYTES_MAX {
        let advice = "store it elsewhere, and ack with its URL";
        return Err(ApiError::invalid(format!(
            "result of {bytes} bytes exceeds the limit of {RESULT_BYTES_MAX} bytes: {advice}"
        )));
    }
    if result.keep_ms > RESULT_KEEP_MS_MAX {
        return Err(ApiError::invalid("a result can be kept for at most 7 days"));
    }
    service.require(FeatureLevel::FOUR, "the result of a message")
}

/// Converts an outcome for the queue.
fn outcome_of(outcome: &v1::Outcome) -> Outcome {
    match &outcome.kind {
        // With publications, the outcome does not come here.
        Some(Kind::Ack(v1::Ack { result: None }) | Kind::AckAndPublish(_)) => Outcome::Ack,
        Some(Kind::Ack(v1::Ack { result: Some(result) })) => Outcome::AckWithResult(Box::new(MessageResult {
            value: result.value.clone(),
            content_type: result.content_type.clone(),
            keep_ms: if result.keep_ms == 0 { RESULT_KEEP_MS_DEFAULT } else { result.keep_ms },
        })),
        Some(Kind::Fail(fail)) => {
            Outcome::Fail { reason: Reason::new(&fail.reason), retry_after_ms: fail.retry_after_ms }
        }
        Some(Kind::Reject(reject)) => Outcome::Reject { reason: Reason::new(&reject.reason) },
        Some(Kind::Extend(extend)) => Outcome::Extend { lease_ms: extend.lease_ms },
        Some(Kind::Release(v1::Release { unsent: true })) => Outcome::Unsent,
        // An outcome without a kind was refused before.
        Some(Kind::Release(_)) | None => Outcome::Release,
    }
}

fn publications(outcome: &v1::Outcome) -> &[v1::Publication] {
    if let Some(Kind::AckAndPublish(ack)) = &outcome.kind { &ack.publications } else { &[] }
}

impl QueueService {
    /// Settles the outcomes that a worker has reported to a queue of this node, and returns their results in order.
    pub(crate) async fn settle_reported(
        &self,
        at: TopicPartition,
        queue: &LocalQueue,
        outcomes: &[Proto<v1::Outcome>],
    ) -> Result<Vec<v1::Settled>, ApiError> {
        let mut plain = Vec::with_capacity(outcomes.len());
        let mut publishing = Vec::new();
        for Proto(outcome) in outcomes {
            match (token::from_wire(&outcome.token)?.1, publications(outcome)) {
                (token, []) => plain.push((token, outcome_of(outcome))),
                (token, some) => publishing.push(Box::pin(self.settle_publishing(at, queue, token, some))),
            }
        }
        let mut plain = queue.settle(plain).await?.await?.into_iter();
        let mut published = join_all(publishing).await.into_iter();
        let result = |Proto(outcome): &Proto<v1::Outcome>| match &outcome.kind {
            _ if !publications(outcome).is_empty() => published.next(),
            Some(Kind::Extend(extend)) => Some(settled(plain.next()?, extend.lease_ms)),
            _ => Some(settled(plain.next()?, 0)),
        };
        Ok(outcomes.iter().filter_map(result).collect())
    }

    async fn settle_publishing(
        &self,
        at: TopicPartition,
        queue: &LocalQueue,
        token: AckToken,
        to: &[v1::Publication],
    ) -> v1::Settled {
        let ack = QueueAck { at, group: queue.group.clone(), worker: queue.worker.clone(), token, further: Vec::new() };
        let is_done = || queue.is_done(token.offset);
        let publishing = async { self.ack_and_publish(ack, &queue.results_of(token.offset, to).await?).await };
        match if is_done() { Ok(false) } else { publishing.await } {
            Ok(true) => settled(Ok(Settled::Acked), 0),
            Ok(false) => settled(if is_done() { Ok(Settled::AlreadyDone) } else { Err(SettleError::Stale) }, 0),
            Err(error) => refused(&error),
        }
    }
}

fn settled(result: Result<Settled, SettleError>, lease_ms: u64) -> v1::Settled {
    let state = |state: v1::SettledState| v1::Settled { state: state.into(), ..Default::default() };
    match result {
        Ok(Settled::Acked) => state(v1::SettledState::Acked),
        Ok(Settled::AlreadyDone) => state(v1::SettledState::AlreadyDone),
        Ok(Settled::Released) => state(v1::SettledState::Released),
        Ok(Settled::WillRetry { attempts, after_ms }) => {
            v1::Settled { attempts, retry_after_ms: after_ms, ..state(v1::SettledState::WillRetry) }
        }
        Ok(Settled::Dead { .. }) => state(v1::SettledState::Dead),
        Ok(Settled::Extended { .. }) => v1::Settled { lease_ms, ..state(v1::SettledState::Extended) },
        Err(refusal) => refused(&refusal.into()),
    }
}

/// Returns the result of an outcome that was refused.
pub(crate) fn refused(error: &ApiError) -> v1::Settled {
    v1::Settled { error: Some(error.to_message()), ..Default::default() }
}

/// Returns whether the worker's lease of the message has ended.
pub(crate) fn has_ended_lease(settled: &v1::Settled) -> bool {
    match settled.state() {
        v1::SettledState::Extended => false,
        v1::SettledState::Unspecified => settled.error.as_ref().is_some_and(|error| {
            [ErrorCode::LeaseLost, ErrorCode::MessageSettled].iter().any(|code| code.number() == error.code)
        }),
        _ => true,
    }
}

/// Reports an answer of the wrong kind from the queue, which is a bug.
pub(crate) fn mismatched(answer: &Answer) -> ApiError {
    ApiError::new(ErrorCode::Internal, format!("unexpected response from the queue: {answer:?}; this is a bug"))
}
