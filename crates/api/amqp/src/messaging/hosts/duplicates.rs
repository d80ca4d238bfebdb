//! Keeps a publication that is repeated after a change of leader from being stored twice.
//!
//! Each record has the id of its publication in a header. Repetitions are rare, so there is no table of ids: the host looks
//! through the records since the first attempt.
//!
//! Invariant: in doubt a publication is stored again, never dropped. Other protocols can set the header, so a record counts
//! only if it also holds the same message.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use bytes::Bytes;
use highwater_api_core::Result;
use highwater_api_relay::protocol::{Stamp, Stored};
use highwater_broker::partition::{PartitionHandle, Position, RecordsError};
use highwater_broker::planted::{Bug, is_planted};
use highwater_routing::message::Message;
use highwater_types::batch::Record;
use highwater_types::{Offset, Timestamp};
use tokio::time::timeout;

use super::attached::Attached;
use super::writer::{Incoming, LogWriter, as_stored};

/// The header with the id.
pub(super) const PUBLICATION: &str = "amqp.publication";
/// How far the clock of a former leader may be behind that of the sender.
const SKEW_MS: i64 = 2_000;
/// The most records that are searched, counted from the end.
const SEARCHED_MAX: u64 = 500_000;
const RECORDS_PER_READ: usize = 2_048;
/// The longest wait for records in the bucket. After it, only those on disk are searched.
const BUCKET_WAIT: Duration = Duration::from_secs(1);

/// Returns the value of the header.
pub(super) fn id_of(stamp: &Stamp) -> Bytes {
    BASE64_URL_SAFE_NO_PAD.encode([stamp.id.0, stamp.id.1].map(u64::to_be_bytes).as_flattened()).into()
}

impl LogWriter {
    /// Confirms and removes the publications that the partition has already.
    pub(super) async fn remove_duplicates(&mut self, incoming: &mut Vec<Incoming>, links: &Attached) -> Result<()> {
        self.find_overtaken(incoming, links);
        let repeated = incoming
            .iter()
            .map(|one| &one.publication)
            .filter(|one| one.stamp.is_repeated && !is_planted(Bug::RepeatedPublicationStored));
        let Some(since) = repeated.clone().map(|one| one.stamp.since).min() else { return Ok(()) };
        let wanted = repeated.map(|one| (id_of(&one.stamp), Arc::clone(&one.message))).collect();
        poll_fn(|context| self.poll_confirm(context, links)).await?;
        let found = Box::pin(search(&self.replica.handle, since, wanted, self.has_keys())).await?;
        let stored = incoming.extract_if(.., |one| found.contains(&id_of(&one.publication.stamp)));
        links.confirm(&stored.map(|one| one.receipt()).collect::<Vec<_>>(), &Stored::Yes {});
        Ok(())
    }

    /// A former leader's first attempt to move a dead letter can arrive after its successor's repetition. It was attached here
    /// before it lost the lead, so this host has seen that repetition.
    fn find_overtaken(&mut self, incoming: &mut Vec<Incoming>, links: &Attached) {
        let dead_letters = incoming.iter().map(|one| &one.publication).filter(|one| one.is_dead_letter);
        let latest = dead_letters.filter(|one| one.stamp.is_repeated).map(|one| one.stamp.since).max();
        self.repeated_until = self.repeated_until.max(latest);
        let mut seen = BTreeSet::new();
        let twins = incoming.extract_if(.., |Incoming { publication: one, .. }| {
            one.stamp.is_repeated |= one.is_dead_letter && Some(one.stamp.since) <= self.repeated_until;
            one.is_dead_letter && one.stamp.is_repeated && !seen.insert(one.stamp.id)
        });
        // Their senders try again, when the search can find the first of the two.
        for twin in twins {
            links.confirm(&[twin.receipt()], &Stored::failed("another node is moving them"));
        }
    }
}

/// Returns those of the ids that committed records have.
async fn search(
    handle: &PartitionHandle,
    since: Timestamp,
    mut wanted: BTreeMap<Bytes, Arc<Message>>,
    has_keys: bool,
) -> Result<BTreeSet<Bytes>> {
    let lookup = handle.resolve(Position::Timestamp(Timestamp::from_ms(since.as_ms().saturating_sub(SKEW_MS))));
    let first = match timeout(BUCKET_WAIT, lookup).await {
        Ok(Ok(found)) => found.offset,
        Ok(Err(error)) if !error.is_of_these_records() => return Err(error.into()),
        _ => handle.remote_part().local_start,
    };
    let end = handle.last_stable().get();
    let mut next = first.get().max(end.saturating_sub(SEARCHED_MAX));
    let mut found = BTreeSet::new();
    while next < end && !wanted.is_empty() {
        let offsets: Vec<Offset> = (next..end).filter_map(Offset::new).take(RECORDS_PER_READ).collect();
        let (records, searched) = match handle.records_within(&offsets, 1, BUCKET_WAIT).await {
            Err(RecordsError::Read(error))
                if error.is_of_these_records() && next < handle.remote_part().local_start.get() =>
            {
                next = handle.remote_part().local_start.get();
                continue;
            }
            read => read?,
        };
        found.extend(records.iter().filter_map(|record| take_stored(&mut wanted, record, has_keys)));
        next += searched.max(1) as u64;
        tokio::task::yield_now().await;
    }
    Ok(found)
}

/// Removes the publication that a record stores, and returns its id.
fn take_stored(wanted: &mut BTreeMap<Bytes, Arc<Message>>, record: &Record, has_keys: bool) -> Option<Bytes> {
    // The id is the last header.
    let id = record.headers.last().filter(|last| last.name.as_str() == PUBLICATION)?.value.as_ref()?;
    wanted.get(id).filter(|message| *as_stored(message, has_keys) == Message::from_record(record, ""))?;
    wanted.remove_entry(id).map(|(id, _)| id)
}

#[cfg(test)]
mod tests {
    use highwater_types::batch::{BatchBuilder, Compression, records};

    use super::*;

    #[test]
    fn a_record_with_the_id_of_another_message_is_no_duplicate() {
        let message = Message { routing_key: "q".into(), body: "real".into(), ..Message::default() };
        let record_with = |body: &[u8]| {
            let (mut headers, mut builder) = (Vec::new(), BatchBuilder::with_capacity(Compression::None, 0));
            message.record_headers(&mut headers);
            headers.push((PUBLICATION.into(), "id".into()));
            let headers: Vec<_> = headers.into_iter().map(|(name, value)| (name, Some(value))).collect();
            builder.append(Timestamp::from_ms(0), None, Some(body), &headers).unwrap();
            records(builder.finish().unwrap()).unwrap().next().unwrap().unwrap()
        };
        let mut wanted = BTreeMap::from([("id".into(), Arc::new(message.clone()))]);
        assert_eq!(take_stored(&mut wanted, &record_with(b"forged"), false), None);
        assert_eq!(take_stored(&mut wanted, &record_with(b"real"), false), Some("id".into()));
    }
}
