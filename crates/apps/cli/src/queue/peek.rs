//! `highwater queue peek`: shows messages that are not done, without leasing them.

use clap::Args;
use highwater_client::{Admin, Offset, PartitionId, PeekQueue, PeekedMessage};

use super::status::StatusRow;
use super::{QueueArg, parse_offset};
use crate::error::{About as _, CliError};
use crate::output::{OutputArgs, Page, Report, Table, row};
use crate::record_json::OwnedJsonBytes;
use crate::text::time;

/// Arguments of `queue peek`.
#[derive(Debug, Args)]
pub(crate) struct PeekArgs {
    #[command(flatten)]
    queue: QueueArg,
    /// Only this partition [default: all]
    #[arg(long, value_name = "PARTITION")]
    partition: Option<u32>,
    /// Start at this offset [default: the first that is not done]
    #[arg(long, value_name = "OFFSET", requires = "partition", value_parser = parse_offset)]
    from: Option<Offset>,
    /// Maximum number of messages
    #[arg(short = 'n', long = "max", value_name = "COUNT", default_value_t = 20,
          value_parser = clap::value_parser!(u32).range(1..))]
    max: u32,
    #[command(flatten)]
    output: OutputArgs,
}

/// Prints the messages that are not done.
pub(super) async fn run(admin: &Admin, args: PeekArgs) -> Result<(), CliError> {
    let mut peek = PeekQueue::new().max(args.max).records(true);
    if let Some(partition) = args.partition {
        peek = peek.partition(PartitionId::new(partition));
    }
    if let Some(offset) = args.from {
        peek = peek.from(offset);
    }
    let queue = args.queue.resolve(admin).await?;
    let messages = admin.peek_queue(queue.topic.as_str(), &queue.group, peek).await.about(&queue)?;
    args.output.print(&messages.iter().map(PeekedRow::new).collect::<Vec<_>>())
}

row! {
    struct PeekedRow(message: &PeekedMessage) {
        partition: u32 = message.partition.get(),
        offset: u64 = message.offset.get(),
        priority: u32 = message.priority,
        timestamp: Option<String> = message.record.as_ref().map(|record| time(record.timestamp)),
        key: Option<OwnedJsonBytes> = OwnedJsonBytes::key_of(message.record.as_ref()),
        value: Option<OwnedJsonBytes> = OwnedJsonBytes::value_of(message.record.as_ref()),
        #[serde(flatten)]
        status: StatusRow = StatusRow::new(&message.status),
    }
}

impl Report for Vec<PeekedRow> {
    fn table(&self, page: Page) -> String {
        if self.is_empty() {
            return "no messages are waiting\n".to_owned();
        }
        let table = Table::new(["PARTITION", "OFFSET", "STATE", "FAILED", "PRIORITY", "DETAIL", "KEY", "VALUE"]);
        let mut table = table.keys(2).cut(["KEY", "VALUE"]);
        for row in self {
            let StatusRow { state, failed_attempts, .. } = row.status;
            let detail = row.status.detail();
            let (key, value) =
                (row.key.as_ref().map(OwnedJsonBytes::text), row.value.as_ref().map(OwnedJsonBytes::text));
            table.row((row.partition, row.offset, state, failed_attempts, row.priority, detail, key, value));
        }
        table.render(page)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows() -> Vec<PeekedRow> {
        let row = |offset, state, key: Option<&str>, value: &str| PeekedRow {
            partition: 0,
            offset,
            priority: 4,
            timestamp: None,
            key: key.map(|key| OwnedJsonBytes::of(key.as_bytes())),
            value: Some(OwnedJsonBytes::of(value.as_bytes())),
            status: StatusRow { state, ..StatusRow::default() },
        };
        vec![row(7, "ready", Some("anna"), "tea\n"), row(12, "waits-for-key", None, "coffee")]
    }

    #[test]
    fn messages_have_a_line_each() {
        let table = "\
PARTITION  OFFSET  STATE          FAILED  PRIORITY  DETAIL  KEY   VALUE
0          7       ready          0       4         -       anna  tea
0          12      waits-for-key  0       4         -       -     coffee
";
        assert_eq!(rows().table(Page::PLAIN), table);
        assert_eq!(Vec::<PeekedRow>::new().table(Page::PLAIN), "no messages are waiting\n");
        let json = serde_json::to_string(&rows()).unwrap();
        let first = r#"[{"partition":0,"offset":7,"priority":4,"timestamp":null,"key":"anna","value":"tea\n","state":"ready","failed_attempts":0,"#;
        assert!(json.starts_with(first), "{json}");
    }
}
