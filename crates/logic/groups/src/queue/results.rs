//! The results that workers leave with their acks, for all queue groups of a partition.
//!
//! Bounded: by [`RESULTS_BYTES_MAX`]. At the limit, the results that would expire first give way, because refusing an
//! ack would have its message processed again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use highwater_types::wire::{DecodeError, Field as _, Fields};
use highwater_types::{Offset, Timestamp, message};

use super::limits::RESULTS_BYTES_MAX;
use super::record::Change;
use crate::consumer::ids::GroupId;

/// The memory that a result takes beside its texts.
const OVERHEAD_BYTES: usize = 256;
/// An offset that no log reaches.
const NO_MESSAGE: Offset = Offset::MAX;

/// What a worker made of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageResult {
    pub value: Bytes,
    /// Its media type; empty if the worker named none.
    pub content_type: String,
    /// The time for which it is kept after the ack, in milliseconds.
    pub keep_ms: u64,
}

message! { MessageResult { value = 1, content_type = 2, keep_ms = 3 } }

type Key = (GroupId, Offset);

/// The results, each with the time at which it expires.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Results {
    by_message: BTreeMap<Key, (Timestamp, MessageResult)>,
    by_expiry: BTreeSet<(Timestamp, Key)>,
    bytes: usize,
}

impl Results {
    pub(super) fn get(&self, key: &Key, now: Timestamp) -> Option<&MessageResult> {
        self.by_message.get(key).filter(|(expires_at, _)| now < *expires_at).map(|(_, result)| result)
    }

    /// Keeps the result of an ack, and forgets those that had expired by then.
    pub(super) fn keep(&mut self, key: Key, result: MessageResult, acked_at: Timestamp) {
        self.remove(&key);
        let room = RESULTS_BYTES_MAX.saturating_sub(weight_bytes(&key, &result));
        while let Some((expires_at, first)) = self.by_expiry.first().cloned()
            && (expires_at <= acked_at || self.bytes > room)
        {
            self.remove(&first);
        }
        self.insert(key, acked_at.plus_ms(result.keep_ms), result);
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the expiry and the group of the last result that has to give way for the others to fit into `bytes_max`.
    pub(super) fn last_beyond(&self, bytes_max: usize) -> Option<(Timestamp, &GroupId)> {
        let mut left = self.bytes;
        let mut last = None;
        for (expires_at, key) in &self.by_expiry {
            if left <= bytes_max {
                break;
            }
            left -= weight_bytes(key, &self.by_message.get(key)?.1);
            // What an eviction leaves behind is no reason for the next one.
            if key.1 != NO_MESSAGE {
                last = Some((*expires_at, &key.0));
            }
        }
        last
    }

    /// Returns the results that others lack, each with the time of its ack.
    pub(super) fn beyond<'a>(
        &'a self,
        others: &'a Self,
    ) -> impl Iterator<Item = (&'a Key, &'a MessageResult, Timestamp)> {
        let missing = self.by_message.iter().filter(|(key, kept)| others.by_message.get(key) != Some(kept));
        missing.map(|(key, (expires_at, result))| {
            (key, result, Timestamp::from_ms(expires_at.as_ms().saturating_sub_unsigned(result.keep_ms)))
        })
    }

    pub(super) fn remove_group(&mut self, group: &GroupId) {
        let keys: Vec<Key> = self.by_message.keys().filter(|(of, _)| of == group).cloned().collect();
        keys.iter().for_each(|key| self.remove(key));
    }

    fn insert(&mut self, key: Key, expires_at: Timestamp, result: MessageResult) {
        self.bytes += weight_bytes(&key, &result);
        self.by_expiry.insert((expires_at, key.clone()));
        self.by_message.insert(key, (expires_at, result));
    }

    fn remove(&mut self, key: &Key) {
        if let Some((expires_at, result)) = self.by_message.remove(key) {
            self.bytes -= weight_bytes(key, &result);
            self.by_expiry.remove(&(expires_at, key.clone()));
        }
    }
}

/// Returns the change that evicts the results which expire up to a time. It is an empty result that was acked at that time, so
/// that every release with results applies it in the same way.
pub(super) fn eviction(through: Timestamp) -> Change {
    let result = MessageResult { value: Bytes::new(), content_type: String::new(), keep_ms: 0 };
    Change::ResultKept { offset: NO_MESSAGE, result, at: through }
}

fn weight_bytes((group, _): &Key, result: &MessageResult) -> usize {
    OVERHEAD_BYTES + group.as_str().len() + result.value.len() + result.content_type.len()
}

/// Writes the results into the image: one field each, so that an image without results has none.
pub(super) fn write(results: &Results, number: u32, out: &mut Vec<u8>) {
    results.by_message.write(number, out);
}

pub(super) fn read(fields: &Fields<'_>, number: u32) -> Result<Arc<Results>, DecodeError> {
    let mut results = Results::default();
    for (key, (expires_at, result)) in BTreeMap::read(fields, number)? {
        results.insert(key, expires_at, result);
    }
    Ok(Arc::new(results))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::amendment::Amendments;
    use crate::queue::{QueueRecord, QueuesImage, record};

    fn group() -> GroupId {
        GroupId::new("pdf").unwrap()
    }

    /// Replays a change as it comes back from the log.
    fn replay(image: &mut QueuesImage, change: Change) {
        image.replay(&record::decode(&record::encode(&[QueueRecord { group: group(), change }])).unwrap()[0]);
    }

    fn with_results(results: &[(usize, u64)]) -> QueuesImage {
        let mut image = QueuesImage::default();
        replay(&mut image, Change::Configured { config: Box::default(), start: Offset::ZERO });
        for (offset, &(bytes, keep_ms)) in (0..).zip(results) {
            let result = MessageResult { value: vec![1; bytes].into(), content_type: String::new(), keep_ms };
            let (offset, at) = (Offset::new(offset).unwrap(), Timestamp::from_ms(0));
            replay(&mut image, Change::ResultKept { offset, result, at });
        }
        image
    }

    fn kept(image: &QueuesImage, now_ms: i64) -> Vec<u64> {
        let result = |offset: &u64| image.result(&group(), Offset::new(*offset).unwrap(), Timestamp::from_ms(now_ms));
        (0..9).filter(|offset| result(offset).is_some()).collect()
    }

    #[test]
    fn a_result_outlasts_a_checkpoint_but_not_its_time_or_its_group() {
        let image = with_results(&[(0, 10), (3, 20)]);
        let mut restored = QueuesImage::from_bytes(&image.to_bytes()).unwrap();
        assert_eq!(restored, image);
        assert_eq!([9, 10, 20].map(|now_ms| kept(&restored, now_ms)), [vec![0, 1], vec![1], vec![]]);
        replay(&mut restored, Change::Deleted);
        assert_eq!(restored, QueuesImage::default());
    }

    #[test]
    fn an_eviction_takes_the_results_that_expire_first_and_is_not_repeated() {
        let mut image = with_results(&[(9_000, 30), (9_000, 10), (9_000, 20)]);
        for (bytes_max, left) in [(20_000, vec![0, 2]), (0, vec![])] {
            let (decided, _) = Amendments::new(&image).decide(image.eviction_to(bytes_max).unwrap());
            replay(&mut image, decided.change);
            assert_eq!(kept(&image, 0), left);
            assert_eq!(image.eviction_to(bytes_max), None);
            assert_eq!(QueuesImage::from_bytes(&image.to_bytes()).unwrap(), image);
        }
    }

    #[test]
    fn at_the_limit_the_result_that_expires_first_gives_way() {
        let third = RESULTS_BYTES_MAX / 3;
        assert_eq!(kept(&with_results(&[(third, 30), (third, 20), (third, 10)]), 0), [0, 2]);
    }
}
