//! `highwater config`: shows every setting of a node, its value, and the source of the value.

use std::path::PathBuf;

use clap::Args;
use highwater_server::config::{Setting, Sources};

use crate::error::CliError;
use crate::node_args::NodeArgs;
use crate::output::{OutputArgs, Page, Report, Table, row, write_stdout};

/// Arguments of `highwater config`.
#[derive(Debug, Args)]
#[command(after_help = "Order of precedence: flags, environment variables, the file, the defaults.\n\
                        A setting's variable is HIGHWATER_SECTION__NAME: HIGHWATER_GRPC__LISTEN is grpc.listen.")]
pub(crate) struct ConfigArgs {
    /// The configuration file of the node
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Print a configuration file with every setting, its documentation and its default
    #[arg(long, conflicts_with_all = ["config", "data", "listen", "log", "log_format", "set", "output"])]
    sample: bool,
    #[command(flatten)]
    node: NodeArgs,
    #[command(flatten)]
    output: OutputArgs,
}

row! {
    struct SettingRow(setting: &Setting) {
        key: &'static str = setting.key,
        value: String = setting.value.clone(),
        source: String = setting.source.clone(),
    }
}

impl Report for Vec<SettingRow> {
    fn table(&self, page: Page) -> String {
        let rows = self.iter().map(|row| (row.key, &row.value, &row.source));
        Table::new(["SETTING", "VALUE", "FROM"]).wrap(["VALUE", "FROM"]).rows(rows).render(page)
    }
}

/// Shows the settings that a node would have if it were started with the same file, environment and flags.
pub(crate) fn run(args: ConfigArgs) -> Result<(), CliError> {
    if args.sample {
        return write_stdout(&highwater_server::config::sample());
    }
    let config = args.node.load(Sources::of_process(args.config))?;
    args.output.print(&config.settings().map(SettingRow::new).collect::<Vec<_>>())
}
