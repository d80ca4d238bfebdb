//! `highwater consume`: prints the records of a topic on standard output.
//!
//! Owns: the arguments, the start position, and printing in the order in which records are read. `plain` reads without
//! a group, `group` as a member of a consumer group.
//!
//! Invariant: all records that were read are written to standard output before the command waits for more.

mod group;
mod held_back;
mod latest;
mod plain;

use std::io::{self, IsTerminal as _};
use std::ops::Range;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};
use highwater_client::{Client, PartitionId, Position, ReadError, ReadRecord};
use highwater_notation::condition::{Condition, RecordParts};
use highwater_types::Timestamp;

use crate::args::ConnectArgs;
use crate::console::{Progress, remark};
use crate::error::CliError;
use crate::position::{PositionError, parse_position};
use crate::record_format::{RecordFormat, escape_from};
use crate::record_json::{self, DecodedFields, JsonBytes, Printable};
use crate::schemas::{SchemaArgs, Schemas};
use crate::sink::Sink;
use crate::topic_arg::TopicArg;

/// How long no records arrive before a person is told that the command waits for them.
const WAITING_AFTER: Duration = Duration::from_secs(1);

/// Arguments of `highwater consume`.
#[derive(Debug, Args)]
#[command(after_help = "\
Parts of --format:
  %s  value                       %S  its length, -1 if there is none
  %k  key                         %K  its length, -1 if there is none
  %t  topic                       %p  partition
  %o  offset                      %T  time in ms since 1970
  %h  headers                     %%  a percent sign
  \\n \\r \\t \\0 \\\\ \\xFF          a byte that is hard to type

Without --exit-at-end and -n, the command waits for more records until Ctrl-C.
With -o json, each record is an object with topic, partition, offset, time, key, value and headers. Bytes that are not \
UTF-8 become {\"base64\":\"...\"} instead of a string. With a schema, the object also has decoded and decoded_key.
With --group, Ctrl-C commits the printed records and leaves the group. If the command is killed, the group's next \
reader may print the last records again.")]
pub(crate) struct ConsumeArgs {
    /// The topic to read
    topic: TopicArg,
    /// Where to start: start, end, an offset, -5 for the last 5 records of each partition, or @TIME. TIME is in ms
    /// since 1970, a date such as 2026-01-31 (UTC) or 2026-01-31T08:00:00Z, or relative, such as -15m for 15 minutes
    /// ago. With --group, this applies only to partitions that the group has not read yet [default: start]
    #[arg(long, value_name = "POSITION", value_parser = parse_from, allow_hyphen_values = true, alias = "from")]
    offset: Option<Start>,
    /// Where to stop: before this offset or @TIME. With a time, the command reads to the end and compares each timestamp
    #[arg(long, value_name = "POSITION", value_parser = parse_position, allow_hyphen_values = true,
          conflicts_with_all = ["group", "exit_at_end"])]
    until: Option<Position>,
    /// Only records that match, such as key=anna, header.NAME=VALUE, value~TEXT, or '.total>=100 and not .status="paid"';
    /// may be repeated
    #[arg(long = "where", value_name = "CONDITION", conflicts_with = "group")]
    conditions: Vec<Condition>,
    /// Read from the first record that the topic still has, which is the default
    #[arg(long, hide = true, conflicts_with = "offset")]
    from_beginning: bool,
    /// The partition to read [default: all, in the order in which their records arrive]
    #[arg(long, value_name = "PARTITION")]
    partition: Option<u32>,
    /// Read as a member of this consumer group: share the partitions with its other members, continue where the group
    /// stopped, and commit the printed records; 'group seek' sets where the group continues
    #[arg(short, long, value_name = "GROUP", conflicts_with = "partition",
          value_parser = NonEmptyStringValueParser::new())]
    group: Option<String>,
    /// Static member ID (group.instance.id): the member keeps its partitions across restarts
    #[arg(long, value_name = "NAME", requires = "group", value_parser = NonEmptyStringValueParser::new())]
    instance_id: Option<String>,
    /// Stop when no record has arrived for this long, such as 10s
    #[arg(long, value_name = "DURATION", requires = "group", value_parser = highwater_notation::text::parse_duration)]
    exit_when_idle: Option<Duration>,
    /// Stop after this many records
    #[arg(short = 'n', long, value_name = "COUNT", alias = "max-messages")]
    count: Option<u64>,
    /// How to print a record; nothing is added, not even a newline [default: the value and a newline]
    #[arg(short, long, value_name = "FORMAT", conflicts_with = "output")]
    format: Option<RecordFormat>,
    /// What to print: text (the value, or what --format says), or json (one object per line)
    #[arg(short, long, value_enum, value_name = "FORM", default_value = "text", hide_possible_values = true)]
    output: Form,
    /// Stop after the last record that exists when the command starts; with --group, in the partitions assigned to this
    /// member
    #[arg(long)]
    exit_at_end: bool,
    /// Read to the end, then print only the newest record of each key that is not deleted
    #[arg(long, conflicts_with = "group")]
    latest_by_key: bool,
    #[command(flatten)]
    schemas: SchemaArgs,
    #[command(flatten)]
    pub(crate) connect: ConnectArgs,
}

/// The start position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Start {
    Position(Position),
    /// The last records of each partition, this many.
    Last(u64),
}

impl ConsumeArgs {
    /// Returns the start position if the user gave one.
    fn start(&self) -> Option<Start> {
        self.offset.or(self.from_beginning.then_some(Start::Position(Position::Start)))
    }

    /// Returns the timestamps to print, if the command ends at a time. Producers set them, so they need not ascend.
    fn times(&self) -> Option<Range<Timestamp>> {
        let Position::Timestamp(until) = self.until? else { return None };
        match self.offset {
            Some(Start::Position(Position::Timestamp(from))) => Some(from..until),
            _ => Some(Timestamp::from_ms(i64::MIN)..until),
        }
    }
}

fn parse_from(text: &str) -> Result<Start, PositionError> {
    match text.strip_prefix('-').map(str::parse) {
        Some(Ok(count)) => Ok(Start::Last(count)),
        _ => parse_position(text).map(Start::Position),
    }
}

/// The output format of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Form {
    /// The value, or what --format says
    #[value(alias = "table")]
    Text,
    /// One object per line
    Json,
}

/// Prints records until a limit is reached or the command is interrupted.
pub(crate) async fn run(args: ConsumeArgs) -> Result<(), CliError> {
    match args.group.clone() {
        Some(group) => group::run(args, group).await,
        None => plain::run(args).await,
    }
}

/// Runs `reading`, and meanwhile names the open transactions at which it has to wait.
async fn watching_transactions<T>(client: &Client, args: &ConsumeArgs, reading: impl Future<Output = T>) -> T {
    let only = args.partition.map(PartitionId::new);
    tokio::select! {
        result = reading => result,
        never = held_back::tell_of_transactions(client.admin(), args.topic.name.clone(), only) => match never {},
    }
}

/// Formats records and writes them to standard output.
struct Printer {
    /// `None` means JSON.
    format: Option<RecordFormat>,
    /// The number of records that remain to be printed.
    left: u64,
    times: Option<Range<Timestamp>>,
    conditions: Vec<Condition>,
    schemas: Schemas,
    sink: Sink,
    /// Only files and pipes get the exact bytes.
    is_for_terminal: bool,
    read: Read,
    /// Whether the user knows that the command waits for records.
    is_waiting_told: bool,
    are_bytes_told: bool,
}

/// Tells a person who sees no records for a second that the command waits. Never ends.
async fn tell_of_waiting(is_told: &mut bool) {
    if !*is_told && io::stdout().is_terminal() && io::stderr().is_terminal() {
        tokio::time::sleep(WAITING_AFTER).await;
        remark("waiting for more records; Ctrl-C ends");
        *is_told = true;
    }
    std::future::pending().await
}

/// The number of printed records, the size of their values, and how long it takes.
struct Read {
    records: u64,
    bytes: u64,
    progress: Progress,
}

impl Printer {
    fn new(args: &mut ConsumeArgs) -> Result<Self, CliError> {
        Ok(Self {
            times: args.times(),
            conditions: std::mem::take(&mut args.conditions),
            schemas: args.schemas.load()?,
            // A profile may say JSON, but a format counts more.
            format: args.format.take().or_else(|| (args.output == Form::Text).then(RecordFormat::default)),
            left: args.count.unwrap_or(u64::MAX),
            sink: Sink::stdout(),
            is_for_terminal: io::stdout().is_terminal(),
            read: Read { records: 0, bytes: 0, progress: Progress::beside_output("read") },
            is_waiting_told: false,
            are_bytes_told: false,
        })
    }

    fn is_within_times(&self, record: &ReadRecord) -> bool {
        self.times.as_ref().is_none_or(|times| times.contains(&record.timestamp))
    }

    /// Tells once that a value has no fields to compare.
    fn tell_of_bytes(&mut self, value: Option<&[u8]>) {
        let is_no_json = |value| serde_json::from_slice::<serde::de::IgnoredAny>(value).is_err();
        if !self.are_bytes_told && self.conditions.iter().any(Condition::is_of_field) && value.is_some_and(is_no_json) {
            remark(
                "warning: a value that is not JSON meets no condition on a field; for Avro and Protobuf, add --schema-registry or --schemas",
            );
            self.are_bytes_told = true;
        }
    }

    /// Formats one record into the buffer of the sink; the next write sends it to standard output.
    async fn print(&mut self, record: &ReadRecord) {
        if !self.is_within_times(record) {
            return;
        }
        let decoded = self.schemas.decode(Some(record)).await;
        let key = decoded.key.as_deref().map(str::as_bytes).or(record.key.as_deref());
        let value = decoded.value.as_deref().map(str::as_bytes).or(record.value.as_deref());
        let headers = || record.headers.iter().map(|header| (header.name.as_str(), header.value.as_deref()));
        // A key that is decoded to a string is compared without its quotes.
        let text = decoded.key.as_deref().and_then(|json| serde_json::from_str::<String>(json).ok());
        let compared = text.as_deref().map(str::as_bytes).or(key);
        let parts = std::cell::LazyCell::new(|| RecordParts::new(compared, value, headers()));
        if !self.conditions.iter().all(|condition| condition.holds(&parts)) {
            self.tell_of_bytes(value);
            return;
        }
        self.left = self.left.saturating_sub(1);
        self.read.records += 1;
        self.read.bytes += record.value.as_ref().map_or(0, |value| value.len() as u64);
        let record = Printable::new(record);
        match &self.format {
            Some(format) => format.print(
                &mut self.sink.buffer,
                &Printable { key: key.map(JsonBytes), value: value.map(JsonBytes), ..record },
                self.is_for_terminal,
            ),
            None => {
                let start = self.sink.buffer.len();
                record_json::print(&mut self.sink.buffer, &Printable { decoded: DecodedFields::of(decoded), ..record });
                if self.is_for_terminal {
                    escape_from(&mut self.sink.buffer, start);
                }
            }
        }
    }

    /// Prints records up to the count. Returns false if the output is closed.
    async fn print_each(
        &mut self,
        records: impl Iterator<Item = Result<ReadRecord, ReadError>>,
    ) -> Result<bool, ReadError> {
        for record in records {
            if self.left == 0 {
                break;
            }
            self.print(&record?).await;
            if self.sink.is_full() && !self.sink.write().await {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Shows how many records were read so far. Called for each batch.
    fn show_progress(&mut self) {
        self.read.progress.show(self.read.records, self.read.bytes);
    }

    /// Waits until everything is written, and tells a person how much it was.
    async fn finish(self) -> Result<(), CliError> {
        self.sink.finish().await?;
        let Read { records, bytes, progress } = self.read;
        let summary = progress.finish(records, bytes);
        if io::stderr().is_terminal() {
            remark(summary);
        }
        Ok(())
    }
}
