//! The identity of one transaction, and the requests to its coordinator. Every request may be repeated.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use highwater_proto::v1;
use highwater_types::{ProducerEpoch, ProducerId};

use crate::client::Client;
use crate::clock::{self, Instant};
use crate::producer::window::Identity;
use crate::request::{RequestError, RetryPolicy, request};
use crate::topic_metadata::TopicMetadata;
use crate::topic_partition::TopicPartitionName;

/// See the module's documentation.
#[derive(Clone, Debug)]
pub(in crate::producer) struct TransactionScope {
    pub(in crate::producer) id: String,
    pub(super) client: Client,
    identity: Identity,
    /// The topics of earlier transactions, with the time of their lookup.
    topics: Arc<Mutex<HashMap<String, (Instant, TopicMetadata)>>>,
}

impl TransactionScope {
    /// Fences earlier producers with this ID, and returns the scope of the first transaction.
    pub(super) async fn first(client: Client, id: String, timeout_ms: u32) -> Result<Self, RequestError> {
        let message = v1::InitTransactionsRequest { transactional_id: id.clone(), timeout_ms };
        let answer = request(&client.shared, RetryPolicy::Idempotent, message).await?;
        let identity = identity_of("init_transactions", answer.producer)?;
        Ok(Self { id, client, identity, topics: Arc::default() })
    }

    /// Commits or aborts the transaction, and returns the scope of the next one.
    pub(super) async fn end(&self, commit: bool) -> Result<Self, RequestError> {
        let message =
            v1::EndTransactionRequest { transactional_id: self.id.clone(), producer: Some(self.producer()), commit };
        let answer = request(&self.client.shared, RetryPolicy::Idempotent, message).await?;
        Ok(Self { identity: identity_of("end_transaction", answer.producer)?, ..self.clone() })
    }

    /// Adds a partition to the transaction, and returns the identity for its batches.
    pub(in crate::producer) async fn add_partition(&self, name: &TopicPartitionName) -> Result<Identity, RequestError> {
        let message = v1::AddPartitionsToTransactionRequest {
            transactional_id: self.id.clone(),
            producer: Some(self.producer()),
            topic: name.topic.as_str().to_owned(),
            partitions: vec![name.partition.get()],
        };
        request(&self.client.shared, RetryPolicy::Idempotent, message).await?;
        Ok(self.identity)
    }

    /// Looks up a topic, unless a recent transaction has done so.
    pub(in crate::producer) async fn look_up_topic(&self, name: &str) -> Result<TopicMetadata, RequestError> {
        let topics = || self.topics.lock().unwrap_or_else(PoisonError::into_inner);
        let now = clock::now();
        topics().retain(|_, (at, _)| now.saturating_duration_since(*at) < self.client.shared.topics_refresh);
        let known = topics().get(name).copied();
        if let Some((_, metadata)) = known {
            return Ok(metadata);
        }
        let metadata = TopicMetadata::look_up(&self.client, name).await?;
        topics().insert(name.to_owned(), (now, metadata));
        Ok(metadata)
    }

    pub(super) fn producer(&self) -> v1::TransactionProducer {
        v1::TransactionProducer { id: self.identity.id.get(), epoch: self.identity.epoch.get().into() }
    }
}

fn identity_of(request: &'static str, producer: Option<v1::TransactionProducer>) -> Result<Identity, RequestError> {
    let incomplete = || RequestError::Incomplete { request, missing: "a producer id and epoch" };
    let producer = producer.filter(|producer| producer.id >= 0 && producer.epoch >= 0).ok_or_else(incomplete)?;
    let epoch = i16::try_from(producer.epoch).map_err(|_| incomplete())?;
    Ok(Identity { id: ProducerId::new(producer.id), epoch: ProducerEpoch::new(epoch) })
}
