//! The offsets that a transaction of `highwater.v1.TransactionService` commits.

use highwater_api_core::{Result, coordinators};
use highwater_api_log::transactions::producer_of;
use highwater_broker::coordinator::CoordinatorHandle;
use highwater_groups::consumer::command::{CommitOffsets, Identity};
use highwater_groups::consumer::{self, GenerationId, GroupId, MemberId};
use highwater_proto::{methods, v1};

use crate::{GroupService, mismatched};

impl GroupService {
    /// Stores offsets at the coordinator of their group. They count once the transaction is committed.
    pub async fn add_transaction_offsets(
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
}
