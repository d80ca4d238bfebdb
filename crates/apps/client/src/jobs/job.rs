//! One job: its address, its state, and the wait for its result.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_proto::v1;
use highwater_types::{ErrorCode, Offset, PartitionId, TopicId};

use super::error::JobError;
use crate::admin::{DeathCause, MessageState, MessageStatus};
use crate::backoff::Backoff;
use crate::client::Client;
use crate::clock::{self, Instant, finite};
use crate::request::{RequestError, RetryPolicy, request_within};
use crate::wire::{FromWire, millis_u32};

/// The time for which the server holds back one answer while the job is not finished.
const POLL_WAIT: Duration = Duration::from_secs(10);
/// Each long poll takes a stream of the connection that all requests of a client share. Further jobs are polled with a
/// back-off, so that many unfinished jobs block neither other requests nor the results of finished ones.
pub(crate) const LONG_POLLS_MAX: usize = 64;

/// The address of a job. It is displayed as `TOPIC/GROUP/PARTITION/OFFSET`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct JobId {
    /// The topic.
    pub topic: Arc<str>,
    /// The queue group.
    pub group: Arc<str>,
    /// The partition.
    pub partition: PartitionId,
    /// The offset.
    pub offset: Offset,
    /// The id of the topic, which tells the job from one at the same offset of a later topic of the same name.
    pub topic_id: Option<TopicId>,
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}/{}", self.topic, self.group, self.partition, self.offset)
    }
}

/// The result of a job that a worker has acked.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobResult {
    /// The worker's result. It is `None` if the worker left none, or if it has expired or was evicted.
    pub value: Option<Bytes>,
}

impl JobResult {
    /// Returns the worker's result, which is empty if there is none.
    #[must_use]
    pub fn value(&self) -> &[u8] {
        self.value.as_deref().unwrap_or_default()
    }
}

/// A stored job. Created by [`Jobs::submit`](crate::Jobs::submit). Dropping it does not cancel the job.
#[derive(Clone, Debug)]
pub struct Job {
    client: Client,
    id: JobId,
}

impl Job {
    pub(super) fn new(client: Client, id: JobId) -> Self {
        Self { client, id }
    }

    /// Returns the address, with which [`Jobs::job`](crate::Jobs::job) finds the job again.
    #[must_use]
    pub fn id(&self) -> &JobId {
        &self.id
    }

    /// Ties a job from [`Jobs::job`](crate::Jobs::job) to the [`topic_id`](JobId::topic_id) that it was submitted with.
    /// Once that topic is deleted, [`result`](Self::result) then fails, even if a new topic has the same name.
    #[must_use]
    pub const fn with_topic_id(mut self, topic_id: Option<TopicId>) -> Self {
        self.id.topic_id = topic_id;
        self
    }

    /// Returns the current state and the failed attempts, without waiting for the end of the job.
    ///
    /// # Errors
    /// Fails if the job does not exist, or if the request fails.
    pub async fn status(&self) -> Result<MessageStatus, RequestError> {
        let (status, _) = self.describe(Duration::ZERO).await?;
        Ok(status)
    }

    /// Waits until a worker has acked the job, and returns its result. The wait continues through failed attempts and
    /// through the failure of a node. If a client awaits more than 64 jobs at once, the results of the further ones can
    /// arrive up to a second late.
    ///
    /// # Errors
    /// Fails if the job became a dead letter or ended without an ack, or if the timeout is over. After a timeout the job
    /// stays in its queue, and this method can be called again.
    pub async fn result(&self, timeout: Duration) -> Result<JobResult, JobError> {
        self.result_until(clock::now() + finite(timeout), timeout).await
    }

    pub(super) async fn result_until(&self, deadline: Instant, timeout: Duration) -> Result<JobResult, JobError> {
        let mut last = None;
        match tokio::time::timeout_at(deadline, self.wait_for_end(&mut last)).await {
            Ok(result) => result,
            Err(_) => Err(JobError::TimedOut { job: Some(self.id.clone()), after: timeout, last }),
        }
    }

    /// Asks until the job has ended. `last` holds the error of the latest request, to explain a timeout.
    async fn wait_for_end(&self, last: &mut Option<Box<RequestError>>) -> Result<JobResult, JobError> {
        let mut backoff = Backoff::default();
        loop {
            let permit = self.client.shared.long_polls.try_acquire();
            let wait = if permit.is_ok() { POLL_WAIT } else { Duration::ZERO };
            match self.describe(wait).await {
                Ok((status, result)) if status.state == MessageState::Done => return Ok(result),
                Ok((status, _)) => {
                    self.check_unfinished(status)?;
                    *last = None;
                    if permit.is_ok() {
                        backoff = Backoff::default();
                    }
                }
                Err(error) if is_temporary(&error) => {
                    *last = Some(Box::new(error));
                }
                Err(error) => return Err(JobError::Status { job: self.id.clone(), source: Box::new(error) }),
            }
            drop(permit);
            tokio::time::sleep(backoff.next(clock::random())).await;
        }
    }

    /// Fails if the job has ended in another way than by an ack.
    fn check_unfinished(&self, mut status: MessageStatus) -> Result<(), JobError> {
        let job = self.id.clone();
        match status.state {
            MessageState::Dead(death) => {
                let reason = match status.journal.pop() {
                    _ if death.cause == Some(DeathCause::Expired) => "its time to live expired".to_owned(),
                    Some(attempt) => attempt.reason,
                    None => "no reason was recorded".to_owned(),
                };
                Err(JobError::Dead { job, cause: death.cause, reason })
            }
            MessageState::Dropped
            | MessageState::Cancelled
            | MessageState::Expired
            | MessageState::Trimmed
            | MessageState::Skipped
            | MessageState::Forgotten => Err(JobError::Ended { job, state: status.state }),
            _ => Ok(()),
        }
    }

    async fn describe(&self, wait: Duration) -> Result<(MessageStatus, JobResult), RequestError> {
        let message = v1::DescribeMessageRequest {
            topic: self.id.topic.to_string(),
            group: self.id.group.to_string(),
            partition: self.id.partition.get(),
            offset: self.id.offset.to_wire(),
            wait_ms_max: millis_u32(wait),
            topic_id: self.id.topic_id.map(|id| id.to_string()).unwrap_or_default(),
        };
        let shared = &self.client.shared;
        let answer =
            request_within(shared, shared.request_timeout + wait, wait, RetryPolicy::Idempotent, message).await?;
        let status = answer.status.and_then(|status| MessageStatus::from_wire(status).ok());
        let status = status.ok_or(RequestError::Incomplete { request: "describe_message", missing: "a status" })?;
        Ok((status, JobResult { value: answer.result.map(|result| result.value) }))
    }
}

/// Returns whether a job whose state could not be read may still get a result.
fn is_temporary(error: &RequestError) -> bool {
    match error.code() {
        // A stored job is beyond the readable end while a transaction before it is open, or its leader is new.
        Some(ErrorCode::OffsetOutOfRange) => true,
        // The first worker creates the group in a new partition, or where the sender was not allowed to.
        Some(ErrorCode::UnknownGroup) => true,
        _ => error.is_retryable(),
    }
}
