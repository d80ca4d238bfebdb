//! A publisher and a worker on each node, under faults that follow from the seed.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use futures_util::future::join_all;
use highwater_tests::Dice;
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, pass_seconds};
use super::drivers::{Driver, Outcome, QUEUE, Scene};
use super::machine::Power;
use super::promises::LEASE_SECONDS;

const FAULTS: usize = 6;

/// What clients were told about one message.
#[derive(Debug, Default)]
struct Fate {
    published: Option<Outcome>,
    /// The start of the last request that got it.
    taken_at: Option<Instant>,
    /// The first confirmation of an ack.
    acked_at: Option<Instant>,
    may_be_acked: bool,
}

#[derive(Default)]
struct Run {
    fates: RefCell<BTreeMap<String, Fate>>,
    is_over: Cell<bool>,
}

pub(super) async fn random_faults_lose_and_repeat_nothing(scene: &Scene) {
    let (run, dice) = (Run::default(), |number: usize| Dice::new(scene.cluster.seed).fork(100 + number as u64));
    let publishers = (0..3).map(|node| run.publish(scene.client_at(node, &format!("p{node}")), node, dice(node)));
    let workers = (0..3).map(|node| run.work(scene.client_at(node, &format!("w{node}")), dice(3 + node)));
    tokio::join!(join_all(publishers), join_all(workers), async {
        cause_faults(&scene.cluster, dice(6)).await;
        run.is_over.set(true);
    });
    pass_seconds(LEASE_SECONDS).await;
    let mut last = scene.client("last");
    while let (began, Some(taken)) = (Instant::now(), last.take_within(10).await) {
        run.note(&taken.body, began, Some(last.settle(&taken, true).await));
    }
    let fates = run.fates.into_inner();
    for (body, fate) in &fates {
        assert!(fate.published != Some(Outcome::Done) || fate.may_be_acked, "{body} is lost: {fate:?}");
        assert!(fate.published != Some(Outcome::Refused) || fate.taken_at.is_none(), "{body} was refused: {fate:?}");
        assert!(fate.acked_at.is_none() || fate.taken_at <= fate.acked_at, "{body} came after its ack: {fate:?}");
    }
    assert!(fates.values().filter(|fate| fate.acked_at.is_some()).count() > 30, "too little work was done");
}

async fn cause_faults(cluster: &Cluster, mut dice: Dice) {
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
    async fn publish(&self, mut client: Box<dyn Driver>, node: usize, mut dice: Dice) {
        for body in (0..).map(|number| format!("{node}.{number}")).take_while(|_| !self.is_over.get()) {
            let outcome = client.publish(&body).await;
            self.fates.borrow_mut().entry(body).or_default().published = Some(outcome);
            sleep(dice.millis(10, 600)).await;
        }
    }

    async fn work(&self, mut client: Box<dyn Driver>, mut dice: Dice) {
        while !self.is_over.get() {
            let (began, taken) = (Instant::now(), client.take().await);
            sleep(dice.millis(10, 300)).await;
            if let Some(taken) = taken {
                let is_ack = dice.percent(90);
                let outcome = client.settle(&taken, is_ack).await;
                self.note(&taken.body, began, is_ack.then_some(outcome));
            }
        }
    }

    fn note(&self, body: &str, taken_at: Instant, ack: Option<Outcome>) {
        let mut fates = self.fates.borrow_mut();
        let fate = fates.entry(body.to_owned()).or_default();
        fate.taken_at = fate.taken_at.max(Some(taken_at));
        fate.acked_at = fate.acked_at.or((ack == Some(Outcome::Done)).then(Instant::now));
        fate.may_be_acked |= ack.is_some_and(|outcome| outcome != Outcome::Refused);
    }
}
