//! `highwater bench consume`: how fast a topic is read from its start to its end, record by record.

use std::time::Instant;

use clap::Args;
use highwater_client::{Client, Consumer, ErrorCode, ReadBatch, ReadError};
use highwater_types::TopicName;

use super::produce::prepare;
use super::report::{BenchReport, Latencies};
use super::{CommonArgs, Meter, PROGRESS_TIMEOUT};
use crate::clock;
use crate::console::Progress;
use crate::error::{About as _, CliError};
use crate::queue::QueueName;
use crate::signals::Signals;

/// Arguments of `highwater bench consume`.
#[derive(Debug, Args)]
pub(crate) struct ConsumeLoadArgs {
    /// Number of records to read; without --topic, they are written first [default: 1000000, or all of --topic]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Read and commit as the only member of a consumer group, which is created for the run
    #[arg(long)]
    in_group: bool,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

pub(super) async fn run(
    args: &ConsumeLoadArgs,
    client: &Client,
    names: &QueueName,
    signals: &mut Signals,
) -> Result<BenchReport, CliError> {
    let topic = &names.topic;
    let count = signals.interrupt(prepare(&args.common, client, topic, args.count)).await?;
    if !args.in_group {
        return signals.interrupt(read_alone(client, topic, args.count.unwrap_or(u64::MAX))).await;
    }
    let mut consumer = client.consumer(&names.group).topics([topic.as_str()]).build().await.about(topic)?;
    let measured = signals.interrupt(read_in_group(client, &mut consumer, topic, count)).await;
    consumer.close().await.about(topic)?;
    match client.admin().delete_group(&names.group).await {
        // A group that has committed nothing ends with its last member.
        Err(error) if error.code() == Some(ErrorCode::UnknownGroup) => {}
        deleted => deleted.about(topic)?,
    }
    measured
}

/// Reads up to `count` records without a group.
async fn read_alone(client: &Client, topic: &TopicName, count: u64) -> Result<BenchReport, CliError> {
    let mut tally = Tally::start(client).await?;
    let mut reader = client.reader().topic(topic.as_str()).stop_at_end().build().await.about(topic)?;
    while tally.records < count {
        let requested = clock::now();
        let Some(batch) = reader.next_batch().await else { break };
        tally.add(&batch.about(topic)?, requested).about(topic)?;
    }
    tally.stop(client).await
}

/// Reads `count` records as the only member of a group, and commits them.
async fn read_in_group(
    client: &Client,
    consumer: &mut Consumer,
    topic: &TopicName,
    count: u64,
) -> Result<BenchReport, CliError> {
    let mut tally = Tally::start(client).await?;
    while tally.records < count {
        let requested = clock::now();
        let Ok(Some(batch)) = tokio::time::timeout(PROGRESS_TIMEOUT, consumer.next_batch()).await else {
            return Err(CliError::BenchLost { sent: count, waited: PROGRESS_TIMEOUT });
        };
        tally.add(&batch.about(topic)?, requested).about(topic)?;
    }
    consumer.commit().await.about(topic)?;
    tally.stop(client).await
}

/// What a run has read so far.
struct Tally {
    meter: Meter,
    progress: Progress,
    waits: Latencies,
    records: u64,
    bytes: u64,
}

impl Tally {
    async fn start(client: &Client) -> Result<Self, CliError> {
        let meter = Meter::start(client).await?;
        Ok(Self { meter, progress: Progress::start("read"), waits: Latencies::new()?, records: 0, bytes: 0 })
    }

    /// Counts a batch, and decodes each of its records.
    fn add(&mut self, batch: &ReadBatch, requested: Instant) -> Result<(), ReadError> {
        self.waits.record(clock::now() - requested);
        for record in batch.records()? {
            self.records += 1;
            self.bytes += record?.value.map_or(0, |value| value.len() as u64);
        }
        self.progress.show(self.records, self.bytes);
        Ok(())
    }

    async fn stop(self, client: &Client) -> Result<BenchReport, CliError> {
        self.meter.stop(client, clock::now(), (self.records, self.bytes), &self.waits).await
    }
}
