//! Finds the things whose names contain a text, among those that the visitor may see.

use highwater_proto::v1;
use highwater_routing::topology::SNS_VHOST;
use highwater_web::problem::Result;
use maud::{Markup, html};

use crate::page::{Page, Visit};
use crate::pages::{Exchange, Group, NamedQueues, Queue, SnsTopic, Topic, Webhook, Webhooks};
use crate::widgets::{address, counted, paged, table};

struct Named {
    name: String,
    kind: &'static str,
    link: String,
    /// Where it is, or how much it holds.
    detail: String,
}

/// Returns the table of what has a text in its name, in any letter case; `None` if nothing has. Whole names come first.
pub(super) async fn matching(visit: &Visit, text: &str) -> Result<Option<Markup>> {
    let wanted = text.to_lowercase();
    let has_text = |name: &str| name.to_lowercase().contains(&wanted);
    let mut found = of_summary(visit, &has_text);
    found.extend(of_routing(visit, &has_text).await?);
    if found.is_empty() {
        return Ok(None);
    }
    found.sort_by_cached_key(|named| named.name.to_lowercase() != wanted);
    let (shown, links) = paged(visit, "page", &found);
    let rows = html! {
        @for named in shown { tr.stacked { td { a href=(named.link) { (named.name) } } td { (named.kind) } td.muted { (named.detail) } } }
    };
    Ok(Some(html! { (table("Names", &["Name", "Kind", "Details"], rows)) (links) }))
}

fn of_summary(visit: &Visit, has_text: &dyn Fn(&str) -> bool) -> Vec<Named> {
    let mut found = Vec::new();
    for ((topic, group), queue) in visit.summary.queues.iter().filter(|(_, queue)| has_text(&queue.listing.name)) {
        let detail = format!("{} in {}", counted(queue.open, "unfinished message"), visit.topic_name(topic.as_str()));
        let link = Queue::address(topic.as_str(), group);
        found.push(Named { name: queue.listing.name.clone(), kind: "queue", link, detail });
    }
    for (topic, counts) in &visit.summary.topics {
        let name = visit.topic_name(topic.as_str());
        if has_text(name) || has_text(topic.as_str()) {
            let link = Topic::address(topic.as_str());
            found.push(Named {
                name: name.to_owned(),
                kind: "topic",
                link,
                detail: counted(counts.records, "message"),
            });
        }
    }
    for (group, counts) in visit.summary.groups.iter().filter(|(group, _)| has_text(group)) {
        let detail = format!("{} to read", counted(counts.lag(), "message"));
        found.push(Named { name: group.clone(), kind: "consumer group", link: Group::address(group), detail });
    }
    found
}

async fn of_routing(visit: &Visit, has_text: &(dyn Fn(&str) -> bool + Sync)) -> Result<Vec<Named>> {
    let mut found = Vec::new();
    for queue in visit.client.queue_outlines().await? {
        if queue.topic.is_none() && has_text(&queue.name) {
            let link = address(NamedQueues::PATH, &[("search", &queue.name)]);
            let detail = format!("in the memory of node {}", queue.node());
            found.push(Named { name: queue.name, kind: "queue", link, detail });
        }
    }
    let exchanges = visit.client.list_exchanges(v1::ListExchangesRequest::default()).await?.exchanges;
    for v1::Exchange { vhost, name, .. } in exchanges.into_iter().filter(|exchange| has_text(&exchange.name)) {
        let link = Exchange::address(&vhost, &name);
        if SnsTopic::is_exchange(&vhost, &name) {
            found.push(Named { name, kind: "SNS topic", link, detail: String::new() });
        } else if vhost != SNS_VHOST {
            found.push(Named { name, kind: "exchange", link, detail: format!("in the virtual host {vhost}") });
        }
    }
    for webhook in Webhooks::visible(visit).await?.into_iter().filter(|webhook| has_text(&webhook.name)) {
        let link = Webhook::address(&webhook.name);
        found.push(Named { name: webhook.name, kind: "webhook", link, detail: format!("of {}", webhook.topic) });
    }
    Ok(found)
}
