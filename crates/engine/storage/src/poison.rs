//! Poisoning: after a failed write or sync, a data directory accepts no more writes.
//!
//! Owns: the reason, and the hooks that run when it is set. Never: is cleared. After a failed write or sync the
//! contents of the disk are unknown, and a later sync that returns `Ok` proves nothing because the kernel may have
//! dropped the pages. The directory therefore stays poisoned until the process has ended and recovery has read the
//! files again.
//!
//! Invariants: the first reason is kept; every hook runs exactly once, even if it is registered after the poisoning.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use thiserror::Error;

/// Reason why a data directory accepts no more writes. Cheap to clone.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("this data directory accepts no more writes until a restart: {reason}")]
pub struct Poisoned {
    reason: Arc<str>,
}

impl Poisoned {
    /// Creates the reason; `reason` names the file and the error.
    pub fn new(reason: impl fmt::Display) -> Self {
        Self { reason: reason.to_string().into() }
    }

    /// Returns the description of the first failure.
    pub fn reason(&self) -> &str {
        &self.reason
    }
}

/// Callback that runs once when the directory is poisoned; must not block.
pub type PoisonHook = Box<dyn FnOnce(&Poisoned) + Send>;

/// Flag that can be set only once, shared by the flusher, the votes and all logs of a data directory.
#[derive(Default)]
pub struct Poison {
    cause: OnceLock<Poisoned>,
    hooks: Mutex<Vec<PoisonHook>>,
}

impl Poison {
    /// Poisons the directory unless it already is. Returns the first reason.
    pub fn set(&self, reason: impl fmt::Display) -> Poisoned {
        let mut is_first = false;
        let cause = self.cause.get_or_init(|| {
            is_first = true;
            Poisoned::new(reason)
        });
        if is_first {
            tracing::error!(reason = cause.reason(), "the data directory accepts no more writes until a restart");
            self.run_hooks(cause);
        }
        cause.clone()
    }

    /// Returns the reason, or `None` if the directory is not poisoned.
    pub fn get(&self) -> Option<Poisoned> {
        self.cause.get().cloned()
    }

    /// Returns `Ok` while writes are allowed.
    ///
    /// # Errors
    /// The reason, once the directory is poisoned.
    pub fn check(&self) -> Result<(), Poisoned> {
        self.get().map_or(Ok(()), Err)
    }

    /// Runs `hook` when the directory is poisoned, or immediately if it already is.
    pub fn on_poison(&self, hook: PoisonHook) {
        self.hooks.lock().unwrap_or_else(PoisonError::into_inner).push(hook);
        // Check after the push: otherwise a concurrent `set` could miss the hook.
        if let Some(cause) = self.cause.get() {
            self.run_hooks(cause);
        }
    }

    fn run_hooks(&self, cause: &Poisoned) {
        let hooks = std::mem::take(&mut *self.hooks.lock().unwrap_or_else(PoisonError::into_inner));
        for hook in hooks {
            // A panic of one hook must not keep the remaining hooks from running.
            if catch_unwind(AssertUnwindSafe(|| hook(cause))).is_err() {
                tracing::error!("a poison hook panicked");
            }
        }
    }
}

impl fmt::Debug for Poison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Poison").field("cause", &self.cause.get()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn the_first_reason_wins_and_stays() {
        let poison = Poison::default();
        assert_eq!(poison.check(), Ok(()));
        poison.set("sync of a: EIO");
        let cause = poison.set("sync of b: EIO");
        assert_eq!(cause.reason(), "sync of a: EIO");
        assert_eq!(poison.check(), Err(cause));
    }

    #[test]
    fn hooks_run_once_before_or_after_and_survive_a_panic() {
        let poison = Poison::default();
        let (heard, hearing) = mpsc::channel();
        poison.on_poison(Box::new(|_| panic!("a bad hook")));
        let early = heard.clone();
        poison.on_poison(Box::new(move |cause| early.send(cause.reason().to_owned()).unwrap()));
        poison.set("x");
        poison.set("y");
        poison.on_poison(Box::new(move |cause| heard.send(cause.reason().to_owned()).unwrap()));
        assert_eq!(hearing.iter().collect::<Vec<_>>(), ["x", "x"]);
    }
}
