//! Retries, dead messages and redrives. Sending an e-mail can fail: some succeed when they are retried, others fail
//! until they are dead. After the cause is fixed, the dead messages are redriven and succeed.
//!
//! `cargo run -p highwater-client --example email_retry`, beside a running `highwater dev`; the server is at
//! HIGHWATER_SERVER or 127.0.0.1:7400. The example ends when all e-mails are sent, except for one with an invalid
//! address.

#![allow(clippy::print_stdout, reason = "an example shows what it did")]

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use highwater_client::{
    Admin, Client, DeadFilter, MessageOutcome, NewTopic, QueueBackoff, QueueMessage, QueueSettings, QueueStart, Record,
    WorkError, WorkerStats,
};

const EMAILS: &str = "emails";
const GROUP: &str = "smtp";
const DEAD_MAILBOX: &str = "mailbox is full";

type Failure = Box<dyn Error + Send + Sync>;

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let server = std::env::var("HIGHWATER_SERVER").unwrap_or_else(|_| "127.0.0.1:7400".to_owned());
    let client = Client::connect(&server).await?;
    let admin = client.admin();
    admin.create_topic_if_missing(NewTopic::new(EMAILS).partitions(2)).await?;
    // A real service uses longer back-offs; the default is 1 to 60 seconds, with five attempts.
    let backoff = QueueBackoff::Exponential { first: Duration::from_millis(100), cap: Duration::from_secs(1) };
    let settings = QueueSettings::new().attempts_max(3).backoff(backoff);
    admin.set_queue(EMAILS, GROUP, settings, QueueStart::Kept).await?;

    let producer = client.producer().build();
    for address in ["ada@example.org", "slow@example.org", "full@example.org", "nonsense", "emre@example.org"] {
        let email = Record::new(format!("welcome, {address}")).key(address).ttl(Duration::from_secs(86_400));
        producer.send_and_wait(EMAILS, email).await?;
    }

    let has_room = Arc::new(AtomicBool::new(false));
    let stats = work(&client, &has_room).await?;
    println!("sent: {}, failed attempts that are retried: {}, dead: {}", stats.acked, stats.failed, stats.dead);
    show_the_dead(&admin).await?;

    println!("the mailbox has room again");
    has_room.store(true, Ordering::Relaxed);
    let of_the_mailbox = DeadFilter::new().reason(DEAD_MAILBOX);
    let redriven = admin.redrive(EMAILS, GROUP, &of_the_mailbox, None, false).await?;
    println!("redriven, with three more attempts: {}", redriven.messages);
    let stats = work(&client, &has_room).await?;
    println!("sent: {}", stats.acked);
    show_the_dead(&admin).await?;
    // The invalid address can never succeed.
    let given_up = admin.drop_dead(EMAILS, GROUP, &DeadFilter::new(), None, false).await?;
    println!("dropped: {}", given_up.messages);
    Ok(())
}

/// Sends e-mails until the queue is empty.
async fn work(client: &Client, has_room: &Arc<AtomicBool>) -> Result<WorkerStats, WorkError> {
    let has_room = Arc::clone(has_room);
    let worker = client.worker(EMAILS, GROUP).name("smtp-1").concurrency(4).exit_when_empty(true);
    worker.run(move |message| send(Arc::clone(&has_room), message)).await
}

/// Simulates a mail server. An error fails the attempt, with its text as the reason.
async fn send(has_room: Arc<AtomicBool>, message: QueueMessage) -> Result<MessageOutcome, String> {
    let address = String::from_utf8_lossy(message.key().unwrap_or_default()).into_owned();
    if !address.contains('@') {
        return Ok(MessageOutcome::reject(format_args!("{address:?} is not an address")));
    }
    match address.split('@').next() {
        Some("slow") if message.attempt < 3 => return Err("timed out after 30 s".to_owned()),
        Some("full") if !has_room.load(Ordering::Relaxed) => return Err(format!("{address}: {DEAD_MAILBOX}")),
        _ => {}
    }
    println!("sent to {address}, attempt {}", message.attempt);
    Ok(MessageOutcome::Ack)
}

async fn show_the_dead(admin: &Admin) -> Result<(), Failure> {
    for dead in admin.list_dead(EMAILS, GROUP, &DeadFilter::new(), 100, true).await?.messages {
        let key = dead.record.as_ref().and_then(|record| record.key.as_deref()).unwrap_or_default();
        println!("dead: {} at {}-{} {}", String::from_utf8_lossy(key), EMAILS, dead.partition, dead.offset);
        for attempt in &dead.status.journal {
            println!("  attempt {} by {}: {}", attempt.number, attempt.worker, attempt.reason);
        }
    }
    Ok(())
}
