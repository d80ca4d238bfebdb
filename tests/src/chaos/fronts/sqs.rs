//! Senders and workers of SQS, with a standard queue that SNS also publishes to, and a FIFO queue.
//!
//! The history judges their jobs. The order of the FIFO queue is checked here.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::http::Http;
use super::sticky::{Failure, Sticky, in_time};
use super::{Phase, Shared};
use crate::Dice;
use crate::chaos::finish::TIMEOUT;
use crate::history::{Job, Kind, Told};
use crate::wait::Deadline;

const PAUSE: Duration = Duration::from_millis(250);
/// The number of message groups in the FIFO queue.
const GROUPS: usize = 3;

/// A queue, with the number of its worker in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Queue {
    Standard = 1,
    Fifo = 2,
}

impl Queue {
    const fn name(self) -> &'static str {
        match self {
            Self::Standard => "sqs",
            Self::Fifo => "sqs.fifo",
        }
    }

    async fn call(self, http: &mut Http, action: &str, mut request: Value) -> Result<Value, Failure> {
        if let Some(fields) = request.as_object_mut() {
            fields.insert(if action == "CreateQueue" { "QueueName" } else { "QueueUrl" }.into(), self.name().into());
        }
        let target = format!("AmazonSQS.{action}");
        let headers = [("content-type", "application/x-amz-json-1.0"), ("x-amz-target", &target)];
        Ok(post(http, &headers, request.to_string()).await?.parse().unwrap_or_default())
    }
}

async fn post(http: &mut Http, headers: &[(&str, &str)], body: String) -> Result<String, Failure> {
    let (status, body) = in_time(http.exchange("POST", "/", headers, body.into_bytes())).await?;
    let text = String::from_utf8_lossy(&body).into_owned();
    if status == 200 { Ok(text) } else { Err(Failure { is_refusal: status < 500, code: None, text }) }
}

async fn call_sns(http: &mut Http, parameters: &str) -> Result<String, Failure> {
    let form = [("content-type", "application/x-www-form-urlencoded")];
    post(http, &form, format!("Version=2010-03-31&{parameters}")).await
}

fn text_at<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_else(|| panic!("{value} lacks {pointer}"))
}

const fn told<T>(result: &Result<T, Failure>) -> Told {
    match result {
        Ok(_) => Told::Done,
        Err(failure) if failure.is_refusal => Told::Refused,
        Err(_) => Told::Unknown,
    }
}

/// Creates the queues and the topic, and returns the ARN of the topic.
pub(super) async fn prepare(shared: &Shared, dice: Dice) -> String {
    let (mut sticky, deadline) = (Sticky::new(shared, "sqs administrator", dice), Deadline::after(TIMEOUT));
    loop {
        match create(sticky.connection().await).await {
            Ok(topic) => return topic,
            Err(failure) => deadline.retry(failure).await,
        }
        sticky.move_on();
    }
}

async fn create(http: &mut Http) -> Result<String, Failure> {
    Queue::Standard.call(http, "CreateQueue", json!({})).await?;
    Queue::Fifo.call(http, "CreateQueue", json!({ "Attributes": { "FifoQueue": "true" } })).await?;
    let described = Queue::Standard.call(http, "GetQueueAttributes", json!({ "AttributeNames": ["QueueArn"] })).await?;
    let queue = text_at(&described, "/Attributes/QueueArn");
    call_sns(http, &format!("Action=CreateTopic&Name={}", Queue::Standard.name())).await?;
    let topic = queue.replacen(":sqs:", ":sns:", 1);
    let raw = "Attributes.entry.1.key=RawMessageDelivery&Attributes.entry.1.value=true";
    call_sns(http, &format!("Action=Subscribe&TopicArn={topic}&Protocol=sqs&Endpoint={queue}&{raw}")).await?;
    Ok(topic)
}

/// Sends numbered jobs. Only those of the FIFO queue are repeated, which has to recognize them.
pub(super) async fn send(shared: Shared, queue: Queue, topic: String, dice: Dice) {
    let name = format!("{} sender", queue.name());
    shared.progress.add(&name);
    let (mut sticky, mut number) = (Sticky::new(&shared, &name, dice), 0);
    while shared.is_before(Phase::Draining) {
        let (http, job) = (sticky.connection().await, format!("{}-{number}", queue.name()));
        let result = match (queue, number % GROUPS) {
            (Queue::Standard, 2) => {
                call_sns(http, &format!("Action=Publish&TopicArn={topic}&Message={job}")).await.map(Value::String)
            }
            (Queue::Standard, delay) => {
                queue.call(http, "SendMessage", json!({ "MessageBody": job, "DelaySeconds": delay })).await
            }
            (Queue::Fifo, group) => {
                let group = group.to_string();
                let message = json!({ "MessageBody": job, "MessageDeduplicationId": job, "MessageGroupId": group });
                queue.call(http, "SendMessage", message).await
            }
        };
        if queue == Queue::Standard || result.is_ok() {
            shared.setting.history.note(Kind::Job(Job::Published { job, told: told(&result) }));
            number += 1;
        }
        if sticky.check(result).await.is_some() {
            shared.progress.made(&name);
            sleep(PAUSE).await;
        }
    }
}

/// Receives and deletes jobs, until the senders have stopped and the queue is empty.
pub(super) async fn work(shared: Shared, queue: Queue, dice: Dice) {
    let name = format!("{} worker", queue.name());
    shared.progress.add(&name);
    let mut sticky = Sticky::new(&shared, &name, dice);
    let mut worker = Worker { shared: &shared, name: &name, queue, next: std::array::from_fn(|group| group) };
    loop {
        let result = worker.round(sticky.connection().await).await;
        if sticky.check(result).await == Some(true) {
            return;
        }
        sleep(PAUSE).await;
    }
}

struct Worker<'a> {
    shared: &'a Shared,
    name: &'a str,
    queue: Queue,
    /// For each message group, the first job that this worker has not tried to delete.
    next: [usize; GROUPS],
}

impl Worker<'_> {
    /// Returns whether all work is done.
    async fn round(&mut self, http: &mut Http) -> Result<bool, Failure> {
        let (queue, worker, history) = (self.queue, self.queue as u32, &self.shared.setting.history);
        history.note(Kind::Job(Job::Asking { worker }));
        let request = json!({ "MaxNumberOfMessages": 10, "VisibilityTimeout": 2, "WaitTimeSeconds": 1 });
        let received = queue.call(http, "ReceiveMessage", request).await?;
        for message in received.get("Messages").and_then(Value::as_array).into_iter().flatten() {
            let job = text_at(message, "/Body").to_owned();
            history.note(Kind::Job(Job::Taken { worker, job: job.clone() }));
            self.check_order(&job);
            let handle = json!({ "ReceiptHandle": text_at(message, "/ReceiptHandle") });
            let deleted = queue.call(http, "DeleteMessage", handle).await;
            history.note(Kind::Job(Job::Acked { job, told: told(&deleted) }));
            deleted?;
            self.shared.progress.made(self.name);
        }
        if self.shared.is_before(Phase::Drained) {
            return Ok(false);
        }
        let described = queue.call(http, "GetQueueAttributes", json!({ "AttributeNames": ["All"] })).await?;
        let count = |kind| text_at(&described, &format!("/Attributes/ApproximateNumberOfMessages{kind}"));
        Ok(["", "NotVisible", "Delayed"].map(count) == ["0"; 3])
    }

    fn check_order(&mut self, job: &str) {
        let number = job.rsplit('-').next().and_then(|number| number.parse::<usize>().ok()).expect("a numbered job");
        if let Some(next) = self.next.get_mut(number % GROUPS).filter(|_| self.queue == Queue::Fifo) {
            assert!(number <= *next, "{job} has overtaken job {next} of its message group");
            *next = (number + GROUPS).max(*next);
        }
    }
}
