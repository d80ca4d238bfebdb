//! The publisher and the consumer of a durable AMQP queue: a process of `tests/amqp_clients/chaos.py`, or of
//! `tests/amqp10_clients/chaos.cjs`.
//!
//! The queue adopts an ordinary topic, which keeps acked messages. So the end of a run shows how often each was stored.

use std::error::Error;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use highwater_client::NewTopic;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::timeout;

use super::finish::{self, TIMEOUT};
use super::topics;
use super::workload::Setting;
use crate::cluster::Cluster;
use crate::compose::root;
use crate::history::{Amqp, Kind};
use crate::wait::Deadline;

const QUEUE: &str = "amqp";

/// The library that works on the queue.
#[derive(Clone, Debug)]
pub enum AmqpClient {
    /// The Python that has pika, for AMQP 0-9-1.
    Pika(PathBuf),
    /// The folder that has rhea, for AMQP 1.0.
    Rhea(PathBuf),
}

impl AmqpClient {
    async fn command(&self, setting: &Setting) -> Command {
        match self {
            Self::Pika(python) => {
                let mut command = Command::new(python);
                command.arg(root().join("tests/amqp_clients/chaos.py"));
                command
            }
            Self::Rhea(packages) => {
                // rhea cannot open RabbitMQ's management link.
                let declared = setting.client(0).admin().declare_named_queue("/", QUEUE, "").await;
                declared.expect("the queue can be declared");
                let mut command = Command::new("node");
                command
                    .arg(root().join("tests/amqp10_clients/chaos.cjs"))
                    .env("NODE_PATH", packages.join("node_modules"));
                command
            }
        }
    }
}

/// The running script, which is killed when it is dropped.
#[derive(Debug)]
pub(super) struct AmqpScript {
    child: Child,
    setting: Setting,
    /// Ends with the script's output.
    recording: JoinHandle<()>,
}

impl AmqpScript {
    /// Creates the topic and starts the script. Its log goes to the directory `logs`.
    pub(super) async fn start(client: &AmqpClient, permanent: &Setting, logs: &Path) -> Self {
        let setting = Setting { topic: QUEUE.to_owned(), partitions: 1, ..permanent.clone() };
        finish::create_topic(&setting, NewTopic::new(QUEUE).partitions(1).replicas(setting.replicas)).await;
        topics::until_known(&setting).await;
        let mut command = client.command(&setting).await;
        command.arg(QUEUE);
        command.stderr(File::create(logs.join("amqp.log")).expect("the log file can be created"));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the script starts");
        let (output, history) = (child.stdout.take().expect("it is piped"), setting.history.clone());
        let recording = spawn_blocking(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                history.note(Kind::Amqp(serde_json::from_str(&line).expect("the script prints events")));
            }
        });
        Self { child, setting, recording }
    }

    /// Tells the script which nodes the cluster has now. It waits for the first such call.
    pub(super) fn set_nodes(&self, cluster: &Cluster) {
        let addresses: Vec<&str> = cluster.ids().into_iter().map(|node| cluster.amqp_address(node)).collect();
        writeln!(self.child.stdin.as_ref().expect("it is piped"), "{}", addresses.join(",")).expect("the script runs");
    }

    /// Lets the consumer empty the queue, and records what its topic holds.
    pub(super) async fn finish(mut self) {
        drop(self.child.stdin.take());
        // What the consumer has not acked by then is reported as missing.
        if let Ok(recorded) = timeout(TIMEOUT, &mut self.recording).await {
            recorded.expect("all events are recorded");
        }
        let deadline = Deadline::after(3 * TIMEOUT);
        loop {
            match timeout(TIMEOUT, stored(&self.setting)).await {
                Ok(Ok(stored)) => return self.setting.history.note(Kind::Amqp(Amqp::Ended { stored })),
                failed => deadline.retry(format!("{QUEUE} cannot be read: {failed:?}")).await,
            }
        }
    }
}

async fn stored(setting: &Setting) -> Result<Vec<u64>, Box<dyn Error + Send + Sync>> {
    let mut reader = setting.client(0).reader().topic(QUEUE).stop_at_end().build().await?;
    let mut numbers = Vec::new();
    while let Some(record) = reader.next_record().await {
        let body = record?.value.unwrap_or_default();
        numbers.push(String::from_utf8_lossy(&body).parse().expect("only numbers were published"));
    }
    Ok(numbers)
}

impl Drop for AmqpScript {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
