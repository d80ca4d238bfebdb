//! Reads a topic as a member of a consumer group.
//!
//! Owns: the decision which records are done. The consumer may commit a record as soon as the next one is requested,
//! and that happens only after standard output has the record.
//!
//! Invariant: a record that standard output does not have is never committed. Before the member leaves the group, it
//! seeks back to the first such record, so that the group's next reader gets it.

mod end_offsets;
mod offset_reset;

use std::time::Duration;

use highwater_client::{Client, Commit, ConsumeError, Consumer, Offset, PartitionId, ReadBatch, ReadRecord};
use highwater_types::TopicName;

use self::end_offsets::EndOffsets;
use self::offset_reset::offset_reset;
use super::{ConsumeArgs, Printer, Start, tell_of_waiting, watching_transactions};
use crate::args::report_missing_quorum;
use crate::clock;
use crate::error::{About as _, CliError};
use crate::signals::Signals;

/// The client ID of the member, shown in descriptions of the group.
const CLIENT_ID: &str = "highwater-consume";
/// The commit interval. After a crash, the records printed during the last interval are printed again.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// How often to check, while no records arrive, whether all partitions were read to their ends.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Prints records until a limit is reached or the user presses Ctrl-C.
pub(super) async fn run(mut args: ConsumeArgs, group: String) -> Result<(), CliError> {
    let (mut signals, printer) = (Signals::listen()?, Printer::new(&mut args)?);
    let client = args.connect.client().await?;
    report_missing_quorum(&client, &args.topic.name);
    signals.interrupt(args.topic.resolve(&client.admin())).await?;
    let (consumer, ends) = signals.interrupt(open(&client, &args, group)).await?;
    let mut session = GroupReader {
        topic: args.topic.name.clone(),
        is_by_record: args.count.is_some(),
        idle_max: args.exit_when_idle,
        ends,
        printer,
        consumer,
        unwritten: None,
    };
    let printed = tokio::select! {
        printed = watching_transactions(&client, &args, session.print_all()) => printed,
        () = signals.next() => Ok(()),
    };
    // Committing and leaving may take a while; a second Ctrl-C skips it.
    tokio::select! {
        ended = session.end() => printed.and(ended),
        () = signals.next() => Err(CliError::Interrupted),
    }
}

async fn open(client: &Client, args: &ConsumeArgs, group: String) -> Result<(Consumer, Option<EndOffsets>), CliError> {
    let admin = client.admin();
    let topic = &args.topic.name;
    // A consumer group may wait for a topic that does not exist yet, but a user with a typo in the name would wait
    // forever.
    let found = admin.describe_topic(topic.as_str()).await.about(topic)?;
    let partitions = || found.topic.partitions.iter().map(|partition| partition.partition);
    let ends = match args.exit_at_end {
        true => Some(EndOffsets::now(&admin, topic, partitions()).await.about(topic)?),
        false => None,
    };
    let from = match args.start() {
        Some(Start::Position(position)) => Some(position),
        Some(Start::Last(_)) => {
            let text = "--offset -COUNT does not work with --group; use start, end, an offset or @TIME";
            return Err(CliError::Usage(text.to_owned()));
        }
        None => None,
    };
    let reset = offset_reset(&admin, &group, topic, partitions(), from).await?;
    let mut builder = client.consumer(group).topics([topic.as_str()]).on_no_offset(reset);
    if let Some(instance) = &args.instance_id {
        builder = builder.instance_id(instance);
    }
    let consumer = builder.client_id(CLIENT_ID).commit(Commit::Every(COMMIT_INTERVAL)).build().await.about(topic)?;
    Ok((consumer, ends))
}

struct GroupReader {
    topic: TopicName,
    consumer: Consumer,
    printer: Printer,
    /// The longest time without records, after which the session ends.
    idle_max: Option<Duration>,
    /// The offsets at which to stop, with `--exit-at-end`.
    ends: Option<EndOffsets>,
    /// Whether to request single records instead of batches, so that no record is done that was not printed.
    is_by_record: bool,
    /// The first record that the consumer returned and that may not be on standard output yet.
    unwritten: Option<(PartitionId, Offset)>,
}

enum Received {
    Record(ReadRecord),
    Batch(ReadBatch),
}

impl GroupReader {
    async fn print_all(&mut self) -> Result<(), CliError> {
        let mut quiet_since = clock::now();
        while self.printer.left > 0 && !self.is_at_end() {
            let idle_left = self.idle_max.map(|longest| longest.saturating_sub(clock::now() - quiet_since));
            let received = tokio::select! {
                received = receive(&mut self.consumer, self.is_by_record) => received,
                () = self.printer.sink.closed() => return Ok(()),
                () = tell_of_waiting(&mut self.printer.is_waiting_told) => continue,
                () = idle(idle_left) => return Ok(()),
                () = idle(self.ends.as_ref().map(|_| POLL_INTERVAL)) => continue,
            };
            let Some(received) = received else { return Ok(()) };
            let beyond = self.print(received.about(&self.topic)?).await?;
            quiet_since = clock::now();
            self.printer.show_progress();
            if !self.printer.sink.write_through().await {
                return Ok(());
            }
            self.unwritten = beyond;
            if let (Some(ends), Some((partition, offset))) = (&self.ends, beyond) {
                ends.stop_at(&mut self.consumer, partition, offset).await.about(&self.topic)?;
                self.unwritten = None;
            }
        }
        Ok(())
    }

    fn is_at_end(&mut self) -> bool {
        self.ends.as_mut().is_some_and(|ends| ends.are_reached(&self.consumer))
    }

    fn is_beyond(&self, record: &ReadRecord) -> bool {
        self.ends.as_ref().is_some_and(|ends| ends.is_beyond(record.partition, record.offset))
    }

    /// Prints the records up to the end offset, and returns the first record beyond it.
    async fn print(&mut self, received: Received) -> Result<Option<(PartitionId, Offset)>, CliError> {
        let batch = match received {
            Received::Record(record) if self.is_beyond(&record) => return Ok(Some((record.partition, record.offset))),
            Received::Record(record) => {
                self.print_one(&record).await;
                return Ok(None);
            }
            Received::Batch(batch) => batch,
        };
        let records = batch.records().about(&self.topic)?;
        self.unwritten = Some((batch.partition(), records.next_offset()));
        for record in records {
            let record = record.about(&self.topic)?;
            if self.is_beyond(&record) {
                return Ok(Some((record.partition, record.offset)));
            }
            self.print_one(&record).await;
        }
        Ok(None)
    }

    async fn print_one(&mut self, record: &ReadRecord) {
        self.unwritten.get_or_insert((record.partition, record.offset));
        self.printer.print(record).await;
    }

    /// Commits the records that were written, and leaves the group.
    async fn end(mut self) -> Result<(), CliError> {
        if let Some((partition, first)) = self.unwritten {
            match self.consumer.seek(self.topic.as_str(), partition, first).await {
                // The partition now belongs to another member, which continues from the committed offset.
                Ok(_) | Err(ConsumeError::NotAssigned { .. }) => {}
                // The consumer is dropped, so it commits nothing more.
                Err(error) => return Err(error).about(&self.topic),
            }
        }
        let closed = self.consumer.close().await.about(&self.topic);
        self.printer.finish().await?;
        closed
    }
}

async fn idle(longest: Option<Duration>) {
    match longest {
        Some(longest) => tokio::time::sleep(longest).await,
        None => std::future::pending().await,
    }
}

/// Returns the next record or batch, which marks the previous one as done. Cancel-safe: dropping the future loses no
/// records.
async fn receive(consumer: &mut Consumer, is_by_record: bool) -> Option<Result<Received, ConsumeError>> {
    if is_by_record {
        consumer.next_record().await.map(|record| record.map(Received::Record))
    } else {
        consumer.next_batch().await.map(|batch| batch.map(Received::Batch))
    }
}
