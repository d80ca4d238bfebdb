//! One node in a container, started with the `docker run` command of `deploy/README.md`, word for word.
//!
//! Owns: the volume and the ports that the command names, so only one such node can run on a machine.
//!
//! Invariants: a volume that was there before the test is not touched. The container is removed when it is dropped.

use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::compose::{available, docker, root};
use crate::node::{lines_of, text_of};

/// The volume of the command.
const VOLUME: &str = "highwater";
/// The timeout for starting and stopping the node; long, because the machine may be busy.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Removes the volume of the command when it is dropped.
#[derive(Debug)]
pub struct Volume(());

/// See the module's documentation.
#[derive(Debug)]
pub struct Container {
    child: Child,
    lines: Vec<String>,
}

/// Returns the command of `deploy/README.md`.
///
/// # Panics
/// If the page has none.
#[must_use]
pub fn command() -> String {
    let page = std::fs::read_to_string(root().join("deploy/README.md")).expect("the page can be read");
    let command = page.lines().find(|line| line.starts_with("docker run -v "));
    command.expect("the page has the command").to_owned()
}

fn is_there(kind: &str, name: &str) -> bool {
    Command::new("docker").args([kind, "inspect", name]).output().is_ok_and(|found| found.status.success())
}

/// Checks that the engine has the network of a plain `docker run`.
///
/// # Errors
/// If it has not.
pub fn has_network() -> Result<(), String> {
    match is_there("network", "bridge") {
        true => Ok(()),
        false => Err("this engine has no network for plain `docker run`".to_owned()),
    }
}

impl Volume {
    /// Reserves the volume, and builds the command's image from `image`.
    ///
    /// # Errors
    /// If the command cannot run on this machine; the message names the reason.
    pub fn reserve(image: &str) -> Result<Self, String> {
        available()?;
        has_network()?;
        if is_there("volume", VOLUME) {
            return Err(format!("the volume {VOLUME} exists and may hold data"));
        }
        for port in [7400, 7480, 9092] {
            TcpListener::bind(("127.0.0.1", port)).map_err(|error| format!("port {port}: {error}"))?;
        }
        docker(&["tag", image, "highwater"]);
        Ok(Self(()))
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        let _ = Command::new("docker").args(["volume", "rm", "--force", VOLUME]).output();
    }
}

impl Container {
    /// Runs the command, and waits until the node serves.
    ///
    /// # Panics
    /// If it does not serve.
    #[must_use]
    pub fn start() -> Self {
        let mut shell = Command::new("sh");
        // The shell is replaced by Docker's program, so that a signal reaches it.
        shell.args(["-c", &format!("exec {}", command())]);
        let piped = shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = piped.spawn().expect("a shell runs");
        let errors = text_of(child.stderr.take().expect("it is piped"));
        let output = lines_of(child.stdout.take().expect("it is piped"));
        let (mut container, deadline) = (Self { child, lines: Vec::new() }, Instant::now() + TIMEOUT);
        loop {
            match output.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
                Ok(line) if line == "ready" => return container,
                Ok(line) => container.lines.push(line),
                Err(RecvTimeoutError::Timeout) => panic!("not ready within {TIMEOUT:?}: {:?}", container.lines),
                Err(RecvTimeoutError::Disconnected) => panic!("it ended: {}", errors.join().unwrap_or_default()),
            }
        }
    }

    /// Returns what the node printed before `ready`.
    #[must_use]
    pub fn lines(&self) -> &[String] {
        &self.lines
    }

    /// Returns the commands that the node suggests.
    #[must_use]
    pub fn next_commands(&self) -> Vec<&str> {
        self.lines.iter().map(|line| line.trim()).filter(|line| line.starts_with("docker ")).collect()
    }

    /// Returns the name of the container in these commands.
    ///
    /// # Panics
    /// If there are no such commands.
    #[must_use]
    pub fn name(&self) -> &str {
        let command = self.next_commands().into_iter().next().expect("the node suggests commands");
        command.split(' ').nth(2).expect("docker exec NAME")
    }

    /// Stops the node like Ctrl-C, and removes the container.
    ///
    /// # Panics
    /// If it does not end cleanly within a minute.
    pub fn stop(mut self) {
        kill_process(Pid::from_child(&self.child), Signal::INT).expect("the signal can be sent");
        let deadline = Instant::now() + TIMEOUT;
        let status = loop {
            if let Some(status) = self.child.try_wait().expect("it is a child process") {
                break status;
            }
            assert!(Instant::now() < deadline, "the container did not end within {TIMEOUT:?}");
            std::thread::sleep(Duration::from_millis(10));
        };
        assert!(status.success(), "{status}");
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        if !self.next_commands().is_empty() {
            let _ = Command::new("docker").args(["rm", "--force", self.name()]).output();
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
