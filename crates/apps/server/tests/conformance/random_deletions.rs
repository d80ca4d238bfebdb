//! Combines protocols, settings, second readers and faults as the seed says. The history checker judges what each group got.

use highwater_amqp_wire::Method;
use highwater_proto::v1;
use highwater_routing::table::{Table, Value as Argument};
use highwater_tests::Dice;
use highwater_tests::history::{Finding, Keeping, Kind};
use serde_json::{Value, json};

use super::amqp_queues::{bind_to_fanout, declare_with};
use super::cluster::{Cluster, pass_seconds, simulate_seed};
use super::deletions::{AUDIT, TARGET, at_least_once, commit, deleted, reject_next};
use super::drivers::{Driver, NewDriver, Outcome, QUEUE, amqp, grpc, http, redis, share, sqs};
use super::full_disks::{enlarge, fill};
use super::machine::Power;
use super::policies::set_policy;
use super::random::Run;
use crate::amqp::harness::get;

/// A second queue group, which works only at the end.
const ARCHIVE: &str = "archive";
const ROUNDS: usize = 3;
/// Longer than the limits below, and the rounds of maintenance that apply them.
const ROUND_SECONDS: u64 = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Queue {
    /// An AMQP queue that gets a dead-letter exchange only at the end.
    Discarding,
    /// An AMQP queue whose dead-letter exchange gets a route only at the end.
    AtLeastOnce,
    /// An AMQP queue with a time to live.
    Expiring,
    Sqs,
    /// An ordinary topic or a stream, with `retention.queues`.
    Freeing,
    Compacted,
}

const QUEUES: [(Queue, NewDriver); 9] = [
    (Queue::Discarding, amqp::new),
    (Queue::AtLeastOnce, amqp::new),
    (Queue::Expiring, amqp::new),
    (Queue::Sqs, sqs::new),
    (Queue::Freeing, grpc::new),
    (Queue::Freeing, redis::new),
    (Queue::Freeing, share::new),
    (Queue::Compacted, http::new),
    (Queue::Compacted, share::new),
];

#[test]
fn random_settings_readers_and_faults_delete_nothing_unfinished() {
    for seed in super::cluster::seeds(QUEUES.len()) {
        simulate_seed(seed, 3, async |cluster| assert_eq!(combine(cluster).await.0, []));
    }
}

/// Returns what is wrong with the history, and the number of messages that groups have found.
pub(super) async fn combine(cluster: &Cluster) -> (Vec<Finding>, usize) {
    let (queue, new) = QUEUES[cluster.seed as usize % QUEUES.len()];
    let mut trial = Trial {
        cluster,
        run: Run::new(),
        dice: Dice::new(cluster.seed).fork(200),
        queue,
        new,
        groups: Vec::new(),
        chosen: Vec::new(),
        published: 0,
        read_below: 0,
    };
    trial.declare().await;
    for _ in 0..ROUNDS {
        trial.change_setting().await;
        trial.publish().await;
        trial.work().await;
        trial.wait_under_fault().await;
    }
    trial.drain().await;
    trial.run.conclude(|kind| matches!(kind, Kind::Keeping(Keeping::Found { .. })))
}

struct Trial<'a> {
    cluster: &'a Cluster,
    run: Run,
    dice: Dice,
    queue: Queue,
    new: NewDriver,
    /// The readers of the topic. The first is that of the driver.
    groups: Vec<&'static str>,
    /// The groups that may lose messages, each with a reason.
    chosen: Vec<(&'static str, &'static str)>,
    published: u32,
    /// The committed offset of the consumer group.
    read_below: u64,
}

impl Trial<'_> {
    fn client(&mut self) -> Box<dyn Driver> {
        (self.new)(self.cluster.clone(), 2, &format!("client-{}", self.dice.roll()))
    }

    fn found(&self, group: &str, body: &str) -> u32 {
        let message = body.split('#').nth(1).unwrap().parse().unwrap();
        self.run.note(Kind::Keeping(Keeping::Found { group: group.into(), message }));
        message
    }

    fn let_all_lose(&mut self, reason: &'static str) {
        self.chosen.extend(self.groups.iter().map(|group| (*group, reason)));
    }

    async fn declare(&mut self) {
        let mut client = self.client();
        match self.queue {
            Queue::AtLeastOnce => drop(declare_with(self.cluster, QUEUE, at_least_once()).await),
            Queue::Expiring => {
                declare_with(self.cluster, QUEUE, Table::from([("x-message-ttl", Argument::I32(5_000))])).await;
                self.chosen.push((client.group(), "expired"));
            }
            _ => client.declare().await,
        }
        self.cluster.lead(QUEUE, 0).await;
        self.cluster.configure(QUEUE, &[("segment.ms", "2s")]).await;
        self.groups.push(client.group());
        if self.dice.percent(40) {
            let settings = v1::QueueSettings::default();
            self.cluster.set_queue(QUEUE, ARCHIVE, settings).await.unwrap();
            self.groups.push(ARCHIVE);
        }
        if self.dice.percent(60) {
            commit(self.cluster, 0).await;
            self.groups.push(AUDIT);
        }
        if self.queue == Queue::Compacted {
            self.cluster.configure(QUEUE, &[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1s")]).await;
            self.let_all_lose("compaction");
        }
        println!("{:?} with {:?}", self.queue, self.groups);
    }

    async fn change_setting(&mut self) {
        match self.dice.below(10) {
            0..3 => {
                // It is refused where it would cost another group its messages.
                let request = format!("PUT /v1/queues/{QUEUE}/{}/history", self.groups[0]);
                println!("history: {:?}", self.cluster.http(2, &request, "", &json!({"keep": "3s"})).await);
            }
            3..5 => {
                println!("retention.ms");
                self.cluster.configure(QUEUE, &[("retention.ms", "3s")]).await;
                if matches!(self.queue, Queue::Freeing | Queue::Compacted) {
                    self.chosen.push((AUDIT, "retention"));
                }
            }
            5 => {
                println!("retention.bytes");
                self.cluster.configure(QUEUE, &[("retention.bytes", "0")]).await;
                self.let_all_lose("retention");
            }
            _ => {}
        }
    }

    async fn publish(&mut self) {
        let mut client = self.client();
        // A large backlog is more than a queue saves outside its log.
        let (count, bytes) = if self.dice.percent(25) { (12, 900_000) } else { (self.dice.between(2..=6), 40_000) };
        for _ in 0..count {
            self.published += 1;
            let body = format!("#{}#{}", self.published, "x".repeat(bytes));
            if self.queue == Queue::Compacted {
                let key = self.dice.below(3);
                self.cluster.ask(&format!("POST /v1/topics/{QUEUE}/messages?key={key}"), json!(body)).await;
            } else {
                client.publish_all(&[&body]).await;
            }
            for group in &self.groups {
                self.run.note(Kind::Keeping(Keeping::Confirmed { group: (*group).into(), message: self.published }));
            }
        }
    }

    async fn work(&mut self) {
        if matches!(self.queue, Queue::Discarding | Queue::AtLeastOnce)
            && let Some(body) = reject_next(self.cluster).await
        {
            let message = self.found(self.groups[0], &body);
            self.run.note(Kind::Keeping(match self.queue {
                Queue::AtLeastOnce => Keeping::Confirmed { group: TARGET.into(), message },
                _ => Keeping::Discarded { group: TARGET.into(), message },
            }));
        }
        let count = *self.dice.pick(&[0, 1, usize::MAX]);
        self.ack(count).await;
        if self.groups.contains(&AUDIT) && self.dice.percent(30) {
            self.read_as_consumer().await;
        }
    }

    async fn ack(&mut self, count_max: usize) {
        let mut client = self.client();
        for _ in 0..count_max {
            let Some(taken) = client.take_within(2).await else { break };
            self.found(client.group(), &taken.body);
            // A limit may have taken the message meanwhile.
            assert!(client.settle(&taken, true).await == Outcome::Done || !self.chosen.is_empty());
        }
    }

    async fn read_as_consumer(&mut self) {
        loop {
            let leader = self.cluster.leader(QUEUE).unwrap();
            let marks = self.cluster.replica(leader, QUEUE).unwrap().watermarks();
            self.read_below = self.read_below.max(marks.log_start.get());
            if self.read_below >= marks.committed.get() {
                return commit(self.cluster, self.read_below).await;
            }
            let request = format!("GET /v1/topics/{QUEUE}/0/messages?from={}", self.read_below);
            // The start of the log may pass the offset during the request.
            if let Some((200, page)) = self.cluster.http(2, &request, "", &Value::Null).await {
                self.found_all(AUDIT, &page);
                self.read_below = page["next_offset"].as_u64().unwrap();
            }
        }
    }

    /// Returns whether an answer of the HTTP API has messages.
    fn found_all(&self, group: &str, page: &Value) -> bool {
        let messages = page["messages"].as_array().unwrap();
        messages.iter().for_each(|message| _ = self.found(group, message["value"].as_str().unwrap()));
        !messages.is_empty()
    }

    async fn wait_under_fault(&mut self) {
        let node = self.dice.index(3);
        match self.dice.below(8) {
            0..3 => {
                println!("all disks are full");
                fill(self.cluster, &[0, 1, 2]).await;
            }
            3 => {
                println!("disk {node} is full");
                fill(self.cluster, &[node]).await;
            }
            4 => self.cluster.set(node, Power::Off),
            5 => self.cluster.set(node, Power::Frozen),
            6 => self.cluster.cut(node, (node + 1) % 3),
            _ => {}
        }
        pass_seconds(ROUND_SECONDS).await;
        enlarge(self.cluster);
        self.cluster.mend().await;
        pass_seconds(3).await;
        // Each replica deletes by itself, so each has to show what it has kept.
        self.cluster.lead(QUEUE, node).await;
    }

    /// Lets each group take all that it can.
    async fn drain(&mut self) {
        self.ack(usize::MAX).await;
        if self.groups.contains(&ARCHIVE) {
            let receive = format!("POST /v1/queues/{QUEUE}/{ARCHIVE}/receive");
            while self.found_all(ARCHIVE, &self.cluster.ask(&receive, json!({"max": 100, "wait": "1s"})).await) {}
        }
        if self.groups.contains(&AUDIT) {
            self.read_as_consumer().await;
        }
        if matches!(self.queue, Queue::Discarding | Queue::AtLeastOnce) {
            self.drain_dead_letters().await;
        }
        self.chosen.sort_unstable();
        self.chosen.dedup();
        for (group, reason) in self.chosen.iter().copied() {
            let counted = if group == AUDIT { None } else { Some(deleted(self.cluster, group, reason).await) };
            self.run.note(Kind::Keeping(Keeping::Chosen { group: group.into(), reason: reason.into(), counted }));
        }
    }

    async fn drain_dead_letters(&self) {
        let mut client = declare_with(self.cluster, TARGET, Table::default()).await;
        bind_to_fanout(&mut client, TARGET).await;
        set_policy(self.cluster, QUEUE, json!({"dead-letter-exchange": "amq.fanout"})).await;
        pass_seconds(5).await;
        while let Method::BasicGetOk { .. } = client.call(get(TARGET)).await {
            self.found(TARGET, &String::from_utf8(client.body().await).unwrap());
        }
    }
}
