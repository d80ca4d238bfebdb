//! `highwater produce`: sends lines of standard input, values and files as records.
//!
//! Owns: the arguments, and back-pressure from the producer to the input. `source` reads the values,
//! `record_builder` turns them into records.
//!
//! Invariant: the reported number of acknowledged records is exact, however the command ends.

mod csv;
pub(crate) mod deliveries;
pub(crate) mod header;
mod record_builder;
mod source;
mod text;

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use highwater_client::{Acks, Client, Compression, Producer, TopicDescription};
use highwater_types::{PartitionId, Timestamp, TopicName, limits};

use self::csv::Rows;
use self::deliveries::{Deliveries, ProduceStop, Size};
use self::header::{Header, parse_header};
use self::record_builder::{Draft, RecordBuilder};
use self::source::Source;
use crate::args::ConnectArgs;
use crate::clock;
use crate::console::{Progress, remark};
use crate::error::{About as _, CliError};
use crate::escapes::parse_separator;
use crate::names::Names;
use crate::output::OutputForm;
use crate::signals::Signals;
use crate::sink::Sink;
use crate::topic_arg::TopicArg;

/// Arguments of `highwater produce`.
#[derive(Debug, Args)]
#[command(after_help = "Every line is a record, even an empty one. A line may contain any bytes except the newline.\n\
                        A separator may be written with \\t \\n \\r \\0 \\\\ and \\xFF, as in -K '\\t'.\n\
                        Queue groups use the headers delay, ttl (durations such as 5m), deliver-at, priority (0 to 9), \
                        tenant and message-id; an invalid value is refused.\n\
                        Errors include the number of acknowledged records.")]
pub(crate) struct ProduceArgs {
    /// The topic
    topic: TopicArg,
    /// Values to send, one record each [default: the lines of standard input]
    #[arg(value_name = "VALUE")]
    values: Vec<String>,
    /// Send a whole file as one record; may be repeated; - is standard input
    #[arg(long = "file", value_name = "FILE", conflicts_with_all = ["values", "key_separator", "delimiter"])]
    files: Vec<PathBuf>,
    /// The separator between records on standard input, instead of the newline
    #[arg(short = 'D', long, value_name = "SEPARATOR", value_parser = parse_separator, conflicts_with = "values")]
    delimiter: Option<Bytes>,
    /// The partition [default: chosen by the key, or round-robin for records without a key]
    #[arg(long, value_name = "PARTITION")]
    partition: Option<u32>,
    /// The key of every record
    #[arg(short, long, conflicts_with = "key_separator")]
    key: Option<String>,
    /// Send one record without a value, which deletes its key in a compacted topic
    #[arg(long, requires = "key", conflicts_with_all = ["values", "files", "delimiter", "key_separator"])]
    tombstone: bool,
    /// Take the key from each line: the text before this separator; a line without the separator has no key
    #[arg(short = 'K', long, value_name = "SEPARATOR", value_parser = parse_separator)]
    key_separator: Option<Bytes>,
    /// Read whole records as 'consume -o json', 'dlq show -o json' and the console write them, with their keys, headers, times and partitions
    #[arg(long, group = "records", conflicts_with_all = ["files", "delimiter", "key", "key_separator", "tombstone"])]
    from_json: bool,
    /// Read whole records from a CSV export of the console
    #[arg(long, group = "records",
          conflicts_with_all = ["values", "files", "delimiter", "key", "key_separator", "tombstone", "clean_text"])]
    from_csv: bool,
    /// For whole records, choose each partition by the key, for a topic with another number of partitions
    #[arg(long, requires = "records", conflicts_with = "partition")]
    repartition: bool,
    /// Give whole records the current time, so that retention and queues do not take them for old
    #[arg(long, requires = "records")]
    new_time: bool,
    /// The input is text, perhaps from Windows: convert UTF-16, and remove byte-order marks and the \r of line ends
    #[arg(long)]
    clean_text: bool,
    /// A header for every record; may be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE", value_parser = parse_header)]
    headers: Vec<Header>,
    #[command(flatten)]
    sending: SendingArgs,
    /// Give up on a record that is not acknowledged within this time, such as 30s or 2m
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = highwater_notation::text::parse_duration)]
    timeout: Duration,
    /// What to print on standard output: nothing (table), or where each record was stored (json, one object per line)
    #[arg(short, long, value_enum, value_name = "FORM", default_value = "table", hide_possible_values = true)]
    output: OutputForm,
    #[command(flatten)]
    pub(crate) connect: ConnectArgs,
}

/// The options for sending records that `produce` and `bench` share.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct SendingArgs {
    /// When a record counts as acknowledged
    #[arg(long, default_value = "quorum", value_parser = ACKS.parser_with(KAFKA_ACKS))]
    pub(crate) acks: Acks,
    /// The compression of batches: none, gzip, snappy, lz4 or zstd
    #[arg(long, value_name = "CODEC", default_value = "none")]
    pub(crate) compression: Compression,
}

/// The acknowledgement that a producer waits for.
static ACKS: Names<Acks> = Names(&[
    (Acks::None, "none", "When it was sent; it may be lost"),
    (Acks::Leader, "leader", "When the leader has written it, before the fsync; lost if that node loses power"),
    (Acks::Quorum, "quorum", "When a majority of the replicas has written and fsynced it"),
]);

/// The names that Kafka has for them.
const KAFKA_ACKS: &[(&str, &str)] = &[("0", "none"), ("1", "leader"), ("all", "quorum"), ("-1", "quorum")];

/// Refuses `--from-json FILE`, which would otherwise parse the name of the file as a record.
async fn refuse_file_as_json(args: &ProduceArgs) -> Result<(), CliError> {
    if !args.from_json {
        return Ok(());
    }
    for value in &args.values {
        if tokio::fs::try_exists(value).await.unwrap_or(false) {
            let file = highwater_notation::shown::shell_word(value);
            return Err(CliError::Usage(format!(
                "{file} is a file, but --from-json reads files from standard input: \
                 highwater produce {} --from-json < {file}",
                args.topic
            )));
        }
    }
    Ok(())
}

/// Sends all values as records.
pub(crate) async fn run(args: ProduceArgs) -> Result<(), CliError> {
    refuse_file_as_json(&args).await?;
    let mut signals = Signals::listen()?;
    args.headers.iter().filter_map(Header::remark).for_each(remark);
    let (client, found) = signals.interrupt(find(&args)).await?;
    let producer = client
        .producer()
        .acks(args.sending.acks)
        .compression(args.sending.compression)
        .delivery_timeout(args.timeout)
        .build();
    let mut topic = Topic::new(args.topic.name.clone(), &found);
    if (args.from_json || args.from_csv) && !args.new_time {
        // Without the permission to see the queues, there is only no warning.
        let queues =
            signals.interrupt(async { Ok(client.admin().list_queues(Some(args.topic.name.as_str())).await) }).await?;
        topic.briefest = queues.into_iter().flatten().filter_map(|queue| Some((queue.ttl?, queue.name?))).min();
    }
    let source = Source::new(&args, topic.batch_bytes_max);
    let builder = RecordBuilder {
        partition: args.partition.map(PartitionId::new),
        key: args.key.map(Bytes::from),
        separator: args.key_separator.map(|separator| memchr::memmem::Finder::new(&separator).into_owned()),
        is_tombstone: args.tombstone,
        headers: args.headers,
        reads_json: args.from_json,
        repartitions: args.repartition,
        renews_time: args.new_time,
        csv: args.from_csv.then(Rows::default),
    };
    let mut sender = Sender {
        builder,
        topic,
        compression: args.sending.compression,
        producer,
        deliveries: Deliveries::new((args.output == OutputForm::Json).then(Sink::stdout)),
        progress: Progress::start("acknowledged"),
        signals,
    };
    let stop = sender.send_all(source).await.err();
    sender.finish(stop).await
}

/// Looks up the topic before any input is read, so that a wrong name is reported immediately.
async fn find(args: &ProduceArgs) -> Result<(Client, TopicDescription), CliError> {
    let client = args.connect.client().await?;
    let admin = client.admin();
    let topic = args.topic.resolve(&admin).await?;
    let found = admin.describe_topic(topic.as_str()).await.about(&topic)?;
    Ok((client, found))
}

/// What the topic takes.
struct Topic {
    name: TopicName,
    partitions: usize,
    batch_bytes_max: usize,
    /// Retention soon deletes records from before this time; `None` if it deletes none, or once that was reported.
    kept_from: Option<Timestamp>,
    /// The shortest time to live among its queues, with that queue; `None` once an older record was reported.
    briefest: Option<(Duration, String)>,
}

impl Topic {
    fn new(name: TopicName, found: &TopicDescription) -> Self {
        let setting = |name| found.config.iter().find(|setting| setting.name == name).map(|found| found.value.as_str());
        let batch_bytes_max = setting("max.message.bytes").and_then(|bytes| bytes.parse().ok());
        let ages =
            setting("cleanup.policy") != Some("compact") && setting("message.timestamp.type") != Some("LogAppendTime");
        let retention_ms = setting("retention.ms").and_then(|ms| ms.parse::<i64>().ok()).filter(|ms| ages && *ms >= 0);
        Self {
            name,
            briefest: None,
            partitions: found.topic.partitions.len(),
            batch_bytes_max: batch_bytes_max.unwrap_or(limits::BATCH_BYTES_MAX),
            kept_from: retention_ms.map(|ms| Timestamp::from_ms(clock::wall().as_ms().saturating_sub(ms))),
        }
    }
}

struct Sender {
    topic: Topic,
    compression: Compression,
    builder: RecordBuilder,
    producer: Producer,
    deliveries: Deliveries,
    progress: Progress,
    signals: Signals,
}

impl Sender {
    /// Sends values until none are left or an error occurs. `deliveries` keeps the error of a record that was not
    /// acknowledged.
    async fn send_all(&mut self, mut source: Source) -> Result<(), ProduceStop> {
        while self.deliveries.failure.is_none() {
            tokio::select! {
                biased;
                () = self.signals.next() => return Err(ProduceStop::Interrupted),
                () = self.deliveries.settle_some(), if self.deliveries.is_pending() => {
                    self.deliveries.print_receipts().await;
                    self.progress.show(self.deliveries.counts.acknowledged, self.deliveries.acknowledged_bytes);
                }
                // Cancel-safe: dropping the future loses no input.
                more = source.wait() => if !more? {
                    return self.builder.csv.as_ref().map_or(Ok(()), Rows::end).map_err(|reason| source.invalid(reason));
                },
            }
            while let Some(value) = source.next_value()? {
                if let Some(draft) = self.draft(value, &source)? {
                    let bytes = draft.value.as_ref().map_or(0, Bytes::len);
                    self.deliveries.send(&self.producer, &self.topic.name, draft.into_record(), bytes).await?;
                }
            }
            // Input that is always ready would keep this thread from the connection, and nothing would be sent.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Returns the record for the last value of the source, if the topic takes it; `None` for a line that ends none.
    fn draft(&mut self, value: Bytes, source: &Source) -> Result<Option<Draft>, ProduceStop> {
        if self.builder.reads_json && value.trim_ascii().is_empty() {
            return Ok(None);
        }
        let Some(draft) = self.builder.draft(value).map_err(|reason| source.invalid(reason))? else { return Ok(None) };
        let Topic { name, partitions, batch_bytes_max, kept_from, briefest } = &mut self.topic;
        if let Some(size) = draft.too_large(self.compression, *batch_bytes_max) {
            let (which, size) = (source.which(), Size::Record(size));
            return Err(ProduceStop::TooLarge { which, size, size_max: *batch_bytes_max });
        }
        if let Some(partition) = draft.partition.filter(|_| self.builder.partition.is_none())
            && partition.get() as usize >= *partitions
        {
            let advice = "add partitions, or choose them anew with --repartition";
            return Err(source.invalid(format!("topic {name} has no partition {partition}; {advice}")));
        }
        if kept_from.take_if(|from| draft.time.is_some_and(|time| time < *from)).is_some() {
            remark(format_args!(
                "warning: {} is older than the retention of the topic, which deletes such records within an hour; \
                 'highwater topic alter {name} -c retention.ms=-1' keeps them, and --new-time renews them",
                source.which()
            ));
        }
        let has_expired =
            |ttl: Duration| draft.time.is_some_and(|time| clock::wall().ms_since(time) > crate::text::ms(ttl));
        if let Some((_, queue)) = briefest.take_if(|(ttl, _)| has_expired(*ttl)) {
            remark(format_args!(
                "warning: {} is older than the time to live of queue {queue:?}, so it expires at once and no consumer gets it; \
                 send it again with --new-time",
                source.which()
            ));
        }
        Ok(Some(draft))
    }

    /// Waits for the records in flight, and reports the result.
    async fn finish(mut self, mut stop: Option<ProduceStop>) -> Result<(), CliError> {
        tokio::select! {
            () = self.signals.next() => stop = Some(ProduceStop::Interrupted),
            () = self.deliveries.settle_all() => {}
        }
        self.deliveries.give_up();
        self.deliveries.finish_receipts().await?;
        let counts = self.deliveries.counts;
        let summary = self.progress.finish(counts.acknowledged, self.deliveries.acknowledged_bytes);
        // The error of a record explains more than the errors that followed from it.
        match self.deliveries.failure.map(ProduceStop::Delivery).or(stop) {
            Some(cause) => Err(CliError::Produce { topic: self.topic.name, cause: Box::new(cause), counts }),
            None => {
                remark(summary);
                Ok(())
            }
        }
    }
}
