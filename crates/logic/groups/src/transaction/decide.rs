//! Decides the commands about one transactional id.
//!
//! Invariant: every command may be repeated, because its answer may be lost.

use std::sync::Arc;

use highwater_types::{ErrorCode, ProducerEpoch, ProducerId, Timestamp, TopicPartition, UserName, message, oneof};

use super::{Phase, Producer, QueueAck, Status, Transaction, TransactionalId};

/// From this epoch on, a producer gets a new id. The epochs above it are left for aborts, which cannot wait for one.
const RENEWAL_EPOCH: i16 = 32_000;

/// A request to the coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Starts an instance of the producer, fences the earlier one, and aborts its transaction.
    Init {
        timeout_ms: u32,
        /// Set by a running instance that wants a new epoch.
        current: Option<Producer>,
        /// An unused producer id, after [`Answer::NeedsProducerId`].
        spare: Option<ProducerId>,
        /// The user against whose share the id counts, unless it has one.
        creator: Option<UserName>,
    },
    /// Returns the open transaction, once it includes these participants.
    Join {
        /// The sender.
        producer: Producer,
        /// Partitions of topics, and coordinators of consumer groups.
        participants: Vec<TopicPartition>,
        /// False if the producer must have added them before, as in version 1 of Kafka's protocol.
        may_add: bool,
    },
    /// Commits or aborts the open transaction.
    End(Ending),
    /// Aborts the open transaction without its producer.
    Abort,
    /// Returns the status.
    Describe,
    /// Reports the answer of the queue.
    Acked {
        /// The transaction that waits for it.
        transaction: Transaction,
        /// Whether the queue took the ack.
        is_taken: bool,
    },
    /// Reports that all markers are written.
    Marked(Transaction),
}

/// How a producer ends its transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ending {
    /// The sender.
    pub producer: Producer,
    /// False to abort.
    pub is_commit: bool,
    /// True if the next transaction gets an epoch of its own, as in version 2 of Kafka's protocol.
    pub raises_epoch: bool,
    /// The ack on which the commit depends.
    pub ack: Option<QueueAck>,
    /// An unused producer id, after [`Answer::NeedsProducerId`].
    pub spare: Option<ProducerId>,
    /// The acks in further queues on which it depends. Needs feature level 29.
    pub reserved: Vec<QueueAck>,
    /// True if the answer has to wait until readers see the outcome.
    pub awaits_markers: bool,
}

impl Ending {
    /// Returns the end of a transaction that depends on no ack.
    pub const fn new(producer: Producer, is_commit: bool, raises_epoch: bool) -> Self {
        Self { producer, is_commit, raises_epoch, ack: None, spare: None, reserved: Vec::new(), awaits_markers: false }
    }
}

/// The answer to a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The command is done, and this is the status after it.
    Done(Arc<Status>),
    /// Nothing has changed: repeat the command with a spare producer id.
    NeedsProducerId,
}

oneof! {
    Command {
        Init { timeout_ms = 1, current = 2, spare = 3, creator = 4 } = 1,
        Join { producer = 1, participants = 2, may_add = 3 } = 2,
        End(ending) = 3,
        Abort {} = 4,
        Describe {} = 5,
        Acked { transaction = 1, is_taken = 2 } = 6,
        Marked(transaction) = 7,
    }
}
message! { Ending { producer = 1, is_commit = 2, raises_epoch = 3, ack = 4, spare = 5, reserved = 6, awaits_markers = 7 } }
oneof! { Answer { Done(status) = 1, NeedsProducerId {} = 2 } }

/// The reason why a command was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    /// No producer has this id.
    #[error("it is unknown, or was unused for 7 days")]
    Unknown,
    /// The sender is not the current instance.
    #[error("the producer was fenced by a newer one, or its transaction was aborted; start the producer again")]
    Fenced,
    #[error("its last transaction is still ending; try again")]
    Concurrent,
    /// No transaction is open, or it lacks a participant.
    #[error("it has no open transaction that matches this request")]
    NotOpen,
    #[error("its user has its share of the coordinator's transactional ids; end open transactions, and try again")]
    NoRoom,
}

impl TransactionError {
    /// Returns the error code that clients act on.
    pub const fn code(self) -> ErrorCode {
        match self {
            Self::Unknown => ErrorCode::UnknownTransactionalId,
            Self::Fenced => ErrorCode::ProducerFenced,
            Self::Concurrent => ErrorCode::TransactionEnding,
            Self::NoRoom => ErrorCode::Overloaded,
            Self::NotOpen => ErrorCode::TransactionNotOpen,
        }
    }
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The status after it, which has to be committed before the answer is sent.
    pub status: Option<Arc<Status>>,
    pub answer: Result<Answer, TransactionError>,
}

/// Why a command did not get to its end.
enum Stop {
    Refused(TransactionError),
    NeedsProducerId,
}

use Stop::Refused;

/// Decides a command by the newest status of its id.
pub fn decide(id: &TransactionalId, known: Option<&Status>, command: &Command, now: Timestamp) -> Decision {
    let Some(mut status) = known.cloned() else { return first(id, command, now) };
    let result = match command {
        Command::Init { timeout_ms, current, spare, creator } => status.init(*current, *spare).map(|()| {
            status.creator = status.creator.take().or_else(|| creator.clone());
            (status.timeout_ms, status.phase, status.began_at) = (*timeout_ms, Phase::Empty, now);
        }),
        Command::Join { producer, participants, may_add } => status.join(*producer, participants, *may_add, now),
        Command::End(ending) => status.end(ending),
        Command::Abort => status.abort(Some(status.producer)),
        Command::Describe => Ok(()),
        Command::Acked { transaction, is_taken } => {
            if status.transaction == *transaction && matches!(status.phase, Phase::Acking(_)) {
                status.phase = Phase::Ending { is_commit: *is_taken };
                status.reserved.iter_mut().for_each(|ack| ack.further = Vec::new());
            }
            Ok(())
        }
        Command::Marked(transaction) => {
            if let (Phase::Ending { is_commit }, true) = (&status.phase, status.transaction == *transaction) {
                status.phase = Phase::Ended { is_commit: *is_commit };
                status.participants = Vec::new();
                status.reserved = Vec::new();
            }
            Ok(())
        }
    };
    let status = Arc::new(status);
    let answer = match result {
        Ok(()) => Ok(Answer::Done(Arc::clone(&status))),
        Err(Stop::NeedsProducerId) => Ok(Answer::NeedsProducerId),
        Err(Refused(error)) => Err(error),
    };
    Decision { status: Some(status), answer }
}

/// Decides a command about an unknown id.
fn first(id: &TransactionalId, command: &Command, began_at: Timestamp) -> Decision {
    match *command {
        Command::Init { timeout_ms, spare: Some(spare), ref creator, .. } => {
            let producer = Producer { id: spare, epoch: ProducerEpoch::new(0) };
            let transaction = Transaction { id: id.clone(), producer, number: 0 };
            let (phase, participants, creator) = (Phase::Empty, Vec::new(), creator.clone());
            let status = Arc::new(Status {
                producer,
                previous: None,
                timeout_ms,
                transaction,
                phase,
                participants,
                began_at,
                creator,
                reserved: Vec::new(),
            });
            Decision { status: Some(Arc::clone(&status)), answer: Ok(Answer::Done(status)) }
        }
        Command::Init { .. } => Decision { status: None, answer: Ok(Answer::NeedsProducerId) },
        _ => Decision { status: None, answer: Err(TransactionError::Unknown) },
    }
}

impl Status {
    fn init(&mut self, current: Option<Producer>, spare: Option<ProducerId>) -> Result<(), Stop> {
        let is_repeat = current.is_some() && current == self.previous;
        if current.is_some_and(|current| current != self.producer) && !is_repeat {
            return Err(Refused(TransactionError::Fenced));
        }
        if self.phase == Phase::Open {
            self.abort(current)?;
        }
        if self.phase.is_pending() {
            return Err(Refused(TransactionError::Concurrent));
        }
        if !is_repeat {
            (self.producer, self.previous) = (self.successor(spare)?, current);
        }
        Ok(())
    }

    fn join(&mut self, by: Producer, joining: &[TopicPartition], may_add: bool, now: Timestamp) -> Result<(), Stop> {
        // The last epoch could not be fenced any more.
        if by != self.producer || by.epoch.get() == i16::MAX {
            return Err(Refused(TransactionError::Fenced));
        }
        match self.phase {
            Phase::Open if joining.iter().all(|at| self.participants.binary_search(at).is_ok()) => return Ok(()),
            _ if !may_add => return Err(Refused(TransactionError::NotOpen)),
            Phase::Acking(_) | Phase::Ending { .. } => return Err(Refused(TransactionError::Concurrent)),
            Phase::Open => {}
            Phase::Empty | Phase::Ended { .. } => {
                (self.transaction.producer, self.transaction.number) = (by, self.transaction.number + 1);
                (self.phase, self.previous, self.began_at) = (Phase::Open, None, now);
            }
        }
        self.participants.extend(joining);
        self.participants.sort_unstable();
        self.participants.dedup();
        Ok(())
    }

    fn end(&mut self, ending: &Ending) -> Result<(), Stop> {
        let Ending { producer, is_commit, raises_epoch, spare, .. } = *ending;
        let has_outcome = self.phase == Phase::Ending { is_commit } || self.phase == Phase::Ended { is_commit };
        if producer != self.producer {
            let is_repeat = raises_epoch && Some(producer) == self.previous;
            return match self.phase {
                Phase::Acking(_) if is_repeat => Err(Refused(TransactionError::Concurrent)),
                _ if is_repeat && has_outcome => self.answer_end(ending),
                _ => Err(Refused(TransactionError::Fenced)),
            };
        }
        let phase = match self.phase {
            Phase::Open => ending.ack.clone().map_or(Phase::Ending { is_commit }, Phase::Acking),
            _ if !raises_epoch && has_outcome => return Ok(()),
            Phase::Acking(_) | Phase::Ending { .. } => return Err(Refused(TransactionError::Concurrent)),
            // The producer cannot know whether a batch has arrived. The new epoch fences one that is on its way.
            _ if raises_epoch && !is_commit => Phase::Ended { is_commit },
            _ => return Err(Refused(TransactionError::NotOpen)),
        };
        if raises_epoch {
            (self.producer, self.previous) = (self.successor(spare)?, Some(producer));
        }
        if matches!(phase, Phase::Acking(_)) {
            self.reserved.clone_from(&ending.reserved);
        }
        self.phase = phase;
        self.answer_end(ending)
    }

    /// The coordinator decides a command again that has to wait, whenever the phase changes.
    fn answer_end(&self, ending: &Ending) -> Result<(), Stop> {
        match self.phase {
            Phase::Acking(_) => Err(Refused(TransactionError::Concurrent)),
            Phase::Ending { .. } if ending.awaits_markers => Err(Refused(TransactionError::Concurrent)),
            _ => Ok(()),
        }
    }

    /// Aborts the open transaction, and fences its producer. The `survivor` may ask for the new epoch.
    fn abort(&mut self, survivor: Option<Producer>) -> Result<(), Stop> {
        if self.phase != Phase::Open {
            return Err(Refused(TransactionError::NotOpen));
        }
        self.producer.epoch = ProducerEpoch::new(self.producer.epoch.get().saturating_add(1));
        (self.previous, self.phase) = (survivor, Phase::Ending { is_commit: false });
        Ok(())
    }

    fn successor(&self, spare: Option<ProducerId>) -> Result<Producer, Stop> {
        match self.producer.epoch.get() {
            epoch @ ..RENEWAL_EPOCH => Ok(Producer { epoch: ProducerEpoch::new(epoch + 1), ..self.producer }),
            _ => Ok(Producer { id: spare.ok_or(Stop::NeedsProducerId)?, epoch: ProducerEpoch::new(0) }),
        }
    }
}
