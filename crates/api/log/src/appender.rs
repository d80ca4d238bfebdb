//! Joins single messages into batches, for every protocol whose clients send none. Most of the cost of a small batch does not
//! depend on its records.
//!
//! Owns: the open batch and the rule that closes it, the batches in flight, and the [`Tasks`] of writers that serve many
//! connections. A writer decides what a record holds, and where its batch goes.
//!
//! Invariants:
//! - Outcomes come in the order of the batches.
//! - A message that the topic is likely to refuse shares its batch with no other.

mod tasks;

use std::collections::VecDeque;
use std::task::{Context, Poll, ready};

use futures_util::stream::{FuturesOrdered, StreamExt};
use highwater_api_core::{ApiError, Result};
use highwater_metadata::Topic;
use highwater_types::batch::{BatchBuilder, Compression, ValidBatch};
use highwater_types::{Timestamp, limits};

pub use self::tasks::{Task, Tasks, Writer};
use crate::append::AppendAck;

/// What decides whether a message can join a batch.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    pub bytes: usize,
    /// True if it needs a batch of its own.
    pub is_alone: bool,
}

impl Shape {
    pub fn in_topic(topic: &Topic, bytes: usize, has_key: bool) -> Self {
        Self { bytes, is_alone: !has_key && topic.settings.is_compacted() }
    }
}

/// How full a batch is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fill {
    pub count: usize,
    pub bytes: usize,
    takes_no_more: bool,
}

impl Fill {
    /// Returns the first batch of these messages, for a writer that reserves its memory before it encodes them.
    pub fn of_first(shapes: impl Iterator<Item = Shape>, bytes_max: usize) -> Self {
        let mut fill = Self::default();
        for shape in shapes {
            if !fill.has_room(shape, bytes_max) {
                break;
            }
            fill.add(shape);
        }
        fill
    }

    /// An empty batch takes any message, so that the topic can refuse one that is too large.
    fn has_room(self, shape: Shape, bytes_max: usize) -> bool {
        if self.count == 0 {
            return true;
        }
        let is_shared = !self.takes_no_more && !shape.is_alone;
        is_shared && self.count < limits::BATCH_RECORDS_MAX && self.bytes + shape.bytes <= bytes_max
    }

    fn add(&mut self, shape: Shape) {
        self.count += 1;
        self.bytes += shape.bytes;
        self.takes_no_more |= shape.is_alone;
    }
}

/// A message as it is stored.
#[derive(Debug)]
pub struct Record<'a, Name, Value> {
    pub timestamp: Timestamp,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: &'a [(Name, Option<Value>)],
}

/// The batches of one writer for one partition. `S` is what the writer keeps about a batch until its outcome, and `P` the
/// future of that outcome.
pub struct Appender<S, P: Future> {
    builder: BatchBuilder,
    fill: Fill,
    open: S,
    /// Each with the error for which it was never sent, if there is one. The others have a future in `outcomes`.
    in_flight: VecDeque<(S, Option<ApiError>)>,
    outcomes: FuturesOrdered<P>,
}

impl<S: Default, P: Future> Default for Appender<S, P> {
    fn default() -> Self {
        Self {
            builder: BatchBuilder::new(Compression::None),
            fill: Fill::default(),
            open: S::default(),
            in_flight: VecDeque::new(),
            outcomes: FuturesOrdered::new(),
        }
    }
}

impl<S: Default, P: Future<Output = Result<AppendAck>>> Appender<S, P> {
    /// Returns the number of messages in the open batch.
    pub(crate) const fn open_count(&self) -> usize {
        self.fill.count
    }

    pub fn has_in_flight(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Returns whether the open batch can take a message. If not, the writer has to close it first.
    pub fn has_room(&self, shape: Shape, bytes_max: usize) -> bool {
        self.fill.has_room(shape, bytes_max)
    }

    /// Allocates the next batch at once, so that it is not copied while it grows.
    pub fn reserve(&mut self, bytes: usize) {
        assert_eq!(self.fill.count, 0, "a batch is open");
        self.builder = BatchBuilder::with_capacity(Compression::None, bytes);
    }

    /// Adds a message to the open batch, and returns its index there with the state of that batch. After an error the batch is
    /// unchanged.
    pub fn add(
        &mut self,
        shape: Shape,
        record: &Record<'_, impl AsRef<str>, impl AsRef<[u8]>>,
    ) -> Result<(u32, &mut S)> {
        let index = self.builder.append(record.timestamp, record.key, record.value, record.headers)?;
        self.fill.add(shape);
        // The size of a shape is only an estimate.
        self.fill.bytes = self.builder.encoded_bytes();
        Ok((index, &mut self.open))
    }

    /// Returns the state of the last batch that has no outcome yet.
    pub fn newest(&mut self) -> Option<&mut S> {
        if self.fill.count > 0 {
            return Some(&mut self.open);
        }
        self.in_flight.back_mut().map(|(state, _)| state)
    }

    /// Encodes the open batch, if there is one. The writer sends it, and hands its state back with [`Self::track`].
    pub fn close(&mut self) -> Option<(Result<ValidBatch>, S)> {
        if std::mem::take(&mut self.fill).count == 0 {
            return None;
        }
        // A buffer that is kept would hold on to the memory of its batch.
        let builder = std::mem::replace(&mut self.builder, BatchBuilder::new(Compression::None));
        Some((builder.finish_valid().map_err(ApiError::from), std::mem::take(&mut self.open)))
    }

    /// Takes a closed batch with the future of its outcome, or with the reason why it was not sent.
    pub fn track(&mut self, state: S, sent: Result<P>) {
        match sent {
            Ok(outcome) => {
                self.outcomes.push_back(outcome);
                self.in_flight.push_back((state, None));
            }
            Err(error) => self.in_flight.push_back((state, Some(error))),
        }
    }

    /// Returns the oldest batch with its outcome; `None` if none is in flight.
    pub fn poll_outcome(&mut self, context: &mut Context<'_>) -> Poll<Option<(S, Result<AppendAck>)>> {
        let Some((_, unsent)) = self.in_flight.front_mut() else { return Poll::Ready(None) };
        let outcome = match unsent.take() {
            Some(error) => Some(Err(error)),
            None => ready!(self.outcomes.poll_next_unpin(context)),
        };
        assert!(outcome.is_some(), "a batch that was sent has no future");
        let state = self.in_flight.pop_front().map(|(state, _)| state);
        Poll::Ready(state.zip(outcome))
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use futures_util::future::BoxFuture;
    use highwater_types::batch::records;
    use proptest::prelude::*;
    use tokio::sync::oneshot;

    use super::*;

    type Numbers = Appender<Vec<u8>, BoxFuture<'static, Result<AppendAck>>>;

    fn add(appender: &mut Numbers, number: u8, shape: Shape) {
        let record =
            Record::<&str, &[u8]> { timestamp: Timestamp::from_ms(1), key: None, value: Some(&[number]), headers: &[] };
        let (index, numbers) = appender.add(shape, &record).unwrap();
        assert_eq!(index as usize, numbers.len());
        numbers.push(number);
    }

    fn shapes() -> impl Strategy<Value = Vec<Shape>> {
        let shape = (16..230_usize, prop::bool::weighted(0.1)).prop_map(|(bytes, is_alone)| Shape { bytes, is_alone });
        prop::collection::vec(shape, 1..60)
    }

    proptest! {
        #[test]
        fn batches_keep_the_order_and_close_only_when_they_must(shapes in shapes()) {
            let mut appender = Numbers::default();
            let mut batches = Vec::new();
            for (number, shape) in (0..).zip(&shapes) {
                if !appender.has_room(*shape, 200) {
                    batches.extend(appender.close());
                }
                add(&mut appender, number, *shape);
            }
            batches.extend(appender.close());
            prop_assert!(appender.close().is_none());
            let mut rest = shapes.as_slice();
            for (bytes, numbers) in batches {
                let bytes = bytes.unwrap().into_bytes();
                let stored: Vec<_> = records(bytes.clone()).unwrap().map(|record| record.unwrap().value.unwrap()[0]).collect();
                prop_assert_eq!(&stored, &numbers);
                prop_assert_eq!(usize::from(numbers[0]), shapes.len() - rest.len());
                let (own, later) = rest.split_at(numbers.len());
                prop_assert!(own.len() == 1 || bytes.len() <= 200 && own.iter().all(|shape| !shape.is_alone));
                prop_assert!(later.first().is_none_or(|next| own[0].is_alone || next.is_alone || bytes.len() + next.bytes > 200));
                rest = later;
            }
            prop_assert!(rest.is_empty());
        }

        #[test]
        fn a_planned_batch_is_the_longest_that_fits(shapes in shapes()) {
            let fits = |shapes: &[Shape]| {
                shapes.iter().all(|shape| !shape.is_alone) && shapes.iter().map(|shape| shape.bytes).sum::<usize>() <= 200
            };
            let longest = (2..=shapes.len()).take_while(|count| fits(&shapes[..*count])).last().unwrap_or(1);
            prop_assert_eq!(Fill::of_first(shapes.iter().copied(), 200).count, longest);
        }
    }

    #[test]
    fn outcomes_keep_the_order_of_the_batches_whichever_is_decided_first() {
        let mut appender = Numbers::default();
        let mut senders = Vec::new();
        for number in 0..3 {
            add(&mut appender, number, Shape { bytes: 1, is_alone: true });
            let (_, numbers) = appender.close().unwrap();
            if number == 1 {
                appender.track(numbers, Err(ApiError::invalid("1")));
                continue;
            }
            let (sender, decided) = oneshot::channel::<()>();
            senders.push(sender);
            appender.track(
                numbers,
                Ok(Box::pin(async move {
                    decided.await.map_or(Err(ApiError::invalid(number.to_string())), |()| unreachable!())
                })),
            );
        }
        let mut next = || {
            let outcome = appender.poll_outcome(&mut Context::from_waker(Waker::noop()));
            outcome.map(|batch| batch.map(|(numbers, outcome)| (numbers[0], outcome.unwrap_err().message)))
        };
        senders.pop();
        assert_eq!(next(), Poll::Pending);
        senders.pop();
        for number in 0..3 {
            assert_eq!(next(), Poll::Ready(Some((number, number.to_string()))));
        }
        assert_eq!(next(), Poll::Ready(None));
    }

    #[test]
    fn a_record_that_cannot_be_encoded_leaves_the_batch_as_it_was() {
        let mut appender = Numbers::default();
        let shape = Shape { bytes: 1, is_alone: false };
        let headers = vec![("h", Some("v")); limits::RECORD_HEADERS_MAX + 1];
        let record = Record { timestamp: Timestamp::from_ms(1), key: None, value: None, headers: &headers };
        assert!(appender.add(shape, &record).is_err());
        assert!(appender.newest().is_none());
        add(&mut appender, 7, shape);
        assert!(appender.add(shape, &record).is_err());
        assert_eq!(appender.close().unwrap().1, [7]);
    }
}
