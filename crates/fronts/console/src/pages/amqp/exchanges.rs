//! Exchanges and bindings, and where a routing key would go.

use highwater_proto::v1;
use highwater_routing::topology::SNS_VHOST;
use highwater_service::queues::SQS_KIND;
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::{NamedQueues, Queue, Topic, features, home, in_section};
use crate::action::{folded_form, form};
use crate::actions::{ChangeBinding, PublishToExchange};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::pages::SnsTopic;
use crate::widgets::{List, address, empty, hidden, paged, sentence, table};

const BINDING_HEADINGS: [&str; 5] = ["Exchange", "Virtual host", "Routing key", "Destination", "Arguments"];
const SUBSCRIPTION_HEADINGS: [&str; 3] = ["SNS topic", "Queue", "Attributes"];

#[derive(Deserialize)]
pub(crate) struct Exchanges {}

impl Page for Exchanges {
    const PATH: &'static str = "/console/amqp/exchanges";
    const SECTION: Section = Section::Amqp;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<v1::Exchange> {
            name: "Exchanges",
            columns: &[("Exchange", None), ("Virtual host", None), ("Type", None), ("Features", None)],
            text: |it| format!("{} {}", it.name, it.vhost),
            when_empty: html! { "There are no exchanges that you may see." },
        };
        let exchanges = visit.client.list_exchanges(v1::ListExchangesRequest::default()).await?.exchanges;
        let rows = list.show(visit, exchanges, |it| {
            html! { td { (Exchange::link(&it.vhost, &it.name)) } td { (it.vhost) } td { (it.kind) } td { (features_of(it)) } }
        });
        Ok(in_section(Self::PATH, rows))
    }
}

#[derive(Deserialize)]
pub(crate) struct Bindings {}

impl Page for Bindings {
    const PATH: &'static str = "/console/amqp/bindings";
    const SECTION: Section = Section::Amqp;

    async fn view(self, visit: &Visit) -> Result<View> {
        let bindings = visit.client.list_bindings(v1::ListBindingsRequest::default()).await?.bindings;
        let list = List::<v1::Binding> {
            name: "Bindings",
            columns: &BINDING_HEADINGS.map(|heading| (heading, None)),
            text: |it| format!("{} {} {} {}", it.source, it.vhost, it.routing_key, it.destination),
            when_empty: html! { "There are no bindings yet. The default exchange reaches each queue by its name." },
        };
        Ok(in_section(Self::PATH, list.show_stacked(visit, bindings, |it| binding_cells(visit, it))))
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Exchange {
    vhost: String,
    name: String,
    /// True if the form was sent, because the empty routing key is a key too.
    route: bool,
    key: String,
    headers: String,
}

impl Page for Exchange {
    const PATH: &'static str = "/console/amqp/exchange";
    const SECTION: Section = Section::Amqp;

    async fn view(self, visit: &Visit) -> Result<View> {
        if SnsTopic::is_exchange(&self.vhost, &self.name) {
            return SnsTopic::of_exchange(self.name, self.route, self.headers).view(visit).await;
        }
        let Self { vhost, name, key, headers, .. } = &self;
        let exchange = visit.client.managed_host(vhost)?.find_exchange(name)?;
        let is_shown = |it: &v1::Binding| {
            !it.source.is_empty()
                && (it.source == *name || (it.destination_kind == "exchange" && it.destination == *name))
        };
        let bindings = visit.client.select_bindings(Some(vhost.clone()), &is_shown).await?;
        let targets = if self.route {
            Self::route(visit, vhost, name, key, headers).await
        } else {
            html! {}
        };
        let body = html! {
            p { "Type " code { (exchange.kind) } " in virtual host " code { (vhost) } " " (features_of(&exchange)) }
            (self.forms(visit, &exchange))
            h2 { "Where would a message go?" }
            form {
                (hidden(&[("vhost", vhost.as_str()), ("name", name), ("route", "true")]))
                label { "Routing key" input name="key" value=(key) autocapitalize="none"; }
                label { "Headers, as JSON" input name="headers" value=(headers) placeholder=r#"{"format": "pdf"}"#; }
                button { "Show the route" }
            }
            (targets)
            h2 { "Bindings" }
            @if name.is_empty() {
                (empty("The default exchange reaches each queue by its name."))
            } @else if bindings.is_empty() {
                (empty("Nothing is bound to this exchange."))
            } @else {
                (Self::binding_table(visit, "Bindings", &bindings, &[]))
            }
        };
        Ok(View::new(format!("Exchange {}", shown_name(name)), body))
    }
}

impl Exchange {
    pub(crate) fn address(vhost: &str, name: &str) -> String {
        if SnsTopic::is_exchange(vhost, name) {
            return SnsTopic::address(name);
        }
        address(Self::PATH, &[("vhost", vhost), ("name", name)])
    }

    pub(crate) fn link(vhost: &str, name: &str) -> Markup {
        html! { a href=(Self::address(vhost, name)) { (shown_name(name)) } }
    }

    /// Shows bindings, each with the button that removes it. `next` has the fields of the page that follows then.
    pub(crate) fn binding_table(visit: &Visit, name: &str, bindings: &[v1::Binding], next: &[(&str, &str)]) -> Markup {
        let (shown, links) = paged(visit, "bindings", bindings);
        let is_sns = bindings.iter().all(|it| it.vhost == SNS_VHOST);
        let headings = if is_sns { SUBSCRIPTION_HEADINGS.as_slice() } else { BINDING_HEADINGS.as_slice() };
        let rows = html! {
            @for it in shown {
                @let fields = [
                    ("vhost", it.vhost.as_str()), ("source", &it.source), ("destination_kind", &it.destination_kind),
                    ("destination", &it.destination), ("routing_key", &it.routing_key), ("arguments", &it.arguments), ("remove", "true"),
                ];
                tr.stacked {
                    @if is_sns { (subscription_cells(visit, it)) } @else { (binding_cells(visit, it)) }
                    td.actions.whole { (form::<ChangeBinding>(visit, &[&fields[..], next].concat(), html! { button { "Remove…" } })) }
                }
            }
        };
        html! { (table(name, &[headings, &["Action"]].concat(), rows)) (links) }
    }

    fn forms(&self, visit: &Visit, exchange: &v1::Exchange) -> Markup {
        let publish = html! {
            label.full { "Body" textarea name="body" rows="4" placeholder=r#"{"order": 17}"# {} }
            label { "Routing key" input name="routing_key" autocapitalize="none"; }
            label.grow { "Headers, as JSON" input name="headers"; }
        };
        let bind = html! {
            label { "To" select name="destination_kind" { @for kind in ["queue", "exchange", "topic"] { option { (kind) } } } }
            label { "Name" input name="destination" required autocapitalize="none"; }
            label { "Routing key" input name="routing_key" autocapitalize="none"; }
            label.grow { "Arguments, as JSON" input name="arguments"; }
        };
        let vhost = ("vhost", self.vhost.as_str());
        html! {
            @if !exchange.internal {
                (folded_form::<PublishToExchange>(visit, "Publish a message", &[vhost, ("exchange", &self.name)], publish))
            }
            @if !self.name.is_empty() {
                (folded_form::<ChangeBinding>(visit, "Add a binding", &[vhost, ("source", &self.name)], bind))
            }
        }
    }

    /// Shows where a message would go. An error stays beside the form, so that it can be corrected.
    pub(crate) async fn route(visit: &Visit, vhost: &str, exchange: &str, key: &str, headers: &str) -> Markup {
        let [vhost, exchange, routing_key, headers] = [vhost, exchange, key, headers].map(str::to_owned);
        let route =
            match visit.client.lookup_route(v1::LookupRouteRequest { vhost, exchange, routing_key, headers }).await {
                Ok(route) => route,
                Err(error) => return html! { p.notice.bad role="alert" { (sentence(&error.message)) } },
            };
        if route.queues.is_empty() && route.topics.is_empty() {
            return empty("The message would reach no queue or topic that you may see.");
        }
        let rows = html! {
            @for queue in &route.queues { tr { td { (NamedQueues::link(visit, &queue.vhost, &queue.name)) } td { (home(visit, queue)) } } }
            @for topic in &route.topics { tr { td { "–" } td { (Topic::link(visit, topic)) } } }
        };
        table("Route", &["Queue", "Topic"], rows)
    }
}

fn shown_name(exchange: &str) -> &str {
    if exchange.is_empty() { "(default)" } else { exchange }
}

fn features_of(it: &v1::Exchange) -> Markup {
    features(&[("durable", it.durable), ("auto-delete", it.auto_delete), ("internal", it.internal)], &it.arguments)
}

fn destination_link(visit: &Visit, it: &v1::Binding) -> Markup {
    let name = it.destination.as_str();
    match it.destination_kind.as_str() {
        "exchange" => Exchange::link(&it.vhost, name),
        "topic" if it.vhost == SNS_VHOST && visit.queue(name, SQS_KIND).is_some() => {
            html! { a href=(Queue::address(name, SQS_KIND)) { (name) } }
        }
        "topic" => Topic::link(visit, name),
        _ => NamedQueues::link(visit, &it.vhost, name),
    }
}

fn binding_cells(visit: &Visit, it: &v1::Binding) -> Markup {
    html! {
        td data-label="Exchange" { (Exchange::link(&it.vhost, &it.source)) }
        td data-label="Virtual host" { (it.vhost) }
        td data-label="Routing key" { @if !it.routing_key.is_empty() { code { (it.routing_key) } } }
        td data-label="To" { span.muted { (it.destination_kind) } " " (destination_link(visit, it)) }
        td { (features(&[], &it.arguments)) }
    }
}

fn subscription_cells(visit: &Visit, it: &v1::Binding) -> Markup {
    html! {
        td data-label="SNS topic" { (Exchange::link(&it.vhost, &it.source)) }
        td data-label="Queue" { (destination_link(visit, it)) }
        td { (features(&[], &it.arguments)) }
    }
}
