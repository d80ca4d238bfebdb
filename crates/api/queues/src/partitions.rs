//! Lets the leaders of a topic's partitions answer a request about its queue groups, and joins their answers.

use futures_util::stream::{self, FuturesOrdered, StreamExt};
use highwater_api_core::error::{ApiError, Result};
use highwater_api_core::forward::{Effect, done_in_part};
use highwater_broker::partition::PartitionHandle;
use highwater_groups::queue::GroupId;
use highwater_proto::{Method, v1};
use highwater_types::{ErrorCode, Offset, OffsetRange, PartitionId, TopicName};
use prost::Message;

use crate::QueueService;

/// The maximum number of partitions that are called concurrently.
pub const CALLS_MAX: usize = 16;

/// A partition that this node leads.
pub(crate) struct LedPartition {
    pub(crate) number: PartitionId,
    pub(crate) handle: PartitionHandle,
}

impl LedPartition {
    /// Returns the first `max` offsets of a range that may have a record. `skip` returns the first one from an offset on that
    /// is wanted. A gap can have trillions of offsets.
    pub(crate) fn offsets_in(&self, range: OffsetRange, max: usize, skip: impl Fn(Offset) -> Offset) -> Vec<Offset> {
        let holes = self.handle.holes();
        let mut gaps = holes.empty_ranges().peekable();
        let mut offsets = Vec::new();
        let mut next = range.start;
        while offsets.len() < max {
            let at = skip(next);
            while gaps.next_if(|gap| gap.end <= at).is_some() {}
            next = match gaps.peek() {
                _ if at >= range.end => break,
                Some(gap) if gap.contains(at) => gap.end,
                _ => {
                    offsets.push(at);
                    at.saturating_add(1)
                }
            };
        }
        offsets
    }

    /// Replaces the name of a queue's host by that of the client to which it has passed a message on.
    pub(crate) fn name_holder(&self, group: &GroupId, offset: Offset, status: &mut v1::MessageStatus) {
        if status.state() == v1::MessageState::Leased
            && let Some(client) = self.handle.queues().activity().borrower_of(group, offset)
        {
            status.worker = client;
        }
    }
}

/// A request about the queue groups of a topic that each partition answers for itself.
pub(crate) trait PartitionRequest: Message + Clone + 'static {
    fn topic(&self) -> &str;

    /// The partition that the request is about; `None` means all.
    fn partition(&self) -> Option<u32>;

    /// Restricts the request to one partition.
    fn set_partition(&mut self, partition: u32);
}

/// Implements [`PartitionRequest`] for requests with the fields `topic` and `partition`.
macro_rules! partition_requests {
    ($($Request:ident)+) => {
        $(impl PartitionRequest for v1::$Request {
            fn topic(&self) -> &str {
                &self.topic
            }

            fn partition(&self) -> Option<u32> {
                self.partition.into()
            }

            fn set_partition(&mut self, partition: u32) {
                self.partition = partition.into();
            }
        })+
    };
}

partition_requests! {
    CancelRequest DeleteQueueRequest DescribeQueueRequest ListQueueConditionsRequest ListQueuesRequest LocateRequest PauseQueueRequest
    PeekQueueRequest PurgeQueueRequest RescheduleRequest ResumeQueueRequest SetQueueRequest SetTenantLimitsRequest
}

impl QueueService {
    /// Lets every partition that a request concerns answer it, and joins their answers, which are in order, with
    /// `merge`.
    pub(crate) async fn at_partitions<Q: PartitionRequest, A, F>(
        &self,
        method: Method<Q, A>,
        request: &Q,
        answer: impl Fn(LedPartition) -> F,
        merge: impl FnOnce(Vec<A>) -> A,
    ) -> Result<A>
    where
        A: Message + Default + 'static,
        F: Future<Output = Result<A>>,
    {
        let topic = self.router.topic(&TopicName::new(request.topic())?)?;
        if let Some(partition) = request.partition() {
            return self.at_partition(request.topic(), partition, method, request, answer).await;
        }
        let answer = &answer;
        let call = |partition: u32| {
            let mut part = request.clone();
            part.set_partition(partition);
            async move { self.at_partition(request.topic(), partition, method, &part, answer).await }
        };
        let count = topic.partition_count();
        Ok(merge(match Effect::of(method.path()) {
            Effect::None => ask_all(count, call).await?,
            Effect::Change => change_all(count, call).await?,
        }))
    }

    /// Lets one partition answer a request: with `answer` if this node leads it, else on the node that does.
    pub(crate) async fn at_partition<Q, A, F>(
        &self,
        topic: &str,
        partition: u32,
        method: Method<Q, A>,
        request: &Q,
        answer: impl Fn(LedPartition) -> F,
    ) -> Result<A>
    where
        Q: Message + Clone + 'static,
        A: Message + Default + 'static,
        F: Future<Output = Result<A>>,
    {
        let answer = &answer;
        let local = || async move {
            let handle = self.led_partition(topic, partition)?;
            answer(LedPartition { number: PartitionId::new(partition), handle }).await
        };
        let id = self.partition_id(topic, partition)?;
        self.at_leader(id, self.may_ask_others(), method, request, local).await
    }
}

/// Returns the answers of the partitions that have the queue group. The first one decides whether it exists.
async fn ask_all<A, F: Future<Output = Result<A>>>(count: u32, ask: impl Fn(u32) -> F) -> Result<Vec<A>> {
    let mut results = stream::iter(0..count).map(ask).buffered(CALLS_MAX);
    let mut answers = Vec::new();
    while let Some(result) = results.next().await {
        match result {
            Err(error) if error.code == ErrorCode::UnknownGroup && !answers.is_empty() => {}
            result => answers.push(result?),
        }
    }
    Ok(answers)
}

/// Makes a change in every partition, and begins no further one after a failure. Those in flight are awaited, because the
/// result is a refusal only if none of them did anything.
pub(crate) async fn change_all<A, F: Future<Output = Result<A>>>(
    count: u32,
    change: impl Fn(u32) -> F,
) -> Result<Vec<A>> {
    let mut partitions = 0..count;
    let mut running = FuturesOrdered::new();
    let mut answers = Vec::new();
    let mut missing = None;
    let mut errors = Vec::<ApiError>::new();
    loop {
        while errors.is_empty()
            && running.len() < CALLS_MAX
            && let Some(partition) = partitions.next()
        {
            running.push_back(change(partition));
        }
        match running.next().await {
            Some(Ok(answer)) => answers.push(answer),
            // A partition lacks the group if it was added later, or an earlier attempt has deleted the group there.
            Some(Err(error)) if error.code == ErrorCode::UnknownGroup => missing = Some(error),
            Some(Err(error)) => errors.push(error),
            None => break,
        }
    }
    match errors.into_iter().min_by_key(|error| error.code != ErrorCode::OutcomeUnknown) {
        Some(error) if answers.is_empty() => Err(error),
        // A repetition would fail in the same way.
        Some(error) if error.code == ErrorCode::GroupLimit => {
            Err(ApiError::new(error.code, format!("only some of the {count} partitions have the group: {error}")))
        }
        Some(error) => Err(done_in_part(&format!("{} of {count} partitions are changed", answers.len()), &error)),
        None => missing.filter(|_| answers.is_empty()).map_or(Ok(answers), Err),
    }
}

/// Reads an offset of a request.
pub(crate) fn offset_of(offset: i64) -> Result<Offset> {
    Offset::from_wire(offset).ok_or_else(|| ApiError::invalid(format!("offset {offset} is negative")))
}

#[cfg(test)]
mod tests {
    use ErrorCode::{LeaderUnavailable, OutcomeUnknown, UnknownGroup};

    use super::*;

    async fn outcome(failures: &[Option<ErrorCode>]) -> Option<ErrorCode> {
        let change = async |index: u32| failures[index as usize].map_or(Ok(()), |code| Err(ApiError::new(code, "")));
        change_all(failures.len().try_into().unwrap(), change).await.err().map(|error| error.code)
    }

    #[tokio::test]
    async fn a_change_is_refused_only_if_no_partition_has_made_it() {
        assert_eq!(outcome(&[None, None]).await, None);
        assert_eq!(outcome(&[Some(LeaderUnavailable); 2]).await, Some(LeaderUnavailable));
        assert_eq!(outcome(&[None, Some(LeaderUnavailable)]).await, Some(OutcomeUnknown));
        assert_eq!(outcome(&[Some(LeaderUnavailable), None]).await, Some(OutcomeUnknown));
        assert_eq!(outcome(&[Some(LeaderUnavailable), Some(OutcomeUnknown)]).await, Some(OutcomeUnknown));
        assert_eq!(outcome(&[Some(UnknownGroup), None]).await, None);
        assert_eq!(outcome(&[Some(UnknownGroup); 2]).await, Some(UnknownGroup));
    }
}
