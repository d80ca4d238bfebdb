//! The search for anything: topics, queues and groups by their names, or else a message by its id.

mod message;
mod names;

use highwater_web::problem::Result;
use maud::html;
use serde::Deserialize;

use self::message::MessageSearch;
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{address, empty};

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Find {
    /// A part of a name. If no name has it, it is taken for an id.
    text: String,
    id: String,
    from_topic: String,
    look_back: Option<u64>,
}

impl Page for Find {
    const PATH: &'static str = "/console/find";
    const SECTION: Section = Section::Find;
    const HAS_GROUPS: bool = true;

    async fn view(self, visit: &Visit) -> Result<View> {
        let text = self.text.trim();
        let search = |id| MessageSearch { id, from_topic: &self.from_topic, look_back: self.look_back };
        let body = if !self.id.trim().is_empty() {
            search(self.id.trim()).results(visit).await?
        } else if text.is_empty() {
            empty(
                "Enter a part of a name, or the ID of a message: that from SQS, SNS, AMQP or Celery, or its header message-id.",
            )
        } else if let Some(names) = names::matching(visit, text).await? {
            html! { (names) p { a.button href=(address(Self::PATH, &[("id", text)])) { "Find a message with this ID" } } }
        } else {
            html! { p { "No name contains “" (text) "”, so it is taken for the ID of a message." } (search(text).results(visit).await?) }
        };
        Ok(View::new("Search", body))
    }
}

impl Find {
    /// Returns the text that the page has searched for.
    pub(crate) fn searched(visit: &Visit) -> String {
        let id = visit.parameter("id");
        if id.is_empty() { visit.parameter("text") } else { id }
    }
}
