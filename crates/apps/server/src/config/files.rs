//! Divides the files that the process may have open: the log comes first, and connections get the rest.

/// The most segments that a busy replica has open: the active one and the next one. An idle replica has none.
const REPLICA_SEGMENTS: u64 = 2;
/// The segments of the metadata log, which is not counted as a replica. They are among the [`PROCESS_FILES`].
const METADATA_SEGMENTS: u64 = 2;
/// The most files that all replicas together have open for a moment, to map, replace or sync them.
const BRIEF_FILES_MAX: u64 = 1_024;
/// All other open files of the process: listeners, locks, those of the runtime, connections to other nodes, and files
/// that are open only briefly, such as a connection that is accepted just to be closed.
const PROCESS_FILES: u64 = 48;
/// A limit above the size of any cluster.
const NODE_CONNECTIONS_MAX: u64 = 256;
/// Requests for metrics and health are short.
const HTTP_CONNECTIONS_MAX: u64 = 64;

/// The most concurrent connections of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Connections {
    /// From clients, over all protocols together.
    pub(super) clients: u64,
    /// From other nodes.
    pub(super) nodes: u64,
    /// For metrics and health.
    pub(super) http: u64,
}

/// Returns the number of replicas that can all have a segment open while clients get a quarter of the files. `None` means
/// that the number of open files is unlimited.
pub(super) fn replicas(open_files: Option<u64>) -> u64 {
    without_brief_files(log_files(open_files, u64::MAX))
}

/// Returns the number of segments that the logs of this number of replicas may keep open.
pub(super) fn open_segments(open_files: Option<u64>, replicas: u64) -> u64 {
    without_brief_files(log_files(open_files, replicas)) + METADATA_SEGMENTS
}

/// Returns the share of the replicas: what they can use, but at most three quarters of all files.
fn log_files(open_files: Option<u64>, replicas: u64) -> u64 {
    let (files, segments) = (open_files.unwrap_or(u64::MAX), replicas.saturating_mul(REPLICA_SEGMENTS));
    segments.saturating_add(segments.min(BRIEF_FILES_MAX)).min(files - files / 4)
}

fn without_brief_files(log_files: u64) -> u64 {
    log_files - (log_files / 2).min(BRIEF_FILES_MAX)
}

/// Returns the connections for which the open files suffice in addition to this number of replicas.
pub(super) fn connections(open_files: Option<u64>, replicas: u64) -> Connections {
    let files = open_files.unwrap_or(u64::MAX);
    let nodes = (files / 32).clamp(8, NODE_CONNECTIONS_MAX);
    let http = (files / 64).clamp(4, HTTP_CONNECTIONS_MAX);
    let others = log_files(open_files, replicas) + PROCESS_FILES + nodes + http;
    // Under a very low limit, clients also get some of the files that the logs rarely need all at once.
    Connections { clients: files.saturating_sub(others).max(files / 8).max(1), nodes, http }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_and_the_log_fit_the_limit_together() {
        for files in [256, 512, 1_024, 4_096, 65_536, 1 << 20] {
            let chosen = replicas(Some(files));
            assert!(open_segments(Some(files), chosen) > chosen, "{files}: every replica can be written to at once");
            // The setting may allow more replicas than there are files.
            for replicas in [1, chosen, 100_000] {
                let Connections { clients, nodes, http } = connections(Some(files), replicas);
                assert!(clients >= files / 8, "{files}: {clients}");
                let (segments, brief) = (open_segments(Some(files), replicas), (files / 4).min(replicas).min(1_000));
                let others = PROCESS_FILES - METADATA_SEGMENTS;
                assert!(segments + brief + others + clients + nodes + http <= files, "{files}: {replicas}");
            }
        }
        assert_eq!(open_segments(Some(20_000), 10_000), 13_978);
        assert_eq!(connections(Some(1_024), 384), Connections { clients: 160, nodes: 32, http: 16 });
        assert!(connections(None, 10_000).clients > 1 << 40);
    }
}
