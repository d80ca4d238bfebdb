//! Sends messages to a client: those of its consumers, and the responses of the management link.

use highwater_amqp_wire::amqp10::{Error, Unsent, condition};
use highwater_routing::amqp10::{Attempts, Sections};
use highwater_service::messaging::{Delivery, Settlement};

use super::links::{Link, Source};
use super::{Session, Step};
use crate::amqp10::management::{Management, REQUEST_BYTES_MAX};

/// The most responses of a session that wait for credit, or for its window.
const RESPONSES_MAX: usize = 16;

impl Session {
    /// Returns the link with an error if it cannot take the message.
    pub(super) fn deliver(&mut self, handle: u32, delivery: Delivery) -> Option<(u32, Error)> {
        let Some(Link::Outbound(link)) = self.links.get_mut(&handle) else { return None };
        let Delivery { tag, is_redelivered, failures, message, permit } = delivery;
        let encoded = Unsent::from(message.to_amqp10(Attempts { failed: failures, is_first: !is_redelivered }));
        if let Some(max) = link.message_bytes_max.filter(|max| encoded.len() as u64 > *max) {
            let _fails_only_in_a_transaction = self.channel.settle_all(&[tag], Settlement::Requeue, None);
            let text =
                format!("the next message has {} bytes, and the link's max-message-size is {max}", encoded.len());
            return Some((handle, Error::new(condition::MESSAGE_SIZE_EXCEEDED, text)));
        }
        link.count_delivery();
        let number = self.wire.deliver(handle, link.sends_settled, encoded, permit);
        if matches!(&link.source, Source::Consumer(consumer) if consumer.needs_ack) {
            self.unsettled.add(number, handle, tag);
        }
        self.channel.suspend_deliveries(self.wire.is_waiting());
        None
    }

    /// Carries out a management request, and responds on the link with a name. The inner error refuses the request.
    pub(super) async fn manage(&mut self, link_name: &str, request: &[u8]) -> Step<Result<(), Error>> {
        let is_paired = |source: &Source| matches!(source, Source::Management { name, .. } if **name == *link_name);
        let mut waiting = self.wire.waiting_count();
        let mut paired = None;
        for link in self.links.values() {
            if let Link::Outbound(link) = link
                && let Source::Management { responses, .. } = &link.source
            {
                waiting += responses.len();
                paired = paired.or(is_paired(&link.source).then_some(link.handle));
            }
        }
        let Some(handle) = paired else {
            return Ok(Err(Error::new(condition::PRECONDITION_FAILED, "attach a receiver with the same name first")));
        };
        if waiting >= RESPONSES_MAX || request.len() > REQUEST_BYTES_MAX {
            let text = format!(
                "a request may have {REQUEST_BYTES_MAX} bytes, and {RESPONSES_MAX} responses may wait for credit"
            );
            return Ok(Err(Error::new(condition::RESOURCE_LIMIT_EXCEEDED, text)));
        }
        let sections = match Sections::of(request).and_then(|sections| sections.check().map(|()| sections)) {
            Ok(sections) => sections,
            Err(invalid) => return Ok(Err(invalid.into())),
        };
        self.charge_request().await?;
        let host = self.connection.virtual_host();
        let management =
            Management { channel: &mut self.channel, host, guest: &self.guest, session: &self.shared.session };
        let response = management.answer(&sections).await?;
        if let Some(Link::Outbound(link)) = self.links.get_mut(&handle) {
            if let Source::Management { responses, .. } = &mut link.source {
                responses.push_back(response.into());
            }
            link.send_responses(&mut self.wire);
        }
        self.channel.suspend_deliveries(self.wire.is_waiting());
        Ok(Ok(()))
    }
}
