//! The signals that end the process: Ctrl-C (`SIGINT`) and `SIGTERM`.
//!
//! Invariant: no such signal is lost while a [`Signals`] exists.

use std::future::poll_fn;
use std::task::Poll;

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::error::CliError;

/// A listener for these signals.
#[derive(Debug)]
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Vec<Signal>,
}

/// The way in which a signal asks the process to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// Ctrl-C.
    Interrupt,
    /// Any other signal.
    Terminate,
}

impl Signals {
    /// Starts listening. From now on, the signals no longer end the process.
    pub(crate) fn listen() -> Result<Self, CliError> {
        Ok(Self { interrupt: listen(SignalKind::interrupt())?, terminate: vec![listen(SignalKind::terminate())?] })
    }

    /// Also listens for `SIGHUP` and `SIGQUIT`, unless they are ignored, as under `nohup`.
    pub(crate) fn with_hangup(mut self) -> Result<Self, CliError> {
        for kind in [SignalKind::hangup(), SignalKind::quit()].into_iter().filter(|kind| !is_ignored(*kind)) {
            self.terminate.push(listen(kind)?);
        }
        Ok(self)
    }

    /// Waits for the next signal.
    pub(crate) async fn next(&mut self) {
        self.next_stop().await;
    }

    /// Waits for the next signal, and returns its kind.
    pub(crate) async fn next_stop(&mut self) -> Stop {
        poll_fn(|context| {
            if self.interrupt.poll_recv(context).is_ready() {
                return Poll::Ready(Stop::Interrupt);
            }
            let has_come = self.terminate.iter_mut().any(|signal| signal.poll_recv(context).is_ready());
            if has_come { Poll::Ready(Stop::Terminate) } else { Poll::Pending }
        })
        .await
    }

    /// Runs `work` to its end, or until the next signal, which is an error.
    pub(crate) async fn interrupt<T>(
        &mut self,
        work: impl Future<Output = Result<T, CliError>>,
    ) -> Result<T, CliError> {
        tokio::select! {
            ended = work => ended,
            () = self.next() => Err(CliError::Interrupted),
        }
    }
}

fn listen(kind: SignalKind) -> Result<Signal, CliError> {
    signal(kind).map_err(|error| CliError::Io("the signal handlers could not be installed", error))
}

fn is_ignored(kind: SignalKind) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (kind.as_raw_value() - 1)) != 0)
}
