//! A publisher and a consumer of a Redis stream, which move to the next node after every error.
//!
//! The history judges their jobs. That an id names one entry for ever is checked here.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::finish::TIMEOUT;
use super::workload::Setting;
use crate::cluster::Cluster;
use crate::history::{Job, Kind};
use crate::resp::{Client, Value, told_by};
use crate::wait::Deadline;

const STREAM: &str = "redis";
const GROUP: &str = "workers";
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(50);

/// The running clients.
#[derive(Debug)]
pub(super) struct Redis {
    nodes: watch::Sender<Vec<String>>,
    is_over: watch::Sender<bool>,
    tasks: [JoinHandle<Link>; 2],
}

/// One client.
#[derive(Debug)]
struct Link {
    setting: Setting,
    nodes: watch::Receiver<Vec<String>>,
    is_over: watch::Receiver<bool>,
    turn: usize,
    client: Option<Client>,
    /// The job of each id that either client has seen.
    jobs: Arc<Mutex<BTreeMap<String, String>>>,
}

impl Redis {
    pub(super) async fn start(setting: &Setting, cluster: &Cluster) -> Self {
        let (nodes, is_over, jobs) =
            (watch::Sender::new(addresses(cluster)), watch::Sender::new(false), Arc::default());
        let [mut publisher, worker] = [0, 1].map(|turn| Link {
            setting: setting.clone(),
            nodes: nodes.subscribe(),
            is_over: is_over.subscribe(),
            turn,
            client: None,
            jobs: Arc::clone(&jobs),
        });
        let exists = |answer: &Value| !matches!(answer, Value::Error(text) if !text.starts_with("BUSYGROUP"));
        publisher.insist(&["XGROUP", "CREATE", STREAM, GROUP, "0", "MKSTREAM"], exists).await;
        Self { nodes, is_over, tasks: [tokio::spawn(publisher.publish()), tokio::spawn(worker.work())] }
    }

    /// Tells the clients which nodes the cluster has now.
    pub(super) fn set_nodes(&self, cluster: &Cluster) {
        self.nodes.send_replace(addresses(cluster));
    }

    /// Lets the consumer finish all entries, and compares the stream with what the clients were told.
    pub(super) async fn finish(self) {
        self.is_over.send_replace(true);
        let [publisher, worker] = self.tasks;
        publisher.await.expect("the publisher ends");
        let mut worker = worker.await.expect("the consumer ends");
        let deadline = Deadline::after(3 * TIMEOUT);
        loop {
            match worker.take_and_ack("0").await {
                Some(0) => break,
                Some(_) => {}
                None => deadline.retry("the stream cannot be read").await,
            }
        }
        let stored = worker.insist(&["XRANGE", STREAM, "-", "+"], |answer| matches!(answer, Value::Items(_))).await;
        let (stored, told) =
            (BTreeMap::from_iter(stored.entries()), worker.jobs.lock().expect("no client has panicked"));
        let changed: Vec<_> = told.iter().filter(|(id, job)| stored.get(*id) != Some(job)).collect();
        assert!(changed.is_empty(), "the stream no longer has these entries: {changed:?}");
    }
}

impl Link {
    async fn call(&mut self, words: &[&str]) -> Option<Value> {
        if self.client.is_none() {
            let nodes = self.nodes.borrow().clone();
            self.turn += 1;
            let socket = timeout(ANSWER_TIMEOUT, TcpStream::connect(nodes.get(self.turn % nodes.len())?)).await;
            self.client = Some(Client::over(socket.ok()?.ok()?, ANSWER_TIMEOUT));
        }
        let answer = self.client.as_mut()?.call(words).await;
        self.client.take_if(|_| matches!(answer, None | Some(Value::Error(_))));
        answer
    }

    async fn insist(&mut self, words: &[&str], is_good: impl Fn(&Value) -> bool) -> Value {
        let deadline = Deadline::after(TIMEOUT);
        loop {
            match self.call(words).await {
                Some(answer) if is_good(&answer) => return answer,
                other => deadline.retry(format!("{words:?} gets {other:?}")).await,
            }
        }
    }

    fn note(&self, job: Job) {
        self.setting.history.note(Kind::Job(job));
    }

    fn saw(&self, id: &str, job: &str) {
        let earlier = self.jobs.lock().expect("no client has panicked").insert(id.to_owned(), job.to_owned());
        assert!(earlier.as_deref().is_none_or(|earlier| earlier == job), "{id} names both {earlier:?} and {job}");
    }

    async fn publish(mut self) -> Self {
        for job in (0_u64..).map(|number| number.to_string()) {
            if *self.is_over.borrow() {
                break;
            }
            let answer = self.call(&["XADD", STREAM, "*", "job", &job]).await;
            if let Some(Value::Text(id)) = &answer {
                self.saw(id, &job);
            }
            self.note(Job::Published { job, told: told_by(answer.as_ref()) });
            sleep(PAUSE).await;
        }
        self
    }

    async fn work(mut self) -> Self {
        while !*self.is_over.borrow() {
            self.take_and_ack("2000").await;
            sleep(PAUSE).await;
        }
        self
    }

    /// Reads new entries and those that were idle for so long, and returns their number.
    async fn take_and_ack(&mut self, idle_ms: &str) -> Option<usize> {
        self.note(Job::Asking { worker: 0 });
        let read = ["XREADGROUP", "GROUP", GROUP, "worker", "COUNT", "20", "CLAIM", idle_ms, "STREAMS", STREAM, ">"];
        let entries = self.call(&read).await.filter(|answer| !matches!(answer, Value::Error(_)))?.read_entries();
        for (id, job) in &entries {
            self.saw(id, job);
            self.note(Job::Taken { worker: 0, job: job.clone() });
        }
        for (id, job) in &entries {
            let answer = self.call(&["XACK", STREAM, GROUP, id]).await;
            self.note(Job::Acked { job: job.clone(), told: told_by(answer.as_ref()) });
        }
        Some(entries.len())
    }
}

fn addresses(cluster: &Cluster) -> Vec<String> {
    cluster.ids().into_iter().map(|node| cluster.redis_address(node).to_owned()).collect()
}
