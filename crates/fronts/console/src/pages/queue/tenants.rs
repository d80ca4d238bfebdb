//! The tenants of a queue that have limits of their own.

use highwater_proto::v1;
use highwater_types::{Operation, ResourceKind};
use maud::{Markup, html};

use crate::action::{folded_form, form};
use crate::actions::LimitTenant;
use crate::page::Visit;
use crate::widgets::{or_dash, paged, table};

/// Lists them, with the forms that change their limits.
pub(super) fn tenant_limits(visit: &Visit, topic: &str, group: &str, tenants: &[v1::TenantLimits]) -> Markup {
    let may_change = visit.offers(Operation::AlterConfigs, ResourceKind::Group, group);
    let (shown, links) = paged(visit, "tenants", tenants);
    let rows = html! {
        @for it in shown {
            tr {
                td { (it.tenant) }
                td.whole { (or_dash(it.rate.as_ref())) }
                td.number { (or_dash(it.concurrency)) }
                td {
                    @if may_change {
                        @let fixed = [("topic", topic), ("group", group), ("tenant", it.tenant.as_str()), ("remove", "true")];
                        (form::<LimitTenant>(visit, &fixed, html! { button { "Remove" } }))
                    }
                }
            }
        }
    };
    let fields = html! {
        label { "Tenant" input name="tenant" required autocapitalize="none"; }
        label { "Rate, such as 100/s, or off" input name="rate" size="8" autocapitalize="none"; }
        label { "Concurrency, or 0 for no limit" input name="concurrency" size="8"; }
    };
    html! {
        @if !tenants.is_empty() {
            h2 { "Tenants with limits of their own" }
            (table("Tenants with limits of their own", &["Tenant", "Rate", "#Concurrency", "Action"], rows))
            (links)
        }
        @if may_change {
            (folded_form::<LimitTenant>(visit, "Limit one tenant", &[("topic", topic), ("group", group)], fields))
        }
    }
}
