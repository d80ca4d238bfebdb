//! The files that options name, and standard input, which is read by a separate thread.
//!
//! Owns: that thread. Standard input has no asynchronous interface that works for files, pipes and terminals alike.
//!
//! Invariant: the thread is at most one megabyte ahead, so a source that is faster than the server is slowed down.

use std::io::{self, Read as _};
use std::path::Path;

use tokio::sync::mpsc::{Receiver, Sender, channel};

use crate::error::CliError;

/// As much as a pipe returns at once.
const CHUNK_BYTES: usize = 64 * 1024;
const CHUNKS_AHEAD: usize = 16;

/// Reads a file with one of the decoders of `text_file`.
#[allow(clippy::disallowed_methods, reason = "files of the user of the command line; only the broker is simulated")]
pub(crate) fn read_file<T>(path: &Path, decode: fn(Vec<u8>) -> io::Result<T>) -> Result<T, CliError> {
    let content = std::fs::read(path).and_then(decode);
    content.map_err(|error| CliError::Usage(format!("cannot read {}: {error}", path.display())))
}

/// Starts reading standard input, and returns its chunks until the end of the input.
pub(crate) fn stdin_chunks() -> Receiver<io::Result<Vec<u8>>> {
    let (sender, receiver) = channel(CHUNKS_AHEAD);
    std::thread::spawn(move || read_all(&sender));
    receiver
}

fn read_all(chunks: &Sender<io::Result<Vec<u8>>>) {
    let mut stdin = io::stdin().lock();
    loop {
        let mut chunk = vec![0; CHUNK_BYTES];
        let chunk = match stdin.read(&mut chunk) {
            Ok(0) => return,
            Ok(length) => {
                chunk.truncate(length);
                Ok(chunk)
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => Err(error),
        };
        let is_error = chunk.is_err();
        if chunks.blocking_send(chunk).is_err() || is_error {
            return;
        }
    }
}
