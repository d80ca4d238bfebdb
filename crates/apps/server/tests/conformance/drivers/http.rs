//! A polling worker of the HTTP API.

use async_trait::async_trait;
use highwater_proto::v1;
use serde_json::{Value, json};

use super::{Cluster, Driver, Outcome, QUEUE, Taken};

pub(in crate::conformance) const GROUP: &str = "workers";

struct Worker(Cluster, usize, String);

pub(in crate::conformance) fn new(cluster: Cluster, node: usize, name: &str) -> Box<dyn Driver> {
    Box::new(Worker(cluster, node, name.to_owned()))
}

impl Worker {
    async fn call(&self, action: &str, body: Value) -> Option<(u16, Value)> {
        self.0.http(self.1, &format!("POST /v1/queues/{QUEUE}/{GROUP}/{action}"), "", &body).await
    }
}

/// Creates a topic that frees what its group has acked, as those of AMQP and SQS do.
pub(super) async fn create_queue(cluster: &Cluster) {
    cluster.ask("POST /v1/topics", json!({"name": QUEUE})).await;
    let set = [("retention.queues".to_owned(), format!("ack:{GROUP}"))].into();
    cluster.alter(v1::AlterTopicRequest { name: QUEUE.into(), set, ..Default::default() }).await;
    cluster.set_queue(QUEUE, GROUP, v1::QueueSettings { attempts_max: Some(100), ..Default::default() }).await.unwrap();
}

fn outcome_of(problem: &Value) -> Outcome {
    if problem.to_string().contains(r#""outcome":"unknown""#) { Outcome::Unknown } else { Outcome::Refused }
}

#[async_trait(?Send)]
impl Driver for Worker {
    fn group(&self) -> &'static str {
        GROUP
    }

    async fn declare(&mut self) {
        create_queue(&self.0).await;
    }

    async fn publish(&mut self, body: &str) -> Outcome {
        match self.0.http(self.1, &format!("POST /v1/topics/{QUEUE}/messages"), "", &json!(body)).await {
            Some((201, _)) => Outcome::Done,
            Some((_, problem)) => outcome_of(&problem),
            None => Outcome::Unknown,
        }
    }

    async fn take(&mut self) -> Option<Taken> {
        let message = &self.call("receive", json!({"worker": self.2})).await?.1["messages"][0];
        Some(Taken { receipt: message["lease"].as_str()?.into(), body: message["value"].as_str().unwrap().into() })
    }

    async fn settle(&mut self, taken: &Taken, is_ack: bool) -> Outcome {
        match self.call("settle", json!({if is_ack { "ack" } else { "fail" }: [taken.receipt]})).await {
            Some((200, answer)) if answer["results"][0]["already_done"] == true => Outcome::Unknown,
            Some((200, answer)) if answer["results"][0]["error"].is_null() => Outcome::Done,
            Some((_, problem)) => outcome_of(&problem),
            None => Outcome::Unknown,
        }
    }
}
