//! One life of a member: its identity, its partitions, and its loop.
//!
//! It has one request in flight at most. Joining is in `joining`, reading and committing in `reading`, and misbehaviour
//! in `mischief`.

use std::collections::BTreeMap;

use highwater_groups::consumer::command::{HeartbeatError, Identity, Leaver};
use highwater_groups::consumer::{Answer, Command, GenerationId, InstanceId, MemberId};
use highwater_tests::Dice;
use highwater_types::{TopicId, TopicPartition};

use super::KnownGroup;
use crate::history::{Kind, Reply};
use crate::network::Machine;
use crate::trace::now;
use crate::workload::{Clients, KnownTopic, Leaders, pause};

/// The ways in which a life ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The member has left, and got a confirmation.
    Left,
    /// The member died without leaving.
    Died,
    /// The group has removed the member.
    Out,
    /// An operator moved the group's offsets, or the member could not report that it leaves.
    Lost,
}

/// The state of a partition between its assignment and its release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Starting,
    Reading,
    Revoked,
}

pub(super) struct Held {
    pub topic: KnownTopic,
    pub stage: Stage,
    /// The next offset to read.
    pub next: u64,
    pub committed: u64,
    /// The machine that is assumed to lead the partition.
    pub to: Machine,
}

/// A life that has ended.
pub(super) struct Ghost {
    pub reader: u32,
    pub by: Identity,
    /// True if the group knows that, so that all its commits must be rejected.
    pub is_gone: bool,
}

pub(super) struct Member {
    pub clients: Clients,
    pub group: KnownGroup,
    pub seat: u64,
    /// The number of this life. A static member that returns has another life on the same seat.
    pub reader: u32,
    pub leaders: Leaders,
    pub id: Option<MemberId>,
    pub instance: Option<InstanceId>,
    pub generation: Option<GenerationId>,
    pub topics: Vec<KnownTopic>,
    pub held: BTreeMap<TopicPartition, Held>,
    pub must_join: bool,
    pub ghost: Option<Ghost>,
    pub dice: Dice,
    heartbeat_at: u64,
}

impl Member {
    pub fn new(
        clients: Clients,
        group: KnownGroup,
        seat: u64,
        instance: Option<InstanceId>,
        ghost: Option<Ghost>,
    ) -> Self {
        Self {
            seat,
            reader: clients.number(),
            leaders: Leaders::new(&clients),
            id: None,
            instance,
            generation: None,
            topics: Vec::new(),
            held: BTreeMap::new(),
            must_join: true,
            ghost,
            dice: clients.dice(),
            heartbeat_at: 0,
            clients,
            group,
        }
    }

    /// Runs until the life ends.
    pub async fn live(&mut self) -> End {
        loop {
            if self.group.is_over.get() {
                return self.leave().await;
            }
            if let Err(end) = self.turn().await {
                return end;
            }
            pause(&mut self.dice, 30..=300).await;
        }
    }

    async fn turn(&mut self) -> Result<(), End> {
        let topics = self.clients.topics.borrow().clone();
        if topics.is_empty() {
            return Ok(());
        }
        let ids = |topics: &[KnownTopic]| topics.iter().map(|topic| topic.id).collect::<Vec<TopicId>>();
        if self.must_join || ids(&topics) != ids(&self.topics) {
            self.topics = topics;
            return self.join().await;
        }
        if now() >= self.heartbeat_at {
            self.heartbeat_at = now() + self.dice.between(300..=700);
            self.heartbeat().await?;
        }
        self.begin().await;
        self.poll().await;
        if self.dice.percent(40) {
            self.commit().await?;
        }
        self.give_up().await?;
        if self.clients.is_ending.get() { Ok(()) } else { self.misbehave().await }
    }

    pub async fn ask(&mut self, command: Command) -> Reply<Answer> {
        self.group.ask(&mut self.leaders, command, false).await
    }

    async fn heartbeat(&mut self) -> Result<(), End> {
        let Some(by) = self.identity() else { return Ok(()) };
        match self.ask(Command::Heartbeat { group: self.group.id.clone(), by }).await {
            Reply::Answer(Answer::Heartbeat(Err(HeartbeatError::RebalanceInProgress { .. }))) => self.must_join = true,
            Reply::Answer(Answer::Heartbeat(Err(HeartbeatError::Member(_)))) => return Err(End::Out),
            _ => {}
        }
        Ok(())
    }

    /// Leaves the group. If that fails, the group removes the member after the session timeout.
    pub async fn leave(&mut self) -> End {
        let Some(id) = self.id.clone() else { return End::Left };
        let members = vec![Leaver { member: Some(id), instance: self.instance.clone() }];
        match self.ask(Command::Leave { group: self.group.id.clone(), members }).await {
            Reply::Answer(_) => End::Left,
            _ => End::Lost,
        }
    }

    /// Returns the member's identity in its generation; `None` before it is in one.
    pub fn identity(&self) -> Option<Identity> {
        let (member, generation) = (self.id.clone()?, self.generation?);
        Some(Identity { member, instance: self.instance.clone(), generation })
    }

    /// Returns the ended life, for later misbehaviour.
    pub fn into_ghost(self, end: End) -> Option<Ghost> {
        let is_gone = matches!(end, End::Left | End::Out);
        if is_gone {
            self.clients.history.note(Kind::Left { reader: self.reader });
        }
        self.identity().map(|by| Ghost { reader: self.reader, by, is_gone })
    }
}
