//! A model of a Kafka cluster with two brokers and one topic. It writes transactions, moves its leaders, and fails.
//! For a standby, it also has a queue.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use highwater_service::mirrors::{
    Bound, Broker, Dialer, FetchLimits, Fetched, Layout, Place, Position, SourceCall, SourceGroup, SourceLogin,
    SourceMember, SourceResult, SourceSetting, TopicLayout, Trouble,
};
use highwater_tests::Dice;
use highwater_types::batch::{
    BatchBuilder, BatchHeader, Compression, Marker, NO_HEADERS, ProducerStamp, ValidBatch, stamp,
};
use highwater_types::{
    AccessRule, LeaderEpoch, Offset, OffsetRange, ProducerEpoch, ProducerId, Sequence, Timestamp, TopicId,
};

use super::jobs::{Jobs, outcome};
use crate::host::START_MS;

pub const TOPIC: &str = "orders";
pub const GROUP: &str = "billing";
/// It has finished the records before the position of [`GROUP`], but reports the offset 0.
pub const SHARE_GROUP: &str = "mailers";
pub const ADDRESSES: [&str; 2] = ["kafka-0:9092", "kafka-1:9092"];
const PRODUCER: ProducerId = ProducerId::new(0);

#[derive(Debug, Default)]
pub struct Log {
    /// Each with the offset behind it.
    batches: Vec<(Offset, Bytes)>,
    pub end: Offset,
    /// The leader is the broker with the number `epoch % 2`.
    epoch: i32,
    /// The first offset of the open transaction, and its records.
    open: Option<(Offset, Vec<(Offset, u64)>)>,
    /// The first offsets of aborted transactions, and those of their markers.
    aborted: Vec<(Offset, Offset)>,
    /// The offsets and keys of the committed records, in any order.
    pub committed: Vec<(Offset, u64)>,
    pub position: Offset,
    /// Each position that [`GROUP`] has committed, with the ends of both partitions at that time.
    pub commits: Vec<(Offset, [Offset; 2])>,
    /// Only a standby is told it. Fetches still get the records, as if they had come just in time.
    pub deleted_below: Offset,
    pub jobs: Jobs,
}

/// The number of finished jobs, and the end, of each partition at some time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Moment {
    pub finished: [usize; 2],
    pub ends: [Offset; 2],
}

#[derive(Debug)]
pub struct State {
    pub logs: [Log; 2],
    /// The share of calls that fail, or whose answers are late.
    pub fault_percent: u64,
    /// The moment before each step.
    pub steps: Vec<Moment>,
    /// Whether jobs are retried, and moved to the queue of the other partition.
    pub moves_jobs: bool,
    /// Whether the group deletes the records that it has read, while the queue does not change.
    pub deletes_records: bool,
    /// The time that records need to cross the link.
    pub fetch_ms: u64,
    /// From then on no answer arrives.
    pub is_lost: bool,
    /// While this is false, no broker lists the group or has its positions.
    pub has_coordinator: bool,
    /// Whether the login may describe `__consumer_offsets`.
    pub shows_coordinators: bool,
    dice: Dice,
}

#[derive(Clone, Debug)]
pub struct Source(Arc<Mutex<State>>);

#[derive(Debug)]
struct Connection(Source, usize);

impl Log {
    fn add(&mut self, batch: &[u8]) {
        let head = stamp(self.end, LeaderEpoch::new(57), *batch.first_chunk().unwrap());
        let batch = Bytes::from([&head, &batch[head.len()..]].concat());
        self.end = BatchHeader::read(&batch).unwrap().next_offset();
        self.batches.push((self.end, batch));
    }

    fn write(&mut self, dice: &mut Dice, is_transactional: bool) {
        let keys: Vec<_> = (0..dice.between(1..=3)).map(|_| dice.roll()).collect();
        self.write_keys(&keys, is_transactional);
    }

    /// Retries a job, or moves it as a dead letter is, or by an ack that decides a transaction.
    fn move_job(&mut self, target: &mut Self, dice: &mut Dice) {
        let open = dice.choose(&self.committed).filter(|(offset, _)| outcome(self.jobs.queue(), *offset).is_none());
        let Some((offset, key)) = open.copied() else { return };
        if dice.percent(30) {
            return self.jobs.retry(offset);
        }
        let is_transactional = dice.percent(30);
        target.write_keys(&[key], is_transactional);
        self.jobs.finish(offset, false);
        if is_transactional {
            target.end_transaction(true);
        }
    }

    fn write_keys(&mut self, keys: &[u64], is_transactional: bool) {
        let mut builder = BatchBuilder::new(Compression::None);
        let mut records = Vec::new();
        for (delta, key) in (0..).zip(keys.iter().copied()) {
            builder.append(Timestamp::from_ms(START_MS), Some(&key.to_be_bytes()), None, NO_HEADERS).unwrap();
            records.push((self.end.saturating_add(delta), key));
        }
        let mut batch = ValidBatch::check(builder.finish().unwrap(), usize::MAX).unwrap();
        if is_transactional {
            let (epoch, first_sequence) = (ProducerEpoch::new(0), Sequence::new(0));
            batch = batch.in_transaction(ProducerStamp { id: PRODUCER, epoch, first_sequence });
            self.open.get_or_insert((self.end, Vec::new())).1.extend(records);
        } else {
            self.committed.extend(records);
        }
        self.add(batch.bytes());
    }

    pub fn end_transaction(&mut self, is_commit: bool) {
        let Some((first, records)) = self.open.take() else { return };
        if is_commit {
            self.committed.extend(records)
        } else {
            self.aborted.push((first, self.end))
        }
        let marker = Marker { producer: PRODUCER, epoch: ProducerEpoch::new(0), number: 1, is_commit };
        self.add(marker.to_batch(Timestamp::from_ms(START_MS)).unwrap().bytes());
    }

    /// Returns what Kafka stores of [`SHARE_GROUP`]: an earlier start, and the records behind it without their gaps.
    fn finished_shares(&self) -> Vec<OffsetRange> {
        let start = Offset::ZERO.saturating_add(self.position.get().saturating_sub(30));
        let offsets = self.committed.iter().map(|(offset, _)| *offset).filter(|it| (start..self.position).contains(it));
        let mut ranges: Vec<_> = offsets.map(|offset| OffsetRange::new(offset, offset.saturating_add(1))).collect();
        ranges.push(OffsetRange::new(Offset::ZERO, start));
        ranges
    }

    fn last_stable(&self) -> Offset {
        self.open.as_ref().map_or(self.end, |(first, _)| *first)
    }

    fn read(&self, from: Offset, count: usize) -> SourceResult<Fetched> {
        if from > self.end {
            return Err(Trouble::OutOfRange.with("the offset is out of range"));
        }
        let (last_stable, first) = (self.last_stable(), self.batches.partition_point(|(end, _)| *end <= from));
        let batches = self.batches[first..].iter().take(count).filter(|(end, _)| *end <= last_stable);
        let batches = batches.flat_map(|(_, batch)| batch.to_vec()).collect();
        let aborted = self.aborted.iter().filter(|(_, marker)| *marker >= from).map(|it| (it.0, PRODUCER)).collect();
        Ok(Fetched { batches, log_start: Offset::ZERO, last_stable, high_watermark: self.end, aborted })
    }
}

impl Source {
    pub fn new(dice: Dice) -> Self {
        Self(Arc::new(Mutex::new(State {
            logs: Default::default(),
            fault_percent: 0,
            steps: Vec::new(),
            moves_jobs: false,
            deletes_records: false,
            fetch_ms: 0,
            is_lost: false,
            has_coordinator: true,
            shows_coordinators: true,
            dice,
        })))
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    /// Lets the programs of the source, or its controller, do one thing.
    pub fn step(&self) {
        let State { logs, dice, steps, moves_jobs, deletes_records, .. } = &mut *self.state();
        let finished = logs.each_ref().map(|log| log.jobs.finished.len());
        let ends = logs.each_ref().map(|log| log.end);
        steps.push(Moment { finished, ends });
        let index = dice.index(2);
        let [log, other] = logs.get_disjoint_mut([index, 1 - index]).unwrap();
        if *moves_jobs && dice.percent(80) {
            return log.move_job(other, dice);
        }
        if !*deletes_records && !log.committed.is_empty() && dice.percent(50) {
            log.jobs.finish(dice.pick(&log.committed).0, dice.percent(20));
        }
        match dice.below(40) {
            0 => log.epoch += 1,
            // A batch follows what compaction has removed.
            1 => {
                log.end = log.end.saturating_add(dice.between(1..=5));
                log.write(dice, false);
            }
            2 => log.position = Offset::ZERO,
            3..8 => {
                log.position = log.last_stable();
                log.commits.push((log.position, ends));
                if *deletes_records {
                    log.deleted_below = log.position;
                }
            }
            8..16 => log.end_transaction(dice.percent(60)),
            kind => log.write(dice, kind % 2 == 0),
        }
    }
}

impl Dialer for Source {
    fn dial<'a>(&'a self, address: &'a str, _: &'a SourceLogin) -> SourceCall<'a, Box<dyn Broker>> {
        let broker = ADDRESSES.iter().position(|known| *known == address).unwrap();
        Box::pin(async move { Ok(Box::new(Connection(self.clone(), broker)) as Box<dyn Broker>) })
    }
}

impl Connection {
    /// Answers from the present state. The answer takes some time, or is lost.
    fn answer<T: Send + 'static>(&self, answer: impl FnOnce(&mut State) -> T) -> SourceCall<'_, T> {
        self.answer_after(Duration::ZERO, answer)
    }

    fn answer_after<T: Send + 'static>(
        &self,
        transfer: Duration,
        answer: impl FnOnce(&mut State) -> T,
    ) -> SourceCall<'_, T> {
        let state = &mut *self.0.state();
        let (answer, is_faulty) = (answer(state), state.dice.percent(state.fault_percent));
        let (delay, is_lost) = (state.dice.millis(1, if is_faulty { 1_500 } else { 10 }), state.dice.percent(50));
        Box::pin(async move {
            tokio::time::sleep(if is_faulty && is_lost { Duration::ZERO } else { delay + transfer }).await;
            if (is_faulty && is_lost) || self.0.state().is_lost {
                Err(Trouble::Unreachable.with("the connection is reset"))
            } else {
                Ok(answer)
            }
        })
    }

    fn coordinates(&self, state: &State) -> bool {
        self.1 == 0 && state.has_coordinator
    }

    fn leads(&self, log: &Log) -> bool {
        usize::try_from(log.epoch % 2) == Ok(self.1)
    }

    fn led<'a>(&self, state: &'a State, place: &Place) -> SourceResult<&'a Log> {
        let log = &state.logs[place.partition as usize];
        let leads = log.epoch == place.epoch && self.leads(log);
        leads.then_some(log).ok_or_else(|| Trouble::Moved.with("the broker does not lead the partition"))
    }
}

impl Broker for Connection {
    fn layout<'a>(&'a mut self, _: Option<&'a [String]>) -> SourceCall<'a, Layout> {
        self.answer(|state| {
            let leaders = state.logs.iter().map(|log| (log.epoch % 2, log.epoch)).collect();
            let topic = TopicLayout { id: Some(TopicId::from_bytes([7; 16])), leaders, ..TopicLayout::default() };
            let brokers = (0..).zip(ADDRESSES.map(str::to_owned)).collect();
            let leaders = vec![(if state.has_coordinator { 0 } else { -1 }, 0)];
            let internal = TopicLayout { is_internal: true, leaders, ..TopicLayout::default() };
            let internal = state.shows_coordinators.then(|| ("__consumer_offsets".to_owned(), Ok(internal)));
            let topics = internal.into_iter().chain([(TOPIC.to_owned(), Ok(topic))]).collect();
            Layout { cluster: "kafka".to_owned(), brokers, topics }
        })
    }

    fn offsets<'a>(&'a mut self, bound: Bound, places: &'a [Place]) -> SourceCall<'a, Vec<SourceResult<Offset>>> {
        let offset = |log: &Log| if bound == Bound::Start { Offset::ZERO } else { log.end };
        self.answer(|state| places.iter().map(|place| self.led(state, place).map(offset)).collect())
    }

    fn fetch<'a>(
        &'a mut self,
        from: &'a [(Place, Offset)],
        _: FetchLimits,
    ) -> SourceCall<'a, Vec<SourceResult<Fetched>>> {
        let transfer = Duration::from_millis(self.0.state().fetch_ms);
        self.answer_after(transfer, |state| {
            if state.dice.percent(state.fault_percent) {
                return vec![Err(Trouble::Throttled.with("the login has exceeded its quota")); from.len()];
            }
            let count = *state.dice.pick(&[1, 3, 100]);
            from.iter().map(|(place, from)| self.led(state, place)?.read(*from, count)).collect()
        })
    }

    fn sizes<'a>(&'a mut self, places: &'a [Place]) -> SourceCall<'a, Vec<SourceResult<u64>>> {
        self.answer(|_| vec![Err(Trouble::Denied.with("the login may not describe the cluster")); places.len()])
    }

    fn settings<'a>(&'a mut self, topics: &'a [String]) -> SourceCall<'a, Vec<SourceResult<Vec<SourceSetting>>>> {
        self.answer(|_| vec![Ok(Vec::new()); topics.len()])
    }

    fn groups(&mut self) -> SourceCall<'_, Vec<SourceGroup>> {
        let groups = [GROUP, SHARE_GROUP].map(|name| SourceGroup {
            name: name.to_owned(),
            is_share: name == SHARE_GROUP,
            has_members: None,
        });
        self.answer(|state| if self.coordinates(state) { groups.to_vec() } else { Vec::new() })
    }

    fn members<'a>(&'a mut self, _: &'a SourceGroup) -> SourceCall<'a, SourceResult<Vec<SourceMember>>> {
        self.answer(|_| Ok(Vec::new()))
    }

    fn group_settings<'a>(&'a mut self, groups: &'a [String]) -> SourceCall<'a, Vec<SourceResult<Vec<SourceSetting>>>> {
        self.settings(groups)
    }

    fn positions<'a>(&'a mut self, group: &'a SourceGroup, _: bool) -> SourceCall<'a, SourceResult<Vec<Position>>> {
        let position = |(partition, log): (u32, &Log)| Position {
            topic: TOPIC.to_owned(),
            partition,
            offset: if group.is_share { Offset::ZERO } else { log.position },
            metadata: String::new(),
            unfinished: None,
            is_unknown: false,
            state: group.is_share.then(|| Place { topic: TOPIC.to_owned(), partition, ..Place::default() }),
        };
        self.answer(|state| match self.coordinates(state) {
            true => Ok((0..).zip(&state.logs).map(position).collect()),
            false => Err(Trouble::Moved.with("the broker does not coordinate the group")),
        })
    }

    fn finished<'a>(&'a mut self, _: &'a str, place: &'a Place) -> SourceCall<'a, SourceResult<Vec<OffsetRange>>> {
        self.answer(|state| match place.partition as usize == self.1 {
            true => Ok(state.logs[self.1].finished_shares()),
            false => Err(Trouble::Moved.with("the broker does not store that state")),
        })
    }

    fn rules(&mut self) -> SourceCall<'_, SourceResult<Vec<Result<AccessRule, String>>>> {
        self.answer(|_| Ok(Vec::new()))
    }

    fn ask_as_standby(&mut self, request: Bytes) -> SourceCall<'_, Bytes> {
        self.answer(|state| super::jobs::answer(&request, &state.logs, |log| self.leads(log)))
    }
}
