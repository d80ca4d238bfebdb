//! Takes what many tasks send to one, in few large steps.

use std::future::poll_fn;
use std::task::Poll;

use tokio::sync::mpsc::Receiver;

/// Lets the tasks that are ready run once, and adds what they have sent to `taken`, up to `items_max` in all.
///
/// Tokio runs a receiver right after the task that woke it. It would then handle each item alone, however many other
/// senders are ready. On an idle runtime this returns at once, without the system call of `yield_now`.
pub async fn gather<T>(queue: &mut Receiver<T>, taken: &mut Vec<T>, items_max: usize) {
    let mut has_yielded = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
    // Unlike `try_recv`, this never blocks the thread for a sender that is in the middle of its call.
    let room = items_max.saturating_sub(taken.len());
    let _maybe_empty = poll_fn(|cx| Poll::Ready(queue.poll_recv_many(cx, taken, room))).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn senders_that_are_ready_share_one_step() {
        let receiver = tokio::spawn(async {
            let ((sender, mut queue), mut taken) = (tokio::sync::mpsc::channel(32), Vec::new());
            for sender in vec![sender; 20] {
                tokio::spawn(async move { sender.send(1).await });
            }
            queue.recv_many(&mut taken, 16).await;
            gather(&mut queue, &mut taken, 16).await;
            (taken.len(), queue.len())
        });
        assert_eq!(receiver.await.unwrap(), (16, 4));
    }
}
