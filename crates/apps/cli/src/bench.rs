//! `highwater bench produce|consume|latency|queue`: measures a running server from the side of its clients.
//!
//! Owns: the arguments, the topic and the queue group of a run (deleted at its end), and the resource usage that the
//! nodes report.
//!
//! Never: runs a server. Only the measuring client is in this process.

mod consume;
mod latency;
mod load;
mod payload;
mod produce;
mod queue;
mod report;
mod schedule;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use highwater_client::{Admin, Client, ErrorCode, NewTopic, NodeUsage, ProducerBuilder, RequestError};
use highwater_server::config::ByteSize;
use highwater_types::{NodeId, TopicName};

use self::report::{BenchReport, Latencies, ServerCost};
use crate::args::ConnectArgs;
use crate::clock;
use crate::console::remark;
use crate::error::{About as _, CliError, Subject};
use crate::output::OutputArgs;
use crate::produce::SendingArgs;
use crate::queue::QueueName;
use crate::signals::Signals;

/// How long a run waits for its next batch or ack before the remaining records count as lost.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);

/// The benchmarks.
#[derive(Debug, Subcommand)]
pub(crate) enum BenchVerb {
    /// Measure how fast records are acknowledged
    Produce(produce::ProduceLoadArgs),
    /// Measure how fast a topic is read from its start
    ///
    /// The percentiles are the waiting times for the next batch.
    Consume(consume::ConsumeLoadArgs),
    /// Measure the end-to-end latency from producer to reader, at a fixed rate
    ///
    /// The time begins when the record is due, so that a stall counts for every record.
    Latency(latency::LatencyLoadArgs),
    /// Measure how fast workers process the messages of a queue
    ///
    /// Each message is acked. The percentiles are the times from delivery to ack.
    Queue(queue::QueueLoadArgs),
}

/// The options that all benchmarks share.
#[derive(Clone, Debug, Args)]
pub(crate) struct CommonArgs {
    /// Size of a record's value, such as 1024 or 64KiB
    #[arg(long, value_name = "BYTES", default_value = "1024")]
    size: ByteSize,
    /// Partitions of the topic that is created for the run
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    partitions: u32,
    /// Number of nodes that hold a copy of each partition
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    replicas: u32,
    /// Maximum number of unacknowledged records
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    in_flight: u32,
    /// Maximum size of a batch; a record that would exceed it goes into the next one [default: 256KiB, up to 1MiB
    /// while batches wait]
    #[arg(long, value_name = "BYTES")]
    batch_bytes: Option<ByteSize>,
    /// An existing topic to use, instead of creating one for the run and deleting it afterwards
    #[arg(long, value_name = "TOPIC", conflicts_with_all = ["partitions", "replicas"])]
    topic: Option<TopicName>,
    #[command(flatten)]
    sending: SendingArgs,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

impl CommonArgs {
    fn size(&self) -> usize {
        usize::try_from(self.size.0).unwrap_or(usize::MAX)
    }

    fn in_flight(&self) -> usize {
        usize::try_from(self.in_flight).unwrap_or(usize::MAX)
    }

    /// Returns a producer whose memory limit never blocks it before `--in-flight` does.
    fn producer(&self, client: &Client) -> ProducerBuilder {
        const MEMORY_BYTES_MIN: usize = 32 << 20;
        const RECORD_OVERHEAD_BYTES: usize = 128;
        let needed = self.in_flight().saturating_mul(self.size().saturating_add(RECORD_OVERHEAD_BYTES));
        let producer = client
            .producer()
            .acks(self.sending.acks)
            .compression(self.sending.compression)
            .memory_bytes(needed.saturating_mul(2).max(MEMORY_BYTES_MIN));
        match self.batch_bytes {
            Some(bytes) => producer.batch_bytes(usize::try_from(bytes.0).unwrap_or(usize::MAX)),
            None => producer,
        }
    }
}

/// Runs a benchmark and prints its result.
pub(crate) async fn run(verb: BenchVerb) -> Result<(), CliError> {
    let mut signals = Signals::listen()?;
    let (BenchVerb::Produce(produce::ProduceLoadArgs { common, .. })
    | BenchVerb::Consume(consume::ConsumeLoadArgs { common, .. })
    | BenchVerb::Latency(latency::LatencyLoadArgs { common, .. })
    | BenchVerb::Queue(queue::QueueLoadArgs { common, .. })) = &verb;
    let client = common.connect.client().await?;
    let target = Target::create(&client.admin(), common, matches!(verb, BenchVerb::Queue(_))).await?;
    let measured = measure(&verb, &client, &target.queue, &mut signals).await;
    // Also after an error or an interruption, so that nothing is left behind.
    let deleted = target.delete(&client.admin()).await;
    match (measured, deleted) {
        (Ok(report), deleted) => common.output.print(&report).and(deleted),
        (Err(error), Ok(())) => Err(error),
        (Err(error), Err(deletion)) => {
            remark(format_args!("the topic or queue group of the benchmark was not deleted: {deletion}"));
            Err(error)
        }
    }
}

async fn measure(
    verb: &BenchVerb,
    client: &Client,
    queue: &QueueName,
    signals: &mut Signals,
) -> Result<BenchReport, CliError> {
    match verb {
        BenchVerb::Produce(args) => signals.interrupt(produce::run(args, client, &queue.topic)).await,
        BenchVerb::Consume(args) => consume::run(args, client, queue, signals).await,
        BenchVerb::Latency(args) => signals.interrupt(latency::run(args, client, &queue.topic)).await,
        BenchVerb::Queue(args) => queue::run(args, client, queue, signals).await,
    }
}

/// The topic and the queue group of a run.
struct Target {
    queue: QueueName,
    /// Whether the topic was created for the run.
    is_new_topic: bool,
    /// Whether the run creates the queue group.
    has_group: bool,
}

impl Target {
    async fn create(admin: &Admin, common: &CommonArgs, has_group: bool) -> Result<Self, CliError> {
        let group = clock::unique_name("bench");
        if let Some(topic) = common.topic.clone() {
            return Ok(Self { queue: QueueName::new(topic, group), is_new_topic: false, has_group });
        }
        let topic = TopicName::new(&group)?;
        let new = NewTopic::new(topic.as_str()).partitions(common.partitions).replicas(common.replicas);
        admin.create_topic(new).await.about(&topic)?;
        Ok(Self { queue: QueueName::new(topic, group), is_new_topic: true, has_group })
    }

    /// Deletes what the run has created. A topic is deleted with its queue groups.
    async fn delete(&self, admin: &Admin) -> Result<(), CliError> {
        let QueueName { topic, group, .. } = &self.queue;
        let (deleted, subject) = if self.is_new_topic {
            (admin.delete_topic(topic.as_str()).await, Subject::from(topic))
        } else if self.has_group {
            (admin.delete_queue(topic.as_str(), group).await, Subject::from(&self.queue))
        } else {
            return Ok(());
        };
        match deleted.as_ref().map_err(RequestError::code) {
            // The run ended before it created the group, or another client has deleted the topic.
            Err(Some(ErrorCode::UnknownTopic | ErrorCode::UnknownGroup)) => Ok(()),
            _ => deleted.about(subject),
        }
    }
}

/// Measures the time, and the resources that all nodes of the cluster together use, from its start to its stop.
struct Meter {
    started: Instant,
    before: Usage,
}

/// The resource usage of each process since its start, by process; nodes that share a process are counted once.
type Usage = BTreeMap<String, NodeUsage>;

impl Meter {
    async fn start(client: &Client) -> Result<Self, CliError> {
        let (before, silent) = Self::usage(client).await?;
        for node in silent {
            // Reported because the measured cost is then too low.
            remark(format_args!("node {node} does not answer: its CPU time and memory are not counted"));
        }
        Ok(Self { started: clock::now(), before })
    }

    /// Returns the figures of a run that ended at `end`.
    async fn stop(
        self,
        client: &Client,
        end: Instant,
        (records, bytes): (u64, u64),
        latencies: &Latencies,
    ) -> Result<BenchReport, CliError> {
        let (after, _silent) = Self::usage(client).await?;
        let mut cost = ServerCost { cpu_seconds: 0.0, rss_peak_bytes: 0 };
        for (process, usage) in after {
            // A process that started during the run counts from its start.
            let before = self.before.get(&process).map(|usage| usage.cpu).unwrap_or_default();
            cost.cpu_seconds += usage.cpu.saturating_sub(before).as_secs_f64();
            cost.rss_peak_bytes = cost.rss_peak_bytes.saturating_add(usage.rss_peak_bytes);
        }
        Ok(BenchReport::new(records, bytes, end - self.started, latencies, cost))
    }

    /// Returns the usage, and the nodes that do not report theirs.
    async fn usage(client: &Client) -> Result<(Usage, Vec<NodeId>), CliError> {
        let admin = client.admin();
        let (mut usage, mut silent) = (Usage::new(), Vec::new());
        for node in admin.describe_cluster().await?.nodes {
            // A node without a version did not answer `describe_cluster`; another request would only wait for its
            // timeout.
            if node.version.is_none() {
                silent.push(node.id);
                continue;
            }
            match admin.node_usage_of(node.id).await {
                Ok(found) => drop(usage.insert(found.process.clone(), found)),
                Err(error) if error.is_retryable() => silent.push(node.id),
                Err(error) => return Err(error.into()),
            }
        }
        Ok((usage, silent))
    }
}
