//! Runs the command for one message, and turns its result into an outcome.
//!
//! Invariants: if the run is cancelled, its processes are killed. Standard error of the command is passed on
//! immediately.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use futures_util::future::join;
use highwater_client::MessageOutcome;
use highwater_types::queue::RESULT_BYTES_MAX;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStdin, Command};

use super::processes::{ProcessGroup, Processes};
use super::tail::Tail;

/// `EX_TEMPFAIL` of sysexits.h: the message is released, and the attempt does not count.
const EXIT_RELEASE: i32 = 75;
/// The longest wait for the end of the output: a child process that outlives the command may keep it open.
const OUTPUT_TIMEOUT: Duration = Duration::from_millis(500);

/// The command of a worker.
#[derive(Debug, Default)]
pub(super) struct Runner {
    /// The program and its arguments.
    pub(super) command: Vec<OsString>,
    /// The time for which standard output is kept as the result; `None` if it is passed on.
    pub(super) keep_result: Option<Duration>,
    pub(super) processes: Processes,
}

impl Runner {
    /// Runs the command with `value` on standard input, and `variables` in its environment.
    ///
    /// # Errors
    /// Fails if the command cannot be started for any message.
    pub(super) async fn run(
        &self,
        value: &[u8],
        variables: BTreeMap<String, OsString>,
    ) -> Result<MessageOutcome, String> {
        let (mut child, group) = match self.start(variables) {
            Ok(Some(started)) => started,
            Ok(None) => return Ok(MessageOutcome::Release),
            Err(error) if is_permanent(&error) => {
                let program = self.command.first().map(OsString::as_os_str).unwrap_or_default();
                return Err(format!("{} could not be started: {error}", program.to_string_lossy()));
            }
            Err(error) => return Ok(MessageOutcome::fail(format_args!("the command could not be started: {error}"))),
        };
        let (mut tail, mut output) = (Tail::default(), Output::default());
        let ended = communicate(&mut child, value, &mut tail, &mut output).await;
        // A command that the worker has ended says nothing about its message, and leaves no process behind.
        let is_ended = self.processes.are_ending();
        if !is_ended {
            group.disarm();
        }
        Ok(match ended {
            Ok(status) if status.success() => self.keep_result.map_or(MessageOutcome::Ack, |keep| output.ack(keep)),
            _ if is_ended => MessageOutcome::Release,
            Ok(status) => outcome(status, &tail),
            Err(error) => MessageOutcome::fail(format_args!("waiting for the command failed: {error}")),
        })
    }

    fn start(&self, variables: BTreeMap<String, OsString>) -> io::Result<Option<(Child, ProcessGroup<'_>)>> {
        let (program, arguments) = self.command.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let stdout = if self.keep_result.is_some() { Stdio::piped() } else { Stdio::inherit() };
        let mut command = Command::new(program);
        command.args(arguments).envs(variables).stdin(Stdio::piped()).stdout(stdout).stderr(Stdio::piped());
        self.processes.start(&mut command)
    }
}

/// Writes the input of a command and reads its output, until it has ended.
async fn communicate(child: &mut Child, value: &[u8], tail: &mut Tail, output: &mut Output) -> io::Result<ExitStatus> {
    let errors = read_all(child.stderr.take(), |bytes| {
        tail.push(bytes);
        let _ = io::stderr().lock().write_all(bytes);
    });
    let reading = join(errors, read_all(child.stdout.take(), |bytes| output.push(bytes)));
    let writing = write_all(child.stdin.take(), value);
    tokio::pin!(writing, reading);
    let (mut is_written, mut is_read) = (false, false);
    let ended = loop {
        tokio::select! {
            ended = child.wait() => break ended,
            () = &mut writing, if !is_written => is_written = true,
            _ = &mut reading, if !is_read => is_read = true,
        }
    };
    if !is_read {
        // The last output may still be in the pipe.
        let _ = tokio::time::timeout(OUTPUT_TIMEOUT, reading).await;
    }
    ended
}

/// Standard output, as far as it fits into a result.
#[derive(Debug, Default)]
struct Output {
    kept: Vec<u8>,
    bytes: usize,
}

impl Output {
    fn push(&mut self, bytes: &[u8]) {
        self.bytes = self.bytes.saturating_add(bytes.len());
        if self.bytes <= RESULT_BYTES_MAX {
            self.kept.extend_from_slice(bytes);
        }
    }

    /// Returns the outcome of a command that has succeeded. Another attempt would repeat its work and be as large.
    fn ack(self, keep_for: Duration) -> MessageOutcome {
        match self.bytes {
            0 => MessageOutcome::Ack,
            1..=RESULT_BYTES_MAX => MessageOutcome::AckWithResult { value: self.kept.into(), keep_for },
            bytes => MessageOutcome::reject(format_args!(
                "result of {bytes} bytes exceeds the limit of {RESULT_BYTES_MAX} bytes: store it elsewhere, and print \
                 its URL"
            )),
        }
    }
}

/// Returns whether the error would be the same for every message.
fn is_permanent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidInput)
}

fn outcome(status: ExitStatus, tail: &Tail) -> MessageOutcome {
    let stderr = tail.text();
    match (status.code(), status.signal()) {
        (Some(0), _) => MessageOutcome::Ack,
        (Some(EXIT_RELEASE), _) => MessageOutcome::Release,
        (Some(code), _) => MessageOutcome::fail(stderr.unwrap_or_else(|| format!("exit code {code}"))),
        (None, signal) => {
            let signal = signal.map_or_else(|| "a signal".to_owned(), |signal| format!("signal {signal}"));
            let stderr = stderr.map_or_else(String::new, |stderr| format!(": {stderr}"));
            MessageOutcome::fail(format_args!("killed by {signal}{stderr}"))
        }
    }
}

/// Writes the value to the command. The command may exit without reading all of it.
async fn write_all(stdin: Option<ChildStdin>, value: &[u8]) {
    if let Some(mut stdin) = stdin {
        let _ = stdin.write_all(value).await;
    }
}

/// Reads an output of the command to its end.
async fn read_all(pipe: Option<impl AsyncRead + Unpin>, mut take: impl FnMut(&[u8])) {
    let Some(mut pipe) = pipe else { return };
    let mut buffer = [0; 4096];
    while let Ok(length @ 1..) = pipe.read(&mut buffer).await {
        take(buffer.get(..length).unwrap_or_default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ended(raw: i32, stderr: &[u8]) -> MessageOutcome {
        let mut tail = Tail::default();
        tail.push(stderr);
        outcome(ExitStatus::from_raw(raw), &tail)
    }

    async fn shell(script: &str, value: &[u8]) -> MessageOutcome {
        let variables = BTreeMap::from([("HIGHWATER_KEY".to_owned(), OsString::from("anna"))]);
        let runner = Runner { command: ["sh", "-c", script].map(OsString::from).into(), ..Runner::default() };
        runner.run(value, variables).await.unwrap()
    }

    #[tokio::test]
    async fn the_command_gets_its_message() {
        let script = r#"test "$HIGHWATER_KEY" = anna && test "$(cat)" = tea"#;
        assert_eq!(shell(script, b"tea").await, MessageOutcome::Ack);
        assert_eq!(shell(script, b"coffee").await, MessageOutcome::fail("exit code 1"));
    }

    #[tokio::test]
    async fn what_it_says_last_is_the_reason() {
        assert_eq!(shell("echo no paper >&2; exit 3", b"").await, MessageOutcome::fail("no paper"));
        assert_eq!(shell("echo not my fault >&2; exit 75", b"").await, MessageOutcome::Release);
        assert_eq!(shell("kill -9 $$", b"").await, MessageOutcome::fail("killed by signal 9"));
    }

    #[tokio::test]
    async fn a_value_that_nobody_reads_and_a_child_that_stays_hold_up_nothing() {
        let large = vec![b'x'; 1 << 20];
        assert_eq!(shell("true", &large).await, MessageOutcome::Ack);
        assert_eq!(shell("sleep 3 & exit 0", &large).await, MessageOutcome::Ack);
    }

    #[tokio::test]
    async fn a_command_that_is_not_there_is_no_fault_of_the_message() {
        let runner = Runner { command: vec!["/nowhere/at/all".into()], ..Runner::default() };
        let error = runner.run(b"", BTreeMap::new()).await.unwrap_err();
        assert!(error.starts_with("/nowhere/at/all could not be started: "), "{error}");
    }

    #[tokio::test]
    async fn a_run_that_is_given_up_is_killed_with_all_that_it_started() {
        let folder = tempfile::tempdir().unwrap();
        let alive = folder.path().join("alive");
        let script = format!("(sleep 1; touch {path}.late) & touch {path}; wait", path = alive.display());
        let task = tokio::spawn(async move { shell(&script, b"").await });
        while !alive.exists() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        task.abort();
        assert!(task.await.unwrap_err().is_cancelled());
        tokio::time::sleep(Duration::from_millis(1_200)).await;
        assert!(!alive.with_extension("late").exists());
    }

    #[test]
    fn the_exit_code_decides() {
        assert_eq!(ended(0, b"done, but I have something to say"), MessageOutcome::Ack);
        assert_eq!(ended(75 << 8, b""), MessageOutcome::Release);
        assert_eq!(ended(3 << 8, b"no paper\n"), MessageOutcome::fail("no paper"));
        assert_eq!(ended(3 << 8, b""), MessageOutcome::fail("exit code 3"));
        assert_eq!(ended(9, b"so f"), MessageOutcome::fail("killed by signal 9: so f"));
        assert_eq!(ended(15, b""), MessageOutcome::fail("killed by signal 15"));
    }
}
