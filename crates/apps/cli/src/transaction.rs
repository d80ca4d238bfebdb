//! `highwater transaction list|describe|abort`: finds and ends a transaction that holds back readers.

use std::time::Duration;

use clap::Subcommand;
use highwater_client::{Timestamp, TransactionDescription};
use serde::Serialize;
use serde_json::json;

use crate::args::OnCluster;
use crate::error::CliError;
use crate::output::{OutputArgs, Page, Report, Table};
use crate::text::time;

/// The subcommands of `highwater transaction`.
#[derive(Debug, Subcommand)]
pub(crate) enum TransactionVerb {
    /// List the transactions that have not ended, oldest first
    #[command(visible_alias = "ls")]
    List(OutputArgs),
    /// Show the newest transaction of a producer, with the partitions whose readers wait for it
    Describe {
        /// The transactional id of the producer
        id: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Abort the open transaction of a producer before its timeout
    Abort {
        /// The transactional id of the producer
        id: String,
        /// Confirm it
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
}

#[derive(Debug, Serialize)]
struct TransactionRow {
    transactional_id: String,
    state: String,
    producer_id: i64,
    producer_epoch: i32,
    began_at_ms: i64,
    timeout_ms: u64,
    partitions: Vec<PartitionRow>,
}

#[derive(Debug, Serialize)]
struct PartitionRow {
    topic: String,
    partition: u32,
}

impl From<TransactionDescription> for TransactionRow {
    fn from(found: TransactionDescription) -> Self {
        let TransactionDescription { transactional_id, state, producer_id, producer_epoch, timeout_ms, .. } = found;
        let partitions =
            found.partitions.into_iter().map(|at| PartitionRow { topic: at.topic, partition: at.partition.get() });
        let (began_at_ms, partitions) = (found.began_at.as_ms(), partitions.collect());
        Self { transactional_id, state, producer_id, producer_epoch, began_at_ms, timeout_ms, partitions }
    }
}

fn table(rows: &[TransactionRow], page: Page) -> String {
    let cells = rows.iter().map(|row| {
        let timeout = humantime::format_duration(Duration::from_millis(row.timeout_ms)).to_string();
        (&row.transactional_id, &row.state, time(Timestamp::from_ms(row.began_at_ms)), timeout, row.partitions.len())
    });
    Table::new(["ID", "STATE", "BEGAN", "TIMEOUT", "PARTITIONS"]).rows(cells).render(page)
}

impl Report for Vec<TransactionRow> {
    fn table(&self, page: Page) -> String {
        if self.is_empty() { "there are no open transactions\n".to_owned() } else { table(self, page) }
    }
}

impl Report for TransactionRow {
    fn table(&self, page: Page) -> String {
        let head = table(std::slice::from_ref(self), page);
        if self.partitions.is_empty() {
            return head;
        }
        let partitions = self.partitions.iter().map(|at| (&at.topic, at.partition));
        format!("{head}\n{}", Table::new(["TOPIC", "PARTITION"]).rows(partitions).render(page))
    }
}

/// Runs a subcommand of `highwater transaction`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<TransactionVerb>) -> Result<(), CliError> {
    match verb {
        TransactionVerb::List(output) => {
            let open = connect.admin().await?.list_transactions().await?;
            output.print(&open.into_iter().map(TransactionRow::from).collect::<Vec<_>>())
        }
        TransactionVerb::Describe { id, output } => {
            output.print(&TransactionRow::from(connect.admin().await?.describe_transaction(&id).await?))
        }
        TransactionVerb::Abort { id, yes: false, .. } => {
            Err(CliError::NeedsYes(format!("discards what {id} has written in its open transaction")))
        }
        TransactionVerb::Abort { id, output, .. } => {
            connect.admin().await?.abort_transaction(&id).await?;
            output.done(
                format_args!("aborted the transaction of {id}"),
                &json!({"transactional_id": id, "aborted": true}),
            )
        }
    }
}
