//! Sets and deletes the policies of AMQP.

use highwater_proto::v1;
use highwater_web::problem::Result;
use maud::html;
use serde::Deserialize;

use super::routing::fields_of;
use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::Command;
use crate::layout::Section;
use crate::pages::Policy;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct SetPolicy {
    vhost: String,
    name: String,
    operator: bool,
    pattern: String,
    apply_to: String,
    priority: i64,
    definition: String,
}

impl SetPolicy {
    fn policy(&self) -> v1::Policy {
        v1::Policy {
            vhost: self.vhost.clone(),
            name: self.name.clone(),
            operator: self.operator,
            pattern: self.pattern.clone(),
            apply_to: self.apply_to.clone(),
            priority: self.priority,
            definition: self.definition.clone(),
        }
    }
}

impl Action for SetPolicy {
    const PATH: &'static str = "/console/policy/set";
    const SECTION: Section = Section::Policies;

    fn command(&self) -> String {
        let settings: Vec<String> =
            fields_of(&self.definition).into_iter().map(|(name, value)| format!("{name}={value}")).collect();
        let mut arguments = vec![self.name.as_str(), &self.pattern];
        arguments.extend(settings.iter().map(String::as_str));
        let command = Command::new("policy set", &arguments).option("vhost", &self.vhost);
        let command = command.option("apply-to", &self.apply_to).option("priority", &self.priority.to_string());
        command.flag("operator", self.operator).line()
    }

    fn next(&self) -> String {
        Policy::address(&self.policy())
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let policies =
            client.list_policies(v1::ListPoliciesRequest { vhost: Some(self.vhost.clone()) }).await?.policies;
        let replaced = policies.iter().find(|it| it.name == self.name && it.operator == self.operator);
        let body = html! {
            p.notice.warn {
                "It applies at once to "
                @if self.pattern.is_empty() { "all existing queues" } @else { "the existing queues whose names match " code { (self.pattern) } }
                ". A limit on their length or their age can delete messages."
            }
            @if let Some(old) = replaced {
                p { "It replaces the policy with this name, which has the pattern " code { (old.pattern) } " and the settings " code { (old.definition) } "." }
            }
        };
        Ok(Some(Preview { order: "Set the policy".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let change = if client.set_policy(self.policy()).await?.created { "Created" } else { "Replaced" };
        Ok(format!("{change} the policy {}.", self.name))
    }
}

#[derive(Deserialize)]
pub(crate) struct DeletePolicy {
    vhost: String,
    name: String,
    operator: bool,
}

impl Action for DeletePolicy {
    const PATH: &'static str = "/console/policy/delete";
    const SECTION: Section = Section::Policies;

    fn command(&self) -> String {
        Command::new("policy delete", &[&self.name]).option("vhost", &self.vhost).flag("operator", self.operator).line()
    }

    async fn preview(&self, _: &Client) -> Result<Option<Preview>> {
        let body = html! {
            p.notice.warn { "The queues of " b { (self.name) } " lose its settings, and get those of the next policy that matches them." }
        };
        Ok(Some(Preview { order: "Delete the policy".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let request =
            v1::RemovePolicyRequest { vhost: self.vhost.clone(), name: self.name.clone(), operator: self.operator };
        client.remove_policy(request).await?;
        Ok(format!("Deleted the policy {}.", self.name))
    }
}
