//! Standard output for a stream of records, written by a separate thread.
//!
//! Owns: that thread, so that a slow reader of the output never blocks the asynchronous code, and reading from the
//! server and printing happen in parallel.
//!
//! Invariant: buffers are written in order, and at most a few are waiting. If the reader closes the output, the sink
//! closes, which is not an error.

use std::io::{self, Write as _};
use std::thread::JoinHandle;

use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::oneshot;

use crate::error::CliError;

/// The size at which a buffer is passed on; earlier if no more records are available.
const BUFFER_BYTES: usize = 256 * 1024;
const BUFFERS_WAITING: usize = 4;

/// Writes buffers to standard output.
#[derive(Debug)]
pub(crate) struct Sink {
    /// The text that was not passed on yet.
    pub(crate) buffer: Vec<u8>,
    buffers: Sender<Part>,
    thread: JoinHandle<io::Result<()>>,
}

/// A buffer, and the sender that is notified once it is written.
#[derive(Debug)]
struct Part {
    bytes: Vec<u8>,
    written: Option<oneshot::Sender<()>>,
}

impl Sink {
    /// Starts the thread.
    pub(crate) fn stdout() -> Self {
        let (buffers, received) = channel(BUFFERS_WAITING);
        let thread = std::thread::spawn(move || write_all(received));
        Self { buffer: Vec::with_capacity(BUFFER_BYTES), buffers, thread }
    }

    /// Returns whether the buffer should be passed on, even if more records are available.
    pub(crate) fn is_full(&self) -> bool {
        self.buffer.len() >= BUFFER_BYTES
    }

    /// Passes on the content of the buffer. Waits while too many buffers are waiting. Returns whether the output still
    /// has a reader.
    pub(crate) async fn write(&mut self) -> bool {
        if self.buffer.is_empty() { !self.buffers.is_closed() } else { self.send(None).await }
    }

    /// Does the same, and waits until everything is written.
    pub(crate) async fn write_through(&mut self) -> bool {
        let (written, is_written) = oneshot::channel();
        self.send(Some(written)).await && is_written.await.is_ok()
    }

    async fn send(&mut self, written: Option<oneshot::Sender<()>>) -> bool {
        let bytes = std::mem::replace(&mut self.buffer, Vec::with_capacity(BUFFER_BYTES));
        self.buffers.send(Part { bytes, written }).await.is_ok()
    }

    /// Waits until the reader has closed the output.
    pub(crate) async fn closed(&self) {
        self.buffers.closed().await;
    }

    /// Waits until everything is written.
    #[allow(clippy::disallowed_methods, reason = "a subcommand of the command line; only the broker is simulated")]
    pub(crate) async fn finish(self) -> Result<(), CliError> {
        drop(self.buffers);
        let written = match tokio::task::spawn_blocking(|| self.thread.join()).await {
            Ok(Ok(written)) => written,
            Ok(Err(_)) | Err(_) => Err(io::Error::other("the thread that writes it crashed")),
        };
        written.map_err(CliError::stdout)
    }
}

fn write_all(mut buffers: Receiver<Part>) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    while let Some(Part { bytes, written }) = buffers.blocking_recv() {
        match stdout.write_all(&bytes).and_then(|()| stdout.flush()) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
            other => other?,
        }
        if let Some(written) = written {
            // The receiver may have been dropped in the meantime.
            let _ = written.send(());
        }
    }
    Ok(())
}
