//! A transaction of AMQP counts as a whole or not at all, with sends and acks in several queues, under faults.

use std::cell::Cell;
use std::collections::BTreeSet;

use futures_util::future::join_all;
use highwater_amqp_wire::amqp10::State;
use highwater_groups::queue::{Answer, Command, GroupId, WorkerId};
use highwater_groups::transaction::{Producer, Transaction, TransactionalId};
use highwater_routing::topology::QUEUE_GROUP;
use highwater_tests::Dice;
use highwater_types::{ProducerEpoch, ProducerId};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::cluster::{Cluster, pass_seconds, simulate};
use super::drivers::{Outcome, QUEUE, amqp, amqp10};
use super::random::cause_faults;
use crate::amqp::session::Session;

const SOURCES: [&str; 2] = [QUEUE, "more"];
const TARGETS: [&str; 2] = ["one", "other"];
const MESSAGES: usize = 150;

fn address(queue: &str) -> String {
    format!("/queues/{queue}")
}

/// Moves up to two messages of each source to both targets in one transaction, and returns them with the outcome.
async fn move_some(session: &mut Session) -> (Vec<String>, Outcome) {
    let mut bodies = Vec::new();
    let commit = async {
        let transaction = session.declare().await?;
        for source in SOURCES.repeat(2) {
            let Some((id, body)) = session.take(&address(source)).await? else { continue };
            session.settle(id, State::Accepted, &transaction).await?;
            for target in TARGETS {
                session.publish(&address(target), &body, Some(&transaction)).await?;
            }
            bodies.push(body);
        }
        session.commit(&transaction).await
    };
    let outcome = amqp10::outcome_of(commit.await);
    (bodies, outcome)
}

/// Returns the messages of the confirmed commits.
async fn keep_moving(cluster: &Cluster, node: usize, is_over: &Cell<bool>) -> Vec<String> {
    let mut dice = Dice::new(cluster.seed).fork(node as u64);
    let mut moved = Vec::new();
    let mut session = None;
    while !is_over.get() {
        sleep(dice.millis(10, 1_500)).await;
        let Some(open) = &mut session else {
            session = amqp10::connect(cluster, node).await;
            continue;
        };
        match move_some(open).await {
            (bodies, Outcome::Done) => moved.extend(bodies),
            (_, Outcome::Refused) => {}
            (_, Outcome::Unknown) => session = None,
        }
    }
    moved
}

async fn drain(session: &mut Session, queue: &str) -> Vec<String> {
    let mut bodies = Vec::new();
    while let Some((_, body)) = session.take(&address(queue)).await.unwrap() {
        bodies.push(body);
    }
    bodies.sort();
    bodies
}

#[test]
fn each_message_is_in_its_source_or_once_in_both_targets() {
    simulate(3, async |cluster| {
        let mut owner = amqp::connect(cluster, 0).await.unwrap();
        for (node, queue) in (0..3).cycle().zip([SOURCES, TARGETS].concat()) {
            owner.declare(queue).await;
            cluster.lead(queue, node).await;
        }
        let mut session = amqp10::connect(cluster, 0).await.unwrap();
        let mut published: Vec<String> = (0..MESSAGES).map(|number| number.to_string()).collect();
        for (body, source) in published.iter().zip(SOURCES.iter().cycle()) {
            assert_eq!(session.publish(&address(source), body, None).await, Some(State::Accepted));
        }
        let is_over = Cell::new(false);
        let (confirmed, ()) = tokio::join!(join_all((0..3).map(|node| keep_moving(cluster, node, &is_over))), async {
            cause_faults(cluster).await;
            is_over.set(true);
        });
        // The transactions of nodes that have failed end by their timeout.
        pass_seconds(120).await;

        let mut session = amqp10::connect(cluster, 0).await.unwrap();
        let mut found = drain(&mut session, TARGETS[0]).await;
        assert_eq!(found, drain(&mut session, TARGETS[1]).await);
        let confirmed = confirmed.concat();
        assert!(confirmed.len() > 20, "only {} messages were moved", confirmed.len());
        assert_eq!(BTreeSet::from_iter(&confirmed).len(), confirmed.len(), "two commits have acked one message");
        assert!(confirmed.iter().all(|body| found.contains(body)), "a confirmed commit is lost");
        for source in SOURCES {
            found.extend(drain(&mut session, source).await);
        }
        found.sort();
        published.sort();
        assert_eq!(found, published);
    });
}

/// A restore has this effect if the copy of the queue is newer than that of the coordinator.
async fn assert_an_unknown_reservation_ends(cluster: &Cluster) {
    amqp::connect(cluster, 0).await.unwrap().declare(QUEUE).await;
    cluster.lead(QUEUE, 1).await;
    let mut session = amqp10::connect(cluster, 0).await.unwrap();
    assert_eq!(session.publish(&address(QUEUE), "reserved", None).await, Some(State::Accepted));
    let partition = cluster.replica(1, QUEUE).unwrap();
    let queues = partition.queues();
    let group = GroupId::new(QUEUE_GROUP).unwrap();
    let worker = WorkerId::new("lost").unwrap();
    let acquire = || Command::Acquire { worker: worker.clone(), max: 1, terms: Default::default() };
    let token = loop {
        let Ok(Answer::Acquire(acquired)) = queues.ask(&group, acquire()).await else { panic!("no answer") };
        match acquired.leases.first() {
            Some(lease) => break lease.token,
            None => pass_seconds(1).await,
        }
    };
    let producer = Producer { id: ProducerId::new(77), epoch: ProducerEpoch::new(0) };
    let transaction = Box::new(Transaction { id: TransactionalId::new("lost").unwrap(), producer, number: 1 });
    queues.ask(&group, Command::Reserve { worker, tokens: vec![token], transaction }).await.unwrap();
    assert!(queues.with_image(|image| image.queue(&group).unwrap().reservations().count() == 1));
    cluster.lead(QUEUE, 2).await;

    pass_seconds(120).await;
    let mut session = amqp10::connect(cluster, 0).await.unwrap();
    assert_eq!(drain(&mut session, QUEUE).await, ["reserved"]);
}

#[test]
fn a_message_that_an_unknown_transaction_has_reserved_is_delivered_again() {
    for has_coordinators in [false, true] {
        simulate(3, async |cluster| {
            if has_coordinators {
                cluster.ask("POST /v1/topics", json!({"name": "other"})).await;
                cluster.ask("POST /v1/groups/g/commit", json!({"topic": "other", "partition": 0, "offset": 0})).await;
            }
            assert_an_unknown_reservation_ends(cluster).await;
        });
    }
}

#[test]
fn a_commit_finishes_no_message_whose_result_reaches_no_queue() {
    simulate(1, async |cluster| {
        let mut owner = amqp::connect(cluster, 0).await.unwrap();
        owner.declare(QUEUE).await;
        owner.declare("gone").await;
        let mut session = amqp10::connect(cluster, 0).await.unwrap();
        assert_eq!(session.publish(&address(QUEUE), "order", None).await, Some(State::Accepted));
        for target in ["/exchanges/amq.direct/unbound", "/queues/gone"] {
            let transaction = session.declare().await.unwrap();
            let (id, _) = session.take(&address(QUEUE)).await.unwrap().expect("the message has returned");
            session.settle(id, State::Accepted, &transaction).await.unwrap();
            session.publish(target, "invoice", Some(&transaction)).await.unwrap();
            if target == "/queues/gone" {
                cluster.ask("DELETE /api/queues/%2F/gone", Value::Null).await;
            }
            assert_eq!(amqp10::outcome_of(session.commit(&transaction).await), Outcome::Refused, "{target}");
        }
        assert_eq!(drain(&mut session, QUEUE).await, ["order"]);
    });
}
