//! The events of a history, and their file format: one JSON object per line.
//!
//! They have types of their own, so that a history means the same whatever recorded it. The types of queues are in
//! [`super::queue`].

use std::fmt;

use highwater_types::ErrorCode;
use serde::{Deserialize, Serialize};

use super::keeping::Keeping;
use super::queue::{Lease, Message, Operation, Outcome, Queue, Settings, Settled, Token};
use super::value::Value;
use super::{Amqp, Job, Member};

/// The number of a request: a call and its answer have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OpId(pub u64);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Microseconds since the start of the run. Only leases and progress depend on times; everything else on the order
    /// of the events.
    pub at_us: u64,
    /// What happened.
    #[serde(flatten)]
    pub kind: Kind,
}

impl fmt::Display for Event {
    /// Formats the event as in its file, without the time. A long line is cut.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = serde_json::to_string(&self.kind).unwrap_or_default();
        match line.get(..line.floor_char_boundary(240)) {
            Some(start) if start.len() < line.len() => write!(f, "{start}…"),
            _ => f.write_str(&line),
        }
    }
}

/// A partition of one particular topic: a topic that is created again is a different one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Partition {
    /// The number of the topic in the history. In runs with real processes, the permanent topic has the number 0.
    pub topic: u32,
    /// The partition of the topic.
    pub number: u32,
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "partition {:x}-{}", self.topic, self.number)
    }
}

/// The kinds of events.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Kind {
    /// A client is about to send a request.
    Invoked {
        /// The request's number.
        op: OpId,
        /// The request.
        call: Call,
    },
    /// The request succeeded.
    Done {
        /// The request's number.
        op: OpId,
        /// The response.
        answer: Answer,
    },
    /// The request certainly had no effect.
    Failed {
        /// The request's number.
        op: OpId,
        error: String,
    },
    /// The request may have taken effect.
    Unknown {
        /// The request's number.
        op: OpId,
        error: String,
    },
    /// A reader starts at an offset of a partition; its earlier polls of this partition no longer matter.
    Assigned {
        reader: u32,
        partition: Partition,
        /// The offset at which it starts.
        from: u64,
    },
    /// A reader received records.
    Polled {
        reader: u32,
        partition: Partition,
        /// The offsets and the records, in the order in which they were received.
        records: Vec<(u64, Seen)>,
        /// The high watermark that arrived with them, if it must never go back for this reader.
        high_watermark: Option<u64>,
    },
    /// A reader no longer reads a partition.
    Released { reader: u32, partition: Partition },
    /// A reader has read a partition from its start to its end.
    ReadToEnd {
        /// The node that was used; 0 if the client chose the nodes itself.
        node: u64,
        /// The reader, whose polls contain the records.
        reader: u32,
        partition: Partition,
        /// Whether it reached the end.
        complete: bool,
    },
    /// A reader received records of a partition that transactions write to. Its offsets have gaps, and a member of a
    /// group may receive a record again.
    PolledCommitted {
        reader: u32,
        partition: Partition,
        /// The offset of the record.
        offset: u64,
        record: Seen,
    },
    /// All transactions have ended, and a reader has read all partitions of a topic that they wrote to.
    ReadAllCommitted {
        reader: u32,
        /// The number of the topic in the history.
        topic: u32,
    },
    /// A client of an AMQP queue saw something.
    Amqp(Amqp),
    /// A client of a queue in any protocol was told something.
    Job(Job),
    /// A group was promised a message, or got it.
    Keeping(Keeping),
    /// A member with `group.protocol=consumer` did something.
    Member(Member),
    /// The cluster showed the effect of a [`Call::Change`].
    EffectSeen {
        /// The effect, in the words of the call.
        effect: String,
    },
    /// From now on, these clients can reach a majority of the nodes, which can reach each other.
    ProgressRequired {
        /// The clients. One that works on several partitions has a name for each of them.
        clients: Vec<String>,
    },
    /// A client did what it is there for.
    Progress { client: String },
    /// These clients need not make progress any more.
    ProgressExcused { clients: Vec<String> },
    /// The machine that runs all nodes and clients stood still until now.
    MachineStalled {
        /// The duration in milliseconds.
        ms: u64,
    },
    /// A reader is a member of a generation of a consumer group.
    Joined {
        /// The reader. A member that joins again after it was removed is another reader.
        reader: u32,
        group: u32,
        /// The member's place in the group, which a static member keeps when it restarts.
        seat: u64,
        generation: i32,
        /// The partitions that the member reported to hold.
        held: Vec<Partition>,
        /// The partitions that it was assigned.
        given: Vec<Partition>,
    },
    /// A member has left its group, or was replaced: no later commit of it may be accepted.
    Left { reader: u32 },
    /// A group has read everything, and these are its offsets.
    Drained { group: u32, offsets: Vec<(Partition, Option<u64>)> },
    /// A node reported the leader of a partition.
    LeaderSeen {
        /// The node that reported it.
        asked: u64,
        partition: Partition,
        leader: u64,
        /// The leader epoch.
        epoch: u64,
        /// The number of the leader's start, if it is known: a restarted leader needs a new epoch.
        life: Option<u64>,
    },
    /// The state of a running replica.
    Watermarks {
        node: u64,
        /// The number of the node's start.
        life: u64,
        partition: Partition,
        /// The term; 0 while the replica stops.
        term: u64,
        /// The first offset in the log.
        log_start: u64,
        /// The offset after the last committed record.
        committed: u64,
    },
    /// A queue is about to be created. It starts at the first message.
    QueueMade { queue: Queue, settings: Settings },
    /// A fault starts.
    Fault {
        /// The class, such as `kill`.
        class: String,
        target: String,
    },
    /// A fault is over.
    FaultOver { class: String },
    /// All faults are over: from now on everything must work.
    Healed,
    /// The content of a replica's files, after its node was stopped.
    ReplicaSeen(Replica),
    /// After the faults: the topics that a node knows.
    TopicsSeen { node: u64, names: Vec<String> },
    /// After the faults: a node's state of a coordinator of consumer groups.
    GroupsSeen {
        node: u64,
        coordinator: u32,
        /// The state, as text in several parts.
        state: Vec<String>,
    },
    /// After the faults: a node's state of the queues on a partition.
    QueuesSeen {
        node: u64,
        partition: Partition,
        /// The state, as text in several parts.
        state: Vec<String>,
        /// The messages of each queue group.
        messages: Vec<(u32, Vec<Message>)>,
    },
    /// The run is complete: everything was read, so what is missing is lost.
    Concluded,
    /// A remark for people.
    Note { text: String },
}

/// The requests of clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "call", rename_all = "snake_case")]
pub enum Call {
    /// Store these values, in this order. They are sent until there is an answer, but are stored once.
    Produce {
        partition: Partition,
        values: Vec<Value>,
    },
    /// Return the current end of a partition.
    EndOffset {
        partition: Partition,
    },
    /// List all topics.
    ListTopics,
    CreateTopic {
        name: String,
    },
    DeleteTopic {
        name: String,
        /// The number of the topic in the history.
        topic: u32,
    },
    /// Set offsets of a consumer group.
    Commit {
        group: u32,
        /// The member and the generation in which it assumes to be; `None` for an operator, who may set offsets back.
        by: Option<(u32, i32)>,
        offsets: Vec<(Partition, u64)>,
    },
    /// Return the committed offsets of a consumer group.
    FetchOffsets {
        group: u32,
    },
    /// Lease messages of a queue.
    Acquire {
        queue: Queue,
        worker: u32,
    },
    /// Report the outcomes of messages. The tokens need not be the worker's own.
    Settle {
        queue: Queue,
        worker: u32,
        outcomes: Vec<(Token, Outcome)>,
    },
    /// Change a queue, as an operator.
    Operate {
        queue: Queue,
        /// The change.
        operation: Operation,
    },
    /// Store all of these values or none. The call is done if the transaction was committed, and has failed if it was
    /// aborted or refused.
    Transact {
        values: Vec<(Partition, Value)>,
        /// The message that is acknowledged in the same step. Such a message ends in no other way.
        input: Option<(Queue, u64)>,
    },
    /// Make any other change. Nothing but a call with the same words has its effect.
    Change {
        /// The effect, such as `group g-7 is deleted`.
        effect: String,
    },
}

/// The responses to clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub enum Answer {
    /// The results of the values, in their order. They may have been sent in several batches.
    Produced {
        /// The result of each value.
        fates: Vec<Fate>,
    },
    /// The bounds of a partition.
    Bounds {
        /// The first offset in the log.
        log_start: u64,
        /// The offset after the last committed record.
        end: u64,
    },
    /// The names of the topics.
    Topics { names: Vec<String> },
    /// The committed offsets of a consumer group.
    Offsets {
        /// The offset in each requested partition; `None` if there is none.
        offsets: Vec<(Partition, Option<u64>)>,
    },
    /// The leased messages.
    Leased { leases: Vec<Lease> },
    /// The results of outcomes, in their order.
    Settled { results: Vec<Settled> },
    /// Success without any data.
    Plain,
}

/// The result of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fate {
    /// Acknowledged with this offset.
    At(u64),
    /// Acknowledged without an offset: the server only knows that the value is stored.
    Somewhere,
    /// Certainly not stored.
    Refused,
    /// Possibly stored.
    Unknown,
}

impl Fate {
    /// Returns whether the value was acknowledged.
    #[must_use]
    pub const fn is_acknowledged(self) -> bool {
        matches!(self, Self::At(_) | Self::Somewhere)
    }

    /// Returns the result of a value whose only request failed with this error; `None` for an error that the client
    /// does not know.
    #[must_use]
    pub const fn of_error(code: Option<ErrorCode>) -> Self {
        match code {
            None | Some(ErrorCode::Internal | ErrorCode::StorageFailed | ErrorCode::OutcomeUnknown) => Self::Unknown,
            Some(_) => Self::Refused,
        }
    }
}

/// The content of a record that a reader received.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Seen {
    /// A value of the workload.
    Value(Value),
    /// Bytes that are not from the workload.
    Damaged(String),
}

impl Seen {
    /// Recognises the value of a record.
    #[must_use]
    pub fn read(bytes: Option<&[u8]>) -> Self {
        Value::read(bytes.unwrap_or_default()).map_or_else(Self::Damaged, Self::Value)
    }
}

/// The content of a replica's files.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Replica {
    pub node: u64,
    pub partition: Partition,
    /// The first offset in the log.
    pub log_start: u64,
    /// The entries, in order.
    pub entries: Vec<ReplicaEntry>,
}

/// An entry of a replica's log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReplicaEntry {
    pub index: u64,
    pub term: u64,
    pub kind: String,
    /// The offset of its first record, or of the next one if it has none.
    pub base_offset: u64,
    /// The number of records.
    pub records: u32,
    /// The checksum of the payload.
    pub crc: u32,
    pub values: Vec<Value>,
}

impl ReplicaEntry {
    /// Returns the offset after the last record.
    #[must_use]
    pub const fn next_offset(&self) -> u64 {
        self.base_offset + self.records as u64
    }
}
