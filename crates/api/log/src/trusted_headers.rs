//! Keeps a user from telling the consumers of a queue, through another protocol, what the queue's own front would not let
//! it say: that somebody else has sent a message, or that it came a way that is closed to the user.
//!
//! Never: changes a record, or looks at those for a topic that holds no queue. So records can be copied with their headers.
//!
//! Invariant: a batch is decoded only if its check has found one of the [`protocol_headers`] in it.

use std::sync::Arc;

use bytes::Bytes;
use highwater_api_core::{ApiError, Result};
use highwater_api_topology::Declarations;
use highwater_metadata::{Access, Topic};
use highwater_proto::v1;
use highwater_routing::message::Message;
use highwater_runtime::blocking;
use highwater_types::batch::{ValidBatch, records};
use highwater_types::protocol_headers::{self, AMQP_PROPERTIES, OF_SQS, SQS_SENDER};
use highwater_types::{ErrorCode, Operation};

use crate::LogService;

/// What a user's records for the topic of a queue are checked against.
struct Guard {
    user: String,
    topic: Arc<Topic>,
    is_sqs: bool,
    /// The virtual host of a named queue, as the user sees it.
    vhost: Option<Declarations>,
}

impl LogService {
    /// Checks the headers of records that are not in a batch yet.
    pub(crate) fn check_headers(&self, topic: &Arc<Topic>, records: &[v1::Record]) -> Result<()> {
        let is_trusted = |header: &v1::Header| protocol_headers::is_trusted(header.name.as_bytes());
        let mut records = records.iter().filter(|record| record.headers.iter().any(is_trusted)).peekable();
        let Some(guard) = records.peek().and_then(|_| self.guard_of(topic)) else { return Ok(()) };
        records.try_for_each(|it| guard.check(it.headers.iter().map(|it| (it.name.as_str(), it.value.as_ref()))))
    }

    pub(crate) async fn check_batch_headers(&self, topic: &Arc<Topic>, batch: &ValidBatch) -> Result<()> {
        let Some(guard) = batch.has_trusted_headers().then(|| self.guard_of(topic)).flatten() else { return Ok(()) };
        let bytes = batch.bytes().clone();
        // Boxed, so that the future of an append has no room for what few of them need.
        Box::pin(async move {
            let place = self.intake().place(self.holder()).await?;
            let checked = blocking(move || {
                let _place = place;
                records(bytes)?.try_for_each(|record| {
                    guard.check(record?.headers.iter().map(|it| (it.name.as_str(), it.value.as_ref())))
                })
            });
            checked.await.map_err(|_| ApiError::shutting_down())?
        })
        .await
    }

    /// Returns `None` if the client may set any header. Whoever may alter the cluster can log in as any user anyway.
    fn guard_of(&self, topic: &Arc<Topic>) -> Option<Guard> {
        let user = self.login().name()?;
        let image = self.router.image();
        let named = image.topology().queue_of_topic(topic.id).or_else(|| image.topology().queues_on(topic.id).next());
        let is_sqs = image.sqs_queue_of_topic(topic.id).is_some()
            || image.topology().queues_on(topic.id).any(|queue| image.sqs_queue_of(queue).is_some());
        ((is_sqs || named.is_some()) && !self.may(&Access::cluster(Operation::Alter))).then(|| Guard {
            user: user.to_owned(),
            topic: Arc::clone(topic),
            is_sqs,
            vhost: named.map(|queue| Declarations::new(self, &queue.vhost)),
        })
    }
}

impl Guard {
    fn check<'a>(&self, headers: impl Iterator<Item = (&'a str, Option<&'a Bytes>)> + Clone) -> Result<()> {
        for (name, value) in headers.clone().filter(|(name, _)| self.is_sqs && OF_SQS.contains(name)) {
            match name {
                SQS_SENDER if value.is_none_or(|sender| *sender == self.user) => {}
                SQS_SENDER => return Err(self.refusal(name, "it names another user")),
                _ => return Err(self.refusal(name, "only the cluster sets it, on dead letters")),
            }
        }
        let header = |wanted: &str| headers.clone().find(|(name, _)| name.eq_ignore_ascii_case(wanted))?.1;
        let Some(Message { exchange, routing_key, properties, .. }) = Message::from_record_headers(header) else {
            return Ok(());
        };
        if properties.user_id.is_some_and(|publisher| publisher != self.user) {
            return Err(self.refusal(AMQP_PROPERTIES, "its user_id names another user"));
        }
        let Some(vhost) = &self.vhost else { return Ok(()) };
        let allowed = vhost.check_publish(&exchange, &routing_key, properties.headers.as_ref());
        allowed.map_err(|refusal| self.refusal(protocol_headers::AMQP_EXCHANGE, &refusal.text))
    }

    fn refusal(&self, header: &str, reason: &str) -> ApiError {
        let user = &self.user;
        let topic = &self.topic.name;
        let text = format!(
            "user '{user}' may not write this header '{header}' to topic '{topic}', which holds a queue: {reason}; remove \
             the header, or write as a user with the permission 'alter' for the cluster"
        );
        ApiError::new(ErrorCode::PermissionDenied, text)
    }
}
