//! Measures the free space of the disk and updates the gate: every second, and more often while little is left. A burst
//! of records causes further measurements ([`DiskGate::take_credit`]). Also
//! keeps the space that is set aside for a full disk.

use std::sync::Arc;
use std::time::Duration;

use highwater_storage::DataDir;

use super::conditions::Upkeep;
use super::disk_shares::DiskShares;
use crate::disk_gate::DiskGate;
use crate::runtime::blocking;

const CALM: Duration = Duration::from_secs(1);
const NEAR: Duration = Duration::from_millis(100);

/// Logs give their spare files back with less free space than this, or than twice the floor.
const SPARES_NEED_BYTES: u64 = 1 << 30;

/// Limits what logs allocate ahead until the next measurement. A start needs it too, because it appends to every log.
pub(super) fn limit_preallocation(data: &DataDir, gate: &DiskGate) {
    data.limit_preallocation(gate.room_bytes() / 4);
}

/// Runs until `stop`.
pub(super) async fn run(data: Arc<DataDir>, shares: DiskShares, upkeep: Upkeep, stop: impl Future<Output = ()>) {
    tokio::pin!(stop);
    let gate = shares.router.disk_gate();
    loop {
        shares.update().await;
        limit_preallocation(&data, gate);
        // With a low floor, a share ends long before it.
        let little = gate.floor_bytes().saturating_mul(4).max(gate.total_bytes() / 5);
        let pause = if gate.free_bytes() < little { NEAR } else { CALM };
        tokio::select! {
            () = &mut stop => return,
            () = tokio::time::sleep(pause) => {},
        }
        let (disk, is_filling) =
            (Arc::clone(&data), gate.free_bytes() < gate.floor_bytes().saturating_mul(2).max(SPARES_NEED_BYTES));
        let told = gate.clone();
        // A filesystem that hangs must not block the runtime.
        let measured = blocking(move || {
            if is_filling {
                disk.remove_spares();
            }
            // The disk may fill up again soon.
            disk.refill_reserve();
            // At once, because a late result would replace a newer one.
            disk.space().map(|space| told.observe(space))
        });
        match measured.await {
            // If the space cannot be measured, the last value holds.
            Ok(result) => upkeep.note("measuring the free space of the disk", result),
            Err(_stopping) => return,
        }
    }
}
