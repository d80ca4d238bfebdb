//! A node as a process that can be started on a data directory, killed, stopped and restarted.
//!
//! Invariant: the node is killed when it is dropped. Its address is a loopback port that stays free while the node is
//! down.

use std::io::{BufRead as _, BufReader, Read};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::cluster::ports;

/// The timeout for starting and stopping a node; long, because the machine may be busy.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A running node.
#[derive(Debug)]
pub struct Node {
    child: Child,
    address: String,
    banner: Vec<String>,
    remarks: Option<JoinHandle<String>>,
}

/// A node that ended before it served.
#[derive(Debug)]
pub struct Failed {
    /// The exit status.
    pub status: ExitStatus,
    /// Its standard error.
    pub stderr: String,
}

impl Failed {
    fn panic(&self) -> ! {
        panic!("the node ended with {} before it served: {}", self.status, self.stderr);
    }
}

impl Node {
    /// Starts `highwater dev` on `data`, and waits until it serves.
    ///
    /// # Panics
    /// If it does not serve.
    #[must_use]
    pub fn start(binary: &str, data: &Path) -> Self {
        Self::start_with(binary, data, &[])
    }

    /// Does the same as [`Node::start`], with additional arguments.
    ///
    /// # Panics
    /// If it does not serve.
    #[must_use]
    pub fn start_with(binary: &str, data: &Path, arguments: &[&str]) -> Self {
        Self::try_start(binary, data, arguments).unwrap_or_else(|failed| failed.panic())
    }

    /// Starts `highwater server` on `data`, and waits until it serves.
    ///
    /// # Panics
    /// If it does not serve.
    #[must_use]
    pub fn start_server(binary: &str, data: &Path, arguments: &[&str]) -> Self {
        Self::spawn(binary, "server", data, arguments).unwrap_or_else(|failed| failed.panic())
    }

    /// Starts `highwater dev`, and waits until it serves or ends.
    ///
    /// # Errors
    /// If it ended before it served.
    ///
    /// # Panics
    /// If neither happens within a minute.
    pub fn try_start(binary: &str, data: &Path, arguments: &[&str]) -> Result<Self, Failed> {
        Self::spawn(binary, "dev", data, arguments)
    }

    fn spawn(binary: &str, verb: &str, data: &Path, arguments: &[&str]) -> Result<Self, Failed> {
        // The same default as in `dev`: several nodes on one machine cannot share the default cluster port.
        let peers = if verb == "server" { ["--set", "cluster.listen=127.0.0.1:0"].as_slice() } else { &[] };
        // Several nodes use ports at a distance of ten, which may be in use; with port 0 the system selects free ones.
        let port = if arguments.contains(&"--nodes") { 0 } else { ports::free() };
        let mut child = Command::new(binary)
            .arg(verb)
            .arg("--data")
            .arg(data)
            .args(["--listen", &format!("127.0.0.1:{port}")])
            .args(["--http-listen", "127.0.0.1:0", "--kafka-listen", "127.0.0.1:0"])
            .args(["--amqp-listen", "127.0.0.1:0", "--redis-listen", "127.0.0.1:0"])
            .args(peers)
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary starts");
        let remarks = text_of(child.stderr.take().expect("it is piped"));
        let lines = lines_of(child.stdout.take().expect("it is piped"));
        let mut node = Self { child, address: String::new(), banner: Vec::new(), remarks: Some(remarks) };
        let deadline = Instant::now() + TIMEOUT;
        while let Ok(line) = lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            if let Some(address) = line.trim().strip_prefix("gRPC ") {
                address.trim().clone_into(&mut node.address);
            }
            if line == "ready" {
                return Ok(node);
            }
            node.banner.push(line);
        }
        assert!(Instant::now() < deadline, "the node did not print 'ready' within {TIMEOUT:?}: {:?}", node.banner);
        let status = node.child.wait().expect("it is a child process");
        Err(Failed { status, stderr: node.remarks() })
    }

    /// Returns the address for clients, as HOST:PORT.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the address for AMQP, as HOST:PORT.
    ///
    /// # Panics
    /// If the node is not one of `highwater dev`, whose banner has the address.
    #[must_use]
    pub fn amqp_address(&self) -> &str {
        self.banner.iter().find_map(|line| line.trim().strip_prefix("AMQP ")).expect("the banner names it").trim()
    }

    /// Returns the lines that the node printed before `ready`.
    #[must_use]
    pub fn banner(&self) -> &[String] {
        &self.banner
    }

    /// Kills the node without warning (`SIGKILL`), like a crash.
    pub fn kill(self) {
        drop(self);
    }

    /// Stops the node with `SIGTERM`, and waits until it has ended. Returns its exit status and its standard error.
    ///
    /// # Panics
    /// If it does not end within a minute.
    pub fn stop(mut self) -> (ExitStatus, String) {
        kill_process(self.pid(), Signal::TERM).expect("the signal can be sent");
        let status = self.wait();
        (status, self.remarks())
    }

    /// Waits until the node ends by itself.
    ///
    /// # Panics
    /// If that takes longer than a minute.
    pub fn wait(&mut self) -> ExitStatus {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(status) = self.child.try_wait().expect("it is a child process") {
                return status;
            }
            assert!(Instant::now() < deadline, "the node did not end within {TIMEOUT:?}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Returns the id of the process.
    #[must_use]
    pub fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    fn remarks(&mut self) -> String {
        self.remarks.take().and_then(|thread| thread.join().ok()).unwrap_or_default()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Reads the lines of a pipe up to its end, so that the writer never blocks.
pub(crate) fn lines_of(pipe: impl Read + Send + 'static) -> Receiver<String> {
    let (send, receive) = sync_channel(1 << 14);
    std::thread::spawn(move || {
        for line in BufReader::new(pipe).lines().map_while(Result::ok) {
            // Nobody may need the lines any more, but the pipe must still be emptied.
            let _ = send.try_send(line);
        }
    });
    receive
}

/// Reads a pipe up to its end, so that the writer never blocks.
pub(crate) fn text_of(mut pipe: impl Read + Send + 'static) -> JoinHandle<String> {
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        let _ = pipe.read_to_end(&mut bytes);
        String::from_utf8_lossy(&bytes).into_owned()
    })
}
