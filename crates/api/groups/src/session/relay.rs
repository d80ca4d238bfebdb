//! Relays a session to the coordinator on another node, for a client that does not find coordinators itself.

use std::time::Duration;

use futures_util::StreamExt;
use highwater_api_core::answers::{Answer, Answers, Requests};
use highwater_api_core::error::{ApiError, Result};
use highwater_api_core::forward::{RemoteStream, retry_here};
use highwater_api_log::read::bytes_of_records;
use highwater_proto::v1;
use highwater_proto::v1::session_request::Kind;
use highwater_proto::v1::session_response::Kind as Answered;

use crate::GroupService;

impl GroupService {
    /// Relays both directions until one ends. They are independent: requests are passed on even while the client does
    /// not read answers.
    pub(super) async fn relay_session(
        &self,
        coordinator: RemoteStream<v1::SessionRequest, v1::SessionResponse>,
        mut requests: Requests<Kind>,
        answers: Answers<v1::SessionResponse>,
    ) -> Result<()> {
        let RemoteStream { requests: outgoing, answers: mut incoming } = coordinator;
        let up = async move {
            while let Some(request) = requests.next().await {
                let request = request?;
                let memory = self.admit_to_session(&request)?;
                let request = v1::SessionRequest { kind: Some(request) };
                // When the stream to the coordinator has ended, the answers carry the reason.
                if outgoing.send(request).await.is_err() {
                    break;
                }
                if memory.is_some() {
                    // The request stays decoded until the connection has emptied the channel.
                    let _emptied = outgoing.reserve_many(outgoing.max_capacity()).await;
                }
            }
            Ok::<(), ApiError>(())
        };
        let down = async {
            while let Some(response) = incoming.next().await.map_err(retry_here)? {
                let answer = self.relayed(response).await?;
                if answers.send(answer, Duration::MAX, "answers").await?.is_err() {
                    break;
                }
            }
            Ok(())
        };
        tokio::pin!(up, down);
        let mut is_sending = true;
        loop {
            tokio::select! {
                () = answers.gone() => return Ok(()),
                () = self.shutdown.requested() => return Err(ApiError::shutting_down()),
                ended = &mut down => return ended,
                ended = &mut up, if is_sending => {
                    is_sending = false;
                    ended?;
                }
            }
        }
    }

    /// Acquires reader memory for the records in another node's message.
    async fn relayed(&self, mut answer: Answer<v1::SessionResponse>) -> Result<Answer<v1::SessionResponse>> {
        let Some(Answered::Records(v1::SessionRecords { read: Some(read), .. })) = &answer.message.kind else {
            return Ok(answer);
        };
        answer.permit = self.memory_for(answer.permit, bytes_of_records(read)).await?;
        Ok(answer)
    }
}
