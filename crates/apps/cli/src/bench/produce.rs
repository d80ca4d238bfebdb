//! `highwater bench produce`: acknowledged records per second, and the latency of the acknowledgements.

use clap::Args;
use highwater_client::{Client, Record};
use highwater_types::TopicName;

use super::load::Load;
use super::payload::Payloads;
use super::report::{BenchReport, Latencies};
use super::schedule::{Schedule, Ticks};
use super::{CommonArgs, Meter};
use crate::clock;
use crate::console::Progress;
use crate::error::{About as _, CliError};
use crate::topic::report::record_count;

/// Arguments of `highwater bench produce`.
#[derive(Debug, Args)]
pub(crate) struct ProduceLoadArgs {
    /// Number of records
    #[arg(long, value_name = "COUNT", default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    count: u64,
    /// Records per second; latency then counts from when a record was due [default: as fast as they are acknowledged]
    #[arg(long, value_name = "PER SECOND", value_parser = clap::value_parser!(u64).range(1..))]
    rate: Option<u64>,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

pub(super) async fn run(args: &ProduceLoadArgs, client: &Client, topic: &TopicName) -> Result<BenchReport, CliError> {
    let meter = Meter::start(client).await?;
    let mut latencies = Latencies::new()?;
    send_all(&args.common, client, topic, args.count, args.rate, &mut latencies).await?;
    let bytes = args.count.saturating_mul(args.common.size.0);
    meter.stop(client, clock::now(), (args.count, bytes), &latencies).await
}

/// Fills the topic of a run before the measurement, unless the user has named an existing one. Returns the number of
/// records to read.
pub(super) async fn prepare(
    common: &CommonArgs,
    client: &Client,
    topic: &TopicName,
    count: Option<u64>,
) -> Result<u64, CliError> {
    const COUNT_DEFAULT: u64 = 1_000_000;
    if common.topic.is_some() {
        let found = client.admin().describe_topic(topic.as_str()).await.about(topic)?;
        return Ok(record_count(&found.topic).min(count.unwrap_or(u64::MAX)));
    }
    let count = count.unwrap_or(COUNT_DEFAULT);
    send_all(common, client, topic, count, None, &mut Latencies::new()?).await?;
    Ok(count)
}

/// Sends `count` records and waits for all acknowledgements.
async fn send_all(
    common: &CommonArgs,
    client: &Client,
    topic: &TopicName,
    count: u64,
    rate: Option<u64>,
    latencies: &mut Latencies,
) -> Result<(), CliError> {
    const SHOW_EVERY: u64 = 4096;
    let producer = common.producer(client).build();
    let mut payloads = Payloads::new(common.size());
    let mut progress = Progress::start("sent");
    let mut load = Load::new(&producer, topic, common.in_flight(), latencies);
    let mut ticks = rate.map(|rate| Ticks::start(Schedule::new(rate, count), clock::now()));
    while load.sent < count {
        let due = match &mut ticks {
            Some(ticks) => Some(ticks.wait_for(load.sent).await),
            None => None,
        };
        load.send(Record::new(payloads.next()), due).await?;
        if load.sent.is_multiple_of(SHOW_EVERY) {
            progress.show(load.sent, load.sent.saturating_mul(common.size.0));
        }
    }
    load.finish().await?;
    Ok(())
}
