//! `highwater bench latency`: the time from when a record is due until a reader has it, at a fixed rate.
//!
//! A reader waits at the end of the topic before the first record is sent. Records are sent in ticks of one
//! millisecond, and each carries the time at which it was due. So every latency includes about half a millisecond for
//! the tick, and a stall counts for every record that was due during it.

use std::time::{Duration, Instant};

use clap::Args;
use highwater_client::{Client, Position, Producer, Reader, Record};
use highwater_types::TopicName;

use super::load::Load;
use super::payload::{stamp_of, stamped};
use super::report::{BenchReport, Latencies};
use super::schedule::{Schedule, Ticks};
use super::{CommonArgs, Meter};
use crate::clock;
use crate::error::{About as _, CliError};

/// How long to wait for missing records after the last one was sent.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// Arguments of `highwater bench latency`.
#[derive(Debug, Args)]
pub(crate) struct LatencyLoadArgs {
    /// Records per second
    #[arg(long, value_name = "PER SECOND", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    rate: u64,
    /// Duration of the run in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Number of records, instead of --seconds
    #[arg(long, value_name = "COUNT", conflicts_with = "seconds", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

pub(super) async fn run(args: &LatencyLoadArgs, client: &Client, topic: &TopicName) -> Result<BenchReport, CliError> {
    let total = args.count.unwrap_or(args.rate.saturating_mul(args.seconds));
    let mut reader = client.reader().topic(topic.as_str()).from(Position::End).build().await.about(topic)?;
    let producer = args.common.producer(client).build();
    warm_up(&producer, topic, &mut reader).await?;
    let meter = Meter::start(client).await?;
    let base = clock::now();
    let received = tokio::spawn(receive(reader, total, base));
    send(args, &producer, topic, total, base).await?;
    let latencies = match tokio::time::timeout(RECEIVE_TIMEOUT, received).await {
        Ok(received) => received.map_err(CliError::Crashed)??,
        Err(_) => return Err(CliError::BenchLost { sent: total, waited: RECEIVE_TIMEOUT }),
    };
    let bytes = total.saturating_mul(args.common.size.0);
    meter.stop(client, clock::now(), (total, bytes), &latencies).await
}

/// Sends one record and reads it back. Afterwards every connection is open and the reader is waiting for records.
async fn warm_up(producer: &Producer, topic: &TopicName, reader: &mut Reader) -> Result<(), CliError> {
    producer.send_and_wait(topic.as_str(), Record::new("warm-up")).await?;
    match tokio::time::timeout(RECEIVE_TIMEOUT, reader.next_record()).await {
        Ok(Some(record)) => record.map(drop).about(topic),
        Ok(None) | Err(_) => Err(CliError::BenchLost { sent: 1, waited: RECEIVE_TIMEOUT }),
    }
}

async fn send(
    args: &LatencyLoadArgs,
    producer: &Producer,
    topic: &TopicName,
    total: u64,
    base: Instant,
) -> Result<(), CliError> {
    let schedule = Schedule::new(args.rate, total);
    let mut ticks = Ticks::start(schedule, base);
    let mut acknowledged = Latencies::new()?;
    let mut load = Load::new(producer, topic, args.common.in_flight(), &mut acknowledged);
    while load.sent < total {
        let due = ticks.wait_for(load.sent).await;
        let stamp = schedule.due_us(load.sent);
        load.send(Record::new(stamped(stamp, args.common.size())), Some(due)).await?;
    }
    Ok(load.finish().await?)
}

/// Reads `total` records and measures the latency of each from its timestamp.
async fn receive(mut reader: Reader, total: u64, base: Instant) -> Result<Latencies, CliError> {
    let mut latencies = Latencies::new()?;
    let topic = reader.topic().clone();
    while latencies.count() < total {
        let Some(record) = reader.next_record().await else { break };
        let arrived = clock::now() - base;
        if let Some(due_us) = record.about(&topic)?.value.as_deref().and_then(stamp_of) {
            latencies.record(arrived.saturating_sub(Duration::from_micros(due_us)));
        }
    }
    Ok(latencies)
}
