//! Records the times in which the machine keeps the nodes from working, which excuse a standstill of clients.
//!
//! Three things show them: a timer is late, a sync takes long, or a thread of a node waits for a CPU most of the time.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tokio::io::AsyncWriteExt as _;
use tokio::sync::watch;

use crate::history::{Kind, Recorder};

/// The interval at which the machine is probed.
const PROBE_EVERY: Duration = Duration::from_millis(500);
/// The shortest delay within one interval that counts as a stall.
const STALL_MIN: Duration = Duration::from_millis(200);

/// Probes the machine until `stopped` is set, and returns the length of all stalls. `file` is on the disk of the nodes.
pub(super) async fn record(
    history: Recorder,
    file: PathBuf,
    pids: Vec<u32>,
    stopped: watch::Receiver<bool>,
) -> Duration {
    let (mut before, mut waits_before, mut total) = (Instant::now(), cpu_waits(&pids), Duration::ZERO);
    while !*stopped.borrow() {
        tokio::time::sleep(PROBE_EVERY).await;
        sync(&file).await.expect("a file can be synced");
        let (took, waits) = (std::mem::replace(&mut before, Instant::now()).elapsed(), cpu_waits(&pids));
        let waited = waits.iter().filter_map(|(thread, wait)| wait.checked_sub(*waits_before.get(thread)?)).max();
        let stall = took.saturating_sub(PROBE_EVERY).max(waited.unwrap_or_default()).min(took);
        if stall >= STALL_MIN {
            history.note(Kind::MachineStalled { ms: u64::try_from(stall.as_millis()).unwrap_or(u64::MAX) });
            total += stall;
        }
        waits_before = waits;
    }
    total
}

async fn sync(file: &Path) -> std::io::Result<()> {
    let mut file = tokio::fs::OpenOptions::new().create(true).append(true).open(file).await?;
    file.write_all(b".").await?;
    file.sync_data().await
}

/// Returns how long each thread of these processes has been ready to run without getting a CPU, if the kernel tells.
fn cpu_waits(pids: &[u32]) -> BTreeMap<PathBuf, Duration> {
    let threads = pids.iter().filter_map(|pid| std::fs::read_dir(format!("/proc/{pid}/task")).ok()).flatten().flatten();
    let wait = |thread: PathBuf| {
        let statistics = std::fs::read_to_string(thread.join("schedstat")).ok()?;
        Some((thread, Duration::from_nanos(statistics.split(' ').nth(1)?.parse().ok()?)))
    };
    threads.filter_map(|thread| wait(thread.path())).collect()
}
