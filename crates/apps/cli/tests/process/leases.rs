//! `queue work` ends its commands when their leases are lost, and when it gets a signal.

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Child, ChildStdout};

use rustix::process::{Pid, Signal, kill_process};

use crate::{Fixture, until};

/// Prints a line from a child that is in a process group of its own.
const NEVER_ENDS: &str = r#"timeout 600 sh -c 'echo begun; exec sleep 600' & wait"#;

/// A worker whose command has begun.
struct Working {
    worker: Child,
    output: BufReader<ChildStdout>,
}

impl Working {
    fn start(fixture: &Fixture, group: &str) -> Self {
        let mut worker = fixture.spawn(&["queue", "work", "jobs", "-g", group, "--", "sh", "-c", NEVER_ENDS]);
        let mut output = BufReader::new(worker.stdout.take().unwrap());
        assert!(output.read_line(&mut String::new()).unwrap() > 0, "the command has begun");
        Self { worker, output }
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.worker), signal).unwrap();
    }

    /// Returns the exit code, once every process that has the worker's output has ended.
    fn ended(mut self) -> Option<i32> {
        let reading = std::thread::spawn(move || self.output.read_to_end(&mut Vec::new()));
        until("no process is left", || reading.is_finished());
        self.worker.wait().unwrap().code()
    }
}

fn with_one_job() -> Fixture {
    let fixture = Fixture::new();
    fixture.topic("jobs");
    fixture.produce("jobs", b"job\n");
    fixture
}

/// Under `nohup`, a worker would inherit that SIGHUP is ignored. It does not inherit a handler that does nothing.
fn let_children_receive_sighup() {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap();
    if u64::from_str_radix(ignored.trim(), 16).unwrap() & 1 == 1 {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let _entered = runtime.enter();
        drop(tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup()).unwrap());
    }
}

#[test]
fn a_signal_ends_the_command_with_its_children() {
    let_children_receive_sighup();
    let fixture = with_one_job();
    for signal in [Signal::TERM, Signal::HUP] {
        let working = Working::start(&fixture, "g");
        working.signal(signal);
        assert_eq!(working.ended(), Some(0), "{signal:?}");
    }
    let attempt = ["queue", "work", "jobs", "-g", "g", "--exit-when-empty", "--", "printenv", "HIGHWATER_ATTEMPT"];
    // After its second release, the message is not due for 100 ms.
    let mut printed = String::new();
    until("the message is delivered again", || {
        printed = fixture.text(&attempt);
        !printed.is_empty()
    });
    assert_eq!(printed, "1\n", "the message was released");

    let mut working = Working::start(&fixture, "other");
    working.signal(Signal::INT);
    let mut said = BufReader::new(working.worker.stderr.take().unwrap()).lines();
    assert!(said.any(|line| line.unwrap().contains("Ctrl-C again")));
    working.signal(Signal::INT);
    assert_eq!(working.ended(), Some(130));
}

#[test]
fn a_command_ends_with_its_lease() {
    let fixture = with_one_job();
    fixture.run(&["queue", "set", "jobs", "-g", "g", "--lease", "1s", "--max-lease", "1s", "--max-attempts", "1"]).ok();
    let work = ["queue", "work", "jobs", "-g", "g", "--exit-when-empty", "--", "sh", "-c", NEVER_ENDS];
    let mut worker = fixture.spawn(&work);
    let (output, mut said) = (BufReader::new(worker.stdout.take().unwrap()), worker.stderr.take().unwrap());
    assert_eq!(Working { worker, output }.ended(), Some(0));
    let mut text = String::new();
    said.read_to_string(&mut text).unwrap();
    assert!(text.contains("gave up the message at partition 0, offset 0") && text.contains("1 lost"), "{text}");
}

#[test]
fn the_output_of_a_command_can_be_its_result() {
    let fixture = with_one_job();
    fixture.produce("jobs", b"large\n");
    let script = r#"read job; case $job in large) head -c 70000 /dev/zero;; *) printf '{"pages":12}';; esac"#;
    let work = ["queue", "work", "jobs", "-g", "g", "--exit-when-empty", "--result", "--", "sh", "-c", script];
    assert_eq!(fixture.text(&work), "");
    let http = highwater_tests::http::Http::new(fixture.address("HTTP"));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let job = |offset: u32| runtime.block_on(http.get(&format!("/v1/jobs/jobs/g/0/{offset}"))).is(200);
    assert_eq!(job(0)["result"]["pages"], 12);
    assert!(job(1)["attempts"][0]["reason"].as_str().unwrap().contains("70000 bytes exceeds the limit of 65536"));
}
