//! The tier `faults`: real nodes under kills, broken links, full disks and power losses. `just test-faults` runs it.

mod autopilot;
mod calm;
mod can_stop;
mod chaos;
mod cluster;
mod deferred_sync;
mod full_filesystem;
mod old_metadata;
mod power_loss;
mod queue_reports;
mod recover;
mod restore;
mod upgrade;
mod workers;
