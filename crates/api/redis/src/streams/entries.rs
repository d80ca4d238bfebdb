//! Adds, reads and deletes the entries of a stream, from any node.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::answer_places::Places;
use highwater_api_core::traces::{Delivered, Publishing};
use highwater_api_core::{ApiError, Budget, Result};
use highwater_api_log::produce::plain::bytes_at_most;
use highwater_api_relay::Proto;
use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_types::Operation::{AlterConfigs, Delete, Describe, Read, Write};
use highwater_types::batch::ValidBatch;
use highwater_types::{ErrorCode, PartitionId, QuotaKind, RecordId};

use super::calls::{Add, Additions, DeleteEntries, Length, Page, ReadPage, ReadReply, WaitForEntry};
use super::{Added, Entry, Kind, LastId, NewEntry, References, Refused, Removal, Span, Stream, Summary, Trim, calls};

/// What an entry takes in memory beside its value.
const ENTRY_BYTES: usize = 128;
/// An answer that takes this long may have waited for a leader.
const SLOW_ANSWER: Duration = Duration::from_millis(5);

/// The entries of an answer.
#[derive(Debug, Default)]
pub struct Entries {
    pub entries: Vec<Entry>,
    /// Covers their memory, and has to be held until they are sent.
    pub permit: Option<BytePermit>,
}

/// Where an answer ends, although there may be more.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub count: usize,
    /// A larger entry comes alone.
    pub bytes: usize,
}

impl Stream {
    /// Adds entries in order, and returns an outcome for each when a majority has synced them. Without `creates`, a stream
    /// that does not exist gets none.
    pub fn add(
        &self,
        entries: Vec<NewEntry>,
        trim: Option<Trim>,
        creates: bool,
    ) -> BoxFuture<'_, Result<Option<Vec<Result<Added>>>>> {
        Box::pin(async move {
            let service = &self.service;
            let count = entries.len();
            service.check("add_entries", &self.access(Write))?;
            if trim.is_some() {
                service.check("trim_stream", &self.access(Delete))?;
            }
            if creates {
                self.check_room_if_new().await?;
            }
            let bytes = entries.iter().map(|entry| entry.value.len()).sum::<usize>();
            service.pay(QuotaKind::ProducerByteRate, || bytes).await;
            let budget = service.budget(Budget::ProduceRequests);
            let _permit = budget.acquire((bytes + count * ENTRY_BYTES).min(budget.total())).await?;
            let mut span = self.span_of(&entries);
            let additions = Arc::new(Additions { entries, trim });
            let add = || self.call(None, Add { additions: Arc::clone(&additions) });
            let reply = if creates { self.creating(Kind::Entries, add).await.map(Some) } else { add().await };
            let Some(reply) = reply.inspect_err(|error| span.refused(error))? else { return Ok(None) };
            let mut results: Vec<_> = reply.added.into_iter().map(Ok).collect();
            if let Some(Proto(failure)) = reply.failure {
                results.resize(count, Err(ApiError::from_message(failure)));
            }
            Ok(Some(results))
        })
    }

    fn span_of(&self, entries: &[NewEntry]) -> Publishing {
        let tracer = self.service.tracer();
        let record = |entry: &NewEntry| v1::Record { value: Some(entry.value.clone()), ..v1::Record::default() };
        let batch = || {
            highwater_api_log::produce::plain::batch_of(
                &Vec::from_iter(entries.iter().map(record)),
                self.service.clock.now(),
            )
        };
        tracer.publish(
            self.topic.as_str(),
            PartitionId::new(0),
            tracer.is_on().then(batch).and_then(Result::ok).as_ref().map(ValidBatch::bytes),
        )
    }

    /// Returns all entries of a span, or fails if there is no memory for them.
    pub fn range(&self, mut span: Span) -> BoxFuture<'_, Result<Option<Entries>>> {
        Box::pin(async move {
            let mut found = Entries::default();
            loop {
                self.service.check_consumer_quota()?;
                let call = pin!(self.ask("read_stream", Read, ReadPage { span }));
                let (reply, place) = self.fetch_page(&found, call).await?;
                let Some(ReadReply { page, has_more }) = reply else { return Ok(None) };
                span.max = span.max.saturating_sub(page.records.len());
                let has_more = has_more && span.max > 0;
                self.deliver(None, page, place, &mut found).await?;
                let last = found.entries.last().map(|entry| entry.id).filter(|_| has_more);
                match last.and_then(|id| if span.is_reversed { id.previous() } else { id.next() }) {
                    Some(next) if span.is_reversed => span.last = next,
                    Some(next) => span.first = next,
                    None => return Ok(Some(found)),
                }
            }
        })
    }

    /// Returns the next entries from an id on, as many as fit into the limits and into one answer of the leader.
    pub fn read(&self, first: RecordId, limits: Limits) -> BoxFuture<'_, Result<Entries>> {
        Box::pin(async move {
            self.service.check_consumer_quota()?;
            let call = ReadPage { span: Span::from(first, limits.count) };
            let call = pin!(self.ask("read_stream", Read, call));
            let mut found = Entries::default();
            let (reply, place) = self.fetch_page(&found, call).await?;
            let Some(ReadReply { mut page, .. }) = reply else { return Ok(found) };
            let mut bytes = 0;
            let fitting = page.records.iter().take_while(|record| {
                bytes += bytes_at_most(&record.0);
                bytes <= limits.bytes
            });
            page.records.truncate(fitting.count().max(1));
            self.deliver(None, page, place, &mut found).await.map(|()| found)
        })
    }

    /// Fetches records for an answer, with the place that they keep until they have their memory. An answer that holds memory
    /// takes no place, because those that have one may be waiting for that memory.
    pub(super) async fn fetch_page<T>(
        &self,
        answer: &Entries,
        call: Pin<&mut impl Future<Output = Result<T>>>,
    ) -> Result<(T, Option<BytePermit>)> {
        if answer.permit.is_some() {
            return Ok((call.await?, None));
        }
        self.service.once_with_answer_place(Places::Entries, call).await
    }

    /// Charges records to the client, and adds them to an answer. One that holds memory must not wait for more.
    pub(super) async fn deliver(
        &self,
        group: Option<&str>,
        Page { records, ids }: Page,
        place: Option<BytePermit>,
        to: &mut Entries,
    ) -> Result<()> {
        if records.is_empty() {
            return Ok(());
        }
        let service = &self.service;
        let memory = service.reader_memory();
        let bytes: usize = records.iter().map(|record| bytes_at_most(&record.0)).sum();
        let needed = bytes + records.len() * ENTRY_BYTES;
        match to.permit.as_mut().map(|permit| memory.budget().try_grow(permit, needed)) {
            None => to.permit = Some(memory.acquire(needed).await?),
            Some(true) => {}
            Some(false) => {
                let count = to.entries.len();
                let topic = &self.topic;
                let text = format!(
                    "there is no memory for more than {count} entries of '{topic}' in one answer; ask for fewer"
                );
                return Err(ApiError::invalid(text));
            }
        }
        drop(place);
        service.pay(QuotaKind::ConsumerByteRate, || bytes).await;
        let tracer = service.tracer();
        for Proto(record) in records.iter().take_while(|_| tracer.is_on()) {
            tracer.deliver((self.topic.as_str(), self.partition.unwrap_or(0)), group, Delivered::Record(record));
        }
        to.entries.extend(records.into_iter().map(|Proto(record)| Entry { id: ids.of(&record), record }));
        Ok(())
    }

    /// Returns when there may be an entry from an id on, also if the stream does not exist yet. Cancel-safe.
    pub fn wait(&self, first: RecordId) -> BoxFuture<'_, Result<()>> {
        let wait = async move {
            if self.ask("read_stream", Read, WaitForEntry { first }).await?.is_none() {
                tokio::select! {
                    () = self.service.router.until(|_| !matches!(self.find_entries(), Ok(None))) => {}
                    () = self.service.shutdown.requested() => return Err(ApiError::new(ErrorCode::ShuttingDown, "the node is stopping")),
                }
            }
            Ok(())
        };
        Box::pin(self.service.while_allowed(self.while_readable(wait)))
    }

    pub fn length(&self) -> BoxFuture<'_, Result<u64>> {
        let call = self.ask("describe_stream", Describe, Length {});
        Box::pin(async move { Ok(call.await?.map_or(0, |reply| reply.count)) })
    }

    /// Returns the counts, and with `has_ends` the first entry and the last.
    pub fn describe(&self, has_ends: bool) -> BoxFuture<'_, Result<Option<(Summary, Entries)>>> {
        Box::pin(async move {
            let operation = if has_ends { Read } else { Describe };
            let mut ends = Entries::default();
            let call = self.ask("describe_stream", operation, calls::Describe { has_ends });
            let (reply, place) = if has_ends { self.fetch_page(&ends, pin!(call)).await? } else { (call.await?, None) };
            let Some(reply) = reply else { return Ok(None) };
            self.deliver(None, reply.ends, place, &mut ends).await?;
            Ok(Some((reply.summary, ends)))
        })
    }

    /// Returns the id behind which entries are new for a reader that begins now. Those that are added while it waits for a leader
    /// count as new.
    pub fn end(&self) -> BoxFuture<'_, Result<RecordId>> {
        Box::pin(async move {
            let began = self.service.clock.instant();
            let Some((first, _)) = self.describe(false).await? else { return Ok(RecordId::MIN) };
            let waited = self.service.clock.instant() - began;
            if waited < SLOW_ANSWER {
                return Ok(first.last_id);
            }
            // The leader's time of a second answer, less the wait for the first, cannot lie before the beginning.
            let Some((second, _)) = self.describe(false).await? else { return Ok(RecordId::MIN) };
            let now = second.at.as_ms().unsigned_abs();
            let ms = now.saturating_sub(u64::try_from(waited.as_millis()).unwrap_or(u64::MAX));
            let is_recent = first.last_id.ms <= now;
            Ok(if is_recent { first.last_id.min(RecordId { ms, sequence: u64::MAX }) } else { first.last_id })
        })
    }

    /// Deletes entries for every reader, and returns an outcome for each.
    pub fn delete_entries(&self, ids: Vec<RecordId>, references: References) -> BoxFuture<'_, Result<Vec<Removal>>> {
        let count = ids.len();
        let call = DeleteEntries { ids, references, acks: false };
        let call = self.ask("delete_entries", Delete, call);
        Box::pin(async move { Ok(call.await?.map_or_else(|| vec![Removal::Missing; count], |reply| reply.removals)) })
    }

    /// Deletes the oldest entries, and returns their number.
    pub fn trim(&self, trim: Trim) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async move {
            let grant = self.service.authorize("trim_stream", &[self.access(Delete)], &String::new)?;
            Ok(grant.end(self.call(None, trim).await)?.map_or(0, |reply| reply.count))
        })
    }

    /// Raises the id that later entries have to exceed.
    pub fn set_last(&self, last: LastId) -> BoxFuture<'_, Result<Option<Result<(), Refused>>>> {
        Box::pin(async move {
            let grant = self.service.authorize("set_last_id", &[self.access(AlterConfigs)], &|| last.id.to_string())?;
            let reply = grant.end(self.call(None, last).await)?;
            Ok(reply.map(|reply| reply.refused.map_or(Ok(()), Err)))
        })
    }
}
