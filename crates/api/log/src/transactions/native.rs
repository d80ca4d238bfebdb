//! The calls of `highwater.v1.TransactionService`. Each transaction has its own epoch, as in version 2 of Kafka's
//! protocol, so any node may forward them to the coordinator.

use std::collections::BTreeSet;

use highwater_api_core::{ApiError, Result};
use highwater_groups::transaction::{Command, Ending, Producer};
use highwater_proto::v1;
use highwater_types::{ProducerEpoch, ProducerId};

use super::Route;
use crate::LogService;

impl LogService {
    /// Starts an instance of a producer, and fences the earlier one.
    pub async fn init_transactional_producer(
        &self,
        request: v1::InitTransactionsRequest,
    ) -> Result<v1::InitTransactionsResponse> {
        let id = self.transactional_id(&request.transactional_id)?;
        let init = self.init_command(request.timeout_ms, None)?;
        let status = self.coordinate(Route::Forward, &id, init).await?;
        Ok(v1::InitTransactionsResponse { producer: Some(wire_producer_of(status.producer)) })
    }

    /// Adds partitions of one topic to a transaction.
    pub async fn add_transaction_partitions(
        &self,
        request: v1::AddPartitionsToTransactionRequest,
    ) -> Result<v1::AddPartitionsToTransactionResponse> {
        let producer = producer_of(request.producer)?;
        let numbers: BTreeSet<u32> = request.partitions.into_iter().collect();
        if numbers.is_empty() {
            return Err(ApiError::invalid("the request must specify a partition"));
        }
        let partitions = numbers.into_iter().map(|number| self.client_partition(&request.topic, number));
        let partitions = partitions.collect::<Result<Vec<_>>>()?;
        self.join_transaction(&request.transactional_id, producer, partitions, true).await?;
        Ok(v1::AddPartitionsToTransactionResponse {})
    }

    /// Commits or aborts a transaction, and returns the producer of the next one.
    pub async fn finish_transaction(&self, request: v1::EndTransactionRequest) -> Result<v1::EndTransactionResponse> {
        let id = self.transactional_id(&request.transactional_id)?;
        let producer = producer_of(request.producer)?;
        let ending = Ending::new(producer, request.commit, true);
        let status = self.coordinate(Route::Forward, &id, Command::End(ending)).await?;
        Ok(v1::EndTransactionResponse { producer: Some(wire_producer_of(status.producer)) })
    }
}

pub fn producer_of(wire: Option<v1::TransactionProducer>) -> Result<Producer> {
    let invalid = || ApiError::invalid("the request must specify the producer from InitTransactions or EndTransaction");
    let wire = wire.filter(|wire| wire.id >= 0 && wire.epoch >= 0).ok_or_else(invalid)?;
    let epoch = i16::try_from(wire.epoch).map_err(|_| invalid())?;
    Ok(Producer { id: ProducerId::new(wire.id), epoch: ProducerEpoch::new(epoch) })
}

fn wire_producer_of(producer: Producer) -> v1::TransactionProducer {
    v1::TransactionProducer { id: producer.id.get(), epoch: producer.epoch.get().into() }
}
