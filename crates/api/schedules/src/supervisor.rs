//! Starts a round for each partition that this node leads and that has something due. It looks once a second, because all
//! occurrences are whole seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use highwater_api_core::forward::is_elsewhere;
use highwater_api_core::{ApiError, Result, locked};
use highwater_broker::router::Held;
use highwater_metadata::MetadataImage;
use highwater_types::{Timestamp, TopicPartition};
use tokio::time::sleep;

use crate::ScheduleService;
use crate::agenda::Agenda;

const SECOND_MS: i64 = 1_000;

struct Supervisor {
    service: ScheduleService,
    /// The partitions without a running round. One whose last round has failed has no agenda.
    idle: BTreeMap<TopicPartition, Option<Agenda>>,
    busy: BTreeSet<TopicPartition>,
    rounds: FuturesUnordered<BoxFuture<'static, (TopicPartition, Result<Agenda>)>>,
}

impl ScheduleService {
    /// Runs the schedules of the partitions that this node leads.
    pub async fn run_schedules(self) {
        let mut advances = self.clock.advances();
        let mut supervisor = Supervisor {
            service: self.as_node(),
            idle: BTreeMap::new(),
            busy: BTreeSet::new(),
            rounds: FuturesUnordered::new(),
        };
        loop {
            supervisor.start_rounds();
            let has_work = !supervisor.idle.is_empty() || !supervisor.busy.is_empty();
            let mut next_look = pin!(self.until_next_look(has_work));
            loop {
                tokio::select! {
                    biased;
                    Some((id, result)) = supervisor.rounds.next() => supervisor.end_round(id, result),
                    _advance_waits = advances.next() => supervisor.catch_up().await,
                    () = &mut next_look => break,
                }
            }
        }
    }

    async fn until_next_look(&self, has_work: bool) {
        // The router reports no change of a schedule. The sender lives as long as the node.
        let mut images = self.controller.every_image();
        drop(images.wait_for(|image| has_work || !image.schedules().is_empty()).await);
        // One more millisecond, because the timer and the clock round separately.
        let wait_ms = SECOND_MS - self.clock.now().as_ms().rem_euclid(SECOND_MS) + 1;
        sleep(Duration::from_millis(wait_ms.unsigned_abs())).await;
    }

    fn leads(&self, id: TopicPartition) -> bool {
        match self.router.held_partition(id) {
            Some(Held::Open(partition)) => partition.leadership().serves_writes,
            _ => self.router.dormant_term(id).is_some(),
        }
    }
}

impl Supervisor {
    fn start_rounds(&mut self) {
        let image = self.service.router.image();
        let now = self.service.clock.now();
        // The rounds share one request, so that the controller is asked only once.
        let service = self.service.as_node();
        // A partition whose last schedule is deleted has one more round, which removes the notes.
        let ids: BTreeSet<TopicPartition> = scheduled(&image).chain(self.idle.keys().copied()).collect();
        for id in &ids - &self.busy {
            let topic = image.topic_by_id(id.topic).filter(|topic| topic.as_copy().is_none() && self.service.leads(id));
            let agenda = self.idle.remove(&id).flatten();
            let Some(topic) = topic else {
                self.note_problem(id, None);
                continue;
            };
            let source = image.schedules().of_topic(&topic.name);
            if !agenda.as_ref().is_some_and(|agenda| agenda.is_current(source, now) && !agenda.has_due(now)) {
                self.start_round(service.clone(), id, agenda, now);
            } else if source.is_some() {
                self.idle.insert(id, agenda);
            }
        }
    }

    fn start_round(&mut self, service: ScheduleService, id: TopicPartition, agenda: Option<Agenda>, now: Timestamp) {
        self.busy.insert(id);
        self.rounds.push(Box::pin(async move {
            let result = service.router.scope_of(id).run(service.run_round(id, agenda, now)).await;
            (id, result.unwrap_or_else(|| Err(ApiError::shutting_down())))
        }));
    }

    fn end_round(&mut self, id: TopicPartition, result: Result<Agenda>) {
        self.note_problem(id, result.as_ref().err().filter(|error| !is_elsewhere(error)));
        self.busy.remove(&id);
        self.idle.insert(id, result.ok());
    }

    /// Stores what a test has made due by moving the clock.
    async fn catch_up(&mut self) {
        self.finish_rounds().await;
        self.start_rounds();
        self.finish_rounds().await;
    }

    async fn finish_rounds(&mut self) {
        while let Some((id, result)) = self.rounds.next().await {
            self.end_round(id, result);
        }
    }

    fn note_problem(&self, id: TopicPartition, error: Option<&ApiError>) {
        let mut problems = locked(&self.service.state().problems);
        let Some(error) = error else {
            problems.remove(&id);
            return;
        };
        if problems.insert(id, error.message.clone()).is_none() {
            tracing::warn!(partition = %id, %error, "schedules cannot store their messages, and try again every second");
        }
    }
}

fn scheduled(image: &MetadataImage) -> impl Iterator<Item = TopicPartition> {
    let topics = image.schedules().topics().filter_map(|(name, schedules)| Some((image.topic(name)?.id, schedules)));
    topics
        .flat_map(|(topic, schedules)| schedules.partitions().map(move |partition| TopicPartition { topic, partition }))
}
