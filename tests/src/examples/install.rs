//! Installs what the examples need, once for all tests: see `tests/examples/install`.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

/// What an example needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kit {
    /// Python with our client, Kafka's, RabbitMQ's, Amazon's, and the tools that check ours.
    Python,
    /// The packages for Node.js, but for Confluent's.
    Node,
    /// The packages for Node.js with Confluent's client for Kafka.
    Confluent,
    /// The packages that drive Chromium, which has to be installed.
    Browser,
    /// Amazon's SDK for JavaScript.
    Sqs,
    /// node-redis.
    Redis,
    /// rhea, a client of AMQP 1.0.
    Rhea,
    /// The jars of Qpid JMS.
    Jms,
}

/// Returns Python, or the folder with the packages for Node.js, and installs them below `folder` first if needed.
///
/// # Errors
/// If they cannot be installed; the message is one line.
///
/// # Panics
/// If the folder cannot be written.
pub fn installed(kit: Kit, folder: &Path) -> Result<PathBuf, String> {
    let name = match kit {
        Kit::Python => "python",
        Kit::Node => "node",
        Kit::Confluent => "confluent",
        Kit::Browser => "browser",
        Kit::Sqs => "sqs",
        Kit::Redis => "redis",
        Kit::Rhea => "rhea",
        Kit::Jms => "jms",
    };
    std::fs::create_dir_all(folder).expect("the build folder can be written");
    // Several tests and test processes may get here at the same time.
    let turn = File::create(folder.join(format!("examples-{name}.lock"))).expect("a file can be written");
    turn.lock().expect("a file can be locked");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/install");
    let ran = Command::new(script).arg(name).arg(folder.join("examples")).output();
    let ran = ran.map_err(|error| format!("bash: {error}"))?;
    let last = |said: &[u8]| String::from_utf8_lossy(said).lines().last().unwrap_or_default().to_owned();
    if ran.status.success() { Ok(PathBuf::from(last(&ran.stdout))) } else { Err(last(&ran.stderr)) }
}

/// Returns what [`installed`] returns, or reports that the test is skipped.
#[must_use]
pub fn installed_or_skip(kit: Kit, folder: &str) -> Option<PathBuf> {
    installed(kit, Path::new(folder)).inspect_err(|why| crate::skip(&format!("the kit {kit:?}"), why)).ok()
}
