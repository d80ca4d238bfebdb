//! `highwater connection list|close`: the clients of all protocols. The names of the JSON keys are a contract.

use clap::Subcommand;
use highwater_client::ClientConnection;
use serde_json::json;

use crate::args::OnCluster;
use crate::console::remark;
use crate::error::CliError;
use crate::output::{OutputArgs, Page, Report, Table, row};
use crate::text::{size, time};

/// The subcommands of `highwater connection`.
#[derive(Debug, Subcommand)]
pub(crate) enum ConnectionVerb {
    /// List the connections to all nodes, with their rates
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Close a connection; its client may connect again
    Close {
        /// The ID that 'connection list' shows
        id: String,
        #[command(flatten)]
        output: OutputArgs,
    },
}

/// Runs a subcommand of `highwater connection`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<ConnectionVerb>) -> Result<(), CliError> {
    let admin = connect.admin().await?;
    match verb {
        ConnectionVerb::List { output } => {
            let listed = admin.list_clients().await?;
            for node in listed.silent_nodes {
                remark(format_args!(
                    "the connections of node {node} are missing: it is silent, or an upgrade is unfinished"
                ));
            }
            output.print(&listed.connections.into_iter().map(ClientRow::new).collect::<Vec<_>>())
        }
        ConnectionVerb::Close { id, output } => {
            admin.close_client(&id).await?;
            output.done(format_args!("closed connection {id}"), &json!({"id": id, "closed": true}))
        }
    }
}

row! {
    pub(crate) struct ClientRow(connection: ClientConnection) {
        pub(crate) id: String = connection.id,
        node: u64 = connection.node.get(),
        protocol: String = connection.protocol,
        user: Option<String> = connection.user,
        pub(crate) address: String = connection.address,
        name: Option<String> = connection.name,
        encrypted: bool = connection.encrypted,
        connected_at: String = time(connection.connected_at),
        received_bytes: u64 = connection.received_bytes,
        sent_bytes: u64 = connection.sent_bytes,
        receive_rate: u64 = connection.receive_rate,
        send_rate: u64 = connection.send_rate,
    }
}

impl Report for Vec<ClientRow> {
    fn table(&self, page: Page) -> String {
        let rows = self.iter().map(|it| {
            (
                &it.id,
                &it.protocol,
                &it.address,
                &it.user,
                size(it.receive_rate),
                size(it.send_rate),
                &it.connected_at,
                &it.name,
            )
        });
        Table::new(["ID", "PROTOCOL", "ADDRESS", "USER", "IN/S", "OUT/S", "SINCE", "CLIENT"])
            .cut(["CLIENT"])
            .rows(rows)
            .render(page)
    }
}
