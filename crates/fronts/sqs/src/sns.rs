//! The actions of SNS.

use futures_util::future::BoxFuture;

use crate::answer::Answer;
use crate::attributes;
use crate::batch::Batch;
use crate::messages::write_sent;
use crate::names::Names;
use crate::operations::sns::{Publication, invalid};
use crate::operations::{Message, Result, Sqs};
use crate::params::Params;
use crate::request::Request;

const ATTRIBUTES: Names = Names::entries("Attributes");
const TAGS: Names = Names::members("Tags");
const TOPIC: &str = "TopicArn";
const SUBSCRIPTION: &str = "SubscriptionArn";
const RESOURCE: &str = "ResourceArn";
const TOKEN: &str = "NextToken";

/// Returns the work of a request, if its action is one of these.
pub(crate) fn run<'a>(request: &'a Request, out: &'a mut Answer) -> Option<BoxFuture<'a, Result<()>>> {
    let (sqs, params) = (&request.sqs, request.params());
    let (get, value) =
        (move |name| params.required(name), move || params.text("AttributeValue").map(Option::unwrap_or_default));
    Some(match request.action.as_str() {
        "Publish" => Box::pin(publish(sqs, params, out)),
        "PublishBatch" => Box::pin(publish_batch(sqs, params, out)),
        "CreateTopic" => Box::pin(create_topic(sqs, params, out)),
        "DeleteTopic" => Box::pin(async move { sqs.delete_topic(get(TOPIC)?).await }),
        "ListTopics" => Box::pin(async move { list_topics(sqs, params, out) }),
        "GetTopicAttributes" => {
            Box::pin(async move { sqs.topic_attributes(get(TOPIC)?).map(|all| out.map(ATTRIBUTES, &all)) })
        }
        "SetTopicAttributes" => {
            Box::pin(async move { sqs.set_topic_attribute(get(TOPIC)?, get("AttributeName")?, value()?).await })
        }
        "TagResource" => Box::pin(async move { sqs.tag_topic(get(RESOURCE)?, &params.map(TAGS)?).await }),
        "UntagResource" => {
            Box::pin(async move { sqs.untag_topic(get(RESOURCE)?, &params.texts(Names::members("TagKeys"))?).await })
        }
        "ListTagsForResource" => Box::pin(async move { sqs.topic_tags(get(RESOURCE)?).map(|all| out.map(TAGS, &all)) }),
        "Subscribe" => Box::pin(subscribe(sqs, params, out)),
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

async fn publish(sqs: &Sqs, params: Params<'_>, out: &mut Answer) -> Result<()> {
    let topic = match (params.text(TOPIC)?, params.text("TargetArn")?, params.text("PhoneNumber")?) {
        (Some(topic), None, None) | (None, Some(topic), None) => topic,
        (_, _, Some(_)) => return Err(invalid("PhoneNumber Reason: Highwater sends no SMS; publish to a topic")),
        (None, None, _) => return Err(invalid("TopicArn or TargetArn Reason: no value for required parameter")),
        _ => return Err(invalid("TopicArn or TargetArn Reason: only one of them can have a value")),
    };
    for sent in sqs.publish(topic, vec![publication(params)?]).await? {
        write_sent(out, &sent?);
    }
    Ok(())
}

async fn publish_batch(sqs: &Sqs, params: Params<'_>, out: &mut Answer) -> Result<()> {
    let batch = Batch::read(params, Names::members("PublishBatchRequestEntries"), "PublishBatchRequestEntry")?;
    let publications = batch.entries.iter().copied().map(publication).collect::<Result<_>>()?;
    let results = sqs.publish(params.required(TOPIC)?, publications).await?;
    batch.write(out, ["Successful", "Failed"].map(Names::members), results, |out, sent| write_sent(out, &sent));
    Ok(())
}

fn publication(params: Params<'_>) -> Result<Publication> {
    let text = |name| params.text(name).map(|text| text.map(str::to_owned));
    let message = Message {
        body: text("Message")?.unwrap_or_default(),
        attributes: attributes::read(params, Names::entries("MessageAttributes"))?,
        group: text("MessageGroupId")?,
        deduplication_id: text("MessageDeduplicationId")?,
        trace_header: None,
    };
    Ok(Publication { message, subject: text("Subject")?, structure: text("MessageStructure")? })
}

async fn create_topic(sqs: &Sqs, params: Params<'_>, out: &mut Answer) -> Result<()> {
    let (mut attributes, protection) = (params.map(ATTRIBUTES)?, "DataProtectionPolicy");
    attributes.extend(params.text(protection)?.map(|policy| (protection.to_owned(), policy.to_owned())));
    out.text(TOPIC, &sqs.create_topic(params.required("Name")?, &attributes, &params.map(TAGS)?).await?);
    Ok(())
}

fn list_topics(sqs: &Sqs, params: Params<'_>, out: &mut Answer) -> Result<()> {
    let page = sqs.list_topics(params.text(TOKEN)?)?;
    out.list(Names::members("Topics"), page.items, |out, arn| out.text(TOPIC, &arn));
    out.optional(TOKEN, page.next_token.as_deref());
    Ok(())
}

async fn subscribe(sqs: &Sqs, params: Params<'_>, out: &mut Answer) -> Result<()> {
    let [topic, protocol, endpoint] = [TOPIC, "Protocol", "Endpoint"].map(|name| params.required(name));
    out.text(SUBSCRIPTION, &sqs.subscribe(topic?, protocol?, endpoint?, &params.map(ATTRIBUTES)?).await?);
    Ok(())
}

fn list_subscriptions(sqs: &Sqs, topic: Option<&str>, params: Params<'_>, out: &mut Answer) -> Result<()> {
    let page = sqs.list_subscriptions(topic, params.text(TOKEN)?)?;
    out.list(Names::members("Subscriptions"), page.items, |out, fields| {
        fields.iter().for_each(|(name, text)| out.text(name, text))
    });
    out.optional(TOKEN, page.next_token.as_deref());
    Ok(())
}
