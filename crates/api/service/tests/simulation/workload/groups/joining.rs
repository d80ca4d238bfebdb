//! Joining a group, and getting and releasing partitions.

use highwater_groups::consumer::command::{JoinError, JoinGroup, SyncError, SyncGroup};
use highwater_groups::consumer::{
    Answer, Assignor, Client, ClientHost, ClientId, Command, GenerationId, Protocol, ProtocolName, ProtocolType,
};
use highwater_types::TopicPartition;

use super::member::{End, Held, Member, Stage};
use crate::history::{Kind, Partition, Reply, named};
use crate::workload::pause;

const SESSION_TIMEOUT_MS: u32 = 1_500;
const REBALANCE_TIMEOUT_MS: u32 = 2_000;

impl Member {
    /// Joins the next generation; without an answer, the member tries again at its next turn.
    pub async fn join(&mut self) -> Result<(), End> {
        self.must_join = true;
        let held: Vec<TopicPartition> = self.held.keys().copied().collect();
        let joined = match self.ask(Command::Join(self.wish(&held))).await {
            Reply::Answer(Answer::Join(Ok(joined))) => joined,
            Reply::Answer(Answer::Join(Err(JoinError::MemberIdRequired { member, .. }))) => {
                self.id = Some(member);
                return Ok(());
            }
            Reply::Answer(Answer::Join(Err(JoinError::Member(_)))) => return Err(End::Out),
            Reply::Answer(Answer::Join(Err(JoinError::Superseded { .. }))) | Reply::NotDone | Reply::Unknown => {
                return Ok(());
            }
            Reply::Answer(other) => {
                self.clients.history.object("members_may_join", format!("member {}: {other:?}", self.reader));
                return Err(End::Lost);
            }
        };
        self.id = Some(joined.member);
        let before = self.generation;
        let is_fenced = before.is_some_and(|before| joined.generation != before && joined.generation != before.next());
        if is_fenced {
            // An operator's seek skips a generation: what was read before it must not be committed.
            let _ = self.leave().await;
            return Err(End::Lost);
        }
        self.sync(joined.generation, &held).await
    }

    async fn sync(&mut self, generation: GenerationId, held: &[TopicPartition]) -> Result<(), End> {
        let Some(mut by) = self.identity().or_else(|| {
            let (member, instance) = (self.id.clone()?, self.instance.clone());
            Some(highwater_groups::consumer::command::Identity { member, instance, generation })
        }) else {
            return Ok(());
        };
        by.generation = generation;
        let (group, assignments) = (self.group.id.clone(), Vec::new());
        let sync = SyncGroup { group, by, protocol_type: None, protocol: None, assignments };
        match self.ask(Command::Sync(sync)).await {
            Reply::Answer(Answer::Sync(Ok(synced))) => {
                self.place(generation, held, synced.assignment.partitions());
                Ok(())
            }
            Reply::Answer(Answer::Sync(Err(SyncError::Member(_)))) => Err(End::Out),
            // The member joins again.
            _ => Ok(()),
        }
    }

    fn place(&mut self, generation: GenerationId, held: &[TopicPartition], given: &[TopicPartition]) {
        (self.generation, self.must_join) = (Some(generation), false);
        let named = |partitions: &[TopicPartition]| partitions.iter().copied().map(named).collect::<Vec<Partition>>();
        self.clients.history.note(Kind::Joined {
            reader: self.reader,
            group: self.group.number,
            seat: self.seat,
            generation: generation.get(),
            held: named(held),
            given: named(given),
        });
        // A static member that returned has taken the seat of its last life.
        if let Some(ghost) = self.ghost.as_mut().filter(|ghost| ghost.by.instance.is_some() && !ghost.is_gone) {
            ghost.is_gone = true;
            self.clients.history.note(Kind::Left { reader: ghost.reader });
        }
        let lost: Vec<TopicPartition> = self.held.keys().filter(|at| !given.contains(at)).copied().collect();
        for partition in lost {
            match self.held[&partition].stage {
                Stage::Starting => {
                    self.release(partition);
                    self.must_join = true;
                }
                Stage::Reading | Stage::Revoked => self.held.get_mut(&partition).unwrap().stage = Stage::Revoked,
            }
        }
        for partition in given.iter().copied() {
            let Some(topic) = self.topics.iter().find(|topic| topic.id == partition.topic).cloned() else { continue };
            let to = *self.dice.pick(&self.clients.nodes);
            let new = Held { topic, stage: Stage::Starting, next: 0, committed: 0, to };
            self.held.entry(partition).or_insert(new);
        }
    }

    /// Releases the revoked partitions, and joins without them. Sometimes this takes too long.
    pub async fn give_up(&mut self) -> Result<(), End> {
        let revoked = |(at, held): (&TopicPartition, &Held)| (held.stage == Stage::Revoked).then_some(*at);
        let revoked: Vec<TopicPartition> = self.held.iter().filter_map(revoked).collect();
        if revoked.is_empty() {
            return Ok(());
        }
        if self.dice.percent(10) && !self.clients.is_ending.get() {
            pause(&mut self.dice, 500..=3_000).await;
        }
        if self.dice.percent(80) {
            self.commit().await?;
        }
        revoked.into_iter().for_each(|partition| self.release(partition));
        self.must_join = true;
        Ok(())
    }

    fn release(&mut self, partition: TopicPartition) {
        self.held.remove(&partition);
        self.clients.history.note(Kind::Released { reader: self.reader, partition: named(partition) });
    }

    fn wish(&self, held: &[TopicPartition]) -> JoinGroup {
        let name = ProtocolName::new(Assignor::CooperativeSticky.name()).unwrap();
        JoinGroup {
            group: self.group.id.clone(),
            member: self.id.clone(),
            instance: self.instance.clone(),
            client: Client { id: ClientId::new("sim").unwrap(), host: ClientHost::new("clients").unwrap() },
            session_timeout_ms: SESSION_TIMEOUT_MS,
            rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
            protocol_type: ProtocolType::session(),
            protocols: vec![Protocol { name, metadata: bytes::Bytes::new() }],
            subscription: Some(self.topics.iter().map(|topic| topic.id).collect()),
            owned: held.to_vec(),
            needs_known_id: self.id.is_none() && self.instance.is_none(),
            can_skip_assignment: true,
        }
    }
}
