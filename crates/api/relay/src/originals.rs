//! Lets the copies of a message share their memory again, after another node has sent one for each queue. That node has
//! charged the message only once.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use highwater_routing::message::Message;

/// A smaller message is not worth the search, because it takes little more than the tracking of its copy.
const SHARED_BYTES_MIN: usize = 1 << 10;
/// The number of entries from which those of stored messages are removed.
const SWEEP_FROM: usize = 64;

/// The first copy of each message, by the id in its stamp.
#[derive(Default)]
pub(crate) struct Originals {
    by_id: BTreeMap<(u64, u64), Weak<Message>>,
    in_use_lately: usize,
}

impl Originals {
    /// Replaces a message with an earlier copy of it, if this node still has one.
    pub(crate) fn share(&mut self, id: (u64, u64), message: &mut Arc<Message>) {
        if message.size() < SHARED_BYTES_MIN {
            return;
        }
        if self.by_id.len() >= SWEEP_FROM.max(2 * self.in_use_lately) {
            self.by_id.retain(|_, original| original.strong_count() > 0);
            self.in_use_lately = self.by_id.len();
        }
        let known = self.by_id.entry(id).or_default();
        match known.upgrade() {
            Some(original) if original == *message => *message = original,
            _ => *known = Arc::downgrade(message),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_messages_are_shared_and_stored_ones_are_forgotten() {
        let mut originals = Originals::default();
        let mut arrive = |number: u64, byte: u8| {
            let mut message = Arc::new(Message { body: vec![byte; SHARED_BYTES_MIN].into(), ..Message::default() });
            originals.share((1, number), &mut message);
            message
        };
        let first = arrive(0, 1);
        for number in 1..1_000 {
            arrive(number, 1);
        }
        assert!(Arc::ptr_eq(&first, &arrive(0, 1)));
        assert_ne!(first, arrive(0, 2));
        assert!(originals.by_id.len() <= SWEEP_FROM);
    }
}
