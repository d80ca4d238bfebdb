//! A client of SQS.

use async_trait::async_trait;
use serde_json::{Value, json};

use super::{Cluster, Driver, Outcome, QUEUE, Taken};

pub(in crate::conformance) struct Sqs(pub Cluster, pub usize);

pub(in crate::conformance) fn new(cluster: Cluster, node: usize, _name: &str) -> Box<dyn Driver> {
    Box::new(Sqs(cluster, node))
}

impl Sqs {
    pub(in crate::conformance) async fn call(&self, action: &str, body: Value) -> (Outcome, Value) {
        match self.0.http(self.1, "POST /", &format!("X-Amz-Target: AmazonSQS.{action}\r\n"), &body).await {
            Some((200, answer)) => (Outcome::Done, answer),
            Some((400..500, error)) => (Outcome::Refused, error),
            _ => (Outcome::Unknown, Value::Null),
        }
    }
}

#[async_trait(?Send)]
impl Driver for Sqs {
    fn group(&self) -> &'static str {
        "sqs"
    }

    fn may_repeat_acks(&self) -> bool {
        true
    }

    async fn declare(&mut self) {
        assert_eq!(self.call("CreateQueue", json!({"QueueName": QUEUE})).await.0, Outcome::Done);
    }

    async fn publish(&mut self, body: &str) -> Outcome {
        self.call("SendMessage", json!({"QueueUrl": QUEUE, "MessageBody": body})).await.0
    }

    async fn take(&mut self) -> Option<Taken> {
        let message = &self.call("ReceiveMessage", json!({"QueueUrl": QUEUE})).await.1["Messages"][0];
        Some(Taken { body: message["Body"].as_str()?.into(), receipt: message["ReceiptHandle"].as_str()?.into() })
    }

    async fn settle(&mut self, taken: &Taken, is_ack: bool) -> Outcome {
        let mut request = json!({"QueueUrl": QUEUE, "ReceiptHandle": taken.receipt});
        if !is_ack {
            request["VisibilityTimeout"] = json!(0);
        }
        self.call(if is_ack { "DeleteMessage" } else { "ChangeMessageVisibility" }, request).await.0
    }
}
