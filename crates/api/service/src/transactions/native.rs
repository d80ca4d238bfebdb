//! The calls of `highwater.v1.TransactionService`. Each transaction has its own epoch, as in version 2 of Kafka's
//! protocol, so any node may forward them to the coordinator.

use std::collections::BTreeSet;

use highwater_broker::coordinator::CoordinatorHandle;
use highwater_groups::consumer::command::{CommitOffsets, Identity};
use highwater_groups::consumer::{self, GenerationId, GroupId, MemberId};
use highwater_groups::transaction::{Command, Ending, Producer};
use highwater_proto::{methods, v1};
use highwater_types::{ProducerEpoch, ProducerId};

use super::Route;
use crate::groups::mismatched;
use crate::{ApiError, Result, Service, coordinators};

impl Service {
    /// Starts an instance of a producer, and fences the earlier one.
    pub(crate) async fn init_transactional_producer(
        &self,
        request: v1::InitTransactionsRequest,
    ) -> Result<v1::InitTransactionsResponse> {
        let id = self.transactional_id(&request.transactional_id)?;
        let init = self.init_command(request.timeout_ms, None)?;
        let status = self.coordinate(Route::Forward, &id, init).await?;
        Ok(v1::InitTransactionsResponse { producer: Some(wire_producer_of(status.producer)) })
    }

    /// Adds partitions of one topic to a transaction.
    pub(crate) async fn add_transaction_partitions(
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

    /// Stores offsets at the coordinator of their group. They count once the transaction is committed.
    pub(crate) async fn add_transaction_offsets(
        &self,
        request: v1::AddOffsetsToTransactionRequest,
    ) -> Result<v1::AddOffsetsToTransactionResponse> {
        let group = GroupId::new(&request.group)?;
        let coordinator = coordinators::of_group(&self.router, &self.controller, &group).await?;
        let add = |handle| self.add_offsets_locally(handle, &group, &request);
        self.at_coordinator(coordinator, methods::ADD_OFFSETS_TO_TRANSACTION, &request, add).await
    }

    async fn add_offsets_locally(
        &self,
        handle: CoordinatorHandle,
        group: &GroupId,
        request: &v1::AddOffsetsToTransactionRequest,
    ) -> Result<v1::AddOffsetsToTransactionResponse> {
        let producer = producer_of(request.producer)?;
        let generation = GenerationId::new(request.generation);
        let by = match request.member_id.as_str() {
            "" => None,
            member => Some(Identity { member: MemberId::new(member)?, instance: None, generation }),
        };
        let offsets = request.offsets.iter().map(|offset| self.new_offset(offset, None)).collect::<Result<Vec<_>>>()?;
        let transaction = self.join_offsets(&request.transactional_id, producer, group, true).await?;
        let commit = CommitOffsets { group: group.clone(), by, retention_ms: None, offsets, is_beginning: false };
        let committed = match handle.ask(consumer::Command::CommitInTransaction(commit, transaction)).await? {
            consumer::Answer::Commit(result) => result?,
            other => return Err(mismatched(&other)),
        };
        match committed.refused.into_iter().next() {
            Some(refused) => Err(refused.error.into()),
            None => Ok(v1::AddOffsetsToTransactionResponse {}),
        }
    }

    /// Commits or aborts a transaction, and returns the producer of the next one.
    pub(crate) async fn finish_transaction(
        &self,
        request: v1::EndTransactionRequest,
    ) -> Result<v1::EndTransactionResponse> {
        let id = self.transactional_id(&request.transactional_id)?;
        let producer = producer_of(request.producer)?;
        let ending = Ending { producer, is_commit: request.commit, raises_epoch: true, ack: None, spare: None };
        let status = self.coordinate(Route::Forward, &id, Command::End(ending)).await?;
        Ok(v1::EndTransactionResponse { producer: Some(wire_producer_of(status.producer)) })
    }
}

fn producer_of(wire: Option<v1::TransactionProducer>) -> Result<Producer> {
    let invalid = || ApiError::invalid("the request must specify the producer from InitTransactions or EndTransaction");
    let wire = wire.filter(|wire| wire.id >= 0 && wire.epoch >= 0).ok_or_else(invalid)?;
    let epoch = i16::try_from(wire.epoch).map_err(|_| invalid())?;
    Ok(Producer { id: ProducerId::new(wire.id), epoch: ProducerEpoch::new(epoch) })
}

fn wire_producer_of(producer: Producer) -> v1::TransactionProducer {
    v1::TransactionProducer { id: producer.id.get(), epoch: producer.epoch.get().into() }
}
