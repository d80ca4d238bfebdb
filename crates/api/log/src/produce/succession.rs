//! Ends a stream of forwarded batches when its successor opens.
//!
//! Why: a node gives up a stream whose connection stands still, and continues the client's stream on another one. If the
//! first connection recovers, its batches arrive after later ones, and would be stored out of order.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use highwater_api_core::forward::StreamKey;
use highwater_api_core::locked;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The forwarded streams that this node serves. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub struct ForwardedStreams(Arc<Mutex<HashMap<StreamKey, Arc<Signals>>>>);

#[derive(Debug, Default)]
struct Signals {
    replaced: CancellationToken,
    ended: CancellationToken,
}

/// The place of a stream among those with its key, until it is dropped.
#[derive(Debug)]
pub struct Turn {
    streams: ForwardedStreams,
    key: StreamKey,
    own: Arc<Signals>,
    predecessor: Option<Arc<Signals>>,
    _ends: DropGuard,
}

impl ForwardedStreams {
    /// Registers a stream, and tells its predecessor to end.
    pub fn open(&self, key: StreamKey) -> Turn {
        let own = Arc::new(Signals::default());
        let predecessor = self.lock().insert(key, Arc::clone(&own)).inspect(|earlier| earlier.replaced.cancel());
        Turn { streams: self.clone(), key, _ends: own.ended.clone().drop_guard(), own, predecessor }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<StreamKey, Arc<Signals>>> {
        locked(&self.0)
    }
}

impl Turn {
    /// Serves the stream once its predecessor has ended. Returns `None` if a successor opens before it is done.
    pub async fn run<T>(self, serve: impl Future<Output = T>) -> Option<T> {
        if let Some(predecessor) = &self.predecessor {
            predecessor.ended.cancelled().await;
        }
        tokio::select! {
            biased;
            () = self.own.replaced.cancelled() => None,
            done = serve => Some(done),
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut streams = self.streams.lock();
        if streams.get(&self.key).is_some_and(|newest| Arc::ptr_eq(newest, &self.own)) {
            streams.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_stream_serves_nothing_once_its_successor_has_opened() {
        let streams = ForwardedStreams::default();
        let (first, other) = (streams.open(1), streams.open(2));
        let mut second = Box::pin(streams.open(1).run(ready("second")));
        assert_eq!((&mut second).now_or_never(), None, "the first one may be about to queue a batch");
        assert_eq!(first.run(ready("late")).now_or_never(), Some(None));
        assert_eq!(second.now_or_never(), Some(Some("second")));
        assert_eq!(other.run(ready("other")).now_or_never(), Some(Some("other")));
        assert!(streams.lock().is_empty());
    }
}
