//! librdkafka as an idempotent producer, a transactional producer, a member of a group that reads committed records, and
//! members with `group.protocol=consumer` that come and go. Each role is a process of `tests/kafka_clients/chaos.py`; a
//! producer is started again after a fatal error.
//!
//! Invariant: a call is recorded before the script is told to make it.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, MissedTickBehavior};

use super::bootstrap::Bootstrap;
use super::grpc::Grpc;
use super::sticky::Sticky;
use super::{LIBRDKAFKA, PERMANENT, Phase, Positions, Shared, TRANSACTIONS, Topic, Via, library, operator};
use crate::Dice;
use crate::chaos::finish::TIMEOUT;
use crate::chaos::progress::ByPartition;
use crate::history::{Answer, Call, Fate, Kind, Member, OpId, Seen, Value};

/// The pause between two records, between two transactions, and before a script is started again.
const PAUSE: Duration = Duration::from_millis(330);
const TRANSACTIONAL: &str = "librdkafka transactions";
const COMMITS: &str = "librdkafka group, commits";

/// What is needed to start a client.
#[derive(Clone, Debug)]
pub(super) struct Clients {
    pub(super) shared: Shared,
    pub(super) python: PathBuf,
    /// The directory for the scripts' standard error.
    pub(super) logs: PathBuf,
}

/// A line of a script's output. Which fields it has depends on the role.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Line {
    number: u64,
    partition: u32,
    offset: Option<i64>,
    value: Option<String>,
    error: Option<String>,
    state: String,
    committed: bool,
    member: Option<Member>,
}

/// A running script, which is killed when it is dropped.
struct Script {
    child: Child,
    lines: mpsc::Receiver<Line>,
    _bootstrap: Bootstrap,
}

impl Script {
    fn tell(&mut self, command: &serde_json::Value) {
        // If the script has ended, so have its lines.
        let _ = self.child.stdin.as_mut().expect("it is piped").write_all(format!("{command}\n").as_bytes());
    }

    /// Returns the state that the script reports after a command; `None` if it has ended.
    async fn ask(&mut self, command: serde_json::Value) -> Option<String> {
        self.tell(&command);
        Some(self.lines.recv().await?.state)
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn text(value: Value) -> String {
    String::from_utf8_lossy(&value.bytes(0)).into_owned()
}

impl Clients {
    fn start(&self, role: &str, topic: Topic) -> Script {
        let bootstrap = Bootstrap::open(&self.shared.nodes);
        let log = OpenOptions::new().create(true).append(true).open(self.logs.join(format!("librdkafka-{role}.log")));
        let mut command = Command::new(&self.python);
        command.arg("-B").arg(crate::kafka_clients::folder().join("chaos.py"));
        command.args([bootstrap.addresses.as_str(), role, topic.name]).stderr(log.expect("the log file can be opened"));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("python starts");
        let (output, (sender, lines)) = (child.stdout.take().expect("it is piped"), mpsc::channel(1024));
        std::thread::spawn(move || {
            // Only the last line of a script that was killed can be incomplete.
            let lines = BufReader::new(output).lines().map_while(|line| serde_json::from_str(&line.ok()?).ok());
            lines.into_iter().all(|line| sender.blocking_send(line).is_ok())
        });
        self.shared.setting.history.remark(format!("librdkafka is started to {role}"));
        Script { child, lines, _bootstrap: bootstrap }
    }

    /// Produces to one partition of the permanent topic after the other.
    pub(super) async fn produce(self) {
        let setting = &self.shared.setting;
        let progress = self.shared.progress.add_by_partition("librdkafka producer", setting.partitions);
        let mut producer = Via::Librdkafka.number();
        while self.shared.is_before(Phase::Draining) {
            producer += 1;
            for (op, _) in self.produce_as(producer, &progress).await.into_values() {
                setting.history.done(op, Answer::Produced { fates: vec![Fate::Unknown] });
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Runs one producer until it ends or is no longer needed, and returns the requests that have no answer.
    async fn produce_as(&self, producer: u32, progress: &ByPartition) -> BTreeMap<u64, (OpId, u32)> {
        let (setting, mut script) = (&self.shared.setting, self.start("produce", PERMANENT));
        let (mut open, mut number, mut sent_at) = (BTreeMap::new(), 0, Instant::now());
        let mut pulse = tokio::time::interval(PAUSE);
        pulse.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                line = script.lines.recv() => {
                    let Some(line) = line else { return open };
                    let Some((op, partition)) = open.remove(&line.number) else { continue };
                    // The script cannot tell whether a record that failed was stored.
                    let fate = match line.error {
                        Some(_) => Fate::Unknown,
                        None => line.offset.and_then(|at| u64::try_from(at).ok()).map_or(Fate::Somewhere, Fate::At),
                    };
                    setting.history.done(op, Answer::Produced { fates: vec![fate] });
                    match line.error {
                        Some(error) => setting.history.remark(format!("librdkafka producer: {error}")),
                        None => progress.made(partition),
                    }
                }
                _ = pulse.tick() => if self.shared.is_before(Phase::Draining) {
                    let partition = u32::try_from(number % u64::from(setting.partitions)).unwrap_or(0);
                    let value = Value::new(producer, number);
                    let call = Call::Produce { partition: setting.named(partition), values: vec![value] };
                    open.insert(number, (setting.history.invoke(call), partition));
                    script.tell(&json!({ "number": number, "partition": partition, "value": text(value) }));
                    (number, sent_at) = (number + 1, Instant::now());
                } else if open.is_empty() || sent_at.elapsed() > TIMEOUT {
                    return open;
                }
            }
        }
    }

    /// Writes to all partitions in one transaction after the other. The last producer leaves none open.
    pub(super) async fn transact(self, mut dice: Dice) {
        self.shared.progress.add(TRANSACTIONAL);
        let mut operator = Sticky::new(&self.shared, "operator of transactions", dice.part());
        let mut number = 0;
        loop {
            let mut script = self.start("transact", TRANSACTIONS);
            let mut is_alive = script.lines.recv().await.is_some();
            while is_alive {
                if !self.shared.is_before(Phase::Draining) {
                    return;
                }
                number += 1;
                is_alive = self.run_transaction(number, &mut script, &mut operator, &mut dice).await;
                tokio::time::sleep(PAUSE).await;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Commits a transaction or aborts it, sometimes after an operator tried to. Returns whether the script still runs.
    async fn run_transaction(
        &self,
        number: u64,
        script: &mut Script,
        operator: &mut Sticky<Grpc>,
        dice: &mut Dice,
    ) -> bool {
        let (history, partitions) = (&self.shared.setting.history, self.shared.setting.partitions);
        let value = |at: u32| Value::new(Via::Librdkafka.number(), number * u64::from(partitions) + u64::from(at));
        let values = (0..partitions).map(|at| (TRANSACTIONS.partition(at), value(at))).collect();
        let op = history.invoke(Call::Transact { values, input: None });
        let texts: Vec<String> = (0..partitions).map(|at| text(value(at))).collect();
        if script.ask(json!({ "values": texts })).await.is_none() {
            history.failed(op, &"the producer ended before the commit");
            return false;
        }
        let is_disturbed = dice.once_in(30) && !self.shared.progress.is_watched();
        let is_aborted = is_disturbed && operator::abort_transaction(history, operator, LIBRDKAFKA, number).await;
        let commits = is_disturbed || !dice.once_in(6);
        let state = script.ask(json!({ "commits": commits })).await;
        match state.as_deref() {
            Some("committed") if is_aborted => {
                history.remark(format!("transaction {number} was committed after an operator had aborted it"));
                history.failed(op, &"an operator aborted it");
            }
            Some("committed") => {
                history.done(op, Answer::Plain);
                self.shared.progress.made(TRANSACTIONAL);
            }
            None if commits && !is_aborted => history.unknown(op, &"the producer ended during the commit"),
            _ => history.failed(op, &"it was aborted"),
        }
        state.is_some()
    }

    /// Reads the permanent topic with a group whose members keep changing. They share a process and its output, so their
    /// events arrive in the order in which they happened.
    pub(super) async fn rebalance(self) {
        let mut script = self.start("rebalance", PERMANENT);
        loop {
            let event = script.lines.recv().await.and_then(|line| line.member);
            self.shared
                .setting
                .history
                .note(Kind::Member(event.expect("no member fails; see librdkafka-rebalance.log")));
        }
    }

    /// Reads the transactions as the only member of a group.
    pub(super) async fn consume(self, positions: watch::Sender<Positions>) {
        let (history, reader) = (&self.shared.setting.history, Via::Librdkafka.number());
        let progress = self.shared.progress.add_by_partition("librdkafka group", self.shared.setting.partitions);
        self.shared.progress.add(COMMITS);
        let mut script = self.start("consume", TRANSACTIONS);
        while let Some(line) = script.lines.recv().await {
            if line.committed {
                self.shared.progress.made(COMMITS);
            }
            let Some(offset) = line.offset.and_then(|offset| u64::try_from(offset).ok()) else { continue };
            let record = Seen::read(line.value.as_deref().map(str::as_bytes));
            history.note(Kind::PolledCommitted {
                reader,
                partition: TRANSACTIONS.partition(line.partition),
                offset,
                record,
            });
            if library::advance(&positions, line.partition, offset + 1) {
                progress.made(line.partition);
            }
        }
        history.remark("the librdkafka consumer has ended by itself".to_owned());
    }
}
