//! The leader of one queue without a log or a network, for several tests. Records and images are encoded and decoded.
#![allow(dead_code, reason = "no test uses all of it")]

use std::collections::VecDeque;

use highwater_groups::queue::outbox::Position;
use highwater_groups::queue::{
    Answer, Change, Command, Context, Decision, GroupId, LeaseTable, Message, Moment, Nonce, Outbox, PriorityIndex,
    Queue, QueueConfig, QueueRecord, QueuesImage, Reason, Reply, Scan, Share, Supply, TenantRuns, Ticket, Unreadable,
    record,
};
use highwater_types::{LogIndex, Offset, OffsetRange, Timestamp};

pub(crate) fn group() -> GroupId {
    GroupId::new("g").unwrap()
}

pub(crate) fn offset(number: u64) -> Offset {
    Offset::new(number).unwrap()
}

#[derive(Default)]
pub(crate) struct Leader {
    pub(crate) image: QueuesImage,
    /// `None` while the queue group does not exist.
    leases: Option<LeaseTable>,
    outbox: Outbox,
    /// The records that are proposed but not committed.
    in_flight: VecDeque<(Position, Vec<QueueRecord>)>,
    pub(crate) now_ms: u64,
    pub(crate) wall_ms: i64,
    pub(crate) log_end: u64,
    pub(crate) memory: Supply,
    pub(crate) share: Option<Share>,
    pub(crate) tickets: u64,
    entries: u64,
    /// Counts the leaders.
    pub(crate) term: u64,
}

impl Leader {
    /// Returns the leader of a new queue.
    pub(crate) fn new(config: QueueConfig, wall_ms: i64) -> Self {
        let mut leader = Self { wall_ms, ..Self::default() };
        let record = QueueRecord::create(group(), config, Offset::ZERO).unwrap();
        let _ = leader.propose(Decision { records: vec![record], ..Decision::default() });
        let _ = leader.commit();
        leader
    }

    pub(crate) fn context(&self) -> Context {
        let (now, wall) = (Moment::new(self.now_ms), Timestamp::from_ms(self.wall_ms));
        Context {
            now,
            wall,
            trusted: wall,
            jumped_to: None,
            log_end: offset(self.log_end),
            memory: self.memory,
            share: self.share.unwrap_or(Share::WHOLE),
        }
    }

    pub(crate) fn queue(&self) -> &Queue {
        self.image.queue(&group()).unwrap()
    }

    pub(crate) fn leases(&self) -> &LeaseTable {
        self.leases.as_ref().unwrap()
    }

    /// Runs a decision of the lease table against the committed queue.
    pub(crate) fn with_leases<T>(&mut self, run: impl FnOnce(&mut LeaseTable, &Queue, &Context) -> T) -> T {
        let context = self.context();
        run(self.leases.as_mut().unwrap(), self.image.queue(&group()).unwrap(), &context)
    }

    pub(crate) fn decide(&mut self, command: Command) -> (Ticket, Decision) {
        self.tickets += 1;
        let ticket = Ticket::new(self.tickets);
        (ticket, self.with_leases(|leases, queue, context| leases.decide(queue, ticket, command, context)))
    }

    /// Offers the next part of the log that the queue wants, if any. `read` returns its messages.
    pub(crate) fn scan(&mut self, read: impl FnOnce(OffsetRange) -> Scan) -> Option<Decision> {
        self.with_leases(|leases, queue, context| {
            if let Some(range) = leases.next_scan(queue, context) {
                return Some(leases.offer(queue, &read(range), context));
            }
            match leases.next_to_index(queue, context) {
                Some(range) => {
                    let scan = read(range);
                    leases.offer_index(queue, &PriorityIndex::of_scan(&scan), &TenantRuns::of_scan(&scan), 0, context);
                }
                None => {
                    let (ahead, range) = leases.next_scan_ahead(queue, context)?;
                    let decision = leases.offer_ahead(queue, ahead, &read(range), context);
                    if !decision.records.is_empty() {
                        return Some(decision);
                    }
                }
            }
            Some(leases.record_index(queue, context))
        })
    }

    /// Scans a log of plain messages, carries out a command, and returns its answer when all is committed.
    pub(crate) fn ask(&mut self, command: Command) -> Answer {
        let log: Vec<_> = (0..self.log_end).map(|number| Message::plain(offset(number))).collect();
        while let Some(decision) = self.scan(|range| read(&log, range, |_| false)) {
            self.propose(decision);
        }
        let (ticket, decision) = self.decide(command);
        let mut replies = self.propose(decision);
        replies.extend(std::iter::from_fn(|| self.commit()).flatten());
        replies.into_iter().find(|reply| reply.to == ticket).unwrap().answer
    }

    pub(crate) fn record_delays(&mut self) -> Decision {
        self.with_leases(LeaseTable::record_delays)
    }

    /// Advances the time to the next deadline, but not past `until_ms`, and handles the events that are due.
    pub(crate) fn tick(&mut self, until_ms: u64) -> Decision {
        let next = self.leases().next_deadline(self.queue(), &self.context());
        let next = next.map_or(until_ms, |at| at.get().max(self.now_ms)).min(until_ms);
        self.wall_ms += i64::try_from(next - self.now_ms).unwrap();
        self.now_ms = next;
        self.with_leases(|leases, queue, context| leases.tick(queue, context))
    }

    /// Proposes the records of a decision. Returns the answers to send at once.
    pub(crate) fn propose(&mut self, decision: Decision) -> Vec<Reply> {
        let outgoing = self.outbox.push(decision);
        if let Some((position, records)) = outgoing.records {
            let decoded = record::decode(&record::encode(&records)).unwrap();
            debug_assert_eq!(decoded, records);
            self.in_flight.push_back((position, decoded));
        }
        outgoing.replies
    }

    /// Returns the records that are committed next.
    pub(crate) fn next_records(&self) -> Option<Vec<QueueRecord>> {
        self.in_flight.front().map(|(_, records)| records.clone())
    }

    /// Commits the records of one decision. Returns the answers that this releases; `None` when nothing is in flight.
    pub(crate) fn commit(&mut self) -> Option<Vec<Reply>> {
        let (position, records) = self.in_flight.pop_front()?;
        self.entries += 1;
        self.image.replay_entry(LogIndex::new(self.entries), &records);
        if self.image.queue(&group()).is_none() {
            self.leases = None;
        } else if self.leases.is_some() && !records.iter().any(|record| record.change == Change::Deleted) {
            self.with_leases(|leases, queue, context| leases.committed(queue, &records, context));
        } else {
            self.lead();
        }
        Some(self.outbox.committed(position))
    }

    /// Checks that replaying records again changes nothing.
    pub(crate) fn check_replay(&self, records: &[QueueRecord]) {
        let mut twice = self.image.clone();
        records.iter().for_each(|record| twice.replay(record));
        assert_eq!(twice, self.image, "replay is not idempotent");
    }

    fn lead(&mut self) {
        self.term += 1;
        let nonce = Nonce::new(self.term);
        let queue = self.image.queue(&group());
        self.leases = queue.map(|queue| LeaseTable::new(group(), nonce, queue, &self.context()));
    }

    /// Replaces the leader. Its uncommitted records are lost, and the new one starts from a snapshot. Returns the
    /// number of lost records, and the requests whose outcome is unknown.
    pub(crate) fn crash(&mut self) -> (usize, Vec<Ticket>) {
        let lost = self.in_flight.drain(..).map(|(_, records)| records.len()).sum();
        let leases = self.leases.take();
        let unknown = leases.map(|leases| std::mem::take(&mut self.outbox).fail(leases));
        let image = QueuesImage::from_bytes(&self.image.to_bytes()).unwrap();
        assert_eq!(image, self.image);
        self.image = image;
        self.lead();
        if self.leases.is_some() {
            self.with_leases(|leases, queue, context| leases.lead_since(context.now, queue, context));
        }
        (lost, unknown.unwrap_or_default())
    }
}

/// Returns the messages of a part of the log.
pub(crate) fn read(log: &[Message], range: OffsetRange, is_unreadable: impl Fn(&Message) -> bool) -> Scan {
    let inside = log.iter().filter(|message| range.contains(message.offset)).copied();
    let (unreadable, messages): (Vec<_>, Vec<_>) = inside.partition(is_unreadable);
    let unreadable =
        unreadable.iter().map(|message| Unreadable { offset: message.offset, reason: Reason::new("damaged") });
    Scan { range, messages, unreadable: unreadable.collect(), record_bytes: 100_000 }
}
