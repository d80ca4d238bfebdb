//! The errors of commands, and their messages.
//!
//! The exit code of each error is in `exit_code`, the advice for the user in `advice`.

mod advice;
mod client;
mod exit_code;
mod hint;
mod wrong_port;

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use highwater_broker::backup::BackupError;
use highwater_broker::node::NodeFailure;
use highwater_server::StartError;
use highwater_server::config::ConfigError;
use highwater_storage::FileError;
use highwater_types::{TopicName, TopicNameError};

use crate::produce::deliveries::{Counts, ProduceStop};
use crate::text::count;

pub(crate) use self::client::{About, ClientError, Subject};
pub(crate) use self::hint::{consumer_group_hint, with_hint};
pub(crate) use self::wrong_port::explained;

/// The error of a command.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    /// The client library reports an error: mostly, the cluster refused a request or cannot be reached.
    #[error("{}{source}", source.prefix(subject))]
    Client {
        /// The subject of the request.
        subject: Subject,
        source: Box<ClientError>,
    },
    /// Something does not exist, and the user probably meant another thing, such as one with nearly that name.
    #[error("{source}")]
    Mistyped {
        source: Box<Self>,
        /// What the user probably meant.
        hint: String,
    },
    /// A command about topics was given the name of an attached queue, which no topic can have.
    #[error("'{queue}' is no topic, but a queue on the topic '{topic}'")]
    NamesQueue { queue: String, topic: String, original: Box<Self> },
    /// A server accepts connections, but not those of this client.
    #[error("{message}")]
    WrongPort {
        /// The server and the cause.
        message: String,
        /// What to do.
        advice: &'static str,
        /// The error of the connection.
        original: Box<Self>,
    },
    /// The command line, or something that it names, cannot be used.
    #[error("{0}")]
    Usage(String),
    /// A part of the work could not be done.
    #[error("{0}")]
    Incomplete(String),
    /// No such message or profile.
    #[error("{0}")]
    NotThere(String),
    #[error(transparent)]
    TopicName(#[from] TopicNameError),
    /// A subcommand that removes something was called without `--yes`. The text describes its effect.
    #[error("this {0}")]
    NeedsYes(String),
    /// The cluster has problems; standard output lists them.
    #[error("the cluster is not healthy: {worst}")]
    Unhealthy {
        /// The most severe problem, which is often the cause of the others.
        worst: String,
    },
    /// Stopping a node would cause this many problems; standard output lists them.
    #[error("{}", count(*.0, "problem"))]
    CannotStop(usize),
    /// An operation was not done within the time given with `--wait`.
    #[error("still running after {}: {still}; it continues in the background", humantime::format_duration(*waited))]
    NotYet {
        /// The progress so far.
        still: String,
        /// The time waited.
        waited: Duration,
    },
    /// The receiver of a webhook did not accept a test call.
    #[error("the test call did not succeed: {0}")]
    TestCall(String),
    /// The cluster reported no peer addresses.
    #[error("no node of the cluster accepts connections from other nodes, so a new node cannot join")]
    NoPeers,
    /// The settings of a node are invalid.
    #[error(transparent)]
    Config(ConfigError),
    /// The operating system refused something; the text says what could not be done.
    #[error("{0}: {1}")]
    Io(&'static str, io::Error),
    /// Some records of the input were not acknowledged.
    #[error("{cause}\n  {counts}")]
    Produce {
        topic: TopicName,
        /// The reason why the command ended.
        cause: Box<ProduceStop>,
        /// The number of records that were acknowledged, not stored, and perhaps stored.
        counts: Counts,
    },
    #[error("{} is not a segment, log or data directory", .0.display())]
    NoLog(PathBuf),
    /// A file could not be read.
    #[error(transparent)]
    File(#[from] FileError),
    /// A log is damaged; standard output lists the problems.
    #[error("{} in {}", count(*problems, "problem"), path.display())]
    Damaged {
        /// The number of problems.
        problems: u64,
        /// The path that was checked.
        path: PathBuf,
    },
    /// The copy of a data directory is unusable.
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Recover(#[from] highwater_broker::recover::RecoverError),
    /// A restore from the bucket stopped.
    #[error(transparent)]
    Restore(#[from] highwater_broker::restore::RestoreError),
    /// The node did not start.
    #[error(transparent)]
    Start(Box<StartError>),
    #[error("the node stopped: {0}")]
    NodeFailed(NodeFailure),
    /// A bug in Highwater: the subcommand panicked.
    #[error("the command crashed: {0}")]
    Crashed(tokio::task::JoinError),
    /// The command was interrupted before its end. A benchmark has deleted its topic.
    #[error("interrupted")]
    Interrupted,
    /// The reader or the workers received fewer records than were sent.
    #[error("not all of the {sent} records arrived within {waited:?}")]
    BenchLost {
        /// The number of records sent.
        sent: u64,
        /// The time waited.
        waited: Duration,
    },
    #[error("the histogram of latencies could not be created")]
    Histogram,
}

impl CliError {
    /// Adds what the user probably meant, if that is known.
    pub(crate) fn hinting(self, hint: Option<String>) -> Self {
        match hint {
            Some(hint) => Self::Mistyped { source: Box::new(self), hint },
            None => self,
        }
    }

    /// Returns the error for a failed write to standard output.
    pub(crate) fn stdout(error: io::Error) -> Self {
        Self::Io("standard output could not be written", error)
    }
}
