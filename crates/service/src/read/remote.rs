//! Reads at another node.
//!
//! Invariant: the answer to a user's read waits for memory only while it has a place among the user's fetched answers. A read
//! that waits for records, a bucket or a frozen node has none, so its answer is dropped and read again if no memory is free.

use std::pin::pin;
use std::time::Duration;

use highwater_proto::v1::position::At;
use highwater_proto::{methods, v1};
use highwater_runtime::admission::BytePermit;
use highwater_types::{ErrorCode, Offset};
use prost::Message;
use tokio::time::timeout;

use super::{FORWARD_TIMEOUT, Fetched, bytes_of_records};
use crate::convert::{END, wait_of};
use crate::forward::{Leader, Traffic};
use crate::{Answer, ApiError, Result, Service};

/// The longest time for which a read keeps its place without an answer.
const PLACE_TIMEOUT: Duration = Duration::from_millis(500);

impl Service {
    pub(super) async fn read_remote(&self, request: &v1::ReadRequest, leader: &Leader) -> Result<Fetched> {
        let mut request = request.clone();
        loop {
            let mut place = self.answer_place().await?;
            if place.is_none() {
                return self.admitted(self.ask_leader(request, leader).await?).await;
            }
            let mut response = self.read_at_once(&request, leader, &mut place).await?;
            let (bytes, is_from_end) = (bytes_of_records(&response), request.from == Some(END));
            if is_from_end && bytes > 0 {
                // Another read would begin behind these records.
                return self.admitted(response).await;
            } else if is_from_end {
                request.from = Some(v1::Position { at: Some(At::Offset(response.next_offset)) });
            }
            if request.wait_ms_max > 0 && bytes < request.bytes_min.max(1) as usize {
                drop((response, place.take()));
                response = self.ask_leader(request.clone(), leader).await?;
                request.wait_ms_max = 0;
            }
            if place.is_some() {
                return self.admitted(response).await;
            }
            let (memory, bytes) = (self.reader_memory(), response.encoded_len());
            if let Some(permit) = memory.try_acquire(bytes) {
                return fetched(response, permit);
            }
            drop(response);
            memory.acquire(bytes).await?;
        }
    }

    /// Reads without a wait for records, and gives up the place if that lasts all the same.
    async fn read_at_once(
        &self,
        request: &v1::ReadRequest,
        leader: &Leader,
        place: &mut Option<BytePermit>,
    ) -> Result<v1::ReadResponse> {
        let mut answer = pin!(self.ask_leader(v1::ReadRequest { wait_ms_max: 0, ..request.clone() }, leader));
        if let Ok(answer) = timeout(PLACE_TIMEOUT, &mut answer).await {
            return answer;
        }
        *place = None;
        answer.await
    }

    async fn ask_leader(&self, request: v1::ReadRequest, leader: &Leader) -> Result<v1::ReadResponse> {
        let limit = FORWARD_TIMEOUT + wait_of(request.wait_ms_max);
        self.nodes().call(leader, Traffic::Other, methods::READ, request, limit).await
    }

    /// Acquires reader memory for another node's answer.
    pub(super) async fn admitted(&self, response: v1::ReadResponse) -> Result<Fetched> {
        let permit = self.reader_memory().acquire(response.encoded_len()).await?;
        fetched(response, permit)
    }
}

fn fetched(message: v1::ReadResponse, permit: BytePermit) -> Result<Fetched> {
    let next_offset = Offset::from_wire(message.next_offset)
        .ok_or_else(|| ApiError::new(ErrorCode::Internal, "another node returned a negative offset"))?;
    let bytes = bytes_of_records(&message);
    Ok(Fetched { answer: Answer { message, permit: Some(permit), has_log_slices: false }, bytes, next_offset })
}
