//! Searches all topics for a message id.
//!
//! Bounded: the time of a call, and the records of each partition. The answer says what was not searched.

use std::time::Duration;

use futures_util::stream::{self, StreamExt as _};
use highwater_api_core::{ApiError, Budget, Result};
use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_types::{ErrorCode, FeatureLevel, Operation};
use prost::Message as _;
use tokio::time::timeout_at;

use super::{ANSWER_BYTES, FOUND_DEFAULT, FOUND_MAX, SEARCHED_MAX};
use crate::QueueService;

const CALL_TIME_MAX: Duration = Duration::from_secs(10);
const TOPICS_AT_ONCE: usize = 4;

impl QueueService {
    pub async fn locate_anywhere(&self, request: v1::LocateAnywhereRequest) -> Result<v1::LocateAnywhereResponse> {
        let v1::LocateAnywhereRequest { message_id, messages_max, look_back, from_topic } = &request;
        if message_id.is_empty() || *messages_max > FOUND_MAX || *look_back > SEARCHED_MAX {
            let limits = format!("at most {FOUND_MAX} messages in {SEARCHED_MAX} records of each partition");
            return Err(ApiError::invalid(format!("a search needs an id, and finds {limits}")));
        }
        // An older leader knows fewer kinds of ids, and does not say how far it has looked.
        self.require(FeatureLevel::SIXTEEN, "a search in all topics")?;
        let image = self.router.image();
        let max = if *messages_max == 0 { FOUND_DEFAULT } else { *messages_max };
        let topics = image.topics().filter(|topic| !topic.is_internal()).map(|topic| topic.name.to_string());
        let mut topics: Vec<String> =
            topics.filter(|name| name >= from_topic && self.may(&Access::topic(Operation::Read, name))).collect();
        topics.sort();
        let _turn = self.budget(Budget::Searches).acquire(1).await?;
        let search = |topic: String| {
            let message_id = message_id.clone();
            let look_back = *look_back;
            self.locate_messages(v1::LocateRequest {
                topic,
                message_id,
                messages_max: max,
                look_back,
                ..Default::default()
            })
        };
        let mut answers = stream::iter(topics.clone()).map(search).buffered(TOPICS_AT_ONCE);
        let mut all = v1::LocateAnywhereResponse::default();
        let deadline = self.clock.instant() + CALL_TIME_MAX;
        for (place, topic) in topics.into_iter().enumerate() {
            let is_full = all.messages.len() >= max as usize;
            let answer = if is_full { None } else { timeout_at(deadline, answers.next()).await.ok().flatten() };
            match answer {
                Some(Ok(found))
                    if all.messages.is_empty() || all.encoded_len() + found.encoded_len() <= ANSWER_BYTES =>
                {
                    (all.topics, all.records) = (all.topics + 1, all.records + found.searched);
                    all.longer_topics.extend(found.has_older.then_some(topic));
                    all.messages.extend(found.messages);
                }
                Some(Err(error)) if error.code == ErrorCode::UnknownTopic => {}
                Some(Err(error)) => all.failures.push(format!("{topic}: {error}")),
                // Otherwise no further call would get past this topic.
                None if place == 0 => {
                    all.failures.push(format!("{topic}: it takes too long; search it alone, or fewer records"))
                }
                Some(Ok(_)) | None => return Ok(v1::LocateAnywhereResponse { next_topic: topic, ..all }),
            }
        }
        Ok(all)
    }
}
