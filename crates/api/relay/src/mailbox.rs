//! A queue between tasks whose senders never wait, so that one slow channel cannot stop a host or a relay.
//!
//! Bounded by the protocol instead of a capacity: a publication holds a permit until it is answered, deliveries have a
//! window, a link makes one call at a time, and everything else answers one of these.

use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use highwater_api_core::locked;

/// A queue with one receiver, which takes all items at once. Clones share state.
#[derive(Debug)]
pub struct Mailbox<T>(Arc<Mutex<(Vec<T>, Option<Waker>)>>);

impl<T> Default for Mailbox<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T> Clone for Mailbox<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Mailbox<T> {
    pub fn push(&self, item: T) {
        let waker = {
            let (items, waker) = &mut *locked(&self.0);
            items.push(item);
            waker.take()
        };
        waker.into_iter().for_each(Waker::wake);
    }

    pub fn take(&self) -> Vec<T> {
        std::mem::take(&mut locked(&self.0).0)
    }

    /// Is ready when there is something to take.
    pub fn poll_filled(&self, context: &Context<'_>) -> Poll<()> {
        let (items, waker) = &mut *locked(&self.0);
        if !items.is_empty() {
            return Poll::Ready(());
        }
        *waker = Some(context.waker().clone());
        Poll::Pending
    }

    pub(crate) async fn filled(&self) {
        poll_fn(|context| self.poll_filled(context)).await;
    }
}
