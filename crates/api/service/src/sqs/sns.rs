//! The topics of Amazon SNS. A topic is an exchange, and a subscription is its binding to the topic of an SQS queue.
//!
//! Invariant: a topic stores nothing. A publish is answered when every queue that it is routed to has synced its copy.

mod attributes;
mod notification;
mod publish;
mod subscriptions;
mod topics;

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use futures_util::future::BoxFuture;
use highwater_metadata::{Access, queue_names};
use highwater_routing::topology::{Exchange, Request, SNS_VHOST};
use highwater_types::Operation;

pub use self::notification::Publication;
pub(crate) use self::publish::Sequence;
pub use self::subscriptions::Subscription;
use super::{ErrorKind, Result, Sqs, SqsError};
use crate::topology::VirtualHost;

const PAGE_MAX: usize = 100;

/// Attributes or tags, by name.
pub type Texts = BTreeMap<String, String>;

/// A part of a list.
#[derive(Debug)]
pub struct Page<T> {
    /// At most 100 items.
    pub items: Vec<T>,
    /// The token for the next part, if there is one.
    pub next_token: Option<String>,
}

impl<T> Page<T> {
    /// Returns the part after a token. The list is sorted by its texts, and `item` leaves out what is not shown.
    fn of<U>(
        list: impl Iterator<Item = (String, U)>,
        token: Option<&str>,
        item: impl Fn(U) -> Option<T>,
    ) -> Result<Self> {
        let after = BASE64_URL_SAFE_NO_PAD
            .decode(token.unwrap_or_default())
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok());
        let after = after.ok_or_else(|| invalid("NextToken"))?;
        let mut rest = list.skip_while(|(place, _)| *place <= after).filter_map(|(place, it)| Some((place, item(it)?)));
        let (places, items): (Vec<_>, _) = rest.by_ref().take(PAGE_MAX).unzip();
        Ok(Self { items, next_token: rest.next().and(places.last()).map(|last| BASE64_URL_SAFE_NO_PAD.encode(last)) })
    }
}

impl Sqs {
    /// Returns the topic with an ARN, if the client may do something to it.
    fn permitted_topic(&self, action: &'static str, operation: Operation, arn: &str) -> Result<Arc<Exchange>> {
        let name = self.account.name_in("sns", arn).filter(|name| !name.contains(':'));
        let name = name.ok_or_else(|| self.invalid_arn("TopicArn", "an SNS topic"))?;
        self.service.check(action, &access(operation, name))?;
        self.existing_topic(name)
    }

    fn existing_topic(&self, name: &str) -> Result<Arc<Exchange>> {
        let topic = self.service.router.image().topology().sns_topic(name).cloned();
        topic.ok_or_else(|| SqsError::new(ErrorKind::NotFound, "Topic does not exist"))
    }

    /// Checks, makes and audits a change.
    fn change_topology(&self, request: Request) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { VirtualHost::new(self.service.clone(), SNS_VHOST).submit_as(request).await.map(drop) })
    }

    fn invalid_arn(&self, parameter: &str, of: &str) -> SqsError {
        invalid(&format!("{parameter} Reason: This is not the ARN of {of} of the account {}", self.account.id))
    }
}

fn access(operation: Operation, topic: &str) -> Access<'static> {
    Access::topic(operation, &queue_names::of_exchange(SNS_VHOST, topic)).into_owned()
}

/// Returns the error for an invalid parameter, in the words of SNS.
#[must_use]
pub fn invalid(what: &str) -> SqsError {
    SqsError::invalid(format!("Invalid parameter: {what}"))
}

/// Returns `None` for a topic or a subscription that does not exist.
fn if_found<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
