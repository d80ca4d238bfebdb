//! The sending half of a connection: channels add frames, and one task writes all that have gathered.
//!
//! Invariant: whoever adds frames at a client's request waits for room first, so a client that does not read costs a
//! bounded amount of memory.

use std::io::{self, IoSlice};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use highwater_amqp_wire::{Code, Exception, Method, Output};
use highwater_net::WriteHalf;
use highwater_runtime::admission::BytePermit;
use tokio::io::AsyncWriteExt;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::limits::UNSENT_BYTES_MAX;

#[derive(Default)]
pub(crate) struct Outbox {
    state: Mutex<State>,
    filled: Notify,
    emptied: Notify,
    /// The number of writes, which shows whether a slow client still reads.
    writes: AtomicU64,
}

#[derive(Default)]
struct State {
    frames: Output,
    /// For the messages among these frames.
    permits: Vec<BytePermit>,
    phase: Phase,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    #[default]
    Open,
    /// The channels finish what was received. Nothing is delivered, and nobody waits for room.
    Ending,
    /// Further frames are discarded.
    Sealed,
}

impl Outbox {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds frames, which stay together.
    pub(crate) fn add(&self, write: impl FnOnce(&mut Output)) {
        self.add_holding(None, write);
    }

    /// Does the same, and keeps a permit until they are written.
    pub(crate) fn add_holding(&self, permit: Option<BytePermit>, write: impl FnOnce(&mut Output)) {
        let mut state = self.state();
        if state.phase != Phase::Sealed {
            if state.frames.is_empty() {
                self.filled.notify_one();
            }
            write(&mut state.frames);
            state.permits.extend(permit);
        }
    }

    pub(crate) fn send(&self, channel: u16, method: &Method) {
        self.add(|frames| frames.method(channel, method));
    }

    pub(crate) fn is_ending(&self) -> bool {
        self.state().phase != Phase::Open
    }

    /// Returns whether the connection is open and has room.
    pub(crate) fn takes_deliveries(&self) -> bool {
        let state = self.state();
        state.phase == Phase::Open && state.frames.len() < UNSENT_BYTES_MAX
    }

    /// Waits until there is room, or the connection ends. Everybody who waited gets a turn, even if another has used the
    /// room meanwhile, so that a busy channel cannot starve the others.
    pub(crate) async fn room(&self) {
        let emptied = self.emptied.notified();
        if !self.takes_deliveries() && !self.is_ending() {
            emptied.await;
        }
    }

    /// Waits for room, unless the client reads nothing for the time of `patience`.
    pub(crate) async fn room_within(&self, patience: Duration) -> Result<(), Exception> {
        loop {
            let writes = self.writes.load(Ordering::Relaxed);
            if timeout(patience, self.room()).await.is_ok() {
                return Ok(());
            }
            if writes == self.writes.load(Ordering::Relaxed) {
                let text = format!("the client sends requests, but has read nothing for {patience:?}");
                return Err(Exception::new(Code::ResourceError, text));
            }
        }
    }

    /// Stops deliveries.
    pub(crate) fn end(&self) {
        self.enter(Phase::Ending, |_| ());
    }

    /// Adds the last frame.
    pub(crate) fn seal(&self, last: impl FnOnce(&mut Output)) {
        self.enter(Phase::Sealed, last);
    }

    fn enter(&self, phase: Phase, last: impl FnOnce(&mut Output)) {
        let mut state = self.state();
        if state.phase < phase {
            state.phase = phase;
            last(&mut state.frames);
        }
        self.filled.notify_one();
        self.emptied.notify_waiters();
    }

    /// Sends two heartbeats in each interval, whenever they are wanted. Never ends.
    pub(crate) async fn beat(
        self: Arc<Self>,
        interval: Duration,
        heartbeat: fn(&mut Output),
        is_wanted: impl Fn() -> bool,
    ) {
        loop {
            sleep(interval / 2).await;
            let is_wanted = is_wanted();
            self.add(|frames| {
                if is_wanted && frames.is_empty() {
                    heartbeat(frames);
                }
            });
        }
    }

    /// Writes frames up to the last one, and returns the stream, which is still open.
    ///
    /// An error does not end the connection: the client's last messages may still wait to be read.
    pub(crate) async fn write_to(self: Arc<Self>, mut stream: WriteHalf) -> WriteHalf {
        loop {
            self.filled.notified().await;
            let (frames, _permits, phase) = {
                let mut state = self.state();
                (state.frames.take(), std::mem::take(&mut state.permits), state.phase)
            };
            if frames.len() >= UNSENT_BYTES_MAX {
                self.emptied.notify_waiters();
            }
            if self.write(&mut stream, &frames).await.is_err() || phase == Phase::Sealed {
                self.seal(|_| ());
                return stream;
            }
        }
    }

    async fn write(&self, stream: &mut WriteHalf, frames: &Output) -> io::Result<()> {
        let mut pieces: Vec<_> = frames.pieces().map(IoSlice::new).collect();
        let mut rest = pieces.as_mut_slice();
        while !rest.is_empty() {
            match stream.write_vectored(rest).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => IoSlice::advance_slices(&mut rest, written),
            }
            self.writes.fetch_add(1, Ordering::Relaxed);
        }
        // An encrypted stream may still hold the last bytes.
        stream.flush().await
    }
}
