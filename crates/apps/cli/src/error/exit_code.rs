//! The exit codes of errors. `highwater --help` lists them.

use std::io::ErrorKind;

use highwater_broker::backup::BackupError;
use highwater_broker::recover::RecoverError;
use highwater_broker::restore::RestoreError;
use highwater_client::{
    ConnectError, ConsumeError, HealthError, ProduceError, ReadError, RequestError, SendError, WorkError,
};
use highwater_storage::{FileError, OpenError};
use highwater_types::ErrorCode;

use super::{CliError, ClientError};
use crate::produce::deliveries::ProduceStop;

/// The command failed.
const FAILED: u8 = 1;
/// The command line or the configuration is wrong; nothing was done.
const WRONG_USAGE: u8 = 2;
/// The topic, partition, offset, group or member does not exist.
const NOT_FOUND: u8 = 3;
/// No server could be reached.
const UNREACHABLE: u8 = 4;
/// Ctrl-C or `SIGTERM` ended the command: 128 plus the number of SIGINT, as in shells.
const INTERRUPTED: u8 = 130;

impl CliError {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Client { source, .. } => source.exit_code(),
            Self::Mistyped { source, .. } | Self::WrongPort { original: source, .. } => source.exit_code(),
            Self::NamesQueue { original, .. } => original.exit_code(),
            Self::Produce { cause, .. } => cause.exit_code(),
            Self::Interrupted => INTERRUPTED,
            Self::Usage(_) | Self::TopicName(_) | Self::NeedsYes(_) | Self::Config(_) => WRONG_USAGE,
            Self::Recover(RecoverError::Surveys(_)) => WRONG_USAGE,
            Self::Recover(RecoverError::Open(OpenError::NotThere(_))) => NOT_FOUND,
            Self::Restore(RestoreError::NotEmpty(_) | RestoreError::TooManyReplicas(_)) => WRONG_USAGE,
            Self::Restore(RestoreError::NoCluster(_)) => NOT_FOUND,
            Self::File(FileError::Io { source, .. })
            | Self::Backup(BackupError::Open(OpenError::File(FileError::Io { source, .. })))
                if source.kind() == ErrorKind::NotFound =>
            {
                NOT_FOUND
            }
            Self::NotThere(_) | Self::NoLog(_) | Self::Backup(BackupError::Open(OpenError::NotThere { .. })) => {
                NOT_FOUND
            }
            _ => FAILED,
        }
    }

    /// Returns whether the error is that something does not exist.
    pub(crate) fn is_not_found(&self) -> bool {
        self.exit_code() == NOT_FOUND
    }
}

impl ClientError {
    fn exit_code(&self) -> u8 {
        match self {
            Self::Connect(error) | Self::Health(HealthError::Connect(error)) => match error {
                ConnectError::Unreachable(_) => UNREACHABLE,
                _ => WRONG_USAGE,
            },
            Self::Request(RequestError::Unreachable(_))
            | Self::Read(ReadError::Topic { source: RequestError::Unreachable(_), .. })
            | Self::Consume(ConsumeError::Unavailable { .. })
            | Self::Work(WorkError::Unavailable { .. }) => UNREACHABLE,
            Self::Consume(ConsumeError::Settings { .. } | ConsumeError::InvalidTopicName { .. })
            | Self::Work(WorkError::Settings { .. } | WorkError::InvalidTopicName { .. }) => WRONG_USAGE,
            other => other.code().map_or(FAILED, of_server_error),
        }
    }
}

impl ProduceStop {
    fn exit_code(&self) -> u8 {
        match self {
            Self::Send(SendError::Topic { source: RequestError::Unreachable(_), .. }) => UNREACHABLE,
            Self::Send(SendError::Topic { source, .. }) => source.code().map_or(FAILED, of_server_error),
            Self::Send(SendError::UnknownPartition { .. }) => NOT_FOUND,
            Self::Delivery(ProduceError::Refused { source, .. }) => of_server_error(source.code),
            Self::Interrupted => INTERRUPTED,
            _ => FAILED,
        }
    }
}

fn of_server_error(code: ErrorCode) -> u8 {
    match code {
        ErrorCode::UnknownTopic
        | ErrorCode::UnknownPartition
        | ErrorCode::OffsetOutOfRange
        | ErrorCode::UnknownGroup
        | ErrorCode::UnknownResource
        | ErrorCode::UnknownMember => NOT_FOUND,
        _ => FAILED,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_there_has_a_code_of_its_own() {
        for code in [ErrorCode::UnknownTopic, ErrorCode::UnknownGroup, ErrorCode::UnknownMember] {
            assert_eq!(of_server_error(code), NOT_FOUND);
        }
        assert_eq!(of_server_error(ErrorCode::GroupNotEmpty), FAILED);
    }
}
