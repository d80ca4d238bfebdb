//! The leases with which this node has answered requests that clients may repeat, because the answer can get lost.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_api_core::locked;
use highwater_groups::queue::Lease;
use highwater_types::TopicPartition;
use tokio::time::Instant;

const LIFETIME: Duration = Duration::from_secs(5 * 60);
/// Beyond this, the oldest are forgotten. A client repeats a request within seconds, if at all.
const ANSWERS_MAX: usize = 20_000;

type Key = Arc<(TopicPartition, String)>;

#[derive(Clone, Debug)]
pub(super) struct Given {
    pub(super) leases: Vec<Lease>,
    /// The size of their messages.
    pub(super) bytes: usize,
    at: Instant,
}

#[derive(Debug, Default)]
struct Answers {
    by_key: BTreeMap<Key, Given>,
    /// The oldest first. A key that was used again is here twice.
    keys: VecDeque<(Key, Instant)>,
}

#[derive(Debug, Default)]
pub(crate) struct Repeats(Mutex<Answers>);

impl Repeats {
    pub(super) fn get(&self, partition: TopicPartition, id: &str, now: Instant) -> Option<Given> {
        locked(&self.0).by_key.get(&(partition, id.to_owned())).filter(|given| now < given.at + LIFETIME).cloned()
    }

    pub(super) fn note(&self, partition: TopicPartition, id: &str, (leases, bytes): (Vec<Lease>, usize), now: Instant) {
        let Answers { by_key, keys } = &mut *locked(&self.0);
        let key = Arc::new((partition, id.to_owned()));
        by_key.insert(Arc::clone(&key), Given { leases, bytes, at: now });
        keys.push_back((key, now));
        while (keys.len() > ANSWERS_MAX || keys.front().is_some_and(|(_, at)| *at + LIFETIME <= now))
            && let Some((key, at)) = keys.pop_front()
        {
            if by_key.get(&key).is_some_and(|given| given.at == at) {
                by_key.remove(&key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::{PartitionId, TopicId};

    use super::*;

    fn partition(number: u32) -> TopicPartition {
        TopicPartition { topic: TopicId::from_bytes([1; 16]), partition: PartitionId::new(number) }
    }

    #[test]
    fn an_answer_is_kept_for_five_minutes_or_until_newer_ones_need_its_room() {
        let (repeats, topic, start) =
            (Repeats::default(), partition(0), highwater_runtime::clock::Clock::system().instant());
        repeats.note(topic, "first", (Vec::new(), 7), start);
        assert_eq!(repeats.get(topic, "first", start + LIFETIME / 2).map(|given| given.bytes), Some(7));
        assert!(repeats.get(topic, "first", start + LIFETIME).is_none());
        assert!(repeats.get(partition(1), "first", start).is_none());
        (0..ANSWERS_MAX).for_each(|id| repeats.note(topic, &id.to_string(), (Vec::new(), 0), start));
        assert!(repeats.get(topic, "first", start).is_none());
        assert_eq!(locked(&repeats.0).by_key.len(), ANSWERS_MAX);
    }
}
