//! The operations on the messages of a queue. A single message is a batch of one; results are in the order of the entries.

use std::time::Duration;

use highwater_runtime::admission::BytePermit;
use highwater_service::queues::{Batching, Terms, Verdict};
use highwater_service::sqs::SqsQueue;
use highwater_types::Operation;
use highwater_types::queue::settings::LEASE_MS_MAX;

use super::checks::{BATCH_MAX, check_batch_size, check_fifo_ids, check_id, check_message, seconds};
use super::receipt::{self, token_of};
use super::{ErrorKind, NewMessage, Receive, ReceivedMessage, Result, Sent, Sqs, SqsError, record};

const VISIBILITY_S_MAX: u64 = LEASE_MS_MAX / 1_000;

impl Sqs {
    /// Stores a message, and returns when a majority has synced it. The caller holds the permit for its bytes.
    pub(crate) async fn send(&self, queue: &str, message: NewMessage) -> Result<Sent> {
        let queue = self.service.queue("send_message", Operation::Write, queue)?;
        let checked = check_message(&queue, &message, false).and_then(|()| check_fifo_ids(&queue, &message.message));
        let stored = self.store(&queue, std::iter::once(checked.map(|()| message))).await?.pop();
        stored.ok_or_else(|| SqsError::new(ErrorKind::InternalError, "The queue has not answered for the message."))?
    }

    /// Does the same for the valid messages of a batch. Amazon refuses the whole batch if a FIFO queue lacks an id for one.
    pub(crate) async fn send_batch(&self, queue: &str, messages: Vec<NewMessage>) -> Result<Vec<Result<Sent>>> {
        let queue = self.service.queue("send_message", Operation::Write, queue)?;
        check_batch_size(messages.iter().map(|new| new.message.size()).sum())?;
        messages
            .iter()
            .try_for_each(|new| check_fifo_ids(&queue, &new.message))
            .map_err(|error| SqsError::invalid(error.text))?;
        self.store(&queue, messages.into_iter().map(|new| check_message(&queue, &new, true).map(|()| new))).await
    }

    async fn store(
        &self,
        queue: &SqsQueue,
        messages: impl Iterator<Item = Result<NewMessage>>,
    ) -> Result<Vec<Result<Sent>>> {
        let (valid, checks) = split(messages);
        let records = valid.into_iter().map(|new| record::to_new(queue, new, None)).collect();
        let positions = self.service.send(queue.name.as_str(), records).await?;
        Ok(joined(checks, positions).map(|position| Ok(receipt::sent(queue, position?))).collect())
    }

    /// Returns the messages that are visible now, or the first ones that become so. The permit covers their memory, and
    /// has to be held until the answer is sent.
    pub(crate) async fn receive(
        &self,
        queue: &str,
        request: Receive<'_>,
    ) -> Result<(Vec<ReceivedMessage>, Option<BytePermit>)> {
        let (queue, mut worker) = self.service.worker("receive_message", queue)?;
        let (max, lease_ms, wait) = take_of(&queue, request)?;
        worker.terms = Terms {
            lease_ms: Some(lease_ms),
            batching: Batching::WithFollowers,
            tells_first_attempt: true,
            ..Terms::default()
        };
        // Some clients send it to standard queues too, where it means nothing.
        let attempt_id = request.attempt_id.filter(|id| queue.is_fifo && !id.is_empty());
        check_id("ReceiveRequestAttemptId", attempt_id)?;
        worker.repeat_id = attempt_id.filter(|_| lease_ms > 0).map(str::to_owned);
        let reply = worker.receive(max, wait).await?;
        if reply.is_next_unreadable {
            return Err(SqsError::new(
                ErrorKind::ServiceUnavailable,
                "The next message has not arrived from the bucket, or is damaged. Try again, and see 'highwater cluster \
                 health' if that lasts.",
            ));
        }
        if reply.is_over_limit && wait.is_zero() && !queue.is_fifo {
            return Err(SqsError::new(
                ErrorKind::OverLimit,
                "The queue has reached its limit of messages in flight. Delete the messages that you have processed.",
            ));
        }
        Ok((reply.messages.into_iter().map(|delivery| record::to_message(&queue, delivery)).collect(), reply.permit))
    }

    /// Deletes messages by their receipt handles, and returns when a majority has synced that.
    pub(crate) async fn delete(&self, queue: &str, receipts: &[&str]) -> Result<Vec<Result<()>>> {
        let (queue, worker) = self.service.worker("delete_message", queue)?;
        let (tokens, checks) = split(receipts.iter().map(|receipt| token_of(&queue, receipt)));
        let verdicts = worker.remove(tokens).await?;
        Ok(joined(checks, verdicts).zip(receipts).map(|(verdict, receipt)| result_of(verdict?, receipt, 0)).collect())
    }

    /// Sets the number of seconds for which each of these messages stays invisible from now on.
    pub(crate) async fn change_visibility(&self, queue: &str, changes: &[(&str, i64)]) -> Result<Vec<Result<()>>> {
        let (queue, worker) = self.service.worker("change_message_visibility", queue)?;
        let (timeouts, checks) = split(changes.iter().map(|(receipt, timeout_s)| {
            let (partition, token) = token_of(&queue, receipt)?;
            Ok((partition, (token, visibility_ms(*timeout_s)?)))
        }));
        let verdicts = worker.set_leases(timeouts).await?;
        Ok(joined(checks, verdicts)
            .zip(changes)
            .map(|(verdict, (receipt, timeout_s))| result_of(verdict?, receipt, *timeout_s))
            .collect())
    }

    /// Deletes all messages, including those in flight.
    pub(crate) async fn purge(&self, queue: &str) -> Result<()> {
        Ok(self.service.purge(queue).await?)
    }
}

fn take_of(queue: &SqsQueue, request: Receive<'_>) -> Result<(usize, u64, Duration)> {
    let asked = request.max.unwrap_or(1);
    let invalid = || SqsError::invalid_value("MaxNumberOfMessages", asked, "Must be between 1 and 10, if provided");
    let max = usize::try_from(asked).ok().filter(|max| (1..=BATCH_MAX).contains(max)).ok_or_else(invalid)?;
    let visibility_ms = visibility_ms(request.visibility_s.unwrap_or(queue.visibility_s.into()))?;
    let wait_s = seconds("WaitTimeSeconds", request.wait_s.unwrap_or(queue.wait_s.into()), 20)?;
    Ok((max, visibility_ms, Duration::from_secs(wait_s)))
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
