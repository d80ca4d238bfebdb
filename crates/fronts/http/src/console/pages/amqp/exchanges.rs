//! Exchanges and bindings, and where a routing key would go.

use highwater_proto::v1;
use highwater_service::management::missing;
use maud::{Markup, html};
use serde::Deserialize;

use super::{NamedQueues, Topic, features, home, in_section};
use crate::console::layout::Section;
use crate::console::page::{Page, View, Visit};
use crate::console::widgets::{List, address, empty, hidden, paged, sentence, table};
use crate::problem::Result;

const BINDING_HEADINGS: [&str; 5] = ["Exchange", "Virtual host", "Routing key", "Destination", "Arguments"];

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
        Ok(in_section(Self::PATH, list.show(visit, bindings, binding_cells)))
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
        let Self { vhost, name, key, headers, .. } = &self;
        let all = visit.client.list_exchanges(v1::ListExchangesRequest { vhost: Some(vhost.clone()) }).await?.exchanges;
        let exchange = all.iter().find(|it| it.name == *name).ok_or_else(|| missing("exchange", name, vhost))?;
        let mut bindings =
            visit.client.list_bindings(v1::ListBindingsRequest { vhost: Some(vhost.clone()) }).await?.bindings;
        bindings.retain(|it| it.source == *name || (it.destination_kind == "exchange" && it.destination == *name));
        let targets = if self.route {
            self.targets(visit).await
        } else {
            html! {}
        };
        let (shown, links) = paged(visit, "page", &bindings);
        let body = html! {
            p { "Type " code { (exchange.kind) } " in virtual host " code { (vhost) } " " (features_of(exchange)) }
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
            } @else if shown.is_empty() {
                (empty("Nothing is bound to this exchange."))
            } @else {
                (table("Bindings", &BINDING_HEADINGS, html! { @for it in shown { tr { (binding_cells(it)) } } })) (links)
            }
        };
        Ok(View::new(format!("Exchange {}", shown_name(name)), body))
    }
}

impl Exchange {
    fn link(vhost: &str, name: &str) -> Markup {
        html! { a href=(address(Self::PATH, &[("vhost", vhost), ("name", name)])) { (shown_name(name)) } }
    }

    /// Shows where the message of the form would go. An error stays beside the form, so that it can be corrected.
    async fn targets(&self, visit: &Visit) -> Markup {
        let [vhost, exchange, routing_key, headers] =
            [&self.vhost, &self.name, &self.key, &self.headers].map(String::clone);
        let route =
            match visit.client.lookup_route(v1::LookupRouteRequest { vhost, exchange, routing_key, headers }).await {
                Ok(route) => route,
                Err(error) => return html! { p.notice.bad role="alert" { (sentence(&error.message)) } },
            };
        if route.queues.is_empty() && route.topics.is_empty() {
            return empty("The message would reach no queue or topic that you may see.");
        }
        let rows = html! {
            @for queue in &route.queues { tr { td { (queue_link(&queue.name)) } td { (home(queue)) } } }
            @for topic in &route.topics { tr { td { "–" } td { (Topic::link(topic)) } } }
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

fn queue_link(name: &str) -> Markup {
    html! { a href=(address(NamedQueues::PATH, &[("search", name)])) { (name) } }
}

fn binding_cells(it: &v1::Binding) -> Markup {
    let destination = match it.destination_kind.as_str() {
        "exchange" => Exchange::link(&it.vhost, &it.destination),
        "topic" => Topic::link(&it.destination),
        _ => queue_link(&it.destination),
    };
    html! {
        td { (Exchange::link(&it.vhost, &it.source)) }
        td { (it.vhost) }
        td { code { (it.routing_key) } }
        td { span.muted { (it.destination_kind) } " " (destination) }
        td { (features(&[], &it.arguments)) }
    }
}
