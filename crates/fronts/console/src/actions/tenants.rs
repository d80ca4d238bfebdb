//! Changes the limits of a single tenant of a queue group.

use highwater_proto::v1;
use highwater_web::problem::{Problem, Result};
use serde::Deserialize;

use crate::action::Action;
use crate::client::Client;
use crate::command::Command;
use crate::layout::Section;
use crate::pages::Queue;
use crate::queue_settings::parse_count;

/// An empty field changes nothing.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct LimitTenant {
    topic: String,
    group: String,
    tenant: String,
    rate: String,
    concurrency: String,
    remove: bool,
}

impl Action for LimitTenant {
    const PATH: &'static str = "/console/queue/tenant";
    const SECTION: Section = Section::Queues;

    fn command(&self) -> String {
        Command::new("queue tenant", &[&self.topic, &self.tenant])
            .option("group", &self.group)
            .option("rate", self.rate.trim())
            .option("concurrency", self.concurrency.trim())
            .flag("remove", self.remove)
            .line()
    }

    fn next(&self) -> String {
        Queue::address(&self.topic, &self.group)
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let concurrency = filled(&self.concurrency).map(parse_count).transpose();
        let request = v1::SetTenantLimitsRequest {
            topic: self.topic.clone(),
            group: self.group.clone(),
            partition: None,
            tenant: self.tenant.clone(),
            rate: filled(&self.rate).map(str::to_owned),
            concurrency: concurrency
                .map_err(|error| Problem::invalid(format!("the concurrency is invalid: {error}")))?,
            remove: self.remove,
        };
        client.set_tenant_limits(request).await?;
        let verb = if self.remove { "Removed" } else { "Changed" };
        Ok(format!("{verb} the limits of {}.", self.tenant))
    }
}

fn filled(field: &str) -> Option<&str> {
    Some(field.trim()).filter(|text| !text.is_empty())
}
