//! The outcomes of messages that workers report, and the results of settling them.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use highwater_broker::queues::{QueueError, QueueHandle, received};
use highwater_groups::queue::command::SettleError;
use highwater_groups::queue::{AckToken, Answer, Command, GroupId, MessageResult, Outcome, Reason, Settled, WorkerId};
use highwater_groups::transaction::QueueAck;
use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_proto::v1::outcome::Kind;
use highwater_types::queue::settings::BACKOFF_MS_MAX;
use highwater_types::queue::{RESULT_BYTES_MAX, RESULT_KEEP_MS_DEFAULT, RESULT_KEEP_MS_MAX};
use highwater_types::{ErrorCode, FeatureLevel, Operation, PartitionId, TopicPartition};

use super::token;
use crate::Service;
use crate::error::ApiError;

/// An outcome with the message that its token names, and its index in the request.
pub(super) struct TokenOutcome {
    pub(super) index: usize,
    pub(super) partition: PartitionId,
    pub(super) token: AckToken,
    pub(super) outcome: v1::Outcome,
}

/// Reads the token of an outcome. Returns the result for the worker if the outcome cannot be settled anywhere.
fn with_token(service: &Service, index: usize, outcome: v1::Outcome) -> Result<TokenOutcome, Box<v1::Settled>> {
    if let Some(Kind::Ack(v1::Ack { result: Some(result) })) = &outcome.kind {
        check_result(service, result).map_err(|error| Box::new(refused(&error)))?;
    }
    if let Some(Kind::Fail(v1::Fail { retry_after_ms: Some(ms), .. })) = &outcome.kind
        && *ms > BACKOFF_MS_MAX
    {
        let message = format!("a retry can be delayed by at most 7 days, not by {ms} ms");
        return Err(Box::new(refused(&ApiError::invalid(message))));
    }
    if let Some(Kind::AckAndPublish(ack)) = &outcome.kind {
        let may_write =
            |to: &v1::Publication| service.check("ack_and_publish", &Access::topic(Operation::Write, &to.topic));
        ack.publications.iter().try_for_each(may_write).map_err(|error| Box::new(refused(&error)))?;
    }
    match token::from_wire(&outcome.token) {
        Ok(_) if outcome.kind.is_none() => {
            let error = ApiError::invalid("this version does not support the outcome; upgrade all nodes");
            Err(Box::new(refused(&error)))
        }
        Ok((partition, token)) => Ok(TokenOutcome { index, partition, token, outcome }),
        Err(error) => Err(Box::new(refused(&error))),
    }
}

fn check_result(service: &Service, result: &v1::MessageResult) -> Result<(), ApiError> {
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

/// Returns the outcomes of a request by the partition that settles them, and the results of the request in order, as
/// far as they are known: outcomes that cannot be settled anywhere are refused already.
pub(super) fn by_partition(
    service: &Service,
    outcomes: Vec<v1::Outcome>,
) -> (BTreeMap<PartitionId, Vec<TokenOutcome>>, Vec<v1::Settled>) {
    let mut by_partition: BTreeMap<PartitionId, Vec<TokenOutcome>> = BTreeMap::new();
    let results = outcomes.into_iter().enumerate().map(|(index, outcome)| match with_token(service, index, outcome) {
        Ok(outcome) => {
            by_partition.entry(outcome.partition).or_default().push(outcome);
            v1::Settled::default()
        }
        Err(refused) => *refused,
    });
    let results = results.collect();
    (by_partition, results)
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

impl TokenOutcome {
    fn publications(&self) -> &[v1::Publication] {
        match &self.outcome.kind {
            Some(Kind::AckAndPublish(ack)) => &ack.publications,
            _ => &[],
        }
    }
}

impl Service {
    /// Settles the outcomes that a worker has reported to a queue of this node, and returns their results in order.
    pub(super) async fn settle_reported(
        &self,
        at: TopicPartition,
        queues: &QueueHandle,
        group: &GroupId,
        worker: &WorkerId,
        outcomes: &[TokenOutcome],
    ) -> Vec<v1::Settled> {
        let (plain, publishing): (Vec<_>, Vec<_>) = outcomes.iter().partition(|one| one.publications().is_empty());
        let plain = plain.iter().map(|one| (one.token, outcome_of(&one.outcome))).collect();
        let plain = settle(queues, group, worker, plain).await;
        if publishing.is_empty() {
            return plain;
        }
        let published = publishing.into_iter().map(|one| async move {
            let ack = QueueAck { at, group: group.clone(), worker: worker.clone(), token: one.token };
            let is_done = || queues.is_done(group, one.token.offset);
            match if is_done() { Ok(false) } else { Box::pin(self.ack_and_publish(ack, one.publications())).await } {
                Ok(true) => settled(Ok(Settled::Acked), 0),
                Ok(false) => settled(if is_done() { Ok(Settled::AlreadyDone) } else { Err(SettleError::Stale) }, 0),
                Err(error) => refused(&error),
            }
        });
        let (mut plain, mut published) = (plain.into_iter(), join_all(published).await.into_iter());
        outcomes
            .iter()
            .filter_map(|one| if one.publications().is_empty() { plain.next() } else { published.next() })
            .collect()
    }
}

/// Settles outcomes of one partition, which this node leads. Returns the results in order.
pub(super) async fn settle(
    handle: &QueueHandle,
    group: &GroupId,
    worker: &WorkerId,
    outcomes: Vec<(AckToken, Outcome)>,
) -> Vec<v1::Settled> {
    let count = outcomes.len();
    let lease_ms = outcomes.iter().map(|(_, outcome)| match outcome {
        Outcome::Extend { lease_ms } => *lease_ms,
        _ => 0,
    });
    let lease_ms: Vec<u64> = lease_ms.collect();
    let command = Command::Settle { worker: worker.clone(), outcomes };
    let answer = match handle.send(group, command).await {
        Ok(reply) => received(reply).await,
        Err(error) => Err(error),
    };
    let all = |error: ApiError| vec![refused(&error); count];
    match answer {
        Ok(Answer::Settle(Ok(results))) => {
            results.into_iter().zip(lease_ms).map(|(result, lease_ms)| settled(result, lease_ms)).collect()
        }
        Ok(Answer::Settle(Err(too_large))) => all(too_large.into()),
        Ok(other) => all(mismatched(&other)),
        // After a planned change of leader the leases are still valid, so only the new leader can say that they are lost.
        Err(error) => all(error.into()),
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
pub(super) fn refused(error: &ApiError) -> v1::Settled {
    v1::Settled { error: Some(error.to_message()), ..Default::default() }
}

/// Returns an error if no outcome was settled because this node no longer leads, so that the new leader gets them.
pub(super) fn unless_led_elsewhere(results: Vec<v1::Settled>) -> Result<Vec<v1::Settled>, ApiError> {
    let codes = [ErrorCode::NotLeader, ErrorCode::LeaderUnavailable].map(ErrorCode::number);
    let is_elsewhere = |result: &v1::Settled| result.error.as_ref().is_some_and(|error| codes.contains(&error.code));
    match !results.is_empty() && results.iter().all(is_elsewhere) {
        true => Err(QueueError::NotLeader { leader: None }.into()),
        false => Ok(results),
    }
}

/// Returns whether the worker's lease of the message has ended.
pub(super) fn has_ended_lease(settled: &v1::Settled) -> bool {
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
