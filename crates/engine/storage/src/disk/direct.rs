//! Direct writes to many files at once, through Linux's asynchronous I/O. `io_uring` would do the same, but the default
//! seccomp profiles of container engines forbid it.
//!
//! Never: returns while the kernel is still writing, or makes anything durable.

use super::system_calls::aio::{Context, Outcome};
use super::{DirectWrite, FailedWrite};

const TURN_OFF: &str = "set data.direct_writes = \"never\"";

/// The queue for the direct writes of a disk.
#[derive(Debug)]
pub(super) struct Queue {
    context: Context,
    /// Set once the log has said that a write was refused.
    has_warned: bool,
}

impl Queue {
    /// Returns `None` if a sandbox forbids the call, or if the limit that all processes of the machine share is reached.
    pub(super) fn open() -> Option<Self> {
        match Context::open() {
            Ok(context) => {
                tracing::info!("writing streams with direct I/O");
                Some(Self { context, has_warned: false })
            }
            Err(error) => {
                tracing::warn!(%error, "Linux refuses asynchronous I/O, so streams take the page cache; raise fs.aio-max-nr and restart, or {TURN_OFF}");
                None
            }
        }
    }

    /// Implements [`Disk::write_direct`](super::Disk::write_direct).
    pub(super) fn write(&mut self, writes: &[DirectWrite], queued_bytes_max: u64) -> Result<(), FailedWrite> {
        let outcomes = self.context.run(writes, queued_bytes_max);
        for (nth, (write, outcome)) in writes.iter().zip(outcomes).enumerate() {
            let written = match outcome {
                Outcome::Written => Ok(()),
                Outcome::Incomplete => {
                    if !std::mem::replace(&mut self.has_warned, true) {
                        tracing::warn!(
                            "Linux has refused a direct write, which took the page cache instead; if the node is slow, {TURN_OFF}"
                        );
                    }
                    write.through_page_cache()
                }
                Outcome::Failed(error) => Err(error),
            };
            written.map_err(|error| FailedWrite { nth, error })?;
        }
        Ok(())
    }
}
