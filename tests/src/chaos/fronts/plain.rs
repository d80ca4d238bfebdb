//! Clients that make one plain call after the other, over gRPC or HTTP, through whichever node they are connected to: a
//! publisher, a reader and a worker.
//!
//! Invariant: no call that changes something is repeated, so each answer is about exactly one attempt.

use std::time::{Duration, Instant};

use highwater_client::Bytes;

use super::sticky::{Connection, Failure, Sticky, record};
use super::{Phase, RESULTS, Shared, Via};
use crate::Dice;
use crate::history::queue::{Lease, Outcome, Settled, Token};
use crate::history::{Answer, Call, Fate, Kind, Partition, Seen, Value};

/// The workers whose leases are in the history.
pub(super) const WORKERS: [Via; 2] = [Via::Grpc, Via::Http];
/// The pause between two calls of a publisher or a reader.
const PAUSE: Duration = Duration::from_millis(250);
/// The pause between two rounds of a worker.
const WORKER_PAUSE: Duration = Duration::from_millis(600);
/// The time after which a worker settles what it has, well before its leases end.
const GATHER_MAX: Duration = Duration::from_secs(1);
/// The number of messages that a worker takes at once.
pub(super) const MESSAGES_MAX: u32 = 30;

/// The result of each outcome in a request.
pub(super) type Results = Vec<Result<Settled, Failure>>;

/// The calls of one protocol.
pub(super) trait Front: Connection {
    const VIA: Via;
    /// Whether an ack can publish records.
    const CAN_PUBLISH: bool;

    /// Stores a value in the permanent topic, and returns its offset.
    fn publish(&mut self, partition: u32, value: Vec<u8>) -> impl Future<Output = Result<u64, Failure>> + Send;

    /// Returns the records of the permanent topic from an offset on.
    fn read(&mut self, partition: u32, from: u64) -> impl Future<Output = Result<Vec<(u64, Seen)>, Failure>> + Send;

    /// Leases the jobs that are available.
    fn receive(&mut self) -> impl Future<Output = Result<Vec<Job>, Failure>> + Send;

    /// Settles jobs in one request.
    fn settle(&mut self, attempts: &[Attempt]) -> impl Future<Output = Result<Results, Failure>> + Send;
}

/// A job with its outcome.
pub(super) struct Attempt {
    pub(super) job: Job,
    pub(super) outcome: Outcome,
    /// The values that an ack publishes.
    pub(super) results: Vec<(Partition, Value)>,
}

/// A leased message.
#[derive(Clone, Debug)]
pub(super) struct Job {
    pub(super) partition: u32,
    pub(super) lease: Lease,
    /// The token in the form of the protocol.
    pub(super) token: Bytes,
}

/// Decodes a token: the partition, and then three numbers. Only they tell which leader gave a lease, and in which order.
pub(super) fn decode_token(bytes: &[u8]) -> Result<Token, Failure> {
    match bytes.get(4..).unwrap_or_default().as_chunks::<8>() {
        ([offset, leader, serial], []) => {
            let [offset, leader, serial] = [*offset, *leader, *serial].map(u64::from_le_bytes);
            Ok(Token { offset, leader, serial })
        }
        _ => Err(Failure::unknown(format!("a token of an unknown form: {bytes:?}"))),
    }
}

/// Returns the results of an attempt: values in two partitions. `number` is unique among the attempts of a worker.
pub(super) fn results(via: Via, number: u64, partitions: u32) -> Vec<(Partition, Value)> {
    let result = |number: u64| {
        let partition = u32::try_from(number % u64::from(partitions)).unwrap_or(0);
        (RESULTS.partition(partition), Value::new(via.number(), number))
    };
    vec![result(2 * number), result(2 * number + 1)]
}

/// Publishes to one partition after the other.
pub(super) async fn publish<F: Front>(shared: Shared, dice: Dice) {
    let (setting, name) = (&shared.setting, format!("{} publisher", F::VIA.name()));
    let progress = shared.progress.add_by_partition(&name, setting.partitions);
    let mut sticky = Sticky::<F>::new(&shared, &name, dice);
    let mut producer = F::VIA.number() + 1;
    for (number, partition) in (0..).zip((0..setting.partitions).cycle()) {
        if !shared.is_before(Phase::Draining) {
            return;
        }
        let (front, value) = (sticky.connection().await, Value::new(producer, number));
        let op = setting.history.invoke(Call::Produce { partition: setting.named(partition), values: vec![value] });
        let result = front.publish(partition, value.bytes(setting.value_bytes)).await;
        let fate = result.as_ref().map_or_else(Failure::fate, |offset| Fate::At(*offset));
        setting.history.done(op, Answer::Produced { fates: vec![fate] });
        // Such a value may be stored after later ones, so these count as another producer's.
        producer += u32::from(fate == Fate::Unknown);
        if sticky.check(result).await.is_some() {
            progress.made(partition);
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Reads one partition after the other.
pub(super) async fn read<F: Front>(shared: Shared, dice: Dice) {
    let (setting, name, reader) = (&shared.setting, format!("{} reader", F::VIA.name()), F::VIA.number());
    let progress = shared.progress.add_by_partition(&name, setting.partitions);
    let mut sticky = Sticky::<F>::new(&shared, &name, dice);
    let mut positions: Vec<(u32, u64)> = (0..setting.partitions).map(|number| (number, 0)).collect();
    for (number, from) in &positions {
        setting.history.note(Kind::Assigned { reader, partition: setting.named(*number), from: *from });
    }
    loop {
        for (number, position) in &mut positions {
            let result = sticky.connection().await.read(*number, *position).await;
            let Some(records) = sticky.check(result).await else { continue };
            if let Some((last, _)) = records.last() {
                *position = last + 1;
                let partition = setting.named(*number);
                setting.history.note(Kind::Polled { reader, partition, records, high_watermark: None });
                progress.made(*number);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Receives jobs and settles them, with every outcome.
pub(super) async fn work<F: Front>(shared: Shared, mut dice: Dice) {
    let (setting, name) = (&shared.setting, format!("{} worker", F::VIA.name()));
    let progress = shared.progress.add_by_partition(&name, setting.partitions);
    let mut sticky = Sticky::<F>::new(&shared, &name, dice.part());
    let mut count = 0;
    while shared.is_before(Phase::Drained) {
        let mut attempts: Vec<Attempt> = Vec::new();
        // A request that has messages does not wait for slower partitions, so the next one asks for theirs.
        let began = Instant::now();
        for _ in 0..setting.partitions {
            let result = receive(&shared, sticky.connection().await).await;
            let Some(jobs) = sticky.check(result).await.filter(|jobs| !jobs.is_empty()) else { break };
            for job in jobs {
                count += 1;
                attempts.push(attempt::<F>(job, count, setting.partitions, &mut dice));
            }
            let has_jobs_of = |partition: u32| attempts.iter().any(|attempt| attempt.job.partition == partition);
            if (0..setting.partitions).all(has_jobs_of) || began.elapsed() > GATHER_MAX {
                break;
            }
        }
        if !attempts.is_empty() {
            let settled = settle(&shared, sticky.connection().await, &attempts).await;
            let succeeded = attempts.iter().zip(&settled).filter(|(_, result)| result.is_ok());
            succeeded.for_each(|(attempt, _)| progress.made(attempt.job.partition));
            let whole: Result<Vec<Settled>, Failure> = settled.into_iter().collect();
            if sticky.check(whole).await.is_none() {
                continue;
            }
        }
        tokio::time::sleep(WORKER_PAUSE).await;
    }
}

/// Chooses the outcome of a job. The offset decides how it ends, so that one with results never ends without them.
fn attempt<F: Front>(job: Job, number: u64, partitions: u32, dice: &mut Dice) -> Attempt {
    let offset = job.lease.token.offset;
    let outcome = match dice.below(8) {
        0 => Outcome::Release,
        1 => Outcome::Fail,
        _ if offset % 8 == 7 => Outcome::Reject,
        _ => Outcome::Ack,
    };
    let has_results = F::CAN_PUBLISH && outcome == Outcome::Ack && offset.is_multiple_of(6);
    Attempt { job, outcome, results: if has_results { results(F::VIA, number, partitions) } else { Vec::new() } }
}

/// Leases jobs. In the history, this is one request for each partition.
async fn receive<F: Front>(shared: &Shared, front: &mut F) -> Result<Vec<Job>, Failure> {
    let history = &shared.setting.history;
    let ask = |number: u32| (number, history.invoke(Call::Acquire { queue: F::VIA.queue(number), worker: 1 }));
    let ops: Vec<_> = (0..shared.setting.partitions).map(ask).collect();
    let result = front.receive().await;
    for (number, op) in ops {
        match &result {
            Ok(jobs) => {
                let leases = jobs.iter().filter(|job| job.partition == number).map(|job| job.lease).collect();
                history.done(op, Answer::Leased { leases });
            }
            Err(failure) => history.unknown(op, failure),
        }
    }
    result
}

/// Settles jobs. In the history, each outcome is a request, because one can be unknown while the others are not.
async fn settle<F: Front>(shared: &Shared, front: &mut F, attempts: &[Attempt]) -> Results {
    let history = &shared.setting.history;
    let ask = |Attempt { job, outcome, results }: &Attempt| {
        let (queue, token) = (F::VIA.queue(job.partition), job.lease.token);
        let publish = || history.invoke(Call::Transact { values: results.clone(), input: Some((queue, token.offset)) });
        let op = history.invoke(Call::Settle { queue, worker: 1, outcomes: vec![(token, *outcome)] });
        (op, (!results.is_empty()).then(publish))
    };
    let ops: Vec<_> = attempts.iter().map(ask).collect();
    let settled = front.settle(attempts).await.unwrap_or_else(|failure| vec![Err(failure); attempts.len()]);
    assert_eq!(settled.len(), attempts.len(), "each outcome has a result: {settled:?}");
    for ((op, publication), result) in ops.into_iter().zip(&settled) {
        record(history, op, result.as_ref().map(|settled| Answer::Settled { results: vec![*settled] }));
        match (publication, result) {
            (None, _) => {}
            (Some(op), Ok(Settled::AlreadyDone)) => history.failed(op, &"the message was already done"),
            (Some(op), result) => record(history, op, result.as_ref().map(|_| Answer::Plain)),
        }
    }
    settled
}
