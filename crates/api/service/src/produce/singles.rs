//! Publishes single messages. Those that arrive for a partition while earlier ones are being stored share the next
//! batch, because most of the cost of a small batch does not depend on its records. A lone message does not wait.
//!
//! Invariant: a message that is refused takes no other one with it.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Mutex;

use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_types::{ErrorCode, QuotaKind, TopicName};
use tokio::sync::oneshot;

use super::{Publish, Published, plain};
use crate::{ApiError, Budget, Result, Service, locked};

/// So many messages do not wait for the batch before them: the disk then works while further requests are read.
const WORTH_A_BATCH: usize = 24;

/// The waiting messages of each partition for which a task is storing some. Their permits bound them.
#[derive(Debug, Default)]
pub(crate) struct Singles(Mutex<HashMap<Place, Vec<Single>>>);

/// A topic and a partition.
type Place = (String, u32);

#[derive(Debug)]
struct Single {
    record: v1::Record,
    _permit: BytePermit,
    reply: oneshot::Sender<Result<Published>>,
}

impl Singles {
    /// Adds a message, and returns whether its partition needs a task.
    fn push(&self, place: Place, single: Single) -> bool {
        let mut by_place = locked(&self.0);
        let waiting = by_place.entry(place);
        let is_first = matches!(waiting, Entry::Vacant(_));
        let waiting = waiting.or_default();
        waiting.push(single);
        is_first || waiting.len() == WORTH_A_BATCH
    }

    /// Takes the waiting messages. If there are none, the task has to end.
    fn take(&self, place: &Place) -> Option<Vec<Single>> {
        let mut by_place = locked(&self.0);
        let taken = by_place.get_mut(place).map(std::mem::take).filter(|taken| !taken.is_empty());
        if taken.is_none() {
            by_place.remove(place);
        }
        taken
    }
}

impl Service {
    /// Stores the one message of a request.
    pub(crate) async fn publish_one(&self, mut request: Publish) -> Result<Published> {
        let none = || ApiError::invalid("the request has no message");
        // Idempotency keys and spans belong to whole batches.
        if !request.idempotency_key.is_empty() || self.has_span() {
            return Box::pin(self.publish(request)).await?.pop().ok_or_else(none)?;
        }
        let (partition, record) = request.messages.pop().ok_or_else(none)?;
        let topic = self.router.topic(&TopicName::new(&request.topic)?)?;
        // The node stores it in its own name.
        self.check_headers(&topic, std::slice::from_ref(&record))?;
        let count = topic.partition_count();
        let place =
            (request.topic, partition.unwrap_or_else(|| self.partition_chooser.of_record(&record, count).get()));
        self.pay(QuotaKind::ProducerByteRate, || plain::bytes_at_most(&record)).await;
        let (reply, outcome) = oneshot::channel();
        if self.singles.push(place.clone(), Single { record, _permit: request.permit, reply }) {
            self.shutdown.spawn(self.as_node().store_singles(place));
        }
        outcome
            .await
            .map_err(|_| ApiError::new(ErrorCode::OutcomeUnknown, "the node stopped; the message may be stored"))?
    }

    async fn store_singles(self, place: Place) {
        while let Some(singles) = self.singles.take(&place) {
            let (outcomes, is_shared) = (self.store_together(&place, &singles).await, singles.len() > 1);
            for (single, mut outcome) in singles.into_iter().zip(outcomes) {
                if is_shared && outcome.as_ref().is_err_and(ApiError::is_of_records) {
                    let mut alone = self.store_together(&place, std::slice::from_ref(&single)).await;
                    outcome = alone.pop().unwrap_or(outcome);
                }
                let _gone = single.reply.send(outcome);
            }
        }
    }

    async fn store_together(&self, (topic, partition): &Place, singles: &[Single]) -> Vec<Result<Published>> {
        let messages = singles.iter().map(|single| (Some(*partition), single.record.clone())).collect();
        let outcomes = async {
            // Each message holds its own permit.
            let permit = self.budget(Budget::ProduceRequests).acquire(0).await?;
            self.publish(Publish { topic: topic.clone(), messages, idempotency_key: String::new(), permit }).await
        };
        outcomes.await.unwrap_or_else(|error| vec![Err(error); singles.len()])
    }
}
