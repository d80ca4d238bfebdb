//! Counts the traffic to other nodes where it is sent.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The traffic that this node has sent since it started, requests and replies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Frames, each of which holds one message or several.
    pub frames: u64,
    pub messages: u64,
    /// Bytes, without the overhead of the transport.
    pub bytes: u64,
}

/// The counters of the traffic. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counters(Arc<[AtomicU64; 3]>);

impl Counters {
    pub(crate) fn add(&self, messages: u64, bytes: usize) {
        let [all_frames, all_messages, all_bytes] = &*self.0;
        all_frames.fetch_add(1, Ordering::Relaxed);
        all_messages.fetch_add(messages, Ordering::Relaxed);
        all_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn read(&self) -> Traffic {
        let [frames, messages, bytes] = &*self.0;
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Traffic { frames: read(frames), messages: read(messages), bytes: read(bytes) }
    }
}
