//! Power losses on real ext4 and XFS, on a device with a volatile write cache.
//!
//! The power is cut as soon as something is acknowledged without a flush of the device, and otherwise after a number of steps
//! that the seed chooses. `HIGHWATER_POWER_CUTS` sets the number of cuts for each path, and `HIGHWATER_SEED` the seed.

#![allow(clippy::expect_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod node;
mod storage;

use highwater_tests::Dice;
use highwater_tests::cached_disk::CachedDisk;
use highwater_tests::skip;

fn number(name: &str) -> u64 {
    std::env::var(name).map_or(1, |text| text.parse().expect("a number"))
}

fn cuts() -> u64 {
    number("HIGHWATER_POWER_CUTS")
}

/// Returns a new disk and dice, or says why the test is skipped.
#[allow(clippy::print_stdout, reason = "the runner shows the seed of a test that fails")]
fn set_up(filesystem: &str) -> Option<(CachedDisk, Dice)> {
    println!("HIGHWATER_SEED={}", number("HIGHWATER_SEED"));
    let skipped = |why: &String| skip(&format!("power losses on {filesystem}"), why);
    Some((CachedDisk::new(filesystem).inspect_err(skipped).ok()?, Dice::new(number("HIGHWATER_SEED"))))
}
