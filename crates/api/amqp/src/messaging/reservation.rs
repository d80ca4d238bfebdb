//! Memory from a user's share, for a task that has other work to do while it waits for more.

use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use highwater_runtime::admission::{ByteBudget, BytePermit};
use sync_wrapper::SyncWrapper;

/// The default is that of a client without a user, which never waits.
#[derive(Debug, Default)]
pub(super) struct Reservation {
    share: Option<ByteBudget>,
    held: Option<BytePermit>,
    wait: Option<SyncWrapper<BoxFuture<'static, Option<BytePermit>>>>,
}

impl Reservation {
    pub(super) fn of(share: Option<ByteBudget>) -> Self {
        Self { share, ..Self::default() }
    }

    pub(super) const fn is_waiting(&self) -> bool {
        self.wait.is_some()
    }

    /// Returns whether it has `bytes`, or the whole share. If not, it joins the line for the rest.
    pub(super) fn grow_to(&mut self, bytes: usize) -> bool {
        let Some(share) = &self.share else { return true };
        let missing = bytes.min(share.total()).saturating_sub(self.held.as_ref().map_or(0, BytePermit::bytes));
        if missing > 0 && !self.is_waiting() {
            if let Some(more) = share.try_acquire(missing) {
                self.add(more);
            } else {
                let share = share.clone();
                self.wait = Some(SyncWrapper::new(Box::pin(async move { share.acquire(missing).await.ok() })));
            }
        }
        !self.is_waiting()
    }

    /// Is ready when it does not wait any more.
    pub(super) fn poll_grown(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if let Some(wait) = &mut self.wait {
            match ready!(wait.get_mut().as_mut().poll(context)) {
                Some(more) => self.add(more),
                // The node is stopping.
                None => self.share = None,
            }
            self.wait = None;
        }
        Poll::Ready(())
    }

    /// Waits for `bytes`, and gives their permit away.
    pub(super) fn poll_take(&mut self, context: &mut Context<'_>, bytes: usize) -> Poll<Option<BytePermit>> {
        while !self.grow_to(bytes) {
            // Two channels that each hold a part could wait for each other.
            if self.held.take().is_some() {
                self.leave_line();
                continue;
            }
            ready!(self.poll_grown(context));
        }
        self.shrink_to(bytes);
        Poll::Ready(self.held.take())
    }

    pub(super) fn shrink_to(&mut self, bytes: usize) {
        self.held.iter_mut().for_each(|held| held.shrink_to(bytes));
    }

    pub(super) fn leave_line(&mut self) {
        self.wait = None;
    }

    fn add(&mut self, more: BytePermit) {
        match &mut self.held {
            Some(held) => held.merge(more),
            None => self.held = Some(more),
        }
    }
}
