//! Closes a connection.

use highwater_proto::v1;
use highwater_service::management::unknown;
use highwater_web::problem::Result;
use maud::html;
use serde::Deserialize;

use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::Command;
use crate::layout::Section;

#[derive(Deserialize)]
pub(crate) struct CloseConnection {
    id: String,
}

impl Action for CloseConnection {
    const PATH: &'static str = "/console/connections/close";
    const SECTION: Section = Section::Clients;

    fn command(&self) -> String {
        Command::new("connection close", &[&self.id]).line()
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let listed = client.list_clients(v1::ListClientsRequest::default()).await?.connections;
        let found = listed
            .into_iter()
            .find(|it| it.id == self.id)
            .ok_or_else(|| unknown("the connection has ended already"))?;
        let protocol = match found.protocol.as_str() {
            "kafka" => "Kafka".to_owned(),
            "grpc" => "gRPC".to_owned(),
            name @ ("amqp" | "http" | "sqs") => name.to_uppercase(),
            name => name.to_owned(),
        };
        let body = html! {
            p {
                "The " (protocol) " connection from " b { (found.address) } @if !found.name.is_empty() { " (" (found.name) ")" }
                " is closed, and its client may connect again. The messages that it holds return to their queues, those of SQS \
                and of other single requests when their leases end."
            }
        };
        Ok(Some(Preview { order: "Close the connection".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client.close_client(v1::CloseClientRequest { id: self.id.clone() }).await?;
        Ok("Closed the connection.".to_owned())
    }
}
