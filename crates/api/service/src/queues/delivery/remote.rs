//! Delivers messages of a partition that another node leads, by a stream to that node. When the stream ends, the leader
//! returns the worker's messages to the queue, unless it is told to leave them with the worker.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_proto::v1::work_request::Kind;
use highwater_proto::v1::work_response::Kind as Answered;
use highwater_proto::{methods, v1};
use highwater_types::ErrorCode;

use super::{Channels, Delivery, Event, Grant, Place, Request, SETTLES_MAX, Stopped, places, unknown};
use crate::Answer;
use crate::error::{ApiError, Result};
use crate::forward::{Leader, RemoteStream};
use crate::queues::outcomes::TokenOutcome;
use crate::queues::records::bytes_of;
use crate::queues::token;

/// The time limit for the leader to confirm the last outcomes of a session.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);

/// The requests that the leader has not answered yet.
#[derive(Default)]
struct Unanswered {
    /// The number of messages of the grant.
    granted: Option<u32>,
    /// The outcomes, by the number of the settle request.
    settling: BTreeMap<u64, Vec<Place>>,
}

impl Delivery {
    /// Opens a stream to the leader.
    pub(super) async fn open_remote(&self, leader: Leader) -> Result<RemoteStream<v1::WorkRequest, v1::WorkResponse>> {
        let open = v1::WorkOpen {
            topic: self.topic.clone(),
            group: self.group.to_string(),
            worker: self.worker.to_string(),
            credit: 0,
            partition: Some(self.id.partition.get()),
            credit_lapses: true,
            keeps_messages: self.keeps_messages,
            is_pinned: self.is_pinned,
            is_polling: self.is_polling,
        };
        let first = v1::WorkRequest { kind: Some(Kind::Open(open)) };
        self.service.nodes().open(leader, methods::WORK, first, SETTLES_MAX + 2).await
    }

    /// Serves the session from the stream until one of them ends.
    pub(super) async fn serve_remote(
        &self,
        mut stream: RemoteStream<v1::WorkRequest, v1::WorkResponse>,
        channels: &mut Channels,
    ) -> Stopped {
        let mut unanswered = Unanswered::default();
        let (mut has_ended, mut last_settle) = (false, u64::MAX);
        let stopped = loop {
            if has_ended && unanswered.settling.is_empty() {
                break Stopped::Ended;
            }
            tokio::select! {
                biased;
                answer = stream.answers.next() => match answer {
                    Ok(Some(answer)) => if let Err(error) = self.pass_on(answer, &mut unanswered, channels).await {
                        break Stopped::Lost(error);
                    },
                    Ok(None) => {
                        let message = "the stream to the leader ended";
                        break Stopped::Lost(ApiError::new(ErrorCode::LeaderUnavailable, message));
                    }
                    Err(error) => break Stopped::Lost(error),
                },
                () = tokio::time::sleep(CONFIRM_TIMEOUT), if has_ended => break Stopped::Ended,
                request = channels.requests.recv(), if !has_ended => {
                    let requests = match request {
                        // The session has ended; its last outcomes still have to reach the leader.
                        None => {
                            has_ended = true;
                            if self.keeps_messages || !self.leaves_messages() || channels.leased.count() == 0 {
                                continue;
                            }
                            // The answer to an empty request shows that the leader has the one before it.
                            vec![Kind::Keep(v1::WorkKeep {}), unanswered.settle(u64::MAX, Vec::new())]
                        }
                        Some(Request::Grant(grant)) => vec![unanswered.grant(grant)],
                        Some(Request::Settle(number, outcomes)) => vec![unanswered.settle(number, outcomes)],
                        Some(Request::Cancelled(rejected)) => {
                            let parts = channels.outcomes_of_cancel(rejected.as_ref()).into_iter();
                            let settle = |outcomes| {
                                last_settle -= 1;
                                unanswered.settle(last_settle, outcomes)
                            };
                            parts.map(settle).collect()
                        }
                    };
                    for kind in requests {
                        // When the stream has broken, its answers carry the reason.
                        let _broken = stream.requests.send(v1::WorkRequest { kind: Some(kind) }).await;
                    }
                }
            }
        };
        if let Some(granted) = unanswered.granted {
            channels.send_messages(granted, Vec::new(), None).await;
        }
        for (number, places) in unanswered.settling {
            channels.send_settled(number, places.into_iter().map(|place| (place, unknown()))).await;
        }
        stopped
    }

    /// Passes an answer of the leader to the session.
    async fn pass_on(
        &self,
        answer: Answer<v1::WorkResponse>,
        unanswered: &mut Unanswered,
        channels: &mut Channels,
    ) -> Result<()> {
        match answer.message.kind {
            Some(Answered::Messages(v1::WorkMessages { messages })) => {
                let permit = self.service.memory_for(answer.permit, messages.iter().map(bytes_of).sum()).await?;
                let tokens = messages.iter().filter_map(|message| token::from_wire(&message.token).ok());
                tokens.for_each(|(_, token)| channels.leased.insert(token));
                channels.send_messages(unanswered.granted.take().unwrap_or_default(), messages, permit).await;
            }
            Some(Answered::Settled(v1::SettledBatch { request, results })) => {
                let places = unanswered.settling.remove(&request).unwrap_or_default();
                channels.send_settled(request, places.into_iter().zip(results)).await;
            }
            Some(Answered::Available(_)) => channels.send(Event::Available).await,
            Some(Answered::Opened(_)) | None => {}
        }
        Ok(())
    }
}

impl Unanswered {
    /// Returns the leader's request for a grant.
    fn grant(&mut self, grant: Grant) -> Kind {
        let Grant { messages, bytes } = grant;
        self.granted = Some(messages);
        Kind::Credit(v1::MessageCredit { messages, bytes_max: u32::try_from(bytes).unwrap_or(0) })
    }

    /// Returns the leader's request to settle messages.
    fn settle(&mut self, number: u64, outcomes: Vec<TokenOutcome>) -> Kind {
        self.settling.insert(number, places(&outcomes));
        let outcomes = outcomes.into_iter().map(|token| token.outcome).collect();
        Kind::Settle(v1::SettleBatch { request: number, outcomes })
    }
}
