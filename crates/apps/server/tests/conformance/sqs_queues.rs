//! What only the queues of SQS have: dead-letter queues, and attributes.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use highwater_proto::v1;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, pass_seconds, simulate};
use super::drivers::sqs::{self, Sqs};
use super::drivers::{Outcome, QUEUE, Scene};
use super::machine::Power;
use super::random::cause_faults;

/// Creates a queue whose messages move to another one after their first receive.
pub(super) async fn create(cluster: &Cluster, name: &str, target: &str) -> Sqs {
    let policy =
        json!({"deadLetterTargetArn": format!("arn:aws:sqs:us-east-1:123456789012:{target}"), "maxReceiveCount": 1});
    let client = Sqs(cluster.clone(), cluster.size() - 1);
    for request in
        [json!({"QueueName": target}), json!({"QueueName": name, "Attributes": {"RedrivePolicy": policy.to_string()}})]
    {
        assert_eq!(client.call("CreateQueue", request).await.0, Outcome::Done);
    }
    client
}

async fn send_and_fail(client: &Sqs, queue: &str, body: &str) -> Outcome {
    let sent = client.call("SendMessage", json!({"QueueUrl": queue, "MessageBody": body})).await.0;
    fail_all(client, queue).await;
    sent
}

pub(super) async fn fail_all(client: &Sqs, queue: &str) {
    client.call("ReceiveMessage", json!({"QueueUrl": queue, "VisibilityTimeout": 0, "MaxNumberOfMessages": 10})).await;
}

#[test]
fn dead_letters_move_once_under_random_faults() {
    simulate(3, async |cluster| {
        let (client, is_over) = (create(cluster, "source", QUEUE).await, Cell::new(false));
        let (mut sent, mut moved) = (BTreeSet::new(), BTreeSet::new());
        let faults = async {
            cause_faults(cluster).await;
            is_over.set(true);
        };
        let work = async {
            for body in (0..).map(|number| number.to_string()).take_while(|_| !is_over.get()) {
                sent.extend((send_and_fail(&client, "source", &body).await == Outcome::Done).then_some(body));
                fail_all(&client, "source").await;
                sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::join!(faults, work);
        pass_seconds(10).await;
        fail_all(&client, "source").await;
        let mut worker = sqs::new(cluster.clone(), 0, "");
        while let Some(taken) = worker.take_within(5).await {
            assert_eq!(worker.settle(&taken, true).await, Outcome::Done);
            assert_eq!(moved.replace(taken.body), None);
        }
        assert!(sent.len() > 10 && sent.is_subset(&moved), "{sent:?} {moved:?}");
    });
}

#[test]
fn a_target_that_is_away_delays_neither_another_one_nor_receives() {
    simulate(3, async |cluster| {
        create(cluster, "stuck", "away").await;
        let client = create(cluster, "free", QUEUE).await;
        cluster.keep_on_two("away").await;
        for topic in ["stuck", "free", QUEUE] {
            cluster.lead(topic, 0).await;
        }
        cluster.set(1, Power::Off);
        pass_seconds(5).await;
        send_and_fail(&client, "stuck", "a").await;
        for count in 1..=5 {
            send_and_fail(&client, "free", "b").await;
            pass_seconds(2).await;
            assert_eq!(cluster.replica(0, QUEUE).unwrap().record_count(), count);
        }
        timeout(Duration::from_millis(200), fail_all(&client, "stuck")).await.unwrap();
        assert_eq!(cluster.ask("GET /v1/queues/stuck/sqs", Value::Null).await["dead"], 1);
        let (_, found) =
            client.call("GetQueueAttributes", json!({"QueueUrl": "stuck", "AttributeNames": ["All"]})).await;
        assert_eq!(found["Attributes"]["ApproximateNumberOfMessagesNotVisible"], "1");
        cluster.mend().await;
        pass_seconds(10).await;
        assert_eq!(cluster.replica(0, "away").unwrap().record_count(), 1);
    });
}

#[test]
fn an_operator_configures_and_purges_a_queue_as_sqs_does() {
    simulate(3, async |cluster| {
        let (client, mut worker) =
            (create(cluster, QUEUE, "dead").await, Scene::new(cluster, sqs::new).await.client("one"));
        let set = |lease_ms, attempts_max| {
            cluster.set_queue(QUEUE, "sqs", v1::QueueSettings { lease_ms, attempts_max, ..Default::default() })
        };
        set(Some(5_000), Some(7)).await.unwrap();
        assert!(set(Some(1_500), Some(9)).await.unwrap_err().contains("whole seconds"));
        let found = &client.call("GetQueueAttributes", json!({"QueueUrl": QUEUE, "AttributeNames": ["All"]})).await.1["Attributes"];
        assert!(
            found["VisibilityTimeout"] == "5" && found["RedrivePolicy"].as_str().unwrap().ends_with(":7}"),
            "{found}"
        );
        worker.publish_all(&["held", "waiting"]).await;
        worker.next().await;
        assert_eq!(cluster.ask("POST /v1/queues/jobs/sqs/purge", Value::Null).await["messages"], 2);
        assert_eq!(worker.take_within(10).await, None);
        cluster.set_queue(QUEUE, "archive", v1::QueueSettings::default()).await.unwrap();
        let (status, problem) = cluster.http(2, "DELETE /v1/queues/jobs/sqs", "", &Value::Null).await.unwrap();
        assert!(status == 400 && problem.to_string().contains("other queue groups"), "{problem}");
    });
}

#[test]
fn an_idle_fifo_queue_keeps_its_deduplication_ids_for_their_time_and_no_longer() {
    simulate(3, async |cluster| {
        let (client, name) = (Sqs(cluster.clone(), 2), "jobs.fifo");
        client.call("CreateQueue", json!({"QueueName": name, "Attributes": {"FifoQueue": "true"}})).await;
        let send = async |first: usize| {
            let entry = |id: usize| {
                let id = id.to_string();
                json!({"Id": id, "MessageBody": "x", "MessageGroupId": "g", "MessageDeduplicationId": id})
            };
            let request = json!({"QueueUrl": name, "Entries": (first..first + 10).map(entry).collect::<Vec<_>>()});
            assert_eq!(client.call("SendMessageBatch", request).await.0, Outcome::Done);
        };
        for first in (0..2_000).step_by(10) {
            send(first).await;
        }
        client.call("PurgeQueue", json!({"QueueUrl": name})).await;
        let sizes = || [0, 1, 2].map(|node| cluster.machine(node).checkpoint_bytes());
        pass_seconds(200).await;
        send(0).await;
        assert_eq!(cluster.replica(0, name).unwrap().last_stable().get(), 2_000, "the repetitions are dropped");
        assert!(sizes().iter().all(|bytes| *bytes > 80_000), "{:?}", sizes());
        pass_seconds(160).await;
        assert!(sizes().iter().all(|bytes| *bytes < 20_000), "{:?}", sizes());
    });
}

#[test]
fn dead_letters_keep_the_order_of_their_groups() {
    simulate(1, async |cluster| {
        let (client, target) = (Sqs(cluster.clone(), 0), "arn:aws:sqs:us-east-1:123456789012:dead.fifo");
        let policy = json!({"deadLetterTargetArn": target, "maxReceiveCount": 1}).to_string();
        let attributes = json!({"FifoQueue": "true", "RedrivePolicy": policy});
        client.call("CreateQueue", json!({"QueueName": "dead.fifo", "Attributes": {"FifoQueue": "true"}})).await;
        client.call("CreateQueue", json!({"QueueName": "jobs.fifo", "Attributes": attributes})).await;
        // They are so large that the mover needs many steps for them.
        for number in 0..120 {
            let (id, group) = (format!("{number:03}"), (number % 12).to_string());
            let request = json!({"QueueUrl": "jobs.fifo", "MessageBody": id.repeat(80_000), "MessageGroupId": group,
                "MessageDeduplicationId": id});
            assert_eq!(client.call("SendMessage", request).await.0, Outcome::Done);
        }
        while cluster.replica(0, "dead.fifo").unwrap().record_count() < 120 {
            join_all((0..3).map(|_| fail_all(&client, "jobs.fifo"))).await;
        }
        let mut numbers: Vec<usize> = Vec::new();
        while numbers.len() < 120 {
            let received = client.call("ReceiveMessage", json!({"QueueUrl": "dead.fifo"})).await.1;
            let message = &received["Messages"][0];
            numbers.push(message["Body"].as_str().unwrap()[..3].parse().unwrap());
            let request = json!({"QueueUrl": "dead.fifo", "ReceiptHandle": message["ReceiptHandle"]});
            client.call("DeleteMessage", request).await;
        }
        assert!((0..12).all(|group| numbers.iter().filter(|number| *number % 12 == group).is_sorted()), "{numbers:?}");
    });
}

#[test]
fn later_dead_letters_pass_one_that_is_too_large() {
    simulate(3, async |cluster| {
        let client = create(cluster, "source", QUEUE).await;
        cluster.limit_messages(QUEUE, 10_000).await;
        for body in ["x".repeat(50_000).as_str(), "a"] {
            client.call("SendMessage", json!({"QueueUrl": "source", "MessageBody": body})).await;
        }
        fail_all(&client, "source").await;
        pass_seconds(3).await;
        send_and_fail(&client, "source", "b").await;
        let mut worker = sqs::new(cluster.clone(), 0, "");
        assert_eq!([worker.ack_next().await, worker.ack_next().await], ["a", "b"]);
        cluster.limit_messages(QUEUE, 100_000).await;
        assert_eq!(worker.ack_next().await.len(), 50_000);
    });
}

#[test]
fn the_next_leader_completes_a_move_task_with_the_messages_that_were_on_their_way() {
    simulate(3, async |cluster| {
        let client = create(cluster, "source", QUEUE).await;
        send_and_fail(&client, "source", "a").await;
        cluster.keep_on_two("source").await;
        cluster.lead(QUEUE, 2).await;
        cluster.lead("source", 0).await;
        pass_seconds(2).await;
        cluster.set(1, Power::Off);
        pass_seconds(3).await;
        let task = json!({"SourceArn": format!("arn:aws:sqs:us-east-1:123456789012:{QUEUE}")});
        assert_eq!(client.call("StartMessageMoveTask", task.clone()).await.0, Outcome::Done);
        pass_seconds(1).await;
        cluster.lead(QUEUE, 0).await;
        pass_seconds(1).await;
        cluster.set(2, Power::Off);
        cluster.mend().await;
        pass_seconds(20).await;
        let result = &client.call("ListMessageMoveTasks", task).await.1["Results"][0];
        assert!(result["Status"] == "COMPLETED" && result["ApproximateNumberOfMessagesMoved"] == 1, "{result}");
        assert_eq!(cluster.replica(0, "source").unwrap().record_count(), 2);
    });
}
