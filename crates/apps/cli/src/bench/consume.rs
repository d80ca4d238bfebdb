//! `highwater bench consume`: how fast a topic is read from its start to its end, record by record.

use clap::Args;
use highwater_client::{Client, ReadError};
use highwater_types::TopicName;

use super::produce::fill;
use super::report::{BenchReport, Latencies};
use super::{CommonArgs, Meter};
use crate::clock;
use crate::console::Progress;
use crate::error::{About as _, CliError};

/// Arguments of `highwater bench consume`.
#[derive(Debug, Args)]
pub(crate) struct ConsumeLoadArgs {
    /// Number of records to read; without --topic, they are written first [default: 1000000, or all of --topic]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

pub(super) async fn run(args: &ConsumeLoadArgs, client: &Client, topic: &TopicName) -> Result<BenchReport, CliError> {
    if args.common.topic.is_none() {
        fill(&args.common, client, topic, args.count).await?;
    }
    let meter = Meter::start(client).await?;
    let mut waits = Latencies::new()?;
    let read = read_all(client, topic, args.count.unwrap_or(u64::MAX), &mut waits).await.about(topic)?;
    meter.stop(client, clock::now(), read, &waits).await
}

/// Reads up to `count` records, and decodes each of them from its batch. Returns the numbers of records and bytes.
async fn read_all(
    client: &Client,
    topic: &TopicName,
    count: u64,
    waits: &mut Latencies,
) -> Result<(u64, u64), ReadError> {
    let mut reader = client.reader().topic(topic.as_str()).stop_at_end().build().await?;
    let mut progress = Progress::start("read");
    let (mut records, mut bytes) = (0, 0);
    while records < count {
        let requested = clock::now();
        let Some(batch) = reader.next_batch().await else { break };
        waits.record(clock::now() - requested);
        for record in batch?.records()? {
            records += 1;
            bytes += record?.value.map_or(0, |value| value.len() as u64);
        }
        progress.show(records, bytes);
    }
    Ok((records, bytes))
}
