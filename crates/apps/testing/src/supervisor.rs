//! Runs `supervise.sh`, which starts the node and cleans up after it, and reads its output.
//!
//! The clean-up is in a separate process because a test that is killed runs no destructors.

use std::io::{self, BufRead as _, BufReader, PipeReader, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use crate::StartError;
use crate::program::Program;

const SCRIPT: &str = include_str!("supervise.sh");

/// The line that a node prints once it serves.
const READY: &str = "ready";

/// The number of lines that may be read ahead of the thread that waits for the node.
const LINES_WAITING_MAX: usize = 64;

/// The running script. Dropping it ends the node.
#[derive(Debug)]
pub(crate) struct Supervisor {
    shell: Child,
}

/// The output of a node that does not serve yet.
pub(crate) struct Startup {
    program: String,
    lines: Receiver<String>,
}

impl Supervisor {
    pub(crate) fn spawn(program: &Program, options: &[String]) -> Result<(Self, Startup), StartError> {
        let arguments = program.arguments().map_err(StartError::Ports)?;
        let (reader, writer) = io::pipe().map_err(StartError::Spawn)?;
        let (sender, lines) = sync_channel(LINES_WAITING_MAX);
        std::thread::Builder::new().spawn(move || read_output(reader, &sender)).map_err(StartError::Spawn)?;

        let mut command = Command::new("sh");
        command.args(["-c", SCRIPT, "supervise.sh"]).args(arguments).args(options);
        command.stdin(Stdio::piped()).stdout(writer);
        // Test runners kill the whole process group of a test that takes too long.
        command.process_group(0);
        let shell = command.spawn().map_err(StartError::Spawn)?;
        Ok((Self { shell }, Startup { program: program.to_string(), lines }))
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        // Closing the pipe is not enough if a forked process has a copy of it. Errors mean that the script has ended.
        if let Some(mut input) = self.shell.stdin.take() {
            let _ = input.write_all(b"\n");
        }
        let _ = self.shell.wait();
    }
}

impl Startup {
    /// Waits until the node serves, and returns what it has printed.
    #[allow(clippy::disallowed_methods, reason = "a real process starts in real time")]
    pub(crate) fn wait_until_ready(self, timeout: Duration) -> Result<String, StartError> {
        let Self { program, lines } = self;
        let started = Instant::now();
        let mut output = String::new();
        loop {
            match lines.recv_timeout(timeout.saturating_sub(started.elapsed())) {
                Ok(line) if line == READY => return Ok(output),
                Ok(line) => output.push_str(&format!("{line}\n")),
                Err(RecvTimeoutError::Disconnected) => return Err(StartError::Ended { program, output }),
                Err(RecvTimeoutError::Timeout) => return Err(StartError::TimedOut { program, timeout, output }),
            }
        }
    }
}

/// Sends the lines up to `ready`, and prints the rest. The node would block if nobody read its log.
#[allow(clippy::print_stderr, reason = "the test runner captures only what the printing macros write")]
fn read_output(output: PipeReader, startup: &SyncSender<String>) {
    let lines = BufReader::new(output).split(b'\n').map_while(Result::ok);
    let mut lines = lines.map(|line| String::from_utf8_lossy(&line).into_owned());
    for line in lines.by_ref() {
        let is_ready = line == READY;
        if startup.send(line).is_err() || is_ready {
            break;
        }
    }
    for line in lines {
        eprintln!("highwater: {line}");
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::Node;

    #[test]
    fn a_missing_binary_is_reported_with_the_remedy() {
        let error = Node::builder().binary("./no such binary").start().unwrap_err();
        let message = format!("{error:?}");
        assert!(message.starts_with("the binary './no such binary' did not start"), "{message}");
        assert!(message.contains("set HIGHWATER_BINARY"), "{message}");
    }

    #[test]
    fn a_failed_start_reports_the_output_and_leaves_no_data() {
        let error = Node::builder().binary("echo").set("cluster.rack", "a  $b").start().unwrap_err();
        let StartError::Ended { output, .. } = error else { panic!("{error}") };
        let (data, options) = output.strip_prefix("dev --data ").unwrap().split_once(" --listen ").unwrap();
        assert_eq!(options, "127.0.0.1:0 --test-clock --set=cluster.rack=a  $b\n");
        assert!(!Path::new(data).exists(), "{data}");
    }

    #[test]
    fn a_node_that_never_serves_times_out_with_its_output() {
        let (sender, lines) = sync_channel(1);
        sender.send("waiting".to_owned()).unwrap();
        let startup = Startup { program: "the node".to_owned(), lines };
        let error = startup.wait_until_ready(Duration::from_millis(10)).unwrap_err();
        assert_eq!(error.to_string(), "the node did not serve within 10ms; it printed:\nwaiting\n");
    }
}
