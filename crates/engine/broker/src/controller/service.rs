//! Answers the requests of other nodes to the controller: commands and heartbeats.

use highwater_metadata::{Command, Reply};
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::error::Reason;
use highwater_proto::internal::v1::{CommandSubmitted, Error, NodeHeartbeat, NodeHeartbeatTaken, SubmitCommand};
use highwater_types::{ErrorCode, NodeId, Timestamp};

use super::forward::{revision_of, to_error};
use super::{ControllerError, ControllerHandle};

impl ControllerHandle {
    /// Decides a command that another node forwarded, if this node leads the metadata group.
    pub(crate) async fn answer_command(&self, request: SubmitCommand) -> Answer {
        let command = match Command::from_bytes(&request.command) {
            Ok(command) => command,
            Err(error) => return refuse(Reason::Invalid, ErrorCode::Unsupported, &error.to_string()),
        };
        let answered: Result<Reply, ControllerError> =
            self.for_user(request.user.map(Into::into)).submit_here(command).await;
        match answered {
            Ok(reply) => {
                let revision = revision_of(&self.image.borrow());
                Answer::CommandSubmitted(CommandSubmitted { reply: reply.to_bytes(), revision })
            }
            Err(error) => Answer::Error(to_error(&error)),
        }
    }

    /// Notes the heartbeat of a node, if this node leads the metadata group.
    pub(crate) fn answer_heartbeat(&self, heartbeat: NodeHeartbeat) -> Answer {
        let led = *self.replica.leadership().borrow();
        if !led.is_leader {
            return Answer::Error(to_error(&ControllerError::NotController { leader: led.leader }));
        }
        let node = NodeId::new(heartbeat.node);
        let known = self.image.borrow().node(node).map(|known| known.uuid.to_bytes());
        if known.is_none_or(|uuid| heartbeat.uuid[..] != uuid[..]) {
            let words = format!("node {node} with that data directory is not part of the cluster");
            return refuse(Reason::Refused, ErrorCode::InvalidRequest, &words);
        }
        let now = self.clock.instant();
        self.heartbeats.note(node, heartbeat, now);
        let clock_ms = self.heartbeats.median_clock(now).map_or(0, Timestamp::as_ms);
        Answer::NodeHeartbeatTaken(NodeHeartbeatTaken { clock_ms })
    }
}

fn refuse(reason: Reason, code: ErrorCode, message: &str) -> Answer {
    Answer::Error(Error { reason: reason.into(), message: message.to_owned(), node: 0, code: code.number() })
}
