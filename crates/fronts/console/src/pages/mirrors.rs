//! The mirrors of the cluster, with the lag of each topic.

use highwater_notation::text::rounded_duration;
use highwater_proto::v1;
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::Topic;
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{empty, figures, number, or_dash, sentence, table};

#[derive(Deserialize)]
pub(crate) struct Mirrors {}

impl Page for Mirrors {
    const PATH: &'static str = "/console/mirrors";
    const SECTION: Section = Section::Mirrors;

    async fn view(self, visit: &Visit) -> Result<View> {
        let mirrors = visit.client.list_mirrors(v1::ListMirrorsRequest::default()).await?.mirrors;
        let none =
            html! { "There are no mirrors. Create one with " code { "highwater mirror create NAME --from HOST:PORT" } };
        let body = html! {
            @if mirrors.is_empty() { (empty(none)) }
            @for mirror in &mirrors { (shown(visit, mirror)) }
        };
        Ok(View::new("Mirrors", body))
    }
}

fn shown(visit: &Visit, mirror: &v1::Mirror) -> Markup {
    let rows = html! {
        @for topic in &mirror.topics {
            tr {
                td { (Topic::link(visit, &topic.name)) }
                td { (topic.state) }
                td.number { (or_dash(topic.lag_records.map(number))) }
                td.number { (or_dash(topic.lag_ms.map(rounded_duration))) }
            }
        }
    };
    let (records, time) = (or_dash(mirror.lag_records.map(number)), or_dash(mirror.lag_ms.map(rounded_duration)));
    html! {
        h2 { (mirror.name) }
        (figures(&[("Source", &mirror.addresses.join(", ")), ("State", &mirror.state), ("Lag", &records), ("Behind", &time)]))
        @for problem in &mirror.problems {
            p { span.badge.warn { "problem" } " " (sentence(&problem.text)) " " (sentence(&problem.advice)) }
        }
        (table(&format!("Topics of {}", mirror.name), &["Topic", "State", "Lag", "Behind"], rows))
    }
}
