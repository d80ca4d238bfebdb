//! A client of AMQP 1.0. It takes messages by draining one credit, and settles in transactions, because only a commit
//! confirms an ack.

use async_trait::async_trait;
use highwater_amqp_wire::amqp10::{Map, State};
use highwater_net::Stream;

use super::{Cluster, Driver, Outcome, QUEUE, Taken, amqp};
use crate::amqp::session::Session;

struct Amqp10 {
    cluster: Cluster,
    node: usize,
    session: Option<Session>,
}

pub(in crate::conformance) fn new(cluster: Cluster, node: usize, _name: &str) -> Box<dyn Driver> {
    Box::new(Amqp10 { cluster, node, session: None })
}

/// Returns `None` if the node does not accept the connection.
pub(in crate::conformance) async fn connect(cluster: &Cluster, node: usize) -> Option<Session> {
    Session::begin(Stream::tunnel(cluster.connect(node, "amqp")?), &cluster.plain_login(), None).await
}

pub(in crate::conformance) fn outcome_of(state: Option<State>) -> Outcome {
    match state {
        Some(State::Accepted) => Outcome::Done,
        Some(_) => Outcome::Refused,
        None => Outcome::Unknown,
    }
}

impl Amqp10 {
    async fn call<T>(&mut self, call: impl AsyncFnOnce(&mut Session) -> Option<T>) -> Option<T> {
        let mut session = match self.session.take() {
            Some(session) => session,
            None => connect(&self.cluster, self.node).await?,
        };
        call(&mut session).await.inspect(|_| self.session = Some(session))
    }
}

fn address() -> String {
    format!("/queues/{QUEUE}")
}

#[async_trait(?Send)]
impl Driver for Amqp10 {
    fn group(&self) -> &'static str {
        "amqp"
    }

    async fn declare(&mut self) {
        amqp::new(self.cluster.clone(), self.node, "").declare().await;
    }

    async fn publish(&mut self, body: &str) -> Outcome {
        outcome_of(self.call(async |session| session.publish(&address(), body, None).await).await)
    }

    async fn take(&mut self) -> Option<Taken> {
        let (id, body) = self.call(async |session| session.take(&address()).await).await??;
        Some(Taken { body, receipt: id.to_string() })
    }

    async fn settle(&mut self, taken: &Taken, is_ack: bool) -> Outcome {
        let failure = State::Modified { is_failed: true, is_undeliverable_here: false, annotations: Map::default() };
        let outcome = if is_ack { State::Accepted } else { failure };
        let commit = async |session: &mut Session| {
            let transaction = session.declare().await?;
            session.settle(taken.receipt.parse().unwrap(), outcome, &transaction).await?;
            session.commit(&transaction).await
        };
        outcome_of(self.call(commit).await)
    }
}
