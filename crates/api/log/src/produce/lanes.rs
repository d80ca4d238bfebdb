//! The unanswered requests of a produce stream, in one lane per partition.
//!
//! Owns: the order of answers. The answers of one lane keep the order of its requests; different lanes are independent,
//! so a slow partition delays only its own answers.
//!
//! Never: spawns a task. Only the first request of each lane is polled, because the requests behind it cannot be
//! answered yet.

use std::collections::{HashMap, VecDeque};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use highwater_api_core::error::{ApiError, Result};
use highwater_types::{PartitionId, TopicId};

/// Identifies a lane: the topic as the client named it, and the partition.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Lane {
    pub(super) topic: String,
    pub(super) partition: PartitionId,
}

/// An accepted request: its ticket resolves to the outcome, unless it failed already.
#[derive(Debug)]
pub(super) struct Accepted<T> {
    /// The client's number for the request.
    pub(super) correlation: u64,
    /// The topic that had the lane's name; `None` if the request failed its checks.
    pub(super) topic_id: Option<TopicId>,
    /// The ticket, or the error.
    pub(super) ticket: Result<T>,
}

/// A request with its outcome.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Answered<A> {
    pub(super) lane: Lane,
    pub(super) correlation: u64,
    pub(super) topic_id: Option<TopicId>,
    pub(super) outcome: Result<A>,
}

/// The unanswered requests of one stream.
#[derive(Debug)]
pub(super) struct Lanes<T> {
    /// The oldest request of each lane.
    oldest: FuturesUnordered<Oldest<T>>,
    /// The requests behind the oldest. Each lane in this map, even an empty one, has a request in `oldest`.
    behind: HashMap<Lane, VecDeque<Accepted<T>>>,
    len: usize,
}

impl<T, A, E> Lanes<T>
where
    T: Future<Output = Result<A, E>> + Unpin,
    ApiError: From<E>,
{
    pub(super) fn new() -> Self {
        Self { oldest: FuturesUnordered::new(), behind: HashMap::new(), len: 0 }
    }

    /// Returns the number of unanswered requests.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Adds a request at the end of its lane.
    pub(super) fn push(&mut self, lane: Lane, accepted: Accepted<T>) {
        self.len += 1;
        if let Some(waiting) = self.behind.get_mut(&lane) {
            waiting.push_back(accepted);
            return;
        }
        self.behind.insert(lane.clone(), VecDeque::new());
        self.oldest.push(Oldest { lane: Some(lane), accepted: Some(accepted) });
    }

    /// Returns the next answer; `None` when no request is unanswered. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<Answered<A>> {
        let answered = self.oldest.next().await?;
        self.len -= 1;
        match self.behind.get_mut(&answered.lane).and_then(VecDeque::pop_front) {
            Some(accepted) => self.oldest.push(Oldest { lane: Some(answered.lane.clone()), accepted: Some(accepted) }),
            None => drop(self.behind.remove(&answered.lane)),
        }
        Some(answered)
    }
}

/// The oldest request of a lane, as a future that resolves to its answer.
#[derive(Debug)]
struct Oldest<T> {
    // Both are set until the answer is returned.
    lane: Option<Lane>,
    accepted: Option<Accepted<T>>,
}

impl<T, A, E> Future for Oldest<T>
where
    T: Future<Output = Result<A, E>> + Unpin,
    ApiError: From<E>,
{
    type Output = Answered<A>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Answered<A>> {
        let outcome = match self.accepted.as_mut().map(|accepted| &mut accepted.ticket) {
            Some(Ok(ticket)) => ready!(Pin::new(ticket).poll(context)).map_err(ApiError::from),
            Some(Err(error)) => Err(error.clone()),
            None => return Poll::Pending,
        };
        match (self.lane.take(), self.accepted.take()) {
            (Some(lane), Some(Accepted { correlation, topic_id, .. })) => {
                Poll::Ready(Answered { lane, correlation, topic_id, outcome })
            }
            _ => Poll::Pending,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use highwater_types::ErrorCode;
    use tokio::sync::oneshot;

    use super::*;

    /// A ticket that a test resolves itself.
    struct Ticket(oneshot::Receiver<u64>);

    impl Future for Ticket {
        type Output = Result<u64>;

        fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
            self.0.poll_unpin(context).map_err(|_| ApiError::shutting_down())
        }
    }

    fn lane(partition: u32) -> Lane {
        Lane { topic: "orders".to_owned(), partition: PartitionId::new(partition) }
    }

    struct Bench {
        lanes: Lanes<Ticket>,
        correlation: u64,
    }

    impl Bench {
        fn new() -> Self {
            Self { lanes: Lanes::new(), correlation: 0 }
        }

        fn push(&mut self, partition: u32, ticket: Result<Ticket>) {
            self.correlation += 1;
            self.lanes.push(lane(partition), Accepted { correlation: self.correlation, topic_id: None, ticket });
        }

        fn send(&mut self, partition: u32) -> oneshot::Sender<u64> {
            let (resolve, ticket) = oneshot::channel();
            self.push(partition, Ok(Ticket(ticket)));
            resolve
        }

        fn ready(&mut self) -> Vec<u64> {
            let mut ready = Vec::new();
            while let Some(Some(answer)) = self.lanes.next().now_or_never() {
                ready.push(answer.correlation);
            }
            ready
        }
    }

    #[tokio::test]
    async fn a_lane_answers_in_order_even_what_was_refused_at_once() {
        let mut bench = Bench::new();
        let first = bench.send(0);
        bench.push(0, Err(ApiError::new(ErrorCode::CorruptBatch, "damaged")));
        let third = bench.send(0);
        third.send(3).unwrap();
        assert_eq!(bench.ready(), [0; 0], "nothing overtakes the first");
        first.send(1).unwrap();
        assert_eq!(bench.ready(), [1, 2, 3]);
        assert_eq!(bench.lanes.len(), 0);
        assert!(bench.lanes.behind.is_empty(), "lanes that are done are forgotten");
    }

    #[tokio::test]
    async fn a_slow_partition_holds_up_itself_only() {
        let mut bench = Bench::new();
        let slow = bench.send(0);
        let others: Vec<_> = (1..=3).map(|partition| bench.send(partition)).collect();
        for resolve in others {
            resolve.send(0).unwrap();
        }
        assert_eq!(bench.ready(), [2, 3, 4]);
        assert_eq!(bench.lanes.len(), 1);
        drop(slow);
        let answer = bench.lanes.next().await.unwrap();
        assert_eq!((answer.correlation, answer.outcome.unwrap_err().code), (1, ErrorCode::ShuttingDown));
        assert!(bench.lanes.next().await.is_none());
    }
}
