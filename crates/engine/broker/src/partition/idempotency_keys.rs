//! The idempotency keys of a partition: names that clients give their batches, so that a retry is stored once, on
//! whichever connection and node it arrives.
//!
//! A key is an entry of its own, which the writer proposes right before the batch. It counts only if the next batch in
//! the log has the same term and the checksum that the entry names. So a key and its batch are stored together or not at
//! all, and readers see the records as the client sent them.
//!
//! Invariant: the table depends on the log alone. Its time is that of the entries. So the leader of an idle partition writes a key
//! without a batch when many keys have expired.

use std::collections::{HashMap, VecDeque};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use highwater_types::{Offset, Term, Timestamp};

const HOUR_MS: u64 = 60 * 60 * 1_000;
/// The time for which a key is remembered.
const KEPT_MS: u64 = 24 * HOUR_MS;
/// The age from which a key gives way to a new one in a full table. Until then new keys are refused.
const KEPT_MS_MIN: u64 = 2 * HOUR_MS;
/// The time for which a brief key counts: the deduplication interval of SQS.
const BRIEF_MS: u64 = 5 * 60 * 1_000;
/// The fingerprint that marks a key as brief.
const BRIEF: u64 = u64::from_le_bytes(*b"5minutes");
/// The size of a full table. Keys in flight may come on top.
pub(super) const KEYS_MAX: usize = if cfg!(test) { 100 } else { 1_000_000 };
/// Fewer expired keys than this, which take 10 KiB of a checkpoint, are not worth an entry.
const EXPIRED_MIN: usize = if cfg!(test) { 10 } else { 256 };

/// The memory of a key, with the spare room of its two tables.
const KEY_BYTES: usize = 112;

const FORMAT: u8 = 1;
/// The size of the payload of a key's entry.
pub(super) const ENTRY_BYTES: usize = 1 + 16 + 8 + 8 + 4;

/// The hash of a key's text.
pub(super) type Digest = [u8; 16];

/// A key, with what was sent under it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdempotencyKey {
    /// The hash of the client's text.
    pub digest: [u8; 16],
    /// A checksum of the records, which tells a retry from another request with the same key.
    pub fingerprint: u64,
}

impl IdempotencyKey {
    /// Returns a key that counts for exactly five minutes, whatever the records are. Needs feature level 11.
    pub const fn brief(digest: [u8; 16]) -> Self {
        Self { digest, fingerprint: BRIEF }
    }

    const fn is_brief(self) -> bool {
        self.fingerprint == BRIEF
    }
}

/// The entry that precedes the batch of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeyEntry {
    pub(super) key: IdempotencyKey,
    pub(super) at: Timestamp,
    pub(super) batch_crc: u32,
}

impl KeyEntry {
    /// Returns an entry that only advances the time of the table. No client's text has its digest.
    pub(super) const fn without_batch(at: Timestamp) -> Self {
        Self { key: IdempotencyKey { digest: [0; 16], fingerprint: 0 }, at, batch_crc: 0 }
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(ENTRY_BYTES);
        out.put_u8(FORMAT);
        put_key(&mut out, self.key, self.at);
        out.put_u32_le(self.batch_crc);
        out.freeze()
    }

    /// Takes an entry off `bytes`; `None` if its format is unknown or it ends early.
    pub(super) fn decode(bytes: &mut &[u8]) -> Option<Self> {
        bytes.try_get_u8().ok().filter(|format| *format == FORMAT)?;
        let (key, at) = take_key(bytes)?;
        Some(Self { key, at, batch_crc: bytes.try_get_u32_le().ok()? })
    }
}

/// A key whose batch is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StoredKey {
    pub(super) key: IdempotencyKey,
    pub(super) base_offset: Offset,
    at: Timestamp,
}

/// The table of keys.
#[derive(Clone, Debug, Default)]
pub(super) struct IdempotencyKeys {
    lasting: Expiring,
    brief: Expiring,
    /// The key whose batch has not followed yet.
    waiting: Option<(Term, KeyEntry)>,
}

/// Keys of one kind, which are forgotten in the order of their entries.
#[derive(Clone, Debug, Default)]
struct Expiring {
    /// Oldest first.
    stored: VecDeque<StoredKey>,
    /// The newest place of each key in `stored`, plus `forgotten`.
    places: HashMap<Digest, usize>,
    forgotten: usize,
}

impl StoredKey {
    /// A key from a clock that was ahead counts as old, too. It would otherwise drop messages, and keep all later keys in
    /// the table, until its time has come.
    fn age_ms(&self, now: Timestamp) -> u64 {
        now.as_ms().abs_diff(self.at.as_ms())
    }
}

impl Expiring {
    fn get(&self, digest: &Digest) -> Option<&StoredKey> {
        self.stored.get(self.places.get(digest)? - self.forgotten)
    }

    fn may_forget_oldest(&self, now: Timestamp) -> bool {
        self.is_expired(0, now)
    }

    fn is_expired(&self, place: usize, now: Timestamp) -> bool {
        let kept_ms = if self.stored.len() < KEYS_MAX { KEPT_MS } else { KEPT_MS_MIN };
        self.stored.get(place).is_some_and(|it| it.age_ms(now) >= if it.key.is_brief() { BRIEF_MS } else { kept_ms })
    }

    fn forget(&mut self, now: Timestamp) {
        while self.may_forget_oldest(now)
            && let Some(oldest) = self.stored.pop_front()
        {
            // If the clocks of two leaders differ, a brief key can be stored again before it is forgotten.
            if self.places.get(&oldest.key.digest) == Some(&self.forgotten) {
                self.places.remove(&oldest.key.digest);
            }
            self.forgotten += 1;
        }
        if self.stored.capacity() > 4 * self.stored.len().max(EXPIRED_MIN) {
            self.stored.shrink_to_fit();
            self.places.shrink_to_fit();
        }
    }
}

impl IdempotencyKeys {
    pub(super) fn is_empty(&self) -> bool {
        self.lasting.stored.is_empty() && self.brief.stored.is_empty() && self.waiting.is_none()
    }

    pub(super) fn get(&self, digest: &Digest, now: Timestamp) -> Option<&StoredKey> {
        self.lasting.get(digest).or_else(|| self.brief.get(digest).filter(|stored| stored.age_ms(now) < BRIEF_MS))
    }

    /// Returns whether a new key may be proposed.
    pub(super) fn has_room(&self, key: IdempotencyKey, now: Timestamp) -> bool {
        let keys = if key.is_brief() { &self.brief } else { &self.lasting };
        keys.stored.len() < KEYS_MAX || keys.may_forget_oldest(now)
    }

    /// Returns the memory of the keys.
    pub(super) fn bytes(&self) -> usize {
        (self.lasting.stored.len() + self.brief.stored.len()) * KEY_BYTES
    }

    /// Returns the memory that a new key adds: none if it makes the table forget another.
    pub(super) fn growth(&self, now: Timestamp) -> usize {
        if self.lasting.may_forget_oldest(now) || self.brief.may_forget_oldest(now) { 0 } else { KEY_BYTES }
    }

    /// Returns whether the table is so large that its keys should not outlast their time.
    pub(super) fn is_large(&self) -> bool {
        self.lasting.stored.len().max(self.brief.stored.len()) >= EXPIRED_MIN
    }

    /// Returns whether the next key would make the table forget many others.
    pub(super) fn has_many_expired(&self, now: Timestamp) -> bool {
        [&self.lasting, &self.brief].iter().any(|keys| (0..EXPIRED_MIN).all(|place| keys.is_expired(place, now)))
    }

    pub(super) fn apply_key(&mut self, term: Term, entry: KeyEntry) {
        self.lasting.forget(entry.at);
        self.brief.forget(entry.at);
        self.waiting = Some((term, entry));
    }

    /// Applies a batch. One that compaction has changed has no checksum to compare.
    pub(super) fn apply_batch(&mut self, term: Term, crc: Option<u32>, base_offset: Offset) {
        if let Some((key_term, KeyEntry { key, at, batch_crc })) = self.waiting.take()
            && (key_term, batch_crc) == (term, crc.unwrap_or(batch_crc))
        {
            self.push(StoredKey { key, base_offset, at });
        }
    }

    fn push(&mut self, stored: StoredKey) {
        let keys = if stored.key.is_brief() { &mut self.brief } else { &mut self.lasting };
        keys.places.insert(stored.key.digest, keys.forgotten + keys.stored.len());
        keys.stored.push_back(stored);
    }

    pub(super) fn encode(&self, out: &mut BytesMut) {
        out.put_u8(self.waiting.is_some().into());
        if let Some((term, entry)) = &self.waiting {
            out.put_u64_le(term.get());
            out.put_slice(&entry.encode());
        }
        out.put_u64_le((self.lasting.stored.len() + self.brief.stored.len()) as u64);
        for stored in self.lasting.stored.iter().chain(&self.brief.stored) {
            put_key(out, stored.key, stored.at);
            out.put_u64_le(stored.base_offset.get());
        }
    }

    /// Takes a table off `bytes`; `None` if it ends early.
    pub(super) fn decode(bytes: &mut &[u8]) -> Option<Self> {
        let mut table = Self::default();
        if bytes.try_get_u8().ok()? != 0 {
            table.waiting = Some((Term::new(bytes.try_get_u64_le().ok()?), KeyEntry::decode(bytes)?));
        }
        for _ in 0..bytes.try_get_u64_le().ok()? {
            let (key, at) = take_key(bytes)?;
            table.push(StoredKey { key, at, base_offset: Offset::new(bytes.try_get_u64_le().ok()?)? });
        }
        Some(table)
    }
}

fn put_key(out: &mut BytesMut, key: IdempotencyKey, at: Timestamp) {
    out.put_slice(&key.digest);
    out.put_u64_le(key.fingerprint);
    out.put_i64_le(at.as_ms());
}

fn take_key(bytes: &mut &[u8]) -> Option<(IdempotencyKey, Timestamp)> {
    let digest = bytes.try_get_u128_le().ok()?.to_le_bytes();
    let key = IdempotencyKey { digest, fingerprint: bytes.try_get_u64_le().ok()? };
    Some((key, Timestamp::from_ms(bytes.try_get_i64_le().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TERM: Term = Term::new(1);

    fn hour(hours: u64) -> Timestamp {
        Timestamp::from_ms(0).plus_ms(hours * HOUR_MS)
    }

    fn entry(number: u8, at: Timestamp) -> KeyEntry {
        KeyEntry { key: IdempotencyKey { digest: [number; 16], fingerprint: 9 }, at, batch_crc: 7 }
    }

    fn store(table: &mut IdempotencyKeys, number: u8, at: Timestamp) {
        table.apply_key(TERM, entry(number, at));
        table.apply_batch(TERM, Some(7), Offset::new(number.into()).unwrap());
    }

    fn offset(table: &IdempotencyKeys, number: u8) -> Option<u64> {
        table.get(&[number; 16], hour(0)).map(|stored| stored.base_offset.get())
    }

    #[test]
    fn a_key_whose_batch_was_lost_does_not_count() {
        for (term, crc) in [(Term::new(2), 7), (TERM, 8)] {
            let mut table = IdempotencyKeys::default();
            table.apply_key(TERM, entry(1, hour(0)));
            table.apply_batch(term, Some(crc), Offset::ZERO);
            table.apply_batch(TERM, Some(7), Offset::ZERO);
            assert!(table.is_empty());
        }
    }

    #[test]
    fn keys_last_a_day_and_two_hours_in_a_full_table() {
        let mut table = IdempotencyKeys::default();
        store(&mut table, 0, hour(0));
        store(&mut table, 1, hour(23));
        assert_eq!(offset(&table, 0), Some(0));
        (2..=100).for_each(|number| store(&mut table, number, hour(24)));
        assert_eq!([0, 1, 100].map(|number| offset(&table, number)), [None, Some(1), Some(100)]);
        let key = entry(101, hour(24)).key;
        assert!(!table.has_room(key, hour(24)) && table.has_room(key, hour(25)));
        store(&mut table, 101, hour(30));
        assert_eq!([1, 2, 101].map(|number| offset(&table, number)), [None, Some(2), Some(101)]);
    }

    #[test]
    fn an_entry_without_a_batch_removes_only_expired_keys() {
        let mut table = IdempotencyKeys::default();
        (1..=50).for_each(|number| store(&mut table, number, hour(0)));
        store(&mut table, 51, hour(5));
        assert!(table.is_large() && !table.has_many_expired(hour(23)) && table.has_many_expired(hour(24)));
        table.apply_key(TERM, KeyEntry::without_batch(hour(24)));
        store(&mut table, 52, hour(24));
        assert_eq!([50, 51, 52].map(|number| offset(&table, number)), [None, Some(51), Some(52)]);
        assert!(!table.is_large() && table.lasting.stored.capacity() < 10);
    }

    #[test]
    fn a_brief_key_counts_for_five_minutes_behind_a_lasting_one() {
        let (mut table, key) = (IdempotencyKeys::default(), IdempotencyKey::brief([1; 16]));
        store(&mut table, 0, hour(0));
        for at in [hour(1), hour(2)] {
            table.apply_key(TERM, KeyEntry { key, at, batch_crc: 7 });
            table.apply_batch(TERM, Some(7), Offset::ZERO);
            let mut bytes = BytesMut::new();
            table.encode(&mut bytes);
            table = IdempotencyKeys::decode(&mut &bytes[..]).unwrap();
            assert_eq!([299_999, 300_000].map(|ms| table.get(&key.digest, at.plus_ms(ms)).is_some()), [true, false]);
            assert_eq!((table.lasting.stored.len(), table.brief.stored.len()), (1, 1));
        }
    }

    #[test]
    fn keys_from_a_clock_that_was_ahead_block_nothing() {
        let (mut table, brief) = (IdempotencyKeys::default(), IdempotencyKey::brief([200; 16]));
        (0..100).for_each(|number| store(&mut table, number, hour(1_000)));
        table.apply_key(TERM, KeyEntry { key: brief, at: hour(1_000), batch_crc: 7 });
        table.apply_batch(TERM, Some(7), Offset::ZERO);
        assert!(table.get(&brief.digest, hour(1_000)).is_some() && table.get(&brief.digest, hour(1)).is_none());
        assert!(table.has_room(entry(100, hour(1)).key, hour(1)));
    }

    #[test]
    fn a_checkpoint_may_lie_between_a_key_and_its_batch() {
        let (mut table, mut bytes) = (IdempotencyKeys::default(), BytesMut::new());
        store(&mut table, 1, Timestamp::from_ms(5));
        table.apply_key(TERM, entry(2, Timestamp::from_ms(6)));
        table.encode(&mut bytes);
        let wide = u64::to_le_bytes;
        let waiting: [&[u8]; 7] = [&[1], &wide(1), &[1], &[2; 16], &wide(9), &wide(6), &[7, 0, 0, 0]];
        let stored: [&[u8]; 5] = [&wide(1), &[1; 16], &wide(9), &wide(5), &wide(1)];
        assert_eq!(bytes, [waiting.concat(), stored.concat()].concat(), "the format on disk");
        assert!((0..bytes.len()).all(|end| IdempotencyKeys::decode(&mut &bytes[..end]).is_none()));
        let mut restored = IdempotencyKeys::decode(&mut &bytes[..]).unwrap();
        restored.apply_batch(TERM, Some(7), Offset::new(2).unwrap());
        assert_eq!([1, 2].map(|number| offset(&restored, number)), [Some(1), Some(2)]);
    }
}
