//! Installs the Kafka clients, once for all tests: see `tests/kafka_clients/install`.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The program that a script needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    /// Python with its Kafka clients.
    Python,
    /// kcat, which is controlled by a plain Python script.
    Kcat,
    /// A folder with Kafka's client for Java and its command line tools.
    Java,
    /// A program that reads with franz-go, sarama or kafka-go.
    Go,
}

/// Returns the path of a tool, and installs it below `folder` first if needed.
///
/// # Errors
/// If it cannot be installed; the message is one line.
///
/// # Panics
/// If the folder cannot be written.
pub fn installed(tool: Tool, folder: &Path) -> Result<PathBuf, String> {
    std::fs::create_dir_all(folder).expect("the build folder can be written");
    // Several tests and test processes may get here at the same time.
    let turn = File::create(folder.join("kafka-clients.lock")).expect("a file can be written");
    turn.lock().expect("a file can be locked");
    let name = match tool {
        Tool::Python => "python",
        Tool::Kcat => "kcat",
        Tool::Java => "java",
        Tool::Go => "go",
    };
    let script = super::script::folder().join("install");
    let ran = Command::new(script).arg(name).arg(folder.join("kafka-clients")).output();
    let ran = ran.map_err(|error| format!("bash: {error}"))?;
    let last = |said: &[u8]| String::from_utf8_lossy(said).lines().last().unwrap_or_default().to_owned();
    if ran.status.success() { Ok(PathBuf::from(last(&ran.stdout))) } else { Err(last(&ran.stderr)) }
}
