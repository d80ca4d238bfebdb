//! `highwater message where`: finds a message and shows its state.
//!
//! Owns: the arguments, and the output: the position of the record, and its state in each queue group: whether it
//! waits, which worker has it, when it is retried, or why it is dead. The names of the JSON keys are a contract.

use bytes::Bytes;
use clap::{Args, Subcommand};
use highwater_client::{Admin, LocateBy, LocatedMessage, MessageStatus, Offset, PartitionId, RequestError};
use highwater_types::ErrorCode;

use crate::args::OnCluster;
use crate::console::remark;
use crate::error::{About as _, CliError};
use crate::output::{OutputArgs, Page, Report, Table, row};
use crate::queue::parse_offset;
use crate::queue::status::StatusRow;
use crate::record_json::OwnedJsonBytes;
use crate::text::{count, time};
use crate::topic_arg::TopicArg;

/// The subcommands of `highwater message`.
#[derive(Debug, Subcommand)]
pub(crate) enum MessageVerb {
    /// Show the state of a message in each queue group
    Where(WhereArgs),
}

/// Arguments of `message where`.
#[derive(Debug, Args)]
#[command(override_usage = "\
highwater message where <TOPIC> --key <KEY>
       highwater message where [TOPIC] --id <ID>
       highwater message where <TOPIC> --partition <PARTITION> --offset <OFFSET>")]
#[group(id = "by", required = true, multiple = false, args = ["offset", "key", "id"])]
#[command(after_help = "--key and --id search the newest records of each partition. The ID of a message is that from \
                        SQS, SNS, AMQP or Celery, or its header message-id.")]
pub(crate) struct WhereArgs {
    /// The topic [default with --id: all]
    #[arg(required_unless_present = "id")]
    topic: Option<TopicArg>,
    /// The partition of the message
    #[arg(long, value_name = "PARTITION", requires = "offset")]
    partition: Option<u32>,
    /// The offset of the message
    #[arg(long, value_name = "OFFSET", requires = "partition", value_parser = parse_offset)]
    offset: Option<Offset>,
    /// Find the newest messages with this key
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Find the newest messages with this ID
    #[arg(long, value_name = "ID", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    id: Option<String>,
    /// Maximum number of messages for --key and --id
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 10,
          value_parser = clap::value_parser!(u32).range(1..))]
    max: u32,
    /// Number of the newest records in each partition to search for --key and --id
    #[arg(long, value_name = "COUNT", default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..))]
    look_back: u64,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs a subcommand of `highwater message`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<MessageVerb>) -> Result<(), CliError> {
    let MessageVerb::Where(args) = verb;
    let (by, what) = by(&args);
    let admin = connect.admin().await?;
    let Some(topic) = &args.topic else { return anywhere(&admin, &args).await };
    let topic = &topic.resolve(&admin).await?;
    let found = match admin.locate(topic.as_str(), by, args.max, args.look_back).await {
        Err(RequestError::Server(error)) if error.code == ErrorCode::OffsetOutOfRange => {
            return Err(CliError::NotThere(error.to_string()));
        }
        found => found.about(topic)?,
    };
    if found.is_empty() {
        return Err(CliError::NotThere(format!("topic {topic} has no message {what}")));
    }
    args.output.print(&found.iter().map(FoundRow::new).collect::<Vec<_>>())
}

/// Searches all topics, and says how far it got.
async fn anywhere(admin: &Admin, args: &WhereArgs) -> Result<(), CliError> {
    let (id, mut next) = (args.id.as_deref().unwrap_or_default(), Some(String::new()));
    let (mut found, mut topics, mut records, mut longer, mut failures) = (Vec::new(), 0, 0, Vec::new(), 0);
    while let Some(from) = next.take_if(|_| found.len() < args.max as usize) {
        let part = admin.locate_anywhere(id, &from, args.max, args.look_back).await?;
        part.failures.iter().for_each(|failure| remark(format_args!("not searched: topic {failure}")));
        (topics, records, failures, next) =
            (topics + part.topics, records + part.records, failures + part.failures.len(), part.next_topic);
        found.extend(part.messages.iter().map(FoundRow::new));
        longer.extend(part.longer_topics);
    }
    remark(format_args!("searched {} in {}", count(records, "record"), count(topics, "topic")));
    if let Some(first) = longer.first() {
        remark(format_args!(
            "older records were not searched in {}, such as {first}; --look-back searches more",
            count(longer.len(), "topic")
        ));
    }
    next.iter().for_each(|topic| remark(format_args!("the search stopped before topic {topic}; --max finds more")));
    match (found.is_empty(), failures) {
        (false, _) => args.output.print(&found),
        (true, 0) => Err(CliError::NotThere(format!("no message with id {id:?} was found"))),
        (true, _) => {
            Err(CliError::Incomplete(format!("no message with id {id:?} was found, but the search is incomplete")))
        }
    }
}

/// Returns the search criterion, and its description for the error message.
fn by(args: &WhereArgs) -> (LocateBy, String) {
    let (by, what) = match (&args.key, &args.id) {
        (Some(key), _) => (LocateBy::Key(Bytes::from(key.clone())), format!("with key {key:?}")),
        (None, Some(id)) => (LocateBy::MessageId(id.clone()), format!("with id {id:?}")),
        (None, None) => {
            // Clap requires one of the three.
            let (partition, offset) = (args.partition.unwrap_or_default(), args.offset.unwrap_or_default());
            let what = format!("at {partition} {offset}; retention or compaction may have deleted it");
            return (LocateBy::Offset(PartitionId::new(partition), offset), what);
        }
    };
    (by, format!("{what} among the newest {} of a partition; --look-back searches more", args.look_back))
}

row! {
    struct FoundRow(message: &LocatedMessage) {
        topic: String = message.record.topic.as_str().to_owned(),
        partition: u32 = message.record.partition.get(),
        offset: u64 = message.record.offset.get(),
        /// `null` if the topic no longer has the record.
        timestamp: Option<String> = (!message.is_freed).then(|| time(message.record.timestamp)),
        key: Option<OwnedJsonBytes> = OwnedJsonBytes::key_of(Some(&message.record)),
        groups: Vec<GroupRow> = message.groups.iter().map(|(group, status)| GroupRow::new(group, message.names.get(group), status)).collect(),
    }
}

row! {
    struct GroupRow(group: &str, name: Option<&String>, status: &MessageStatus) {
        group: String = group.to_owned(),
        #[serde(flatten)]
        status: StatusRow = StatusRow::new(status),
        name: String = name.map_or(group, |name| name).to_owned(),
    }
}

impl FoundRow {
    fn text(&self, page: Page) -> String {
        let key = self.key.as_ref().map_or_else(String::new, |key| format!(", key {}", key.line()));
        let head = format!(
            "{}-{} {}, {}{key}\n\n",
            self.topic,
            self.partition,
            self.offset,
            self.timestamp.as_deref().unwrap_or("no longer in the topic")
        );
        if self.groups.is_empty() {
            return format!(
                "{head}the topic has no queue groups that you may see; consumer groups read the message at its offset\n"
            );
        }
        let table = Table::new(["QUEUE", "STATE", "FAILED", "DETAIL", "LAST REASON"]);
        let mut table = table.wrap(["DETAIL", "LAST REASON"]);
        for GroupRow { name, status, .. } in &self.groups {
            table.row((name, status.state, status.failed_attempts, status.detail(), status.last_reason()));
        }
        head + &table.render(page)
    }
}

impl Report for Vec<FoundRow> {
    fn table(&self, page: Page) -> String {
        self.iter().map(|row| row.text(page)).collect::<Vec<_>>().join("\n")
    }
}

#[cfg(test)]
mod tests {
    use clap::error::ErrorKind;

    use super::*;
    use crate::args::parsed;

    #[test]
    fn a_message_is_looked_for_in_one_of_three_ways() {
        let at = LocateBy::Offset(PartitionId::new(2), Offset::new(17).unwrap());
        for (arguments, expected) in [
            (&["--partition", "2", "--offset", "17"][..], Ok(at)),
            (&["--key", "anna"], Ok(LocateBy::Key("anna".into()))),
            (&["--id", "m-1"], Ok(LocateBy::MessageId("m-1".to_owned()))),
            (&[], Err(ErrorKind::MissingRequiredArgument)),
            (&["--offset", "17"], Err(ErrorKind::MissingRequiredArgument)),
            (&["--partition", "2"], Err(ErrorKind::MissingRequiredArgument)),
            (&["--key", "a", "--id", "b"], Err(ErrorKind::ArgumentConflict)),
        ] {
            let found = parsed(&[&["orders"], arguments].concat()).map(|args| by(&args).0);
            assert_eq!(found, expected, "{arguments:?}");
        }
    }

    #[test]
    fn each_group_says_where_it_is() {
        let group = |group: &str, state| GroupRow {
            group: group.to_owned(),
            name: group.to_owned(),
            status: StatusRow { state, failed_attempts: 1, ..StatusRow::default() },
        };
        let mut row = FoundRow {
            topic: "orders".to_owned(),
            partition: 2,
            offset: 17,
            timestamp: Some("2026-01-31T08:00:00.000Z".to_owned()),
            key: Some(OwnedJsonBytes::of(b"anna")),
            groups: vec![group("billing", "ready"), group("mail", "done")],
        };
        let shown = "\
orders-2 17, 2026-01-31T08:00:00.000Z, key anna

QUEUE    STATE  FAILED  DETAIL  LAST REASON
billing  ready  1       -       -
mail     done   1       -       -
";
        assert_eq!(row.text(Page::PLAIN), shown);
        let json = serde_json::to_string(&row).unwrap();
        assert!(json.contains(r#""key":"anna","groups":[{"group":"billing","state":"ready","failed_attempts":1,"#));
        row.groups.clear();
        assert!(row.text(Page::PLAIN).contains("no queue groups"));
    }
}
