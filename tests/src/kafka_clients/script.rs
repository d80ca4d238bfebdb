//! Runs a script to its end, and kills leaders when the script requests it.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

use highwater_client::Client;

use super::{Tool, installed};
use crate::cluster::{Block, Cluster, End};
use crate::node::{lines_of, text_of};
use crate::wait::Deadline;

/// The timeout of a script; the scripts themselves end earlier, with a traceback.
const TIMEOUT: Duration = Duration::from_secs(600);

/// The polling interval.
const LOOK: Duration = Duration::from_millis(10);

/// The line with which a script requests to kill the leader of a partition; the topic and the partition follow.
const KILL: &str = "KILL LEADER ";

/// Returns the directory of the scripts.
pub(crate) fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("kafka_clients")
}

/// A script to run.
#[derive(Clone, Copy, Debug)]
pub struct Script<'a> {
    /// The file name.
    pub name: &'a str,
    /// The tool that the script needs.
    pub tool: Tool,
    /// The directory in which the tools are installed.
    pub tools: &'a Path,
    /// The bootstrap address; `None` for all nodes.
    pub bootstrap: Option<&'a str>,
    /// Whether to run only a short session, as for the transcripts.
    pub is_session: bool,
}

/// Runs a script against a running cluster, until it succeeds.
///
/// # Errors
/// If the client cannot be installed.
///
/// # Panics
/// If the script fails; the message contains its output.
pub async fn run(script: Script<'_>, cluster: &mut Cluster) -> Result<(), String> {
    let Script { name, tool, tools, bootstrap, is_session } = script;
    let program = installed(tool, tools)?;
    let python = if tool == Tool::Kcat { PathBuf::from("python3") } else { installed(Tool::Python, tools)? };
    let nodes = cluster.ids().len();
    let mut command = Command::new(python);
    let bootstrap = bootstrap.map_or_else(|| cluster.kafka_addresses(), str::to_owned);
    command.arg("-B").arg(folder().join(name)).arg(bootstrap).arg(nodes.to_string());
    command.args(is_session.then_some("session"));
    command.env(if tool == Tool::Java { "JARS" } else { "KCAT" }, program);
    supervise(name, &mut command, cluster).await;
    Ok(())
}

/// Runs any program against a running cluster, and kills nodes, cuts links and undoes both when it requests that.
///
/// # Panics
/// If the program fails; the message contains its output.
pub async fn supervise(name: &str, command: &mut Command, cluster: &mut Cluster) {
    let nodes = cluster.ids().len();
    command.env("HIGHWATER_BINARY", cluster.binary()).env("HIGHWATER_SERVER", cluster.addresses());
    let mut script = Running::start(command);
    let deadline = Instant::now() + TIMEOUT;
    let status = loop {
        match script.next() {
            Next::Line(line) => {
                if let Some(partition) = line.strip_prefix(KILL) {
                    let node = kill_leader(cluster, partition).await;
                    script.answer(&format!("KILLED {node}"));
                } else if let Some(node) = line.strip_prefix("KILL NODE ") {
                    cluster.kill(node.parse().expect("the id of a node"));
                    script.answer("DONE");
                } else if let Some((one, other)) = line.strip_prefix("CUT NODES ").and_then(|ids| ids.split_once(' ')) {
                    let [one, other] = [one, other].map(|id| End::Node(id.parse().expect("the id of a node")));
                    cluster.network().cut(one, other, Block::Drop);
                    script.answer("DONE");
                } else if line == "KILL NODES" {
                    cluster.ids().into_iter().for_each(|id| cluster.kill(id));
                    script.answer("DONE");
                } else if line == "START NODES" {
                    cluster.network().heal();
                    let down: Vec<u64> = cluster.ids().into_iter().filter(|id| !cluster.is_alive(*id)).collect();
                    down.iter().for_each(|id| cluster.spawn(*id));
                    for id in down {
                        cluster.wait_ready(id).await;
                    }
                    script.answer("DONE");
                }
                script.said.push(line);
            }
            Next::Ended(status) => break status,
            Next::Nothing => tokio::time::sleep(LOOK).await,
        }
        assert!(Instant::now() < deadline, "{name} did not end within {TIMEOUT:?}:\n{}", script.said());
    };
    let words: Vec<String> =
        cluster.ids().into_iter().map(|id| format!("node {id}: {}", cluster.log_tail(id))).collect();
    assert!(status.success(), "{name}, {nodes} nodes: {status}\n{}\n{}", script.said(), words.join("\n"));
    let _ = writeln!(std::io::stdout(), "{name}, {nodes} nodes:\n{}", script.said());
}

/// Runs a script that uses all clients, with additional variables, until it succeeds.
///
/// # Errors
/// If a client cannot be installed.
///
/// # Panics
/// If the script fails; the message contains its output.
pub fn run_with_all(name: &str, tools: &Path, cluster: &Cluster, variables: &[(&str, &str)]) -> Result<(), String> {
    let (python, kcat) = (installed(Tool::Python, tools)?, installed(Tool::Kcat, tools)?);
    let mut command = Command::new(python);
    command.arg("-B").arg(folder().join(name)).arg(cluster.kafka_addresses()).arg(cluster.ids().len().to_string());
    let ran = command.envs(variables.iter().copied()).env("KCAT", kcat).output().expect("python starts");
    let said = [ran.stdout, ran.stderr].map(|said| String::from_utf8_lossy(&said).into_owned()).join("\n");
    assert!(ran.status.success(), "{said}\n{}", cluster.log_tail(1));
    Ok(())
}

/// Kills the leader of a partition (`TOPIC PARTITION`), and returns its node ID.
async fn kill_leader(cluster: &mut Cluster, partition: &str) -> u64 {
    let (topic, partition) = partition.split_once(' ').expect("a topic and a partition");
    let partition: usize = partition.parse().expect("the number of a partition");
    let client = Client::connect(&cluster.addresses()).await.expect("the nodes serve");
    let deadline = Deadline::after(TIMEOUT);
    loop {
        let described = client.admin().describe_topic(topic).await.expect("the topic exists").topic;
        if let Some(leader) = described.partitions.get(partition).and_then(|partition| partition.leader) {
            cluster.kill(leader.get());
            return leader.get();
        }
        deadline.retry(format!("partition {partition} of {topic} has no leader")).await;
    }
}

/// A running script.
struct Running {
    child: Child,
    lines: Receiver<String>,
    errors: Option<std::thread::JoinHandle<String>>,
    said: Vec<String>,
}

enum Next {
    Line(String),
    Nothing,
    Ended(ExitStatus),
}

impl Running {
    fn start(command: &mut Command) -> Self {
        let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = piped.spawn().expect("python starts");
        let lines = lines_of(child.stdout.take().expect("piped"));
        let errors = text_of(child.stderr.take().expect("piped"));
        Self { child, lines, errors: Some(errors), said: Vec::new() }
    }

    fn next(&mut self) -> Next {
        match self.lines.try_recv() {
            Ok(line) => Next::Line(line),
            Err(TryRecvError::Empty) => Next::Nothing,
            Err(TryRecvError::Disconnected) => Next::Ended(self.child.wait().expect("it is a child process")),
        }
    }

    fn answer(&mut self, line: &str) {
        let stdin = self.child.stdin.as_mut().expect("piped");
        // If the script has already ended, its exit code shows the reason.
        let _ = writeln!(stdin, "{line}");
    }

    /// Kills the script if it is still running, and returns its complete output.
    fn said(&mut self) -> String {
        let _ = self.child.kill();
        let errors = self.errors.take().and_then(|thread| thread.join().ok()).unwrap_or_default();
        format!("{}\n{errors}", self.said.join("\n"))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
