//! The operations on the messages of a queue. A single message is a batch of one; results are in the order of the entries.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_metadata::{Access, SQS_GROUP, SqsQueue};
use highwater_runtime::admission::BytePermit;
use highwater_types::queue::settings::LEASE_MS_MAX;
use highwater_types::{ErrorCode, Operation, QuotaKind};

use super::calls::{Call, Counts, Verdict};
use super::checks::{BATCH_MAX, check_batch_size, check_message, seconds};
use super::receipt::{self, token_of};
use super::{ErrorKind, NewMessage, Receive, ReceivedMessage, Result, Sent, Sqs, SqsError, record};
use crate::traces::Delivered;
use crate::{ApiError, Service};

const VISIBILITY_S_MAX: u64 = LEASE_MS_MAX / 1_000;

impl Sqs {
    /// Stores messages, and returns when a majority has synced them. The caller holds the permit for their bytes.
    pub fn send<'a>(&'a self, queue: &'a str, messages: Vec<NewMessage>) -> BoxFuture<'a, Result<Vec<Result<Sent>>>> {
        Box::pin(async move {
            let queue = self.permitted_queue("send_message", Operation::Write, queue)?;
            if messages.len() > 1 {
                check_batch_size(messages.iter().map(|new| new.message.size()).sum())?;
            }
            let (valid, checks) = split(messages.into_iter().map(|new| check_message(&queue, &new).map(|()| new)));
            Ok(joined(checks, self.service.sqs_store(&queue, valid).await?).collect())
        })
    }

    /// Returns the messages that are visible now, or the first ones that become so. The permit covers their memory, and
    /// has to be held until the answer is sent.
    pub fn receive<'a>(
        &'a self,
        queue: &'a str,
        request: Receive,
    ) -> BoxFuture<'a, Result<(Vec<ReceivedMessage>, BytePermit)>> {
        Box::pin(async move {
            let (service, queue) = (&self.service, self.permitted_queue("receive_message", Operation::Read, queue)?);
            let (take, wait) = take_of(&queue, request)?;
            service.check_consumer_quota()?;
            // Nothing more is leased while the answers to slow clients fill the memory.
            drop(service.reader_memory().acquire(1).await.map_err(ApiError::from)?);
            let reply = service.while_allowed(Box::pin(service.sqs_poll(&queue, take, wait))).await?;
            if reply.is_over_limit && wait.is_zero() && !queue.is_fifo {
                return Err(SqsError::new(
                    ErrorKind::OverLimit,
                    "The queue has reached its limit of messages in flight. Delete the messages that you have processed.",
                ));
            }
            let mut messages = Vec::with_capacity(reply.deliveries.len());
            for delivery in reply.deliveries {
                service.tracer().deliver(
                    (queue.name.as_str(), 0),
                    Some(SQS_GROUP),
                    Delivered::Record(Some(&delivery.record.0)),
                );
                messages.push(record::to_message(&queue, delivery));
            }
            let bytes = messages.iter().map(|received| received.message.size()).sum();
            let permit = service.reader_memory().acquire(bytes).await.map_err(ApiError::from)?;
            service.pay(QuotaKind::ConsumerByteRate, || bytes).await;
            Ok((messages, permit))
        })
    }

    /// Deletes messages by their receipt handles, and returns when a majority has synced that.
    pub fn delete<'a>(&'a self, queue: &'a str, receipts: &'a [&str]) -> BoxFuture<'a, Result<Vec<Result<()>>>> {
        Box::pin(async move {
            let queue = self.permitted_queue("delete_message", Operation::Read, queue)?;
            let (tokens, checks) = split(receipts.iter().map(|receipt| token_of(queue.topic, receipt)));
            let verdicts = self.service.sqs_call(&queue, Call::Delete { tokens }).await?.verdicts;
            Ok(joined(checks, verdicts)
                .zip(receipts)
                .map(|(verdict, receipt)| result_of(verdict?, receipt, 0))
                .collect())
        })
    }

    /// Sets the number of seconds for which each of these messages stays invisible from now on.
    pub fn change_visibility<'a>(
        &'a self,
        queue: &'a str,
        changes: &'a [(&str, i64)],
    ) -> BoxFuture<'a, Result<Vec<Result<()>>>> {
        Box::pin(async move {
            let queue = self.permitted_queue("change_message_visibility", Operation::Read, queue)?;
            let (timeouts, checks) = split(
                changes
                    .iter()
                    .map(|(receipt, timeout_s)| Ok((token_of(queue.topic, receipt)?, visibility_ms(*timeout_s)?))),
            );
            let verdicts = self.service.sqs_call(&queue, Call::Hide { timeouts }).await?.verdicts;
            Ok(joined(checks, verdicts)
                .zip(changes)
                .map(|(verdict, (receipt, timeout_s))| result_of(verdict?, receipt, *timeout_s))
                .collect())
        })
    }

    /// Deletes all messages, including those in flight.
    pub fn purge<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let service = &self.service;
            let grant = service.authorize("purge_queue", &[Access::topic(Operation::Delete, queue)], &String::new)?;
            let purge = async {
                let queue =
                    service.sqs_queue(queue).map_err(|error| ApiError::new(ErrorCode::UnknownTopic, error.text))?;
                service.sqs_call(&queue, Call::Purge).await.map(drop)
            };
            Ok(grant.end(service.unless_isolated("purge_queue", pin!(purge)).await)?)
        })
    }
}

impl Service {
    /// Returns the numbers of messages. Like every call to the leader, this first brings the queue group up to date.
    pub(super) async fn sqs_counts(&self, queue: &SqsQueue) -> crate::Result<Counts> {
        Ok(self.sqs_call(queue, Call::Count).await?.counts.unwrap_or_default())
    }
}

fn take_of(queue: &SqsQueue, request: Receive) -> Result<(Call, Duration)> {
    let asked = request.max.unwrap_or(1);
    let invalid = || SqsError::invalid_value("MaxNumberOfMessages", asked, "Must be between 1 and 10, if provided");
    let max = usize::try_from(asked).ok().filter(|max| (1..=BATCH_MAX).contains(max)).ok_or_else(invalid)?;
    let visibility_ms = visibility_ms(request.visibility_s.unwrap_or(queue.visibility_s.into()))?;
    let wait_s = seconds("WaitTimeSeconds", request.wait_s.unwrap_or(queue.wait_s.into()), 20)?;
    Ok((Call::Take { max, visibility_ms }, Duration::from_secs(wait_s)))
}

fn visibility_ms(timeout_s: i64) -> Result<u64> {
    Ok(seconds("VisibilityTimeout", timeout_s, VISIBILITY_S_MAX)? * 1_000)
}

/// Returns the valid entries, and for each entry whether it is one.
fn split<T>(entries: impl Iterator<Item = Result<T>>) -> (Vec<T>, Vec<Result<()>>) {
    let mut valid = Vec::new();
    let checks = entries.map(|entry| entry.map(|entry| valid.push(entry))).collect();
    (valid, checks)
}

/// Puts the results of the valid entries between the errors of the others.
fn joined<T>(checks: Vec<Result<()>>, results: Vec<T>) -> impl Iterator<Item = Result<T>> {
    let mut results = results.into_iter();
    checks.into_iter().filter_map(move |check| check.map(|()| results.next()).transpose())
}

fn result_of(verdict: Verdict, handle: &str, timeout_s: i64) -> Result<()> {
    let of_handle = |reason| SqsError::invalid_value("ReceiptHandle", handle, reason);
    Err(match verdict {
        Verdict::Done => return Ok(()),
        Verdict::NotInFlight => SqsError::new(ErrorKind::MessageNotInflight, "The specified message isn't in flight."),
        Verdict::Superseded => of_handle("The receipt handle has expired"),
        Verdict::Gone => of_handle("Message does not exist or is not available for visibility timeout change"),
        Verdict::Unknown => receipt::invalid(handle),
        Verdict::TooLong => SqsError::invalid_value(
            "VisibilityTimeout",
            timeout_s,
            &format!("Total VisibilityTimeout for the message is beyond the limit [{VISIBILITY_S_MAX} seconds]"),
        ),
    })
}
