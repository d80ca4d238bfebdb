//! The policies of AMQP, and the queues that each governs.

use highwater_proto::v1;
use highwater_routing::topology::SNS_VHOST;
use highwater_service::management::unknown;
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::NamedQueues;
use crate::action::{folded_form, form};
use crate::actions::{DeletePolicy, SetPolicy};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{List, address, empty, number, paged, table};

const KINDS: [&str; 6] = ["all", "queues", "classic_queues", "quorum_queues", "streams", "exchanges"];

#[derive(Deserialize)]
pub(crate) struct Policies {}

impl Page for Policies {
    const PATH: &'static str = "/console/policies";
    const SECTION: Section = Section::Policies;

    async fn view(self, visit: &Visit) -> Result<View> {
        let policies = visit.client.list_policies(v1::ListPoliciesRequest::default()).await?.policies;
        let list = List::<v1::Policy> {
            name: "Policies",
            columns: &[
                ("Policy", None),
                ("Virtual host", None),
                ("Pattern", None),
                ("Applies to", None),
                ("Priority", Some(|it| it.priority.abs_diff(i64::MIN))),
                ("Settings", None),
            ],
            text: |it| format!("{} {} {}", it.name, it.vhost, it.pattern),
            when_empty: html! { "There are no policies that you may see. A policy gives settings to all AMQP queues whose names match a pattern." },
        };
        let rows = list.show_stacked(visit, policies, |it| {
            html! {
                td { a href=(Policy::address(it)) { (it.name) } @if it.operator { " " span.badge { "operator" } } }
                td data-label="Virtual host" { (it.vhost) }
                td data-label="Pattern" { code { (it.pattern) } }
                td data-label="Applies to" { (it.apply_to) }
                td.number data-label="Priority" { (it.priority) }
                td.wide { code { (it.definition) } }
            }
        });
        let new = html! {
            label { "Name" input name="name" required maxlength="255" autocapitalize="none"; }
            label { "Virtual host" select name="vhost" {
                @for vhost in visit.client.virtual_hosts().iter().filter(|it| *it != SNS_VHOST) { option value=(vhost) { (vhost) } }
            } }
            (fields(&v1::Policy::default()))
            label.check { input type="checkbox" name="operator" value="true"; "An operator policy, whose limits apply in addition" }
        };
        Ok(View::new("Policies", html! { (folded_form::<SetPolicy>(visit, "Set a policy…", &[], new)) (rows) }))
    }
}

/// Returns the fields that can be changed.
fn fields(policy: &v1::Policy) -> Markup {
    html! {
        label { "Pattern" input name="pattern" value=(policy.pattern) placeholder=r"^orders\." autocapitalize="none"; }
        label { "Applies to" select name="apply_to" { @for kind in KINDS { option selected[kind == policy.apply_to] { (kind) } } } }
        label { "Priority" input name="priority" type="number" value=(policy.priority) required; }
        label.full {
            "Settings, as JSON"
            textarea name="definition" rows="2" required placeholder=r#"{"message-ttl": 60000}"# { (policy.definition) }
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Policy {
    vhost: String,
    name: String,
    operator: bool,
}

impl Page for Policy {
    const PATH: &'static str = "/console/policy";
    const SECTION: Section = Section::Policies;

    async fn view(self, visit: &Visit) -> Result<View> {
        let vhost = Some(self.vhost.clone());
        let mut policies = visit.client.list_policies(v1::ListPoliciesRequest { vhost: vhost.clone() }).await?.policies;
        policies.retain(|it| it.name == self.name && it.operator == self.operator);
        let missing = || unknown(format!("the virtual host '{}' has no policy '{}'", self.vhost, self.name));
        let policy = policies.pop().ok_or_else(missing)?;
        let mut queues =
            visit.client.list_named_queues(v1::ListNamedQueuesRequest { vhost, ..Default::default() }).await?.queues;
        queues.retain(|queue| {
            (if self.operator { &queue.operator_policy } else { &queue.policy }).as_ref() == Some(&self.name)
        });
        let (shown, links) = paged(visit, "page", &queues);
        let rows = html! {
            @for queue in shown { tr.stacked { td { (NamedQueues::link(visit, &queue.vhost, &queue.name)) } td.wide { code { (queue.policy_definition) } } } }
        };
        let fixed = [
            ("vhost", self.vhost.as_str()),
            ("name", &self.name),
            ("operator", if self.operator { "true" } else { "false" }),
        ];
        let body = html! {
            p {
                @if self.operator { "An operator policy" } @else { "A policy" } " in the virtual host " code { (self.vhost) }
                " with the priority " (policy.priority) ". It applies to " code { (policy.apply_to) } " whose names match "
                code { (policy.pattern) } "."
            }
            pre { (policy.definition) }
            (form::<DeletePolicy>(visit, &fixed, html! { button { "Delete…" } }))
            (folded_form::<SetPolicy>(visit, "Change the policy…", &fixed, fields(&policy)))
            h2 { "Queues that it governs: " (number(queues.len() as u64)) }
            @if queues.is_empty() { (empty("No queue that you may see matches it, or a policy with a higher priority wins.")) }
            @else { (table("Queues", &["Queue", "Settings of all its policies"], rows)) (links) }
        };
        Ok(View::new(format!("Policy {}", self.name), body))
    }
}

impl Policy {
    pub(crate) fn address(policy: &v1::Policy) -> String {
        let operator = if policy.operator { "true" } else { "" };
        address(Self::PATH, &[("vhost", &policy.vhost), ("name", &policy.name), ("operator", operator)])
    }
}
