//! The users, and the rules that say what they may do.

use highwater_proto::v1;
use highwater_types::access::CLUSTER_NAME;
use highwater_types::{Operation, ResourceKind};
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use crate::action::{folded_form, form};
use crate::actions::{ChangeRule, CreateUser, DeleteUser, SetPassword, SetRoles};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{List, address};

#[derive(Deserialize)]
pub(crate) struct Users {}

impl Page for Users {
    const PATH: &'static str = "/console/users";
    const SECTION: Section = Section::Users;

    async fn view(self, visit: &Visit) -> Result<View> {
        let users = visit.client.list_users(v1::ListUsersRequest {}).await?.users;
        let may_change = visit.offers(Operation::Alter, ResourceKind::Cluster, CLUSTER_NAME);
        let list = List::<v1::User> {
            name: "Users",
            columns: &[("User", None), ("Privileges", None), ("Roles", None), ("Action", None)],
            text: |user| user.name.clone(),
            when_empty: html! { "There are no users yet." },
        };
        let name = html! { label { "User" input name="user" required autocomplete="off" autocapitalize="none"; } };
        let password =
            html! { label { "Password" input name="password" type="password" required autocomplete="new-password"; } };
        let rules = |user: &str| address(Rules::PATH, &[("search", user)]);
        let body = html! {
            @if may_change {
                (folded_form::<CreateUser>(visit, "Create a user", &[], html! {
                    (name) (password)
                    @if !users.iter().any(|user| user.admin) {
                        label.check { input type="checkbox" name="admin" value="true" required; "From now on, every client needs a login" }
                    } @else {
                        label.check { input type="checkbox" name="admin" value="true"; "Administrator" }
                    }
                }))
                @if !users.is_empty() {
                    (folded_form::<SetPassword>(visit, "Set a password", &[], html! { (name) (password) }))
                    (folded_form::<SetRoles>(visit, "Set roles", &[], html! {
                        (name) label { "Roles, separated by spaces" input name="roles" autocapitalize="none"; }
                    }))
                }
            }
            (list.show_stacked(visit, users, |user| html! {
                td { (user.name) }
                td data-label="May do" { @if user.admin { "everything" } @else { a href=(rules(&user.name)) { "what rules allow" } } }
                td { @for role in &user.roles { a href=(rules(&format!("role:{role}"))) { (role) } " " } }
                td { @if may_change { (form::<DeleteUser>(visit, &[("user", &user.name)], html! { button { "Delete…" } })) } }
            }))
        };
        Ok(View::new("Users", body))
    }
}

#[derive(Deserialize)]
pub(crate) struct Rules {}

impl Page for Rules {
    const PATH: &'static str = "/console/permissions";
    const SECTION: Section = Section::Rules;

    async fn view(self, visit: &Visit) -> Result<View> {
        let v1::ListRulesResponse { rules, permissions } = visit.client.list_rules(v1::ListRulesRequest {}).await?;
        let may_change = visit.offers(Operation::Alter, ResourceKind::Cluster, CLUSTER_NAME);
        let list = List::<v1::AccessRule> {
            name: "Rules",
            columns: &[("Who", None), ("Effect", None), ("Operation", None), ("On", None), ("Action", None)],
            text: |rule| format!("{} {}", rule.user, rule.name),
            when_empty: html! { "There are no rules. Users other than administrators may do nothing until a rule or a permission allows it." },
        };
        let body = html! {
            @if may_change {
                (folded_form::<ChangeRule>(visit, "Add a rule", &[], html! {
                    label { "Who" input name="user" required placeholder="billing, role:reader, *" autocapitalize="none"; }
                    label { "Effect" select name="denied" { option value="false" { "may" } option value="true" { "may not" } } }
                    label { "Operation" select name="operation" {
                        @for operation in Operation::ALL { option selected[*operation == Operation::Read] { (operation) } }
                    } }
                    label { "Kind" select name="kind" { @for kind in ResourceKind::ALL { option { (kind) } } } }
                    label { "Name" input name="name" placeholder="orders, orders.*, *" autocapitalize="none"; }
                    label { "From the IP address" input name="host" placeholder="any"; }
                }))
            }
            (list.show_stacked(visit, rules, |rule| rule_row(visit, rule, may_change)))
            @if !permissions.is_empty() { (patterns(visit, permissions)) }
        };
        Ok(View::new("Permissions", body))
    }
}

fn patterns(visit: &Visit, permissions: Vec<v1::PermissionPattern>) -> Markup {
    let list = List::<v1::PermissionPattern> {
        name: "Permissions in virtual hosts",
        columns: &[("Who", None), ("Virtual host", None), ("Operation", None), ("On", None)],
        text: |it| format!("{} {} {}", it.user, it.vhost, it.pattern),
        when_empty: html! {},
    };
    html! {
        h2 { (list.name) }
        p { "These are changed through RabbitMQ's management API." }
        (list.show_stacked(visit, permissions, |it| html! {
            td { (it.user) }
            td { (it.vhost) }
            td.whole { (it.operation) }
            td { @if let Some(exchange) = &it.exchange { "in exchange " (exchange) ", only the keys " } code { (it.pattern) } }
        }))
    }
}

fn rule_row(visit: &Visit, rule: &v1::AccessRule, may_change: bool) -> Markup {
    let operation = Operation::from_number(rule.operation).map_or("", Operation::name);
    let kind = ResourceKind::from_number(rule.resource).map_or("", ResourceKind::name);
    let (denied, prefix) = (rule.denied.to_string(), rule.prefix.to_string());
    let fixed = [
        ("user", rule.user.as_str()),
        ("operation", operation),
        ("kind", kind),
        ("name", &rule.name),
        ("prefix", &prefix),
        ("host", &rule.host),
        ("denied", &denied),
    ];
    html! {
        td { (rule.user) @if !rule.host.is_empty() { " from " (rule.host) } }
        td { @if rule.denied { span.badge.bad { "may not" } } @else { "may" } }
        td.whole { (operation) }
        td { (kind) " " code { (rule.name) @if rule.prefix { "*" } } }
        td { @if may_change { (form::<ChangeRule>(visit, &fixed, html! { button name="remove" value="true" { "Remove…" } })) } }
    }
}
