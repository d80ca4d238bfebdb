//! A future that is rarely woken, beside busy ones in the same task.
//!
//! `select!` polls all its branches whenever one of them wakes the task. For a stop signal or a watch, each poll takes a
//! lock and touches memory that is not cached, and a connection or a partition would pay that for every batch.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::future::BoxFuture;

/// Polls a future only after that future itself was woken.
pub struct Seldom<T> {
    future: BoxFuture<'static, T>,
    signal: Option<Arc<Signal>>,
}

struct Signal {
    is_woken: AtomicBool,
    task: Waker,
}

impl<T> Seldom<T> {
    /// Wraps a future.
    pub fn new(future: impl Future<Output = T> + Send + 'static) -> Self {
        Self { future: Box::pin(future), signal: None }
    }
}

impl<T> Future for Seldom<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        let still_waits =
            |signal: &Arc<Signal>| !signal.is_woken.load(Ordering::Acquire) && signal.task.will_wake(cx.waker());
        if self.signal.as_ref().is_some_and(still_waits) {
            return Poll::Pending;
        }
        let signal = Arc::new(Signal { is_woken: AtomicBool::new(false), task: cx.waker().clone() });
        let polled = self.future.as_mut().poll(&mut Context::from_waker(&Waker::from(Arc::clone(&signal))));
        self.signal = polled.is_pending().then_some(signal);
        polled
    }
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn it_is_polled_again_only_in_another_task_or_when_it_was_woken() {
        let ((sender, mut receiver), mut polls) = (tokio::sync::oneshot::channel(), 0);
        let mut seldom = Seldom::new(poll_fn(move |cx| {
            polls += 1;
            receiver.poll_unpin(cx).map(|_| polls)
        }));
        assert_eq!((&mut seldom).now_or_never(), None);
        let task = tokio::spawn(async move {
            for _ in 0..100 {
                assert!(poll_fn(|cx| Poll::Ready(seldom.poll_unpin(cx))).await.is_pending());
            }
            tokio::spawn(async move { sender.send(()) });
            seldom.await
        });
        assert_eq!(task.await.unwrap(), 3);
    }
}
