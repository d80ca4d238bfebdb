//! A publisher and a worker on each node, under faults that follow from the seed. The history checker judges what they saw.

use std::cell::{Cell, RefCell};

use futures_util::future::join_all;
use highwater_tests::Dice;
use highwater_tests::history::{Event, Finding, Job, Kind, check};
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, pass_seconds};
use super::drivers::{Driver, Outcome, QUEUE, Scene};
use super::machine::Power;
use super::promises::LEASE_SECONDS;

const FAULTS: usize = 6;

pub(super) struct Run {
    began: Instant,
    events: RefCell<Vec<Event>>,
    pub(super) is_over: Cell<bool>,
}

pub(super) async fn random_faults_lose_and_repeat_nothing(scene: &Scene) {
    let (findings, acks) = work_during(scene, 600, cause_faults(&scene.cluster)).await;
    assert_eq!(findings, []);
    assert!(acks > 30, "only {acks} acks were confirmed");
}

/// Returns what is wrong with the history, and the number of confirmed acks.
pub(super) async fn work_during(
    scene: &Scene,
    pause_ms_max: u64,
    faults: impl Future<Output = ()>,
) -> (Vec<Finding>, usize) {
    let (run, dice) = (Run::new(), |number: usize| Dice::new(scene.cluster.seed).fork(100 + number as u64));
    let publishers =
        (0..3).map(|node| run.publish(scene.client_at(node, &format!("p{node}")), node, dice(node), pause_ms_max));
    let workers = (0..3).map(|node| run.work(scene.client_at(node, &format!("w{node}")), node as u32, dice(3 + node)));
    tokio::join!(join_all(publishers), join_all(workers), async {
        faults.await;
        run.is_over.set(true);
    });
    pass_seconds(LEASE_SECONDS).await;
    let mut last = scene.client("last");
    while let ((), Some(taken)) = (run.job(Job::Asking { worker: 3 }), last.take_within(10).await) {
        run.job(Job::Taken { worker: 3, job: taken.body.clone() });
        run.job(Job::Acked { told: last.settle(&taken, true).await, job: taken.body });
    }
    run.conclude(|kind| matches!(kind, Kind::Job(Job::Acked { told: Outcome::Done, .. })))
}

pub(super) async fn cause_faults(cluster: &Cluster) {
    let mut dice = Dice::new(cluster.seed).fork(106);
    for _ in 0..FAULTS {
        sleep(dice.millis(500, 3_000)).await;
        let node = cluster.leader(QUEUE).filter(|_| dice.percent(50)).unwrap_or_else(|| dice.index(3));
        match dice.below(6) {
            0 => cluster.set(node, Power::Off),
            1 => cluster.set(node, Power::Frozen),
            2 => cluster.cut(node, (node + 1) % 3),
            3 => (1..3).for_each(|step| cluster.cut(node, (node + step) % 3)),
            4 => cluster.lead(QUEUE, (node + 1) % 3).await,
            _ => {
                // What the node has sent meanwhile arrives after its successor's work.
                cluster.cut(node, (node + 1 + dice.index(2)) % 3);
                sleep(dice.millis(100, 700)).await;
                cluster.set(node, Power::Frozen);
            }
        }
        sleep(dice.millis(500, 5_000)).await;
        cluster.mend().await;
    }
}

impl Run {
    pub(super) fn new() -> Self {
        Self { began: Instant::now(), events: RefCell::default(), is_over: Cell::new(false) }
    }

    pub(super) fn note(&self, kind: Kind) {
        self.events.borrow_mut().push(Event { at_us: self.began.elapsed().as_micros() as u64, kind });
    }

    pub(super) fn conclude(self, is_counted: fn(&Kind) -> bool) -> (Vec<Finding>, usize) {
        self.note(Kind::Concluded);
        let events = self.events.into_inner();
        (check(&events), events.iter().filter(|event| is_counted(&event.kind)).count())
    }

    fn job(&self, job: Job) {
        self.note(Kind::Job(job));
    }

    async fn publish(&self, mut client: Box<dyn Driver>, node: usize, mut dice: Dice, pause_ms_max: u64) {
        for job in (0..).map(|number| format!("{node}.{number}")).take_while(|_| !self.is_over.get()) {
            self.job(Job::Published { told: client.publish(&job).await, job });
            sleep(dice.millis(10, pause_ms_max)).await;
        }
    }

    async fn work(&self, mut client: Box<dyn Driver>, worker: u32, mut dice: Dice) {
        while !self.is_over.get() {
            self.job(Job::Asking { worker });
            let taken = client.take().await.inspect(|taken| self.job(Job::Taken { worker, job: taken.body.clone() }));
            sleep(dice.millis(10, 300)).await;
            match taken {
                Some(taken) if dice.percent(90) => {
                    self.job(Job::Acked { told: client.settle(&taken, true).await, job: taken.body })
                }
                Some(taken) => drop(client.settle(&taken, false).await),
                None => {}
            }
        }
    }
}
