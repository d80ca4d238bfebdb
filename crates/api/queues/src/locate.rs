//! Finds messages by offset, key or id, with their status in each queue group of the partition.

mod anywhere;

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use highwater_api_core::error::{ApiError, Result};
use highwater_api_log::read::{kept_message_of, message_of};
use highwater_api_log::stream_topics::Ids;
use highwater_broker::partition::{PartitionHandle, ReadFrom, decode_batches, is_compressed};
use highwater_proto::{methods, v1};
use highwater_types::{Offset, OffsetRange, TopicName, batch};

use crate::dead::waits;
use crate::ids::has_id;
use crate::limits::{ANSWER_BYTES, Part, fitting};
use crate::partitions::{LedPartition, offset_of};
use crate::records::{read, stored_form};
use crate::roles::Targets;
use crate::sqs_queues::record::offset_of_id;
use crate::{Declared, QueueService};

/// The number of records that the search goes back by default, and at most.
const SEARCHED_DEFAULT: u64 = 100_000;
const SEARCHED_MAX: u64 = 10_000_000;
const FOUND_DEFAULT: u32 = 10;
const FOUND_MAX: u32 = 1_000;
/// The number of bytes that are searched in one step.
const BYTES_MAX: usize = 4 << 20;

impl QueueService {
    /// Finds messages by offset, key or id, with their status in each queue group.
    pub async fn locate_messages(&self, request: v1::LocateRequest) -> Result<v1::LocateResponse> {
        let request = &request;
        let locate = |led: LedPartition| async move { led.locate(self, request).await };
        let merge = |answers: Vec<v1::LocateResponse>| {
            let has_more = answers.iter().any(|answer| answer.has_more);
            let searched = answers.iter().map(|it| it.searched).sum();
            let has_older = answers.iter().any(|it| it.has_older);
            let mut messages: Vec<_> = answers.into_iter().flat_map(|answer| answer.messages).collect();
            let timestamp = |message: &v1::LocatedMessage| message.record.as_ref()?.timestamp_ms;
            messages.sort_by_key(|message| Reverse(timestamp(message)));
            let Part { messages, has_more } = Part::of(messages, found_max(request), has_more);
            v1::LocateResponse { messages, has_more, searched, has_older }
        };
        let mut answer = self.at_partitions(methods::LOCATE, request, locate, merge).await?;
        if request.messages_max > FOUND_MAX && answer.messages.len() >= found_max(request) {
            let message = format!("the search found its limit of {FOUND_MAX} messages; request at most that many");
            return Err(ApiError::invalid(message));
        }
        for message in &mut answer.messages {
            message.topic.clone_from(&request.topic);
            message.groups.retain(|status| self.sees_group(&status.group));
            for status in &mut message.groups {
                let declared = self.declared(&request.topic, &status.group);
                status.name = declared.as_ref().map_or(&*status.group, Declared::name).to_owned();
            }
        }
        Ok(answer)
    }
}

impl LedPartition {
    async fn locate(&self, service: &QueueService, request: &v1::LocateRequest) -> Result<v1::LocateResponse> {
        let mut answer = v1::LocateResponse::default();
        let mut freed = None;
        let ids = Ids::of_topic(&*service.router.topic(&TopicName::new(&request.topic)?)?);
        let records = match (request.offset, self.offset_of_sqs_id(service, request)) {
            (Some(offset), _) => self.record_at(offset_of(offset)?).await?,
            (None, Some(offset)) => {
                let found = self.record_at(offset).await.or_else(|error| {
                    if offset < self.handle.watermarks().log_start { Ok(Vec::new()) } else { Err(error) }
                })?;
                freed = found.is_empty().then_some(offset.to_wire());
                // A redrive may have brought it back as a new message.
                let mut copies = search(request, &self.handle, ids, &mut answer).await?;
                copies.extend(found.into_iter().chain(freed.map(|offset| v1::Record { offset, ..Default::default() })));
                copies
            }
            _ if request.key.is_some() || !request.message_id.is_empty() => {
                search(request, &self.handle, ids, &mut answer).await?
            }
            _ => return Err(ApiError::invalid("name the message by partition and offset, by key, or by message id")),
        };
        let mut messages = Vec::with_capacity(records.len());
        let partition = self.number.get();
        for record in records {
            let groups = self.statuses(service, &request.topic, &record).await?;
            let is_freed = freed == Some(record.offset);
            messages.push(v1::LocatedMessage {
                partition,
                record: Some(record),
                groups,
                topic: String::new(),
                is_freed,
            });
        }
        let Part { messages, has_more } = Part::of(messages, found_max(request), false);
        Ok(v1::LocateResponse { messages, has_more, ..answer })
    }

    /// Returns the offset of the message that has got the id of a request from this SQS queue.
    fn offset_of_sqs_id(&self, service: &QueueService, request: &v1::LocateRequest) -> Option<Offset> {
        // All queues of a topic give a message the same id.
        let image = service.router.image();
        let topic = image.topic_named(&request.topic)?.id;
        let of_named = || image.topology().queues_on(topic).find_map(|queue| image.sqs_queue_of(queue));
        let queue = image.sqs_queue_of_topic(topic).or_else(of_named)?;
        let offset = Offset::new(offset_of_id(queue, self.number, request.message_id.parse().ok()?)?)?;
        (request.key.is_none() && offset < self.handle.watermarks().committed).then_some(offset)
    }

    /// Returns the record at an offset if it is committed, or a queue has failed it or keeps a copy.
    async fn record_at(&self, offset: Offset) -> Result<Vec<v1::Record>> {
        let is_kept = || {
            let image = self.handle.queues().image();
            image.retained(offset).is_some() || image.queues().any(|(_, queue)| queue.entry(offset).is_some())
        };
        match self.handle.committed_record(offset).await? {
            None if is_kept() => read(&self.handle, &[offset]).await,
            found => Ok(found.into_iter().map(message_of).collect()),
        }
    }

    /// Returns the message's status in each queue group.
    async fn statuses(
        &self,
        service: &QueueService,
        topic: &str,
        record: &v1::Record,
    ) -> Result<Vec<v1::LocatedStatus>> {
        let Some(offset) = Offset::from_wire(record.offset) else { return Ok(Vec::new()) };
        let groups: Vec<_> = self.handle.queues().image().queues().map(|(group, _)| group.clone()).collect();
        let mut statuses = Vec::with_capacity(groups.len());
        for group in groups {
            let mut status = self.message_status(&group, offset).await?;
            if let Some(declared) = service.declared(topic, group.as_str()).filter(|_| waits(status.state())) {
                let image = service.router.image();
                let targets = Targets::of(&image);
                let past = targets.past_of(&declared, &stored_form(record.clone()));
                if targets.is_dead_letter(&declared, &past, self.use_of(&group)) {
                    status = past.into_status();
                }
            }
            statuses.push(v1::LocatedStatus { group: group.to_string(), status: Some(status), name: String::new() });
        }
        Ok(statuses)
    }
}

/// Returns how many messages an answer may have.
fn found_max(request: &v1::LocateRequest) -> usize {
    let most = if request.messages_max == 0 { FOUND_DEFAULT } else { request.messages_max.min(FOUND_MAX) };
    usize::try_from(most).unwrap_or(usize::MAX)
}

/// Returns the newest records with the key or the id, newest first. Notes in `answer` how far it has looked.
async fn search(
    request: &v1::LocateRequest,
    handle: &PartitionHandle,
    ids: Ids,
    answer: &mut v1::LocateResponse,
) -> Result<Vec<v1::Record>> {
    let marks = handle.watermarks();
    let back = if request.look_back == 0 { SEARCHED_DEFAULT } else { request.look_back.min(SEARCHED_MAX) };
    let first = handle.holes().before_last(OffsetRange::new(marks.log_start, marks.committed), back);
    if request.look_back > SEARCHED_MAX && first > marks.log_start {
        let message = format!("the look-back must be at most {SEARCHED_MAX} records, not {}", request.look_back);
        return Err(ApiError::invalid(message));
    }
    (answer.searched, answer.has_older) = (
        handle.holes().records(OffsetRange::new(first, marks.committed)),
        handle.holes().records(OffsetRange::new(marks.log_start, first)) > 0,
    );
    let most = found_max(request);
    let saved = saved_before(handle, first);
    answer.searched += saved.len() as u64;
    let mut found: Vec<v1::Record> = Vec::new();
    let mut search_in = async |batches: Vec<Bytes>, first: Offset| {
        let key = request.key.clone();
        let id = request.message_id.clone();
        let some = decode_batches(batches, move |batches| matching(batches, first, key.as_ref(), &id, ids, most)).await;
        found.extend(some.map_err(|_| ApiError::shutting_down())??);
        // Keeps only the newest, which come last, and one more than fits into an answer, to know whether there are
        // more.
        let fitting = fitting(found.iter().rev().map(prost::Message::encoded_len), ANSWER_BYTES);
        let surplus = found.len().saturating_sub(most.min(fitting + 1));
        found.drain(..surplus);
        Ok::<(), ApiError>(())
    };
    search_in(saved, Offset::ZERO).await?;
    let mut from = first;
    while from < marks.committed {
        let some = ReadFrom { from, bytes_max: BYTES_MAX, bytes_min: 1, wait: Duration::ZERO, may_follow: false };
        let read = handle.read(some).await?;
        if read.next_offset <= from {
            break;
        }
        from = read.next_offset;
        // Each compressed batch may be large, so it gets a turn of its own.
        for some in read.batches.split_inclusive(is_compressed) {
            search_in(some.to_vec(), first).await?;
        }
    }
    found.reverse();
    Ok(found)
}

/// Returns the copies that queues have saved of their unfinished messages before an offset, in order. Each is a batch.
fn saved_before(handle: &PartitionHandle, end: Offset) -> Vec<Bytes> {
    let image = handle.queues().image();
    let saved = image.queues().flat_map(|(_, queue)| queue.retained_in(OffsetRange::new(Offset::ZERO, end)));
    let by_offset: BTreeMap<Offset, &Bytes> = saved.collect();
    by_offset.into_values().cloned().collect()
}

/// Returns the last `most` records that match.
fn matching(
    batches: Vec<Bytes>,
    first: Offset,
    key: Option<&Bytes>,
    id: &str,
    ids: Ids,
    most: usize,
) -> Result<Vec<v1::Record>> {
    let has_compressed = batches.iter().any(is_compressed);
    let mut found = VecDeque::new();
    for bytes in batches {
        // A record that cannot be read has no key to compare.
        for record in batch::each_record(bytes)?.filter_map(|(_, record)| record.ok()) {
            let has_key = key.is_none_or(|key| record.key.as_ref() == Some(key));
            let headers = record.headers.iter().map(|header| (header.name.as_str(), header.value.as_deref()));
            let is_named = id.is_empty()
                || has_id(id, record.value.as_deref(), headers)
                || ids.of_stored(&record).to_string() == id;
            if record.offset >= first && has_key && is_named {
                found.push_back(record);
            }
            if found.len() > most {
                found.pop_front();
            }
        }
    }
    Ok(found.into_iter().map(|record| kept_message_of(record, has_compressed)).collect())
}
