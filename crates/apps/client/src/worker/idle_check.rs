//! Checks whether a queue is empty, for workers that end then.
//!
//! The check runs only after the worker has been idle for a short while, and is repeated while the queue is not empty.

use std::time::Duration;

use highwater_types::ErrorCode;
use tokio_util::task::AbortOnDropHandle;

use super::config::WorkerBuilder;
use crate::clock::Instant;
use crate::request::RequestError;

/// The idle time before a check, and the time between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(300);
/// The number of checks that may precede the queue, which the worker's own stream creates.
const EARLY_CHECKS_MAX: u32 = 100;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct IdleCheck {
    settings: WorkerBuilder,
    /// The start of the idle time; `None` while the worker is busy.
    idle_since: Option<Instant>,
    check: Option<AbortOnDropHandle<Result<bool, RequestError>>>,
    early_checks_left: u32,
}

impl IdleCheck {
    pub(super) fn new(settings: &WorkerBuilder) -> Self {
        Self { settings: settings.clone(), idle_since: None, check: None, early_checks_left: EARLY_CHECKS_MAX }
    }

    /// Notes that the worker is busy, and cancels a running check, whose result would be outdated.
    pub(super) fn reset(&mut self) {
        (self.idle_since, self.check) = (None, None);
    }

    /// Notes that the worker is idle, and starts a check if it has been idle long enough.
    pub(super) fn on_idle(&mut self, now: Instant) {
        let since = *self.idle_since.get_or_insert(now);
        if self.settings.exits_when_empty && self.check.is_none() && now >= since + CHECK_INTERVAL {
            let WorkerBuilder { client, topic, group, .. } = self.settings.clone();
            let check = async move { Ok(client.admin().describe_queue(&topic, &group).await?.is_idle()) };
            self.check = Some(AbortOnDropHandle::new(tokio::spawn(check)));
        }
    }

    /// Returns when the next check is due.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let is_next = self.settings.exits_when_empty && self.check.is_none();
        self.idle_since.filter(|_| is_next).map(|since| since + CHECK_INTERVAL)
    }

    /// Waits for the result of a check; never returns if none is running. Dropping the future loses nothing.
    pub(super) async fn result(&mut self) -> Result<bool, RequestError> {
        let Some(check) = &mut self.check else { return std::future::pending().await };
        let result = check.await;
        self.reset();
        match result {
            Ok(Err(error)) if error.is_retryable() => Ok(false),
            Ok(Err(error)) if error.code() == Some(ErrorCode::UnknownGroup) && self.early_checks_left > 0 => {
                self.early_checks_left -= 1;
                Ok(false)
            }
            Ok(result) => {
                self.early_checks_left = 0;
                result
            }
            // The check panicked, which the runtime reports.
            Err(_) => Ok(false),
        }
    }
}
