//! Carries out the outcomes that a client gives to its deliveries.

use std::collections::BTreeMap;

use highwater_amqp_wire::amqp10::{Disposition, Error, Map, Performative, Role, State, condition};
use highwater_routing::amqp10::{delivery_time, table_of};
use highwater_service::messaging::Settlement;

use super::links::{Link, Source};
use super::wire::id_of;
use super::{Session, Step, Stop};

/// The deliveries that wait for an outcome.
#[derive(Default)]
pub(super) struct Unsettled {
    /// The handle and the tag of each, by its number.
    deliveries: BTreeMap<u64, (u32, u64)>,
    /// The outcomes that the client wants settled by the node, which does that once they are stored.
    to_confirm: Vec<Disposition>,
}

impl Unsettled {
    pub(super) fn add(&mut self, number: u64, handle: u32, tag: u64) {
        self.deliveries.insert(number, (handle, tag));
    }

    pub(super) fn take_of_link(&mut self, handle: u32) -> Vec<u64> {
        self.deliveries.extract_if(.., |_, (its, _)| *its == handle).map(|(_, (_, tag))| tag).collect()
    }

    /// Takes the deliveries with the ids from `first` to `last`. `next` is the number of the next delivery.
    fn take(&mut self, first: u32, last: u32, next: u64) -> Vec<(u32, u64)> {
        // Ids wrap around, so each stands for the latest delivery that had it.
        let age = u64::from(id_of(next).wrapping_sub(first));
        let Some(start) = next.checked_sub(age) else { return Vec::new() };
        let numbers = start..=start + u64::from(last.wrapping_sub(first));
        self.deliveries.extract_if(numbers, |_, _| true).map(|(_, delivery)| delivery).collect()
    }
}

/// Returns `None` for a state that is no outcome.
pub(super) const fn settlement_of(state: &State) -> Option<Settlement> {
    match state {
        State::Accepted => Some(Settlement::Ack),
        // As in RabbitMQ, a message that is undeliverable here is dead.
        State::Rejected(_) | State::Modified { is_undeliverable_here: true, .. } => Some(Settlement::Reject),
        State::Modified { is_failed: true, .. } => Some(Settlement::Requeue),
        State::Modified { .. } | State::Released => Some(Settlement::Release),
        State::Received | State::Declared(_) | State::Transactional(..) => None,
    }
}

impl Session {
    pub(super) fn settle(&mut self, disposition: Disposition) -> Step {
        let (transaction, outcome) = match &disposition.state {
            Some(State::Transactional(id, outcome)) => (Some(id), outcome.as_deref()),
            other => (None, other.as_ref()),
        };
        let settlement = outcome.and_then(settlement_of);
        if settlement.is_none() && !disposition.is_settled {
            return Ok(());
        }
        let deliveries = self.unsettled.take(disposition.first, disposition.last, self.wire.next_delivery);
        for of_link in deliveries.chunk_by(|one, next| one.0 == next.0) {
            let tags: Vec<u64> = of_link.iter().map(|(_, tag)| *tag).collect();
            let Some(settlement) = settlement.or_else(|| self.default_outcome(of_link.first()?.0)) else { continue };
            if let Some(State::Modified { annotations, .. }) = outcome {
                self.annotate(&tags, annotations).map_err(Stop::Session)?;
            }
            let open = transaction.map(|id| self.transactions.get(id)).transpose().map_err(Stop::Session)?;
            if let (Err(refusal), Some(id)) = (self.channel.settle_all(&tags, settlement, open), transaction) {
                self.transactions.fail(id, &refusal.into());
            }
        }
        if !disposition.is_settled {
            self.unsettled.to_confirm.push(Disposition { role: Role::Sender, is_settled: true, ..disposition });
        }
        Ok(())
    }

    pub(super) async fn confirm_settlements(&mut self) -> Step {
        if self.unsettled.to_confirm.is_empty() {
            return Ok(());
        }
        self.wire.flush();
        Box::pin(self.channel.until_settled()).await?;
        for disposition in std::mem::take(&mut self.unsettled.to_confirm) {
            self.wire.send(&Performative::Disposition(disposition));
        }
        Ok(())
    }

    fn default_outcome(&self, handle: u32) -> Option<Settlement> {
        let Link::Outbound(link) = self.links.get(&handle)? else { return None };
        if let Source::Consumer(consumer) = &link.source { Some(consumer.default_outcome) } else { None }
    }

    fn annotate(&self, tags: &[u64], annotations: &Map) -> Result<(), Error> {
        let items = annotations.items();
        let table = table_of(items);
        if table.len() < items.entries().count() || table.iter().any(|(name, _)| !name.starts_with("x-")) {
            return Err(Error::new(condition::INVALID_FIELD, "the name of an annotation must begin with 'x-'"));
        }
        if table.is_empty() {
            return Ok(());
        }
        let deliver_at = delivery_time(items, self.connection.now())?;
        Ok(tags.iter().try_for_each(|tag| self.channel.annotate(*tag, table.clone(), deliver_at))?)
    }
}
