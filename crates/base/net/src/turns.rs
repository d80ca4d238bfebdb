//! Lets a connection that sends much take turns with the others.
//!
//! The socket of a fast reader is never full, and tokio looks for new requests only when it has nothing else to do, or
//! after dozens of tasks. A replay would therefore delay every step of other clients by several megabytes.

use std::io::{self, IoSlice};
use std::pin::pin;
use std::task::{Context, Poll, ready};

/// A turn ends with the piece that reaches this size.
const TURN_BYTES: usize = 256 << 10;

/// The bytes that were sent in the current turn; `None` for a connection that takes no turns.
#[derive(Debug, Default)]
pub(crate) struct Turns(Option<usize>);

impl Turns {
    pub(crate) const LIMITED: Self = Self(Some(0));

    /// Passes the pieces of the current turn to `write`.
    pub(crate) fn write(
        &mut self,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
        write: impl FnOnce(&mut Context<'_>, &[IoSlice<'_>]) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let Some(sent) = &mut self.0 else { return write(context, pieces) };
        if *sent >= TURN_BYTES {
            *sent = 0;
            ready!(pin!(tokio::task::yield_now()).poll(context));
        }
        let mut bytes = 0;
        let last = pieces.iter().position(|piece| {
            bytes += piece.len();
            bytes >= TURN_BYTES
        });
        let written = ready!(write(context, last.and_then(|last| pieces.get(..=last)).unwrap_or(pieces)))?;
        *sent += written;
        Poll::Ready(Ok(written))
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    #[tokio::test]
    async fn other_tasks_run_between_the_turns_of_a_socket_that_is_never_full() {
        let piece = vec![0; TURN_BYTES / 2];
        for (mut turns, pieces_per_write) in [(Turns::LIMITED, 2), (Turns::default(), 8)] {
            let other = tokio::spawn(async {});
            for _ in 0..2 {
                let written = poll_fn(|context| {
                    turns.write(context, &[IoSlice::new(&piece); 8], |_, all| Poll::Ready(Ok(all.len() * piece.len())))
                });
                assert_eq!(written.await.unwrap(), pieces_per_write * piece.len());
            }
            assert_eq!(other.is_finished(), turns.0.is_some());
        }
    }
}
