//! Creates and deletes the topics of SNS.

use highwater_service::front::Task;
use highwater_web::problem::Result;
use maud::html;
use serde::Deserialize;

use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::{Command, arn};
use crate::layout::Section;
use crate::pages::SnsTopic;

#[derive(Deserialize)]
pub(crate) struct CreateSnsTopic {
    name: String,
}

impl Action for CreateSnsTopic {
    const PATH: &'static str = "/console/sns/create";
    const SECTION: Section = Section::Sns;

    fn command(&self) -> String {
        let attributes = if self.name.ends_with(".fifo") { "FifoTopic=true" } else { "" };
        Command::of_amazon("sns create-topic").option("name", &self.name).option("attributes", attributes).line()
    }

    fn next(&self) -> String {
        SnsTopic::address(&self.name)
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client.manage(Task::CreateTopic { topic: self.name.clone() }).await?;
        Ok(format!("The SNS topic {} is ready.", self.name))
    }
}

#[derive(Deserialize)]
pub(crate) struct DeleteSnsTopic {
    name: String,
}

impl Action for DeleteSnsTopic {
    const PATH: &'static str = "/console/sns/delete";
    const SECTION: Section = Section::Sns;

    fn command(&self) -> String {
        Command::of_amazon("sns delete-topic").option_with_arn("topic-arn", &arn("sns", &self.name)).line()
    }

    async fn preview(&self, _: &Client) -> Result<Option<Preview>> {
        let body = html! {
            p.notice.bad {
                b { (self.name) } " is deleted permanently, with its subscriptions and the messages that wait for its HTTP "
                "endpoints. Queues keep the messages that they have."
            }
        };
        Ok(Some(Preview { order: "Delete the SNS topic".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client.manage(Task::DeleteTopic { topic: self.name.clone() }).await?;
        Ok(format!("Deleted the SNS topic {}.", self.name))
    }
}
