//! The start offsets, reads and commits of a member.

use highwater_groups::consumer::command::{CommitError, CommitOffsets, Identity, NewOffset};
use highwater_groups::consumer::{Answer, Command};
use highwater_types::{ErrorCode, Offset, TopicId, TopicPartition};

use super::KnownGroup;
use super::member::{End, Held, Member, Stage};
use crate::front::{Request, Response};
use crate::history::{self, Call, Kind, Reply, named};
use crate::workload::{Leaders, next_guess};

/// The number of partitions that a member reads in one turn.
const READS: usize = 3;

impl Member {
    /// Returns the partitions at this stage, without those of topics that are being deleted.
    fn held_at(&self, stage: Stage) -> Vec<TopicPartition> {
        let is_it = |held: &Held| held.stage == stage && !held.topic.is_going.get();
        self.held.iter().filter(|(_, held)| is_it(held)).map(|(at, _)| *at).collect()
    }

    /// Looks up the start offsets of newly assigned partitions.
    pub async fn begin(&mut self) {
        let new = self.held_at(Stage::Starting);
        if new.is_empty() {
            return;
        }
        // A session does not confirm the leadership of its coordinator.
        let confirms = self.dice.percent(50);
        let Some(offsets) = self.group.fetch(&mut self.leaders, &new, confirms).await else { return };
        for (partition, offset) in offsets {
            let held = self.held.get_mut(&partition).unwrap();
            let from = offset.unwrap_or(0);
            (held.next, held.committed, held.stage) = (from, from, Stage::Reading);
            let (reader, partition) = (self.reader, named(partition));
            self.clients.history.note(Kind::Assigned { reader, partition, from });
        }
    }

    /// Reads the next records of a few partitions.
    pub async fn poll(&mut self) {
        let read = self.held_at(Stage::Reading);
        let begin = self.dice.index(read.len());
        for partition in read.iter().cycle().skip(begin).take(READS.min(read.len())).copied() {
            self.poll_one(partition).await;
        }
    }

    async fn poll_one(&mut self, partition: TopicPartition) {
        let held = &self.held[&partition];
        let (from, to, topic) = (held.next, held.to, held.topic.clone());
        let request = Request::Read { topic: topic.name.clone(), partition: partition.partition.get(), from };
        match self.clients.network.call(self.reader, to, request).await {
            Some(Response::Records(read)) => {
                self.held.get_mut(&partition).unwrap().next = read.next;
                self.clients.polled(self.reader, named(partition), from, read);
            }
            Some(Response::Refused { code: ErrorCode::OffsetOutOfRange, words, .. }) if !topic.is_going.get() => {
                let words = format!("member {}: {partition} was read up to {from}: {words}", self.reader);
                self.clients.history.object("readers_are_not_sent_away", words);
            }
            other => {
                let to = next_guess(other.as_ref(), &self.clients.nodes, &mut self.dice);
                self.held.get_mut(&partition).unwrap().to = to;
            }
        }
    }

    /// Commits the offsets up to which the member has read.
    pub async fn commit(&mut self) -> Result<(), End> {
        let Some(by) = self.identity() else { return Ok(()) };
        let read = self.held.iter().filter(|(_, held)| held.stage != Stage::Starting && held.next > held.committed);
        let offsets: Vec<(TopicPartition, u64)> = read.map(|(at, held)| (*at, held.next)).collect();
        if offsets.is_empty() {
            return Ok(());
        }
        match self.group.commit(&mut self.leaders, self.reader, by, &offsets).await {
            Reply::Answer(Answer::Commit(Ok(_))) => {
                for (partition, offset) in offsets {
                    self.held.get_mut(&partition).unwrap().committed = offset;
                }
            }
            Reply::Answer(Answer::Commit(Err(CommitError::RebalanceInProgress { .. }))) => self.must_join = true,
            Reply::Answer(Answer::Commit(Err(CommitError::Member(_)))) => return Err(End::Out),
            Reply::Answer(other) => {
                self.clients.history.object("members_may_commit", format!("member {}: {other:?}", self.reader));
            }
            Reply::NotDone | Reply::Unknown => {}
        }
        Ok(())
    }
}

impl KnownGroup {
    /// Commits offsets with this identity, and records the result.
    pub async fn commit(
        &self,
        leaders: &mut Leaders,
        reader: u32,
        by: Identity,
        offsets: &[(TopicPartition, u64)],
    ) -> Reply<Answer> {
        let told = offsets.iter().map(|(at, offset)| (named(*at), *offset)).collect();
        let call = Call::Commit { group: self.number, by: Some((reader, by.generation.get())), offsets: told };
        let op = leaders.clients.history.invoke(call);
        let new =
            |offset| NewOffset { offset: Offset::new(offset).unwrap(), leader_epoch: None, metadata: String::new() };
        let offsets = offsets.iter().map(|(at, offset)| (*at, new(*offset))).collect();
        let command =
            CommitOffsets { group: self.id.clone(), by: Some(by), retention_ms: None, offsets, is_beginning: false };
        let reply = self.ask(leaders, Command::CommitOffsets(command), false).await;
        let is_accepted = |answer: &Answer| matches!(answer, Answer::Commit(Ok(_)));
        leaders.clients.history.replied(op, &reply, |answer| is_accepted(answer).then_some(history::Answer::Plain));
        reply
    }

    /// Returns the group's offsets in these partitions, without those of topics that are being deleted; `None` if no
    /// node answered. Confirmed offsets are checked by the invariants.
    pub async fn fetch(
        &self,
        leaders: &mut Leaders,
        partitions: &[TopicPartition],
        confirms: bool,
    ) -> Option<Vec<(TopicPartition, Option<u64>)>> {
        let op = leaders.clients.history.invoke(Call::FetchOffsets { group: self.number });
        let fetch = Command::FetchOffsets { group: self.id.clone(), partitions: Some(partitions.to_vec()) };
        let Reply::Answer(Answer::Fetch(Ok(found))) = self.ask(leaders, fetch, confirms).await else { return None };
        let live: Vec<TopicId> = leaders.clients.topics.borrow().iter().map(|topic| topic.id).collect();
        let found = found.into_iter().filter(|(at, _)| live.contains(&at.topic));
        let offsets: Vec<_> = found.map(|(at, found)| (at, found.map(|found| found.offset.get()))).collect();
        if confirms {
            let offsets = offsets.iter().map(|(at, offset)| (named(*at), *offset)).collect();
            leaders.clients.history.done(op, history::Answer::Offsets { offsets });
        }
        Some(offsets)
    }
}
