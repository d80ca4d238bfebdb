//! `DeleteTopics`: deletes topics by name or by id.

use highwater_service::topics;
use highwater_types::TopicId;
use tokio::task::coop::consume_budget;

use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::fault::topic_id_refusal;
use super::repeated::{named_again, take_repeated};
use super::wire::{Malformed, Reader, Writer};

#[derive(Clone, PartialEq, Eq, Hash)]
struct TopicKey {
    name: Option<String>,
    id: TopicId,
}

const NO_ID: TopicId = TopicId::from_bytes([0; 16]);

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let mut topics = read(&mut call.body, version)?;
    let repeated = take_repeated(&mut topics, TopicKey::clone);
    let mut results = Vec::with_capacity(topics.len());
    for mut topic in topics {
        consume_budget().await;
        let deleted = delete(&mut topic, context).await;
        results.push((topic, deleted));
    }
    results.extend(repeated.into_iter().map(|topic| (topic, named_again())));
    let mut body = call.writer();
    body.i32(0);
    body.structs(results, |body, (topic, deleted)| {
        match version >= 6 {
            true => body.nullable_text(topic.name.as_deref()),
            false => body.text(topic.name.as_deref().unwrap_or_default()),
        }
        if version >= 6 {
            body.topic_id(topic.id);
        }
        body.i16(code_of(&deleted));
        if version >= 5 {
            body.nullable_text(message_of(&deleted));
        }
    });
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader, version: i16) -> Result<Vec<TopicKey>, Malformed> {
    let topics = body.array(|body| {
        if version < 6 {
            return Ok(TopicKey { name: Some(body.text()?), id: NO_ID });
        }
        let topic = TopicKey { name: body.nullable_text()?, id: body.topic_id()? };
        body.tags()?;
        Ok(topic)
    })?;
    let _timeout_ms = body.i32()?;
    body.tags()?;
    Ok(topics)
}

/// Deletes a topic, and completes its key with its name and id.
async fn delete(key: &mut TopicKey, context: &Context) -> Result<(), Refusal> {
    let client = &context.client;
    let deleted = match &key.name {
        Some(name) if key.id == NO_ID => {
            // An invalid name is reported before a missing permission.
            topics::check_name(name)?;
            client.delete_topic_by(topics::TopicKey::Name(name)).await?
        }
        None if key.id != NO_ID => {
            client.delete_topic_by(topics::TopicKey::Id(key.id)).await.map_err(topic_id_refusal)?
        }
        _ => return Err(Refusal::new(KafkaCode::INVALID_REQUEST, "a topic must be named either by name or by id")),
    };
    (key.name, key.id) = (Some(deleted.name), deleted.id.unwrap_or(key.id));
    Ok(())
}
