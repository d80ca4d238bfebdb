//! The parts of a history's events that are about queues.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::event::Partition;

/// A queue: one queue group on one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Queue {
    pub group: u32,
    pub partition: Partition,
}

impl fmt::Display for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "queue {} on {}", self.group, self.partition)
    }
}

/// The settings of a queue that matter here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The duration of a lease in milliseconds, if it is not extended.
    pub lease_ms: u64,
    /// The number of failed attempts after which a message is dead.
    pub attempts_max: u32,
    /// Whether messages with the same key are delivered one after the other.
    pub keeps_key_order: bool,
}

/// The proof of a lease, with which a worker settles its message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Token {
    /// The message.
    pub offset: u64,
    /// The term of office of the leader that leased it.
    pub leader: u64,
    /// The number of the lease, which rises with each lease of that leader.
    pub serial: u64,
}

/// A message that a worker was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    pub token: Token,
    /// The number of the attempt, from 1.
    pub attempt: u32,
}

/// The outcome that a worker reports for a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The message is done.
    Ack,
    /// The message goes back; the attempt does not count.
    Release,
    /// The attempt failed.
    Fail,
    /// The message is dead at once.
    Reject,
    /// The lease shall last this many milliseconds from now on.
    Extend(u64),
}

/// The result of an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Settled {
    /// The outcome had no effect.
    Refused,
    /// The message is acknowledged.
    Acked,
    /// The message was already done.
    AlreadyDone,
    /// The message went back.
    Released,
    /// The message will be delivered again after this number of failed attempts.
    WillRetry(u32),
    /// The message is dead.
    Dead(Cause),
    /// The lease is extended.
    Extended,
}

/// The reason why a message is dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// It failed too often.
    AttemptsSpent,
    /// A worker rejected it.
    Rejected,
    /// Its time to live ended.
    Expired,
}

/// A change that an operator requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// Redrive the dead messages from this offset on.
    Redrive(u64),
    /// Cancel a message.
    Cancel(u64),
    /// Deliver a message at another time.
    Reschedule(u64),
    /// Stop delivering.
    Pause,
    /// Deliver again.
    Resume,
}

/// The state of a message after the faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The message.
    pub offset: u64,
    /// Whether it was acknowledged or cancelled.
    pub is_done: bool,
    /// What else the queue knows about it.
    pub entry: Option<Entry>,
}

/// What a queue knows about a message that is not done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The reason why it is dead; `None` if it is not.
    pub cause: Option<Cause>,
    /// The number of failed attempts since the last redrive.
    pub attempts: u32,
    /// Whether it was redriven.
    pub is_redriven: bool,
    /// The numbers of all recorded attempts.
    pub journal: Vec<u32>,
}
