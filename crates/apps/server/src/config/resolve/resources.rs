//! Resolves the section `limits`, much of which follows from the resources of the machine.

use std::time::Duration;

use highwater_broker::usage;
use highwater_types::limits;

use super::{Check, GIB, MIB, TEN_MINUTES, as_usize};
use crate::config::error::ConfigError;
use crate::config::units::{Auto, ByteSize};
use crate::config::{LimitsConfig, files, raw};

/// The most memory that "auto" chooses. Requests are short-lived, so the rest of a large machine's memory is more
/// useful as page cache.
const MEMORY_BYTES_AUTO_MAX: u64 = 4 * GIB;
/// With less memory, not every share could hold a message of the largest size.
const MEMORY_BYTES_MIN: u64 = 64 * MIB;
const MEMORY_BYTES_MAX: u64 = 1 << 46;
const PRODUCE_BYTES_MIN: u64 = 32 * MIB;
const _: () = assert!(limits::MESSAGE_BYTES_MAX as u64 + MIB <= PRODUCE_BYTES_MIN);
const PRODUCE_BYTES_MAX: u64 = 4 * GIB - 1;
/// The memory that a replica needs, with room for a running core of openraft: see docs/adr/025.
const REPLICA_BYTES: u64 = MIB / 4;
/// Above this number the processor is the limit, and that cannot be computed in advance.
const REPLICAS_AUTO_MAX: u64 = 12_000;

impl Check {
    pub(super) fn limits(&mut self, raw: &raw::Limits) -> Result<LimitsConfig, ConfigError> {
        let process = self.process_bytes(raw.process_bytes)?;
        let memory = match raw.memory_bytes {
            Auto::Auto => {
                let chosen = process.map_or(GIB, |bytes| bytes / 4);
                let chosen = chosen.clamp(MEMORY_BYTES_MIN, MEMORY_BYTES_AUTO_MAX) / MIB * MIB;
                self.chose("limits.memory_bytes", ByteSize(chosen)).0
            }
            Auto::Value(size) => self.size("limits.memory_bytes", size, MEMORY_BYTES_MIN..=MEMORY_BYTES_MAX)?,
        };
        let produce = match raw.produce_in_flight_bytes {
            Auto::Auto => self.chose("limits.produce_in_flight_bytes", ByteSize((memory / 2).min(PRODUCE_BYTES_MAX))).0,
            Auto::Value(size) => {
                let range = PRODUCE_BYTES_MIN..=PRODUCE_BYTES_MAX.min(memory / 4 * 3);
                self.size("limits.produce_in_flight_bytes", size, range)?
            }
        };
        let rest = memory.saturating_sub(produce);
        let replicas = self.replicas(raw.replicas, process, memory)?;
        let files = files::connections(usage::open_files_limit(), replicas);
        Ok(LimitsConfig {
            threads: self.threads(raw.threads)?,
            process_bytes: process.unwrap_or(MEMORY_BYTES_MAX),
            memory_bytes: as_usize(memory),
            produce_in_flight_bytes: as_usize(produce),
            read_decoded_bytes: as_usize(rest / 2),
            receive_window_bytes: as_usize(rest / 2),
            connections: self.connections(raw.connections, files.clients)?,
            connections_together: as_usize(files.clients),
            open_segments: as_usize(files::open_segments(usage::open_files_limit(), replicas)),
            node_connections: as_usize(files.nodes),
            http_connections: as_usize(files.http),
            streams_per_connection: self.number(
                "limits.streams_per_connection",
                raw.streams_per_connection,
                1..=4_096,
            )?,
            replicas: as_usize(replicas),
            open_replicas: as_usize(self.number("limits.open_replicas", raw.open_replicas, 0..=100_000)?.into()),
            catch_up_bytes_per_second: self.size(
                "limits.catch_up_bytes_per_second",
                raw.catch_up_bytes_per_second,
                MIB..=1 << 40,
            )?,
            transaction_timeout: self.period(
                "limits.transaction_timeout",
                raw.transaction_timeout,
                Duration::from_secs(1)..=Duration::from_secs(24 * 3_600),
            )?,
            message_timeout: self.period(
                "limits.message_timeout",
                raw.message_timeout,
                Duration::from_secs(1)..=TEN_MINUTES,
            )?,
        })
    }

    /// Returns `None` if the system does not report its memory.
    fn process_bytes(&mut self, size: Auto<ByteSize>) -> Result<Option<u64>, ConfigError> {
        let key = "limits.process_bytes";
        match size {
            Auto::Auto => Ok(usage::memory_limit_bytes().map(|bytes| self.chose(key, ByteSize(bytes / MIB * MIB)).0)),
            Auto::Value(size) => self.size(key, size, 2 * MEMORY_BYTES_MIN..=MEMORY_BYTES_MAX).map(Some),
        }
    }

    fn threads(&mut self, threads: Auto<u32>) -> Result<usize, ConfigError> {
        let key = "limits.threads";
        match threads {
            Auto::Auto => {
                let cores = std::thread::available_parallelism().map_or(1, usize::from);
                // Work moves between tasks for every batch. With few cores, a second thread turns most of these moves
                // into a wake-up of another thread, which costs more than it gains: see docs/adr/032.
                let chosen = cores.saturating_sub(1).max(1);
                Ok(self.chose(key, chosen))
            }
            Auto::Value(threads) => Ok(as_usize(self.number(key, threads, 1..=1_024)?.into())),
        }
    }

    /// `clients` is the number of connections, over both protocols together, for which the open files suffice.
    fn connections(&mut self, connections: u32, clients: u64) -> Result<usize, ConfigError> {
        let key = "limits.connections";
        let connections = u64::from(self.number(key, connections, 1..=65_536)?);
        if clients < connections * 2 {
            self.chose(
                key,
                format_args!("at most {clients} together with the Kafka connections, because of the open file limit"),
            );
        }
        Ok(as_usize(connections.min(clients)))
    }

    fn replicas(&mut self, replicas: Auto<u32>, process: Option<u64>, memory: u64) -> Result<u64, ConfigError> {
        let key = "limits.replicas";
        match replicas {
            Auto::Auto => {
                let chosen = replicas_auto(process, memory, usage::open_files_limit());
                Ok(self.chose(key, chosen))
            }
            Auto::Value(replicas) => Ok(self.number(key, replicas, 1..=100_000)?.into()),
        }
    }
}

/// Returns the number of replicas that the machine has room for: half of the memory that requests leave, and the open
/// files without those of connections and of the process itself.
fn replicas_auto(machine_bytes: Option<u64>, requests_bytes: u64, open_files: Option<u64>) -> u64 {
    let by_memory = machine_bytes.unwrap_or(GIB).saturating_sub(requests_bytes) / 2 / REPLICA_BYTES;
    by_memory.min(files::replicas(open_files)).clamp(1, REPLICAS_AUTO_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_are_bounded_by_memory_and_by_files() {
        assert_eq!(replicas_auto(Some(4 * GIB), GIB, Some(1 << 20)), 6_144);
        assert_eq!(replicas_auto(Some(64 * GIB), 4 * GIB, Some(1_024)), 384);
        assert_eq!(replicas_auto(Some(64 * GIB), 4 * GIB, Some(20_000)), 12_000);
        assert_eq!(replicas_auto(Some(1 << 45), 4 * GIB, None), REPLICAS_AUTO_MAX);
        assert_eq!(replicas_auto(None, GIB, Some(0)), 1);
    }
}
