//! The names that a client means. As in RabbitMQ, line breaks are dropped: they come from the files that names are read from.
//!
//! Earlier releases kept them, so a name that exists with its line breaks stays as it is.

use highwater_routing::message::Message;

use crate::Declarations;

const LINE_BREAKS: [char; 2] = ['\r', '\n'];

impl Declarations {
    pub fn meant_queue(&self, name: String) -> String {
        self.corrected_queue(&name).unwrap_or(name)
    }

    pub fn meant_exchange(&self, name: String) -> String {
        self.corrected_exchange(&name).unwrap_or(name)
    }

    /// Has a message go to the exchange, or to the queue, that was declared with the same name.
    pub fn correct_address(&self, message: &mut Message) {
        if let Some(name) = self.corrected_exchange(&message.exchange) {
            message.exchange = name.into();
        } else if message.exchange.is_empty()
            && let Some(name) = self.corrected_queue(&message.routing_key)
        {
            message.routing_key = name.into();
        }
    }

    fn corrected_queue(&self, name: &str) -> Option<String> {
        corrected(name, || self.service.router.image().topology().queue(&self.name, name).is_some())
    }

    fn corrected_exchange(&self, name: &str) -> Option<String> {
        corrected(name, || self.service.router.image().topology().exchange(&self.name, name).is_some())
    }
}

fn corrected(name: &str, exists: impl FnOnce() -> bool) -> Option<String> {
    (name.contains(LINE_BREAKS) && !exists()).then(|| name.replace(LINE_BREAKS, ""))
}
