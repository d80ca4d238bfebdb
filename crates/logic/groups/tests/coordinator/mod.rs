//! A coordinator without a log or a network, for several tests. Records and images are encoded and decoded.

use std::collections::{BTreeMap, VecDeque};

use highwater_groups::consumer::outbox::Position;
use highwater_groups::consumer::{
    Command, Config, Context, Decision, GroupRecord, GroupsImage, Moment, Outbox, Reply, Sessions, Ticket, record,
};
use highwater_types::{LogIndex, Timestamp, TopicId};

#[derive(Default)]
pub(crate) struct Coordinator {
    pub(crate) config: Config,
    /// The number of partitions of each topic.
    pub(crate) topics: BTreeMap<TopicId, u32>,
    /// The sender of the next commands.
    pub(crate) user: Option<highwater_types::UserName>,
    pub(crate) image: GroupsImage,
    sessions: Option<Sessions>,
    outbox: Outbox,
    /// The records that are proposed but not committed.
    in_flight: VecDeque<(Position, Vec<GroupRecord>)>,
    pub(crate) now_ms: u64,
    pub(crate) tickets: u64,
    entries: u64,
}

impl Coordinator {
    pub(crate) fn wall(&self) -> Timestamp {
        Timestamp::from_ms(i64::try_from(self.now_ms).unwrap())
    }

    fn with_context<T>(&mut self, run: impl FnOnce(&mut Sessions, &GroupsImage, &Context<'_>) -> T) -> T {
        let (wall, now) = (self.wall(), Moment::new(self.now_ms));
        let partitions = |topic| self.topics.get(&topic).copied().unwrap_or(0);
        let topic_id = |name: &str| Some(crate::script::parse::topic(name)).filter(|topic| partitions(*topic) > 0);
        let context = Context {
            now,
            wall,
            trusted: wall,
            nonce: self.tickets.into(),
            partitions: &partitions,
            topic_id: &topic_id,
        };
        let sessions = self.sessions.get_or_insert_with(|| Sessions::new(self.config, &self.image, &context));
        run(sessions, &self.image, &context)
    }

    pub(crate) fn decide(&mut self, command: Command) -> (Ticket, Decision) {
        self.tickets += 1;
        let (ticket, user) = (Ticket::new(self.tickets), self.user.clone());
        (
            ticket,
            self.with_context(|sessions, image, context| sessions.decide_for(user, image, ticket, command, context)),
        )
    }

    /// Advances the time to the next deadline and handles the events that are due; `None` when the deadline is after
    /// `end_ms`. Then it advances the time to `end_ms`.
    pub(crate) fn tick(&mut self, end_ms: u64) -> Option<Decision> {
        let due = self.with_context(|sessions, _, _| sessions.next_deadline()).get();
        if due > end_ms {
            self.now_ms = end_ms;
            return None;
        }
        self.now_ms = self.now_ms.max(due);
        Some(self.with_context(|sessions, image, context| sessions.tick(image, context)))
    }

    /// Proposes the records of a decision. Returns the answers to send at once.
    pub(crate) fn propose(&mut self, decision: Decision) -> Vec<Reply> {
        let outgoing = self.outbox.push(decision);
        if let Some((position, records)) = outgoing.records {
            let decoded = record::decode(&record::encode(&records)).unwrap();
            assert_eq!(decoded, records);
            self.in_flight.push_back((position, decoded));
        }
        outgoing.replies
    }

    /// Commits the records of one decision, which `replay` applies to the image. Returns the answers that this
    /// releases; `None` when nothing is in flight.
    pub(crate) fn commit(&mut self, mut replay: impl FnMut(&mut GroupsImage, &GroupRecord)) -> Option<Vec<Reply>> {
        let (position, records) = self.in_flight.pop_front()?;
        records.iter().for_each(|record| replay(&mut self.image, record));
        self.entries += 1;
        self.image.replay_entry(LogIndex::new(self.entries), &[]);
        Some(self.outbox.committed(position))
    }

    /// Replaces the leader. Its uncommitted records are lost, and the new one starts from a snapshot. Returns the
    /// number of lost records, and the requests whose outcome is unknown.
    pub(crate) fn crash(&mut self) -> (usize, Vec<Ticket>) {
        let lost = self.in_flight.drain(..).map(|(_, records)| records.len()).sum();
        let unknown = self.sessions.take().map(|sessions| std::mem::take(&mut self.outbox).fail(sessions));
        let image = GroupsImage::from_bytes(&self.image.to_bytes()).unwrap();
        assert_eq!(image, self.image);
        self.image = image;
        self.with_context(|_, _, _| ());
        (lost, unknown.unwrap_or_default())
    }
}
