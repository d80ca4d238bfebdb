//! Finds a message by its id in all topics, and shows its state in each queue.

use highwater_proto::v1;
use highwater_web::problem::Result;
use maud::{Markup, html};

use crate::command::Command;
use crate::page::Page;
use crate::page::Visit;
use crate::pages::message::queue_table;
use crate::pages::{Find, Message, Topic};
use crate::progress::{Step, earlier};
use crate::records::{self, Place};
use crate::widgets::{address, command_line, counted, sentence, time};

/// The records of each partition that the first pass covers, and the most that a later one can.
const LOOK_BACK: u64 = 100_000;
const LOOK_BACK_MAX: u64 = 10_000_000;

/// One step of a pass over the topics.
pub(super) struct MessageSearch<'a> {
    pub(super) id: &'a str,
    pub(super) from_topic: &'a str,
    pub(super) look_back: Option<u64>,
}

impl MessageSearch<'_> {
    pub(super) async fn results(&self, visit: &Visit) -> Result<Markup> {
        let look_back = self.look_back.unwrap_or(LOOK_BACK);
        let request = v1::LocateAnywhereRequest {
            message_id: self.id.to_owned(),
            messages_max: 0,
            look_back,
            from_topic: self.from_topic.to_owned(),
        };
        let mut found = visit.client.locate_anywhere(request).await?;
        for message in &mut found.messages {
            visit.client.decode(&message.topic, message.record.as_mut()).await;
        }
        let results = html! {
            @for failure in &found.failures { p.notice.bad { (sentence(&format!("not searched: {failure}"))) } }
            @for message in &found.messages { (shown(visit, message)) }
        };
        let command = Command::new("message where", &[]).option("id", self.id).line();
        Ok(html! { (self.with_progress(visit, &found, look_back, &results)) (command_line(&command)) })
    }

    fn with_progress(
        &self,
        visit: &Visit,
        found: &v1::LocateAnywhereResponse,
        look_back: u64,
        results: &Markup,
    ) -> Markup {
        let longer = earlier(visit, "longer").saturating_add(found.longer_topics.len() as u64);
        let failed = earlier(visit, "failed").saturating_add(found.failures.len() as u64);
        let further = look_back.saturating_mul(10).min(LOOK_BACK_MAX).to_string();
        let may_go_back = longer > 0 && look_back < LOOK_BACK_MAX;
        let is_found = earlier(visit, "found") > 0 || !found.messages.is_empty();
        let [longer_text, failed_text] = [longer, failed].map(|count| count.to_string());
        let mut next = vec![("id", self.id), ("text", "")];
        let mut topics_left = visit.summary.topics.len();
        if !found.next_topic.is_empty() {
            next.extend([
                ("from_topic", found.next_topic.as_str()),
                ("longer", &longer_text),
                ("failed", &failed_text),
            ]);
            topics_left =
                visit.summary.topics.keys().filter(|topic| topic.as_str() >= found.next_topic.as_str()).count();
        } else if may_go_back && !is_found {
            next.extend([("from_topic", ""), ("longer", ""), ("failed", ""), ("look_back", &further)]);
        } else {
            next.clear();
        }
        let omissions = html! {
            p.notice.warn {
                @if failed > 0 { (counted(failed, "topic")) " could not be searched. " }
                @if longer > 0 {
                    "Only the newest " (counted(look_back, "record")) " of each partition were searched in " (counted(longer, "topic")) ". "
                    @if may_go_back { a href=(address(Find::PATH, &[("id", self.id), ("look_back", &further)])) { "Search further back" } }
                }
            }
        };
        let step = Step {
            found: found.messages.len(),
            scanned: found.records,
            noun: "record",
            work: found.topics.into(),
            work_left: topics_left as u64,
            next: &next,
            omissions: (next.is_empty() && (longer > 0 || failed > 0)).then_some(omissions),
        };
        step.show(visit, results, false)
    }
}

fn shown(visit: &Visit, message: &v1::LocatedMessage) -> Markup {
    let record = message.record.clone().unwrap_or_default();
    let place = Place { topic: &message.topic, partition: message.partition, offset: record.offset };
    html! {
        h2 { (Topic::link(visit, place.topic)) ", " @if message.is_freed { (place.partition) " / " (place.offset) } @else { (Message::link(place)) } }
        @if message.is_freed { p.muted { "The topic no longer has the record." } }
        @else { p.muted.small { (time(record.timestamp_ms())) } (records::content(place, &record)) }
        @if !message.groups.is_empty() { (queue_table(visit, place, message.groups.clone())) }
    }
}
