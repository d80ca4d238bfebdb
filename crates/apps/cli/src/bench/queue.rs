//! `highwater bench queue`: how fast messages go through a queue when each is delivered, processed and acked on its
//! own.
//!
//! The messages are produced before the measurement starts. Every worker has its own connection, like workers on
//! separate machines. The latency of a message is the time from its arrival at the worker to the confirmation of its
//! ack.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use clap::Args;
use highwater_client::{Client, QueueSettings, QueueStart, SettledMessage, WorkError, WorkerHandle, WorkerStats};
use tokio::task::JoinSet;

use super::produce::prepare;
use super::report::{BenchReport, Latencies};
use super::{CommonArgs, Meter, PROGRESS_TIMEOUT};
use crate::clock;
use crate::console::Progress;
use crate::error::{About as _, CliError};
use crate::queue::QueueName;
use crate::signals::Signals;

/// How often to check the progress of the workers.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Arguments of `highwater bench queue`.
#[derive(Debug, Args)]
pub(crate) struct QueueLoadArgs {
    /// Number of messages; without --topic, they are written first [default: 1000000, or all of --topic]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Number of workers
    #[arg(long, value_name = "COUNT", default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..))]
    workers: u16,
    /// Maximum number of messages that one worker handles in parallel
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = clap::value_parser!(u16).range(1..))]
    parallel: u16,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// Runs the benchmark. An interruption also stops the workers in order: the caller then deletes the queue group, and a
/// worker that is left would create it again.
pub(super) async fn run(
    args: &QueueLoadArgs,
    client: &Client,
    queue: &QueueName,
    signals: &mut Signals,
) -> Result<BenchReport, CliError> {
    let topic = queue.topic.as_str();
    let count = signals.interrupt(prepare(&args.common, client, &queue.topic, args.count)).await?;
    client.admin().set_queue(topic, &queue.group, QueueSettings::new(), QueueStart::Kept).await.about(queue)?;
    // One client per worker.
    let mut clients = Vec::new();
    for _ in 0..args.workers {
        clients.push(args.common.connect.client().await?);
    }
    let meter = Meter::start(client).await?;
    let (last_at, latencies) = work(args, queue, clients, count, signals).await?;
    let bytes = count.saturating_mul(args.common.size.0);
    meter.stop(client, last_at, (count, bytes), &latencies).await
}

/// Processes all messages. Returns the time of the last ack, and the latencies.
async fn work(
    args: &QueueLoadArgs,
    queue: &QueueName,
    clients: Vec<Client>,
    count: u64,
    signals: &mut Signals,
) -> Result<(Instant, Latencies), CliError> {
    let mut workers = Workers::start(args, queue, clients)?;
    let mut progress = Progress::start("done");
    let ended = loop {
        tokio::select! {
            Some(ended) = workers.running.join_next() => {
                break ended.map_err(CliError::Crashed)?.map(drop).about(queue);
            }
            () = signals.next() => break Err(CliError::Interrupted),
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
        let (acked, last_at) = workers.progress();
        progress.show_messages(acked);
        if acked >= count {
            break Ok(());
        }
        if clock::now() - last_at > PROGRESS_TIMEOUT {
            break Err(CliError::BenchLost { sent: count, waited: PROGRESS_TIMEOUT });
        }
    };
    workers.stop().await;
    ended?;
    let mut latencies = Latencies::new()?;
    workers.tallies.iter().for_each(|tally| latencies.add(&lock(tally).latencies));
    Ok((workers.progress().1, latencies))
}

/// The running workers.
struct Workers {
    started: Instant,
    running: JoinSet<Result<WorkerStats, WorkError>>,
    handles: Vec<WorkerHandle>,
    /// One per worker, so that workers do not contend for a lock.
    tallies: Vec<Arc<Mutex<Tally>>>,
}

/// The results of one worker.
struct Tally {
    acked: u64,
    latencies: Latencies,
    last_at: Instant,
}

fn lock(tally: &Mutex<Tally>) -> MutexGuard<'_, Tally> {
    tally.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Workers {
    fn start(args: &QueueLoadArgs, queue: &QueueName, clients: Vec<Client>) -> Result<Self, CliError> {
        let started = clock::now();
        let mut workers = Self { started, running: JoinSet::new(), handles: Vec::new(), tallies: Vec::new() };
        for (number, client) in clients.into_iter().enumerate() {
            let tally = Arc::new(Mutex::new(Tally { acked: 0, latencies: Latencies::new()?, last_at: started }));
            workers.tallies.push(Arc::clone(&tally));
            let worker = client
                .worker(queue.topic.as_str(), queue.group.as_str())
                .name(format!("bench-{number}"))
                .concurrency(args.parallel.into())
                .on_settled(move |settled| count_settled(&tally, settled))
                .build();
            workers.handles.push(worker.handle());
            workers.running.spawn(worker.run(|_| async {}));
        }
        Ok(workers)
    }

    /// Returns the number of acked messages, and the time of the last ack.
    fn progress(&self) -> (u64, Instant) {
        self.tallies.iter().fold((0, self.started), |(acked, last_at), tally| {
            let tally = lock(tally);
            (acked + tally.acked, last_at.max(tally.last_at))
        })
    }

    async fn stop(&mut self) {
        self.handles.iter().for_each(WorkerHandle::stop);
        while self.running.join_next().await.is_some() {}
    }
}

fn count_settled(tally: &Mutex<Tally>, settled: &SettledMessage) {
    if settled.result.is_ok() {
        let mut tally = lock(tally);
        tally.acked += 1;
        tally.last_at = clock::now();
        tally.latencies.record(settled.took);
    }
}
