//! `highwater group seek`: sets the offsets at which a consumer group continues.
//!
//! Owns: the arguments, and the output of the changes. The names of the JSON keys are a contract.
//!
//! Invariant: a dry run prints the same changes as the real run, and states that nothing was changed.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use highwater_client::{Admin, Offset, PartitionId, Position, SeekChange, SeekGroup, SeekTo};
use highwater_types::TopicName;
use serde::Serialize;

use crate::error::{About as _, CliError, Subject};
use crate::output::{OutputArgs, Page, Report, Table, row};
use crate::position::parse_position;
use crate::text::count;

/// Arguments of `group seek`.
#[derive(Debug, Args)]
#[command(override_usage = "\
highwater group seek <GROUP> --topic <TOPIC> --to <POSITION> [OPTIONS]
       highwater group seek <GROUP> --topic <TOPIC> --by <RECORDS> [OPTIONS]")]
#[group(id = "target", required = true, multiple = false, args = ["to", "by"])]
pub(crate) struct SeekArgs {
    /// The consumer group
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    group: String,
    /// The topic; may be repeated
    #[arg(long = "topic", value_name = "TOPIC", required = true)]
    topics: Vec<TopicName>,
    /// Only this partition of each topic [default: all]
    #[arg(long, value_name = "PARTITION")]
    partition: Option<u32>,
    /// The new position: start, end, an offset, or @TIME. TIME is in ms since 1970, a time such as
    /// 2026-01-31T08:00:00Z, or relative, such as -15m for 15 minutes ago
    #[arg(long, value_name = "POSITION", value_parser = parse_position, allow_hyphen_values = true)]
    to: Option<Position>,
    /// Move the group by this number of records, forward such as +10, or back such as -100
    #[arg(long, value_name = "RECORDS", allow_hyphen_values = true)]
    by: Option<i64>,
    /// Only show what would change
    #[arg(long)]
    dry_run: bool,
    /// Seek even if the group has members; they stop and continue from the new offsets
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Sets the offsets of a consumer group.
pub(super) async fn run(admin: &Admin, args: SeekArgs) -> Result<(), CliError> {
    let advice = "stop its members first, or use --force to move them while they read";
    let mut changes = admin.seek_group(seek(&args)).await.about(Subject::Group(args.group.clone(), Some(advice)))?;
    changes.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    let partitions = changes.into_iter().map(ChangeRow::new).collect();
    args.output.print(&Changes { group: args.group, done: !args.dry_run, partitions })
}

fn seek(args: &SeekArgs) -> SeekGroup {
    // Clap requires one of the two options.
    let to = args.to.map_or(SeekTo::Shift(args.by.unwrap_or_default()), SeekTo::Position);
    let mut topics = args.topics.clone();
    topics.sort();
    topics.dedup();
    let seek = SeekGroup::new(args.group.as_str()).force(args.force).validate_only(args.dry_run);
    topics.iter().fold(seek, |seek, topic| match args.partition {
        Some(partition) => seek.partition(topic.as_str(), PartitionId::new(partition), to),
        None => seek.topic(topic.as_str(), to),
    })
}

#[derive(Debug, Serialize)]
struct Changes {
    group: String,
    /// Whether the offsets were changed; `false` for a dry run.
    done: bool,
    partitions: Vec<ChangeRow>,
}

row! {
    struct ChangeRow(change: SeekChange) {
        topic: String = change.topic,
        partition: u32 = change.partition.get(),
        from: Option<u64> = change.from.map(Offset::get),
        to: u64 = change.to.get(),
        /// The difference of the offsets; negative if the group moved back. Both offsets have 63 bits, so it fits.
        change: Option<i64> = change.from.map(|from| change.to.to_wire().saturating_sub(from.to_wire())),
        log_start: u64 = change.log_start.get(),
        log_end: u64 = change.log_end.get(),
        /// The records that the group skips; negative for those that it reads again.
        records: Option<i64> = change.records,
    }
}

impl Report for Changes {
    fn table(&self, page: Page) -> String {
        let mut table = Table::new(["TOPIC", "PARTITION", "FROM", "TO", "CHANGE", "RECORDS"]).keys(2).wrap(["TOPIC"]);
        for row in &self.partitions {
            let signed = |number: i64| if number == 0 { "0".to_owned() } else { format!("{number:+}") };
            table.row((&row.topic, row.partition, row.from, row.to, row.change.map(signed), row.records.map(signed)));
        }
        let changed = self.partitions.iter().filter(|row| row.change != Some(0)).count();
        let changed = format!("{changed} of {}", count(self.partitions.len(), "partition"));
        let what = match self.done {
            true => format!("changed {changed}"),
            false => format!("would change {changed}; nothing is changed by a dry run"),
        };
        format!("group {}: {what}\n\n{}", self.group, table.render(page))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::parsed;

    fn parse(arguments: &[&str]) -> Result<SeekGroup, clap::error::ErrorKind> {
        parsed(&[&["g"], arguments].concat()).map(|args| seek(&args))
    }

    #[test]
    fn a_place_is_a_position_or_a_shift() {
        let orders = || SeekGroup::new("g");
        let at = |offset| Position::Offset(Offset::new(offset).unwrap());
        assert_eq!(parse(&["--topic", "t", "--to", "start"]), Ok(orders().topic("t", Position::Start)));
        assert_eq!(parse(&["--topic=t", "--by=-100"]), Ok(orders().topic("t", SeekTo::Shift(-100))));
        assert_eq!(parse(&["--topic=t", "--by", "-100"]), Ok(orders().topic("t", SeekTo::Shift(-100))));
        assert_eq!(parse(&["--topic=t", "--by", "+7"]), Ok(orders().topic("t", SeekTo::Shift(7))));
        let one = orders().partition("t", PartitionId::new(3), at(15)).force(true);
        assert_eq!(parse(&["--topic=t", "--partition=3", "--to=15", "--force"]), Ok(one));
        let two = orders().topic("a", Position::End).topic("b", Position::End).validate_only(true);
        assert_eq!(parse(&["--topic=b", "--topic=a", "--topic=b", "--to=end", "--dry-run"]), Ok(two));
    }

    #[test]
    fn a_line_without_a_place_or_with_two_is_refused() {
        use clap::error::ErrorKind::{ArgumentConflict, MissingRequiredArgument, ValueValidation};
        assert_eq!(parse(&["--topic", "t"]), Err(MissingRequiredArgument));
        assert_eq!(parse(&["--to", "start"]), Err(MissingRequiredArgument));
        assert_eq!(parse(&["--topic=t", "--to=start", "--by=1"]), Err(ArgumentConflict));
        assert_eq!(parse(&["--topic=t", "--to=-5"]), Err(ValueValidation));
        assert_eq!(parse(&["--topic=t", "--by=some"]), Err(ValueValidation));
    }

    fn rows() -> Vec<ChangeRow> {
        let row = |partition, from, to, change| ChangeRow {
            topic: "orders".into(),
            partition,
            from,
            to,
            change,
            log_start: 0,
            log_end: 1_500,
            records: Option::map(change, |change: i64| change / 2),
        };
        vec![row(0, Some(1_200), 100, Some(-1_100)), row(1, None, 100, None), row(2, Some(100), 100, Some(0))]
    }

    #[test]
    fn what_changed_is_counted_and_shown() {
        let mut changes = Changes { group: "billing".into(), done: true, partitions: rows() };
        let table = "\
TOPIC   PARTITION  FROM  TO   CHANGE  RECORDS
orders  0          1200  100  -1100   -550
orders  1          -     100  -       -
orders  2          100   100  0       0
";
        assert_eq!(changes.table(Page::PLAIN), format!("group billing: changed 2 of 3 partitions\n\n{table}"));
        changes.done = false;
        let said = "group billing: would change 2 of 3 partitions; nothing is changed by a dry run";
        assert_eq!(changes.table(Page::PLAIN), format!("{said}\n\n{table}"));
        changes.partitions.truncate(1);
        let json = r#"{"group":"billing","done":false,"partitions":[{"topic":"orders","partition":0,"from":1200,"to":100,"change":-1100,"log_start":0,"log_end":1500,"records":-550}]}"#;
        assert_eq!(serde_json::to_string(&changes).unwrap(), json);
    }
}
