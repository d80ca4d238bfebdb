//! A transaction of AMQP counts as a whole or not at all, with sends and acks in several queues, under faults.

use std::cell::Cell;
use std::collections::BTreeSet;

use futures_util::future::join_all;
use highwater_amqp_wire::amqp10::State;
use highwater_tests::Dice;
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
