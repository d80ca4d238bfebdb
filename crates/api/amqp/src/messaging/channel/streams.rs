//! Consumers of streams: each reads all partitions of a topic from a position, and its acks only give it credit.

mod parts;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::try_join_all;
use highwater_api_core::convert::{END, START};
use highwater_api_relay::protocol::{ConsumerId, WINDOW_BYTES};
use highwater_metadata::Topic;
use highwater_proto::v1;
use highwater_proto::v1::position::At;
use highwater_routing::extensions::{STREAM_OFFSET, invalid_argument};
use highwater_routing::message::Message;
use highwater_routing::misuse::Misuse;
use highwater_routing::selector::Selector;
use highwater_routing::table::Value;
use highwater_routing::topology::{Queue, age_ms, no_queue};
use highwater_runtime::admission::BytePermit;
use highwater_types::{ErrorCode, Timestamp};
use tokio::sync::{Semaphore, mpsc, watch};

use self::parts::Part;
use super::Consume;
use crate::AmqpService;
use crate::messaging::Result;
use crate::messaging::reservation::Reservation;

/// A topic with more partitions is read from local followers too, because a node can forward only so many calls.
const FORWARDED_PARTITIONS_MAX: u32 = 16;
/// The longest wait of a read, after which the reader checks that its stream still exists.
const WAIT_MS: u32 = 2_000;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// What a consumer gets from its stream.
pub(super) enum Streamed {
    /// A message with the permit of its delivery.
    Message(Arc<Message>, Option<BytePermit>),
    /// It has got everything that the stream had when it began to drain.
    End,
}

#[derive(Debug)]
pub(super) struct StreamConsumer {
    pub(super) id: ConsumerId,
    parts: mpsc::Receiver<Result<Part>>,
    current: Part,
    wants_part: watch::Sender<bool>,
    has_asked: bool,
    /// The number of the last drain, and whether that goes on.
    drains: watch::Sender<u64>,
    is_draining: bool,
}

/// Without credit, only acks can keep a stream from sending its whole log at once.
pub(super) fn check_acks_of_stream(queue: &Queue, request: &Consume, prefetch: u16) -> Result<()> {
    if !request.needs_ack && !request.is_exclusive {
        return Err(Misuse::StreamWithoutAcks(queue).into());
    }
    if prefetch == 0 && !request.is_exclusive {
        return Err(Misuse::StreamWithoutPrefetch(queue).into());
    }
    Ok(())
}

impl StreamConsumer {
    pub(super) async fn start(
        service: &AmqpService,
        queue: &Arc<Queue>,
        id: ConsumerId,
        request: &Consume,
        selector: Option<Selector>,
    ) -> Result<Self> {
        if request.is_exclusive {
            return Err(Misuse::ExclusiveOnStream(queue).into());
        }
        let (sender, parts) = mpsc::channel(1);
        let wants_part = watch::Sender::new(false);
        let (drains, asked) = watch::channel(0);
        let reader = Reader {
            service: service.clone(),
            queue: Arc::clone(queue),
            selector: selector.map(Arc::new),
            parts: sender,
            wants_part: wants_part.clone(),
            turn: Semaphore::new(1),
            passed: watch::Sender::default(),
        };
        let starts = reader.starts(request.arguments.get(STREAM_OFFSET)).await?;
        service.shutdown.spawn(reader.run(starts, asked));
        Ok(Self { id, parts, current: Part::default(), wants_part, has_asked: false, drains, is_draining: false })
    }

    pub(super) fn set_draining(&mut self, is_draining: bool) {
        self.is_draining = is_draining;
        if is_draining {
            self.drains.send_modify(|number| *number += 1);
        }
    }

    /// Returns `None` when the stream is deleted.
    pub(super) fn poll_next(
        &mut self,
        context: &mut Context<'_>,
        memory: &mut Reservation,
    ) -> Poll<Option<Result<Streamed>>> {
        loop {
            if let Some(next) = self.current.messages.front() {
                let permit = ready!(memory.poll_take(context, next.size()));
                return Poll::Ready(self.current.take().map(|message| Ok(Streamed::Message(message, permit))));
            }
            if !std::mem::replace(&mut self.has_asked, true) {
                self.wants_part.send_replace(true);
            }
            let Some(part) = ready!(self.parts.poll_recv(context)) else { return Poll::Ready(None) };
            self.current = part?;
            self.has_asked = false;
            if self.is_draining && self.current.ends_drain == Some(*self.drains.borrow()) {
                return Poll::Ready(Some(Ok(Streamed::End)));
            }
        }
    }
}

/// The task that reads ahead for a consumer.
struct Reader {
    service: AmqpService,
    queue: Arc<Queue>,
    selector: Option<Arc<Selector>>,
    parts: mpsc::Sender<Result<Part>>,
    /// Set by the consumer when it has credit and no message.
    wants_part: watch::Sender<bool>,
    /// The partitions take turns, so that one batch at a time is decompressed.
    turn: Semaphore,
    /// For each partition, the offset before which everything is passed on.
    passed: watch::Sender<BTreeMap<u32, i64>>,
}

impl Reader {
    fn topic(&self) -> Result<Arc<Topic>> {
        let image = self.service.router.image();
        let topic = image.topology().queue_by_id(self.queue.id).and_then(|queue| image.topic_by_id(queue.topic()?));
        topic.cloned().ok_or_else(|| no_queue(&self.queue.vhost, &self.queue.name))
    }

    /// Returns the first offset in each partition. An offset outside the log stands for its nearest end.
    async fn starts(&self, given: Option<&Value>) -> Result<Vec<i64>> {
        const FORMS: &str = "it must be first, last, next, an offset, a timestamp, or an age such as 2h or 7D";
        let topic = self.topic()?;
        let offset = given.filter(|value| !matches!(value, Value::Timestamp(_))).and_then(Value::as_i64);
        let position = given
            .filter(|_| offset.is_none())
            .map_or(Some((END, 0)), |value| position_of(value, self.service.clock.now()));
        let (position, shift) = position.ok_or_else(|| invalid_argument(&self.queue, STREAM_OFFSET, FORMS))?;
        let positions = (0..topic.partition_count()).map(|partition| v1::PartitionPosition {
            partition,
            position: Some(position),
            shift,
        });
        let request = v1::LookupOffsetsRequest { topic: topic.name.to_string(), positions: positions.collect() };
        let mut found = self.service.lookup_offsets(request).await?.offsets;
        found.sort_by_key(|one| one.partition);
        Ok(found
            .iter()
            .map(|one| offset.map_or(one.offset, |offset| offset.min(one.high_watermark).max(one.log_start)))
            .collect())
    }

    async fn run(self, mut offsets: Vec<i64>, drains: watch::Receiver<u64>) {
        let read = async {
            loop {
                // Partitions that were added are read from their start.
                let count = self.topic()?.partition_count();
                offsets.resize(count as usize, 0);
                try_join_all((0..).zip(&mut offsets).map(|(partition, next)| self.follow(partition, count, next)))
                    .await?;
            }
        };
        let ended: Result<()> = tokio::select! {
            ended = read => ended,
            Err(refusal) = self.answer_drains(drains) => Err(refusal),
            () = self.parts.closed() => return,
        };
        if let (Err(refusal), Ok(_)) = (ended, self.topic()) {
            let _gone = self.parts.send(Err(refusal)).await;
        }
    }

    /// Tells the consumer each time that it has got all that the stream had when it asked.
    async fn answer_drains(&self, mut drains: watch::Receiver<u64>) -> Result<()> {
        while drains.changed().await.is_ok() {
            let ends_drain = Some(*drains.borrow_and_update());
            let ends = self.starts(None).await?;
            let is_passed =
                |passed: &BTreeMap<u32, i64>| (0..).zip(&ends).all(|(at, end)| passed.get(&at) >= Some(end));
            let _never_closed = self.passed.subscribe().wait_for(is_passed).await.map(drop);
            let _gone = self.parts.send(Ok(Part { ends_drain, ..Part::default() })).await;
        }
        Ok(())
    }

    /// Reads a partition for as long as the topic has `count` of them.
    async fn follow(&self, partition: u32, count: u32, next: &mut i64) -> Result<()> {
        while let Some(topic) = Some(self.topic()?).filter(|topic| topic.partition_count() == count) {
            self.passed.send_modify(|passed| _ = passed.insert(partition, *next));
            let request = v1::ReadRequest {
                topic: topic.name.to_string(),
                partition,
                from: Some(v1::Position { at: Some(At::Offset(*next)) }),
                bytes_max: u32::try_from(WINDOW_BYTES).unwrap_or(u32::MAX) / count,
                wait_ms_max: WAIT_MS,
                may_follow: count > FORWARDED_PARTITIONS_MAX,
                ..Default::default()
            };
            match self.read(request).await {
                Ok(answer) => self.pass_on(answer, (count > 1).then_some(partition), next).await?,
                Err(error) if error.code.is_retryable() || error.code == ErrorCode::OffsetOutOfRange => {
                    // Retention has overtaken the consumer, which sees that in the offsets.
                    *next = error.valid.map_or(*next, |valid| valid.start.to_wire().max(*next));
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}

/// Returns the position that a word, a timestamp or an age stands for, and the number of records to move from it.
fn position_of(value: &Value, now: Timestamp) -> Option<(v1::Position, i64)> {
    let ms = match (value, value.as_str()) {
        (Value::Timestamp(seconds), _) => i64::try_from(seconds.checked_mul(1_000)?).ok()?,
        (_, Some("first")) => return Some((START, 0)),
        (_, Some("last")) => return Some((END, -1)),
        (_, Some("next")) => return Some((END, 0)),
        (_, age) => now.as_ms().saturating_sub_unsigned(age_ms(age?)?).max(0),
    };
    Some((v1::Position { at: Some(At::TimestampMs(ms)) }, 0))
}
