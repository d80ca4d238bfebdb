//! Writes the messages of one lane, several to a frame.
//!
//! Messages that were queued while a frame was being sent share the next one. A message that may wait does so only
//! while the lane is in use: on an idle lane it is sent at once.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::frame::{Frame, FrameWriter};
use super::message::{self, Kind, Message};
use super::traffic::Counters;
use crate::clock::Clock;

/// The size at which a frame of gathered messages is sent.
const GATHERED_BYTES_MAX: usize = 256 * 1024;
/// The time that a message may wait for others to share its frame. The heartbeats of a core also confirm reads, so it is
/// short.
const GATHERING: Duration = Duration::from_millis(5);

/// The urgency of a message, which decides whether it may wait for others to share its frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timing {
    /// The message is sent at once.
    Now,
    /// The message is sent at once on an idle lane, otherwise with those of the next few milliseconds.
    Soon,
}

/// The sending side of one lane.
#[derive(Debug)]
pub(super) struct Writer {
    pipe: mpsc::Sender<Frame>,
    /// The interval at which something is sent at least.
    ping: Option<Duration>,
    clock: Clock,
    sent: Counters,
    out: FrameWriter,
    messages: u64,
    /// The time by which the content of `out` has to be sent.
    due: Option<Instant>,
    sent_at: Option<Instant>,
}

impl Writer {
    pub(super) fn new(pipe: mpsc::Sender<Frame>, ping: Option<Duration>, clock: Clock, sent: Counters) -> Self {
        Self { pipe, ping, clock, sent, out: FrameWriter::default(), messages: 0, due: None, sent_at: None }
    }

    /// Writes the queued messages until either side is gone.
    pub(super) async fn run(mut self, mut queue: mpsc::Receiver<(Message, Timing)>) {
        loop {
            let wake_at = self.due.or_else(|| self.ping.map(|ping| self.clock.instant() + ping));
            let came = tokio::select! {
                biased;
                came = queue.recv() => match came {
                    Some(came) => Some(came),
                    None => return,
                },
                () = at(wake_at) => None,
                // Without messages to send, only this shows that the other side is gone.
                () = self.pipe.closed() => return,
            };
            match came {
                Some((message, timing)) => self.put(message, timing),
                None if self.out.is_empty() => {
                    self.put(Message { id: 0, kind: Kind::Ping, body: Frame::default() }, Timing::Now);
                }
                None => {}
            }
            while self.out.len() < GATHERED_BYTES_MAX
                && let Ok((message, timing)) = queue.try_recv()
            {
                self.put(message, timing);
            }
            let is_due = self.due.is_some_and(|due| due <= self.clock.instant());
            if (is_due || self.out.len() >= GATHERED_BYTES_MAX) && !self.flush().await {
                return;
            }
        }
    }

    fn put(&mut self, message: Message, timing: Timing) {
        let now = self.clock.instant();
        let earliest = match (timing, self.sent_at) {
            (Timing::Soon, Some(sent_at)) => (sent_at + GATHERING).max(now),
            _ => now,
        };
        self.due = Some(self.due.map_or(earliest, |due| due.min(earliest)));
        message::put(&mut self.out, message);
        self.messages += 1;
    }

    /// Sends the gathered messages. Returns `false` if the other side is gone.
    async fn flush(&mut self) -> bool {
        let frame = std::mem::take(&mut self.out).finish();
        self.sent.add(std::mem::take(&mut self.messages), frame.len());
        let is_sent = self.pipe.send(frame).await.is_ok();
        (self.sent_at, self.due) = (Some(self.clock.instant()), None);
        is_sent
    }
}

async fn at(instant: Option<Instant>) {
    match instant {
        Some(instant) => sleep_until(instant).await,
        None => std::future::pending().await,
    }
}
