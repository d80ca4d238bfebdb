//! Schedules about queues.

use highwater_groups::queue::{AckToken, Answer, Command, GroupId, Outcome, QueueConfig, Reason, WorkerId};
use highwater_storage::disk::sim::CrashMode;
use highwater_tests::history::queue::Queue;

use super::Topic;
use crate::front::{Request, Response};
use crate::history::{Call, Kind, Reply, named};
use crate::network::Machine;
use crate::translation;
use crate::world::World;

/// How often messages are requested from the old leader, which has not read any at the first request.
const QUESTIONS: usize = 4;

/// A leader is cut off while another one gets every message settled. Clients still reach the old leader and request
/// messages: it must not deliver acknowledged ones.
pub fn leader_that_gives_away(world: &mut World) {
    let Some((topic, [old, ..])) = world.prepare() else { return };
    if !world.make_queue(old, &topic) || !world.until("all have the queue", World::have_caught_up) {
        return;
    }
    world.cut_off(old);
    let mut new = None;
    let is_elected = world.until("another leader is elected", |world| {
        let nodes = std::rc::Rc::clone(&world.clients.nodes);
        new = nodes.iter().copied().find(|machine| *machine != old && world.leads(*machine));
        new.is_some()
    });
    let Some(new) = new.filter(|_| is_elected) else { return };
    let mut acked = 0;
    let is_worked_off = world.until("the messages are worked off", |world| {
        let tokens = world.acquire(new, &topic, 2);
        acked += tokens.len();
        world.settle(new, &topic, 2, &tokens, &Outcome::Ack);
        acked >= 3
    });
    if !is_worked_off {
        return;
    }
    for _ in 0..QUESTIONS {
        world.steps(20);
        let _given_away = world.acquire(old, &topic, 3);
    }
    world.heal();
    world.finish();
}

/// A leader whose clock is an hour ahead records failed attempts, and is killed. The messages must wait for the
/// configured back-off, not for the whole hour.
pub fn rest_by_a_wrong_clock(world: &mut World) {
    let Some((topic, [wrong, ..])) = world.prepare() else { return };
    world.host(wrong).clock_ahead_ms = 3_600_000;
    if !world.make_queue(wrong, &topic) {
        return;
    }
    let mut failed = 0;
    let have_failed = world.until("the messages fail", |world| {
        let tokens = world.acquire(wrong, &topic, 1);
        failed += tokens.len();
        let reason = Reason::new("it went wrong");
        world.settle(wrong, &topic, 1, &tokens, &Outcome::Fail { reason, retry_after_ms: Some(100) });
        failed >= 3
    });
    if !have_failed || !world.until("all know of it", World::have_caught_up) {
        return;
    }
    world.crash(wrong, CrashMode::KeepAll);
    let mut acked = 0;
    world.until("the messages are given again", |world| {
        let Some(new) = world.leader().filter(|new| *new != wrong) else { return false };
        let tokens = world.acquire(new, &topic, 2);
        acked += tokens.len();
        world.settle(new, &topic, 2, &tokens, &Outcome::Ack);
        acked >= 3
    });
    world.heal();
    world.finish();
}

impl World {
    fn make_queue(&mut self, to: Machine, topic: &Topic) -> bool {
        let (group, config) = (group(), QueueConfig::default());
        let request = || Request::MakeQueue {
            topic: topic.0.clone(),
            partition: 0,
            group: group.clone(),
            config: Box::new(config),
        };
        self.history.note(Kind::QueueMade { queue: queue(topic), settings: translation::settings(&config) });
        self.until("the queue is made", |world| matches!(world.ask(to, request()), Some(Response::Done)))
    }

    fn acquire(&mut self, to: Machine, topic: &Topic, worker: u32) -> Vec<AckToken> {
        let op = self.history.invoke(Call::Acquire { queue: queue(topic), worker });
        let answer = self
            .ask(to, in_queue(topic, Command::Acquire { worker: name_of(worker), max: 10, terms: Default::default() }));
        crate::trace::note!("machine {to} answered a request for messages: {answer:?}");
        let Some(Response::Queue(Answer::Acquire(acquired))) = answer else { return Vec::new() };
        self.history.done(op, translation::leased(&acquired));
        acquired.leases.into_iter().map(|lease| lease.token).collect()
    }

    fn settle(&mut self, to: Machine, topic: &Topic, worker: u32, tokens: &[AckToken], outcome: &Outcome) {
        let outcomes: Vec<(AckToken, Outcome)> = tokens.iter().map(|token| (*token, outcome.clone())).collect();
        let call = Call::Settle { queue: queue(topic), worker, outcomes: translation::outcomes(&outcomes) };
        let op = self.history.invoke(call);
        let answer = self.ask(to, in_queue(topic, Command::Settle { worker: name_of(worker), outcomes }));
        let reply = match answer {
            Some(Response::Queue(Answer::Settle(Ok(results)))) => Reply::Answer(results),
            _ => Reply::Unknown,
        };
        self.history.replied(op, &reply, |results| Some(translation::settled(results)));
    }
}

fn group() -> GroupId {
    GroupId::new("queue-0").unwrap()
}

fn queue((_, partition): &Topic) -> Queue {
    Queue { group: 0, partition: named(*partition) }
}

fn name_of(worker: u32) -> WorkerId {
    WorkerId::new(&format!("worker-{worker}")).unwrap()
}

fn in_queue((topic, _): &Topic, command: Command) -> Request {
    Request::Queue { topic: topic.clone(), partition: 0, group: group(), command }
}
