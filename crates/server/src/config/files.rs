//! Divides the files that the process may have open: the log comes first, and connections get the rest.

/// The most files that a replica needs: its active segment and the next one, their indexes, and files being replaced.
const REPLICA_FILES: u64 = 4;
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

/// Returns the number of replicas for which the open files suffice while clients get a quarter of them. `None` means
/// that the number of open files is unlimited.
pub(super) fn replicas(open_files: Option<u64>) -> u64 {
    open_files.map_or(u64::MAX, |files| files.saturating_sub(files / 4) / REPLICA_FILES)
}

/// Returns the connections for which the open files suffice in addition to this number of replicas.
pub(super) fn connections(open_files: Option<u64>, replicas: u64) -> Connections {
    let files = open_files.unwrap_or(u64::MAX);
    let nodes = (files / 32).clamp(8, NODE_CONNECTIONS_MAX);
    let http = (files / 64).clamp(4, HTTP_CONNECTIONS_MAX);
    let others = replicas.saturating_mul(REPLICA_FILES).saturating_add(PROCESS_FILES + nodes + http);
    // The setting may allow more replicas than the files suffice for. It is an upper limit, not a plan, so some clients
    // are admitted anyway.
    Connections { clients: files.saturating_sub(others).max(files / 8).max(1), nodes, http }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_and_the_log_fit_the_limit_together() {
        for files in [256, 512, 1_024, 4_096, 65_536, 1 << 20] {
            let replicas = replicas(Some(files));
            let Connections { clients, nodes, http } = connections(Some(files), replicas);
            assert!(clients >= files / 8, "{files}: {clients}");
            // A replica has two files open, and briefly four.
            assert!(replicas * 3 + PROCESS_FILES + clients + nodes + http <= files, "{files}: {clients} clients");
        }
        assert_eq!(connections(Some(1_024), 192), Connections { clients: 160, nodes: 32, http: 16 });
        assert!(connections(None, 10_000).clients > 1 << 40);
    }
}
