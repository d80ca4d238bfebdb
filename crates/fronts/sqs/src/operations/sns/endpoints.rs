//! The subscriptions of HTTP endpoints: their URLs, their confirmation, and the headers of their calls.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use highwater_routing::table::Table;
use highwater_routing::topology::FIFO_SUFFIX;
use highwater_runtime::clock::Clock;
use highwater_service::sqs::calls::CallTerms;
use highwater_service::sqs::{
    ENDPOINT, Endpoints, NewEndpoint, NewRecord, SnsTopic, SqsOperations, Standing, Subscription,
};
use percent_encoding::percent_decode_str;
use uuid::Uuid;

use super::attributes::{Holder, SIGNATURE_VERSION};
use super::envelope::{self, Envelope};
use super::signer::Issuer;
use super::subscriptions::{Protocol, parse_arn, subscription_arn};
use super::{delivery, invalid, no_topic};
use crate::hex;
use crate::operations::{Account, ErrorKind, Result, Sqs, SqsError};

/// The arguments with the address and the region that the subscriber has used. Its endpoint gets both in messages.
const BASE_URL: &str = "x-base-url";
const REGION: &str = "x-region";

/// Returns the address at which the receiver of a subscription reaches the cluster.
pub(super) fn base_url<'a>(subscription: &'a Subscription, issuer: &'a Issuer) -> &'a str {
    subscription.binding.text(BASE_URL).filter(|_| subscription.is_of_endpoint()).unwrap_or(&issuer.base_url)
}

/// What the headers of a call say about its message.
pub(super) struct Call<'a> {
    pub(super) kind: &'a str,
    pub(super) id: Uuid,
    pub(super) topic_arn: &'a str,
    pub(super) subscription_arn: Option<&'a str>,
    pub(super) is_raw: bool,
    pub(super) trace: Option<&'a str>,
}

impl Call<'_> {
    pub(super) fn terms(&self, topic: &Table, subscription: &Subscription) -> CallTerms {
        let (mut terms, id) = (delivery::terms(topic, &subscription.binding.arguments), self.id.to_string());
        let headers = [
            ("x-amz-sns-message-type", Some(self.kind)),
            ("x-amz-sns-message-id", Some(&id)),
            ("x-amz-sns-topic-arn", Some(self.topic_arn)),
            ("x-amz-sns-subscription-arn", self.subscription_arn),
            ("x-amz-sns-rawdelivery", self.is_raw.then_some("true")),
            ("x-amzn-trace-id", self.trace),
        ];
        terms
            .headers
            .extend(headers.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?.to_owned()))));
        terms
    }
}

impl Sqs {
    /// Subscribes an endpoint, or returns its subscription, whatever attributes that has.
    pub(super) async fn subscribe_endpoint(
        &self,
        topic: &SnsTopic,
        (protocol, endpoint): (Protocol, &str),
        mut arguments: Table,
    ) -> Result<Subscription> {
        let scheme = protocol.name();
        if topic.exchange.name.ends_with(FIFO_SUFFIX) {
            return Err(invalid(&format!("Invalid protocol type: {scheme}")));
        }
        let rest = endpoint.strip_prefix(scheme).and_then(|rest| rest.strip_prefix("://"));
        let (login, address) = split_login(rest.ok_or_else(|| invalid("Endpoint must match the specified protocol"))?);
        let url = format!("{scheme}://{address}");
        let shown = match login {
            None => url.clone(),
            // A name without a password is a token.
            Some((_, "")) => format!("{scheme}://****@{address}"),
            Some((user, _)) => format!("{scheme}://{user}:****@{address}"),
        };
        for (name, text) in
            [(ENDPOINT, shown.as_str()), (BASE_URL, &self.issuer.base_url), (REGION, &self.account.region)]
        {
            arguments.insert(name, text.into());
        }
        let authorization = login.map(|(user, password)| {
            let pair: Vec<u8> = percent_decode_str(&format!("{user}:{password}")).collect();
            format!("Basic {}", BASE64_STANDARD.encode(pair))
        });
        let subscribed = self.service.subscribe_endpoint(topic, NewEndpoint { url, authorization, arguments }).await;
        match subscribed.map_err(SqsError::from) {
            Err(error) if error.kind == ErrorKind::InvalidParameterValue => {
                Err(invalid(&format!("Endpoint Reason: {error}")))
            }
            decided => Ok(decided??),
        }
    }

    pub(crate) fn confirmations(&self) -> Confirmations {
        let (issuer, account, clock) = (self.issuer.clone(), self.account.clone(), self.clock.clone());
        Confirmations { endpoints: self.service.endpoints(), issuer, account, clock }
    }
}

/// Returns the user and the password of a URL without its scheme, and the rest.
fn split_login(url: &str) -> (Option<(&str, &str)>, &str) {
    let authority = url.split(['/', '?', '#']).next().unwrap_or_default();
    match authority.rsplit_once('@') {
        Some((login, _)) => (Some(login.split_once(':').unwrap_or((login, ""))), url.split_at(login.len() + 1).1),
        None => (None, url),
    }
}

/// The steps by which an endpoint agrees to a subscription, or ends it.
pub(crate) struct Confirmations {
    pub(crate) endpoints: Endpoints,
    pub(crate) issuer: Issuer,
    pub(crate) account: Account,
    pub(crate) clock: Clock,
}

impl Confirmations {
    /// Sends the endpoint the token with which it confirms.
    pub(super) async fn ask(&self, subscription: &Subscription) -> Result<()> {
        let topic = self.account_of(subscription).arn("sns", &subscription.binding.source);
        let text = format!(
            "You have chosen to subscribe to the topic {topic}.\nTo confirm the subscription, visit the SubscribeURL \
             included in this message."
        );
        self.tell(subscription, "SubscriptionConfirmation", text).await
    }

    /// Confirms the subscription of a token, and returns its ARN. With a `protector`, it takes a login to end it.
    pub(crate) async fn confirm(&self, topic: &str, token: &str, protector: Option<&SqsOperations>) -> Result<String> {
        self.account.name_in("sns", topic).ok_or_else(|| invalid("Topic"))?;
        let token = hex::decode(token).ok_or_else(|| SqsError::invalid("Invalid token"))?;
        let subscription = self.endpoints.by_token(&token).ok_or_else(|| invalid("Token"))?;
        let account = self.account_of(&subscription);
        if topic.split(':').nth(3) != Some(&account.region) {
            return Err(invalid("Topic"));
        }
        protector.into_iter().try_for_each(|user| user.check_protection(&subscription))?;
        self.endpoints.confirm::<SqsError>(&subscription, protector.is_some()).await?;
        Ok(subscription_arn(&account, &subscription))
    }

    /// Returns the subscription with an ARN, if it is that of an endpoint.
    pub(crate) fn subscription(&self, arn: &str) -> Option<Subscription> {
        parse_arn(&self.account, arn).and_then(|(topic, id)| self.endpoints.by_id(topic, id))
    }

    /// Ends a subscription for a client without a login, and tells the endpoint how to restore it.
    pub(crate) async fn leave(&self, subscription: &Subscription) -> Result<()> {
        if subscription.standing() != Standing::Confirmed {
            return Ok(());
        }
        self.endpoints.leave::<SqsError>(subscription).await?;
        let text = format!(
            "You have chosen to deactivate subscription {}.\nTo cancel this operation and restore the subscription, visit \
             the SubscribeURL included in this message.",
            subscription_arn(&self.account_of(subscription), subscription)
        );
        self.tell(subscription, "UnsubscribeConfirmation", text).await
    }

    async fn tell(&self, subscription: &Subscription, kind: &'static str, text: String) -> Result<()> {
        let topic = self.endpoints.topic_of(subscription).ok_or_else(no_topic)?.exchange;
        let token = hex::encode(&self.endpoints.new_token(subscription).ok_or_else(no_topic)?);
        let (account, base_url) = (self.account_of(subscription), base_url(subscription, &self.issuer));
        let (id, topic_arn) = (self.clock.unique_id(), account.arn("sns", &topic.name));
        let fields = vec![
            ("Type", kind.into()),
            ("MessageId", id.to_string().into()),
            ("TopicArn", topic_arn.as_str().into()),
            ("Message", text.into()),
            (
                "SubscribeURL",
                format!("{base_url}/?Action=ConfirmSubscription&TopicArn={topic_arn}&Token={token}").into(),
            ),
            ("Token", token.into()),
            ("Timestamp", envelope::time(self.clock.now())),
        ];
        let version = Holder::StandardTopic.get(&topic.arguments, SIGNATURE_VERSION).to_owned();
        let envelope = match self.issuer.signer(&self.endpoints).await? {
            Some(signer) => signer.run(move |signer| Envelope::signed(fields, signer, &version)).await?,
            None => Envelope::unsigned(fields),
        };
        let arn = (kind != "SubscriptionConfirmation").then(|| subscription_arn(&account, subscription));
        let call =
            Call { kind, id, topic_arn: &topic_arn, subscription_arn: arn.as_deref(), is_raw: false, trace: None };
        let mut record =
            highwater_proto::v1::Record { value: Some(envelope.to_text(base_url, None).into()), ..Default::default() };
        CallTerms { is_disposable: true, ..call.terms(&topic.arguments, subscription) }.add_to(&mut record);
        Ok(self.endpoints.tell(subscription, NewRecord { record, key: None }).await?)
    }

    fn account_of(&self, subscription: &Subscription) -> Account {
        let region = subscription.binding.text(REGION).map_or_else(|| self.account.region.clone(), Into::into);
        Account { region, ..self.account.clone() }
    }
}
