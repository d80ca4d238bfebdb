//! Hands the records of a stream to its consumer in parts, as far as it has credit.
//!
//! Invariant: a slow consumer keeps no other one from its user's memory. It has only a small part, and its reader drops the
//! batches when that memory is scarce, to read them again later.

use std::collections::{BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_api_core::{Answer, ApiError, Budget, Result};
use highwater_api_log::read::bytes_of_records;
use highwater_api_relay::protocol::WINDOW_BYTES;
use highwater_broker::partition::decode_batches;
use highwater_proto::v1;
use highwater_routing::extensions::{STREAM_OFFSET, STREAM_PARTITION};
use highwater_routing::message::Message;
use highwater_routing::selector::Subject;
use highwater_routing::table::Value;
use highwater_runtime::admission::BytePermit;
use highwater_types::batch::{self, BatchHeader, Compression, Record, Records};
use highwater_types::{Offset, wire};

use super::Reader;

/// The size of a part for a user, unless it has only one message.
const PART_BYTES: usize = 32 << 10;
/// The interval at which a reader with batches checks whether others need the memory.
const SCARCITY_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Default)]
pub(super) struct Part {
    pub(super) messages: VecDeque<Arc<Message>>,
    /// The number of the drain that this part ends, which then has no messages.
    pub(super) ends_drain: Option<u64>,
    pub(super) bytes: usize,
    pub(super) permit: Option<BytePermit>,
}

impl Part {
    pub(super) fn take(&mut self) -> Option<Arc<Message>> {
        self.permit.take_if(|_| self.messages.len() == 1);
        self.messages.pop_front()
    }
}

impl Reader {
    /// Reads batches. Those that are no slices of the log count against the user's share.
    pub(super) async fn read(&self, request: v1::ReadRequest) -> Result<Answer<v1::ReadResponse>> {
        let share = self.service.budget(Budget::StreamBatches);
        let mut reserved = None;
        loop {
            let mut answer = self.service.read(request.clone()).await?;
            let bytes = if answer.has_log_slices { 0 } else { bytes_of_records(&answer.message).min(share.total()) };
            answer.permit = reserved.take().or_else(|| share.try_acquire(bytes));
            if answer.permit.is_some() {
                return Ok(answer);
            }
            drop(answer);
            // The next answer begins with the same batch, and may have more behind it.
            reserved = Some(share.acquire(bytes.max(request.bytes_max as usize).min(share.total())).await?);
        }
    }

    /// Passes on the records from `next` on, and advances it. Returns when the next read is due.
    pub(super) async fn pass_on(
        &self,
        answer: Answer<v1::ReadResponse>,
        partition: Option<u32>,
        next: &mut i64,
    ) -> Result<()> {
        if self.pass_all(answer, partition, next).await?.is_none() {
            self.until_wanted().await;
        }
        Ok(())
    }

    /// Returns `None` if it has stopped early to free the memory.
    async fn pass_all(
        &self,
        answer: Answer<v1::ReadResponse>,
        partition: Option<u32>,
        next: &mut i64,
    ) -> Result<Option<()>> {
        let mut scarcity = pin!(self.until_scarce());
        let from = *next;
        let bytes_max = if self.service.holder().is_some() { PART_BYTES } else { WINDOW_BYTES };
        for batch in &answer.message.batches {
            let Some(_turn) = unless(&mut scarcity, self.turn.acquire()).await else { return Ok(None) };
            let (records, decompressed) = self.open(batch).await?;
            let selected = self.select(&records).await?;
            let is_unwanted = |record: &Record| {
                record.offset.to_wire() < from || selected.as_ref().is_some_and(|it| !it.contains(&record.offset))
            };
            let wanted = records.filter(|record| !record.as_ref().is_ok_and(is_unwanted));
            let mut rest =
                wanted.map(|record| record.map(|it| (it.offset, self.message_of(&it, partition)))).peekable();
            while rest.peek().is_some() {
                let Some(()) = unless(&mut scarcity, self.until_wanted()).await else { return Ok(None) };
                let mut part = Part::default();
                while let Some(found) = rest.next_if(|it| {
                    part.messages.is_empty() || it.as_ref().is_ok_and(|(_, it)| part.bytes + it.size() <= bytes_max)
                }) {
                    let (offset, message) = found?;
                    (*next, part.bytes) = (offset.to_wire() + 1, part.bytes + message.size());
                    part.messages.push_back(Arc::new(message));
                }
                self.send(part, decompressed.is_some() || !answer.has_log_slices).await?;
            }
        }
        *next = answer.message.next_offset;
        Ok(Some(()))
    }

    /// Returns the offsets of the records that the consumer's filter selects, if it has one.
    async fn select(&self, records: &Records) -> Result<Option<BTreeSet<Offset>>> {
        let Some(selector) = self.selector.clone() else { return Ok(None) };
        let records = records.clone();
        let queue = Arc::clone(&self.queue);
        let now = self.service.clock.now();
        let selected = self.service.matching().aside(move || {
            let matches =
                |it: &Record| selector.matches(&Subject::of(&Message::from_record(it, &queue.name).properties, now));
            records.flatten().filter(matches).map(|record| record.offset).collect()
        });
        Ok(Some(selected.await?))
    }

    async fn send(&self, mut part: Part, shares_batch: bool) -> Result<()> {
        self.wants_part.send_replace(false);
        if self.service.holder().is_some() {
            let share = self.service.budget(Budget::QueueWindows);
            part.permit = Some(share.acquire(part.bytes.min(share.total())).await?);
            // A copy does not keep the whole batch in memory.
            for message in part.messages.iter_mut().filter(|_| shares_batch) {
                *message = wire::decode(0, &wire::encode(0, message)).unwrap_or_else(|_| Arc::clone(message));
            }
        }
        let _gone = self.parts.send(Ok(part)).await;
        Ok(())
    }

    async fn until_wanted(&self) {
        let _never_closed = self.wants_part.subscribe().wait_for(|wants| *wants).await.map(drop);
    }

    async fn until_scarce(&self) {
        if self.service.holder().is_none() {
            return std::future::pending().await;
        }
        loop {
            tokio::time::sleep(SCARCITY_INTERVAL).await;
            let shares = [Budget::StreamBatches, Budget::StreamRecords].map(|budget| self.service.budget(budget));
            if shares.iter().any(|share| share.available() < share.total() / 4) {
                return;
            }
        }
    }

    fn message_of(&self, record: &Record, partition: Option<u32>) -> Message {
        let mut message = Message::from_record(record, &self.queue.name);
        message.remove_hidden_keys();
        let headers = message.properties.headers.get_or_insert_default();
        headers.insert(STREAM_OFFSET, Value::I64(record.offset.to_wire()));
        if let Some(partition) = partition {
            headers.insert(STREAM_PARTITION, Value::I64(partition.into()));
        }
        message
    }

    /// Returns the records of a batch. Their size shows only when they are decompressed, which is repeated if they must wait.
    async fn open(&self, batch: &Bytes) -> Result<(Records, Option<BytePermit>)> {
        let decode = async || -> Result<Records> {
            let opened =
                decode_batches(vec![batch.clone()], |mut one| batch::records(one.pop().unwrap_or_default())).await;
            Ok(opened.map_err(|_| ApiError::shutting_down())??)
        };
        if self.service.holder().is_none() || BatchHeader::read(batch)?.compression == Compression::None {
            return Ok((decode().await?, None));
        }
        let share = self.service.budget(Budget::StreamRecords);
        let turn = self.service.intake().place(self.service.holder()).await?;
        let records = decode().await?;
        let bytes = records.size_bytes().min(share.total());
        if let permit @ Some(_) = share.try_acquire(bytes) {
            return Ok((records, permit));
        }
        drop((turn, records));
        let permit = share.acquire(bytes).await?;
        Ok((decode().await?, Some(permit)))
    }
}

/// Waits for something, unless `stop` comes first.
async fn unless<T>(stop: impl Future<Output = ()>, wait: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        done = wait => Some(done),
        () = stop => None,
    }
}
