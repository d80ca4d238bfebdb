//! Keeps the process within `limits.process_bytes`, whichever budgets are full at once. The reasons are in `docs/adr/178`.
//!
//! It has a thread of its own, because memory grows fastest while the threads for requests are busy.

use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;
use std::{io, thread};

use highwater_broker::shortage::Shortage;
use highwater_broker::usage::{AnonymousMemory, UsageError};
use highwater_service::Host;
use highwater_storage::give_back_free_memory;

/// Room for a few of the largest requests.
const RESERVE_BYTES_MIN: u64 = 128 << 20;
/// More than a node can allocate in a millisecond.
const GROWTH_BYTES_PER_MS: u64 = 4 << 20;
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The interval at which a node that is short of memory returns what it has freed, which takes the allocator's locks.
const TRIM_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Normal,
    /// Stored state stops growing.
    Short,
    /// Clients are disconnected.
    Critical,
}

/// The sizes at which the levels begin.
#[derive(Clone, Copy, Debug)]
struct Marks {
    short: u64,
    critical: u64,
    /// From here on, further growth disconnects a user however little of it is counted.
    last_resort: u64,
    /// An amount that makes no difference. A shortage ends only this far below its mark, and clients with less stay connected.
    margin: u64,
}

impl Marks {
    fn below(limit: u64) -> Self {
        let reserve = RESERVE_BYTES_MIN.clamp(limit / 8, limit / 4);
        Self {
            short: limit - 2 * reserve,
            critical: limit - reserve,
            last_resort: limit - reserve / 2,
            margin: reserve / 16,
        }
    }

    fn level(self, used: u64, before: Level) -> Level {
        if used >= self.critical {
            Level::Critical
        } else if used >= self.short || (before > Level::Normal && used + self.margin >= self.short) {
            Level::Short
        } else {
            Level::Normal
        }
    }

    /// Returns the least that a user has to hold to be disconnected.
    fn bytes_of_culprit(self, used: u64, disconnected_at: u64) -> usize {
        if used >= self.last_resort.max(disconnected_at + self.margin) {
            return 0;
        }
        usize::try_from(self.margin).unwrap_or(usize::MAX)
    }

    /// Returns a time in which the memory cannot become critical.
    fn pause(self, used: u64) -> Duration {
        Duration::from_millis(self.critical.saturating_sub(used) / GROWTH_BYTES_PER_MS).clamp(PAUSE_MIN, PAUSE_MAX)
    }
}

/// The thread ends when this is dropped.
#[derive(Debug)]
pub(crate) struct MemoryWatch {
    _running: SyncSender<()>,
}

impl MemoryWatch {
    /// A node runs without the watch on a system that does not report its memory.
    pub(crate) fn start(limit_bytes: u64, shortage: Shortage, host: Host) -> Self {
        let (running, stopped) = sync_channel(0);
        let warn = |error: io::Error| tracing::warn!(%error, "limits.process_bytes is not enforced");
        let memory = match AnonymousMemory::open() {
            Ok(memory) => memory,
            Err(error) => {
                warn(io::Error::other(error));
                return Self { _running: running };
            }
        };
        let mut watch = Watch {
            memory,
            marks: Marks::below(limit_bytes),
            level: Level::Normal,
            trim_in: Duration::ZERO,
            disconnected_at: 0,
            shortage,
            host,
        };
        let run = move || loop {
            let pause = match watch.look() {
                Ok(pause) => pause,
                Err(error) => return warn(io::Error::other(error)),
            };
            if stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                return;
            }
        };
        if let Err(error) = thread::Builder::new().name("memory-watch".to_owned()).spawn(run) {
            warn(error);
        }
        Self { _running: running }
    }
}

struct Watch {
    memory: AnonymousMemory,
    marks: Marks,
    level: Level,
    trim_in: Duration,
    /// The size at the last disconnection since the memory has become critical.
    disconnected_at: u64,
    shortage: Shortage,
    host: Host,
}

impl Watch {
    /// Acts on one measurement, and returns the time until the next one.
    fn look(&mut self) -> Result<Duration, UsageError> {
        let used = self.measure()?;
        self.enter(self.marks.level(used, self.level), used);
        let bytes_min = self.marks.bytes_of_culprit(used, self.disconnected_at);
        if self.level < Level::Critical {
            self.disconnected_at = 0;
            self.host.admit_all_users();
        } else if self.host.disconnect_largest(bytes_min) {
            self.disconnected_at = used;
            // What this frees must not count against the next user.
            self.trim_in = Duration::ZERO;
        }
        let pause = self.marks.pause(used);
        self.trim_in = self.trim_in.saturating_sub(pause);
        Ok(pause)
    }

    /// Leaves out the allocator's free memory where it could decide the level.
    fn measure(&mut self) -> Result<u64, UsageError> {
        let used = self.memory.bytes()?;
        let level = self.marks.level(used, self.level);
        if level > self.level || (level > Level::Normal && self.trim_in.is_zero()) {
            give_back_free_memory();
            self.trim_in = TRIM_INTERVAL;
            return self.memory.bytes();
        }
        Ok(used)
    }

    fn enter(&mut self, level: Level, bytes: u64) {
        let was_short = self.level > Level::Normal;
        let is_short = level > Level::Normal;
        self.level = level;
        if is_short == was_short {
            return;
        }
        self.shortage.set_here(is_short);
        if is_short {
            tracing::warn!(
                bytes,
                "the node is short of memory, so users that keep much in memory cannot add to it; see limits.process_bytes"
            );
        } else {
            tracing::info!(bytes, "the node has enough memory again");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_node_keeps_a_larger_part_free() {
        let marks = [256, 512, 1_024, 8_192].map(|mib| Marks::below(mib << 20));
        assert_eq!(marks.map(|it| it.short >> 20), [128, 256, 768, 6_144]);
        assert_eq!(marks.map(|it| it.critical >> 20), [192, 384, 896, 7_168]);
    }

    #[test]
    fn a_user_with_little_is_disconnected_only_while_the_last_memory_is_being_taken() {
        let least = |used: u64, before: u64| Marks::below(512 << 20).bytes_of_culprit(used << 20, before << 20) >> 20;
        assert_eq!([least(400, 0), least(450, 0), least(455, 450), least(460, 450)], [8, 0, 8, 0]);
    }

    #[test]
    fn a_shortage_ends_only_below_its_mark() {
        let marks = Marks::below(512 << 20);
        let levels = |before| [247, 250, 256, 384].map(|mib| marks.level(mib << 20, before));
        assert_eq!(levels(Level::Normal), [Level::Normal, Level::Normal, Level::Short, Level::Critical]);
        assert_eq!(levels(Level::Critical), [Level::Normal, Level::Short, Level::Short, Level::Critical]);
    }
}
