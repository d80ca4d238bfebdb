//! Jobs: messages for one queue group, whose sender can wait for the worker's result.
//!
//! A job is a record whose header `highwater-queue` names its queue group, as in the HTTP API. A request is a job with a
//! time to live, and its reply is the job's result. The server stores a result together with the ack, so there is no
//! reply topic and no correlation id.

mod error;
mod job;

use std::sync::Arc;
use std::time::Duration;

use highwater_proto::v1;
use highwater_types::queue::headers::{QUEUE, TTL, queue_address};
use highwater_types::{ErrorCode, Offset, PartitionId};
use tokio::sync::OnceCell;

use crate::client::Client;
use crate::clock::{self, finite};
use crate::producer::Producer;
use crate::record::Record;
use crate::request::{RequestError, RetryPolicy, request, topic_name};

pub use error::JobError;
pub(crate) use job::LONG_POLLS_MAX;
pub use job::{Job, JobId, JobResult};

/// A node checks the permissions first, and then refuses this offset without asking the leader of any partition.
const NO_OFFSET: i64 = -1;

/// Submits jobs to a queue group. Created by [`Client::jobs`]; cheap to clone, and meant to be shared, because it has a
/// producer of its own.
///
/// Any worker of the group can process a job. Its handler returns the result with
/// [`MessageOutcome::reply`](crate::MessageOutcome::reply).
///
/// ```no_run
/// # async fn example(client: highwater_client::Client) -> Result<(), highwater_client::JobError> {
/// use std::time::Duration;
/// use highwater_client::Record;
///
/// let reports = client.jobs("reports", "pdf");
/// let job = reports.submit(Record::new("March")).await?;
/// let report = job.result(Duration::from_secs(60)).await?;
/// println!("{} bytes", report.value().len());
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Jobs {
    client: Client,
    producer: Producer,
    topic: Arc<str>,
    group: Arc<str>,
    /// Holds whether the user was allowed to create the group.
    group_created: Arc<OnceCell<bool>>,
    results_readable: Arc<OnceCell<()>>,
}

impl Jobs {
    pub(crate) fn new(client: Client, topic: String, group: String) -> Self {
        let producer = client.producer().build();
        Self {
            client,
            producer,
            topic: topic.into(),
            group: group.into(),
            group_created: Arc::default(),
            results_readable: Arc::default(),
        }
    }

    /// Stores a job, and returns when it is on disk. The other queue groups of the topic skip it.
    ///
    /// The first call creates the queue group if it is missing, so a job can be submitted before any worker runs.
    ///
    /// # Errors
    /// Fails if the topic does not exist, or if the record is not acknowledged.
    pub async fn submit(&self, record: Record) -> Result<Job, JobError> {
        self.group_created.get_or_try_init(|| self.create_group()).await.map_err(JobError::Queue)?;
        let record = record.set_header(QUEUE, queue_address(&self.topic, &self.group));
        let stored = self.producer.send_and_wait(&self.topic, record).await.map_err(JobError::Submit)?;
        let offset = stored.offset.ok_or(JobError::OffsetUnknown)?;
        Ok(self.job(stored.partition.get(), offset.get()).with_topic_id(stored.topic_id))
    }

    /// Submits a job and returns its result, both within the timeout.
    ///
    /// The timeout is also the record's [time to live](Record::ttl), unless it has one, so that no worker begins a request
    /// whose sender has given up. A handler that has begun is not cancelled.
    ///
    /// # Errors
    /// The same as for [`submit`](Self::submit) and [`Job::result`]. If the user may not read the group's results, the
    /// job is not submitted.
    pub async fn request(&self, mut record: Record, timeout: Duration) -> Result<JobResult, JobError> {
        let timeout = finite(timeout);
        let deadline = clock::now() + timeout;
        let has_own_ttl = record.headers.iter().any(|(name, _)| name == TTL);
        if !has_own_ttl {
            record = record.ttl(timeout);
        }
        let submitting = async {
            self.results_readable.get_or_try_init(|| self.check_readable()).await.map_err(JobError::Queue)?;
            self.submit(record).await
        };
        let Ok(submitted) = tokio::time::timeout_at(deadline, Box::pin(submitting)).await else {
            return Err(JobError::TimedOut { job: None, after: timeout, last: None });
        };
        let job = submitted?;
        match job.result_until(deadline, timeout).await {
            // The server's clock may reach the end of the timeout first.
            Err(error) if error.is_expiry() && !has_own_ttl => {
                Err(JobError::TimedOut { job: Some(job.id().clone()), after: timeout, last: None })
            }
            result => result,
        }
    }

    /// Returns a job that was submitted earlier, possibly by another process. It sends no request. Add
    /// [`Job::with_topic_id`] if the topic may have been deleted and created again since.
    #[must_use]
    pub fn job(&self, partition: u32, offset: u64) -> Job {
        let id = JobId {
            topic: Arc::clone(&self.topic),
            group: Arc::clone(&self.group),
            partition: PartitionId::new(partition),
            offset: Offset::ZERO.saturating_add(offset),
            topic_id: None,
        };
        Job::new(self.client.clone(), id)
    }

    /// Fails unless the user may read the group's results.
    async fn check_readable(&self) -> Result<(), RequestError> {
        let may_create = *self.group_created.get_or_try_init(|| self.create_group()).await?;
        if may_create {
            return Ok(());
        }
        let message = v1::DescribeMessageRequest {
            topic: self.topic.to_string(),
            group: self.group.to_string(),
            offset: NO_OFFSET,
            ..v1::DescribeMessageRequest::default()
        };
        match request(&self.client.shared, RetryPolicy::Idempotent, message).await {
            Err(error) if error.is_retryable() || error.code() == Some(ErrorCode::PermissionDenied) => Err(error),
            _ => Ok(()),
        }
    }

    /// Creates the group if it is missing, and returns whether the user is allowed to.
    async fn create_group(&self) -> Result<bool, RequestError> {
        let message = v1::SetQueueRequest {
            topic: topic_name(&self.topic)?.to_string(),
            group: self.group.to_string(),
            if_missing: true,
            ..v1::SetQueueRequest::default()
        };
        match request(&self.client.shared, RetryPolicy::Idempotent, message).await {
            // A user who may only write to the topic can still submit jobs, and leaves the creation to a worker.
            Err(error) if error.code() == Some(ErrorCode::PermissionDenied) => Ok(false),
            answer => answer.map(|_| true),
        }
    }
}
