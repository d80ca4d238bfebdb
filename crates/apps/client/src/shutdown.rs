//! The signals with which an operator or a container runtime asks a program to stop.

use std::io;

use futures_util::FutureExt;

/// Returns a future that resolves at the first SIGTERM or SIGINT (Ctrl-C). On Windows, it resolves at Ctrl-C or when the
/// system shuts down.
///
/// Use it to end the loop of a consumer. A worker has [`stop_on_signal`](crate::WorkerBuilder::stop_on_signal).
///
/// The future notices every signal from this call on, even if it is awaited later. These signals then no longer end
/// the process by themselves, even after the future is dropped.
///
/// # Errors
/// Fails if the operating system refuses to install a signal handler.
pub fn shutdown_signal() -> io::Result<impl Future<Output = ()> + Send + Unpin> {
    #[cfg(unix)]
    let [mut terminate, mut interrupt] = {
        use tokio::signal::unix::{SignalKind, signal};
        [signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?]
    };
    #[cfg(windows)]
    let mut terminate = tokio::signal::windows::ctrl_shutdown()?;
    #[cfg(windows)]
    let mut interrupt = tokio::signal::windows::ctrl_c()?;

    let received = async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    };
    Ok(Box::pin(received.fuse()))
}
