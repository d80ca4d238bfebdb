//! The actions of SNS.

use std::collections::BTreeSet;

use futures_util::future::BoxFuture;

use crate::answer::Answer;
use crate::attributes;
use crate::batch::Batch;
use crate::messages::write_sent;
use crate::names::Names;
use crate::operations::sns::message_attributes::refusal;
use crate::operations::sns::{Publication, Texts, invalid};
use crate::operations::{ErrorKind, Message, Result, Sqs, SqsError};
use crate::params::Params;
use crate::request::Request;

const ATTRIBUTES: Names = Names::entries("Attributes");
const MESSAGE_ATTRIBUTES: Names = Names::entries("MessageAttributes");
const TAGS: Names = Names::members("Tags");
const TOPIC: &str = "TopicArn";
const SUBSCRIPTION: &str = "SubscriptionArn";
const RESOURCE: &str = "ResourceArn";
const TOKEN: &str = "NextToken";

/// Returns the work of a request, if its action is one of these.
pub(crate) fn run<'a>(request: &'a Request, out: &'a mut Answer) -> Option<BoxFuture<'a, Result<()>>> {
    let (sqs, params) = (&request.sqs, request.params());
    let (get, value) =
        (move |name| required(params, name), move || params.text("AttributeValue").map(Option::unwrap_or_default));
    Some(match request.action.as_str() {
        "Publish" => Box::pin(publish(request, out)),
        "PublishBatch" => Box::pin(publish_batch(request, out)),
        "CreateTopic" => Box::pin(create_topic(sqs, params, out)),
        "DeleteTopic" => Box::pin(async move { sqs.delete_topic(get(TOPIC)?).await }),
        "ListTopics" => Box::pin(async move { list_topics(sqs, params, out) }),
        "GetTopicAttributes" => {
            Box::pin(async move { sqs.topic_attributes(get(TOPIC)?).map(|all| out.map(ATTRIBUTES, &all)) })
        }
        "SetTopicAttributes" => {
            Box::pin(async move { sqs.set_topic_attribute(get(TOPIC)?, get("AttributeName")?, value()?).await })
        }
        "TagResource" => Box::pin(async move { sqs.tag_topic(get(RESOURCE)?, &tags(params)?).await }),
        "UntagResource" => {
            Box::pin(async move { sqs.untag_topic(get(RESOURCE)?, &params.texts(Names::members("TagKeys"))?).await })
        }
        "ListTagsForResource" => Box::pin(async move { sqs.topic_tags(get(RESOURCE)?).map(|all| out.map(TAGS, &all)) }),
        "AddPermission" => Box::pin(add_permission(sqs, params)),
        "RemovePermission" => Box::pin(async move { sqs.remove_topic_permission(get(TOPIC)?, get("Label")?).await }),
        "Subscribe" => Box::pin(subscribe(sqs, params, out)),
        "ConfirmSubscription" => Box::pin(confirm(sqs, params, out)),
        "Unsubscribe" => Box::pin(async move { sqs.unsubscribe(get(SUBSCRIPTION)?).await }),
        "ListSubscriptions" => Box::pin(async move { list_subscriptions(sqs, None, params, out) }),
        "ListSubscriptionsByTopic" => Box::pin(async move { list_subscriptions(sqs, Some(get(TOPIC)?), params, out) }),
        "GetSubscriptionAttributes" => {
            Box::pin(
                async move { sqs.subscription_attributes(get(SUBSCRIPTION)?).map(|all| out.map(ATTRIBUTES, &all)) },
            )
        }
        "SetSubscriptionAttributes" => Box::pin(async move {
            sqs.set_subscription_attribute(get(SUBSCRIPTION)?, get("AttributeName")?, value()?).await
        }),
        _ => return None,
    })
}

fn required<'a>(params: Params<'a>, name: &str) -> Result<&'a str> {
    params.text(name)?.ok_or_else(|| invalid(&format!("{name} Reason: no value for required parameter")))
}

fn tags(params: Params<'_>) -> Result<Texts> {
    let (mut keys, items) = (BTreeSet::new(), params.list(TAGS)?);
    match items.iter().filter_map(|item| item.text("Key").ok().flatten()).all(|key| keys.insert(key)) {
        true => params.map(TAGS),
        false => Err(invalid("Duplicated keys are not allowed.")),
    }
}

async fn add_permission(sqs: &Sqs, params: Params<'_>) -> Result<()> {
    let (accounts, actions) =
        (params.texts(Names::members("AWSAccountId"))?, params.texts(Names::members("ActionName"))?);
    sqs.add_topic_permission(required(params, TOPIC)?, required(params, "Label")?, &accounts, &actions).await
}

async fn publish(request: &Request, out: &mut Answer) -> Result<()> {
    let params = request.params();
    let topic = match (params.text(TOPIC)?, params.text("TargetArn")?, params.text("PhoneNumber")?) {
        (None, Some(target), None) if target.contains(":endpoint/") => {
            return Err(invalid("TargetArn Reason: No endpoint found for the target arn specified"));
        }
        (Some(topic), None, None) | (None, Some(topic), None) => topic,
        (_, _, Some(_)) => return Err(invalid("PhoneNumber Reason: Highwater sends no SMS; publish to a topic")),
        (None, None, _) => return Err(invalid("TopicArn or TargetArn Reason: no value for required parameter")),
        _ => return Err(invalid("TopicArn or TargetArn Reason: only one of them can have a value")),
    };
    for sent in request.sqs.publish(topic, vec![publication(request, params, None)?]).await? {
        write_sent(out, &sent);
    }
    Ok(())
}

async fn publish_batch(request: &Request, out: &mut Answer) -> Result<()> {
    let params = request.params();
    let batch = Batch::read(params, Names::members("PublishBatchRequestEntries"), "PublishBatchRequestEntry")?;
    let publications = batch
        .entries
        .iter()
        .zip(1..)
        .map(|(entry, number)| publication(request, *entry, Some(number)))
        .collect::<Result<_>>()?;
    let results = request.sqs.publish(required(params, TOPIC)?, publications).await?.into_iter().map(Ok).collect();
    batch.write(out, ["Successful", "Failed"].map(Names::members), results, |out, sent| write_sent(out, &sent));
    Ok(())
}

/// Refuses an attribute without a type, or with its value in the field of another type.
fn check_fields(params: Params<'_>, entry: Option<usize>) -> Result<()> {
    for (name, fields) in params.pairs(MESSAGE_ATTRIBUTES)? {
        let Some(data_type) = fields.text("DataType")? else {
            let place = entry.map(|number| format!("publishBatchRequestEntries.{number}.member.")).unwrap_or_default();
            return Err(SqsError::new(
                ErrorKind::ValidationError,
                format!(
                    "1 validation error detected: Value null at '{place}messageAttributes.{name}.member.dataType' failed to satisfy \
                 constraint: Member must not be null"
                ),
            ));
        };
        let (field, other) = match data_type.split('.').next() {
            Some("Binary") => ("Binary", "StringValue"),
            Some("String" | "Number") => ("String", "BinaryValue"),
            _ => continue,
        };
        if fields.text(other)?.is_some_and(|value| !value.is_empty()) {
            return Err(refusal(format!(
                "The message attribute '{name}' with type '{data_type}' must use field '{field}'."
            )));
        }
    }
    Ok(())
}

/// Reads a message, which may be the entry of a batch with this number.
fn publication(request: &Request, params: Params<'_>, entry: Option<usize>) -> Result<Publication> {
    check_fields(params, entry)?;
    let text = |name| params.text(name).map(|text| text.map(str::to_owned));
    let message = Message {
        body: text("Message")?.unwrap_or_default(),
        attributes: attributes::read(params, MESSAGE_ATTRIBUTES)?,
        group: text("MessageGroupId")?,
        deduplication_id: text("MessageDeduplicationId")?,
        trace_header: request.trace_header.clone(),
    };
    Ok(Publication { message, subject: text("Subject")?, structure: text("MessageStructure")? })
}

async fn create_topic(sqs: &Sqs, params: Params<'_>, out: &mut Answer) -> Result<()> {
    let (mut attributes, protection) = (params.map(ATTRIBUTES)?, "DataProtectionPolicy");
    attributes.extend(params.text(protection)?.map(|policy| (protection.to_owned(), policy.to_owned())));
    out.text(TOPIC, &sqs.create_topic(params.required("Name")?, &attributes, &tags(params)?).await?);
    Ok(())
}

fn list_topics(sqs: &Sqs, params: Params<'_>, out: &mut Answer) -> Result<()> {
    let page = sqs.list_topics(params.text(TOKEN)?)?;
    out.list(Names::members("Topics"), page.items, |out, arn| out.text(TOPIC, &arn));
    out.optional(TOKEN, page.next_token.as_deref());
    Ok(())
}

async fn subscribe(sqs: &Sqs, params: Params<'_>, out: &mut Answer) -> Result<()> {
    let [topic, protocol, endpoint] = [TOPIC, "Protocol", "Endpoint"].map(|name| required(params, name));
    let (arn, is_pending) = sqs.subscribe(topic?, protocol?, endpoint?, &params.map(ATTRIBUTES)?).await?;
    let is_hidden = is_pending && !is_true(params, "ReturnSubscriptionArn")?;
    out.text(SUBSCRIPTION, if is_hidden { "pending confirmation" } else { &arn });
    Ok(())
}

async fn confirm(sqs: &Sqs, params: Params<'_>, out: &mut Answer) -> Result<()> {
    let (topic, token) = (required(params, TOPIC)?, required(params, "Token")?);
    let protector = is_true(params, "AuthenticateOnUnsubscribe")?.then_some(&sqs.service);
    out.text(SUBSCRIPTION, &sqs.confirmations().confirm(topic, token, protector).await?);
    Ok(())
}

fn is_true(params: Params<'_>, name: &str) -> Result<bool> {
    Ok(params.text(name)?.is_some_and(|flag| flag.eq_ignore_ascii_case("true")))
}

fn list_subscriptions(sqs: &Sqs, topic: Option<&str>, params: Params<'_>, out: &mut Answer) -> Result<()> {
    let page = sqs.list_subscriptions(topic, params.text(TOKEN)?)?;
    out.list(Names::members("Subscriptions"), page.items, |out, fields| {
        fields.iter().for_each(|(name, text)| out.text(name, text))
    });
    out.optional(TOKEN, page.next_token.as_deref());
    Ok(())
}
