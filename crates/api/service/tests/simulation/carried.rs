//! A queue that frees what is acked, under the same faults as the other runs, except jumps of the clock.
//!
//! Most messages are large, and acked at once. The small ones between them share a key, and stay until the faults are over: some
//! behind one that keeps failing, and some delayed, in greater number than the window holds. By then every replica must have
//! freed the large ones, and the small ones must come once each, in order, with their offsets and attempts.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use highwater_broker::partition::{Acks, Conditions, PartitionHandle};
use highwater_groups::queue::{
    Answer, Backoff, Command, Lease, Order, Outcome, QueueConfig, Reason, Settled, WorkerId,
};
use highwater_types::batch::{BatchBuilder, Compression, ValidBatch};
use highwater_types::{Offset, Timestamp};

use crate::host::{Entrance, START_MS};
use crate::transactions::STUCK_MS;
use crate::transactions::clients::{Clients, located, queue};
use crate::world::World;

const FAULTS_MS: u64 = 14_000;
const LARGE_BYTES: usize = 20_000;
/// The kinds of messages, in their order within a batch. They are also the keys.
const KINDS: [&str; 4] = ["large", "delayed", "delayed", "failing"];

#[derive(Default)]
struct Run {
    clients: Clients,
    /// The start of the value of each message that is known to be stored.
    stored: RefCell<BTreeMap<Offset, String>>,
    /// The messages for which an ack was sent, and those for which it was confirmed.
    acked: RefCell<(BTreeSet<Offset>, BTreeSet<Offset>)>,
    /// The last message of each kind that was delivered, with its confirmed failures.
    last: RefCell<BTreeMap<String, (Offset, u32)>>,
    is_draining: Cell<bool>,
}

fn jobs(node: &Entrance) -> Option<PartitionHandle> {
    node.router.open_partition(located(node, ("jobs", 0))?)
}

fn worker() -> WorkerId {
    WorkerId::new("worker").unwrap()
}

pub fn live(world: &mut World) {
    if !world.form() {
        return;
    }
    let run = Rc::new(Run::default());
    let wait = |world: &mut World, what: &str, holds: &dyn Fn(&mut World) -> bool| {
        if !run.clients.within(world, STUCK_MS, holds) && !world.history.is_violated() {
            world.history.object("carried_messages", format!("not in time: {what}"));
        }
    };
    let prepared = world.local.spawn_local(Rc::clone(&run).prepare(world.hosts.len() as u32));
    wait(world, "the queue is created", &|_| prepared.is_finished());
    let due = Timestamp::from_ms(START_MS + (world.now + FAULTS_MS + 8_000).cast_signed());
    let producer = world.local.spawn_local(Rc::clone(&run).produce(due));
    world.local.spawn_local(Rc::clone(&run).work());
    world.begin_faults();
    run.clients.within(world, FAULTS_MS, &|_| false);
    world.heal();
    wait(world, "enough is stored", &|_| run.stored.borrow().len() >= 300);
    run.clients.is_ending.set(true);
    let all = |holds: &dyn Fn(PartitionHandle) -> bool| {
        run.clients.nodes.borrow().iter().all(|node| jobs(node).is_some_and(holds))
    };
    wait(world, "the large messages are freed", &|world| {
        producer.is_finished() && world.have_caught_up() && all(&|replica| replica.size_bytes() < 400_000)
    });
    run.is_draining.set(true);
    wait(world, "every message is delivered", &|_| {
        run.stored.borrow().keys().all(|at| run.acked.borrow().0.contains(at))
    });
    wait(world, "the empty queue is small", &|_| all(&|replica| replica.size_bytes() < 32 << 10));
}

impl Run {
    async fn prepare(self: Rc<Self>, replicas: u32) {
        let settings = [("retention.queues", "interest"), ("retention.ms", "-1"), ("segment.ms", "1000")];
        self.clients.create_topic("jobs", 1, replicas, &settings).await;
        let config = QueueConfig {
            lease_ms: 1_000,
            order: Order::Key,
            backoff: Backoff::Fixed { pause_ms: 300 },
            retries_without_limit: true,
            breaker: None,
            entries_max: 100,
            ..QueueConfig::default()
        };
        let create = |node: Entrance| async move { jobs(&node)?.queues().create(&queue(), config, false).await.ok() };
        self.clients.ask(10_000, create).await.unwrap();
    }

    async fn produce(self: Rc<Self>, due: Timestamp) {
        let due = due.as_ms().to_string();
        for number in (0..).take_while(|_| !self.clients.is_ending.get()) {
            // Messages that wait for a key take room in the window, so they are few.
            let kinds = if number % 10 == 0 && number < 100 { &KINDS[..] } else { &KINDS[..3] };
            let mut builder = BatchBuilder::new(Compression::None);
            for kind in kinds {
                let value = format!("{kind} {number}{}", " ".repeat(if *kind == "large" { LARGE_BYTES } else { 0 }));
                let headers = [("deliver-at", (*kind == "delayed").then_some(due.as_bytes()))];
                builder
                    .append(Timestamp::from_ms(START_MS), Some(kind.as_bytes()), Some(value.as_bytes()), &headers)
                    .unwrap();
            }
            let batch = builder.finish().unwrap();
            let append = |node: Entrance| {
                let batch = ValidBatch::check(batch.clone(), usize::MAX).unwrap();
                async move {
                    jobs(&node)?
                        .append_from(Conditions::default(), batch, Acks::Quorum, None)
                        .await
                        .ok()?
                        .await
                        .ok()?
                        .base_offset
                }
            };
            if let Some(base) = self.clients.ask(3, append).await {
                (0..).zip(kinds).for_each(|(place, kind)| {
                    self.note_stored(base.saturating_add(place), &format!("{kind} {number}"))
                });
            }
            tokio::time::sleep(Duration::from_millis(40)).await;
        }
    }

    fn note_stored(&self, offset: Offset, value: &str) {
        assert_eq!(
            self.stored.borrow_mut().entry(offset).or_insert(value.to_owned()),
            value,
            "the message at {offset} has changed"
        );
    }

    async fn work(self: Rc<Self>) {
        let take = |node: Entrance| async move {
            let handle = jobs(&node)?;
            let lease = handle.queues().acquire(&queue(), worker(), 1, Default::default()).await.ok()?.leases.pop()?;
            let (records, _) = handle.records_within(&[lease.offset], usize::MAX, Duration::MAX).await.ok()?;
            handle.queues().confirm_leader().await.ok()?;
            Some((lease, records.into_iter().next()))
        };
        loop {
            if let Some((lease, record)) = self.clients.ask(3, take).await {
                let value = record.expect("an unfinished message has its record").value.unwrap();
                self.settle(lease, std::str::from_utf8(&value).unwrap().trim_end()).await;
            }
        }
    }

    async fn settle(&self, Lease { offset, token, attempt, .. }: Lease, value: &str) {
        self.note_stored(offset, value);
        assert!(!self.acked.borrow().1.contains(&offset), "{offset} is delivered after its ack");
        let kind = value.split(' ').next().unwrap();
        let before = self.last.borrow_mut().insert(kind.to_owned(), (offset, attempt - 1));
        assert!(before <= Some((offset, attempt - 1)), "attempt {attempt} of {offset} ({kind}) comes after {before:?}");
        let fails = kind == "failing" && !self.is_draining.get();
        self.acked.borrow_mut().0.extend((!fails).then_some(offset));
        let settle = |node: Entrance| async move {
            let outcome =
                if fails { Outcome::Fail { reason: Reason::new("later"), retry_after_ms: None } } else { Outcome::Ack };
            jobs(&node)?
                .queues()
                .ask(&queue(), Command::Settle { worker: worker(), outcomes: vec![(token, outcome)] })
                .await
                .ok()
        };
        let Some(Answer::Settle(Ok(results))) = self.clients.ask(3, settle).await else { return };
        match results[0] {
            Ok(Settled::Acked) => drop(self.acked.borrow_mut().1.insert(offset)),
            Ok(Settled::WillRetry { attempts, .. }) => {
                self.last.borrow_mut().insert(kind.to_owned(), (offset, attempts));
            }
            _ => {}
        }
    }
}
