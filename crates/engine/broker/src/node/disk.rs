//! The data directory and its logs, opened on blocking threads.

use std::sync::Arc;

use highwater_storage::{DataDir, DataDirOptions, Log, LogKey, LogOptions};
use highwater_types::NodeId;

use super::NodeOptions;
use super::error::{GroupName, StartError};
use crate::{raft, recover, runtime};

/// Opens the data directory, and lists its logs before anything is changed.
pub(super) async fn open_data(options: &NodeOptions) -> Result<(Arc<DataDir>, Vec<LogKey>), StartError> {
    let disk = Arc::clone(&options.disk);
    let path = options.data_dir.clone();
    let options = DataDirOptions {
        may_create: true,
        starts_flusher: !runtime::is_simulated(),
        sync_filesystem: options.sync_filesystem,
        open_segments_max: options.open_segments_max,
        pool: options.pool,
    };
    on_disk(move || {
        let data = DataDir::open(disk, &path, options)?;
        if data.is_restoring()? {
            return Err(StartError::UnfinishedRestore(path));
        }
        let logs = data.logs()?;
        crate::simulated_threads::drive(&data);
        Ok((Arc::new(data), logs))
    })
    .await
}

/// Opens a log, and reports unexpected findings. If the Raft group `has_peers`, a damaged log is replaced by an empty
/// one, which the peers fill. `only_source` is this node if all peers are being added by a move, and may have nothing yet.
pub(super) async fn open_log(
    data: &Arc<DataDir>,
    key: LogKey,
    options: LogOptions,
    of: GroupName,
    has_peers: bool,
    only_source: Option<NodeId>,
) -> Result<Log, StartError> {
    let data = Arc::clone(data);
    on_disk(move || {
        let is_new_partition = of != GroupName::Metadata && data.votes().get(key).is_none();
        if is_new_partition && !data.has_room_for_new_logs() {
            return Err(StartError::NoRoom(of));
        }
        let is_only_copy = || only_source.is_some_and(|node| recover::may_be_only_voter(&data, key, node));
        let opened = raft::open_log(&data, key, &options, &of.to_string(), has_peers, &is_only_copy);
        let (log, report) = opened.map_err(|cause| StartError::Log { of: of.clone(), cause: Box::new(cause) })?;
        for name in &report.foreign {
            tracing::warn!(name = %name.display(), "ignoring a file that highwater did not create");
        }
        tracing::debug!(log = %key, ?report, "opened the log of {of}");
        Ok(log)
    })
    .await
}

/// Runs work that waits for the disk on a blocking thread.
pub(super) async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StartError> + Send + 'static,
) -> Result<T, StartError> {
    runtime::blocking(work).await.unwrap_or(Err(StartError::Interrupted))
}
