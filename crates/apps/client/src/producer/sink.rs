//! A producer as a `Sink` of records for one topic.
//!
//! The sink awaits the deliveries of its own records. `Producer::flush` would not do, because it reports each failure
//! only once, possibly to another user of the same producer.

use std::collections::VecDeque;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, Sink};

use super::{Delivery, Producer, SendAndWaitError, SendError};
use crate::record::Record;

/// Bounds the deliveries that pile up behind a record whose partition is unavailable.
const DELIVERIES_MAX: usize = 256 * 1024;

/// A [`Sink`] that writes records to one topic. Created by [`Producer::sink`].
///
/// The sink is not ready while the producer's memory is full. Flushing waits until all records of the sink are stored,
/// so use `feed`, `send_all` or `forward` for many records: `send` flushes after each one. Each record that fails is
/// reported once, by a later call. Closing the sink flushes it, and leaves the producer open.
#[must_use = "a sink does nothing until records are sent to it"]
pub struct ProducerSink {
    producer: Producer,
    topic: Arc<str>,
    /// The record that the producer has not accepted yet.
    accepting: Option<BoxFuture<'static, Result<Delivery, SendError>>>,
    deliveries: VecDeque<Delivery>,
    is_closed: bool,
}

impl fmt::Debug for ProducerSink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProducerSink").field("topic", &self.topic).finish_non_exhaustive()
    }
}

impl ProducerSink {
    pub(super) fn new(producer: Producer, topic: &str) -> Self {
        Self { producer, topic: topic.into(), accepting: None, deliveries: VecDeque::new(), is_closed: false }
    }

    fn poll_accepted(&mut self, context: &mut Context<'_>) -> Poll<Result<(), SendAndWaitError>> {
        if let Some(accepting) = &mut self.accepting {
            let accepted = ready!(accepting.poll_unpin(context));
            self.accepting = None;
            self.deliveries.push_back(accepted?);
        }
        Poll::Ready(Ok(()))
    }

    fn poll_stored(&mut self, context: &mut Context<'_>) -> Poll<Result<(), SendAndWaitError>> {
        while let Some(delivery) = self.deliveries.front_mut() {
            let stored = ready!(delivery.poll_unpin(context));
            self.deliveries.pop_front();
            stored?;
        }
        Poll::Ready(Ok(()))
    }
}

impl Sink<Record> for ProducerSink {
    type Error = SendAndWaitError;

    fn poll_ready(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        ready!(self.poll_accepted(context))?;
        match self.poll_stored(context) {
            Poll::Pending if self.deliveries.len() < DELIVERIES_MAX => Poll::Ready(Ok(())),
            stored => stored,
        }
    }

    fn start_send(mut self: Pin<&mut Self>, record: Record) -> Result<(), Self::Error> {
        if self.is_closed {
            return Err(SendError::Closed.into());
        }
        assert!(self.accepting.is_none(), "`poll_ready` must succeed before each call of `start_send`");
        let producer = self.producer.clone();
        let topic = Arc::clone(&self.topic);
        self.accepting = Some(Box::pin(async move { producer.send(&topic, record).await }));
        Ok(())
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        ready!(self.poll_accepted(context))?;
        self.producer.shared.stop_lingering();
        self.poll_stored(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.is_closed = true;
        self.poll_flush(context)
    }
}
