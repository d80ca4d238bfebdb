//! What the tasks of an open connection share: its terms, its outbox, and the budgets for its messages.

use std::pin::pin;
use std::sync::Arc;

use highwater_amqp_wire::{Code, Exception, Method};
use highwater_routing::refusal::Refusal;
use highwater_runtime::admission::{ByteBudget, BytePermit, Holder};
use highwater_service::messaging::{Blocked, Blocking};
use highwater_service::{Budget, RequestHead, Session};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::connection::not_admitted;
use crate::front::Amqp;
use crate::handshake::Terms;
use crate::limits::{BLOCKED_AFTER, UNCONFIRMED_BYTES_MAX};
use crate::outbox::Outbox;

pub(crate) struct Shared {
    pub(crate) front: Arc<Amqp>,
    pub(crate) terms: Terms,
    pub(crate) session: Session,
    pub(crate) outbox: Arc<Outbox>,
    /// For complete messages until they are stored. All fronts share it, so nothing that waits for a client holds it.
    produce_budget: ByteBudget,
    pub(crate) partial_budget: ByteBudget,
    pub(crate) large_budget: ByteBudget,
    pub(crate) overdraft: ByteBudget,
    unconfirmed: ByteBudget,
    state: Blocking,
    failures: mpsc::Sender<Exception>,
}

/// Waits for `bytes` of a budget. Something that is larger than the budget takes all of it.
pub(crate) async fn take(budget: &ByteBudget, bytes: usize) -> Result<BytePermit, Exception> {
    match budget.try_acquire(bytes) {
        Some(permit) => Ok(permit),
        None => budget.acquire(bytes.min(budget.total())).await.map_err(not_admitted),
    }
}

/// Returns the error for a client that has left while its messages were held back.
pub(crate) fn abandoned() -> Exception {
    Exception::new(Code::ConnectionForced, "the connection has ended while it was blocked")
}

impl Shared {
    pub(crate) fn new(
        front: Arc<Amqp>,
        terms: Terms,
        session: Session,
        outbox: Arc<Outbox>,
        state: Blocking,
        failures: mpsc::Sender<Exception>,
    ) -> Self {
        if terms.hears_blocked {
            let outbox = Arc::clone(&outbox);
            state.observe(move |reason| {
                let blocked = reason.map(|reason| Method::ConnectionBlocked { reason: reason.to_owned() });
                outbox.send(0, &blocked.unwrap_or(Method::ConnectionUnblocked));
            });
        }
        let [produce_budget, large_budget, overdrafts] =
            [Budget::ProduceRequests, Budget::LargeMessages, Budget::Overdrafts].map(|budget| session.budget(budget));
        // Clients without a user have one overdraft together, because each is as large as a connection's messages.
        let overdraft = overdrafts.share_of(Some(session.holder().unwrap_or(&Holder::User("".into()))));
        // A publisher whose queue has no leader must leave most of a small node's budget to the others.
        let unconfirmed = ByteBudget::new(UNCONFIRMED_BYTES_MAX.min(produce_budget.share_of(None).total() / 4));
        Self {
            partial_budget: session.budget(Budget::PartialMessages),
            front,
            terms,
            session,
            outbox,
            produce_budget,
            large_budget,
            overdraft,
            unconfirmed,
            state,
            failures,
        }
    }

    /// Closes the connection. Only the first error counts.
    pub(crate) fn fail(&self, exception: Exception) {
        let _is_first = self.failures.try_send(exception);
    }

    /// Waits until an answer can be sent.
    pub(crate) async fn room(&self) -> Result<(), Exception> {
        if self.outbox.takes_deliveries() { Ok(()) } else { self.outbox.room_within(self.front.client_timeout).await }
    }

    /// Charges a request to the client's quota, and waits if that is used up.
    pub(crate) async fn charge_request(&self) -> Result<(), Refusal> {
        self.session.request(RequestHead { client_id: &self.terms.name, ..RequestHead::default() }).await?;
        Ok(())
    }

    /// Returns the permits for a message until it is stored, if they are free now.
    pub(crate) fn try_admit(&self, bytes: usize) -> Option<Vec<BytePermit>> {
        Some(vec![self.unconfirmed.try_acquire(bytes)?, self.produce_budget.try_acquire(bytes)?])
    }

    /// Waits for the same permits.
    pub(crate) async fn admit(&self, bytes: usize) -> Result<Vec<BytePermit>, Exception> {
        let own = take(&self.unconfirmed, bytes).await?;
        Ok(vec![own, take(&self.produce_budget, bytes).await?])
    }

    /// Tells the client that it is blocked.
    pub(crate) fn block(&self) -> Blocked {
        self.state.block("messages arrive faster than the node stores them, or than the quota allows")
    }

    /// Resolves when the connection ends while it is blocked. Its messages may then wait for long.
    pub(crate) async fn until_abandoned(&self) {
        loop {
            sleep(BLOCKED_AFTER).await;
            if self.outbox.is_ending() && self.state.reason().is_some() {
                return;
            }
        }
    }

    /// Waits for a step of publishing, and tells the client that it is blocked if that lasts.
    pub(crate) async fn blocking<T>(&self, step: impl Future<Output = T>) -> T {
        let mut step = pin!(step);
        if let Ok(done) = timeout(BLOCKED_AFTER, &mut step).await {
            return done;
        }
        let _blocked = self.block();
        step.await
    }
}
