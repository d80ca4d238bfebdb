//! Dead letters: lists them with their journals, whether they are a state of their queue or wait in a dead-letter queue.

mod filter;
mod search;

use std::collections::BTreeMap;

use futures_util::stream::{self, StreamExt as _};
use highwater_groups::queue::GroupId;
use highwater_metadata::Access;
use highwater_notation::condition::{DeadCondition, DeadTest};
use highwater_proto::{methods, v1};
use highwater_types::{ErrorCode, FeatureLevel, Offset, Operation, TopicName};

pub(super) use self::filter::conditions_of;
pub(super) use self::search::waits;
use super::Declared;
use super::limits::{ANSWER_BYTES, Part, messages_max};
use super::partitions::{CALLS_MAX, LedPartition};
use super::records::read_by_offset;
use super::selection::parse_conditions;
use crate::management::printable;
use crate::{ApiError, Result, Service};

/// A partition that may have dead letters of a queue.
#[derive(Clone)]
pub(super) struct Place {
    /// Where to go on in it. The topic is empty for the queue's own one.
    pub(super) at: v1::DeadCursor,
    pub(super) topic: String,
    /// Selects them there.
    filter: v1::DeadFilter,
}

impl Place {
    pub(super) fn filter(&self) -> v1::DeadFilter {
        let start = Some(self.filter.start.unwrap_or(0).max(self.at.offset));
        v1::DeadFilter { partition: Some(self.at.partition), start, ..self.filter.clone() }
    }
}

impl Service {
    /// Lists the dead letters of a queue group, with their journals.
    pub(crate) async fn list_dead(&self, request: v1::ListDeadRequest) -> Result<v1::ListDeadResponse> {
        let places =
            self.dead_places(&request.topic, &request.group, request.filter.as_ref(), request.from.as_ref())?;
        let listed = self.with_answer_place(|| self.list_places(&request, places.clone())).await?;
        if listed.messages.is_empty() && !listed.has_more && request.from.is_none() {
            self.check_empty_answer(&request.topic, &request.group, request.filter.as_ref())?;
        }
        Ok(listed)
    }

    async fn list_places(&self, request: &v1::ListDeadRequest, places: Vec<Place>) -> Result<v1::ListDeadResponse> {
        let (max, mut all, mut bytes) = (messages_max(request.messages_max, request.with_records), Vec::new(), 0);
        let list = |place: Place| async move { (self.list_place(request, &place).await, place) };
        let (mut parts, mut next, mut is_first) = (stream::iter(places).map(list).buffered(CALLS_MAX), None, true);
        while next.is_none()
            && all.len() <= max
            && bytes <= ANSWER_BYTES
            && let Some((part, place)) = parts.next().await
        {
            let part = match part {
                // The first partition decides whether the queue group exists.
                Err(error) if error.code == ErrorCode::UnknownGroup && (!is_first || request.from.is_some()) => {
                    continue;
                }
                part => part?,
            };
            // A leader of an older version names no position.
            let after_last = part.messages.last().filter(|_| part.has_more).map(|last| last.offset + 1);
            next = part
                .next
                .map(|it| it.offset)
                .or(after_last)
                .map(|offset| v1::DeadCursor { offset, ..place.at.clone() });
            bytes += part.messages.iter().map(prost::Message::encoded_len).sum::<usize>();
            all.extend(part.messages.into_iter().map(|it| v1::DeadMessage { topic: place.at.topic.clone(), ..it }));
            is_first = false;
        }
        let Part { messages, has_more } = Part::of(all, max, false);
        if let Some(v1::DeadMessage { topic, partition, offset, .. }) =
            messages.last().filter(|_| has_more || bytes > ANSWER_BYTES)
        {
            next = Some(v1::DeadCursor {
                topic: topic.clone(),
                partition: *partition,
                offset: offset + 1,
                started_at_ms: 0,
            });
        }
        Ok(v1::ListDeadResponse { messages, has_more: next.is_some(), next })
    }

    async fn list_place(&self, request: &v1::ListDeadRequest, place: &Place) -> Result<v1::ListDeadResponse> {
        let (topic, filter) = (place.topic.clone(), Some(place.filter()));
        let part = &v1::ListDeadRequest { topic, filter, from: None, ..request.clone() };
        let list = |led: LedPartition| async move { led.list_dead(self, part).await };
        self.at_partition(&part.topic, place.at.partition, methods::LIST_DEAD, part, list).await
    }

    /// Returns the partitions of a queue and then its dead-letter queues, from a position on.
    pub(super) fn dead_places(
        &self,
        topic: &str,
        group: &str,
        filter: Option<&v1::DeadFilter>,
        from: Option<&v1::DeadCursor>,
    ) -> Result<Vec<Place>> {
        let filter = filter.cloned().unwrap_or_default();
        self.check_filter(&filter)?;
        let count = self.router.topic(&TopicName::new(topic)?)?.partition_count();
        let own =
            filter.partition.map_or(0..=count.saturating_sub(1), |partition| partition..=partition).map(|partition| {
                let at = v1::DeadCursor { partition, ..Default::default() };
                Place { at, topic: topic.to_owned(), filter: filter.clone() }
            });
        let mut places: Vec<Place> = own.collect();
        if let Some((queue, topics)) = self.dead_letter_topics(topic, group, &filter) {
            let readable = topics.into_iter().filter(|topic| self.may(&Access::topic(Operation::Read, topic)));
            places.extend(readable.map(|topic| Place {
                at: v1::DeadCursor { topic: topic.clone(), ..Default::default() },
                topic,
                filter: v1::DeadFilter { died_in: queue.name().to_owned(), ..filter.clone() },
            }));
        }
        let order = |at: &v1::DeadCursor| (at.topic.clone(), at.partition);
        places.sort_by_key(|place| order(&place.at));
        places.retain(|place| from.is_none_or(|from| order(&place.at) >= order(from)));
        if let Some((first, from)) =
            places.first_mut().zip(from).filter(|(first, from)| order(&first.at) == order(from))
        {
            first.at.offset = from.offset;
        }
        Ok(places)
    }

    /// Returns a declared queue and the topics of its dead-letter queues, unless a filter excludes these.
    fn dead_letter_topics(&self, topic: &str, group: &str, filter: &v1::DeadFilter) -> Option<(Declared, Vec<String>)> {
        let image = self.router.image();
        let is_of_place = |test: &DeadTest| matches!(test, DeadTest::Partition(_) | DeadTest::Offsets(_));
        let names_place = filter.partition.is_some()
            || filter.start.or(filter.end).is_some()
            || !filter.offsets.is_empty()
            || conditions_of(filter).iter().any(|condition| condition.requires(is_of_place));
        let follows = !names_place && self.may_ask_others() && image.feature_level() >= FeatureLevel::SIXTEEN;
        let queue = self.declared(topic, group).filter(|it| follows && ["", it.name()].contains(&&*filter.died_in))?;
        let targets = queue.dead_letter_queues(&image);
        Some((queue, targets.iter().filter_map(|target| target.topic(&image)).map(TopicName::to_string).collect()))
    }

    /// Refuses the answer that no dead letter matches, if they may lie where the client or this cluster cannot look, or if the filter names a
    /// queue from which none can come. Those of a queue that was deleted can still be selected.
    pub(super) fn check_empty_answer(&self, topic: &str, group: &str, filter: Option<&v1::DeadFilter>) -> Result<()> {
        let (filter, image) = (filter.cloned().unwrap_or_default(), self.router.image());
        let (queue, origin) = (self.declared(topic, group), filter.died_in.as_str());
        let name = queue.as_ref().map_or(group, Declared::name);
        let is_origin =
            queue.as_ref().and_then(|it| it.neighbour(&image, origin)).is_some_and(|it| it.dies_into(&image, name));
        if self.may_ask_others() && !is_origin && !["", name].contains(&origin) {
            return Err(ApiError::invalid(printable(&format!(
                "no queue '{origin}' sends its dead letters to '{name}', and none of them matches; check the name after died-in"
            ))));
        }
        if queue.is_some() && self.may_ask_others() {
            self.require(FeatureLevel::SIXTEEN, "looking into dead-letter queues")?;
        }
        let (_, topics) = self.dead_letter_topics(topic, group, &filter).unzip();
        let check = |topic: &String| self.check("list dead letters", &Access::topic(Operation::Read, topic));
        topics.iter().flatten().try_for_each(check)
    }

    /// Refuses a redrive from several dead-letter queues, because an exchange may have given a copy to each.
    pub(super) async fn check_one_source(&self, request: &v1::MoveDeadRequest, places: &[Place]) -> Result<()> {
        let targets: Vec<&Place> = places.iter().filter(|place| !place.at.topic.is_empty()).collect();
        let look = v1::ListDeadRequest { group: request.group.clone(), messages_max: 1, ..Default::default() };
        let mut filled = Vec::new();
        for place in targets.iter().filter(|_| targets.len() > 1) {
            match self.list_place(&look, place).await {
                Err(error) if error.code == ErrorCode::UnknownGroup => {}
                listed => filled.extend(listed?.messages.first().map(|_| *place)),
            }
            if let [one, other] = filled[..] {
                let name = |place: &Place| self.declared(&place.topic, &request.group).map(|it| it.name().to_owned());
                let (origin, one, other) =
                    (&one.filter.died_in, name(one).unwrap_or_default(), name(other).unwrap_or_default());
                return Err(ApiError::invalid(printable(&format!(
                    "the dead letters of '{origin}' lie in both '{one}' and '{other}', which may hold copies of the same \
                     message; redrive one of these queues, with the condition died-in={origin}, and drop the copies in the other"
                ))));
            }
        }
        Ok(())
    }

    /// Refuses a filter that is invalid, or that an older node would take for another one.
    fn check_filter(&self, filter: &v1::DeadFilter) -> Result<()> {
        if !parse_conditions::<DeadCondition>(&filter.conditions)?.is_empty() {
            self.require(FeatureLevel::CONDITIONS, "selecting dead letters by this condition")?;
        }
        if !filter.died_in.is_empty() || !filter.offsets.is_empty() {
            self.require(FeatureLevel::SIXTEEN, "selecting dead letters by their queue or by a list of offsets")?;
        }
        match filter.reason_is_pattern {
            true => self.require(FeatureLevel::SEVEN, "selecting dead letters by a pattern"),
            false => Ok(()),
        }
    }
}

impl LedPartition {
    pub(super) async fn list_dead(
        &self,
        service: &Service,
        request: &v1::ListDeadRequest,
    ) -> Result<v1::ListDeadResponse> {
        let (max, group) = (messages_max(request.messages_max, request.with_records), GroupId::new(&request.group)?);
        let found = self.find_dead(service, (&request.topic, &group), request.filter.as_ref(), max).await?;
        let offsets: Vec<Offset> = found.messages.iter().map(|(offset, _)| *offset).collect();
        let (mut records, searched) = match request.with_records {
            true => read_by_offset(&self.handle, &offsets).await?,
            false => (BTreeMap::new(), offsets.len()),
        };
        let partition = self.number.get();
        let messages = found.messages.into_iter().take(searched).map(|(offset, status)| {
            let (record, status) = (records.remove(&offset), Some(status));
            v1::DeadMessage { partition, offset: offset.to_wire(), status, record, topic: String::new() }
        });
        let messages = Part::of(messages.collect(), max, false).messages;
        let next = offsets.get(messages.len()).copied().or(found.next);
        let next = next.map(|offset| v1::DeadCursor { partition, offset: offset.to_wire(), ..Default::default() });
        Ok(v1::ListDeadResponse { messages, has_more: next.is_some(), next })
    }
}
