//! What a queue with a length limit can take. Beyond it, a replay or a redrive would push out messages that no worker has seen.

use crate::Declared;

pub(crate) struct Room {
    messages: u64,
    bytes: u64,
    is_empty: bool,
}

fn limits_of(queue: Option<&Declared>) -> (Option<u64>, Option<u64>) {
    match queue {
        Some(Declared::Amqp(queue)) => (queue.options.max_length, queue.options.max_length_bytes),
        _ => (None, None),
    }
}

impl Room {
    pub(crate) fn is_limited(queue: &Declared) -> bool {
        limits_of(Some(queue)) != (None, None)
    }

    /// Takes the number of messages that the queue has.
    pub(crate) fn of(queue: Option<&Declared>, open: u64) -> Self {
        let (messages_max, bytes_max) = limits_of(queue);
        // Only the host knows the size of the open messages.
        let bytes = bytes_max.map_or(u64::MAX, |max| if open == 0 { max } else { 0 });
        Self { messages: messages_max.map_or(u64::MAX, |max| max.saturating_sub(open)), bytes, is_empty: open == 0 }
    }

    /// Returns whether a message with a body of this size fits, after those that were taken before.
    pub(crate) fn take(&mut self, bytes: usize) -> bool {
        let bytes = (bytes as u64).max(1);
        let fits = std::mem::take(&mut self.is_empty) || self.messages > 0 && self.bytes >= bytes;
        (self.messages, self.bytes) = (self.messages.saturating_sub(1), self.bytes.saturating_sub(bytes));
        fits
    }
}
