//! The tokens by which programs log in.

use highwater_proto::v1;
use highwater_types::access::CLUSTER_NAME;
use highwater_types::{Operation, ResourceKind};
use highwater_web::problem::Result;
use maud::html;
use serde::Deserialize;

use crate::action::{folded_form, form};
use crate::actions::{CreateToken, DeleteToken};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{List, time};

#[derive(Deserialize)]
pub(crate) struct Tokens {}

impl Page for Tokens {
    const PATH: &'static str = "/console/tokens";
    const SECTION: Section = Section::Tokens;

    async fn view(self, visit: &Visit) -> Result<View> {
        let tokens = visit.client.list_tokens(v1::ListTokensRequest {}).await?.tokens;
        let users = visit.client.list_users(v1::ListUsersRequest {}).await?.users;
        let may_change = visit.offers(Operation::Alter, ResourceKind::Cluster, CLUSTER_NAME);
        let list = List::<v1::Token> {
            name: "Tokens",
            columns: &[("Token", None), ("User", None), ("Expires", None), ("Action", None)],
            text: |token| format!("{} {}", token.name, token.user),
            when_empty: html! {
                "There are no tokens. With a token, a program logs in as a user without that user's password."
                @if users.is_empty() { " " a href=(Section::Users.path()) { "Create a user" } " first." }
            },
        };
        let now_ms = visit.client.clock().real().now.as_ms();
        let body = html! {
            @if may_change && !users.is_empty() {
                (folded_form::<CreateToken>(visit, "Create a token", &[], html! {
                    label { "Name" input name="name" required autocomplete="off" autocapitalize="none"; }
                    label { "User" select name="user" required {
                        option value="" { "Choose" }
                        @for user in &users { option value=(user.name) { (user.name) } }
                    } }
                    label { "Expires in" input name="expires" placeholder="90d, or empty for never"; }
                }))
            }
            (list.show_stacked(visit, tokens, |token| html! {
                td { (token.name) }
                td data-label="User" { (token.user) }
                td data-label="Expires" {
                    @if let Some(at_ms) = token.expires_at_ms {
                        (time(at_ms)) @if at_ms <= now_ms { " " span.badge.warn { "expired" } }
                    } @else { "never" }
                }
                td { @if may_change { (form::<DeleteToken>(visit, &[("name", &token.name)], html! { button { "Delete…" } })) } }
            }))
        };
        Ok(View::new("Tokens", body))
    }
}
