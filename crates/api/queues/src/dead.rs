//! Dead letters: lists them with their journals, whether they are a state of their queue or wait in a dead-letter queue.

mod filter;
mod search;

use std::collections::BTreeMap;

use futures_util::stream::{self, StreamExt as _};
use highwater_api_core::{ApiError, Result};
use highwater_groups::queue::GroupId;
use highwater_metadata::Access;
use highwater_notation::shown::printable;
use highwater_proto::{methods, v1};
use highwater_types::{ErrorCode, FeatureLevel, Offset, Operation, TopicName};

pub(crate) use self::filter::Wanted;
pub(crate) use self::search::waits;
use crate::limits::{ANSWER_BYTES, Part, messages_max};
use crate::partitions::{CALLS_MAX, LedPartition};
use crate::records::read_by_offset;
use crate::{Declared, LocalQueue, QueueService};

/// A partition that may have dead letters of a queue.
#[derive(Clone)]
pub(crate) struct Place {
    /// Where to go on in it. The topic is empty for the queue's own one, and is the name of an attached queue, because
    /// several of those can have the same topic.
    pub(crate) at: v1::DeadCursor,
    pub(crate) topic: String,
    pub(crate) group: String,
    /// Selects them there.
    filter: v1::DeadFilter,
}

impl Place {
    /// Returns the topic of a dead-letter queue, and nothing for the queue's own partitions.
    fn other_topic(&self) -> String {
        if self.at.topic.is_empty() { String::new() } else { self.topic.clone() }
    }

    fn access(&self) -> Access<'_> {
        Access::topic(Operation::Read, &self.topic)
    }

    pub(crate) fn filter(&self) -> v1::DeadFilter {
        let start = Some(self.filter.start.unwrap_or(0).max(self.at.offset));
        v1::DeadFilter { partition: Some(self.at.partition), start, ..self.filter.clone() }
    }
}

impl QueueService {
    /// Lists the dead letters of a queue group, with their journals.
    pub async fn list_dead(&self, request: v1::ListDeadRequest) -> Result<v1::ListDeadResponse> {
        let wanted = Wanted::parse(request.filter.as_ref())?;
        let places = self.dead_places(&request.topic, &request.group, &wanted, request.from.as_ref())?;
        let listed = self.with_answer_place(|| self.list_places(&request, places.clone())).await?;
        if listed.messages.is_empty() && !listed.has_more && request.from.is_none() {
            Box::pin(self.check_empty_answer(&request.topic, &request.group, &wanted)).await?;
        }
        Ok(listed)
    }

    async fn list_places(&self, request: &v1::ListDeadRequest, places: Vec<Place>) -> Result<v1::ListDeadResponse> {
        let max = messages_max(request.messages_max, request.with_records);
        let mut all = Vec::new();
        let mut bytes = 0;
        // The position behind each message.
        let mut cursors = Vec::new();
        let list = |place: Place| async move { (self.list_place(request, &place).await, place) };
        let mut parts = stream::iter(places).map(list).buffered(CALLS_MAX);
        let mut next = None;
        let mut is_first = true;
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
            cursors.extend(part.messages.iter().map(|it| v1::DeadCursor { offset: it.offset + 1, ..place.at.clone() }));
            all.extend(part.messages.into_iter().map(|it| v1::DeadMessage { topic: place.other_topic(), ..it }));
            is_first = false;
        }
        let Part { messages, has_more } = Part::of(all, max, false);
        if !messages.is_empty() && (has_more || bytes > ANSWER_BYTES) {
            next = cursors.into_iter().nth(messages.len() - 1);
        }
        Ok(v1::ListDeadResponse { messages, has_more: next.is_some(), next })
    }

    async fn list_place(&self, request: &v1::ListDeadRequest, place: &Place) -> Result<v1::ListDeadResponse> {
        let topic = place.topic.clone();
        let filter = Some(place.filter());
        let group = place.group.clone();
        let part = &v1::ListDeadRequest { topic, group, filter, from: None, ..request.clone() };
        let list = |led: LedPartition| async move { led.list_dead(self, part).await };
        self.at_partition(&part.topic, place.at.partition, methods::LIST_DEAD, part, list).await
    }

    /// Returns the partitions of a queue and then its dead-letter queues, from a position on.
    pub(crate) fn dead_places(
        &self,
        topic: &str,
        group: &str,
        wanted: &Wanted,
        from: Option<&v1::DeadCursor>,
    ) -> Result<Vec<Place>> {
        let filter = &wanted.fields;
        self.check_filter(filter)?;
        let count = self.router.topic(&TopicName::new(topic)?)?.partition_count();
        let own =
            filter.partition.map_or(0..=count.saturating_sub(1), |partition| partition..=partition).map(|partition| {
                let at = v1::DeadCursor { partition, ..Default::default() };
                Place { at, topic: topic.to_owned(), group: group.to_owned(), filter: filter.clone() }
            });
        let mut places: Vec<Place> = own.collect();
        if !wanted.names_place() {
            places
                .extend(self.dead_letter_places(topic, group, filter).into_iter().filter(|it| self.may(&it.access())));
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

    /// Returns the dead-letter queues of a declared queue, unless a filter asks for what has died in another one.
    fn dead_letter_places(&self, topic: &str, group: &str, filter: &v1::DeadFilter) -> Vec<Place> {
        let image = self.router.image();
        let Some(queue) = self.declared(topic, group) else { return Vec::new() };
        let can_follow = self.may_ask_others() && image.feature_level() >= FeatureLevel::SIXTEEN;
        if !can_follow || !["", queue.name()].contains(&&*filter.died_in) {
            return Vec::new();
        }
        let filter = v1::DeadFilter { died_in: queue.name().to_owned(), ..filter.clone() };
        let mut places = Vec::new();
        for target in queue.dead_letter_queues(&image) {
            let Some(topic) = target.topic(&image).and_then(|name| image.topic(name)) else { continue };
            let name = if target.is_attached() { target.name() } else { topic.name.as_str() };
            for partition in 0..topic.partition_count() {
                places.push(Place {
                    at: v1::DeadCursor { topic: name.to_owned(), partition, ..Default::default() },
                    topic: topic.name.to_string(),
                    group: target.group().to_owned(),
                    filter: filter.clone(),
                });
            }
        }
        places
    }

    /// Refuses the answer that no dead letter matches, if they may lie where the client or this cluster cannot look, or if the filter names a
    /// queue from which none can come. Those of a queue that was deleted can still be selected.
    pub(crate) async fn check_empty_answer(&self, topic: &str, group: &str, wanted: &Wanted) -> Result<()> {
        let image = self.router.image();
        let queue = self.declared(topic, group);
        let origin = wanted.fields.died_in.as_str();
        let name = queue.as_ref().map_or(group, Declared::name);
        let source = queue.as_ref().and_then(|queue| queue.as_target_of(&image, origin).neighbour(&image, origin));
        let is_origin = source.is_some_and(|source| source.dies_into(&image, name));
        if self.may_ask_others() && !is_origin && !["", name].contains(&origin) {
            return Err(ApiError::invalid(printable(&format!(
                "no queue '{origin}' sends its dead letters to '{name}', and none of them matches; check the name after died-in"
            ))));
        }
        if queue.is_some() && self.may_ask_others() {
            self.require(FeatureLevel::SIXTEEN, "looking into dead-letter queues")?;
        }
        if wanted.names_place() {
            return self.check_none_moved(topic, group, &wanted.fields).await;
        }
        let places = self.dead_letter_places(topic, group, &wanted.fields);
        places.iter().try_for_each(|place| self.check("list dead letters", &place.access()))
    }

    /// Refuses a partition or offsets for dead letters that have moved. Each has had two offsets, and either may be meant.
    async fn check_none_moved(&self, topic: &str, group: &str, filter: &v1::DeadFilter) -> Result<()> {
        let anywhere =
            v1::DeadFilter { start: None, end: None, offsets: Vec::new(), conditions: Vec::new(), ..filter.clone() };
        for place in self.dead_letter_places(topic, group, &anywhere) {
            if self.may(&place.access()) && self.has_dead_letter(&place).await? {
                let origin = &place.filter.died_in;
                let declared = self.declared(&place.topic, &place.group);
                let holder = declared.as_ref().map_or(place.topic.as_str(), Declared::name);
                return Err(ApiError::invalid(printable(&format!(
                    "dead letters of '{origin}' have moved to '{holder}', and have new offsets there; to select them by \
                     partition or offset, name the queue '{holder}', with the condition died-in={origin}"
                ))));
            }
        }
        Ok(())
    }

    async fn has_dead_letter(&self, place: &Place) -> Result<bool> {
        let look = v1::ListDeadRequest { messages_max: 1, ..Default::default() };
        match self.list_place(&look, place).await {
            // A dead-letter queue gets its group when it is first used.
            Err(error) if error.code == ErrorCode::UnknownGroup => Ok(false),
            listed => Ok(!listed?.messages.is_empty()),
        }
    }

    /// Refuses a redrive from several dead-letter queues, because an exchange may have given a copy to each.
    pub(crate) async fn check_one_source(&self, places: &[Place]) -> Result<()> {
        let targets: Vec<&Place> = places.iter().filter(|place| !place.at.topic.is_empty()).collect();
        if targets.windows(2).all(|pair| matches!(pair, [one, next] if one.at.topic == next.at.topic)) {
            return Ok(());
        }
        let mut filled: Vec<&Place> = Vec::new();
        for place in targets {
            let is_known = filled.iter().any(|known| known.at.topic == place.at.topic);
            if !is_known && self.has_dead_letter(place).await? {
                filled.push(place);
            }
            if let [one, other] = filled[..] {
                let name = |place: &Place| self.declared(&place.topic, &place.group).map(|it| it.name().to_owned());
                let origin = &one.filter.died_in;
                let one = name(one).unwrap_or_default();
                let other = name(other).unwrap_or_default();
                return Err(ApiError::invalid(printable(&format!(
                    "the dead letters of '{origin}' lie in both '{one}' and '{other}', which may hold copies of the same \
                     message; redrive one of these queues, with the condition died-in={origin}, and drop the copies in the other"
                ))));
            }
        }
        Ok(())
    }

    /// Refuses a filter that an older node would take for another one.
    fn check_filter(&self, filter: &v1::DeadFilter) -> Result<()> {
        if !filter.conditions.is_empty() {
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
    pub(crate) async fn list_dead(
        &self,
        service: &QueueService,
        request: &v1::ListDeadRequest,
    ) -> Result<v1::ListDeadResponse> {
        let max = messages_max(request.messages_max, request.with_records);
        let group = GroupId::new(&request.group)?;
        let wanted = Wanted::parse(request.filter.as_ref())?;
        let found = self.find_dead(service, (&request.topic, &group), &wanted, max).await?;
        let offsets: Vec<Offset> = found.messages.iter().map(|(offset, _)| *offset).collect();
        let (mut records, searched) = match request.with_records {
            true => read_by_offset(&self.handle, &offsets).await?,
            false => (BTreeMap::new(), offsets.len()),
        };
        let partition = self.number.get();
        // The node that redrives these records may have no replica of their queue.
        let queue = LocalQueue::of_node(self.handle.clone(), &request.group)?;
        let messages = found.messages.into_iter().take(searched).map(|(offset, status)| {
            let record = records.remove(&offset).map(|record| queue.for_move(record));
            v1::DeadMessage { partition, offset: offset.to_wire(), status: Some(status), record, topic: String::new() }
        });
        let messages = Part::of(messages.collect(), max, false).messages;
        let next = offsets.get(messages.len()).copied().or(found.next);
        let next = next.map(|offset| v1::DeadCursor { partition, offset: offset.to_wire(), ..Default::default() });
        Ok(v1::ListDeadResponse { messages, has_more: next.is_some(), next })
    }
}
