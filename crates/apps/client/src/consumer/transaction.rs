//! The consumer's part in a transaction: adds the offsets of what it has read, as the member that it currently is.

use std::time::Duration;

use highwater_proto::v1;
use highwater_types::ErrorCode;

use super::state::{State, TransactionOffsets};
use super::{CommitOffset, ConsumeError, Consumer};
use crate::client::Client;
use crate::clock;
use crate::producer::TransactionError;
use crate::request::{RetryPolicy, request};

/// The pause before the offsets are sent again, while the member joins the next generation of its group.
const REJOIN_PAUSE: Duration = Duration::from_millis(50);

impl Consumer {
    pub(crate) fn begin_transaction(&self) -> Result<(), ConsumeError> {
        self.shared.with(State::begin_transaction)
    }

    pub(crate) fn end_transaction(&self, is_committed: bool) {
        self.shared.with(|state| state.end_transaction(is_committed));
    }

    /// Leaves the group after a commit with an unknown outcome. Only a new member learns where to continue.
    pub(crate) fn abandon(&self) {
        self.shared.with(State::abandon);
    }

    /// Adds the offsets to the transaction, through its producer's client. Returns false if nothing was read.
    pub(crate) async fn add_offsets_to_transaction(
        &self,
        client: &Client,
        transactional_id: &str,
        producer: v1::TransactionProducer,
    ) -> Result<bool, TransactionError> {
        let deadline = clock::now() + client.shared.request_timeout;
        while clock::now() < deadline {
            match self.shared.with(|state| state.transaction_offsets()) {
                TransactionOffsets::Nothing => return Ok(false),
                TransactionOffsets::Lost => break,
                TransactionOffsets::Joining => {}
                TransactionOffsets::Ready(member, offsets) => {
                    let message = v1::AddOffsetsToTransactionRequest {
                        transactional_id: transactional_id.to_owned(),
                        producer: Some(producer),
                        group: self.shared.group.clone(),
                        member_id: member.id,
                        generation: member.generation,
                        offsets: offsets.iter().map(CommitOffset::to_wire).collect(),
                    };
                    let Err(error) = request(&client.shared, RetryPolicy::Idempotent, message).await else {
                        return Ok(true);
                    };
                    match error.code() {
                        Some(ErrorCode::IllegalGeneration) => {}
                        Some(ErrorCode::UnknownMember | ErrorCode::FencedInstance) => break,
                        _ => return Err(error.into()),
                    }
                }
            }
            tokio::time::sleep(REJOIN_PAUSE).await;
        }
        Err(TransactionError::PartitionsLost { group: self.shared.group.clone() })
    }
}
