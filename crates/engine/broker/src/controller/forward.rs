//! Forwards a command from the node that received it to the leader of the metadata group, and returns the answer.
//!
//! Owns: the time for which a command is retried, the decision which failures allow a retry, and what an answer means
//! for the outcome.
//!
//! Invariant: a failure is reported as definite only if no attempt can have been carried out. If an answer was lost,
//! the command is sent again only if it is idempotent.

use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_metadata::{Command, MetadataImage, Reply};
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::error::Reason;
use highwater_proto::internal::v1::{CommandSubmitted, ConfirmRevision, ControlRequest, Error, SubmitCommand};
use highwater_types::{ErrorCode, LogIndex, NodeId};

use super::{ControllerError, ControllerHandle};
use crate::raft::Leadership;

/// The time for which a command is retried while there is no controller.
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The pause between two attempts, unless the leader changes before.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The time that an answer waits until this node has the image that it refers to, so that the caller can see the
/// change.
const IMAGE_TIMEOUT: Duration = Duration::from_secs(2);

/// The time in which the controller has to confirm that an image is the newest.
pub(crate) const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

impl ControllerHandle {
    /// Sends a request to another node. The error is definite if the request was not sent.
    pub(super) async fn ask(&self, node: NodeId, kind: Ask) -> Result<Option<Answer>, ControllerError> {
        let Some(peers) = self.peers.get() else {
            return Err(ControllerError::NotController { leader: Some(node) });
        };
        let answer = peers.ask(node, ControlRequest { kind: Some(kind) }).await;
        answer.map(|response| response.kind).map_err(|error| match error.is_definite() {
            true => ControllerError::Unreachable { node, reason: error.to_string() },
            false => ControllerError::OutcomeUnknown,
        })
    }

    /// Returns whether the image here includes everything that was committed before the call. Returns `false` also when
    /// that was not confirmed in time.
    pub async fn has_newest_image(&self) -> bool {
        tokio::time::timeout(CONFIRM_TIMEOUT, self.confirm_image()).await.is_ok()
    }

    /// Asks until a leader confirms, because a node that was frozen may first ask a former leader, or take itself for one.
    async fn confirm_image(&self) {
        let mut leadership = self.replica.leadership();
        loop {
            let seen = *leadership.borrow_and_update();
            let is_confirmed = tokio::select! {
                biased;
                is_confirmed = self.confirm_image_at(seen) => is_confirmed,
                Ok(()) = leadership.changed() => continue,
            };
            if is_confirmed {
                return;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn confirm_image_at(&self, leadership: Leadership) -> bool {
        match leadership.leader {
            _ if leadership.is_leader => self.replica.read_barrier().await.is_ok(),
            Some(leader) => match self.ask(leader, Ask::ConfirmRevision(ConfirmRevision {})).await {
                Ok(Some(Answer::RevisionConfirmed(confirmed))) => self.wait_for_image(confirmed.revision).await,
                _ => false,
            },
            None => false,
        }
    }

    /// Sends a command to the leader of the metadata group, and waits until its result is committed, and applied here.
    /// Retries for a while when there is no leader, or another one.
    ///
    /// # Errors
    /// [`ControllerError`].
    pub fn submit(&self, command: Command) -> BoxFuture<'_, Result<Reply, ControllerError>> {
        Box::pin(async move {
            let deadline = self.clock.instant() + SUBMIT_TIMEOUT;
            let mut leadership = self.replica.leadership();
            let mut may_be_done = false;
            loop {
                let seen = *leadership.borrow_and_update();
                let tried = match seen.leader {
                    _ if seen.is_leader => self.submit_here(command.clone()).await,
                    Some(leader) => self.send(leader, &command).await,
                    None => Err(ControllerError::NotController { leader: None }),
                };
                let error = match tried {
                    Ok(reply) => return Ok(reply),
                    Err(error) => error,
                };
                let is_unknown = error.code() == ErrorCode::OutcomeUnknown;
                may_be_done |= is_unknown;
                let may_repeat = match is_unknown {
                    true => command.is_idempotent(),
                    false => {
                        matches!(error, ControllerError::NotController { .. } | ControllerError::Unreachable { .. })
                    }
                };
                if !may_repeat || self.clock.instant() >= deadline {
                    return Err(if may_be_done { ControllerError::OutcomeUnknown } else { error });
                }
                let changed = tokio::time::timeout(RETRY_PAUSE, leadership.changed()).await;
                if matches!(changed, Ok(Err(_))) {
                    // The replica has stopped, so this node will never see another leader.
                    return Err(if may_be_done { ControllerError::OutcomeUnknown } else { ControllerError::Stopped });
                }
            }
        })
    }

    async fn send(&self, leader: NodeId, command: &Command) -> Result<Reply, ControllerError> {
        let user = self.user.as_deref().map(str::to_owned);
        let kind = Ask::SubmitCommand(SubmitCommand { command: command.to_bytes(), user });
        match self.ask(leader, kind).await? {
            Some(Answer::CommandSubmitted(CommandSubmitted { reply, revision })) => {
                // The command is done in any case; this node only does not see it yet.
                let seen = tokio::time::timeout(IMAGE_TIMEOUT, self.wait_for_image(revision)).await;
                if seen != Ok(true) && matches!(command, Command::Topology(_) | Command::Sqs(_)) {
                    // Its client would publish by the old bindings, or miss its queue. The repetition waits again.
                    return Err(ControllerError::OutcomeUnknown);
                }
                Reply::from_bytes(&reply).map_err(|_| ControllerError::WrongReply)
            }
            Some(Answer::Error(error)) => Err(from_error(error)),
            _ => Err(ControllerError::OutcomeUnknown),
        }
    }

    /// Waits until this node has the image of that revision. Returns `false` when it stops before.
    pub(super) async fn wait_for_image(&self, revision: u64) -> bool {
        self.every_image().wait_for(|image| revision_of(image) >= revision).await.is_ok()
    }
}

pub(super) fn revision_of(image: &MetadataImage) -> u64 {
    image.revision().map_or(0, LogIndex::get)
}

/// Converts an error for the node that forwarded the command.
pub(super) fn to_error(error: &ControllerError) -> Error {
    let (reason, node) = match error {
        ControllerError::NotController { leader } => (Reason::NotLeader, leader.map_or(0, NodeId::get)),
        ControllerError::Stopped | ControllerError::Unreachable { .. } => (Reason::Unavailable, 0),
        ControllerError::OutcomeUnknown | ControllerError::StorageFailed { .. } => (Reason::OutcomeUnknown, 0),
        ControllerError::Refused(_)
        | ControllerError::RefusedThere { .. }
        | ControllerError::DiskFull { .. }
        | ControllerError::NotOpened { .. }
        | ControllerError::WrongReply => (Reason::Refused, 0),
    };
    let code = error.code().number();
    Error { reason: reason.into(), message: error.to_string(), node, code }
}

fn from_error(error: Error) -> ControllerError {
    let leader = Some(error.node).filter(|node| *node != 0).map(NodeId::new);
    match error.reason() {
        Reason::NotLeader | Reason::Unavailable => ControllerError::NotController { leader },
        Reason::Refused | Reason::Invalid => {
            let code = ErrorCode::from_number(error.code).unwrap_or(ErrorCode::InvalidRequest);
            ControllerError::RefusedThere { code, message: error.message }
        }
        Reason::OutcomeUnknown | Reason::Unspecified => ControllerError::OutcomeUnknown,
    }
}

#[cfg(test)]
mod tests {
    use highwater_metadata::CommandError;

    use super::*;

    #[test]
    fn a_failure_keeps_its_code_and_its_definiteness_on_the_way() {
        let failures = [
            ControllerError::Refused(CommandError::UnknownNode { node: NodeId::new(7) }),
            ControllerError::NotController { leader: None },
            ControllerError::OutcomeUnknown,
            ControllerError::DiskFull { reason: "full".to_owned() },
            ControllerError::WrongReply,
        ];
        for failure in failures {
            let arrived = from_error(to_error(&failure));
            assert_eq!(arrived.code(), failure.code(), "{failure}");
        }
        let refused =
            from_error(to_error(&ControllerError::Refused(CommandError::UnknownNode { node: NodeId::new(7) })));
        assert_eq!(refused.to_string(), "the cluster has no node 7");
    }
}
