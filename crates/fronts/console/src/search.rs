//! Finds the messages for a page or an export: those of all partitions, merged by their time, from the newest back or
//! from a position on.
//!
//! Bounded: the bytes and the time that one search reads, and the searches of a node at the same time. A search that
//! stops says where to go on.

use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use highwater_proto::v1;
use highwater_types::ErrorCode;
use highwater_web::problem::{Problem, Result};
use highwater_web::reading::{self, at_offset, format_offsets, parse_offsets};
use prost::Message as _;
use serde::Deserialize;

use super::needle::Needle;
use crate::client::Client;

const SCANNED_BYTES_MAX: usize = 64 << 20;
pub(super) const FOUND_BYTES_MAX: usize = 16 << 20;
/// The bytes that all partitions together read ahead.
const AHEAD_BYTES: usize = 2 << 20;
const UUID_BYTES: usize = 36;
const READS_AT_ONCE: usize = 32;
/// The address that continues a search names every partition.
const PARTITIONS_MAX: usize = 2_000;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Search {
    pub(super) topic: String,
    pub(super) partition: Option<u32>,
    /// A position to read on from; empty for the newest messages first.
    pub(super) from: String,
    /// A text in the key, the value or a header, or a condition on a field.
    pub(super) search: String,
    /// The offsets at which an earlier search stopped.
    pub(super) cursor: String,
}

#[derive(Default)]
pub(super) struct Found {
    pub(super) messages: Vec<(u32, v1::Record)>,
    pub(super) scanned: u64,
    /// The offsets that are left, which is more than the messages in a log with holes.
    pub(super) offsets_left: u64,
    /// Continues the search; empty if it has reached the end.
    pub(super) cursor: String,
    /// True if an open transaction hides the end of a partition.
    pub(super) is_held_back: bool,
}

/// Reads one partition in the direction of the search.
struct Reader {
    partition: u32,
    is_backward: bool,
    unread: Range<i64>,
    /// In the order of the search.
    ahead: VecDeque<v1::Record>,
    /// The number of records that the next read aims at. It doubles with each read.
    step: usize,
    bytes_max: usize,
}

impl Search {
    /// Returns up to `count` messages as pages show them.
    pub(super) async fn run(&self, client: &Client, count: usize, time_limit: Duration) -> Result<Found> {
        self.run_as(false, client, count, time_limit).await
    }

    /// Returns the message that has got the text as its id from SQS. Its record does not contain that.
    async fn by_id(&self, client: &Client) -> Option<(u32, v1::Record)> {
        let id = Some(self.search.trim()).filter(|id| id.len() == UUID_BYTES && self.cursor.is_empty())?;
        let request = v1::LocateRequest {
            topic: self.topic.clone(),
            message_id: id.to_owned(),
            look_back: 1,
            partition: self.partition,
            ..Default::default()
        };
        let found = client.locate_messages(request).await.ok()?.messages.pop().filter(|found| !found.is_freed)?;
        Some((found.partition, found.record?))
    }

    /// With `is_raw`, the messages are returned as they are stored.
    pub(super) async fn run_as(
        &self,
        is_raw: bool,
        client: &Client,
        count: usize,
        time_limit: Duration,
    ) -> Result<Found> {
        let needle = Needle::new(&self.search)?;
        let mut readers = Vec::new();
        let mut scanned_bytes = 0;
        let (unread, is_held_back) = self.readers(client, count).await?;
        let _turn = client.budget(highwater_service::Budget::Searches).acquire(1).await;
        let deadline = client.clock().instant() + time_limit;
        let first = |mut reader: Reader| async { (reader.fill(client, &self.topic).await, reader) };
        let mut filled = stream::iter(unread).map(first).buffered(READS_AT_ONCE);
        while let Some((bytes, reader)) = filled.next().await {
            scanned_bytes += bytes?;
            if scanned_bytes > SCANNED_BYTES_MAX {
                return Err(too_many_partitions());
            }
            readers.push(reader);
        }
        let mut turns: BinaryHeap<_> =
            readers.iter().zip(0..).filter_map(|(reader, place)| Some((reader.rank()?, place))).collect();
        let mut found = Found { is_held_back, ..Found::default() };
        let mut found_bytes = 0;
        found.messages.extend(self.by_id(client).await);
        let by_id = found.messages.first().map(|(partition, record)| (*partition, record.offset));
        while found.messages.len() < count
            && found_bytes < FOUND_BYTES_MAX
            && let Some((_, place)) = turns.pop()
            && let Some(reader) = readers.get_mut::<usize>(place)
            && let Some(record) = reader.ahead.pop_front()
        {
            found.scanned += 1;
            let shown =
                if is_raw && self.search.is_empty() { None } else { client.decoded(&self.topic, &record).await };
            if needle.finds(shown.as_ref().unwrap_or(&record)).await?
                && by_id != Some((reader.partition, record.offset))
            {
                let record = shown.filter(|_| !is_raw).unwrap_or(record);
                found_bytes += record.encoded_len();
                found.messages.push((reader.partition, record));
            }
            if reader.ahead.is_empty() && !reader.unread.is_empty() {
                let is_late = found.scanned >= count as u64 && client.clock().instant() > deadline;
                if is_late || scanned_bytes > SCANNED_BYTES_MAX {
                    break;
                }
                // Reads from memory never wait, and other clients share this thread.
                tokio::task::yield_now().await;
                scanned_bytes += reader.fill(client, &self.topic).await?;
            }
            turns.extend(reader.rank().map(|rank| (rank, place)));
        }
        found.offsets_left = readers.iter().map(Reader::offsets_left).sum();
        found.cursor = format_offsets(readers.iter().filter_map(|reader| Some((reader.partition, reader.cursor()?))));
        Ok(found)
    }

    /// Returns a reader for each partition that has something to read, and whether a transaction hides the end of one.
    async fn readers(&self, client: &Client, count: usize) -> Result<(Vec<Reader>, bool)> {
        let (partitions, from) = (client.readable_partitions(&self.topic)?, self.from.trim());
        let cursor: Option<BTreeMap<u32, i64>> = parse_offsets(&self.cursor);
        let (is_backward, start) = (from.is_empty(), client.position("start")?);
        // An offset that only some partitions have is no error.
        let (position, offset) = match if is_backward { start } else { client.position(from)? } {
            v1::Position { at: Some(v1::position::At::Offset(offset)) } => (start, offset),
            position => (position, 0),
        };
        let chosen = self.partition.map_or(0..=partitions - 1, |partition| partition..=partition);
        let (mut ranges, mut is_held_back) = (Vec::new(), false);
        for found in client.offsets(&self.topic, chosen.map(|partition| (partition, position)).collect()).await? {
            let start = found.until_offset.unwrap_or(found.offset).max(offset);
            let end = found.last_stable_offset.unwrap_or(found.high_watermark);
            is_held_back |= end < found.high_watermark;
            let unread = match cursor.as_ref().map(|cursor| cursor.get(&found.partition)) {
                None => start..end,
                Some(None) => continue,
                Some(Some(&at)) if is_backward => start..at.min(end),
                Some(Some(&at)) => at.max(found.log_start)..end,
            };
            ranges.extend((!unread.is_empty()).then_some((found.partition, unread)));
        }
        if ranges.len() > PARTITIONS_MAX {
            return Err(too_many_partitions());
        }
        let (step, bytes_max) = (count.min(100) / ranges.len().max(1) + 1, AHEAD_BYTES / ranges.len().max(4));
        let reader =
            |(partition, unread)| Reader { partition, is_backward, unread, ahead: VecDeque::new(), step, bytes_max };
        Ok((ranges.into_iter().map(reader).collect(), is_held_back))
    }
}

impl Reader {
    /// Reads until it has a record or none is left. Returns the bytes that it read.
    async fn fill(&mut self, client: &Client, topic: &str) -> Result<usize> {
        let mut bytes = 0;
        while self.ahead.is_empty() && !self.unread.is_empty() {
            let Range { start, end } = self.unread;
            let from = if self.is_backward { end.saturating_sub_unsigned(self.step as u64).max(start) } else { start };
            let bytes_max = u32::try_from(self.bytes_max).unwrap_or(u32::MAX);
            let mut read = match client.read(reading::request(topic, self.partition, at_offset(from), bytes_max)).await
            {
                // Retention was quicker.
                Err(error) if error.code == ErrorCode::OffsetOutOfRange => {
                    self.unread.start =
                        error.valid.map(|valid| valid.start.to_wire()).filter(|first| *first > from).unwrap_or(end);
                    continue;
                }
                answer => answer?.message,
            };
            read.records.retain(|record| record.offset < end);
            bytes += read.encoded_len();
            if read.next_offset <= from {
                self.unread.end = from;
            } else if !self.is_backward {
                (self.unread.start, self.ahead) = (read.next_offset, read.records.into());
            } else if read.next_offset < end {
                // The newest ones did not fit.
                self.step = read.records.len().clamp(1, (self.step / 2).max(1));
            } else {
                self.step *= if 2 * read.encoded_len() < self.bytes_max { 2 } else { 1 };
                (self.unread.end, self.ahead) = (from, read.records.into_iter().rev().collect());
            }
        }
        Ok(bytes)
    }

    fn offsets_left(&self) -> u64 {
        (self.unread.end - self.unread.start).max(0).unsigned_abs() + self.ahead.len() as u64
    }

    /// The reader with the highest rank has the next message.
    fn rank(&self) -> Option<i64> {
        let time = self.ahead.front()?.timestamp_ms();
        Some(if self.is_backward { time } else { time.saturating_neg() })
    }

    /// Returns the border of what the search has looked at; `None` if nothing is left.
    fn cursor(&self) -> Option<i64> {
        match self.ahead.front() {
            Some(next) => Some(next.offset + i64::from(self.is_backward)),
            None if self.unread.is_empty() => None,
            None => Some(if self.is_backward { self.unread.end } else { self.unread.start }),
        }
    }
}

fn too_many_partitions() -> Problem {
    Problem::invalid("this topic has too many partitions to show together: choose one")
}
