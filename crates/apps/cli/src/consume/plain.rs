//! Reads a topic without a group: a single reader that starts at a given position.

use futures_util::FutureExt as _;
use highwater_client::{Client, Position, ReadError, Reader};
use highwater_types::{Offset, PartitionId};

use super::{ConsumeArgs, Printer, Start, latest, tell_of_waiting, watching_transactions};
use crate::args::report_missing_quorum;
use crate::error::{About as _, CliError};

/// Prints records until a limit is reached or the topic's end, if the user wants to stop there.
pub(super) async fn run(mut args: ConsumeArgs) -> Result<(), CliError> {
    let mut printer = Printer::new(&mut args)?;
    let client = args.connect.client().await?;
    report_missing_quorum(&client, &args.topic.name);
    args.topic.resolve(&client.admin()).await?;
    let from = args.start().unwrap_or(Start::Position(Position::Start));
    let mut builder = client.reader().topic(args.topic.name.as_str()).from(match from {
        Start::Position(position) => position,
        Start::Last(_) => Position::End,
    });
    if let Some(partition) = args.partition {
        builder = builder.partitions([PartitionId::new(partition)]);
    }
    if let Some(until) = args.until {
        builder = builder.until(if printer.times.is_some() { Position::End } else { until });
    } else if args.exit_at_end || args.latest_by_key {
        builder = builder.stop_at_end();
    }
    let mut reader = with_offset_hint(builder.build().await, &client, &args).await?;
    if let Start::Last(count) = from {
        go_back(&client, &mut reader, count).await.about(&args.topic.name)?;
    }
    let printing = async {
        match args.latest_by_key {
            true => latest::print(&mut reader, &mut printer).await,
            false => print_all(&mut reader, &mut printer).await,
        }
    };
    let printed = watching_transactions(&client, &args, printing).await;
    printer.sink.write().await;
    printer.finish().await?;
    with_offset_hint(printed, &client, &args).await
}

async fn with_offset_hint<T>(result: Result<T, ReadError>, client: &Client, args: &ConsumeArgs) -> Result<T, CliError> {
    let hint = match result {
        Err(ReadError::OutOfRange { offset, .. }) => offset_hint(offset, client, args).await,
        _ => None,
    };
    result.about(&args.topic.name).map_err(|error| error.hinting(hint))
}

/// Explains a missing offset if the user has applied it to several partitions.
async fn offset_hint(missing: Offset, client: &Client, args: &ConsumeArgs) -> Option<String> {
    if args.partition.is_some() || args.start() != Some(Start::Position(Position::Offset(missing))) {
        return None;
    }
    let described = client.admin().describe_topic(args.topic.name.as_str()).await.ok()?;
    let partitions = described.topic.partitions.len();
    if partitions == 1 {
        return None;
    }
    Some(format!(
        "the topic has {partitions} partitions: select one with --partition, or start all of them \
         at a time, such as --offset -1h"
    ))
}

/// Seeks to the last `count` records of each partition.
async fn go_back(client: &Client, reader: &mut Reader, count: u64) -> Result<(), ReadError> {
    let (topic, partitions) = (reader.topic().clone(), reader.partitions().collect::<Vec<_>>());
    let found = client.admin().lookup_last_records(topic.as_str(), &partitions, count).await;
    for first in found.map_err(|source| ReadError::Topic { topic: topic.as_str().to_owned(), source })? {
        reader.seek(first.partition, first.offset).await?;
    }
    Ok(())
}

async fn print_all(reader: &mut Reader, printer: &mut Printer) -> Result<(), ReadError> {
    while printer.left > 0 {
        let batch = match reader.next_batch().now_or_never() {
            Some(batch) => batch,
            None => {
                if !printer.sink.write().await {
                    return Ok(());
                }
                tokio::select! {
                    batch = reader.next_batch() => batch,
                    () = printer.sink.closed() => return Ok(()),
                    () = tell_of_waiting(&mut printer.is_waiting_told) => continue,
                }
            }
        };
        let Some(batch) = batch else { return Ok(()) };
        if !printer.print_each(batch?.records()?).await? {
            return Ok(());
        }
        printer.show_progress();
    }
    Ok(())
}
