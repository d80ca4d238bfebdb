//! Attributes a panic to the thing for which the code ran, so that its owner can stop that thing alone (`docs/adr/174`).
//!
//! Never: cancels work, or hides a panic from the panic hook.

use std::any::Any;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use futures_util::FutureExt;
use tokio::sync::SetOnce;

tokio::task_local! {
    static CURRENT: PanicScope;
}

/// Keeps the first failure of the work for one thing, such as a replica. Cheap to clone; clones share state.
///
/// A panic may leave the state of that thing half changed, so its owner has to discard it after a failure.
#[derive(Clone, Debug, Default)]
pub struct PanicScope(Arc<SetOnce<String>>);

impl PanicScope {
    /// Returns the scope in whose [`PanicScope::run`] the caller is.
    pub fn current() -> Option<Self> {
        CURRENT.try_with(Self::clone).ok()
    }

    /// Calls `work`. Returns `None` if it has panicked.
    pub fn call<T>(&self, work: impl FnOnce() -> T) -> Option<T> {
        self.note(catch_unwind(AssertUnwindSafe(work)))
    }

    /// Runs `work`. Returns `None` if it has panicked. A panic of its [blocking](crate::blocking) work fails the scope too.
    pub fn run<F: Future>(&self, work: F) -> impl Future<Output = Option<F::Output>> + use<F> {
        let scope = self.clone();
        // An async block would hold the memory of the work twice.
        CURRENT.scope(self.clone(), AssertUnwindSafe(work).catch_unwind()).map(move |result| scope.note(result))
    }

    /// Takes the result of `catch_unwind`.
    pub fn note<T>(&self, result: std::thread::Result<T>) -> Option<T> {
        result.map_err(|panic| self.fail_with(&*panic)).ok()
    }

    /// Continues a panic that was caught, where the caller has no way to return an error.
    pub fn resume() -> ! {
        resume_unwind(Box::new("an earlier panic is passed on"))
    }

    fn fail_with(&self, panic: &(dyn Any + Send)) {
        self.fail(format_args!("it panicked: {}", message_of(panic)));
    }

    /// Notes a failure; only the first counts.
    pub fn fail(&self, reason: impl Display) {
        let _not_the_first = self.0.set(reason.to_string());
    }

    /// Returns the reason of the first failure.
    pub fn failure(&self) -> Option<&str> {
        self.0.get().map(String::as_str)
    }

    /// Waits for the first failure, and returns its reason.
    pub async fn failed(&self) -> &str {
        self.0.wait().await
    }
}

pub(crate) fn message_of(panic: &(dyn Any + Send)) -> &str {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    formatted.or(panic.downcast_ref::<&str>().copied()).unwrap_or("no message")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blocking;

    #[tokio::test]
    async fn only_the_innermost_scope_fails_and_keeps_its_first_reason() {
        let outer = PanicScope::default();
        let inner = PanicScope::default();
        assert_eq!(outer.run(inner.run(async { panic!("first") })).await, Some(None::<()>));
        assert_eq!(inner.call(|| panic!("second")), None::<()>);
        assert_eq!(inner.failed().await, "it panicked: first");
        assert_eq!(outer.failure(), None);
        assert!(PanicScope::current().is_none());
    }

    #[tokio::test]
    async fn a_panic_on_a_blocking_thread_fails_the_scope_of_its_caller() {
        let scope = PanicScope::default();
        assert!(scope.run(blocking::<()>(|| panic!("on a thread"))).await.unwrap().is_err());
        assert!(scope.failure().unwrap().contains("on a thread"));
    }
}
