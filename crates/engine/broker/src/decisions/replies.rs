//! The replies that are pending in a term.

use std::collections::BTreeMap;

use highwater_groups::consumer::Ticket;
use tokio::sync::oneshot;

/// The recipient of an answer. When it is dropped without one, the outcome of the request is unknown.
pub(crate) type ReplySender<A, E> = oneshot::Sender<Result<A, E>>;

/// The recipients of the answers to requests that an engine has taken, by ticket.
pub(crate) struct PendingReplies<A, E> {
    last_ticket: u64,
    /// Ordered, so that the requests that are pending at the end of a term end in the order of their arrival.
    recipients: BTreeMap<Ticket, ReplySender<A, E>>,
}

impl<A, E: Clone> PendingReplies<A, E> {
    pub(crate) const fn new() -> Self {
        Self { last_ticket: 0, recipients: BTreeMap::new() }
    }

    /// Returns the ticket for a request. Some requests have no recipient for the answer.
    pub(crate) fn admit(&mut self, recipient: Option<ReplySender<A, E>>) -> Ticket {
        self.last_ticket += 1;
        let ticket = Ticket::new(self.last_ticket);
        self.recipients.extend(recipient.map(|recipient| (ticket, recipient)));
        ticket
    }

    /// Sends the answer to a request.
    pub(crate) fn answer(&mut self, ticket: Ticket, answer: A) {
        if let Some(recipient) = self.recipients.remove(&ticket) {
            // The requester may be gone; the decision stands.
            let _gone = recipient.send(Ok(answer));
        }
    }

    /// Answers all requests with an error.
    pub(crate) fn fail(self, error: &E) {
        for recipient in self.recipients.into_values() {
            let _gone = recipient.send(Err(error.clone()));
        }
    }
}
