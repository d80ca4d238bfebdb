//! The topics of Amazon SNS. A topic is an exchange, and a subscription is its binding to the topic of an SQS queue or of
//! an HTTP endpoint.

mod attributes;
mod delivery;
mod endpoints;
mod envelope;
pub(crate) mod message_attributes;
mod notification;
mod policies;
mod publish;
mod signer;
mod subscriptions;
mod topics;

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use highwater_routing::topology::Request;
use highwater_service::sqs::SnsTopic;
use highwater_types::Operation;

pub(crate) use self::endpoints::Confirmations;
pub(crate) use self::notification::Publication;
pub(crate) use self::signer::{Issuer, SharedSigner, certificate_name, name_of_certificate};
use super::{ErrorKind, Result, Sqs, SqsError};

const PAGE_MAX: usize = 100;

/// Attributes or tags, by name.
pub(crate) type Texts = BTreeMap<String, String>;

/// A part of a list.
#[derive(Debug)]
pub(crate) struct Page<T> {
    /// At most 100 items.
    pub(crate) items: Vec<T>,
    /// The token for the next part, if there is one.
    pub(crate) next_token: Option<String>,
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
    fn permitted_topic(&self, action: &'static str, operation: Operation, arn: &str) -> Result<SnsTopic> {
        let name = self.account.name_in("sns", arn).filter(|name| !name.contains(':'));
        let name = name.ok_or_else(|| self.invalid_arn("TopicArn", arn, "an SNS topic"))?;
        self.service.topic(action, operation, name)?.ok_or_else(no_topic)
    }

    async fn change_topic(&self, name: &str, request: Request) -> Result<Option<SnsTopic>> {
        self.service.change_topic(name, request).await
    }

    fn invalid_arn(&self, parameter: &str, arn: &str, of: &str) -> SqsError {
        invalid(&match arn.split(':').count() {
            count @ ..6 => format!("{parameter} Reason: An ARN must have at least 6 elements, not {count}"),
            _ => format!("{parameter} Reason: This is not the ARN of {of} of the account {}", self.account.id),
        })
    }
}

fn no_topic() -> SqsError {
    SqsError::new(ErrorKind::NotFound, "Topic does not exist")
}

/// Returns the error for an invalid parameter, in the words of SNS.
pub(crate) fn invalid(what: &str) -> SqsError {
    SqsError::invalid(format!("Invalid parameter: {what}"))
}

/// Returns `None` for a topic or a subscription that does not exist.
fn if_found<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
