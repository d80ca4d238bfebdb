//! The Rust program of the failure scenarios that all clients share, which are in `tests/client_scenarios` of the
//! repository. It has default settings and no retry loop, and prints one line for each event.
//!
//! It connects to `HIGHWATER_SERVER`, with `HIGHWATER_USER`, `HIGHWATER_PASSWORD` and `HIGHWATER_CA` if they are set.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "an example shows what it did")]

use std::env;
use std::process::ExitCode;
use std::time::Duration;

use highwater_client::{Client, MessageOutcome, QueueMessage, Record, Tls};
use tokio::io::{AsyncBufReadExt, BufReader};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const USAGE: &str = "usage: publish TOPIC | read TOPIC OFFSET | consume TOPIC GROUP | work TOPIC GROUP GATE \
                     | submit TOPIC GROUP VALUE | request TOPIC GROUP VALUE";
const RESULT_TIMEOUT: Duration = Duration::from_secs(120);

#[tokio::main]
async fn main() -> ExitCode {
    if let Err(error) = run().await {
        eprintln!("{error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

async fn run() -> Result {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let client = connect().await?;
    match *words {
        ["publish", topic] => publish(&client, topic).await?,
        ["read", topic, offset] => {
            let mut reader = client.reader().topic(topic).from(offset.parse::<u64>()?).build().await?;
            while let Some(record) = reader.next_record().await {
                report("record", &record?.value.unwrap_or_default());
            }
        }
        ["consume", topic, group] => {
            let mut consumer = client.consumer(group).topics([topic]).build().await?;
            while let Some(record) = consumer.next_record().await {
                report("record", &record?.value.unwrap_or_default());
            }
        }
        ["work", topic, group, gate] => {
            let gate = gate.to_owned();
            let worker = client.worker(topic, group).concurrency(1).stop_on_signal();
            worker.run(move |message| handle(message, gate.clone())).await?;
        }
        ["submit", topic, group, value] => {
            let job = client.jobs(topic, group).submit(Record::new(value.to_owned())).await?;
            report("submitted", value.as_bytes());
            report("result", job.result(RESULT_TIMEOUT).await?.value());
        }
        ["request", topic, group, value] => {
            let reply = client.jobs(topic, group).request(Record::new(value.to_owned()), RESULT_TIMEOUT).await?;
            report("result", reply.value());
        }
        _ => return Err(USAGE.into()),
    }
    Ok(())
}

async fn connect() -> Result<Client> {
    let servers = env::var("HIGHWATER_SERVER").map_err(|_| "set HIGHWATER_SERVER to the addresses of the nodes")?;
    let mut builder = Client::builder().servers(servers.split(','));
    if let Ok(user) = env::var("HIGHWATER_USER") {
        builder = builder.login(&user, &env::var("HIGHWATER_PASSWORD").unwrap_or_default());
    }
    if let Ok(path) = env::var("HIGHWATER_CA") {
        builder = builder.tls(Tls::new().authority(tokio::fs::read(path).await?));
    }
    Ok(builder.connect().await?)
}

async fn publish(client: &Client, topic: &str) -> Result {
    let producer = client.producer().build();
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        producer.send_and_wait(topic, Record::new(line.clone())).await?;
        report("published", line.as_bytes());
    }
    Ok(())
}

/// Waits until the file `gate` exists, and replies with the value in upper case.
async fn handle(message: QueueMessage, gate: String) -> std::io::Result<MessageOutcome> {
    report("started", message.value());
    let attempt = Attempt { value: message.value(), is_finished: false };
    while !tokio::fs::try_exists(&gate).await? {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    attempt.finish();
    Ok(MessageOutcome::reply(message.value().to_ascii_uppercase()))
}

/// Reports the end of a handler. A worker cancels a handler by dropping its future, which only a destructor notices.
struct Attempt<'a> {
    value: &'a [u8],
    is_finished: bool,
}

impl Attempt<'_> {
    fn finish(mut self) {
        self.is_finished = true;
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        report(if self.is_finished { "finished" } else { "cancelled" }, self.value);
    }
}

fn report(event: &str, value: &[u8]) {
    println!("{event} {}", String::from_utf8_lossy(value));
}
